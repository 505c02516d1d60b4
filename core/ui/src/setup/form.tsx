// The second step: what to install, and where.
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { useLoad, useTask } from "../api/hooks";
import { Badge, Facts, Failure, Notice, Page, Placeholder, Section } from "../components/basics";
import { Checkbox } from "../components/fields";
import { count, formatBytes, join } from "../model/format";
import { BackupChoice, useBackupChoice } from "./backup";
import { loadBackup, loadMachine, type Machine, makePlan, type Plan, type Purpose } from "./client";
import { composeConfig, type Settings } from "./config";
import { Choice, describeDisk, Field } from "./fields";

const PURPOSES: [Purpose, string, string][] = [
  ["create", "Create a cluster", "This machine is its first node."],
  ["join", "Join a cluster", "As a worker or a control plane node."],
  ["restore", "Restore a backup", "A lost cluster starts again on this machine."],
];
const EMPTY: Settings = {
  text: "",
  name: "",
  backupPassphrase: "",
  encryptVolumes: false,
  nic: "",
  address: "",
  gateway: "",
  dns: "",
};

interface Part {
  machine: Machine;
  settings: Settings;
  set(key: keyof Settings): (text: string) => void;
}

function Network({ machine, settings, set }: Part): VNode {
  return (
    <Section title="Network">
      <Choice group="nic" title="DHCP" checked={!settings.nic} onChoose={() => set("nic")("")}>
        On every NIC that has a link. Now: {machine.addresses.join(", ")}
      </Choice>
      {machine.interfaces.map(({ name, mac = name, driver, carrier, speedMbps }) => (
        <Choice
          key={name}
          group="nic"
          title={`Static address on ${name}`}
          checked={settings.nic === mac}
          onChoose={() => set("nic")(mac)}
        >
          {join(", ", mac, driver, speedMbps && `${speedMbps} Mbit/s`)}{" "}
          <Badge label={carrier ? "link" : "no link"} severity={carrier ? "ok" : "neutral"} />
        </Choice>
      ))}
      {settings.nic && (
        <div class="columns">
          <Field
            label="Address"
            placeholder="192.0.2.10/24"
            required
            value={settings.address}
            onText={set("address")}
          />
          <Field label="Gateway" placeholder="192.0.2.1" value={settings.gateway} onText={set("gateway")} />
          <Field label="DNS servers" placeholder="192.0.2.1" value={settings.dns} onText={set("dns")} />
        </div>
      )}
    </Section>
  );
}

