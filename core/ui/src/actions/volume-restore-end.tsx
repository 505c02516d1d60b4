// Cancels, acknowledges or undoes the restore of a volume.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { useLoad, useWatch } from "../api/hooks";
import { keyOf } from "../api/informer";
import type { VolumeRestore } from "../api/machine-types";
import { backups, volumeRestores } from "../api/resources";
import { right } from "../api/rights";
import type { Claim } from "../api/types";
import { type ClaimName, deleteRestore, listPoints, startRestore } from "../api/volume-restore";
import { Notice, Placeholder } from "../components/basics";
import { Action, Confirm } from "../components/dialog";
import { TextField } from "../components/fields";
import { savedEntries } from "../model/backups";
import { formatTime } from "../model/format";

/** Both delete the VolumeRestore. One that has succeeded as it was asked to needs neither. */
export function DismissRestore({ object: { metadata, status } }: { object: VolumeRestore }): VNode | null {
  if (status?.phase !== "Succeeded")
    return (
      <Action
        key="cancel"
        label="Cancel the restore"
        needs={[right("delete", volumeRestores, metadata)]}
        title={`Cancel the restore of ${metadata.name}?`}
      >
        <Confirm verb="Cancel the restore" destructive run={() => deleteRestore(metadata)}>
          <p>Pods get the volume as it is, even if it is empty.</p>
        </Confirm>
      </Action>
    );
  return status.reason ? (
    <Action
      key="acknowledge"
      label="Acknowledge"
      needs={[right("delete", volumeRestores, metadata)]}
      title={`Acknowledge the restore of ${metadata.name}?`}
    >
      <Confirm verb="Acknowledge" run={() => deleteRestore(metadata)}>
        <p>
          The volume keeps this data, although it is not from the backup that was asked for. The VolumeRestore
          is deleted, and the problem is no longer listed.
        </p>
      </Confirm>
    </Action>
  ) : null;
}

function UndoForm({ claim }: { claim: ClaimName }): VNode {
  const [typed, setTyped] = useState("");
  const listing = useLoad("", (signal) => listPoints(claim, { undo: true }, signal));
  const { job, refusal } = listing.data ?? {};
  const replaced = job?.status?.replaced;
  const possible = Boolean(replaced || refusal);
  return (
    <Confirm
      verb="Undo"
      destructive
      disabled={!possible || typed !== claim.name}
      run={() => startRestore(claim, { undo: true })}
    >
      <Placeholder source={listing} />
      {refusal && <Notice severity="warning">What this brings back cannot be shown: {refusal}</Notice>}
      {job && !replaced && <p>There is nothing to undo. A node keeps what a restore replaces for a day.</p>}
      {replaced && (
        <p>
          The data from before the restore of {formatTime(replaced.time)} replaces{" "}
          {replaced.path || "all files of the volume"}. The present data is kept for a day in turn.
        </p>
      )}
      {possible && (
        <>
          <p>It begins once you have deleted the pods that use the volume. Their replacements wait for it.</p>
          <TextField label="Type the claim's name to confirm" value={typed} onChange={setTyped} />
        </>
      )}
    </Confirm>
  );
}

/** Only the node knows whether it keeps something, so this is offered wherever a restore is likely. */
export function UndoRestore({ object }: { object: Claim }): VNode | null {
  const { namespace, name } = object.metadata;
  const entries = savedEntries(useWatch(backups).items, object);
  const restored = useWatch(volumeRestores, { namespace }).items.some(
    ({ metadata }) => metadata.name === name,
  );
  return object.spec.volumeName && (restored || entries.length) ? (
    <Action
      label="Undo a restore"
      needs={[right("create", volumeRestores, { namespace })]}
      title={`Undo the last restore of ${keyOf(object)}`}
    >
      <UndoForm claim={{ namespace, name }} />
    </Action>
  ) : null;
}
