// The list of nodes, and one node's details.

import type { VNode } from "preact";
import LoadImage from "../actions/load-image";
import ShutDownCluster from "../actions/shut-down-cluster";
import { usePoll, useWatch } from "../api/hooks";
import type { MachineStatus, NodeMachine, Usage } from "../api/machine-types";
import * as api from "../api/resources";
import { right } from "../api/rights";
import type { KubeNode, KubeObject } from "../api/types";
import { Age, chips, Facts, Meter, Page, Placeholder, Section, StateText } from "../components/basics";
import { Action } from "../components/dialog";
import { lazy } from "../components/lazy";
import { type Column, ObjectTable, stateColumn, Table } from "../components/table";
import { count, formatBytes, formatCpu, join, parseQuantity } from "../model/format";
import { nodeState } from "../model/state";
import { PodTable } from "./pods";
import { UpgradeProgress } from "./upgrade";
import { UsageGraphs } from "./usage";

const AddNode = lazy(() => import("../actions/add-node"));

/** Finds the object that has a node's name. */
function lookup<T extends KubeObject>(objects: T[] = []): (node: KubeNode) => T | undefined {
  const byName = new Map(objects.map((object) => [object.metadata.name, object]));
  return (node) => byName.get(node.metadata.name);
}

function addressesOf({ status }: KubeNode): string[] {
  return (status?.addresses ?? []).filter(({ type }) => type.endsWith("IP")).map(({ address }) => address);
}

function roleOf({ metadata }: KubeNode): string {
  return metadata.labels?.["node-role.kubernetes.io/control-plane"] === undefined
    ? "Worker"
    : "Control plane";
}

function meterColumn(title: string, read: (node: KubeNode) => Parameters<typeof Meter>[0]): Column<KubeNode> {
  return {
    title,
    value: (node) => (read(node).used ?? 0) / (read(node).capacity || 1),
    render: (node) => <Meter {...read(node)} />,
  };
}

export default function Nodes(): VNode {
  const nodes = useWatch(api.nodes);
  const machines = useWatch(api.machines).items;
  const machine = lookup(machines);
  const member = lookup(useWatch(api.members).items);
  const usages = usePoll<{ items: Usage[] }>(api.pathOf(api.nodeUsages));
  const usage = lookup(usages.data?.items);
  return (
    <Page
      title="Nodes"
      actions={
        nodes.error?.code !== 403 && (
          <>
            {machines.some(({ status }) => status?.appliance) && (
              <Action
                label="Shut down the cluster"
                needs={[right("create", api.clusterShutdowns)]}
                title="Shut down the cluster?"
              >
                <ShutDownCluster />
              </Action>
            )}
            <Action
              label="Load an image"
              needs={[right("create", api.nodes, {}, "proxy")]}
              title="Load an image"
            >
              <LoadImage />
            </Action>
            <Action
              label="Add a node"
              needs={[right("create", api.secrets, { namespace: "kube-system" })]}
              title="Add a node"
            >
              <AddNode />
            </Action>
          </>
        )
      }
    >
      <ObjectTable
        noun="nodes"
        rows={nodes.items}
        sources={nodes.error ? [nodes] : [nodes, usages]}
        columns={[
          stateColumn(nodeState),
          {
            title: "Role",
            value: (node) => (member(node)?.status?.role === "Leader" ? "Leader" : roleOf(node)),
          },
          { title: "Address", value: (node) => addressesOf(node)[0] },
          meterColumn("CPU", (node) => ({
            used: usage(node)?.current?.cpuMillicores,
            capacity: 1000 * parseQuantity(node.status?.capacity?.cpu),
            format: formatCpu,
          })),
          meterColumn("Memory", (node) => ({
            used: usage(node)?.current?.memoryBytes,
            capacity: parseQuantity(node.status?.capacity?.memory),
          })),
          meterColumn("Disk", (node) => ({
            used: usage(node)?.current?.diskBytes,
            capacity: usage(node)?.current?.diskCapacityBytes,
          })),
          { title: "Version", value: (node) => machine(node)?.status?.version?.replace(/(-dev)\..*/, "$1") },
        ]}
      />
      <UpgradeProgress />
    </Page>
  );
}

function lastRequest({ spec, status }: NodeMachine): string | undefined {
  if (!spec?.power) return undefined;
  const outcome = status?.power?.request === spec.power.request ? status?.power : undefined;
  return join(
    ": ",
    `${spec.power.action} by ${spec.power.user}`,
    outcome?.phase ?? "Pending",
    outcome?.message,
  );
}

