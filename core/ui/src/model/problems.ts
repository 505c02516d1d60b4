// What the overview adds to the server's health report. docs/operate/web-console.md lists the rules.
import type { ClientCertificate, Member, Upgrade, Usage } from "../api/machine-types";
import type { Claim, KubeEvent, KubeObject, Pod, Reference, Workload } from "../api/types";
import { referenceTo } from "../router";
import { count, DAY_MS, formatBytes, join, MINUTE_MS } from "./format";
import {
  controllerOf,
  describeExit,
  eventTime,
  fillSeverity,
  isFinished,
  podState,
  replicaCounts,
  type State,
  statusesOf,
  workloadState,
} from "./state";

const POD_GRACE_MS = MINUTE_MS;
const RECENT_CRASH_MS = 10 * MINUTE_MS;
const EXPIRY_WARNING_MS = 30 * DAY_MS;

export interface Problem extends State {
  /** With an empty name, the list of that kind. */
  object: Reference;
  /** If the object is an application: the part of it that has this state. */
  cause?: Reference;
  /** Of a node's finding, which stays until it is acknowledged. */
  id?: string;
}

function about(object: KubeObject, state: State): Problem {
  return { ...state, object: referenceTo(object) };
}

/** NaN without a time, so that every comparison is false. */
function age(now: number, time = ""): number {
  return now - Date.parse(time);
}

function newest<T>(items: T[], timeOf: (item: T) => string | undefined): T | undefined {
  return items.reduce<T | undefined>(
    (best, item) => (best && (timeOf(best) ?? "") > (timeOf(item) ?? "") ? best : item),
    undefined,
  );
}

interface Finding {
  reason: string;
  message: string;
  since?: string;
  object: Reference;
  id?: string;
}

/** The response of /health-report: the checks of `keelson health`. */
export interface HealthReport {
  problems: Finding[];
  notes: Finding[];
  omitted: number;
  forbidden: string[];
}

export function* reportedProblems(report?: HealthReport): Iterable<Problem> {
  for (const [severity, findings = []] of [
    ["error", report?.problems],
    ["warning", report?.notes],
  ] as const)
    for (const { reason, message, since, object, id } of findings)
      yield { label: reason, severity, detail: message, since, object, id };
}

export function* certificateProblems(now: number, clients: ClientCertificate[]): Iterable<Problem> {
  for (const issued of Map.groupBy(clients, ({ spec }) => spec.user).values()) {
    const last = newest(issued, ({ spec }) => spec.expirationTime);
    if (!last) continue;
    const { user, issueTime, expirationTime } = last.spec;
    const warningMs = Math.min(EXPIRY_WARNING_MS, age(Date.parse(expirationTime), issueTime) / 5);
    const leftMs = -age(now, expirationTime);
    if (leftMs > 0 && leftMs < warningMs)
      yield about(last, {
        label: "Certificate expiring",
        severity: "warning",
        detail: `The certificate of ${user} expires on ${expirationTime.slice(0, 10)}. Run keelson access renew.`,
        since: new Date(now + leftMs - warningMs).toISOString(),
      });
  }
}

export function isVoter({ status }: Member): boolean {
  return status?.role === "Leader" || status?.role === "Voter";
}

export function isDiskFilling({ current: { diskBytes = 0, diskCapacityBytes = 0 } = {} }: Usage): boolean {
  return fillSeverity(diskBytes, diskCapacityBytes) !== "ok";
}

/** The first sample from which a node's disk has stayed above the threshold, and whether a lower one preceded it. */
export function fillingSince({ current, history }: Usage): { since?: string; exact: boolean } {
  const samples = history?.diskBytes ?? [];
  const lastLow = samples.findLastIndex(
    (used) => used >= 0 && fillSeverity(used, current?.diskCapacityBytes ?? 0) === "ok",
  );
  const first = samples.findIndex((used, index) => index > lastLow && used >= 0);
  const since =
    history && first >= 0
      ? new Date(Date.parse(history.start) + 1000 * first * history.stepSeconds).toISOString()
      : undefined;
  return { since, exact: lastLow >= 0 };
}

/** since: by node name. */
export function* diskProblems(
  nodes: Usage[],
  namespaces: Usage[],
  since?: Map<string, string | undefined>,
): Iterable<Problem> {
  function* check(problem: Omit<Problem, "severity">, used = 0, capacity = 0): Iterable<Problem> {
    const severity = fillSeverity(used, capacity);
    const percent = Math.floor((100 * used) / capacity);
    if (severity !== "ok")
      yield {
        ...problem,
        severity,
        detail: `${formatBytes(used)} of ${formatBytes(capacity)} used (${percent}%).`,
      };
  }
  for (const { metadata, current } of nodes) {
    const object = { kind: "Node", name: metadata.name };
    yield* check(
      { label: "Disk filling up", object, since: since?.get(object.name) },
      current?.diskBytes,
      current?.diskCapacityBytes,
    );
  }
  for (const { metadata, volumes = [] } of namespaces)
    for (const { name, usedBytes, capacityBytes } of volumes) {
      const object = { kind: "PersistentVolumeClaim", namespace: metadata.name, name };
      yield* check({ label: "Volume filling up", object }, usedBytes, capacityBytes);
    }
}

