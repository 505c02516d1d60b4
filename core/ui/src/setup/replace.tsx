// The step of a restore in which this machine can take the place of one of the backup's nodes.
import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import { useTask } from "../api/hooks";
import { Failure, Notice, Page, Section } from "../components/basics";
import { Checkbox } from "../components/fields";
import { type BackupNode, makePlan, type Plan, type Setting } from "./client";
import { Choice } from "./fields";

function Settings({
  title,
  list = [],
  text,
}: {
  title: string;
  list?: Setting[];
  text?: string;
}): VNode | null {
  if (!list.length) return null;
  return (
    <Section title={title}>
      {text && <p class="muted">{text}</p>}
      <ul class="settings card">
        {list.map(({ key, value, reason }) => (
          <li key={key}>
            <code>{value ? `${key}: ${value}` : key}</code>
            {reason && <div class="muted">{reason}</div>}
          </li>
        ))}
      </ul>
    </Section>
  );
}

function NodeSettings({ node }: { node: BackupNode }): VNode {
  if (node.tooLarge) return <Notice severity="warning">This node's settings are too large to read.</Notice>;
  const security = (node.dropped ?? []).map(({ key }) => key).filter((key) => /^(firewall|api\.)/.test(key));
  return (
    <>
      {security.length > 0 && (
        <Notice severity="warning">
          Security settings are dropped: {security.join(", ")}. The node starts without them, unless you enter
          them under More settings.
        </Notice>
      )}
      {!node.complete && (
        <Notice severity="warning">
          The backup lacks this node's keelson.yaml, as those of release 0.3.0 and earlier do. Settings may be
          missing: registries, proxies, BGP, long values, and keys that a NodeConfiguration overrides.
        </Notice>
      )}
      {node.complete && !node.settings?.length && !node.dropped?.length && (
        <p class="muted">Its keelson.yaml had no other settings.</p>
      )}
      <Settings title="Settings that come back" list={node.settings} />
      <Settings
        title="Settings that are dropped"
        list={node.dropped}
        text="To set any of them, go back and use More settings."
      />
      <Settings
        title="NodeConfigurations that do not fit"
        list={node.misfits}
        text="They are restored as they are. Correct them in the web console."
      />
    </>
  );
}

interface Props {
  plan: Plan;
  onPlan(plan: Plan): void;
  onBack(): void;
}

export function Replace({ plan, onPlan, onBack }: Props): VNode {
  const nodes = [...(plan.backup?.nodes ?? [])].sort(
    (a, b) => Number(b.controlPlane) - Number(a.controlPlane),
  );
  const [node, setNode] = useState(nodes[0]);
  const [confirmed, setConfirmed] = useState("");
  const task = useTask();
  useEffect(() => {
    scrollTo(0, 0);
  }, []);
  const ready = !node || confirmed === node.name;
  const submit = (event: Event): void => {
    event.preventDefault();
    // Also for "None": a failed attempt discards the installer's plan.
    if (ready)
      void task.run(async () => onPlan(await makePlan("restore", plan.disk, plan.config, node?.name)));
  };
  return (
    <form onSubmit={submit}>
      <Page title="Replace a node">
        <Section title="Node">
          <p>
            Local volumes belong to their node's name. Their data comes from a volume backup, or from the old
            data disk.
          </p>
          {nodes.map((one) => (
            <Choice
              key={one.name}
              group="node"
              title={one.name}
              checked={one.name === node?.name}
              onChoose={() => setNode(one)}
            >
              {one.controlPlane ? "A control plane node." : "A worker. It becomes the control plane node."}
            </Choice>
          ))}
          <Choice group="node" title="None" checked={!node} onChoose={() => setNode(undefined)}>
            A new node, without the settings and local volumes of the old ones.
          </Choice>
        </Section>
        {!node?.controlPlane && (
          <Notice severity="warning">
            The old control plane's keelson.yaml does not come back. Enter its authentication, audit, Pod
            Security, service account and DNS settings under More settings, or the cluster starts without
            them.
          </Notice>
        )}
        {node && <NodeSettings node={node} />}
        {node && (
          <Checkbox
            label={`The old ${node.name} is off, and will not start again`}
            checked={ready}
            onChange={(checked) => setConfirmed(checked ? node.name : "")}
          />
        )}
        <Failure error={task.error} />
        <div class="controls end">
          <button type="button" onClick={onBack}>
            Back
          </button>
          <button type="submit" class="primary" aria-disabled={task.busy || !ready}>
            Continue
          </button>
        </div>
      </Page>
    </form>
  );
}
