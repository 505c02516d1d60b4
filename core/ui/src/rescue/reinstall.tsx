// What only the ISO offers: rewriting the node's system, and starting it.
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { useLoad, useTask } from "../api/hooks";
import { Failure, Notice, Page, Section } from "../components/basics";
import { type Installed, load, loadText, reinstall, type Status } from "./client";

export function Check({
  text,
  checked,
  set,
}: {
  text: string;
  checked: boolean;
  set(checked: boolean): void;
}): VNode {
  return (
    <label>
      <input
        type="checkbox"
        aria-label={text}
        checked={checked}
        onChange={(e) => set(e.currentTarget.checked)}
      />{" "}
      {text}
    </label>
  );
}

export function System({ onReinstall, onBoot }: { onReinstall(): void; onBoot(): void }): VNode {
  const task = useTask();
  const boot = () => task.run(() => loadText("POST", "/boot").then(onBoot));
  const actions = (
    <>
      <button type="button" aria-disabled={task.busy} onClick={boot}>
        Start the node
      </button>
      <button type="button" onClick={onReinstall}>
        Reinstall
      </button>
    </>
  );
  return (
    <Section title="System" actions={actions}>
      <p class="muted">
        If the node does not boot, or its configuration or store is broken, reinstall it. It keeps its
        volumes.
      </p>
      <Failure error={task.error} />
    </Section>
  );
}

function configHint({ file, lost }: Installed): string {
  if (lost)
    return `The disk has no readable keelson.yaml (${lost}). Enter the node's settings again, such as a static address, join, its data disks, storage.encrypt and boot_partition.remove_secrets.`;
  if (file === undefined)
    return "It is not shown, because this node has no recovery passphrase. Leave this empty to keep it.";
  return "This is the node's file. Change it only if it is the problem.";
}

interface ReinstallProps {
  status: Status;
  onBack(): void;
  onDone(): void;
}

export function Reinstall({ status, onBack, onDone }: ReinstallProps): VNode {
  const source = useLoad("reinstall", () => load<Installed>("/reinstall"));
  const [edited, setEdited] = useState<string>();
  const [dropStored, setDropStored] = useState(false);
  const [emptyStore, setEmptyStore] = useState(false);
  const [confirmed, setConfirmed] = useState(false);
  const task = useTask();
  const isReady = source.data && (confirmed || !emptyStore);
  const submit = (event: Event): void => {
    event.preventDefault();
    if (isReady) void task.run(() => reinstall(edited ?? "", dropStored, emptyStore).then(onDone));
  };
  return (
    <form onSubmit={submit} aria-busy={source.loading}>
      <Page title={`Reinstall ${status.name}`}>
        <p>
          This writes Keelson {status.version} and its boot loader to {status.disk}, and starts the node. It
          keeps its volumes, data disks, images, name, keys and store.
        </p>
        <Notice severity="warning">
          If the file system has errors, e2fsck repairs them, which can lose files.{" "}
          <strong>If the disk may be failing, download the volumes first.</strong>
        </Notice>
        <Failure error={source.error} />
        {source.data && (
          <label class="field">
            keelson.yaml
            <textarea
              class="code"
              rows={10}
              spellcheck={false}
              value={edited ?? source.data.file ?? ""}
              onInput={(event) => setEdited(event.currentTarget.value)}
            />
            <small>{configHint(source.data)}</small>
          </label>
        )}
        <Check
          text="Discard the node's copy of its NodeConfigurations"
          checked={dropStored}
          set={setDropStored}
        />
        {status.controlPlane && (
          <Check text="Start with an empty store" checked={emptyStore} set={setEmptyStore} />
        )}
        {emptyStore && (
          <>
            <Notice severity="error">
              <strong>The cluster loses all its objects,</strong> and this page no longer lists its backups.
              Download them first, and note which volume belongs to which claim. Kubeconfigs keep working.
            </Notice>
            <Check
              text="This is the cluster's only control plane node"
              checked={confirmed}
              set={setConfirmed}
            />
          </>
        )}
        <Failure error={task.error} />
        {task.busy && (
          <Notice severity="neutral">
            Reinstalling. That takes about a minute, or much longer with a repair.
          </Notice>
        )}
        <div class="controls end">
          <button type="button" disabled={task.busy} onClick={onBack}>
            Back
          </button>
          <button
            type="submit"
            class={emptyStore ? "danger" : "primary"}
            aria-disabled={!isReady || task.busy}
          >
            Reinstall and keep the volumes
          </button>
        </div>
      </Page>
    </form>
  );
}

export function Restarting({ title }: { title: string }): VNode {
  return (
    <Page title={title}>
      <Notice severity="ok">
        The machine restarts from its disk, and you can remove the ISO. If the node does not come up, its
        screen says why.
      </Notice>
    </Page>
  );
}
