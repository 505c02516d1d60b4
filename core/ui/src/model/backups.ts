// What Backups say about themselves and about claims, and the states of restores and jobs.
import type {
  Backup,
  BackupVolumes,
  ClaimBackup,
  ClaimCounts,
  Repository,
  RestorePoint,
  VolumeJob,
  VolumeRestore,
} from "../api/machine-types";
import type { Claim, Labels, Selector } from "../api/types";
import { formatTime, join } from "./format";
import type { Severity, State } from "./state";

const SEVERITIES: Record<string, Severity> = { Ready: "ok", Succeeded: "ok", Failed: "error" };
const REASONS: Record<string, string> = { OlderBackup: "Older backup", OtherCluster: "Other cluster" };
const SHORT_ID_DIGITS = 8;

export type Entry = ClaimBackup & { backup: Backup };

export function phaseState(label = "Waiting"): State {
  return { label, severity: SEVERITIES[label] ?? "neutral" };
}

export function entriesOf(backup: Backup): Entry[] {
  return (backup.status?.volumes?.claims ?? []).map((entry) => ({ ...entry, backup }));
}

/** The selected claims by phase, also those that the status does not list. */
export function countsOf(backup: Backup): ClaimCounts {
  const listed = (): ClaimCounts => {
    const present = entriesOf(backup).filter(({ phase }) => phase !== "Removed");
    const byPhase = Map.groupBy(present, ({ phase = "Waiting" }) => phase.toLowerCase());
    return Object.fromEntries([...byPhase].map(([phase, entries]) => [phase, entries.length]));
  };
  return backup.status?.volumes?.counts ?? listed();
}

export function selectedCount(backup: Backup): number {
  return Object.values(countsOf(backup)).reduce((sum, count) => sum + count, 0);
}

/** Its namespaces or its selector match no claim. */
export function selectsNothing(backup: Backup): boolean {
  const { namespaces = [], selector = {} } = backup.spec?.volumes ?? {};
  const restricted = namespaces.length > 0 || Object.keys(selector).length > 0;
  return restricted && Boolean(backup.status?.volumes) && !selectedCount(backup);
}

export function repositoryState({ damaged, phase }: Repository): State {
  if (damaged) return { label: "Damaged", severity: "error" };
  return phase === "Succeeded" ? { label: "Verified", severity: "ok" } : phaseState(phase ?? "Not verified");
}

/** With those of nodes that have backups, but no verification. */
export function repositoriesOf(backup: Backup): Repository[] {
  const known = entriesOf(backup).flatMap(({ node }) => (node ? [{ node }] : []));
  const all = [...known, ...(backup.status?.volumes?.repositories ?? [])];
  return [...new Map(all.map((one) => [one.node, one])).values()].sort((a, b) =>
    a.node.localeCompare(b.node),
  );
}

/** An error here is a problem in `keelson health`, and a warning is a note. */
export function backupState(backup: Backup): State {
  const { spec, status } = backup;
  const repositories = status?.volumes?.repositories ?? [];
  if (status?.s3?.phase === "Failed") return { label: "Upload failed", severity: "error" };
  if (repositories.some(({ damaged }) => damaged)) return { label: "Repository damaged", severity: "error" };
  if (countsOf(backup).failed) return { label: "Volume failed", severity: "error" };
  if (repositories.some(({ phase }) => phase === "Failed"))
    return { label: "Verification failed", severity: "error" };
  const state = phaseState(spec?.suspend ? "Suspended" : status?.phase);
  return selectsNothing(backup) && state.severity !== "error"
    ? { label: "No claim selected", severity: "warning" }
    : state;
}

export function volumeCount(backup: Backup): string {
  return backup.spec?.volumes ? `${countsOf(backup).succeeded ?? 0} of ${selectedCount(backup)} saved` : "";
}

/** As in `keelson health`, a success with a reason is a problem. */
export function restoreState({ status }: VolumeRestore): State {
  const state = phaseState(status?.phase);
  const reason = status?.phase === "Succeeded" && status.reason;
  return reason ? { label: `${state.label}: ${REASONS[reason] ?? reason}`, severity: "error" } : state;
}

export function jobState({ metadata, status }: VolumeJob): State {
  if (status?.damaged) return { label: "Damaged", severity: "error" };
  return phaseState((status?.observedGeneration === metadata.generation && status?.phase) || "Pending");
}

