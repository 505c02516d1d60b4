// The fields of Keelson's own kinds that the console reads.
import type { KubeObject, Selector } from "./types";

interface Progress {
  phase?: string;
  message?: string;
}

/** The value that a node has for a configuration key. */
export interface Setting {
  key: string;
  value: string;
  source: string;
}

export interface Configuration
  extends KubeObject<Progress & Record<"observedGeneration" | "updatedNodes" | "totalNodes", number>> {
  spec: { nodeName?: string; nodeSelector?: Selector; priority?: number; config?: Record<string, unknown> };
}

export interface MachineStatus {
  configuration: Progress & { effective?: Setting[] };
  version: string;
  appliance: boolean;
  bootTime: string;
  clock: { synchronized?: boolean; source?: string };
  hardware: {
    manufacturer?: string;
    product?: string;
    serial?: string;
    memoryBytes?: number;
    cpu?: { model?: string; cores?: number; threads?: number };
    firmware?: { type?: string; vendor?: string; version?: string };
  };
  disks: { name: string; model?: string; serial?: string; sizeBytes?: number; transport?: string }[];
  interfaces: { name: string; mac?: string; driver?: string; carrier?: boolean; speedMbps?: number }[];
  temperatures: { chip?: string; label?: string; celsius?: number; criticalCelsius?: number }[];
  processes: {
    name: string;
    state?: string;
    restarts?: number;
    lastError?: string;
    lastErrorTime?: string;
  }[];
  power: Progress & { request?: string };
}

export interface NodeMachine extends KubeObject<MachineStatus> {
  spec?: { power?: { action?: string; request?: string; user?: string } };
}

export interface Member extends KubeObject<{ role: string; connected: boolean; message: string }> {
  spec: { address: string };
}

interface UpgradeStatus extends Progress {
  completionTime: string;
  nextWindowTime: string;
  totalNodes: number;
  upgradedNodes: number;
  nodes: (Progress & { name: string; previousVersion?: string })[];
}

export interface Upgrade extends KubeObject<UpgradeStatus> {
  spec: {
    version: string;
    image?: string;
    allowQuorumLoss?: boolean;
    window?: { days?: string[]; start?: string; end?: string; timeZone?: string };
  };
}

/** What a Backup has of one claim. */
export interface ClaimBackup extends Progress {
  namespace: string;
  name: string;
  node?: string;
  time?: string;
  sizeBytes?: number;
  encrypted?: boolean;
}

export interface BackupVolumes {
  namespaces?: string[];
  selector?: Selector;
  secretName?: string;
  disk?: string;
  path?: string;
  verifyPercent?: number;
}

/** The last verification of a node's repository. */
export interface Repository extends Progress {
  node: string;
  time?: string;
  damaged?: boolean;
}

export type ClaimCounts = Partial<Record<"succeeded" | "pending" | "failed" | "skipped" | "waiting", number>>;

/** Below stored format 5, it has only `claims`. */
interface BackupVolumesStatus {
  claims?: ClaimBackup[];
  counts?: ClaimCounts;
  truncated?: boolean;
  repositories?: Repository[];
  predecessors?: { cluster: string }[];
}

export interface RestorePoint {
  snapshot: string;
  backupName: string;
  cluster: string;
  node: string;
  time: string;
  readTime: string;
  incomplete?: boolean;
}

export interface RestoreSpec {
  backupName?: string;
  snapshot?: string;
  reason?: string;
  time?: string;
  allowLate?: boolean;
  path?: string;
  source?: { namespace?: string; name?: string; node?: string };
  undo?: boolean;
}

export interface VolumeRestore
  extends KubeObject<Progress & { time: string; reason: string; point: RestorePoint }> {
  spec: RestoreSpec;
}

interface VolumeJobStatus extends Progress {
  observedGeneration: number;
  time: string;
  damaged: boolean;
  reason: string;
  point: RestorePoint;
  points: RestorePoint[];
  omittedPoints: number;
  undoable: boolean;
  undoLimitBytes: number;
  replaced: { time: string; path?: string };
}

export interface VolumeJob extends KubeObject<VolumeJobStatus> {
  spec: {
    type: string;
    nodeName: string;
    cluster: string;
    claim?: { namespace: string; name: string };
    backupName?: string;
    time?: string;
    restore?: RestoreSpec;
    point?: RestorePoint;
  };
}

interface BackupStatus extends Progress {
  time: string;
  nextTime: string;
  files: { name: string; time: string; sizeBytes: number; sha256?: string; holders?: string[] }[];
  s3: Progress;
  volumes: BackupVolumesStatus;
}

export type Bucket = Partial<
  Record<"endpoint" | "bucket" | "prefix" | "region" | "addressing" | "ca" | "secretName", string>
>;

export interface Backup extends KubeObject<BackupStatus> {
  spec?: { schedule?: string; suspend?: boolean; plain?: boolean; s3?: Bucket; volumes?: BackupVolumes };
}

interface NotifierStatus extends Progress {
  lastDeliveryTime: string;
  test: { id: string; succeeded?: boolean; message: string };
}

export interface Notifier extends KubeObject<NotifierStatus> {
  spec: { format: string; secretName: string; clusterName?: string; ca?: string; workloads?: boolean };
}

export interface ClientCertificate extends KubeObject {
  spec: { user: string; issueTime: string; expirationTime: string };
}

export type Metric =
  | "cpuMillicores"
  | "memoryBytes"
  | "diskBytes"
  | "receivedBytesPerSecond"
  | "sentBytesPerSecond"
  | "restarts";

/** A NodeUsage or a NamespaceUsage. */
export interface Usage extends KubeObject {
  timestamp?: string;
  current?: Partial<Record<Metric | "diskCapacityBytes", number>>;
  volumes?: { name: string; usedBytes?: number; capacityBytes?: number; directoryBytes?: number }[];
  /** A value of -1 was not measured. */
  history?: { start: string; stepSeconds: number } & Partial<Record<Metric, number[]>>;
}

export interface Cost extends KubeObject {
  hourly?: Record<string, string>;
  monthly?: string;
  /** With a window. */
  accumulated?: Record<string, string>;
  window?: { seconds: number; measuredSeconds: number };
}
