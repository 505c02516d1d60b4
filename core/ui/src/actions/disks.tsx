// The forms that add, erase and use a node's disks.
import type { ComponentChildren, VNode } from "preact";
import { useState } from "preact/hooks";
import * as disks from "../api/disks";
import { Notice, Select } from "../components/basics";
import { Confirm } from "../components/dialog";
import { Checkbox, NAME_FORMAT, TextField } from "../components/fields";
import { formatBytes, join } from "../model/format";

export interface OnMachine {
  machine: disks.Machine;
}

function NameField(props: { label?: string; value: string; onChange(value: string): void }): VNode {
  return <TextField label="Name" required format={NAME_FORMAT} placeholder="lower-case letters" {...props} />;
}

function describeDisk({ name, model, serial, sizeBytes = 0 }: disks.Disk, content?: string): string {
  return join(" · ", name, content, model, serial, formatBytes(sizeBytes));
}

/** One of the disks that are not in use. None is preselected, and a disk that takes another's name is not chosen. */
export function useDiskChoice(
  machine: disks.Machine,
  label: string,
  except?: disks.Disk,
): [disk: disks.Disk | undefined, field: VNode] {
  const [chosen, setChosen] = useState("");
  const free = (machine.status?.disks ?? []).filter(
    (one) => one !== except && !disks.purposeOf(machine, one),
  );
  const disk = free.find((one) => describeDisk(one) === chosen);
  const held = (one?: disks.Disk): string =>
    disks
      .contentsOf(machine, one?.name ?? "-")
      .filter(({ type }) => type)
      .map(disks.describeContent)
      .join(", ");
  // A narrow list cuts off the end of the text.
  const option = (one: disks.Disk): [string, string] => [
    describeDisk(one),
    describeDisk(one, held(one) ? `holds data: ${held(one)}` : "no known format"),
  ];
  return [
    disk,
    <>
      <Select
        label={label}
        value={disk ? chosen : ""}
        options={[["", free.length ? "None" : "No unused disk"], ...free.map(option)]}
        onChange={setChosen}
      />
      {held(disk) && (
        <Notice severity="warning">It holds {held(disk)}. The node refuses it until you erase it.</Notice>
      )}
    </>,
  ];
}

export function AddDataDisk({ machine }: OnMachine): VNode {
  const [name, setName] = useState("");
  const [disk, diskField] = useDiskChoice(machine, "Disk");
  const [mirror, mirrorField] = useDiskChoice(machine, "Mirror", disk);
  const run = async (): Promise<void> => {
    await disks.createClass(name);
    await disks.addEntry(machine, "data_disks", name, {
      disk: disk && disks.selectorOf(machine, disk),
      mirror: mirror && disks.selectorOf(machine, mirror),
    });
  };
  return (
    <Confirm verb="Add" disabled={!disk} run={run}>
      <p>A blank disk is formatted. Claims use it through a StorageClass of the same name.</p>
      <NameField value={name} onChange={setName} />
      {diskField}
      {mirrorField}
    </Confirm>
  );
}

export function MountExisting({ machine }: OnMachine): VNode {
  const [name, setName] = useState("");
  const [chosen, setChosen] = useState("");
  const [writable, setWritable] = useState(false);
  const { diskContents = [], existingDisks = [] } = machine.status ?? {};
  const describe = (one: disks.Content): string => `${one.device} · ${disks.describeContent(one)}`;
  const free = diskContents.filter(
    ({ device, uuid, label, message }) =>
      uuid && !message && label !== "KEELSON-DATA" && !existingDisks.some((one) => one.device === device),
  );
  const content = free.find((one) => describe(one) === chosen);
  const hasCopy = diskContents.some((one) => one !== content && one.uuid === content?.uuid);
  const entry = { uuid: content?.uuid, serial: hasCopy ? content?.serial : undefined, writable };
  return (
    <Confirm
      verb="Mount"
      disabled={!content}
      run={() => disks.addEntry(machine, "existing_disks", name, entry)}
    >
      <p>Its files stay as they are. It is never formatted or repaired.</p>
      <NameField value={name} onChange={setName} />
      <Select
        label="File system"
        value={content ? chosen : ""}
        options={[["", free.length ? "None" : "No unused file system"], ...free.map(describe)]}
        onChange={setChosen}
      />
      <Checkbox label="Let pods write to it" checked={writable} onChange={setWritable} />
    </Confirm>
  );
}

export function CreateClaim({ machine, disk }: OnMachine & { disk: disks.ExistingDisk }): VNode {
  const [namespace, setNamespace] = useState("default");
  const [name, setName] = useState(disk.name);
  return (
    <Confirm verb="Create" run={() => disks.createClaim(machine.metadata.name, disk, namespace, name)}>
      <p>Pods that name this PersistentVolumeClaim get all files of the disk. Deleting it erases nothing.</p>
      <NameField label="Namespace" value={namespace} onChange={setNamespace} />
      <NameField value={name} onChange={setName} />
    </Confirm>
  );
}

/** Sets a code of the status in a data disk's entry. It is the code of what was shown when the form opened. */
export function ConfirmCode({
  machine,
  name,
  verb,
  members,
  children,
}: OnMachine & {
  name: string;
  verb: string;
  members: Record<string, unknown>;
  children: ComponentChildren;
}): VNode {
  const [shown] = useState({ members, children });
  const [typed, setTyped] = useState("");
  return (
    <Confirm
      verb={verb}
      destructive
      disabled={typed !== name}
      run={() => disks.updateEntry(machine, "data_disks", name, shown.members)}
    >
      <Notice severity="warning">{shown.children}</Notice>
      <TextField label={`Type ${name} to confirm`} value={typed} onChange={setTyped} />
    </Confirm>
  );
}

export function lossOf(machine: disks.Machine, device?: string): string {
  const disk = machine.status?.disks?.find(({ name }) => `/dev/${name}` === device);
  const contents = disks.contentsOf(machine, device).map(disks.describeContent).join(", ");
  return `${join(": ", `This destroys all data on ${disk ? describeDisk(disk) : "its disks"}`, contents)}.`;
}