export function NodeSummary({ object: node }: { object: KubeNode }): VNode {
  const { name } = node.metadata;
  const [machine] = useWatch(api.machines, { name }).items;
  const { version, appliance, bootTime, clock } = machine?.status ?? {};
  const info = node.status?.nodeInfo;
  return (
    <>
      <Facts
        facts={{
          Status: <StateText {...nodeState(node)} />,
          Role: roleOf(node),
          Addresses: addressesOf(node).join(", "),
          Version: join(
            " · ",
            version && `Keelson ${version} (${appliance ? "appliance" : "Linux host"})`,
            info && `Linux ${info.kernelVersion}`,
            info?.architecture,
          ),
          Booted: bootTime && <Age time={bootTime} suffix=" ago" />,
          Clock: clock && join(" · ", clock.synchronized ? "Synchronized" : "Not synchronized", clock.source),
          Taints: chips(
            (node.spec?.taints ?? []).map(({ key, value, effect }) => `${join("=", key, value)}:${effect}`),
          ),
          "Last request": machine && lastRequest(machine),
        }}
      />
      <UsageGraphs resource={api.nodeUsages} name={name} capacity={node.status?.capacity} />
      <Section title="Pods">
        <PodTable selection={{ fieldSelector: `spec.nodeName=${name}` }} />
      </Section>
    </>
  );
}

function Devices({ disks = [], interfaces = [] }: Partial<MachineStatus>): VNode {
  return (
    <>
      <Section title="Disks">
        <Table
          noun="disks"
          rows={disks}
          columns={[
            { title: "Name", value: ({ name }) => name },
            { title: "Model", value: ({ model }) => model },
            { title: "Serial number", value: ({ serial }) => serial },
            { title: "Transport", value: ({ transport }) => transport },
            {
              title: "Size",
              style: "number",
              value: ({ sizeBytes }) => sizeBytes,
              render: ({ sizeBytes = 0 }) => formatBytes(sizeBytes),
            },
          ]}
        />
      </Section>
      <Section title="Network interfaces">
        <Table<MachineStatus["interfaces"][number]>
          noun="physical interfaces"
          rows={interfaces}
          columns={[
            { title: "Name", value: ({ name }) => name },
            stateColumn(
              ({ carrier }) =>
                carrier ? { label: "Up", severity: "ok" } : { label: "Down", severity: "neutral" },
              "Link",
            ),
            { title: "MAC address", value: ({ mac }) => mac },
            { title: "Driver", value: ({ driver }) => driver },
            { title: "Mbit/s", style: "number", value: ({ speedMbps }) => speedMbps },
          ]}
        />
      </Section>
    </>
  );
}

export function NodeHardware({ object: node }: { object: KubeNode }): VNode {
  const machine = useWatch(api.machines, { name: node.metadata.name });
  const status = machine.items[0]?.status;
  if (!status) return <Placeholder source={machine} />;
  const { manufacturer, product, serial, cpu, memoryBytes, firmware } = status.hardware ?? {};
  return (
    <>
      <Facts
        facts={{
          Machine: join(" ", manufacturer, product),
          "Serial number": serial,
          CPU: join(
            " · ",
            cpu?.model,
            cpu?.cores && count(cpu.cores, "core"),
            cpu?.threads && count(cpu.threads, "thread"),
          ),
          Memory: memoryBytes && formatBytes(memoryBytes),
          Firmware: join(" · ", firmware?.type, firmware?.vendor, firmware?.version),
          Temperatures: chips(
            (status.temperatures ?? []).map(({ chip, label, celsius = 0 }) =>
              join(" ", chip, label, `${celsius} °C`),
            ),
          ),
        }}
      />
      <Devices {...status} />
      <Section title="Processes">
        <Table
          noun="processes"
          rows={status.processes ?? []}
          columns={[
            { title: "Name", value: ({ name }) => name },
            { title: "State", value: ({ state }) => state },
            {
              title: "Last error",
              style: "text",
              value: ({ lastError, lastErrorTime }) => join(": ", lastErrorTime, lastError),
            },
            { title: "Restarts", style: "number", value: ({ restarts = 0 }) => restarts },
          ]}
        />
      </Section>
    </>
  );
}
