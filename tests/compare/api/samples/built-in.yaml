# Valid objects from which scenarios start. Each gets a generated name.
- {apiVersion: v1, kind: Pod, spec: &spec {automountServiceAccountToken: false, volumes: [{name: a, emptyDir: {}}],
    containers: &containers [{name: a, image: "a:1", ports: [{containerPort: 80}], env: [{name: a, value: x}, {name: b}],
      resources: {requests: {cpu: 100m}}, readinessProbe: {httpGet: {port: 80}}}, {name: b, image: b}]}}
- {apiVersion: apps/v1, kind: Deployment, spec: &set {selector: &selector {matchLabels: {app: a}},
    template: &template {metadata: {labels: {app: a}}, spec: *spec}}}
- {apiVersion: apps/v1, kind: ReplicaSet, spec: *set}
- {apiVersion: apps/v1, kind: DaemonSet, spec: *set}
- {apiVersion: v1, kind: PersistentVolumeClaim, spec: &claim {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
- {apiVersion: apps/v1, kind: StatefulSet, spec: {<<: *set, replicas: 2, volumeClaimTemplates: [{metadata: {name: c}, spec: *claim}]}}
- {apiVersion: v1, kind: ReplicationController, spec: {template: *template}}
- {apiVersion: batch/v1, kind: Job, spec: &job {template: {spec: {restartPolicy: Never, containers: *containers}}}}
- {apiVersion: batch/v1, kind: CronJob, spec: {schedule: "0 * * * *", jobTemplate: {spec: *job}}}
- {apiVersion: v1, kind: Service, spec: {selector: {app: a}, ports: &ports [{name: a, port: 80}, {name: b, port: 53, protocol: UDP}]}}
- {apiVersion: v1, kind: Service, spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: *ports}}
- {apiVersion: v1, kind: Service, spec: {clusterIP: None, ports: [{name: a, port: 53}, {name: b, port: 53, protocol: UDP}]}}
- {apiVersion: v1, kind: Service, spec: {type: NodePort, clusterIP: 10.96.0.100, ports: [{name: a, port: 80, nodePort: 30000}, {name: b, port: 53}]}}
- {apiVersion: v1, kind: Endpoints, subsets: [{addresses: [{ip: 192.0.2.1}], ports: *ports}]}
- {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, addressType: IPv4, endpoints: [{addresses: [192.0.2.1]}], ports: *ports}
- {apiVersion: v1, kind: ConfigMap, data: {a: x}}
- {apiVersion: v1, kind: Secret, data: {a: eA==}, stringData: {b: x}}
- {apiVersion: v1, kind: ServiceAccount, secrets: [{name: a}], imagePullSecrets: [{name: a}]}
- {apiVersion: v1, kind: Namespace}
- {apiVersion: v1, kind: Node, spec: {taints: [{key: a, effect: NoSchedule}]}}
- {apiVersion: v1, kind: PersistentVolume, spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}, csi: {driver: a, volumeHandle: a}}}
- {apiVersion: v1, kind: ResourceQuota, spec: {hard: {pods: "5"}}}
- {apiVersion: v1, kind: LimitRange, spec: {limits: [{type: Container, max: {cpu: "2"}}]}}
- {apiVersion: networking.k8s.io/v1, kind: Ingress, spec: {rules: [{host: a.test, http: {paths: [
    {path: /, pathType: Prefix, backend: {service: {name: a, port: {number: 80}}}}]}}]}}
- {apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, spec: {podSelector: {}, ingress: [{from: [{podSelector: *selector}], ports: [{port: 80}]}]}}
- {apiVersion: policy/v1, kind: PodDisruptionBudget, spec: {minAvailable: 1, selector: *selector}}
- {apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler, spec: {maxReplicas: 80, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: a}}}
- {apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, rules: [{apiGroups: [""], resources: [pods], verbs: [get]}]}
- {apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, roleRef: {kind: Role, name: a}, subjects: [{kind: User, name: a}]}
- {apiVersion: coordination.k8s.io/v1, kind: Lease, spec: {holderIdentity: a}}
- {apiVersion: storage.k8s.io/v1, kind: StorageClass, provisioner: a.test/a}
- {apiVersion: storage.k8s.io/v1, kind: VolumeAttachment, spec: {attacher: a, nodeName: a, source: {persistentVolumeName: a}}}
- {apiVersion: resource.k8s.io/v1, kind: ResourceClaim, spec: {devices: {requests: [{name: a, exactly: {deviceClassName: a}}]}}}
- {apiVersion: v1, kind: Pod, spec: {nodeName: a, securityContext: {runAsUser: 1}, tolerations: [{key: a, operator: Exists}],
    initContainers: [{name: c, image: c, restartPolicy: Always}],
    containers: [{name: a, image: a, securityContext: {}, resources: {limits: {cpu: "1", memory: 1Gi}}}]}}
