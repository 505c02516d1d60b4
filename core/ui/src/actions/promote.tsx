// Continues a waiting replicated volume from a copy that may be outdated.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import {
  type CopyStatus,
  copiesOf,
  promote,
  type ReplicatedVolume,
  replicatedVolumes,
} from "../api/replicated-volumes";
import { right } from "../api/rights";
import { Notice, Select } from "../components/basics";
import { Action, Confirm } from "../components/dialog";
import { TextField } from "../components/fields";

/** As replicated_is_absent, a Missing copy may still have its files. */
function hasFiles({ state, deviceBytes }: CopyStatus): boolean {
  return state === "Missing" ? !!deviceBytes : !!state && state !== "Unavailable";
}

function PromoteForm({ volume }: { volume: ReplicatedVolume }): VNode {
  const copies = copiesOf(volume);
  const usable = copies.filter((copy) => !copy.candidate && hasFiles(copy)).map(({ node }) => node);
  const [chosen, setChosen] = useState("");
  const [typed, setTyped] = useState("");
  const node = usable.includes(chosen) ? chosen : usable[0];
  const other = copies.find((copy) => copy.node !== node)?.node;
  return (
    <Confirm verb="Promote" destructive disabled={typed !== node} run={() => promote(volume, typed)}>
      <p>{volume.status?.message}</p>
      {usable.length > 1 && <Select label="Node" value={node ?? ""} options={usable} onChange={setChosen} />}
      {node ? (
        <>
          <Notice severity="warning">
            This continues from the copy on {node}. Writes that only {other} has are lost for good: its copy
            is overwritten when it returns. Make sure that {other} is off, or two pods may write at once.
          </Notice>
          <TextField label={`Type ${node} to confirm`} value={typed} onChange={setTyped} />
        </>
      ) : (
        <Notice severity="error">No node reports a copy whose promotion would help.</Notice>
      )}
    </Confirm>
  );
}

export function Promote({ object }: { object: ReplicatedVolume }): VNode | null {
  return object.status?.phase === "Waiting" ? (
    <Action
      label="Promote"
      needs={[right("patch", replicatedVolumes, object.metadata)]}
      title={`Promote a copy of ${object.spec.claim?.name ?? object.metadata.name}?`}
    >
      <PromoteForm volume={object} />
    </Action>
  ) : null;
}
