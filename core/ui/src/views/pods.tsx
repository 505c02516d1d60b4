// Lists of pods, and one pod's details.
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { usePoll, useWatch } from "../api/hooks";
import type { Selection } from "../api/informer";
import * as api from "../api/resources";
import type { Container, ContainerStatus, Labels, Pod } from "../api/types";
import { Facts, ObjectLink, Page, Section, Select, StateText } from "../components/basics";
import { ObjectTable, stateColumn, Table } from "../components/table";
import { formatBytes, formatCpu, join, labelPairs, parseQuantity } from "../model/format";
import {
  condition,
  containerState,
  containerStatus,
  containersOf,
  podState,
  type State,
  statusesOf,
} from "../model/state";

function readyText(pod: Pod): string {
  const running = [
    ...pod.spec.containers,
    ...(pod.spec.initContainers ?? []).filter(({ restartPolicy }) => restartPolicy === "Always"),
  ];
  return `${running.filter(({ name }) => containerStatus(pod, name)?.ready).length}/${running.length}`;
}

function nodeLink({ spec: { nodeName: name } }: Pod): VNode | null {
  return name ? <ObjectLink to={{ kind: "Node", name }} /> : null;
}

/** The names of its PersistentVolumeClaims. */
export function claimsOf({ metadata, spec }: Pod): string[] {
  return (spec.volumes ?? []).flatMap(({ name, ephemeral, persistentVolumeClaim }) =>
    ephemeral ? `${metadata.name}-${name}` : (persistentVolumeClaim?.claimName ?? []),
  );
}

export function PodTable({ selection }: { selection: Selection }): VNode {
  const pods = useWatch(api.pods, selection);
  return (
    <ObjectTable
      noun="pods"
      rows={pods.items}
      sources={[pods]}
      showNamespace={!selection.namespace}
      columns={[
        stateColumn(podState),
        { title: "Ready", value: readyText },
        { title: "IP address", value: ({ status }) => status?.podIP },
        { title: "Node", value: ({ spec }) => spec.nodeName, render: nodeLink },
        {
          title: "Restarts",
          style: "number",
          value: (pod) => statusesOf(pod).reduce((sum, { restartCount }) => sum + restartCount, 0),
        },
      ]}
    />
  );
}

export function Pods({ namespace }: { namespace: string }): VNode {
  return (
    <Page title="Pods">
      <PodTable selection={{ namespace }} />
    </Page>
  );
}

function containerType({ spec }: Pod, container: Container): string | undefined {
  if (spec.initContainers?.includes(container))
    return container.restartPolicy === "Always" ? "(sidecar)" : "(init)";
  return spec.containers.includes(container) ? undefined : "(ephemeral)";
}

function PodUsage({ pod }: { pod: Pod }): VNode {
  const { data, error } = usePoll<{ containers?: { usage: Labels }[] }>(
    api.pathOf(api.podMetrics, pod.metadata),
  );
  const total = (name: string): number =>
    (data?.containers ?? []).reduce((sum, { usage }) => sum + parseQuantity(usage[name]), 0);
  if (!data || error)
    return <span class="muted">{error?.code === 404 ? "Not measured yet" : error?.message}</span>;
  return (
    <span>
      {formatCpu(1000 * total("cpu"))} CPU, {formatBytes(total("memory"))} memory
    </span>
  );
}

export function PodSummary({ object: pod }: { object: Pod }): VNode {
  const { namespace } = pod.metadata;
  const stateOf = ({ name }: Container): State => containerState(containerStatus(pod, name));
  return (
    <>
      <Facts
        facts={{
          Status: <StateText {...podState(pod)} />,
          Usage: pod.status?.phase === "Running" && <PodUsage pod={pod} />,
          Node: nodeLink(pod),
          "IP address": pod.status?.podIP,
          "Service account": pod.spec.serviceAccountName,
          Volumes: claimsOf(pod).map((name) => (
            <ObjectLink key={name} to={{ kind: api.claims.kind, namespace, name }} />
          )),
        }}
      />
      <Section title="Containers">
        <Table
          noun="containers"
          rows={containersOf(pod)}
          columns={[
            { title: "Name", value: (container) => join(" ", container.name, containerType(pod, container)) },
            {
              title: "Status",
              style: "text",
              value: (container) => stateOf(container).label,
              render: (container) => <StateText {...stateOf(container)} />,
            },
            { title: "Image", style: "text", value: ({ image }) => image },
            {
              title: "Requests",
              style: "text",
              value: ({ resources }) => labelPairs(resources?.requests).join(", "),
            },
            {
              title: "Limits",
              style: "text",
              value: ({ resources }) => labelPairs(resources?.limits).join(", "),
            },
          ]}
        />
      </Section>
    </>
  );
}

/** The chosen container, at first an unfinished init container or else kubectl's default, and the control that chooses. */
export function useContainer(pod: Pod): [string, VNode] {
  const names = containersOf(pod).map(({ name }) => name);
  const preferred = pod.metadata.annotations?.["kubectl.kubernetes.io/default-container"];
  const started = ({ containerID, ready }: ContainerStatus): unknown => containerID && !ready;
  const blocking =
    condition(pod, "Initialized")?.status === "False"
      ? pod.status?.initContainerStatuses?.findLast(started)
      : undefined;
  const [name, setName] = useState(
    blocking?.name ?? names.find((one) => one === preferred) ?? pod.spec.containers[0]?.name ?? "",
  );
  const picker = <Select label="Container" value={name} options={names} onChange={setName} />;
  return [name, picker];
}
