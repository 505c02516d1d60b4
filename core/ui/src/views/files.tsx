// Lists and removes the files of a volume or a hostPath, as `keelson files` does.
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { useLoad } from "../api/hooks";
import { findVolume, type Place, readRows, repair, repairRight } from "../api/repair";
import type { Claim } from "../api/types";
import { Placeholder, Section } from "../components/basics";
import { Action, Confirm } from "../components/dialog";
import { Table, timeColumn } from "../components/table";
import { formatBytes } from "../model/format";

interface Entry {
  name: string;
  type: string;
  usedBytes: number;
  modified: string;
}

export function Files({ node, path: root }: Place): VNode {
  const [below, setBelow] = useState<string[]>([]);
  const [round, setRound] = useState(0);
  const path = [root, ...below].join("/");
  const list = useLoad(`${round} ${path}`, async (signal) => {
    const entries = await readRows<Entry>(await repair(node, "listfiles", { query: { path }, signal }));
    return entries.sort((a, b) => b.usedBytes - a.usedBytes);
  });
  const remove = async ({ name, type }: Entry, signal: AbortSignal): Promise<void> => {
    const query = { path: `${path}/${name}`, mode: type === "directory" ? "recursive" : undefined };
    await (await repair(node, "removefiles", { query, signal })).text();
    setRound(round + 1);
  };
  return (
    <Section
      title={`Files in /${below.join("/")}`}
      actions={
        below.length > 0 && (
          <button type="button" onClick={() => setBelow(below.slice(0, -1))}>
            Up
          </button>
        )
      }
    >
      <p class="muted">{`${path} on ${node}`}</p>
      <Table
        key={path}
        noun="files"
        rows={list.data ?? []}
        sources={[list]}
        rowKey={({ name }) => name}
        columns={[
          {
            title: "Name",
            style: "text",
            value: ({ name }) => name,
            render: ({ name, type }) =>
              type === "directory" ? (
                <button type="button" onClick={() => setBelow([...below, name])}>{`${name}/`}</button>
              ) : (
                name
              ),
          },
          {
            title: "Used",
            style: "number",
            value: ({ usedBytes }) => usedBytes,
            render: ({ usedBytes }) => formatBytes(usedBytes),
          },
          timeColumn<Entry>("Modified", ({ modified }) => modified),
          {
            title: "Actions",
            style: "number",
            value: () => undefined,
            render: (entry) => (
              <Action
                label="Remove"
                needs={[repairRight("removefiles", node)]}
                title={`Remove ${entry.name}?`}
              >
                <Confirm verb="Remove" destructive run={(signal) => remove(entry, signal)}>
                  <p>
                    {entry.type === "directory" && "Everything in it is removed too. "}This cannot be undone.
                  </p>
                </Confirm>
              </Action>
            ),
          },
        ]}
      />
    </Section>
  );
}

export function ClaimFiles({ object: { spec } }: { object: Claim }): VNode {
  const place = useLoad(spec.volumeName ?? "", (signal) => findVolume(spec.volumeName, signal));
  return place.data ? <Files {...place.data} /> : <Placeholder source={place} />;
}
