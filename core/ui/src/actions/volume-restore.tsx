// Restores a claim's volume, or a folder of it, with a VolumeRestore.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { request, toApiError } from "../api/client";
import { useLoad, useWatch } from "../api/hooks";
import type { Backup, RestorePoint, RestoreSpec, VolumeJob } from "../api/machine-types";
import { SELECTED_NODE } from "../api/repair";
import { backups, claims, nodes, pathOf, volumeRestores } from "../api/resources";
import { right } from "../api/rights";
import type { Claim } from "../api/types";
import { type ClaimName, deleteRestore, listPoints, startRestore } from "../api/volume-restore";
import { Facts, LoadErrors, Notice, Select } from "../components/basics";
import { Action, Confirm } from "../components/dialog";
import { TextField } from "../components/fields";
import { type Entry, originOf, pointText, savedEntries } from "../model/backups";
import { formatBytes, formatTime, join } from "../model/format";
import { objectHref } from "../router";

const OTHER_TIME = "other";
const GIB = 1024 ** 3;
const ORIGINS = {
  this: "this cluster",
  predecessor: "a predecessor of this cluster",
  other: "another cluster",
};

/** It comes after its VolumeRestore, so that no pod gets it empty. */
async function createClaim(
  claim: ClaimName,
  storage: string,
  node: string,
  className: string,
  encrypted?: boolean,
): Promise<void> {
  const body = {
    metadata: {
      name: claim.name,
      annotations: { [SELECTED_NODE]: node, "machine.keelson.dev/encrypted": encrypted ? "true" : undefined },
    },
    spec: {
      accessModes: ["ReadWriteOnce"],
      resources: { requests: { storage } },
      storageClassName: className || undefined,
    },
  };
  try {
    await request(pathOf(claims, { namespace: claim.namespace }), { method: "POST", body });
  } catch (error) {
    if (!toApiError(error).transient) await deleteRestore(claim);
    throw error;
  }
}

/** A bucket can keep more backups than the Backup has files. */
function timesOf({ backup, time: newest = "" }: Entry): [string, string][] {
  const times = (backup.status?.files ?? []).map(({ time }) => time).filter((time) => time < newest);
  return [
    ["", join(", ", "The newest backup", newest && formatTime(newest))],
    ...times
      .sort()
      .reverse()
      .map((time): [string, string] => [time, formatTime(time)]),
    [OTHER_TIME, "Another time"],
  ];
}

/** For a cluster that cannot list points. `other` counts only with OTHER_TIME. */
interface AsOf {
  chosen: string;
  other: string;
}

function specOfTime({ chosen, other }: AsOf): RestoreSpec {
  if (chosen === OTHER_TIME) return { time: `${other.replace(" ", "T")}Z` };
  return chosen ? { time: chosen, allowLate: true } : {};
}

function TimeChoice({
  entry,
  value,
  onChange,
}: {
  entry: Entry;
  value: AsOf;
  onChange(value: AsOf): void;
}): VNode {
  return (
    <>
      <Select
        label="As of"
        value={value.chosen}
        options={timesOf(entry)}
        onChange={(chosen) => onChange({ ...value, chosen })}
      />
      {value.chosen === OTHER_TIME && (
        <TextField
          label="The newest backup up to this time, in UTC"
          required
          placeholder="2027-01-31 03:00:00"
          format={["\\d{4}-\\d\\d-\\d\\d[ T]\\d\\d:\\d\\d:\\d\\d", "Enter the time as YYYY-MM-DD HH:MM:SS."]}
          value={value.other}
          onChange={(other) => onChange({ ...value, other })}
        />
      )}
    </>
  );
}

/** The one that the node selects by default may be older than all that it lists. */
function pointsOf({ status }: VolumeJob): RestorePoint[] {
  const all = [...(status?.points ?? []), ...(status?.point ? [status.point] : [])];
  return [...new Map(all.map((point) => [point.snapshot, point])).values()];
}

/** Why the default point is not the one that was expected. Any other point is the owner's choice. */
function reasonOf(point: RestorePoint, job?: VolumeJob): string | undefined {
  return (point.snapshot === job?.status?.point?.snapshot && job.status.reason) || undefined;
}

function PointChoice({
  job,
  backup,
  point,
  onChange,
}: {
  job: VolumeJob;
  backup: Backup;
  point?: RestorePoint;
  onChange(snapshot: string): void;
}): VNode {
  const { message, omittedPoints } = job.status ?? {};
  const options = pointsOf(job).map((one): [string, string] => {
    const origin = originOf(one, job, backup);
    return [one.snapshot, join(", ", pointText(one), origin !== "this" && `of ${ORIGINS[origin]}`)];
  });
  if (!options.length) return <Notice severity="warning">Nothing can be restored: {message}.</Notice>;
  return (
    <>
      <Select
        label="Point"
        value={point?.snapshot ?? ""}
        options={point ? options : [["", "Choose one"], ...options]}
        onChange={onChange}
      />
      {!!omittedPoints && (
        <p class="muted">For {omittedPoints} older points, use keelson volume restore --time.</p>
      )}
      {point && (
        <Facts
          facts={{
            Read: formatTime(point.readTime),
            Node: point.node,
            "Made by": ORIGINS[originOf(point, job, backup)],
          }}
        />
      )}
      {point && originOf(point, job, backup) === "other" && (
        <Notice severity="warning">
          This backup was made by another cluster, with the ID {point.cluster}, such as a restored copy of
          this one.
        </Notice>
      )}
      {point && reasonOf(point, job) === "OlderBackup" && (
        <Notice severity="warning">
          A later backup is missing or unreadable, so this one is older than expected.
        </Notice>
      )}
      {job.status?.point && message && <Notice severity="warning">Warning: {message}.</Notice>}
      {point?.incomplete && (
        <Notice severity="warning">This backup is incomplete, because some files were unreadable.</Notice>
      )}
    </>
  );
}

