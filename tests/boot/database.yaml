apiVersion: v1
kind: Service
metadata: {name: db}
spec:
  clusterIP: None
  selector: {app: db}
  ports: [{name: redis, port: 6379}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: db}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: db}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: db}
data:
  redis.conf: |
    dir /data
    appendonly yes
    appendfsync always
---
apiVersion: v1
kind: Secret
metadata: {name: db}
stringData: {password: not-a-secret}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  replicas: 2
  selector: {matchLabels: {app: db}}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete, whenScaled: Retain}
  template:
    metadata: {labels: {app: db}}
    spec:
      securityContext: {runAsUser: 1000, runAsNonRoot: true, fsGroup: 1000}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: db}}}
      initContainers:
      - name: configure
        image: REGISTRY/redis:latest
        imagePullPolicy: IfNotPresent
        command: [sh, -c, '{ cat /template/redis.conf; echo "requirepass $PASSWORD"; } >/config/redis.conf']
        env: [{name: PASSWORD, valueFrom: {secretKeyRef: {name: db, key: password}}}]
        volumeMounts: [{name: template, mountPath: /template}, {name: config, mountPath: /config}]
      containers:
      - name: redis
        image: REGISTRY/redis:latest
        imagePullPolicy: IfNotPresent
        args: [/config/redis.conf]
        env: [{name: REDISCLI_AUTH, valueFrom: {secretKeyRef: {name: db, key: password}}}]
        ports: [{name: redis, containerPort: 6379}]
        readinessProbe: {tcpSocket: {port: redis}, periodSeconds: 1, timeoutSeconds: 5}
        resources: {requests: {cpu: 100m, memory: 32Mi}, limits: {memory: 96Mi}}
        securityContext: {readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
        volumeMounts: [{name: data, mountPath: /data}, {name: config, mountPath: /config}]
      volumes:
      - {name: template, configMap: {name: db}}
      - {name: config, emptyDir: {}}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}
