// A machine's disks, and changes of their configuration.

import { formatBytes, join } from "../model/format";
import { request, requestJson, toApiError } from "./client";
import type { MachineStatus } from "./machine-types";
import { claims, configurations, MACHINE, pathOf, volumes } from "./resources";
import { right } from "./rights";
import type { KubeObject } from "./types";

const CLASSES = "/apis/storage.k8s.io/v1/storageclasses";
const CONFIGURATIONS = pathOf(configurations);
/** For each change of a disk. */
export const CONFIGURE = [right("list", configurations), right("patch", configurations)];

export type Disk = MachineStatus["disks"][number] & { system?: boolean };

export interface Content {
  device: string;
  disk: string;
  serial?: string;
  sizeBytes?: number;
  type?: string;
  uuid?: string;
  label?: string;
  message?: string;
}

interface Mounted {
  name: string;
  phase: string;
  message?: string;
  device?: string;
  path?: string;
  capacityBytes?: number;
}

export interface Member {
  key?: "disk" | "mirror";
  state: string;
  device?: string;
  serial?: string;
  message?: string;
  wipeCode?: string;
  useCode?: string;
}

export interface DataDisk extends Mounted {
  id?: string;
  wipeCode?: string;
  mirror?: { state: string; message?: string; progressPercent?: number; members?: Member[] };
}

export interface ExistingDisk extends Mounted {
  writable?: boolean;
}

export interface Machine extends KubeObject {
  status?: {
    appliance?: boolean;
    disks?: Disk[];
    diskContents?: Content[];
    dataDisks?: DataDisk[];
    existingDisks?: ExistingDisk[];
    configuration?: {
      phase?: string;
      message?: string;
      effective?: { key: string; value: string; source: string }[];
    };
  };
}

type Key = "data_disks" | "existing_disks";
type Entry = Record<string, unknown>;
type Entries = Record<string, Entry | undefined>;

interface Configuration extends KubeObject {
  spec: { nodeName?: string; priority?: number; config?: { storage?: Partial<Record<Key, Entries>> } };
}

/** Of a disk, given by its name or its path. */
export function contentsOf({ status }: Machine, disk = ""): Content[] {
  return (status?.diskContents ?? []).filter((content) => content.disk === disk.replace("/dev/", ""));
}

export function describeContent({ type = "No known format", label, sizeBytes }: Content): string {
  return join(" ", type, label && `“${label}”`, sizeBytes && `(${formatBytes(sizeBytes)})`);
}

/** What the node uses a disk for; "" if nothing. */
export function purposeOf(machine: Machine, { name, system }: Disk): string {
  const devices = [`/dev/${name}`, ...contentsOf(machine, name).map(({ device }) => device)];
  const isOnIt = ({ device = "" }: { device?: string }): boolean => devices.includes(device);
  const { dataDisks = [], existingDisks = [] } = machine.status ?? {};
  return join(
    ", ",
    system && "System",
    ...dataDisks.map((one) => [one, ...(one.mirror?.members ?? [])].some(isOnIt) && `Data disk ${one.name}`),
    ...existingDisks.map((one) => isOnIt(one) && `Existing disk ${one.name}`),
  );
}

/** By serial number if that is its own, because a path can change at each boot. */
export function selectorOf({ status }: Machine, { name, serial }: Disk): Entry {
  const isUnique = status?.disks?.filter((disk) => disk.serial === serial).length === 1;
  return serial && isUnique ? { serial } : { path: `/dev/${name}` };
}

/** What the node has now. A NodeConfiguration replaces all entries, so a new one must repeat these. */
function currentEntries({ status }: Machine, key: Key, all: Configuration[]): Entries {
  const setting = status?.configuration?.effective?.find((one) => one.key === `storage.${key}`);
  if (!setting) throw new Error(`The node does not report storage.${key}. It may need an upgrade.`);
  if (setting.source === "default") return {};
  const source = all.find(({ metadata }) => setting.source === `NodeConfiguration/${metadata.name}`);
  if (!source && setting.value.endsWith("..."))
    throw new Error(`Copy storage.${key} from the node's keelson.yaml to a NodeConfiguration first.`);
  return source?.spec.config?.storage?.[key] ?? JSON.parse(setting.value);
}

function ownConfiguration({ metadata }: Machine, key: Key, all: Configuration[]): Configuration | undefined {
  return all
    .filter(({ spec }) => spec.nodeName === metadata.name && spec.config?.storage?.[key])
    .sort((a, b) => (a.spec.priority ?? 0) - (b.spec.priority ?? 0))
    .at(-1);
}

