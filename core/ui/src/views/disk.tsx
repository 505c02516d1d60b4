// What fills a node's disks, as from `keelson disk usage`.
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { DELETED_SUFFIX, deletedVolumesOf } from "../api/deleted-volumes";
import { useLoad, useWatch } from "../api/hooks";
import { readRows, repair, repairRight } from "../api/repair";
import { copiesOf, replicatedVolumes } from "../api/replicated-volumes";
import * as api from "../api/resources";
import type { KubeNode, Pod, Reference, Volume } from "../api/types";
import { Allowed, Facts, Meter, ObjectLink, Placeholder, Section } from "../components/basics";
import { Action, Confirm } from "../components/dialog";
import { Table } from "../components/table";
import { formatBytes, formatDuration, join } from "../model/format";
import { referenceTo } from "../router";
import { Files } from "./files";

interface Row {
  kind: string;
  usedBytes: number;
  capacityBytes?: number;
  availableBytes?: number;
  inodes?: number;
  path?: string;
  /** Of an image. */
  id?: string;
  names?: string[];
  loaded?: boolean;
}

/** The directories of a pod and of its logs end with its UID. */
function ownerOf({ kind, path }: Row, pods: Pod[], volumes: Volume[]): Reference | undefined {
  if (!path) return undefined;
  // The node's data directory may have changed since a volume was provisioned.
  const own = kind === "replaced" ? path.slice(0, path.lastIndexOf("+replaced-")) : path;
  const volume = volumes.find(
    ({ metadata, spec }) =>
      spec.local &&
      (spec.local.path === own ||
        own.endsWith(
          `${metadata.annotations?.["machine.keelson.dev/replicated"] ? "" : "/volumes"}/${metadata.name}`,
        )),
  );
  if (volume?.status?.phase === "Bound" && volume.spec.claimRef)
    return { ...volume.spec.claimRef, kind: api.claims.kind };
  const object = volume ?? pods.find(({ metadata: { uid } }) => uid && path.endsWith(uid));
  return object && referenceTo(object);
}

/** The claim and age of a deleted volume. */
function formerClaimOf(row: Row, node: KubeNode): string | undefined {
  const { namespace, claim, deleted } =
    deletedVolumesOf(node).find(({ path }) => path + DELETED_SUFFIX === row.path) ?? {};
  return (
    claim && deleted && `${namespace}/${claim} (${formatDuration(Date.now() - Date.parse(deleted))} ago)`
  );
}

export function NodeDisk({ object }: { object: KubeNode }): VNode {
  const { metadata } = object;
  const [browsed, setBrowsed] = useState("");
  const [round, setRound] = useState(0);
  const usage = useLoad(String(round), async (signal) => {
    const rows = await readRows<Row>(await repair(metadata.name, "diskusage", { signal }));
    return rows.sort((a, b) => b.usedBytes - a.usedBytes);
  });
  const pods = useWatch(api.pods, { fieldSelector: `spec.nodeName=${metadata.name}` }).items;
  // A copy that has been replaced by one on another node belongs to no claim.
  const elsewhere = new Set(
    useWatch(replicatedVolumes)
      .items.filter((record) => !copiesOf(record).some(({ node }) => node === metadata.name))
      .map((record) => record.metadata.name),
  );
  const volumes = useWatch(api.volumes).items.filter((volume) => !elsewhere.has(volume.metadata.name));
  if (!usage.data) return <Placeholder source={usage} />;
  const disks = usage.data.filter(({ kind }) => kind === "filesystem");
  const rows = usage.data
    .filter((row) => !disks.includes(row))
    .map((row) => {
      const owner = ownerOf(row, pods, volumes);
      const name = row.kind === "deleted" ? formerClaimOf(row, object) : row.names?.join(" ");
      return { ...row, owner, name: owner ? join("/", owner.namespace, owner.name) : name };
    });
  const removeImage = async (image: string): Promise<void> => {
    await repair(metadata.name, "removeimage", { query: { image } });
    setRound(round + 1);
  };
  return (
    <>
      <Facts
        facts={Object.fromEntries(
          // What is reserved counts as used, as in NodeUsage and for evictions.
          disks.map(({ path, capacityBytes = 0, availableBytes = 0 }) => [
            path,
            <Meter key={path} used={capacityBytes - availableBytes} capacity={capacityBytes} />,
          ]),
        )}
      />
      {browsed && <Files key={browsed} node={metadata.name} path={browsed} />}
      <Section
        title="Contents"
        actions={
          <button type="button" onClick={() => setRound(round + 1)}>
            Measure again
          </button>
        }
      >
        <p class="muted">Delete a pod to free its files and logs, or a claim to free its volume.</p>
        <Table
          noun="contents"
          rows={rows}
          rowKey={({ kind, path, id }) => join(" ", kind, path, id)}
          columns={[
            { title: "Kind", value: ({ kind }) => kind },
            {
              title: "Used",
              style: "number",
              value: ({ usedBytes }) => usedBytes,
              render: ({ usedBytes }) => formatBytes(usedBytes),
            },
            { title: "Inodes", style: "number", value: ({ inodes }) => inodes },
            {
              title: "Name",
              style: "text",
              value: ({ name }) => name,
              render: ({ name, owner }) => (owner ? <ObjectLink to={owner}>{name}</ObjectLink> : name),
            },
            { title: "Path or ID", style: "text", value: ({ path, id }) => path ?? id?.slice(0, 19) },
            {
              title: "Actions",
              value: () => undefined,
              render: ({ id, name, loaded, kind, path }) =>
                path && (kind === "volume" || kind === "hostPath") ? (
                  <Allowed needs={[repairRight("listfiles", metadata.name)]}>
                    <button type="button" onClick={() => setBrowsed(path)}>
                      Files
                    </button>
                  </Allowed>
                ) : (
                  id && (
                    <Action
                      label="Remove"
                      needs={[repairRight("removeimage", metadata.name)]}
                      title={`Remove the image ${name || id}?`}
                    >
                      <Confirm verb="Remove" destructive run={() => removeImage(id)}>
                        <p>
                          {loaded
                            ? "It came from an archive, which you must load again if a pod needs it."
                            : "The node pulls it again if a pod needs it."}
                        </p>
                      </Confirm>
                    </Action>
                  )
                ),
            },
          ]}
        />
      </Section>
    </>
  );
}
