// The node's state, its log, and access to it.
import type { VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { useLoad, useTask } from "../api/hooks";
import { Badge, Failure, Notice, Placeholder, Section } from "../components/basics";
import { download } from "../components/download";
import { Table } from "../components/table";
import { loadText, type Process, type Status } from "./client";

const LOG_LINES = 200;

export function isFailing({ state }: Process): boolean {
  return !["running", "waiting", "stopped", "stopping", "starting"].includes(state);
}

function Unlock({ status }: { status: Status }): VNode {
  const task = useTask();
  const [done, setDone] = useState(false);
  const unlock = () => task.run(() => loadText("POST", "/unlock").then(() => setDone(true)));
  if (done) return <Notice severity="ok">The disk is unlocked, and the node starts.</Notice>;
  if (!status.locked) return <Failure error={task.error} />;
  return (
    <>
      <Notice severity="warning">
        <strong>The disk is locked,</strong> because the TPM that sealed its keys is missing or cleared.{" "}
        {status.mayReadSecrets ? (
          <button type="button" class="primary" aria-disabled={task.busy} onClick={unlock}>
            Unlock
          </button>
        ) : (
          "This node has no recovery passphrase, so only its volumes can be saved."
        )}
      </Notice>
      <Failure error={task.error} />
    </>
  );
}

export function Problems({ status }: { status: Status }): VNode {
  return (
    <>
      {status.diskError && <Notice severity="error">The disk does not respond: {status.diskError}</Notice>}
      {!status.mayReadData && (
        <Notice severity="error">
          The state partition was not mounted when you logged in. The log says why.{" "}
          {status.disk ? "Reinstalling tries to repair it." : "Once it is, log in again."}
        </Notice>
      )}
      {status.mayReadData && status.readOnly && (
        <Notice severity="error">
          <strong>The disk is read-only.</strong> Download the volumes and the newest backup, and replace the
          disk. The last changes before the failure may be missing.
        </Notice>
      )}
      {status.mayReadData && status.disk && (
        <Notice severity="neutral">
          This is the installer, and the node on {status.disk} is not running. Nothing is written to its disks
          until you restore or reinstall. Until then, the last changes before a power cut may be missing.
        </Notice>
      )}
      <Unlock status={status} />
      {status.processes.filter(isFailing).map(({ name, state, lastError }) => (
        <Notice key={name} severity="error">
          <strong>
            {name} is {state}.
          </strong>{" "}
          {lastError}
        </Notice>
      ))}
    </>
  );
}

export function Kubeconfig({ status }: { status: Status }): VNode {
  const task = useTask();
  const issue = () =>
    task.run(async () => download("admin.kubeconfig", await loadText("POST", "/kubeconfig")));
  const button = status.mayReadSecrets && (
    <button type="button" aria-disabled={task.busy} onClick={issue}>
      Download admin.kubeconfig
    </button>
  );
  return (
    <Section title="Access" actions={button}>
      <p class="muted">
        {status.mayReadSecrets
          ? "If you have lost your kubeconfig, the node issues a new one for an administrator. The lost one stays valid until you revoke it."
          : "A new kubeconfig needs a recovery passphrase, and this node has none."}
      </p>
      <Failure error={task.error} />
    </Section>
  );
}

export function Processes({ status }: { status: Status }): VNode {
  const severity = (p: Process) => (isFailing(p) ? "error" : p.state === "running" ? "ok" : "neutral");
  return (
    <Section title="Processes">
      <Table<Process>
        noun="processes"
        rows={status.processes.filter((p) => p.lastError || !["waiting", "stopped"].includes(p.state))}
        columns={[
          { title: "Name", value: (p) => p.name },
          {
            title: "State",
            value: (p) => p.state,
            render: (p) => <Badge label={p.state} severity={severity(p)} />,
          },
          { title: "Restarts", style: "number", value: (p) => p.restarts },
          { title: "Last error", style: "text", value: (p) => p.lastError },
        ]}
      />
    </Section>
  );
}

/** boot: 0 is the running one, and -1 the one before. */
export function Log({ title, boot }: { title: string; boot: number }): VNode {
  const [round, setRound] = useState(0);
  const pane = useRef<HTMLPreElement>(null);
  const source = useLoad(`log ${round}`, () =>
    loadText("GET", "/logs/", { query: "keelson", tailLines: LOG_LINES, boot }),
  );
  useLayoutEffect(() => pane.current?.scrollTo(0, pane.current.scrollHeight), [source.data]);
  const reload = (
    <button type="button" onClick={() => setRound(round + 1)}>
      Reload the log
    </button>
  );
  return (
    <Section title={title} actions={!boot && reload}>
      {source.data === undefined ? (
        <Placeholder source={source} />
      ) : (
        <pre ref={pane} class="code">
          {source.data}
        </pre>
      )}
    </Section>
  );
}
