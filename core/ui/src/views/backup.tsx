// The summaries of a Backup and of a claim, each with its volume backups.

import type { VNode } from "preact";
import { RestoreAction } from "../actions/volume-restore";
import { requestJson } from "../api/client";
import { useLoad, useWatch } from "../api/hooks";
import { keyOf } from "../api/informer";
import type { Backup, Repository } from "../api/machine-types";
import { backups, claims, pathOf, secrets, volumeJobs } from "../api/resources";
import { right } from "../api/rights";
import type { Claim } from "../api/types";
import { Badge, Facts, Notice, ObjectLink, Placeholder, Section } from "../components/basics";
import { Action, Confirm } from "../components/dialog";
import { download } from "../components/download";
import { type Column, stateColumn, Table } from "../components/table";
import {
  backupState,
  backupsByClaim,
  countsOf,
  type Entry,
  entriesOf,
  mayHaveData,
  phaseState,
  repositoriesOf,
  repositoryState,
  selectedCount,
  selectsNothing,
  targetOf,
} from "../model/backups";
import { formatBytes, formatTime, join } from "../model/format";
import { referenceTo } from "../router";
import { VolumeRestores } from "./volume-restores";
import { ClaimTable } from "./volumes";

const ENTRY_COLUMNS: Column<Entry>[] = [
  stateColumn(({ phase }) => phaseState(phase)),
  { title: "Last backup", value: ({ time }) => (time ? formatTime(time) : "None") },
  {
    title: "Size",
    style: "number",
    value: ({ sizeBytes }) => sizeBytes,
    render: ({ time, sizeBytes = 0 }) => time && formatBytes(sizeBytes),
  },
  { title: "Message", style: "text", value: ({ message }) => message },
];

function PasswordForm({ backup, node }: { backup: Backup; node: string }): VNode {
  const name = `volume-repository-${node}`;
  const secret = useLoad(name, (signal) =>
    requestJson<{ data?: Record<string, string> }>(pathOf(secrets, { namespace: "kube-system", name }), {
      signal,
    }),
  );
  const { password = "", directory = "" } = secret.data?.data ?? {};
  return (
    <Confirm
      verb="Download"
      disabled={!password}
      run={async () => download(`restic-password-${atob(directory)}.txt`, `${atob(password)}\n`)}
    >
      <p>With this password, restic reads the node's volume backups. Keep it safe, outside the cluster.</p>
      {secret.data ? (
        <Facts facts={{ Repository: <code>{`${targetOf(backup)}/${atob(directory)}`}</code> }} />
      ) : (
        <Placeholder source={secret} />
      )}
    </Confirm>
  );
}

function Repositories({ backup }: { backup: Backup }): VNode {
  return (
    <Section title="Repositories">
      <Table<Repository>
        noun="repositories"
        rows={repositoriesOf(backup)}
        rowKey={({ node }) => node}
        columns={[
          { title: "Node", style: "text", value: ({ node }) => node },
          stateColumn(repositoryState),
          { title: "Last intact", value: ({ time }) => time && formatTime(time) },
          { title: "Message", style: "text", value: ({ message }) => message },
          {
            title: "Actions",
            style: "number",
            value: () => undefined,
            render: ({ node }) => (
              <Action
                label="Download password"
                needs={[right("get", secrets, { namespace: "kube-system" })]}
                title={`The repository of ${node}`}
              >
                <PasswordForm backup={backup} node={node} />
              </Action>
            ),
          },
        ]}
      />
    </Section>
  );
}

function BackupVolumes({ backup }: { backup: Backup }): VNode {
  const selected = selectedCount(backup);
  const listed = entriesOf(backup).filter(({ phase }) => phase !== "Removed").length;
  return (
    <Section title="Volumes" actions={<ObjectLink to={{ ...volumeJobs, name: "" }}>Volume jobs</ObjectLink>}>
      {selectsNothing(backup) && (
        <Notice severity="warning">No claim matches the namespaces and labels of this Backup.</Notice>
      )}
      {listed < selected && (
        <Notice>
          Only {listed} of its {selected} claims are listed. Restore the others from their own pages.
        </Notice>
      )}
      <Table<Entry>
        noun="volumes"
        rows={entriesOf(backup)}
        rowKey={({ namespace, name }) => `${namespace}/${name}`}
        columns={[
          {
            title: "Claim",
            style: "text",
            value: ({ namespace, name }) => `${namespace}/${name}`,
            render: ({ namespace, name }) => (
              <ObjectLink to={{ ...claims, namespace, name }}>{`${namespace}/${name}`}</ObjectLink>
            ),
          },
          { title: "Node", value: ({ node }) => node },
          ...ENTRY_COLUMNS,
          {
            title: "Actions",
            style: "number",
            value: () => undefined,
            render: (entry) => mayHaveData(entry) && <RestoreAction entries={[entry]} />,
          },
        ]}
      />
    </Section>
  );
}

export function BackupSummary({ object }: { object: Backup }): VNode {
  const { spec, status } = object;
  return (
    <>
      <Facts
        facts={{
          Status: <Badge {...backupState(object)} />,
          Message: join(" ", status?.message, status?.s3?.message),
          Schedule: spec?.schedule || "Once",
          Last: status?.time && formatTime(status.time),
          Next: status?.nextTime && formatTime(status.nextTime),
          Bucket: join(": ", spec?.s3?.bucket, status?.s3?.phase),
          Volumes: spec?.volumes ? `To ${targetOf(object)}` : "Not backed up",
          Claims: Object.entries(countsOf(object))
            .flatMap(([phase, count]) => (count ? `${count} ${phase}` : []))
            .join(", "),
        }}
      />
      {spec?.volumes && <BackupVolumes backup={object} />}
      {spec?.volumes && <Repositories backup={object} />}
    </>
  );
}

export function ClaimSummary({ object }: { object: Claim }): VNode {
  const { namespace, name } = object.metadata;
  const entries = backupsByClaim(useWatch(backups).items).get(keyOf(object));
  return (
    <>
      <ClaimTable namespace={namespace} claims={{ items: [object], loading: false }} />
      <VolumeRestores namespace={namespace} claim={name} />
      {entries && (
        <Section title="Backups">
          <Table<Entry>
            noun="backups"
            rows={entries}
            columns={[
              {
                title: "Backup",
                style: "text",
                value: ({ backup }) => backup.metadata.name,
                render: ({ backup }) => <ObjectLink to={referenceTo(backup)} />,
              },
              ...ENTRY_COLUMNS,
            ]}
          />
        </Section>
      )}
    </>
  );
}
