// Where the copies of replicated volumes are, and how their repair goes.
import type { VNode } from "preact";
import { Promote } from "../actions/promote";
import { useWatch } from "../api/hooks";
import { copiesOf, type ReplicatedVolume, replicatedVolumes } from "../api/replicated-volumes";
import { claims, nodes } from "../api/resources";
import type { Claim } from "../api/types";
import { Badge, Facts, LoadErrors, ObjectLink, Section } from "../components/basics";
import { stateColumn, Table } from "../components/table";
import { formatBytes, join } from "../model/format";
import type { State } from "../model/state";

const SEVERITIES: Record<string, State["severity"]> = {
  Healthy: "ok",
  Degraded: "warning",
  Waiting: "error",
};

function stateOf({ status }: ReplicatedVolume): State {
  const label = status?.phase ?? "Unknown";
  return { label, severity: SEVERITIES[label] ?? "neutral" };
}

function claimLink({ spec: { claim } }: ReplicatedVolume): VNode | undefined {
  return (
    claim && (
      <ObjectLink to={{ ...claims, ...claim }}>
        {claim.namespace}/{claim.name}
      </ObjectLink>
    )
  );
}

function copyLines(volume: ReplicatedVolume): VNode[] {
  return copiesOf(volume).map(({ node, state = "Unknown", outOfSyncBytes }) => {
    const primary = node === volume.status?.primary;
    const behind = !primary && outOfSyncBytes ? `${formatBytes(outOfSyncBytes)} left` : "";
    return (
      <div key={node}>
        <ObjectLink to={{ ...nodes, name: node }} /> {join(", ", state, primary ? "primary" : "", behind)}
      </div>
    );
  });
}

/** Those of these claims. Nothing if there are none, or the user may not list them. */
export function ReplicatedVolumes({ of }: { of: Claim[] }): VNode | null {
  const records = useWatch(replicatedVolumes);
  const names = new Set(of.map(({ spec }) => spec.volumeName));
  const rows = records.items.filter(({ metadata }) => names.has(metadata.name));
  if (!rows.length) return null;
  return (
    <Section title="Replication">
      <LoadErrors sources={[records]} />
      <Table
        noun="replicated volumes"
        rows={rows}
        rowKey={({ metadata }) => metadata.name}
        columns={[
          {
            title: "Claim",
            style: "text",
            value: ({ spec }) => join("/", spec.claim?.namespace, spec.claim?.name),
            render: claimLink,
          },
          stateColumn(stateOf),
          {
            title: "Copies",
            value: (volume) => join(" ", ...copiesOf(volume).map(({ node }) => node)),
            render: copyLines,
          },
          { title: "Message", style: "text", value: ({ status }) => status?.message },
          rows.some(({ status }) => status?.phase === "Waiting") && {
            title: "Actions",
            value: () => undefined,
            render: (volume) => <Promote object={volume} />,
          },
        ]}
      />
    </Section>
  );
}

export function ReplicatedVolumeSummary({ object }: { object: ReplicatedVolume }): VNode {
  return (
    <Facts
      facts={{
        Status: <Badge {...stateOf(object)} />,
        Message: object.status?.message,
        Claim: claimLink(object),
        Copies: copyLines(object),
      }}
    />
  );
}
