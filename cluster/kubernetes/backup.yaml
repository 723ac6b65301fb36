# A continuous backup. Set TARGET, and add this file to the resources of kustomization.yaml.
# docs/operating/backups.md has the steps.
apiVersion: v1
kind: Service
metadata:
  name: logd-backup
  labels: {app.kubernetes.io/name: logd, app.kubernetes.io/component: backup}
spec:
  selector: {app.kubernetes.io/name: logd, app.kubernetes.io/component: backup}
  ports:
    - {name: admin, port: 7180, targetPort: admin}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: logd-backup
  labels: {app.kubernetes.io/name: logd, app.kubernetes.io/component: backup}
spec:
  # A target takes one writer.
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {app.kubernetes.io/name: logd, app.kubernetes.io/component: backup}
  template:
    metadata:
      labels: {app.kubernetes.io/name: logd, app.kubernetes.io/component: backup}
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
        - name: backup
          image: logd
          args: [backup, create, $(TARGET), --every=60s, "--admin=[::]:7180"]
          # The AWS_* variables, and a super user in LOGD_SASL_USERNAME and LOGD_SASL_PASSWORD.
          envFrom:
            - secretRef: {name: logd-backup}
          env:
            - {name: TARGET, value: "s3://BUCKET/PREFIX"}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: LOGD_BOOTSTRAP, value: "logd.$(NAMESPACE).svc:7171"}
            - {name: LOGD_SSL_CAFILE, value: /etc/logd/ca.pem}
          ports:
            - {name: admin, containerPort: 7180}
          # No readiness probe: Prometheus must reach the pod while its runs fail.
          livenessProbe:
            httpGet: {port: admin, path: /healthz}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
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
        - name: keys
          secret: {secretName: logd, defaultMode: 288, items: [{key: ca.pem, path: ca.pem}]}
        - {name: tmp, emptyDir: {}}
