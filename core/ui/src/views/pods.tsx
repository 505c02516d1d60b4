// Lists of pods.

import type { VNode } from "preact";
import { useMemo } from "preact/hooks";
import { DeployLink } from "../actions/deploy";
import { withQuery } from "../api/client";
import { usePoll, useWatch } from "../api/hooks";
import { keyOf, type Selection } from "../api/informer";
import * as api from "../api/resources";
import type { Pod, PodMetrics } from "../api/types";
import { ObjectLink, Page } from "../components/basics";
import { type Column, ObjectTable, stateColumn } from "../components/table";
import { formatBytes, formatCpu, parseQuantity } from "../model/format";
import { containerStatus, podState, statusesOf } from "../model/state";

function readyText(pod: Pod): string {
  const running = [
    ...pod.spec.containers,
    ...(pod.spec.initContainers ?? []).filter(({ restartPolicy }) => restartPolicy === "Always"),
  ];
  return `${running.filter(({ name }) => containerStatus(pod, name)?.ready).length}/${running.length}`;
}

export function nodeLink({ spec: { nodeName: name } }: Pod): VNode | null {
  return name ? <ObjectLink to={{ kind: "Node", name }} /> : null;
}

/** In millicores and bytes. */
export function usageOf({ containers = [] }: PodMetrics): { CPU: number; Memory: number } {
  const total = (name: string): number =>
    containers.reduce((sum, { usage }) => sum + parseQuantity(usage[name]), 0);
  return { CPU: 1000 * total("cpu"), Memory: total("memory") };
}

export function PodTable({ selection, firstStep }: { selection: Selection; firstStep?: VNode }): VNode {
  const pods = useWatch(api.pods, selection);
  const { data, error } = usePoll<{ items: PodMetrics[] }>(
    withQuery(api.pathOf(api.podMetrics, selection), { labelSelector: selection.labelSelector }),
  );
  const usages = useMemo(() => new Map(data?.items.map((one) => [keyOf(one), usageOf(one)])), [data]);
  const usageColumn = (title: "CPU" | "Memory", format: (value: number) => string): Column<Pod> | false => {
    const value = (pod: Pod): number => usages.get(keyOf(pod))?.[title] ?? -1;
    return (
      !error && { title, style: "number", value, render: (pod) => value(pod) >= 0 && format(value(pod)) }
    );
  };
  return (
    <>
      <ObjectTable
        noun="pods"
        rows={pods.items}
        sources={[pods]}
        firstStep={firstStep}
        showNamespace={!selection.namespace}
        columns={[
          stateColumn(podState),
          { title: "Ready", value: readyText },
          { title: "IP address", value: ({ status }) => status?.podIP },
          { title: "Node", value: ({ spec }) => spec.nodeName, render: nodeLink },
          usageColumn("CPU", (millicores) => formatCpu(Math.ceil(millicores))),
          usageColumn("Memory", formatBytes),
          {
            title: "Restarts",
            style: "number",
            value: (pod) => statusesOf(pod).reduce((sum, { restartCount }) => sum + restartCount, 0),
          },
        ]}
      />
      {error && !pods.error && <p class="muted">CPU and memory are not shown: {error.message}</p>}
    </>
  );
}

export function Pods({ namespace }: { namespace: string }): VNode {
  return (
    <Page title="Pods">
      <PodTable selection={{ namespace }} firstStep={<DeployLink namespace={namespace} />} />
    </Page>
  );
}
