// The state of a node, pod or workload in one word, with its cause.
import type {
  Condition,
  Container,
  ContainerState,
  ContainerStatus,
  KubeEvent,
  KubeNode,
  KubeObject,
  Pod,
  Reference,
  Workload,
} from "../api/types";
import { count, join } from "./format";

export type Severity = "ok" | "neutral" | "warning" | "error";

export interface State {
  label: string;
  severity: Severity;
  detail?: string;
  since?: string;
}

export function condition(object: KubeObject, type: string): Condition | undefined {
  return object.status?.conditions?.find((one) => one.type === type);
}

export function fromCondition(label: string, severity: Severity, cause?: Condition): State {
  return { label, severity, detail: cause?.message || cause?.reason, since: cause?.lastTransitionTime };
}

export function isReady(object: KubeObject): boolean {
  return condition(object, "Ready")?.status === "True";
}

export function controllerOf(object: KubeObject): (Reference & { uid: string }) | undefined {
  return object.metadata.ownerReferences?.find((owner) => owner.controller);
}

export function eventTime(event: KubeEvent): string {
  return (
    event.series?.lastObservedTime ??
    event.lastTimestamp ??
    event.eventTime ??
    event.metadata.creationTimestamp ??
    ""
  );
}

export function nodeState(node: KubeNode): State {
  const cordoned = node.spec?.unschedulable && "cordoned";
  if (!isReady(node))
    return fromCondition(join(", ", "NotReady", cordoned), "error", condition(node, "Ready"));
  return { label: join(", ", "Ready", cordoned), severity: cordoned ? "warning" : "ok" };
}

export function containersOf({ spec }: Pod): Container[] {
  return [...(spec.initContainers ?? []), ...spec.containers, ...(spec.ephemeralContainers ?? [])];
}

/** Without ephemeral containers, which do not affect the pod's state. */
export function statusesOf({ status }: Pod): ContainerStatus[] {
  return [...(status?.initContainerStatuses ?? []), ...(status?.containerStatuses ?? [])];
}

export function containerStatus(pod: Pod, name: string): ContainerStatus | undefined {
  return [...statusesOf(pod), ...(pod.status?.ephemeralContainerStatuses ?? [])].find(
    (one) => one.name === name,
  );
}

export function isFinished({ status }: Pod): boolean {
  return status?.phase === "Succeeded" || status?.phase === "Failed";
}

export function describeExit(
  { name, restartCount }: ContainerStatus,
  exit: ContainerState["terminated"],
): string {
  if (!exit) return "";
  const how = exit.reason === "OOMKilled" ? "ran out of memory" : `exited with code ${exit.exitCode}`;
  return join(
    " ",
    `Container ${name} ${how}${restartCount ? ` (${count(restartCount, "restart")})` : ""}.`,
    exit.message,
  );
}

export function containerState(status?: ContainerStatus): State {
  if (!status) return { label: "Waiting", severity: "warning" };
  const { waiting, terminated } = status.state ?? {};
  const detail = describeExit(status, terminated ?? status.lastState?.terminated);
  if (terminated)
    return {
      label: terminated.reason ?? "Terminated",
      severity: terminated.exitCode ? "error" : "neutral",
      detail,
    };
  if (!waiting) return { label: "Running", severity: status.ready ? "ok" : "warning", detail };
  const label = waiting.reason ?? "Waiting";
  return {
    label,
    severity: /Err|BackOff|Invalid/.test(label) ? "error" : "warning",
    detail: (label === "CrashLoopBackOff" && detail) || waiting.message,
  };
}

