// Restores one namespace of a backup, with its data: open the backup, preview, restore.
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { useTask, useWatch } from "../api/hooks";
import type { Backup } from "../api/machine-types";
import { type Choices, type Line, namespacesOf, restoreNamespace } from "../api/namespace-restore";
import { backups, namespaces } from "../api/resources";
import { fetchBackup } from "../api/restore";
import { Failure, LoadErrors, Notice, Page, Section, Select, Warnings } from "../components/basics";
import { Checkbox, FileField, TextField } from "../components/fields";
import { Progress } from "../components/progress";
import { stateColumn, Table } from "../components/table";
import { type BackupFile, openBackup } from "../model/backup-file";
import { filesOf } from "../model/backups";
import { count, formatTime, join } from "../model/format";
import type { Severity } from "../model/state";
import { VolumeRestores } from "./volume-restores";

const UPLOAD = "upload";
/** The label in a preview, that in a result, and the severity. */
const OUTCOMES: Record<string, [string, string, Severity]> = {
  failed: ["Would fail", "Failed", "error"],
  warning: ["Warning", "Warning", "warning"],
  replaced: ["Would be replaced", "Replaced", "warning"],
  created: ["Would be created", "Created", "ok"],
  reserved: ["Would be reserved", "Reserved", "ok"],
  exists: ["Exists", "Exists", "neutral"],
  skipped: ["Skipped", "Skipped", "neutral"],
};

interface Opened {
  file: BackupFile;
  names: string[];
  /** Of the Backup that it came from. */
  backupName?: string;
}

interface Run {
  dryRun: boolean;
  lines: Line[];
  warnings: string[];
  done?: boolean;
}

function OpenForm({ all, onOpen }: { all: Backup[]; onOpen(opened: Opened): void }): VNode {
  const files = filesOf(all);
  const [chosen, setChosen] = useState<string>();
  const [[upload], setUploads] = useState<File[]>([]);
  const [passphrase, setPassphrase] = useState("");
  const task = useTask();
  const stored = files.find(({ name }) => name === (chosen ?? name));
  const open = async (signal: AbortSignal): Promise<void> => {
    const backupName = stored?.backup.metadata.name;
    const source = backupName ? await fetchBackup(backupName, stored.name, signal) : upload;
    if (!source) return;
    const file = await openBackup(new Uint8Array(await source.arrayBuffer()), passphrase);
    onOpen({ file, backupName, names: await namespacesOf(file) });
  };
  return (
    <form
      class="card stack form"
      onSubmit={(event) => {
        event.preventDefault();
        void task.run(open);
      }}
    >
      <p>This brings back the objects of one namespace, and the data of its volumes. It deletes nothing.</p>
      <Select
        label="Backup"
        value={stored?.name ?? UPLOAD}
        options={[
          ...files.map(({ name, time, backup }): [string, string] => [
            name,
            `${backup.metadata.name}, ${formatTime(time)}`,
          ]),
          [UPLOAD, "A file on this computer"],
        ]}
        onChange={setChosen}
      />
      {!stored && <FileField label="Backup file" required onChange={setUploads} />}
      <TextField
        label="Passphrase, if it is encrypted"
        placeholder="From backup-passphrase.txt"
        secret
        value={passphrase}
        onChange={setPassphrase}
      />
      {task.busy && <Progress text="Reading the backup…" />}
      <Failure error={task.error} />
      <div class="controls">
        <button type="submit" class="primary" aria-disabled={task.busy}>
          Open
        </button>
        <a href="#/backups">Cancel</a>
      </div>
    </form>
  );
}

function Verdict({ run: { dryRun, lines } }: { run: Run }): VNode {
  const counts = Map.groupBy(lines, ({ outcome }) => outcome);
  const [created, replaced, failed] = ["created", "replaced", "failed"].map(
    (one) => counts.get(one)?.length ?? 0,
  );
  const summary = `${count(created ?? 0, "object")} ${dryRun ? "would be " : ""}created, ${replaced} replaced, ${failed} failed.`;
  const start = dryRun ? "Nothing has changed yet." : failed ? "Not all objects were restored." : "Restored.";
  return (
    <Notice severity={failed ? "error" : dryRun ? "neutral" : "ok"}>
      {join(" ", start, summary, !dryRun && failed && "Fix the causes below, and restore again.")}
    </Notice>
  );
}

