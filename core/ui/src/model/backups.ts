// What Backups say about themselves and about claims.
import type { Backup, ClaimBackup } from "../api/machine-types";
import type { Claim } from "../api/types";
import type { Severity, State } from "./state";

const SEVERITIES: Record<string, Severity> = { Ready: "ok", Succeeded: "ok", Failed: "error" };

export type Entry = ClaimBackup & { backup: Backup };

export function phaseState(label = "Waiting"): State {
  return { label, severity: SEVERITIES[label] ?? "neutral" };
}

export function entriesOf(backup: Backup): Entry[] {
  return (backup.status?.volumes?.claims ?? []).map((entry) => ({ ...entry, backup }));
}

export function backupState(backup: Backup): State {
  const { spec, status } = backup;
  if (status?.s3?.phase === "Failed") return { label: "Upload failed", severity: "error" };
  if (entriesOf(backup).some(({ phase }) => phase === "Failed"))
    return { label: "Volume failed", severity: "error" };
  return phaseState(spec?.suspend ? "Suspended" : status?.phase);
}

export function volumeCount(backup: Backup): string {
  const present = entriesOf(backup).filter(({ phase }) => phase !== "Removed");
  const saved = present.filter(({ phase }) => phase === "Succeeded");
  return backup.spec?.volumes ? `${saved.length} of ${present.length} saved` : "";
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