export function podState(pod: Pod): State {
  const { metadata, status = {} } = pod;
  const ready = condition(pod, "Ready");
  const since = ready?.lastTransitionTime ?? metadata.creationTimestamp;
  if (metadata.deletionTimestamp) {
    const detail = `Waiting for ${metadata.finalizers?.join(", ") ?? `node ${pod.spec.nodeName}`}.`;
    return { label: "Terminating", severity: "warning", detail, since: metadata.deletionTimestamp };
  }
  if (status.phase === "Succeeded") return { label: "Completed", severity: "neutral" };
  if (status.reason) return { label: status.reason, severity: "error", detail: status.message, since };
  if (ready?.status === "True") return { label: "Running", severity: "ok" };
  if (!pod.spec.nodeName)
    return { ...fromCondition("Pending", "warning", condition(pod, "PodScheduled")), since };
  const containers = statusesOf(pod).map(containerState);
  const failed = containers.find((one) => one.severity === "error");
  if (failed) {
    const init = containers.indexOf(failed) < (status.initContainerStatuses?.length ?? 0);
    return { ...failed, label: join(":", init && "Init", failed.label), since };
  }
  if (status.phase === "Failed") return { label: "Failed", severity: "error", detail: status.message, since };
  if (status.phase === "Running") return fromCondition("NotReady", "warning", ready);
  const waiting = containers.find((one) => one.severity === "warning" && one.label !== "Running");
  return { label: "Pending", severity: "warning", ...waiting, since };
}

export function replicaCounts({ kind, spec, status = {} }: Workload): {
  ready: number;
  updated: number;
  desired: number;
} {
  if (kind === "Job") return { ready: status.succeeded ?? 0, updated: 0, desired: spec.completions ?? 1 };
  if (kind === "DaemonSet")
    return {
      ready: status.numberReady ?? 0,
      updated: status.updatedNumberScheduled ?? 0,
      desired: status.desiredNumberScheduled ?? 0,
    };
  const updated = kind === "ReplicaSet" ? status.replicas : status.updatedReplicas;
  return { ready: status.readyReplicas ?? 0, updated: updated ?? 0, desired: spec.replicas ?? 1 };
}

function jobState(job: Workload): State {
  const failed = condition(job, "Failed");
  if (failed?.status === "True") return fromCondition("Failed", "error", failed);
  if (condition(job, "Complete")?.status === "True") return { label: "Complete", severity: "neutral" };
  if (job.spec.suspend) return { label: "Suspended", severity: "neutral" };
  if (job.kind === "CronJob") return { label: "Scheduled", severity: "ok" };
  return job.status?.ready
    ? { label: "Running", severity: "ok" }
    : { label: "Waiting", severity: "warning", detail: "No pod is ready." };
}

export function workloadState(workload: Workload): State {
  const { kind, metadata, spec, status = {} } = workload;
  if (kind.endsWith("Job")) return jobState(workload);
  const { ready, updated, desired } = replicaCounts(workload);
  const failure = condition(workload, "ReplicaFailure");
  const progressing = condition(workload, "Progressing");
  const rolling = (detail: string): State => ({ label: "Rolling out", severity: "warning", detail });
  if ((status.observedGeneration ?? 0) < (metadata.generation ?? 0))
    return rolling("Waiting for the controller.");
  if (failure?.status === "True") return fromCondition("Cannot create pods", "error", failure);
  if (progressing?.status === "False") return fromCondition("Rollout stalled", "error", progressing);
  if (spec.paused) return { label: "Paused", severity: "neutral" };
  const { type, rollingUpdate } = spec.updateStrategy ?? {};
  const toUpdate = type === "OnDelete" ? 0 : desired - (rollingUpdate?.partition ?? 0);
  if (updated < toUpdate) return rolling(`${updated} of ${count(toUpdate, "pod")} updated.`);
  const surplus = (status.replicas ?? 0) - desired;
  if (surplus > 0) return rolling(`${count(surplus, "old pod")} left.`);
  if (ready < desired)
    return {
      label: ready ? "Degraded" : "Unavailable",
      severity: "warning",
      detail: `${ready} of ${count(desired, "pod")} ready.`,
    };
  return desired ? { label: "Available", severity: "ok" } : { label: "No replicas", severity: "neutral" };
}

/** Of a disk or another resource that can run out. */
export function fillSeverity(used: number, capacity: number): Severity {
  if (capacity <= 0 || used < 0.8 * capacity) return "ok";
  return used < 0.9 * capacity ? "warning" : "error";
}

/** The names of its PersistentVolumeClaims. */
export function claimsOf({ metadata, spec }: Pod): string[] {
  return (spec.volumes ?? []).flatMap(({ name, ephemeral, persistentVolumeClaim }) =>
    ephemeral ? `${metadata.name}-${name}` : (persistentVolumeClaim?.claimName ?? []),
  );
}
