// Chooses a release, checks it against the cluster, and starts the upgrade.
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { useTask, useWatch } from "../api/hooks";
import { machines, members, upgrades } from "../api/resources";
import { right } from "../api/rights";
import { planUpgrade, startUpgrade, type UpgradePlan } from "../api/upgrade";
import { Allowed, Facts, Failure, Notice, Page, Placeholder, Select, Warnings } from "../components/basics";
import { Checkbox, FileField, TextField } from "../components/fields";
import { Progress } from "../components/progress";
import { count } from "../model/format";
import { isVoter } from "../model/problems";
import { UpgradeProgress } from "./upgrade";

const MAX_NAMED_NODES = 5;
const SOURCES: [string, string][] = [
  ["files", "Upload files"],
  ["image", "Pull from a registry"],
  ["slot", "Already on the nodes (roll back)"],
];

function ReleaseForm({ onPlan }: { onPlan(plan: UpgradePlan): void }): VNode {
  const [source, setSource] = useState("files");
  const [files, setFiles] = useState<File[]>([]);
  const [image, setImage] = useState("");
  const [version, setVersion] = useState("");
  const [allowQuorumLoss, setAllowQuorumLoss] = useState(false);
  const voters = useWatch(members).items.filter(isVoter).length;
  const task = useTask();
  const check = (event: Event): void => {
    event.preventDefault();
    const spec = {
      version: version.trim(),
      image: source === "image" ? image.trim() : undefined,
      allowQuorumLoss,
    };
    void task.run(async (signal) => onPlan(await planUpgrade(source === "files" ? files : [], spec, signal)));
  };
  return (
    <form class="card stack form" onSubmit={check}>
      <Select label="Release" value={source} options={SOURCES} onChange={setSource} />
      {source === "files" && (
        <FileField
          label="One file for each architecture (keelson-VERSION-ARCH.tar)"
          multiple
          required
          onChange={setFiles}
        />
      )}
      {source === "image" && <TextField label="Image" required value={image} onChange={setImage} />}
      {source !== "files" && <TextField label="Version" required value={version} onChange={setVersion} />}
      {voters === 2 && (
        <Checkbox
          label="Allow the API to stop while either control plane node reboots"
          checked={allowQuorumLoss}
          onChange={setAllowQuorumLoss}
        />
      )}
      <Failure error={task.error} />
      <div class="controls">
        <button type="submit" class="primary" aria-disabled={task.busy}>
          Check
        </button>
      </div>
    </form>
  );
}

function Confirmation({ plan, cancel }: { plan: UpgradePlan; cancel(): void }): VNode {
  const [progress, setProgress] = useState("Starting…");
  const task = useTask();
  const start = async (signal: AbortSignal): Promise<void> => {
    await startUpgrade(plan, setProgress, signal);
    location.hash = "#/nodes";
  };
  return (
    <div class="card stack form">
      <Notice severity="warning">
        {count(plan.targets.length, "node")} will reboot into {plan.body.spec.version}:{" "}
        {plan.targets.map(({ name }) => name).join(", ")}.
      </Notice>
      <p>
        First the nodes verify the release, and the cluster takes a backup. Then one node at a time is drained
        and rebooted. A node that is not healthy afterwards rolls back.
      </p>
      <p>
        With fewer than three control plane nodes, the API and this console are down while one reboots. A
        cluster's only node is not drained: its pods stop until it is back.
      </p>
      <p>
        Follow “Upgrade steps” in the new release's manual first. Its <code>keelson upgrade check</code> lists
        the objects that they affect.
      </p>
      <Warnings texts={plan.warnings} />
      {task.busy && <Progress text={progress} />}
      <Failure error={task.error} />
      <div class="controls">
        <button type="button" onClick={cancel}>
          Cancel
        </button>
        <button type="button" class="danger" aria-disabled={task.busy} onClick={() => task.run(start)}>
          Start the upgrade
        </button>
      </div>
    </div>
  );
}

export default function UpgradePage(): VNode {
  const [plan, setPlan] = useState<UpgradePlan>();
  const source = useWatch(machines);
  const known = source.items.filter(({ status }) => status?.version);
  const versions = [...Map.groupBy(known, ({ status }) => status?.version)].map(([version, some]) => (
    <span key={version} class="line">
      <strong>{version}</strong> on{" "}
      {some.length > MAX_NAMED_NODES
        ? count(some.length, "node")
        : some.map(({ metadata }) => metadata.name).join(", ")}
    </span>
  ));
  const hosts = known.filter(({ status }) => !status?.appliance);
  return (
    <Page title="Upgrade">
      <Placeholder source={source} />
      {versions.length > 0 && <Facts facts={{ "Current version": versions }} />}
      {hosts.length > 0 && (
        <Notice>
          This page upgrades only appliances, and the cluster has {count(hosts.length, "Linux host")}. On
          Linux hosts, install the new package.
        </Notice>
      )}
      {known.length > hosts.length && (
        <Allowed needs={[right("create", upgrades)]} otherwise="You may not start an upgrade.">
          {plan ? (
            <Confirmation plan={plan} cancel={() => setPlan(undefined)} />
          ) : (
            <ReleaseForm onPlan={setPlan} />
          )}
        </Allowed>
      )}
      <UpgradeProgress />
    </Page>
  );
}
