# One Deployment with nearly every field of a pod, and what it names. deployment_test.py fills in $$WORDS.
apiVersion: v1
kind: List
items:
- {apiVersion: v1, kind: ServiceAccount, metadata: {name: shop}}
- {apiVersion: v1, kind: ConfigMap, metadata: {name: settings}, data: {COLOR: green, app.conf: "port=80"}}
- {apiVersion: v1, kind: Secret, metadata: {name: keys}, stringData: {PASSWORD: sesame}}
- {apiVersion: v1, kind: Service, metadata: {name: other}, spec: {ports: [{port: 80}]}}
- {apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: high}, value: 1000, preemptionPolicy: Never}
- {apiVersion: node.k8s.io/v1, kind: RuntimeClass, metadata: {name: plain}, handler: runc, overhead: {podFixed: {memory: 8Mi}}}
- apiVersion: v1
  kind: PersistentVolumeClaim
  metadata: {name: data}
  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Mi}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: shop}
spec:
  selector: {matchLabels: {app: shop}}
  template:
    metadata:
      labels: {app: shop}
      annotations: {team: blue}
    spec:
      os: {name: linux}
      schedulerName: default-scheduler
      schedulingGates: [{name: example.com/approved}]
      priorityClassName: high
      runtimeClassName: plain
      nodeSelector: {disk: fast}
      tolerations: [{key: dedicated, operator: Equal, value: shop, effect: NoSchedule}]
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms: [{matchExpressions: [{key: rack, operator: In, values: [a, b]}]}]
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: rival}}}
      topologySpreadConstraints:
      - {maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: shop}}}
      serviceAccountName: shop
      automountServiceAccountToken: false
      enableServiceLinks: false
      restartPolicy: Always
      terminationGracePeriodSeconds: 60
      readinessGates: [{conditionType: example.com/warm}]
      hostname: till
      subdomain: floor
      setHostnameAsFQDN: true
      hostAliases: [{ip: 192.0.2.7, hostnames: [legacy.example]}]
      dnsPolicy: ClusterFirst
      dnsConfig: {searches: [corp.example], options: [{name: ndots, value: "2"}]}
      shareProcessNamespace: true
      resources: {limits: {memory: 400Mi}}
      securityContext:
        runAsUser: 1000
        runAsGroup: 3000
        runAsNonRoot: true
        fsGroup: 4000
        fsGroupChangePolicy: OnRootMismatch
        supplementalGroups: [5000]
        supplementalGroupsPolicy: Strict
        seccompProfile: {type: RuntimeDefault}
        sysctls: [{name: net.ipv4.tcp_keepalive_time, value: "123"}]
      initContainers:
      - name: prepare
        image: busybox:latest
        imagePullPolicy: Never
        command: [sh, -c, "echo prepare >>/out/story; printf \"# made here\\nLEADER='a b\\nc'\\n\" >/work/vars"]
        volumeMounts: [{name: work, mountPath: /work}, {name: out, mountPath: /out}]
      - name: proxy
        image: busybox:latest
        imagePullPolicy: Never
        restartPolicy: Always
        command:
        - sh
        - -c
        - |
          trap 'echo proxy-ends >>/out/story; exit' TERM
          echo proxy >>/out/story; httpd -f -p 9000 & wait
        startupProbe: {tcpSocket: {port: 9000}, periodSeconds: 1, failureThreshold: 100}
        securityContext: {runAsUser: 0, runAsGroup: 7, runAsNonRoot: false, capabilities: {drop: [ALL], add: [NET_ADMIN]}}
        volumeMounts: [{name: out, mountPath: /out}]
      containers:
      - name: app
        image: web:v1
        imagePullPolicy: IfNotPresent
        workingDir: /work
        command: [sh, -c]
        args:
        - |
          trap 'echo app-ends >>/out/story; echo farewell >/work/last; exit 1' USR1
          echo app-$(COLOR) >>/out/story; touch alive ready; httpd -f -p 8080 -h /work & wait
        ports: [{name: web, containerPort: 8080, hostPort: 8088}]
        envFrom: [{configMapRef: {name: settings}}, {prefix: DB_, secretRef: {name: keys}}]
        env:
        - {name: MESSAGE, value: "hello $(COLOR)"}
        - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
        - {name: TEAM, valueFrom: {fieldRef: {fieldPath: "metadata.annotations['team']"}}}
        - {name: CPU, valueFrom: {resourceFieldRef: {resource: requests.cpu, divisor: 1m}}}
        - {name: MEMORY, valueFrom: {resourceFieldRef: {resource: limits.memory, divisor: 1Mi}}}
        - {name: CONF, valueFrom: {configMapKeyRef: {name: settings, key: app.conf}}}
        - {name: KEY, valueFrom: {secretKeyRef: {name: keys, key: PASSWORD}}}
        - {name: LEADER, valueFrom: {fileKeyRef: {volumeName: work, path: vars, key: LEADER}}}
        - {name: ABSENT, valueFrom: {fileKeyRef: {volumeName: work, path: none, key: A, optional: true}}}
        resources: {requests: {cpu: 50m, memory: 16Mi}, limits: {ephemeral-storage: 1Gi}}
        livenessProbe: {exec: {command: [test, -e, alive]}, periodSeconds: 1, timeoutSeconds: 30, failureThreshold: 1}
        startupProbe: {httpGet: {port: web, path: /alive}, periodSeconds: 1, failureThreshold: 100}
        readinessProbe: {httpGet: {port: web, path: /ready}, periodSeconds: 1, timeoutSeconds: 30, failureThreshold: 1}
        lifecycle:
          postStart: {exec: {command: [sh, -c, "echo begun >/work/hook"]}}
          preStop: {exec: {command: [sh, -c, "echo pre-stop >>/out/story"]}}
          stopSignal: SIGUSR1
        terminationMessagePath: /work/last
        securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true}
        volumeMounts:
        - {name: work, mountPath: /work}
        - {name: work, mountPath: /own, subPathExpr: "teams/$(TEAM)"}
        - {name: cache, mountPath: /cache}
        - {name: out, mountPath: /out}
        - {name: settings, mountPath: /etc/app.conf, subPath: app.conf}
        - {name: keys, mountPath: /keys}
        - {name: about, mountPath: /about}
        - {name: all, mountPath: /all}
        - {name: site, mountPath: /site, subPath: www}
        - {name: data, mountPath: /data}
        - {name: scratch, mountPath: /scratch, readOnly: true}
      - name: store
        image: busybox:latest
        imagePullPolicy: Never
        command: [/etcd, --data-dir=/tmp/etcd, "--listen-client-urls=http://0.0.0.0:2379", "--advertise-client-urls=http://127.0.0.1:2379"]
        readinessProbe: {grpc: {port: 2379}, periodSeconds: 1, timeoutSeconds: 30}
        stdin: true
        tty: true
        volumeMounts:
        - {name: etcd, mountPath: /etcd, readOnly: true}
        - {name: lib, mountPath: /lib, readOnly: true}
        - {name: lib64, mountPath: /lib64, readOnly: true}
      volumes:
      - {name: work, emptyDir: {sizeLimit: 10Mi}}
      - {name: cache, emptyDir: {medium: Memory}}
      - {name: out, hostPath: {path: $$OUT, type: Directory}}
      - {name: etcd, hostPath: {path: $$ETCD, type: File}}
      - {name: lib, hostPath: {path: /lib}}
      - {name: lib64, hostPath: {path: /lib64}}
      - {name: settings, configMap: {name: settings}}
      - {name: keys, secret: {secretName: keys, defaultMode: 0400}}
      - {name: about, downwardAPI: {items: [{path: app, fieldRef: {fieldPath: "metadata.labels['app']"}}]}}
      - {name: site, image: {reference: "web:v1"}}
      - {name: data, persistentVolumeClaim: {claimName: data}}
      - name: scratch
        ephemeral: {volumeClaimTemplate: {spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Mi}}}}}
      - name: all
        projected:
          sources:
          - serviceAccountToken: {path: token, audience: bank}
          - configMap: {name: settings, items: [{key: COLOR, path: look/color}]}
          - secret: {name: keys}
          - downwardAPI: {items: [{path: namespace, fieldRef: {fieldPath: metadata.namespace}}]}