- {apiVersion: v1, kind: PodTemplate, template: *template}
- {apiVersion: batch/v1, kind: Job, spec: {<<: *job, completionMode: Indexed, completions: 3}}
- {apiVersion: apps/v1, kind: ControllerRevision, revision: 1, data: {a: b}}
- {apiVersion: autoscaling/v1, kind: HorizontalPodAutoscaler, spec: {maxReplicas: 80, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: a}}}
- {apiVersion: v1, kind: Event, involvedObject: &about {kind: Pod, namespace: generated, name: a}, reason: a, message: a, type: Normal}
- {apiVersion: events.k8s.io/v1, kind: Event, eventTime: "2020-01-01T00:00:00.000000Z", reportingController: a.test/a, reportingInstance: a,
    action: a, reason: a, type: Normal, regarding: *about}
- {apiVersion: rbac.authorization.k8s.io/v1, kind: Role, rules: [{apiGroups: [""], resources: [pods], verbs: [get]}]}
- {apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRoleBinding, roleRef: {kind: ClusterRole, name: a},
    subjects: [{kind: ServiceAccount, name: a, namespace: a}]}
- {apiVersion: networking.k8s.io/v1, kind: IngressClass, spec: {controller: a.test/a}}
- {apiVersion: node.k8s.io/v1, kind: RuntimeClass, handler: a}
- {apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, value: 7}
- {apiVersion: storage.k8s.io/v1, kind: CSIDriver, spec: {}}
- {apiVersion: storage.k8s.io/v1, kind: CSINode, spec: {drivers: [{name: a, nodeID: a}]}}
- {apiVersion: storage.k8s.io/v1, kind: CSIStorageCapacity, storageClassName: a, nodeTopology: {}, capacity: 1Gi}
- {apiVersion: storage.k8s.io/v1, kind: VolumeAttributesClass, driverName: a, parameters: {a: x}}
- {apiVersion: resource.k8s.io/v1, kind: DeviceClass, spec: {}}
- {apiVersion: resource.k8s.io/v1, kind: ResourceClaimTemplate, spec: {spec: {devices: {requests: [{name: a, exactly: {deviceClassName: a}}]}}}}
- {apiVersion: resource.k8s.io/v1, kind: ResourceSlice, spec: {driver: a.test, nodeName: a, pool: {name: a, resourceSliceCount: 1}, devices: [{name: a}]}}
- {apiVersion: flowcontrol.apiserver.k8s.io/v1, kind: PriorityLevelConfiguration, spec: {type: Limited, limited: {limitResponse: {type: Queue, queuing: {}}}}}
- {apiVersion: certificates.k8s.io/v1, kind: CertificateSigningRequest, spec: {signerName: a.test/a, usages: [client auth],
    request: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUlHTE1EOENBUUF3RERFS01BZ0dBMVVFQXd3QllUQXFNQVVHQXl0bGNBTWhBRURWalZlcTNVL3VXc1ZrL3kxUApmYWcvdUlib1FTOWxRV2J0K0tQa0xObWFvQUF3QlFZREsyVndBMEVBdXVpTDNDdWMwVEpFU1pDbGpBdld3R1NVCmFoY2JMMGZtZzZUY05IdW1Ja3BmY0pRTXNNOEdwWEZwbnhBSExuMFV0Q0QzMmhuMC9RekVibytLTjdweUFBPT0KLS0tLS1FTkQgQ0VSVElGSUNBVEUgUkVRVUVTVC0tLS0tCg==}}
- {apiVersion: networking.k8s.io/v1, kind: ServiceCIDR, spec: {cidrs: [192.0.2.0/24]}}
- {apiVersion: flowcontrol.apiserver.k8s.io/v1, kind: FlowSchema, spec: {priorityLevelConfiguration: {name: a}, rules: [
    {subjects: [{kind: User, user: {name: a}}], resourceRules: [{verbs: [get], apiGroups: [a], resources: [a], namespaces: [a]}]}]}}
# These match no request, because no generated value is "*" or a group that is served.
- {apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration, webhooks: &webhooks [{name: a.a.test, sideEffects: None,
    clientConfig: {service: {namespace: a, name: a}}, admissionReviewVersions: [v1],
    rules: &rules [{apiGroups: [a.test], apiVersions: [v1], resources: [a], operations: [CREATE]}]}]}
- {apiVersion: admissionregistration.k8s.io/v1, kind: MutatingWebhookConfiguration, webhooks: *webhooks}
- {apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicy, spec: {matchConstraints: {resourceRules: *rules},
    validations: [{expression: "true"}]}}
- {apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicyBinding, spec: {policyName: a, validationActions: [Deny]}}
