# Gives each node its name, such as logd-1.logd-nodes.logd.svc.
apiVersion: v1
kind: Service
metadata:
  name: logd-nodes
  labels: {app.kubernetes.io/name: logd, app.kubernetes.io/component: node}
spec:
  clusterIP: None
  # A node becomes ready only after it has found the others.
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: logd, app.kubernetes.io/component: node}
  ports:
    - {name: grpc, port: 7171, targetPort: grpc}
    - {name: peer, port: 7172, targetPort: peer}
    - {name: admin, port: 7180, targetPort: admin}
    - {name: kafka, port: 9092, targetPort: kafka}
---
# The first address for clients: any node that is ready.
apiVersion: v1
kind: Service
metadata:
  name: logd
  labels: {app.kubernetes.io/name: logd, app.kubernetes.io/component: node}
spec:
  selector: {app.kubernetes.io/name: logd, app.kubernetes.io/component: node}
  ports:
    - {name: grpc, port: 7171, targetPort: grpc}
    - {name: kafka, port: 9092, targetPort: kafka}
    - {name: amqp, port: 5671, targetPort: amqp}
    - {name: schema-registry, port: 8081, targetPort: schema-registry}
    - {name: admin, port: 7180, targetPort: admin}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: logd
  labels: {app.kubernetes.io/name: logd, app.kubernetes.io/component: node}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: logd, app.kubernetes.io/component: node}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: logd
  labels: {app.kubernetes.io/name: logd, app.kubernetes.io/component: node}
spec:
  serviceName: logd-nodes
  replicas: 3
  # A pod's index is its node id.
  ordinals: {start: 1}
  # The cluster forms only when all of its founders run. Updates still go one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: {app.kubernetes.io/name: logd, app.kubernetes.io/component: node}
  template:
    metadata:
      labels: {app.kubernetes.io/name: logd, app.kubernetes.io/component: node}
    spec:
      # The drain's 90 s, and 30 s for the stop.
      terminationGracePeriodSeconds: 120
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
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      # The pod of a drained machine waits for a free one: two pods can be a majority.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: logd, app.kubernetes.io/component: node}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: logd, app.kubernetes.io/component: node}
      containers:
        - name: logd
          image: logd
          args: [serve]
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: DOMAIN
              value: logd-nodes.$(NAMESPACE).svc
            - name: LOGD__NODE__ID
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}
            - name: LOGD__CLUSTER__PEERS
              value: 1@logd-1.$(DOMAIN):7172,2@logd-2.$(DOMAIN):7172,3@logd-3.$(DOMAIN):7172
            # The volume's root belongs to root, and may hold lost+found.
            - {name: LOGD__NODE__DATA_DIR, value: /var/lib/logd/data}
            - {name: LOGD__LISTENERS__GRPC, value: "[::]:7171"}
            - {name: LOGD__LISTENERS__ADVERTISED, value: "$(POD).$(DOMAIN):7171"}
            - {name: LOGD__LISTENERS__PEER, value: "[::]:7172"}
            - {name: LOGD__LISTENERS__ADMIN, value: "[::]:7180"}
            - {name: LOGD__LISTENERS__KAFKA, value: "[::]:9092"}
            - {name: LOGD__LISTENERS__KAFKA_ADVERTISED, value: "$(POD).$(DOMAIN):9092"}
            - {name: LOGD__LISTENERS__AMQP, value: "[::]:5671"}
            - {name: LOGD__LISTENERS__SCHEMA_REGISTRY, value: "[::]:8081"}
            - {name: LOGD__TLS__LISTENERS, value: "grpc,peer,admin,kafka,amqp,schema_registry"}
            - {name: LOGD__TLS__CERT, value: /etc/logd/logd.pem}
            - {name: LOGD__TLS__KEY, value: /etc/logd/logd.key}
            - {name: LOGD__TLS__CA, value: /etc/logd/ca.pem}
            - {name: LOGD__TLS__PEER_NAMES, value: "*.$(DOMAIN)"}
            - {name: LOGD__SECURITY__ADMIN_PASSWORD_FILE, value: /etc/logd/admin-password}
          ports:
            - {name: grpc, containerPort: 7171}
            - {name: peer, containerPort: 7172}
            - {name: admin, containerPort: 7180}
            - {name: kafka, containerPort: 9092}
            - {name: amqp, containerPort: 5671}
            - {name: schema-registry, containerPort: 8081}
          # /livez answers during recovery too, so a long one does not restart the node.
          startupProbe:
            httpGet: {scheme: HTTPS, port: admin, path: /livez}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 60
          livenessProbe:
            httpGet: {scheme: HTTPS, port: admin, path: /livez}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # Disks fill together, and somebody must connect to make room.
          readinessProbe:
            httpGet: {scheme: HTTPS, port: admin, path: "/readyz?exclude=disk_full"}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 2
          lifecycle:
            # Waits until the node that was restarted before has caught up, and hands over the
            # leaderships. SIGTERM follows, also if this fails.
            preStop:
              exec:
                command:
                  - sh
                  - -c
                  - exec logd cluster drain "$LOGD__NODE__ID" --leaders --local --timeout 90s
          # No limit on CPU: a throttled node misses heartbeats.
          resources:
            requests: {cpu: "1", memory: 1Gi}
            limits: {memory: 2Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/logd}
            - {name: keys, mountPath: /etc/logd, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        # 288 is the mode 0440.
        - {name: keys, secret: {secretName: logd, defaultMode: 288}}
        - {name: tmp, emptyDir: {}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