function Result({ run, namespace }: { run: Run; namespace: string }): VNode {
  const order = Object.keys(OUTCOMES);
  return (
    <>
      {run.done && <Verdict run={run} />}
      <Warnings texts={run.warnings} />
      {!run.dryRun && <VolumeRestores namespace={namespace} />}
      {run.lines.length > 0 && (
        <Section title={run.dryRun ? "Preview" : "Result"}>
          <Table<Line>
            noun="objects"
            rows={run.lines.toSorted((a, b) => order.indexOf(a.outcome) - order.indexOf(b.outcome))}
            columns={[
              stateColumn(({ outcome }) => {
                const [planned, done, severity] = OUTCOMES[outcome] ?? [outcome, outcome, "neutral"];
                return { label: run.dryRun ? planned : done, severity };
              }, "Outcome"),
              { title: "Resource", value: ({ type }) => type },
              { title: "Name", style: "text", value: ({ name }) => name },
              { title: "Note", style: "text", value: ({ note }) => note },
            ]}
          />
        </Section>
      )}
    </>
  );
}

function RestoreForm({ all, opened }: { all: Backup[]; opened: Opened }): VNode {
  const { file, names, backupName } = opened;
  const live = useWatch(namespaces);
  const isLive = (name: string): boolean => live.items.some(({ metadata }) => metadata.name === name);
  const sources = all.filter(({ spec }) => spec?.volumes).map(({ metadata }) => metadata.name);
  const [choices, setChoices] = useState<Choices>({
    namespace: "",
    volumesFrom: sources.find((name) => name === backupName) ?? sources[0] ?? "",
    overwrite: false,
    emptyVolumes: false,
  });
  const [run, setRun] = useState<Run>();
  const task = useTask();
  const choose = (part: Partial<Choices>): void => {
    setChoices({ ...choices, ...part });
    setRun(undefined);
  };
  const start = (dryRun: boolean): Promise<void> =>
    task.run(async (signal) => {
      const update = (change: (old: Run) => Partial<Run>): void =>
        setRun((old) => old && { ...old, ...change(old) });
      setRun({ dryRun, lines: [], warnings: [] });
      await restoreNamespace(file, { ...choices, dryRun }, signal, {
        lines: (lines) => update((old) => ({ lines: [...old.lines, ...lines] })),
        warnings: (texts) => update((old) => ({ warnings: [...new Set([...old.warnings, ...texts])] })),
      });
      update(() => ({ done: true }));
    });
  const cluster = live.items.find(({ metadata }) => metadata.name === "kube-system")?.metadata.uid;
  const mayPreview = !task.busy && Boolean(choices.namespace);
  const mayRestore = !task.busy && Boolean(run && (run.done || !run.dryRun));
  return (
    <>
      <div class="card stack form">
        <p>The backup is from {formatTime(file.time)}.</p>
        {!live.loading && cluster !== file.cluster && (
          <Notice severity="warning">
            {cluster ? "It is of another cluster." : "You cannot check whether it is of this cluster."}
          </Notice>
        )}
        <div class="stack" inert={task.busy}>
          <Select
            label="Namespace to restore"
            value={choices.namespace}
            options={[
              ["", "Choose one"],
              ...names.map((name): [string, string] => [
                name,
                !cluster || isLive(name) ? name : `${name} (deleted)`,
              ]),
            ]}
            onChange={(namespace) => choose({ namespace })}
          />
          <Select
            label="Data of volumes that are gone"
            value={choices.volumesFrom}
            options={[
              ...sources.map((name): [string, string] => [name, `From the Backup ${name}`]),
              ["", "None"],
            ]}
            onChange={(volumesFrom) => choose({ volumesFrom })}
          />
          <Checkbox
            label="Replace existing objects that differ"
            checked={choices.overwrite}
            onChange={(overwrite) => choose({ overwrite })}
          />
          <Checkbox
            label="Restore claims without their data, if it is lost"
            checked={choices.emptyVolumes}
            onChange={(emptyVolumes) => choose({ emptyVolumes })}
          />
        </div>
        {task.busy && <Progress text={`Stay on this page. Objects so far: ${run?.lines.length ?? 0}`} />}
        {run && task.error && (
          <Notice severity="error">
            {run.dryRun ? "The preview has failed" : "It stopped early. Restore again to continue"}:{" "}
            {task.error.message}
          </Notice>
        )}
        <div class="controls">
          <button
            type="button"
            class={mayRestore ? "" : "primary"}
            aria-disabled={!mayPreview}
            onClick={() => mayPreview && start(true)}
          >
            Preview
          </button>
          <button
            type="button"
            class={!mayRestore ? "" : choices.overwrite ? "danger" : "primary"}
            aria-disabled={!mayRestore}
            onClick={() => mayRestore && start(false)}
          >
            Restore
          </button>
        </div>
      </div>
      {run && <Result run={run} namespace={choices.namespace} />}
    </>
  );
}

export default function RestoreNamespacePage(): VNode {
  const list = useWatch(backups);
  const [opened, setOpened] = useState<Opened>();
  return (
    <Page title="Restore a namespace" context={<a href="#/backups">Backups</a>}>
      <LoadErrors sources={[list]} />
      {opened ? (
        <RestoreForm all={list.items} opened={opened} />
      ) : (
        <OpenForm all={list.items} onOpen={setOpened} />
      )}
    </Page>
  );
}
