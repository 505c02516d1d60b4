// Backups and their files: take, schedule and download.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { VolumeSettings } from "../actions/backup-volumes";
import { BucketSettings } from "../actions/bucket";
import { now, request, toApiError } from "../api/client";
import { useWatch } from "../api/hooks";
import type { Backup } from "../api/machine-types";
import { backups, pathOf } from "../api/resources";
import { right } from "../api/rights";
import { Allowed, Page, Section, Select } from "../components/basics";
import { Action, Confirm } from "../components/dialog";
import { download } from "../components/download";
import { Checkbox, TextField } from "../components/fields";
import { ObjectTable, stateColumn, Table } from "../components/table";
import { backupState, filesOf, volumeCount } from "../model/backups";
import { formatBytes, formatTime, join, nameSuffix } from "../model/format";
import { href, route } from "../router";
import RestorePage from "./restore";
import NamespacePage from "./restore-namespace";

const RESTORE = [right("create", backups, {}, "restore")];
const SCHEDULES: [string, string][] = [
  ["", "Once, now"],
  ["0 * * * *", "Every hour"],
  ["0 3 * * *", "Every day at 03:00 UTC"],
];

function TakeForm(): VNode {
  const [name, setName] = useState(() => `backup-${nameSuffix(now())}`);
  const [schedule, setSchedule] = useState("");
  const body = {
    metadata: { name },
    spec: { encryptAtRest: true, ...(schedule && { schedule, keep: 7, maxDiskPercent: 10 }) },
  };
  return (
    <Confirm
      verb={schedule ? "Schedule" : "Back up"}
      run={() => request(pathOf(backups), { method: "POST", body })}
    >
      <TextField label="Name" required value={name} onChange={setName} />
      <Select label="When" value={schedule} options={SCHEDULES} onChange={setSchedule} />
      <p>Each control plane node keeps {schedule ? "the last 7 files" : "a file"}.</p>
    </Confirm>
  );
}

function DownloadForm({ backup, file, time }: { backup: Backup; file: string; time: string }): VNode {
  // Undefined while the file is not known to be in clear text.
  const [plain, setPlain] = useState(backup.spec?.plain ? false : undefined);
  const save = async (signal: AbortSignal): Promise<void> => {
    try {
      const response = await request(`${pathOf(backups, backup.metadata)}/content`, {
        query: { file, plain },
        signal,
      });
      download(`${backup.metadata.name}-${time.replace(/[-:]/g, "")}.backup`, await response.blob());
    } catch (error) {
      if (!toApiError(error).requiresPlain) throw error;
      setPlain(false);
      throw new Error("This backup was taken without backup.passphrase, so its download is not encrypted.");
    }
  };
  return (
    <Confirm verb="Download" disabled={plain === false} run={save}>
      <p>The file has all objects of {formatTime(time)}. Keep it safe, outside the cluster.</p>
      {plain !== undefined && (
        <Checkbox label="Download it with all Secrets in clear text" checked={plain} onChange={setPlain} />
      )}
    </Confirm>
  );
}

function BackupList(): VNode {
  const list = useWatch(backups);
  const files = filesOf(list.items);
  return (
    <Page
      title="Backups"
      actions={
        <>
          <Allowed needs={[right("get", backups, {}, "content")]}>
            <a class="action" href="#/backups/namespace">
              Restore a namespace
            </a>
          </Allowed>
          <Allowed needs={RESTORE}>
            <a class="action" href="#/backups/restore">
              Restore a backup file
            </a>
          </Allowed>
          <Action label="Take a backup" needs={[right("create", backups)]} title="Take a backup">
            <TakeForm />
          </Action>
        </>
      }
    >
      <p class="muted">
        A backup has all API objects, and the data of volumes only if its volume settings say so. Its files
        are lost with the control plane nodes, so download one regularly.
      </p>
      <ObjectTable
        noun="backups"
        rows={list.items}
        sources={[list]}
        columns={[
          stateColumn(backupState),
          { title: "Schedule", value: ({ spec }) => spec?.schedule || "Once" },
          {
            title: "Next",
            style: "text",
            value: ({ status }) => status?.nextTime && formatTime(status.nextTime),
          },
          {
            title: "Message",
            style: "text",
            value: ({ status }) => join(" ", status?.message, status?.s3?.message),
          },
          {
            title: "Bucket",
            style: "number",
            value: ({ spec, status }) => join(": ", spec?.s3?.bucket, status?.s3?.phase),
            render: (backup) => (
              <>
                <div>{join(": ", backup.spec?.s3?.bucket, backup.status?.s3?.phase)}</div>
                <BucketSettings object={backup} />
              </>
            ),
          },
          {
            title: "Volumes",
            style: "number",
            value: volumeCount,
            render: (backup) => (
              <>
                <div>{volumeCount(backup)}</div>
                <VolumeSettings object={backup} />
              </>
            ),
          },
        ]}
      />
      {files.length > 0 && (
        <Section title="Files">
          <Table
            noun="files"
            rows={files}
            rowKey={({ name }) => name}
            columns={[
              { title: "Taken", value: ({ time }) => formatTime(time) },
              { title: "Backup", style: "text", value: ({ backup }) => backup.metadata.name },
              {
                title: "Size",
                style: "number",
                value: ({ sizeBytes }) => sizeBytes,
                render: ({ sizeBytes }) => formatBytes(sizeBytes),
              },
              {
                title: "Actions",
                style: "number",
                value: () => undefined,
                render: ({ backup, name, time }) => (
                  <>
                    <Action
                      label="Download"
                      needs={[right("get", backups, backup.metadata, "content")]}
                      title={`Download ${backup.metadata.name}`}
                    >
                      <DownloadForm backup={backup} file={name} time={time} />
                    </Action>{" "}
                    <Allowed needs={RESTORE}>
                      <a class="action" href={href("backups", "restore", backup.metadata.name, name)}>
                        Restore
                      </a>
                    </Allowed>
                  </>
                ),
              },
            ]}
          />
        </Section>
      )}
    </Page>
  );
}

export default function Backups(): VNode {
  if (route.value[1] === "namespace") return <NamespacePage />;
  return route.value[1] === "restore" ? <RestorePage /> : <BackupList />;
}
