apiVersion: v1
kind: Service
metadata:
  name: logd-console
  labels: {app.kubernetes.io/name: logd, app.kubernetes.io/component: console}
spec:
  selector: {app.kubernetes.io/name: logd, app.kubernetes.io/component: console}
  ports:
    - {name: https, port: 7188, targetPort: https}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: logd-console
  labels: {app.kubernetes.io/name: logd, app.kubernetes.io/component: console}
spec:
  # Sessions and history are in the memory of one process.
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {app.kubernetes.io/name: logd, app.kubernetes.io/component: console}
  template:
    metadata:
      labels: {app.kubernetes.io/name: logd, app.kubernetes.io/component: console}
    spec:
      # Service links would set LOGD_PORT and others, which logd takes for client settings.
      enableServiceLinks: false
      automountServiceAccountToken: false
      # As process 1, logd would ignore SIGTERM until it has installed a handler.
      shareProcessNamespace: true
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: console
          image: logd
          args:
            - console
            - "--host=::"
            - --port=7188
            # Add one for each further name, such as that of an Ingress.
            - --allow-host=logd-console.$(NAMESPACE).svc
            - --tls-cert=/etc/logd/logd-console.pem
            - --tls-key=/etc/logd/logd-console.key
          env:
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: LOGD_BOOTSTRAP, value: "logd.$(NAMESPACE).svc:7171"}
            - {name: LOGD_SSL_CAFILE, value: /etc/logd/ca.pem}
          ports:
            - {name: https, containerPort: 7188}
          # /healthz does not ask the cluster: the console stays up to say that it is down.
          startupProbe:
            httpGet: {scheme: HTTPS, port: https, path: /healthz}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 60
          livenessProbe:
            httpGet: {scheme: HTTPS, port: https, path: /healthz}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {scheme: HTTPS, port: https, path: /healthz}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: {cpu: 100m, memory: 256Mi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: keys, mountPath: /etc/logd, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        # 288 is the mode 0440.
        - {name: keys, secret: {secretName: logd-console, defaultMode: 288}}
        - {name: tmp, emptyDir: {}}