function Replacement({
  claim,
  part,
  job,
  point,
}: {
  claim?: Claim;
  part: string;
  job?: VolumeJob;
  point?: RestorePoint;
}): VNode {
  const bound = Boolean(claim?.spec.volumeName);
  const { undoable, undoLimitBytes, replaced } = job?.status ?? {};
  const condition = undoLimitBytes ? `, if the backup has at most ${formatBytes(undoLimitBytes)}` : "";
  return (
    <>
      <p>
        {point ? `The backup of ${formatTime(point.time)}` : "This"} replaces{" "}
        {part || "all files of the volume"}.{" "}
        {bound && undoable && `That can be undone for a day${condition}. `}
        {replaced && `The restore of ${formatTime(replaced.time)} can then no longer be undone. `}
        {bound && !job && "Do not count on an undo. "}
        {bound
          ? "It begins once you have deleted the pods that use the volume. Their replacements wait for it."
          : "It begins once a pod needs the volume."}
      </p>
      {bound && job && !undoable && (
        <Notice severity="warning">
          This cannot be undone, because the node lacks the space to keep the present data.
        </Notice>
      )}
    </>
  );
}

function RestoreForm({ entries, first }: { entries: Entry[]; first: Entry }): VNode {
  const claim = { namespace: first.namespace, name: first.name };
  const watched = useWatch(claims, claim);
  const allNodes = useWatch(nodes);
  const nodeNames = allNodes.items.map(({ metadata }) => metadata.name);
  const [backupName, setBackupName] = useState(first.backup.metadata.name);
  const [snapshot, setSnapshot] = useState("");
  const [asOf, setAsOf] = useState<AsOf>({ chosen: "", other: "" });
  const [path, setPath] = useState("");
  const [size, setSize] = useState(`${Math.ceil((2 * (first.sizeBytes ?? 0)) / GIB) || 1}Gi`);
  const [chosenNode, setNode] = useState(first.node ?? "");
  const [className, setClassName] = useState("");
  const [typed, setTyped] = useState("");
  const entry = entries.find(({ backup }) => backup.metadata.name === backupName) ?? first;
  const node = nodeNames.includes(chosenNode) ? chosenNode : (nodeNames[0] ?? chosenNode);
  const missing = watched.error?.code === 404;
  // The node that is to get a new volume is the one that must reach the repository.
  const lister = missing ? node : undefined;
  const known = !watched.loading && !(missing && allNodes.loading);
  const listing = useLoad(JSON.stringify([known, backupName, lister]), async (signal) =>
    known ? listPoints(claim, { backupName }, signal, lister) : undefined,
  );
  const { job, refusal } = listing.data ?? {};
  // A chosen point that is no longer listed is not replaced with another.
  const point = snapshot ? job && pointsOf(job).find((one) => one.snapshot === snapshot) : job?.status?.point;
  const ready = Boolean(point || refusal);
  const part = missing ? "" : path.replace(/^\/+|\/+$/g, "");
  const restore = async (): Promise<void> => {
    const selection = point
      ? { snapshot: point.snapshot, reason: reasonOf(point, job), source: { node: point.node } }
      : specOfTime(asOf);
    await startRestore(claim, { backupName, ...selection, path: part || undefined });
    if (missing) await createClaim(claim, size, node, className, entry.encrypted);
    location.hash = objectHref({ ...claims, ...claim });
  };
  return (
    <Confirm
      verb="Restore"
      destructive={!missing}
      disabled={!ready || (!missing && typed !== claim.name)}
      run={restore}
    >
      <Select
        label="Backup"
        value={backupName}
        options={entries.map(({ backup }) => backup.metadata.name)}
        onChange={(name) => {
          setBackupName(name);
          setSnapshot("");
          setAsOf({ ...asOf, chosen: "" });
        }}
      />
      <LoadErrors sources={[listing]} />
      {!listing.data && !listing.error && (
        <p class="muted" aria-busy="true">
          Waiting for the node to list the backups…
        </p>
      )}
      {job && <PointChoice job={job} backup={entry.backup} point={point} onChange={setSnapshot} />}
      {refusal && <Notice>The points cannot be listed: {refusal}</Notice>}
      {refusal && <TimeChoice entry={entry} value={asOf} onChange={setAsOf} />}
      {missing ? (
        <>
          <p>The claim no longer exists, and is created again. If it was on a data disk, name its class.</p>
          <TextField
            label="StorageClass"
            placeholder="The default class"
            value={className}
            onChange={setClassName}
          />
          <TextField label="Size" required value={size} onChange={setSize} />
          <Select label="Node" value={node} options={nodeNames} onChange={setNode} />
        </>
      ) : (
        ready && (
          <>
            <TextField
              label="Folder or file"
              placeholder="The whole volume"
              value={path}
              onChange={setPath}
            />
            <Replacement claim={watched.items[0]} part={part} job={job} point={point} />
            <TextField label="Type the claim's name to confirm" value={typed} onChange={setTyped} />
          </>
        )
      )}
    </Confirm>
  );
}

/** entries: of one claim, which need not exist. */
export function RestoreAction({ entries }: { entries: Entry[] }): VNode | null {
  const [first] = entries;
  return first ? (
    <Action
      label="Restore"
      needs={[right("create", volumeRestores, { namespace: first.namespace })]}
      title={`Restore ${first.namespace}/${first.name}`}
    >
      <RestoreForm entries={entries} first={first} />
    </Action>
  ) : null;
}

export function RestoreVolume({ object }: { object: Claim }): VNode {
  return <RestoreAction entries={savedEntries(useWatch(backups).items, object)} />;
}
