// What the overview counts as a problem. docs/operate/web-console.md lists the rules.
import type { Backup, ClientCertificate, Member, NodeMachine, Upgrade, Usage } from "../api/machine-types";
import { MACHINE } from "../api/resources";
import type { Claim, KubeEvent, KubeNode, KubeObject, Pod, Reference, Workload } from "../api/types";
import { referenceTo } from "../router";
import { count, DAY_MS, formatBytes, HOUR_MS, join, MINUTE_MS } from "./format";
import {
  controllerOf,
  describeExit,
  eventTime,
  fillSeverity,
  fromCondition,
  isFinished,
  isReady,
  nodeState,
  podState,
  replicaCounts,
  type State,
  statusesOf,
  workloadState,
} from "./state";

const POD_GRACE_MS = MINUTE_MS;
const RECENT_CRASH_MS = 10 * MINUTE_MS;
const EXPIRY_WARNING_MS = 30 * DAY_MS;
const MAX_BACKUP_AGE_MS = 7 * DAY_MS;

export interface Problem extends State {
  /** With an empty name, the list of that kind. */
  object: Reference;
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

function* expiry(
  now: number,
  object: Reference,
  what: string,
  notAfter: string | undefined,
  remedy: string,
  warningMs = EXPIRY_WARNING_MS,
): Iterable<Problem> {
  const leftMs = -age(now, notAfter);
  if (leftMs < warningMs)
    yield {
      object,
      label: leftMs > 0 ? "Certificate expiring" : "Certificate expired",
      severity: leftMs > 0 ? "warning" : "error",
      detail: `${what} ${leftMs > 0 ? "expires" : "expired"} on ${notAfter?.slice(0, 10)}. ${remedy}`,
      since: leftMs > 0 ? new Date(now + leftMs - warningMs).toISOString() : notAfter,
    };
}

export function* certificateProblems(
  now: number,
  caNotAfter: string | undefined,
  clients: ClientCertificate[],
): Iterable<Problem> {
  yield* expiry(
    now,
    { apiVersion: MACHINE, kind: "KeyRotation", name: "" },
    "The cluster CA",
    caNotAfter,
    "Check its rotation.",
  );
  for (const issued of Map.groupBy(clients, ({ spec }) => spec.user).values()) {
    const last = newest(issued, ({ spec }) => spec.expirationTime);
    if (!last || age(now, last.spec.expirationTime) > 0) continue;
    const { user, issueTime, expirationTime } = last.spec;
    const warningMs = Math.min(EXPIRY_WARNING_MS, age(Date.parse(expirationTime), issueTime) / 5);
    yield* expiry(
      now,
      referenceTo(last),
      `The certificate of ${user}`,
      expirationTime,
      "Run keelson access renew.",
      warningMs,
    );
  }
}

export function* nodeProblems(now: number, nodes: KubeNode[], machines: NodeMachine[]): Iterable<Problem> {
  const statuses = new Map(machines.map(({ metadata, status }) => [metadata.name, status]));
  for (const node of nodes) {
    const notAfter = node.metadata.annotations?.["machine.keelson.dev/certificate-expiry"];
    yield* expiry(
      now,
      referenceTo(node),
      "The node's certificate",
      notAfter,
      "Check its CertificateSigningRequests.",
    );
    if (!isReady(node)) {
      yield about(node, nodeState(node));
      continue; // All else that it reported is out of date.
    }
    if (node.spec?.unschedulable) {
      const since = node.spec.taints?.find(
        ({ key }) => key === "node.kubernetes.io/unschedulable",
      )?.timeAdded;
      yield about(node, { label: "Cordoned", severity: "warning", detail: "It gets no new pods.", since });
    }
    for (const one of node.status?.conditions ?? [])
      if (one.status === "True" && /Pressure$|^NetworkUnavailable$/.test(one.type))
        yield about(node, fromCondition(one.type, "error", one));
    const { processes = [], temperatures = [] } = statuses.get(node.metadata.name) ?? {};
    for (const { name, state, lastError, lastErrorTime: since } of processes)
      if (lastError && (state === "Restarting" || age(now, since) < MINUTE_MS))
        yield about(node, {
          label: "Process failed",
          severity: "error",
          detail: `${name}: ${lastError}`,
          since,
        });
    for (const { chip, label, celsius = 0, criticalCelsius = Infinity } of temperatures)
      if (celsius >= criticalCelsius)
        yield about(node, {
          label: "Overheating",
          severity: "error",
          detail: join(" ", chip, label, `is at ${celsius} °C.`),
        });
  }
}

export function isVoter({ status }: Member): boolean {
  return status?.role === "Leader" || status?.role === "Voter";
}

export function* memberProblems(members: Member[], nodes: KubeNode[]): Iterable<Problem> {
  const voters = members.filter(isVoter);
  const spare = voters.filter(({ status }) => status?.connected).length - Math.floor(voters.length / 2) - 1;
  const risk = spare > 0 ? `${count(spare, "more member")} may fail.` : "One more failure loses quorum.";
  for (const member of members) {
    const { metadata, spec, status } = member;
    const node = nodes.find((one) => one.metadata.name === metadata.name);
    if (!isVoter(member))
      yield about(member, {
        label: "Not voting",
        severity: "warning",
        detail: status?.message || "It is joining.",
        since: metadata.creationTimestamp,
      });
    else if (!status?.connected)
      yield about(member, {
        label: "Disconnected",
        severity: "error",
        detail: `The leader cannot reach ${spec.address}. ${risk}`,
        since: node && nodeState(node).since,
      });
  }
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

export function* backupProblems(now: number, backups: Backup[]): Iterable<Problem> {
  for (const backup of backups) {
    const { spec = {}, status = {} } = backup;
    if (spec.schedule && status.phase === "Failed")
      yield about(backup, {
        label: "Backup failed",
        severity: "error",
        detail: status.message,
        since: status.time,
      });
    else if (spec.schedule && !spec.suspend && age(now, status.nextTime) > HOUR_MS)
      yield about(backup, {
        label: "Backup overdue",
        severity: "error",
        detail: "The scheduled backup has not run.",
        since: status.nextTime,
      });
    if (status.s3?.phase === "Failed")
      yield about(backup, {
        label: "Upload failed",
        severity: "error",
        detail: status.s3.message,
        since: status.s3.time,
      });
  }
  const last = newest(
    backups.flatMap((backup) => (backup.status?.files ?? []).map(({ time }) => ({ backup, time }))),
    ({ time }) => time,
  );
  if (!last)
    yield {
      object: { apiVersion: MACHINE, kind: "Backup", name: "" },
      label: "No backup",
      severity: "warning",
      detail: 'The cluster keeps no backup. The manual\'s "Backup and restore" shows how to schedule one.',
    };
  else if (age(now, last.time) > MAX_BACKUP_AGE_MS)
    yield about(last.backup, {
      label: "Old backup",
      severity: "warning",
      detail: `The newest backup is from ${last.time?.slice(0, 10)}.`,
      since: last.time,
    });
}

/** The oldest that is not finished, which is the one that runs; else the newest. */
export function currentUpgrade(upgrades: Upgrade[]): Upgrade | undefined {
  const sorted = upgrades.toSorted(
    (a, b) => age(0, b.metadata.creationTimestamp) - age(0, a.metadata.creationTimestamp),
  );
  return (
    sorted.find(({ status }) => status?.phase !== "Succeeded" && status?.phase !== "Failed") ?? sorted.at(-1)
  );
}

export function* upgradeProblems(upgrades: Upgrade[]): Iterable<Problem> {
  const upgrade = currentUpgrade(upgrades);
  if (upgrade?.status?.phase === "Failed")
    yield about(upgrade, {
      label: "Upgrade failed",
      severity: "error",
      detail: upgrade.status.message,
      since: upgrade.status.completionTime,
    });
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
    if (job && explain(job).severity === "error") return { ...explain(job), label: "Last Job failed" };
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

export function* workloadProblems(workloads: Workload[], warnings: KubeEvent[]): Iterable<Problem> {
  const explain = explainWorkloads(workloads, warnings);
  for (const workload of workloads)
    if (controllerOf(workload)?.kind !== "CronJob" && explain(workload).severity === "error")
      yield about(workload, explain(workload));
}