/** Those that the node reports, and those of its NodeConfiguration that it has not reported yet. */
export function withRequested<T extends Mounted>(
  machine: Machine,
  key: Key,
  all: KubeObject[],
  reported: T[] = [],
): T[] {
  const entries = ownConfiguration(machine, key, all as Configuration[])?.spec.config?.storage?.[key];
  const requested = Object.entries(entries ?? {})
    .filter(([name]) => !reported.some((one) => one.name === name))
    .map(([name, entry]): Mounted & { writable?: unknown } => ({
      name,
      phase: "Requested",
      message: "The node has not reported it yet.",
      writable: entry?.writable,
    }));
  return [...reported, ...(requested as T[])];
}

/** Changes one entry in the node's own NodeConfiguration, which it creates if need be. Undefined removes the entry. */
export async function changeEntry(
  machine: Machine,
  key: Key,
  name: string,
  change: (entry?: Entry) => Entry | undefined,
): Promise<void> {
  const nodeName = machine.metadata.name;
  const { items } = await requestJson<{ items: Configuration[] }>(CONFIGURATIONS);
  const own = ownConfiguration(machine, key, items);
  const before = own?.spec.config?.storage?.[key] ?? currentEntries(machine, key, items);
  const value = { ...before, [name]: change(Object.hasOwn(before, name) ? before[name] : undefined) };
  const path = `/spec/config/storage/${key}`;
  if (own)
    await request(`${CONFIGURATIONS}/${own.metadata.name}`, {
      method: "PATCH",
      contentType: "application/json-patch+json",
      body: [
        { op: "test", path, value: before },
        { op: "replace", path, value },
      ],
    });
  else
    await request(CONFIGURATIONS, {
      method: "POST",
      body: {
        apiVersion: MACHINE,
        kind: "NodeConfiguration",
        metadata: { generateName: `${nodeName}-${key.replace("_", "-")}-` },
        spec: { nodeName, config: { storage: { [key]: value } } },
      },
    });
}

export function addEntry(machine: Machine, key: Key, name: string, entry: Entry): Promise<void> {
  return changeEntry(machine, key, name, (old) => {
    if (old) throw new Error(`The node already has a disk named ${name}.`);
    return entry;
  });
}

/** A member that is undefined is removed. */
export function updateEntry(machine: Machine, key: Key, name: string, members: Entry): Promise<void> {
  return changeEntry(machine, key, name, (old) => {
    if (!old) throw new Error(`${name} is no longer in the node's configuration.`);
    return { ...old, ...members };
  });
}

function create(path: string, body: object, query = {}): Promise<unknown> {
  return request(path, { method: "POST", body, query });
}

/** It may exist already: data disks of several nodes share a class. */
export async function createClass(name: string): Promise<void> {
  await create(CLASSES, {
    apiVersion: "storage.k8s.io/v1",
    kind: "StorageClass",
    metadata: { name },
    provisioner: "machine.keelson.dev/local",
    parameters: { disk: name },
    volumeBindingMode: "WaitForFirstConsumer",
    allowVolumeExpansion: true,
  }).catch(async (error) => {
    if (toApiError(error).code !== 409) throw error;
    const { parameters } = await requestJson<{ parameters?: { disk?: string } }>(`${CLASSES}/${name}`);
    if (parameters?.disk !== name)
      throw new Error(`The StorageClass ${name} has another use. Choose another name.`);
  });
}

/** With its volume. Both are tried first, so that neither is left alone. */
export async function createClaim(
  node: string,
  { path, capacityBytes = 1 }: ExistingDisk,
  namespace: string,
  name: string,
): Promise<void> {
  const volumeName = `${namespace}-${name}`;
  const size = { storage: `${Math.ceil(capacityBytes / 2 ** 20)}Mi` };
  const common = { accessModes: ["ReadWriteOnce"], storageClassName: "" };
  const matchExpressions = [{ key: "kubernetes.io/hostname", operator: "In", values: [node] }];
  for (const query of [{ dryRun: "All" }, {}]) {
    await create(
      pathOf(volumes),
      {
        metadata: { name: volumeName },
        spec: {
          ...common,
          capacity: size,
          claimRef: { namespace, name },
          local: { path },
          nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions }] } },
        },
      },
      query,
    );
    await create(
      pathOf(claims, { namespace }),
      { metadata: { name }, spec: { ...common, volumeName, resources: { requests: size } } },
      query,
    );
  }
}
