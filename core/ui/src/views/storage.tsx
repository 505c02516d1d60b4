// A node's disks: what they hold, and what they are used for.
import type { VNode } from "preact";
import {
  AddDataDisk,
  ConfirmCode,
  CreateClaim,
  lossOf,
  MountExisting,
  type OnMachine,
} from "../actions/disks";
import * as disks from "../api/disks";
import { useWatch } from "../api/hooks";
import * as api from "../api/resources";
import { right, useRights } from "../api/rights";
import type { KubeNode, KubeObject } from "../api/types";
import { Notice, Placeholder, Section } from "../components/basics";
import { Action, Confirm } from "../components/dialog";
import { type Column, stateColumn, Table } from "../components/table";
import { formatBytes, join } from "../model/format";
import { MirrorAction, Mirrors } from "./mirrors";

type Mounted = disks.DataDisk | disks.ExistingDisk;

function sizeColumn<T>(read: (row: T) => number | undefined): Column<T> {
  return {
    title: "Size",
    style: "number",
    value: read,
    render: (row) => read(row) && formatBytes(read(row) ?? 0),
  };
}

function mountedColumns<T extends Mounted>(actions: (disk: T) => VNode, ...more: Column<T>[]): Column<T>[] {
  return [
    { title: "Name", value: ({ name }) => name },
    stateColumn(({ phase }) => ({
      label: phase,
      severity: phase === "Ready" ? "ok" : /^(Missing|Refused|Failed)$/.test(phase) ? "error" : "neutral",
    })),
    { title: "Device", value: ({ device }) => device },
    ...more,
    { title: "Message", style: "text", value: ({ message }) => message },
    sizeColumn(({ capacityBytes }) => capacityBytes),
    { title: "Actions", style: "number", value: () => undefined, render: actions },
  ];
}

function Remove({
  machine,
  of,
  name,
}: OnMachine & { of: "data_disks" | "existing_disks"; name: string }): VNode {
  return (
    <Action label="Remove" needs={disks.CONFIGURE} title={`Remove ${name} from the configuration?`}>
      <Confirm verb="Remove" destructive run={() => disks.changeEntry(machine, of, name, () => undefined)}>
        <p>Its data stays. Running pods keep it, and new ones wait until you add it again under this name.</p>
      </Confirm>
    </Action>
  );
}

function Disks({ machine }: OnMachine): VNode {
  const lines = ({ name }: disks.Disk): string[] =>
    disks.contentsOf(machine, name).map((one) => join(", which ", disks.describeContent(one), one.message));
  return (
    <Section title="Disks">
      <Table<disks.Disk>
        noun="disks"
        rows={machine.status?.disks ?? []}
        columns={[
          { title: "Name", value: ({ name }) => name },
          { title: "Model", value: ({ model }) => model },
          { title: "Serial number", value: ({ serial }) => serial },
          {
            title: "Content",
            style: "text",
            value: (disk) => lines(disk).join(" "),
            render: (disk) => lines(disk).map((line, at) => <div key={at}>{line}</div>),
          },
          { title: "Used as", value: (disk) => disks.purposeOf(machine, disk) },
          sizeColumn(({ sizeBytes }) => sizeBytes),
        ]}
      />
    </Section>
  );
}

function useConfigurations(): KubeObject[] {
  const allowed = useRights()([right("list", api.configurations)]);
  return useWatch(api.configurations, {}, allowed === true).items;
}

function DataDisks({ machine }: OnMachine): VNode {
  const { appliance, dataDisks } = machine.status ?? {};
  const rows = disks.withRequested(machine, "data_disks", useConfigurations(), dataDisks);
  const actions = (disk: disks.DataDisk): VNode => (
    <>
      {disk.phase === "Refused" && disk.id && disk.wipeCode && (
        <Action label="Import" needs={disks.CONFIGURE} title={`Import ${disk.name}?`}>
          <Confirm
            verb="Import"
            run={() =>
              disks.updateEntry(machine, "data_disks", disk.name, { import: disk.id, wipe: undefined })
            }
          >
            <p>The node uses {disk.device} with the volumes that it holds.</p>
          </Confirm>
        </Action>
      )}{" "}
      {disk.wipeCode && (
        <Action label="Erase" needs={disks.CONFIGURE} title={`Erase ${disk.name}?`}>
          <ConfirmCode
            machine={machine}
            name={disk.name}
            verb="Erase"
            members={{ wipe: disk.wipeCode, import: undefined }}
          >
            {lossOf(machine, disk.device)}
          </ConfirmCode>
        </Action>
      )}{" "}
      <MirrorAction machine={machine} disk={disk} />{" "}
      <Remove machine={machine} of="data_disks" name={disk.name} />
    </>
  );
  return (
    <Section
      title="Data disks"
      actions={
        appliance && (
          <Action label="Add a data disk" needs={disks.CONFIGURE} title="Add a data disk">
            <AddDataDisk machine={machine} />
          </Action>
        )
      }
    >
      <Table noun="data disks" rows={rows} rowKey={({ name }) => name} columns={mountedColumns(actions)} />
    </Section>
  );
}

function ExistingDisks({ machine }: OnMachine): VNode {
  const rows = disks.withRequested(
    machine,
    "existing_disks",
    useConfigurations(),
    machine.status?.existingDisks,
  );
  const actions = (disk: disks.ExistingDisk): VNode => {
    const { name, phase, writable } = disk;
    const verb = writable ? "Make read-only" : "Make writable";
    return (
      <>
        {phase === "Ready" && (
          <Action
            label="Create a claim"
            needs={[right("create", api.volumes)]}
            title={`Create a claim for ${name}`}
          >
            <CreateClaim machine={machine} disk={disk} />
          </Action>
        )}{" "}
        <Action label={verb} needs={disks.CONFIGURE} title={`${verb}: ${name}?`}>
          <Confirm
            verb={verb}
            run={() => disks.updateEntry(machine, "existing_disks", name, { writable: !writable })}
          >
            <p>Then delete the pods that use it. Until then they keep their present access.</p>
          </Confirm>
        </Action>{" "}
        <Remove machine={machine} of="existing_disks" name={name} />
      </>
    );
  };
  return (
    <Section
      title="Existing disks"
      actions={
        <Action label="Mount an existing disk" needs={disks.CONFIGURE} title="Mount an existing disk">
          <MountExisting machine={machine} />
        </Action>
      }
    >
      <Table
        noun="existing disks"
        rows={rows}
        rowKey={({ name }) => name}
        columns={mountedColumns(actions, {
          title: "Access",
          value: ({ writable }) => (writable ? "Writable" : "Read-only"),
        })}
      />
    </Section>
  );
}

export default function NodeStorage({ object: node }: { object: KubeNode }): VNode {
  const source = useWatch(api.machines, { name: node.metadata.name });
  const machine: disks.Machine | undefined = source.items[0];
  if (!machine?.status) return <Placeholder source={source} />;
  const { phase, message } = machine.status.configuration ?? {};
  return (
    <>
      {(phase === "Applying" || phase === "Trial") && (
        <Notice>The node is trying a change of its configuration. Its disks follow after that.</Notice>
      )}
      {(phase === "Reverted" || phase === "Refused") && (
        <Notice severity="error">
          {join(": ", "The last change of its configuration has failed", message)}
        </Notice>
      )}
      <Disks machine={machine} />
      <DataDisks machine={machine} />
      <Mirrors machine={machine} />
      {machine.status.appliance && <ExistingDisks machine={machine} />}
    </>
  );
}
