import type { VNode } from "preact";
import { useNow, useWatch } from "../api/hooks";
import type { Upgrade } from "../api/machine-types";
import { upgrades } from "../api/resources";
import { ObjectLink, Section, StateText } from "../components/basics";
import { stateColumn, Table } from "../components/table";
import { count, DAY_MS, formatTime } from "../model/format";
import { currentUpgrade } from "../model/problems";
import type { State } from "../model/state";
import { referenceTo } from "../router";

function phaseState({ phase: label = "Pending" }: { phase?: string }): State {
  if (["Succeeded", "Upgraded"].includes(label)) return { label, severity: "ok" };
  if (["Failed", "Refused", "RolledBack", "TimedOut"].includes(label)) return { label, severity: "error" };
  return { label, severity: ["Pending", "Skipped"].includes(label) ? "neutral" : "warning" };
}

function windowText({ spec, status }: Upgrade): string {
  const { days, start, end, timeZone } = spec.window ?? {};
  const next = status?.nextWindowTime ? `; opens at ${formatTime(status.nextWindowTime)}` : "";
  return `${days?.join(", ") || "daily"} from ${start ?? "00:00"} to ${end ?? "00:00"} ${timeZone ?? "UTC"}${next}`;
}

/** Of the upgrade that runs, or that finished within a day. */
export function UpgradeProgress(): VNode | null {
  const now = useNow();
  const upgrade = currentUpgrade(useWatch(upgrades).items);
  if (!upgrade || now - Date.parse(upgrade.status?.completionTime ?? "") > DAY_MS) return null;
  const { phase, message, nodes = [], upgradedNodes = 0, totalNodes = 0 } = upgrade.status ?? {};
  return (
    <Section title={`Upgrade to ${upgrade.spec.version}`} actions={<ObjectLink to={referenceTo(upgrade)} />}>
      <p>
        <StateText {...phaseState({ phase })} detail={message} />
      </p>
      {upgrade.spec.window && <p>Window: {windowText(upgrade)}</p>}
      <label>
        <progress value={upgradedNodes} max={totalNodes || 1} /> {upgradedNodes} of{" "}
        {count(totalNodes, "node")} upgraded
      </label>
      {nodes.length > 0 && (
        <Table<(typeof nodes)[number]>
          noun="nodes to upgrade"
          rows={nodes}
          columns={[
            {
              title: "Node",
              value: ({ name }) => name,
              render: ({ name }) => <ObjectLink to={{ kind: "Node", name }} />,
            },
            stateColumn(phaseState),
            { title: "From", value: ({ previousVersion }) => previousVersion },
            { title: "Message", style: "text", value: (node) => node.message },
          ]}
        />
      )}
    </Section>
  );
}
