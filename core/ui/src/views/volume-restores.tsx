// The progress and the result of VolumeRestores.
import type { VNode } from "preact";
import { DismissRestore } from "../actions/volume-restore-end";
import { useWatch } from "../api/hooks";
import type { VolumeRestore } from "../api/machine-types";
import { claims, volumeRestores } from "../api/resources";
import { Badge, Facts, ObjectLink, Section } from "../components/basics";
import { stateColumn, Table, timeColumn } from "../components/table";
import { pointText, restoreState } from "../model/backups";
import { formatTime, join } from "../model/format";

function describe({ spec, status }: VolumeRestore): string | undefined {
  if (status?.phase !== "Succeeded") return status?.message;
  const result = spec.undo
    ? "The last restore was undone."
    : status.time && `Restored as of ${formatTime(status.time)}.`;
  return join(" ", result, status.message && `Warning: ${status.message}.`);
}

function sourceOf({ spec, status }: VolumeRestore): string {
  return spec.undo ? "Undo" : join(": ", status?.point?.backupName ?? spec.backupName, spec.path);
}

export function VolumeRestoreSummary({ object }: { object: VolumeRestore }): VNode {
  const { metadata, spec, status } = object;
  const point = status?.point;
  return (
    <Facts
      facts={{
        Status: <Badge {...restoreState(object)} />,
        Reason: status?.reason,
        Message: describe(object),
        Claim: <ObjectLink to={{ ...claims, ...metadata }} />,
        From: sourceOf(object),
        "Source claim": join("/", spec.source?.namespace, spec.source?.name),
        Point: point && pointText(point),
        Read: point && `${formatTime(point.readTime)} on ${point.node}`,
        "Cluster ID": point?.cluster,
      }}
    />
  );
}

/** claim: undefined for all of the namespace. */
export function VolumeRestores({ namespace, claim }: { namespace?: string; claim?: string }): VNode | null {
  const list = useWatch(volumeRestores, { namespace });
  const rows = list.items.filter(({ metadata }) => !claim || metadata.name === claim);
  if (!rows.length) return null;
  return (
    <Section title="Volume restores">
      <Table<VolumeRestore>
        noun="volume restores"
        rows={rows}
        sources={[list]}
        rowKey={({ metadata }) => metadata.uid ?? ""}
        columns={[
          !claim && {
            title: "Claim",
            value: ({ metadata }) => metadata.name,
            render: ({ metadata }) => <ObjectLink to={{ ...claims, ...metadata }} />,
          },
          stateColumn(restoreState),
          { title: "From", style: "text", value: sourceOf },
          { title: "Point", style: "text", value: ({ status }) => status?.point && pointText(status.point) },
          { title: "Message", style: "text", value: describe },
          timeColumn("Age", ({ metadata }) => metadata.creationTimestamp),
          {
            title: "Actions",
            style: "number",
            value: () => undefined,
            render: (restore) => <DismissRestore object={restore} />,
          },
        ]}
      />
    </Section>
  );
}