/** The oldest that is not finished, which is the one that runs; else the newest. */
export function currentUpgrade(upgrades: Upgrade[]): Upgrade | undefined {
  const sorted = upgrades.toSorted(
    (a, b) => age(0, b.metadata.creationTimestamp) - age(0, a.metadata.creationTimestamp),
  );
  // An old Upgrade may have taken a new release.
  const ended = ({ status }: Upgrade): string => status?.completionTime ?? "";
  return (
    sorted.find(({ status }) => status?.phase !== "Succeeded" && status?.phase !== "Failed") ??
    sorted.toSorted((a, b) => ended(a).localeCompare(ended(b))).at(-1)
  );
}

/** Often only an event says why a pod does not start or is not created. */
function lastWarnings(warnings: KubeEvent[]): Map<string | undefined, KubeEvent | undefined> {
  const byObject = Map.groupBy(warnings, (event) => event.involvedObject.uid);
  return new Map([...byObject].map(([uid, events]) => [uid, newest(events, eventTime)]));
}

function podProblem(now: number, pod: Pod, warning?: KubeEvent): State | undefined {
  // Its controller has replaced it, or reports the failure.
  if (isFinished(pod) && controllerOf(pod) && !pod.metadata.deletionTimestamp) return undefined;
  const state = podState(pod);
  if (state.severity === "neutral") return undefined;
  if (state.severity === "error" || (!pod.spec.nodeName && state.label === "Pending" && state.detail))
    return state;
  const overdue = age(now, state.since) > POD_GRACE_MS;
  if (pod.metadata.deletionTimestamp) return overdue ? state : undefined;
  for (const status of statusesOf(pod)) {
    const exit = status.lastState?.terminated;
    if (status.restartCount > 1 && exit?.exitCode && age(now, exit.finishedAt) < RECENT_CRASH_MS)
      return {
        label: "Restarting",
        severity: "warning",
        detail: describeExit(status, exit),
        since: exit.finishedAt,
      };
  }
  return overdue ? { ...state, detail: warning?.message ?? state.detail } : undefined;
}

/** Pods of one controller that are in the same state count as one problem. */
export function* podProblems(now: number, pods: Pod[], warnings: KubeEvent[]): Iterable<Problem> {
  const warningOf = lastWarnings(warnings);
  // A pod without a readiness probe is Ready for a moment after each restart, so only this tells when its loop began.
  const backOffOf = lastWarnings(warnings.filter(({ reason }) => reason === "BackOff"));
  const groups = new Map<string, { problem: Problem; others: number }>();
  for (const pod of pods) {
    const state = podProblem(now, pod, warningOf.get(pod.metadata.uid));
    if (!state) continue;
    const began = backOffOf.get(pod.metadata.uid)?.firstTimestamp;
    if (state.severity === "error" && age(now, began) > age(now, state.since)) state.since = began;
    const key = `${controllerOf(pod)?.uid ?? pod.metadata.uid} ${state.label}`;
    const group = groups.get(key);
    if (group) group.others++;
    else groups.set(key, { problem: about(pod, state), others: 0 });
  }
  for (const { problem, others } of groups.values())
    yield {
      ...problem,
      detail: join(" ", problem.detail, others && `(Also ${count(others, "other pod")}.)`),
    };
}

/** One that only waits for its first pod has no warning. */
export function* claimProblems(claims: Claim[], warnings: KubeEvent[]): Iterable<Problem> {
  const warningOf = lastWarnings(warnings);
  for (const claim of claims) {
    const label = claim.status?.phase ?? "Pending";
    const warning = warningOf.get(claim.metadata.uid);
    if (label === "Lost" || (label === "Pending" && warning))
      yield about(claim, {
        label,
        severity: "warning",
        detail: warning?.message,
        since: warning?.metadata.creationTimestamp,
      });
  }
}

/** Returns workloadState, improved by what only events and a CronJob's last finished Job tell. */
export function explainWorkloads(jobs: Workload[], warnings: KubeEvent[]): (workload: Workload) => State {
  const warningOf = lastWarnings(warnings.filter(({ reason }) => reason === "FailedCreate"));
  const jobsOf = Map.groupBy(jobs, (job) => controllerOf(job)?.uid);
  return function explain(workload): State {
    const state = workloadState(workload);
    const own = workload.kind === "CronJob" ? jobsOf.get(workload.metadata.uid) : undefined;
    const decided = (own ?? []).filter(
      (one) => one.kind === "Job" && ["error", "neutral"].includes(explain(one).severity),
    );
    const job = newest(decided, ({ metadata }) => metadata.creationTimestamp);
    if (job && explain(job).severity === "error")
      return { ...explain(job), label: `Last Job failed${workload.spec.suspend ? ", suspended" : ""}` };
    const warning = warningOf.get(workload.metadata.uid);
    const { ready, desired } = replicaCounts(workload);
    if (!warning || state.severity !== "warning" || ready >= desired) return state;
    return {
      label: "Cannot create pods",
      severity: "error",
      detail: warning.message,
      since: warning.metadata.creationTimestamp,
    };
  };
}

export function* jobProblems(workloads: Workload[], warnings: KubeEvent[]): Iterable<Problem> {
  const explain = explainWorkloads(workloads, warnings);
  for (const workload of workloads)
    if (
      workload.kind.endsWith("Job") &&
      controllerOf(workload)?.kind !== "CronJob" &&
      explain(workload).severity === "error"
    )
      yield about(workload, explain(workload));
}