export function pointText({ time, snapshot, incomplete }: RestorePoint): string {
  return join(", ", formatTime(time), snapshot.slice(0, SHORT_ID_DIGITS), incomplete && "incomplete");
}

/** Which cluster made a point that the job has listed for that Backup. */
export function originOf(
  { cluster }: RestorePoint,
  job: VolumeJob,
  backup: Backup,
): "this" | "predecessor" | "other" {
  if (cluster === job.spec.cluster) return "this";
  return backup.status?.volumes?.predecessors?.some((one) => one.cluster === cluster)
    ? "predecessor"
    : "other";
}

function matches({ matchLabels = {}, matchExpressions = [] }: Selector, labels: Labels): boolean {
  return (
    Object.entries(matchLabels).every(([key, value]) => labels[key] === value) &&
    matchExpressions.every(({ key, operator, values }) => {
      const found = Object.hasOwn(labels, key) && (!values?.length || values.includes(labels[key] ?? ""));
      return found === (operator === "In" || operator === "Exists");
    })
  );
}

export function selects({ namespaces = [], selector = {} }: BackupVolumes, { metadata }: Claim): boolean {
  return (
    (!namespaces.length || namespaces.includes(metadata.namespace ?? "")) &&
    matches(selector, metadata.labels ?? {})
  );
}

/** The Backups that select the claim, and whose shortened status may have left it out. */
export function unlistedIn(backups: Backup[], claim: Claim, entries: Entry[] = []): Backup[] {
  return backups.filter(
    (backup) =>
      backup.status?.volumes?.truncated &&
      backup.spec?.volumes &&
      selects(backup.spec.volumes, claim) &&
      !entries.some((entry) => entry.backup === backup),
  );
}

/** An entry for each Backup that may have data of the claim, the newest first. */
export function savedEntries(backups: Backup[], claim: Claim): Entry[] {
  const { namespace = "", name } = claim.metadata;
  const listed = backupsByClaim(backups).get(`${namespace}/${name}`) ?? [];
  const unlisted = unlistedIn(backups, claim, listed).map((backup) => ({ namespace, name, backup }));
  return [...listed.filter(mayHaveData), ...unlisted];
}

/** The file that a cluster was restored from is older than the backups of its own run. */
export function mayHaveData({ time, backup }: Entry): boolean {
  return Boolean(time || backup.status?.volumes?.predecessors?.length);
}

/** By NAMESPACE/NAME, the newest first. */
export function backupsByClaim(backups: Backup[]): Map<string, Entry[]> {
  const entries = backups.flatMap(entriesOf).sort((a, b) => (b.time ?? "").localeCompare(a.time ?? ""));
  return Map.groupBy(entries, ({ namespace, name }) => `${namespace}/${name}`);
}

/** An entry also keeps the time of an earlier claim with that name, whose data is not this one's. */
export function protectionOf(claim: Claim, entries: Entry[] = []): { time?: string; warning?: State } {
  const created = claim.metadata.creationTimestamp ?? "";
  const time = entries.find((one) => one.phase === "Succeeded" || (one.time ?? "") >= created)?.time;
  if (entries.some(({ phase }) => phase === "Failed"))
    return { time, warning: { label: "Backup failed", severity: "error" } };
  return time || !claim.spec.volumeName ? { time } : { warning: { label: "No backup", severity: "warning" } };
}

/** As restic names it, but without the directory of a node's repository. */
export function targetOf({ spec }: Backup): string {
  const { disk, path } = spec?.volumes ?? {};
  const { endpoint = "", bucket, prefix = "" } = spec?.s3 ?? {};
  if (disk) return `the data disk ${disk}: volume-backups`;
  const parts = path ? [path] : [`s3:${endpoint}`, bucket, prefix, "volumes"];
  return parts.flatMap((part) => (part ? [part.replace(/\/$/, "")] : [])).join("/");
}

/** Those that some node has, the newest first. */
export function filesOf(backups: Backup[]) {
  return backups
    .flatMap((backup) => (backup.status?.files ?? []).map((file) => ({ ...file, backup })))
    .filter((file) => !file.sha256 || file.holders)
    .sort((a, b) => b.time.localeCompare(a.time));
}
