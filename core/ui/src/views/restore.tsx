// Restores a backup in place: check it, review its effects, confirm.
import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { useTask } from "../api/hooks";
import { fetchBackup, type Report, Restore } from "../api/restore";
import { Facts, Failure, Notice, Page } from "../components/basics";
import { FileField, TextField } from "../components/fields";
import { Progress } from "../components/progress";
import { Table } from "../components/table";
import { openBackup } from "../model/backup-file";
import { count, formatTime } from "../model/format";
import { href, route } from "../router";

const OUTCOMES: Record<string, string> = {
  Unknown: "Not in the backup. Kept, with the policy Retain.",
  Deleted: "Deleted since the backup. Its data may be gone.",
  Recovered: "Deleted since the backup. Its node has kept the data, which comes back.",
  Undeleted: "Was about to be deleted. Kept, with the policy Retain.",
  Claimed: "Bound since the backup. Kept for that claim, with the policy Retain.",
  Rebound: "Bound to this claim again, and may hold another's data. Set to Retain.",
  Retained: "Its claim may be deleted. Set to Retain.",
  Stops: "Stops.",
  Restarts: "Has another template or volume in the backup. Its pods are replaced.",
  ScalesDown: "Has fewer replicas in the backup. Some pods stop.",
  RunsAgain: "Had not finished in the backup. Runs again.",
  MayRunAgain: "Deleted since the backup. May repeat its last run.",
  NameInUse: "Not restored, because a current pod has its name. Restore again once that is gone.",
  NewUID: "Deleted since the backup. Its former tokens stay revoked.",
  NewToken: "Deleted since the backup, which revoked its token. Gets a new one.",
};

function Summary({ restore: { file }, report }: { restore: Restore; report: Report }): VNode {
  return (
    <>
      <Facts facts={{ Taken: formatTime(file.time), By: file.program, Objects: file.count }} />
      <Table
        noun="affected objects"
        rows={[
          ...(report.objects ?? []),
          ...(report.volumes ?? []).map(({ name, claim, outcome }) => ({
            kind: "PersistentVolume",
            name: claim ? `${name} (${claim})` : name,
            outcome,
          })),
        ]}
        columns={[
          { title: "Name", style: "text", value: ({ name }) => name },
          { title: "Kind", value: ({ kind }) => kind },
          { title: "Effect", style: "text", value: ({ outcome }) => OUTCOMES[outcome] ?? outcome },
        ]}
      />
    </>
  );
}

function Restored({
  restore: { name },
  report: { unsaved, lockedOut },
}: {
  restore: Restore;
  report: Report;
}): VNode {
  return (
    <Notice severity="ok">
      Restored. To undo it, restore <a href={href("backups", "restore", name)}>{name}</a>.
      {!!unsaved && ` That lacks the last changes of ${count(unsaved, "object")}, made while it was written.`}
      {lockedOut && " The restored state does not give you the access that you had."}
    </Notice>
  );
}

/** At backups/restore, for a file of the user's; or at backups/restore/BACKUP[/FILE]. */
export default function RestorePage(): VNode {
  const [, , name, file] = route.value;
  const [[upload], setUploads] = useState<File[]>([]);
  const [passphrase, setPassphrase] = useState("");
  const [typed, setTyped] = useState("");
  const [progress, setProgress] = useState("");
  const [state, setState] = useState<{ restore: Restore; report: Report; done?: boolean }>();
  const begun = useRef<Restore>(undefined);
  useEffect(() => () => begun.current?.abort(), []);
  const task = useTask();
  const advance = async (signal: AbortSignal): Promise<void> => {
    if (state)
      return setState({
        ...state,
        report: { ...state.report, ...(await state.restore.commit()) },
        done: true,
      });
    setProgress("Reading the backup…");
    const source = upload ?? (await fetchBackup(name ?? "", file, signal));
    const restore = new Restore(
      await openBackup(new Uint8Array(await source.arrayBuffer()), passphrase),
      signal,
      setProgress,
    );
    begun.current = restore;
    setState({ restore, report: await restore.plan() });
  };
  const ready = !state || typed === "restore";
  return (
    <Page title={`Restore ${name ?? "a backup file"}`} context={<a href="#/backups">Backups</a>}>
      {state && <Summary {...state} />}
      {state?.done ? (
        <Restored {...state} />
      ) : (
        <form
          class="card stack form"
          onSubmit={(event) => {
            event.preventDefault();
            if (ready) void task.run(advance);
          }}
        >
          {state ? (
            <>
              <Notice severity="warning">
                The backup replaces the objects of the running cluster, including its RBAC rules. Workloads
                that it does not have stop. The current state is saved first.
              </Notice>
              <TextField key="confirm" label="Type restore to confirm" value={typed} onChange={setTyped} />
            </>
          ) : (
            <>
              <p>The check shows which workloads and volumes a restore would affect, and changes nothing.</p>
              {!name && <FileField label="Backup file" required onChange={setUploads} />}
              <TextField
                label="Passphrase, if it is encrypted"
                placeholder="From backup-passphrase.txt"
                secret
                value={passphrase}
                onChange={setPassphrase}
              />
            </>
          )}
          {task.busy && <Progress text={progress} />}
          <Failure error={task.error} />
          <div class="controls">
            <button type="submit" class={state ? "danger" : "primary"} aria-disabled={task.busy || !ready}>
              {state ? "Restore" : "Check"}
            </button>
            {!(state && task.busy) && <a href="#/backups">Cancel</a>}
          </div>
        </form>
      )}
    </Page>
  );
}
