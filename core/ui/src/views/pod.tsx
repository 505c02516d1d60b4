// One pod's details.
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { usePoll } from "../api/hooks";
import * as api from "../api/resources";
import type { Container, ContainerStatus, Pod, PodMetrics } from "../api/types";
import { Facts, ObjectLink, Section, Select, StateText } from "../components/basics";
import { Table } from "../components/table";
import { formatBytes, formatCpu, join, labelPairs } from "../model/format";
import {
  claimsOf,
  condition,
  containerState,
  containerStatus,
  containersOf,
  podState,
  type State,
} from "../model/state";
import { nodeLink, usageOf } from "./pods";

function containerType({ spec }: Pod, container: Container): string | undefined {
  if (spec.initContainers?.includes(container))
    return container.restartPolicy === "Always" ? "(sidecar)" : "(init)";
  return spec.containers.includes(container) ? undefined : "(ephemeral)";
}

function PodUsage({ pod }: { pod: Pod }): VNode {
  const { data, error } = usePoll<PodMetrics>(api.pathOf(api.podMetrics, pod.metadata));
  if (!data || error)
    return <span class="muted">{error?.code === 404 ? "Not measured yet" : error?.message}</span>;
  return (
    <span>
      {formatCpu(usageOf(data).CPU)} CPU, {formatBytes(usageOf(data).Memory)} memory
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
