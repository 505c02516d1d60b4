// The backups on the node's own disk.
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { useLoad } from "../api/hooks";
import { Notice, Section, Warnings } from "../components/basics";
import { Action, Confirm } from "../components/dialog";
import { Table } from "../components/table";
import { formatBytes, formatTime } from "../model/format";
import { Field } from "../setup/fields";
import { type Backup, list, loadText, restore, type Status } from "./client";
import { DownloadButton } from "./files";
import { Check } from "./reinstall";

function Restore({ backup, onIso }: { backup: Backup; onIso: boolean }): VNode {
  const [passphrase, setPassphrase] = useState("");
  const [onlyMember, setOnlyMember] = useState(false);
  const [done, setDone] = useState(false);
  // On the ISO, a restore unmounts the data disks, and listing the volumes mounts them.
  const remount = () => (onIso ? loadText("GET", "/volumes").catch(() => "") : "");
  const run = () =>
    restore(backup.file, passphrase, !onIso)
      .finally(remount)
      .then(() => setDone(true));
  return (
    <Confirm verb="Restore this backup" destructive staysOpen disabled={!onlyMember} run={run}>
      <p>
        The cluster's objects go back to {formatTime(backup.time)}. Volumes stay as they are. This replaces
        only a corrupt store, and cannot be undone.
      </p>
      {backup.hasPassphrase && (
        <Field label="Backup passphrase" type="password" required value={passphrase} onText={setPassphrase} />
      )}
      <Check text="This is the cluster's only control plane node" checked={onlyMember} set={setOnlyMember} />
      {done && (
        <Notice severity="ok">
          {onIso
            ? "The backup is verified. The node restores it at its next start, if its store is corrupt."
            : "Restored."}{" "}
          Credentials that you revoked after this backup work again, so repeat those revocations.
        </Notice>
      )}
    </Confirm>
  );
}

export function Backups({ status }: { status: Status }): VNode {
  const source = useLoad("backups", () => list<Backup>("/backups"));
  const hasFailed = status.processes.some(({ name, lastError }) => name === "control" && lastError);
  const onIso = Boolean(status.disk);
  const canRestore = onIso || (hasFailed && !status.readOnly && !status.locked);
  return (
    <Section title="Backups">
      <p class="muted">
        They hold the cluster's objects, and not the volumes' files.{" "}
        {canRestore
          ? "If the store is corrupt, restore the newest."
          : "They can be restored here if the store is corrupt."}
      </p>
      <Warnings texts={source.data?.problems} />
      <Table<Backup>
        noun="backups"
        sources={[source]}
        rows={(source.data?.rows ?? []).toSorted((a, b) => b.time.localeCompare(a.time))}
        rowKey={(b) => b.file}
        columns={[
          { title: "Backup", style: "text", value: (b) => b.backup },
          { title: "Time", value: (b) => b.time, render: (b) => formatTime(b.time) },
          {
            title: "Size",
            style: "number",
            value: (b) => b.sizeBytes,
            render: (b) => formatBytes(b.sizeBytes),
          },
          {
            title: "Use",
            style: "number",
            value: (b) => b.error,
            render: (b) =>
              b.error ?? (
                <div class="controls end">
                  {status.mayReadSecrets && <DownloadButton name={b.file} source={{ from: b.file }} />}
                  {canRestore && (
                    <Action needs={[]} label="Restore" title={`Restore ${b.file}`}>
                      <Restore backup={b} onIso={onIso} />
                    </Action>
                  )}
                </div>
              ),
          },
        ]}
      />
    </Section>
  );
}
