// Restores a claim's volume, or a folder of it, with a VolumeRestore.
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { request, requestJson, toApiError } from "../api/client";
import { useWatch } from "../api/hooks";
import { keyOf } from "../api/informer";
import type { VolumeRestore } from "../api/machine-types";
import { SELECTED_NODE } from "../api/repair";
import { backups, claims, nodes, pathOf, volumeRestores } from "../api/resources";
import type { Claim } from "../api/types";
import { Select } from "../components/basics";
import { Action, Confirm } from "../components/dialog";
import { TextField } from "../components/fields";
import { backupsByClaim, type Entry } from "../model/backups";
import { formatTime } from "../model/format";
import { objectHref } from "../router";

const OTHER_TIME = "other";
const GIB = 1024 ** 3;

type Name = { namespace?: string; name: string };

/** Replaces one that has succeeded. */
async function startRestore(claim: Name, spec: VolumeRestore["spec"]): Promise<void> {
  const old = await requestJson<VolumeRestore>(pathOf(volumeRestores, claim)).catch((error) => {
    if (toApiError(error).code !== 404) throw error;
  });
  if (old && old.status?.phase !== "Succeeded")
    throw new Error("Another restore of this claim has not finished. Cancel it on the claim's page first.");
  if (old) await request(pathOf(volumeRestores, claim), { method: "DELETE" });
  const body = { metadata: { name: claim.name }, spec };
  await request(pathOf(volumeRestores, { namespace: claim.namespace }), { method: "POST", body });
}

/** It comes after its VolumeRestore, so that no pod gets it empty. */
async function createClaim(
  claim: Name,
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
    if (!toApiError(error).transient) await request(pathOf(volumeRestores, claim), { method: "DELETE" });
    throw error;
  }
}

/** A bucket can keep more backups than the Backup has files. */
function timesOf({ backup, time: newest = "" }: Entry): [string, string][] {
  const times = (backup.status?.files ?? []).map(({ time }) => time).filter((time) => time < newest);
  return [
    ["", `The newest backup, ${formatTime(newest)}`],
    ...times
      .sort()
      .reverse()
      .map((time): [string, string] => [time, formatTime(time)]),
    [OTHER_TIME, "Another time"],
  ];
}

function RestoreForm({ entries, first }: { entries: Entry[]; first: Entry }): VNode {
  const claim = { namespace: first.namespace, name: first.name };
  const watched = useWatch(claims, claim);
  const [existing] = watched.items;
  const nodeNames = useWatch(nodes).items.map(({ metadata }) => metadata.name);
  const [backupName, setBackupName] = useState(first.backup.metadata.name);
  const [chosenTime, setChosenTime] = useState("");
  const [otherTime, setOtherTime] = useState("");
  const [path, setPath] = useState("");
  const [size, setSize] = useState(`${Math.ceil((2 * (first.sizeBytes ?? 0)) / GIB) || 1}Gi`);
  const [chosenNode, setNode] = useState(first.node ?? "");
  const [className, setClassName] = useState("");
  const [typed, setTyped] = useState("");
  const entry = entries.find(({ backup }) => backup.metadata.name === backupName) ?? first;
  const node = nodeNames.includes(chosenNode) ? chosenNode : (nodeNames[0] ?? chosenNode);
  const missing = watched.error?.code === 404;
  const restore = async (): Promise<void> => {
    const time = chosenTime === OTHER_TIME ? `${otherTime.replace(" ", "T")}Z` : chosenTime;
    const part = path.replace(/^\/+|\/+$/g, "");
    const allowLate = (Boolean(time) && chosenTime !== OTHER_TIME) || undefined;
    await startRestore(claim, { backupName, time: time || undefined, allowLate, path: part || undefined });
    if (missing) await createClaim(claim, size, node, className, entry.encrypted);
    location.hash = objectHref({ ...claims, ...claim });
  };
  return (
    <Confirm verb="Restore" destructive={!missing} disabled={!missing && typed !== claim.name} run={restore}>
      <Select
        label="Backup"
        value={backupName}
        options={entries.map(({ backup }) => backup.metadata.name)}
        onChange={(name) => {
          setBackupName(name);
          setChosenTime("");
        }}
      />
      <Select label="As of" value={chosenTime} options={timesOf(entry)} onChange={setChosenTime} />
      {chosenTime === OTHER_TIME && (
        <TextField
          label="The newest backup up to this time, in UTC"
          required
          placeholder="2027-01-31 03:00:00"
          pattern="\d{4}-\d\d-\d\d[ T]\d\d:\d\d:\d\d"
          value={otherTime}
          onChange={setOtherTime}
        />
      )}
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
        <>
          <TextField label="Folder or file" placeholder="The whole volume" value={path} onChange={setPath} />
          <p>
            This replaces {path || "all files of the volume"}, and cannot be undone.{" "}
            {existing?.spec.volumeName
              ? "It begins once you have deleted the pods that use the volume. Their replacements wait for it."
              : "It begins once a pod needs the volume."}
          </p>
          <TextField label="Type the claim's name to confirm" value={typed} onChange={setTyped} />
        </>
      )}
    </Confirm>
  );
}

/** entries: of one claim, which need not exist. */
export function RestoreAction({ entries = [] }: { entries?: Entry[] }): VNode | null {
  const saved = entries.filter(({ time }) => time);
  const [first] = saved;
  return first ? (
    <Action label="Restore" title={`Restore ${first.namespace}/${first.name}`}>
      <RestoreForm entries={saved} first={first} />
    </Action>
  ) : null;
}

export function RestoreVolume({ object }: { object: Claim }): VNode {
  return <RestoreAction entries={backupsByClaim(useWatch(backups).items).get(keyOf(object))} />;
}

export function CancelRestore({ restore: { metadata } }: { restore: VolumeRestore }): VNode {
  return (
    <Action label="Cancel the restore" title={`Cancel the restore of ${metadata.name}?`}>
      <Confirm
        verb="Cancel the restore"
        destructive
        run={() => request(pathOf(volumeRestores, metadata), { method: "DELETE" })}
      >
        <p>
          Pods get the volume as it is, even if it is empty. A restore of a folder that is already running
          continues.
        </p>
      </Confirm>
    </Action>
  );
}
