// The last steps: save the credentials, confirm, install, and go on to the web console.
import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import { useTask } from "../api/hooks";
import { Badge, Facts, Failure, Notice, Page, Section } from "../components/basics";
import { download } from "../components/download";
import { count } from "../model/format";
import { install, type Plan } from "./client";
import { describeDisk, Field } from "./fields";
import { Volumes } from "./volumes";

const USES: Record<string, string> = {
  "admin.kubeconfig": "Administrator access for kubectl.",
  "recovery-passphrase.txt": "Unlocks the disk without its TPM.",
  "backup-passphrase.txt": "Opens the cluster's backups. A restore needs it.",
};

function Files({ plan, saved, onSave }: { plan: Plan; saved: string[]; onSave(name: string): void }): VNode {
  const save = (name: string): void => {
    download(name, plan.contents[name] ?? "");
    onSave(name);
  };
  return (
    <Section title="Your credentials">
      <p>Keep them secret, and back them up. The node will not give them out again.</p>
      {plan.files.map((name) => (
        <div key={name} class="file">
          <button type="button" onClick={() => save(name)}>
            Download {name}
          </button>
          <span class="muted">
            {USES[name]} {saved.includes(name) && <Badge label="downloaded" severity="ok" />}
          </span>
        </div>
      ))}
    </Section>
  );
}

function Protection({ plan }: { plan: Plan }): VNode {
  return plan.protectedByTpm ? (
    <Notice>
      Once the node has started, its TPM protects the keys, passphrases and Secrets on the disk, unless it is
      locked out or has an owner password. Check that the NodeMachine then has{" "}
      <code>status.encryption.tpm: true</code>. Images, logs and unencrypted volumes stay readable.
    </Notice>
  ) : (
    <Notice severity="warning">
      No TPM will protect this node's secrets. Whoever gets the disk can read its keys, passphrases, tokens,
      registry passwords, Secrets and volumes.
    </Notice>
  );
}

function Installed({ plan }: { plan: Plan }): VNode {
  return (
    <>
      <Notice severity="ok">The machine restarts from {plan.disk.path}. You can remove the ISO.</Notice>
      {plan.purpose === "join" && (
        <p>In a minute or two, the node appears under Nodes in the cluster's web console.</p>
      )}
      {plan.console && (
        <Section title="Web console">
          <p>
            The console is there in a minute or two, when the machine's screen shows its address. The browser
            warns once more, because the certificate now comes from your cluster's CA. The link logs you in
            once.
          </p>
          <a class="button" href={plan.console} target="_blank" rel="noreferrer">
            Open the web console
          </a>
        </Section>
      )}
      {plan.server && <pre class="code">kubectl --kubeconfig admin.kubeconfig get nodes</pre>}
    </>
  );
}

export function Install({ plan, onBack }: { plan: Plan; onBack(): void }): VNode {
  const [saved, setSaved] = useState<string[]>([]);
  const [erase, setErase] = useState("");
  const [installed, setInstalled] = useState(false);
  const task = useTask();
  useEffect(() => {
    scrollTo(0, 0);
  }, []);
  const { disk, backup } = plan;
  const missing = plan.files.find((name) => !saved.includes(name));
  const ready = !missing && (!disk.hasData || erase.trim() === disk.path);
  const submit = (event: Event): void => {
    event.preventDefault();
    if (ready) void task.run(() => install(disk, erase.trim()).then(() => setInstalled(true)));
  };
  return (
    <form onSubmit={submit}>
      <Page title={installed ? "Keelson is installed" : "Review and install"}>
        {installed && <Installed plan={plan} />}
        <Facts
          facts={{
            Disk: `${disk.path}, ${describeDisk(disk)}`,
            Replaces: plan.replaces,
            "New volumes": plan.encryptsVolumes ? "Encrypted" : "Not encrypted",
            API: plan.server,
            "CA fingerprint": plan.caFingerprint && <code>{plan.caFingerprint}</code>,
            Backup:
              backup && `${count(backup.objects, "object")}, from ${new Date(backup.time).toLocaleString()}`,
          }}
        />
        {backup && !backup.hasKeys && (
          <Notice severity="warning">
            This backup has no keys. Old kubeconfigs and nodes work only if your settings have the old
            cluster's ca.
          </Notice>
        )}
        {plan.lacksBackupPassphrase && (
          <Notice severity="warning">
            This control plane node gets no backup passphrase from its file. A cluster that this page has
            created passes it on. For any other, enter it in the web console when you create the file.
          </Notice>
        )}
        <Volumes plan={plan} />
        <Protection plan={plan} />
        <Files plan={plan} saved={saved} onSave={(name) => setSaved((old) => [...old, name])} />
        {!installed && disk.hasData && (
          <Section title="Erase the disk">
            <Notice severity="warning">
              {disk.path} holds {disk.content}. <strong>All data on it will be lost.</strong>
            </Notice>
            <Field label={`Type ${disk.path} to confirm`} value={erase} onText={setErase} />
          </Section>
        )}
        <Failure error={task.error} />
        {task.busy && (
          <p role="status">
            <progress /> Installing to {disk.path}. Keep this page open.
          </p>
        )}
        {!installed && !task.busy && (
          <div class="controls end">
            {missing && <span class="muted">Download {missing} first.</span>}
            <button type="button" onClick={onBack}>
              Back
            </button>
            <button type="submit" class={disk.hasData ? "danger" : "primary"} aria-disabled={!ready}>
              {disk.hasData ? `Erase ${disk.path} and install` : "Install"}
            </button>
          </div>
        )}
      </Page>
    </form>
  );
}
