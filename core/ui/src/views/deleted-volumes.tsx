// The deleted volumes that nodes still keep: undelete and purge.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { DELETED_SUFFIX, type DeletedVolume, deletedVolumesOf, undelete } from "../api/deleted-volumes";
import { useWatch } from "../api/hooks";
import { repair, repairRight } from "../api/repair";
import { nodes, volumes } from "../api/resources";
import { right } from "../api/rights";
import { Section } from "../components/basics";
import { Action, Confirm } from "../components/dialog";
import { TextField } from "../components/fields";
import { Table, timeColumn } from "../components/table";
import { formatBytes, join, parseQuantity } from "../model/format";

function labelOf({ namespace, claim, name }: DeletedVolume): string {
  return claim ? join("/", namespace, claim) : name;
}

/** Both nodes of a replicated volume may keep it, and only the primary knows its class. */
function describedCopy(all: DeletedVolume[], volume: DeletedVolume): DeletedVolume {
  if (!volume.replicated || volume.storageClassName !== undefined) return volume;
  return all.find((other) => other.name === volume.name && other.storageClassName !== undefined) ?? volume;
}

function UndeleteForm({ volume }: { volume: DeletedVolume }): VNode {
  const [namespace, setNamespace] = useState(volume.namespace ?? "");
  const [name, setName] = useState(volume.claim ?? "");
  const [size, setSize] = useState(volume.capacity ?? "");
  return (
    <Confirm verb="Undelete" run={() => undelete(volume, { namespace, name }, size)}>
      <p>This creates a claim with the volume's data. Its namespace must exist.</p>
      <TextField label="Namespace" required value={namespace} onChange={setNamespace} />
      <TextField label="Claim" required value={name} onChange={setName} />
      {!volume.capacity && <TextField label="Size" required value={size} onChange={setSize} />}
    </Confirm>
  );
}

async function purge({ node, path }: DeletedVolume, signal: AbortSignal): Promise<void> {
  const query = { path: path + DELETED_SUFFIX, mode: "recursive" };
  await (await repair(node.metadata.name, "removefiles", { query, signal })).text();
}

export function DeletedVolumes({ namespace }: { namespace: string }): VNode | null {
  const rows = useWatch(nodes)
    .items.flatMap(deletedVolumesOf)
    .filter((volume) => !namespace || volume.namespace === namespace);
  if (!rows.length) return null;
  return (
    <Section title="Deleted volumes">
      <p class="muted">Nodes keep them for a day, unless they need the space.</p>
      <Table<DeletedVolume>
        noun="deleted volumes"
        rows={rows}
        rowKey={({ node, path }) => `${node.metadata.name} ${path}`}
        columns={[
          { title: "Claim", style: "text", value: labelOf },
          { title: "Node", value: ({ node }) => node.metadata.name },
          {
            title: "Size",
            value: ({ capacity }) => parseQuantity(capacity),
            render: ({ capacity }) => capacity && formatBytes(parseQuantity(capacity)),
          },
          timeColumn("Deleted", ({ deleted }) => deleted),
          {
            title: "Actions",
            style: "number",
            value: () => undefined,
            render: (volume) => (
              <>
                <Action
                  label="Undelete"
                  needs={[right("create", volumes)]}
                  title={`Undelete ${labelOf(volume)}`}
                >
                  <UndeleteForm volume={describedCopy(rows, volume)} />
                </Action>{" "}
                <Action
                  label="Purge"
                  needs={[repairRight("removefiles", volume.node.metadata.name)]}
                  title={`Purge ${labelOf(volume)}?`}
                >
                  <Confirm verb="Purge" destructive run={(signal) => purge(volume, signal)}>
                    <p>Its files are removed for good.</p>
                  </Confirm>
                </Action>
              </>
            ),
          },
        ]}
      />
    </Section>
  );
}