function ConfigText({ settings, set, required }: Omit<Part, "machine"> & { required: boolean }): VNode {
  return (
    <label class="field">
      {required ? "keelson.yaml" : "More settings, as in keelson.yaml (optional)"}
      <textarea
        class="code"
        rows={required ? 8 : 3}
        required={required}
        spellcheck={false}
        value={settings.text}
        onInput={(event) => set("text")(event.currentTarget.value)}
      />
      {required && <small>Paste the file from the cluster's web console: Nodes, Add a node.</small>}
    </label>
  );
}

export function Form({
  hidden,
  onPlan,
}: {
  hidden: boolean;
  onPlan(plan: Plan, named: boolean): void;
}): VNode | null {
  const [listings, setListings] = useState(0);
  const listing = useLoad(String(listings), loadMachine);
  const [purpose, setPurpose] = useState<Purpose>("create");
  const [settings, setSettings] = useState(EMPTY);
  const [path, setPath] = useState("");
  const backup = useBackupChoice();
  const task = useTask();
  const machine = listing.data;
  if (hidden) return null;
  if (!machine) return <Placeholder source={listing} />;
  const { manufacturer, product, memoryBytes = 0, cpu, tpm } = machine.hardware;
  const usable = machine.disks.filter((one) => one.usable);
  const disk = usable.find((one) => one.path === path || usable.length === 1);
  const set = (key: keyof Settings) => (text: string) => setSettings((old) => ({ ...old, [key]: text }));
  const submit = (event: Event): void => {
    event.preventDefault();
    const shown = purpose === "join" ? { ...settings, backupPassphrase: "" } : settings;
    if (!disk) return;
    void task.run(async () => {
      const config = composeConfig(shown);
      if (purpose === "restore") {
        if (!backup.source) throw new Error("List the backups of the bucket, and choose one.");
        await loadBackup(backup.source);
      }
      onPlan(await makePlan(purpose, disk, config), Boolean(settings.name.trim()));
    });
  };
  const refresh = (
    <button type="button" onClick={() => setListings(listings + 1)}>
      Refresh
    </button>
  );
  return (
    <form onSubmit={submit}>
      <Page title="Set up this machine">
        <Facts
          facts={{
            Machine: join(" ", manufacturer, product),
            Resources: `${count(cpu.threads, "CPU")}, ${formatBytes(memoryBytes)} of memory`,
            TPM: tpm ? "2.0" : "None",
            Version: machine.version,
          }}
        />
        <Section title="Cluster">
          {PURPOSES.map(([one, title, text]) => (
            <Choice
              key={one}
              group="purpose"
              title={title}
              checked={purpose === one}
              onChoose={() => setPurpose(one)}
            >
              {text}
            </Choice>
          ))}
          {purpose === "join" && <ConfigText required {...{ settings, set }} />}
          {purpose === "restore" && <BackupChoice {...backup} />}
          <div class="columns">
            <Field
              label="Node name (optional)"
              hint={
                purpose === "restore"
                  ? "Leave it empty to replace a node of the backup."
                  : "By default from DHCP or the hardware."
              }
              value={settings.name}
              onText={set("name")}
            />
            {purpose !== "join" && (
              <Field
                label="Backup passphrase (optional)"
                hint={
                  purpose === "create"
                    ? "Encrypts backups. By default, you get a random one."
                    : "That of an encrypted backup, as in backup-passphrase.txt."
                }
                type={purpose === "create" ? "text" : "password"}
                minLength={12}
                value={settings.backupPassphrase}
                onText={set("backupPassphrase")}
              />
            )}
          </div>
          {purpose !== "join" && <ConfigText required={false} {...{ settings, set }} />}
        </Section>
        <Section title="Disk" actions={refresh}>
          {!usable.length && <Notice severity="warning">This machine has no disk to install to.</Notice>}
          {machine.rescueDisk && (
            <Notice severity="warning">
              {machine.rescueDisk} holds a node, and installing to it erases its volumes. To copy them, or to
              reinstall the node and keep them, open{" "}
              <a href={`https://${location.hostname}:10270/`} target="_blank" rel="noreferrer">
                its rescue page
              </a>
              .
            </Notice>
          )}
          {machine.disks.map((one) => (
            <Choice
              key={one.path}
              group="disk"
              title={one.path}
              checked={one === disk}
              disabled={!one.usable}
              onChoose={() => setPath(one.path)}
            >
              {describeDisk(one)}{" "}
              <Badge label={one.content} severity={one.hasData || !one.usable ? "warning" : "ok"} />
            </Choice>
          ))}
          <Checkbox
            label="Encrypt volumes"
            checked={settings.encryptVolumes}
            onChange={(encryptVolumes) => setSettings((old) => ({ ...old, encryptVolumes }))}
          />
          <p class="muted">
            {tpm
              ? "The TPM opens them at each start, and the recovery passphrase does in another machine."
              : "Without a TPM, the recovery passphrase stays on this disk, and opens them for whoever has it."}
            {purpose === "restore" && " A node that you replace brings its own setting."}
          </p>
        </Section>
        <Network {...{ machine, settings, set }} />
        <Failure error={task.error} />
        <div class="controls end">
          <span class="muted">{task.busy ? "Checking…" : "Nothing is written yet."}</span>
          <button type="submit" class="primary" aria-disabled={task.busy || !usable.length}>
            Continue
          </button>
        </div>
      </Page>
    </form>
  );
}
