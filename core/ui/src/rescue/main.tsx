// The page of the rescue port.
import { render, type VNode } from "preact";
import { useState } from "preact/hooks";
import { useLoad, useTask } from "../api/hooks";
import { Failure, Notice, Page, Placeholder } from "../components/basics";
import { Brand } from "../components/brand";
import { Field } from "../setup/fields";
import { useStore } from "../store";
import { Backups } from "./backups";
import { load, logIn, logOut, type Status, session, sessionMessage } from "./client";
import { Downloads, Volumes } from "./files";
import { Kubeconfig, Log, Problems, Processes } from "./node";
import { Reinstall, Restarting, System } from "./reinstall";

function Login(): VNode {
  const message = useStore(sessionMessage);
  const [code, setCode] = useState("");
  const [passphrase, setPassphrase] = useState("");
  const task = useTask();
  const submit = (event: Event): void => {
    event.preventDefault();
    void task.run(() => logIn(code, passphrase));
  };
  return (
    <form onSubmit={submit}>
      <Page title="Rescue this node">
        {message && <Notice severity="warning">{message}</Notice>}
        <p>
          The machine's screen now shows a code and a fingerprint; on a Linux host, Keelson's log does. Before
          you enter anything, check that the fingerprint is the SHA-256 fingerprint of this page's
          certificate, which the browser shows beside the address.
        </p>
        <Field label="Code" placeholder="xxxxx-xxxxx" required value={code} onText={setCode} />
        <Field
          label="Recovery passphrase"
          type="password"
          hint="From recovery-passphrase.txt. Leave it empty if this node has none."
          value={passphrase}
          onText={setPassphrase}
        />
        <Failure error={task.error} />
        <div class="controls end">
          <button type="submit" class="primary" aria-disabled={task.busy}>
            Continue
          </button>
        </div>
      </Page>
    </form>
  );
}

function Overview({ onReinstall, onBoot }: { onReinstall(status: Status): void; onBoot(): void }): VNode {
  const source = useLoad("status", () => load<Status>("/status"), 3000);
  const task = useTask();
  const status = source.data;
  if (!status) return <Placeholder source={source} />;
  const leave = (
    <button type="button" onClick={() => task.run(logOut)}>
      Log out
    </button>
  );
  return (
    <Page title={`Rescue ${status.name}`} context={`Keelson ${status.version}`} actions={leave}>
      <Failure error={source.error ?? task.error} />
      <Problems status={status} />
      <Downloads />
      {status.mayReadData && <Volumes onIso={Boolean(status.disk)} />}
      {status.mayReadData && status.controlPlane && <Backups status={status} />}
      {status.mayReadData && status.controlPlane && <Kubeconfig status={status} />}
      {status.disk ? (
        <>
          <System onReinstall={() => onReinstall(status)} onBoot={onBoot} />
          {status.mayReadData && <Log title="Log of the node's last boot" boot={-1} />}
        </>
      ) : (
        <Processes status={status} />
      )}
      <Log title={status.disk ? "Log of the installer" : "Log"} boot={0} />
    </Page>
  );
}

function Node(): VNode {
  const [reinstalling, setReinstalling] = useState<Status>();
  const [outcome, setOutcome] = useState("");
  if (outcome) return <Restarting title={outcome} />;
  if (!reinstalling)
    return <Overview onReinstall={setReinstalling} onBoot={() => setOutcome("The node starts")} />;
  return (
    <Reinstall
      status={reinstalling}
      onBack={() => setReinstalling(undefined)}
      onDone={() => setOutcome("The node is reinstalled")}
    />
  );
}

function App(): VNode {
  const current = useStore(session);
  return (
    <main class={current ? "setup wide" : "setup"}>
      <Brand />
      {current ? <Node /> : <Login />}
    </main>
  );
}

render(<App />, document.getElementById("app") as HTMLElement);
