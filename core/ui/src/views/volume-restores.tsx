// The progress of VolumeRestores.
import type { VNode } from "preact";
import { CancelRestore } from "../actions/volume-restore";
import { useWatch } from "../api/hooks";
import type { VolumeRestore } from "../api/machine-types";
import { claims, volumeRestores } from "../api/resources";
import { ObjectLink, Section } from "../components/basics";
import { stateColumn, Table, timeColumn } from "../components/table";
import { phaseState } from "../model/backups";
import { formatTime, join } from "../model/format";

function describe({ status }: VolumeRestore): string | undefined {
  return status?.phase === "Succeeded" && status.time
    ? join(" ", `Restored as of ${formatTime(status.time)}.`, status.message && `Warning: ${status.message}.`)
    : status?.message;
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
          stateColumn(({ status }) => phaseState(status?.phase)),
          { title: "From", style: "text", value: ({ spec }) => join(": ", spec.backupName, spec.path) },
          { title: "Message", style: "text", value: describe },
          timeColumn("Age", ({ metadata }) => metadata.creationTimestamp),
          {
            title: "Actions",
            style: "number",
            value: () => undefined,
            render: (restore) => restore.status?.phase !== "Succeeded" && <CancelRestore restore={restore} />,
          },
        ]}
      />
    </Section>
  );
}
