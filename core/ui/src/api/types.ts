// The fields of Kubernetes objects that the console reads.

export type Labels = Record<string, string>;

export interface Reference {
  apiVersion?: string;
  kind: string;
  namespace?: string;
  name: string;
}

export interface Condition {
  type: string;
  status: string;
  reason?: string;
  message?: string;
  lastTransitionTime?: string;
}

export interface KubeObject<Status = object> {
  apiVersion: string;
  kind: string;
  metadata: {
    name: string;
    namespace?: string;
    uid?: string;
    resourceVersion?: string;
    generation?: number;
    creationTimestamp?: string;
    deletionTimestamp?: string;
    finalizers?: string[];
    labels?: Labels;
    annotations?: Labels;
    ownerReferences?: (Reference & { uid: string; controller?: boolean })[];
    managedFields?: unknown;
  };
  status?: Partial<Status> & { conditions?: Condition[] };
  /** Its row, if it was listed as a Table. */
  cells?: unknown[];
}

export interface Selector {
  matchLabels?: Labels;
  matchExpressions?: { key: string; operator: string; values?: string[] }[];
}

export interface Probe {
  httpGet?: { scheme: string; host?: string; port: number | string; path?: string };
  tcpSocket?: { host?: string; port: number | string };
  grpc?: { port: number; service?: string };
  exec?: { command?: string[] };
  initialDelaySeconds?: number;
  periodSeconds: number;
  timeoutSeconds: number;
  failureThreshold: number;
}

export interface EnvVar {
  name: string;
  value?: string;
  valueFrom?: {
    secretKeyRef?: { name: string; key: string };
    configMapKeyRef?: { name: string; key: string };
    fileKeyRef?: { volumeName: string; path: string; key: string };
    fieldRef?: { fieldPath: string };
    resourceFieldRef?: { resource: string };
  };
}

export interface Container {
  name: string;
  image?: string;
  restartPolicy?: string;
  resources?: { requests?: Labels; limits?: Labels };
  command?: string[];
  args?: string[];
  ports?: { name?: string; containerPort: number; protocol: string; hostPort?: number }[];
  env?: EnvVar[];
  envFrom?: { prefix?: string; secretRef?: { name: string }; configMapRef?: { name: string } }[];
  volumeMounts?: {
    name: string;
    mountPath: string;
    readOnly?: boolean;
    subPath?: string;
    subPathExpr?: string;
  }[];
  volumeDevices?: { name: string; devicePath: string }[];
  startupProbe?: Probe;
  readinessProbe?: Probe;
  livenessProbe?: Probe;
}

export interface PodMetrics extends KubeObject {
  containers?: { usage: Labels }[];
}

export interface ContainerState {
  waiting?: { reason?: string; message?: string };
  running?: { startedAt?: string };
  terminated?: { reason?: string; message?: string; exitCode: number; finishedAt?: string };
}

export interface ContainerStatus {
  name: string;
  ready: boolean;
  restartCount: number;
  containerID?: string;
  state?: ContainerState;
  lastState?: ContainerState;
}

interface PodStatus {
  phase: string;
  reason: string;
  message: string;
  podIP: string;
  containerStatuses: ContainerStatus[];
  initContainerStatuses: ContainerStatus[];
  ephemeralContainerStatuses: ContainerStatus[];
}

export interface Pod extends KubeObject<PodStatus> {
  spec: {
    nodeName?: string;
    serviceAccountName?: string;
    containers: Container[];
    initContainers?: Container[];
    ephemeralContainers?: Container[];
    volumes?: {
      name: string;
      emptyDir?: object;
      ephemeral?: object;
      persistentVolumeClaim?: { claimName: string };
      configMap?: { name: string };
      secret?: { secretName: string };
      hostPath?: { path: string };
    }[];
  };
}

interface WorkloadStatus {
  observedGeneration: number;
  replicas: number;
  readyReplicas: number;
  updatedReplicas: number;
  desiredNumberScheduled: number;
  updatedNumberScheduled: number;
  numberReady: number;
  ready: number;
  succeeded: number;
  lastScheduleTime: string;
}

/** A Deployment, ReplicaSet, StatefulSet, DaemonSet, Job or CronJob. */
export interface Workload extends KubeObject<WorkloadStatus> {
  spec: {
    replicas?: number;
    completions?: number;
    paused?: boolean;
    suspend?: boolean;
    schedule?: string;
    selector?: Selector;
    updateStrategy?: { type?: string; rollingUpdate?: { partition?: number } };
    template?: { metadata?: { labels?: Labels }; spec: Pod["spec"] };
    jobTemplate?: { metadata?: { labels?: Labels; annotations?: Labels }; spec: Workload["spec"] };
  };
}

interface NodeStatus {
  capacity: Labels;
  addresses: { type: string; address: string }[];
  nodeInfo: { kubeletVersion: string; kernelVersion: string; architecture: string };
}

export interface KubeNode extends KubeObject<NodeStatus> {
  spec?: {
    unschedulable?: boolean;
    taints?: { key: string; value?: string; effect: string; timeAdded?: string }[];
  };
}

export interface KubeEvent extends KubeObject {
  involvedObject: Partial<Reference> & { uid?: string };
  type?: string;
  reason?: string;
  message?: string;
  count?: number;
  firstTimestamp?: string;
  lastTimestamp?: string;
  eventTime?: string;
  series?: { count: number; lastObservedTime: string };
}

export interface Claim extends KubeObject<{ phase: string; capacity: Labels }> {
  spec: { storageClassName?: string; volumeName?: string; resources?: { requests?: Labels } };
}

export interface Volume extends KubeObject<{ phase: string }> {
  spec: { local?: { path: string }; claimRef?: { namespace: string; name: string } };
}

interface LoadBalanced {
  loadBalancer: { ingress?: { ip?: string; hostname?: string }[] };
}

export interface ServicePort {
  name?: string;
  port: number;
  protocol: string;
  nodePort?: number;
  targetPort?: number | string;
}

export interface Service extends KubeObject<LoadBalanced> {
  spec: {
    type: string;
    clusterIP?: string;
    externalName?: string;
    externalIPs?: string[];
    selector?: Labels;
    ports?: ServicePort[];
  };
}

export interface IngressBackend {
  service?: { name: string; port: { name?: string; number?: number } };
  resource?: { kind: string; name: string };
}

export interface Ingress extends KubeObject<LoadBalanced> {
  spec: {
    ingressClassName?: string;
    tls?: { hosts?: string[]; secretName?: string }[];
    defaultBackend?: IngressBackend;
    rules?: { host?: string; http?: { paths: { path?: string; backend: IngressBackend }[] } }[];
  };
}

export interface EndpointSlice extends KubeObject {
  ports?: { name?: string; port?: number }[] | null;
  endpoints?: { addresses: string[]; conditions?: { ready?: boolean }; targetRef?: Reference }[] | null;
}
