// Graphs of the last day of a pod, a workload, a namespace or all pods.
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { withQuery } from "../api/client";
import { usePoll } from "../api/hooks";
import type { Metric, Usage } from "../api/machine-types";
import { namespaceUsages, pathOf, type Subject } from "../api/resources";
import { Page, Placeholder, Select, Warnings } from "../components/basics";
import Chart, { type ChartProps } from "../components/chart";
import { controllerOf } from "../model/state";
import { PERIODS } from "./usage";

const GRAPHS: [Metric, string, ChartProps["unit"]][] = [
  ["cpuMillicores", "CPU", "millicores"],
  ["memoryBytes", "Memory", "bytes"],
  ["restarts", "Restarts", "count"],
  ["receivedBytesPerSecond", "Network received", "bytes/s"],
  ["sentBytesPerSecond", "Network sent", "bytes/s"],
];

/** Without a namespace, the sum of all. subject: as in "Deployment/web". */
function Graphs({ namespace, subject }: { namespace?: string; subject: string }): VNode {
  const [period, setPeriod] = useState("1h");
  const usage = usePoll<{ items: Usage[] }>(
    withQuery(pathOf(namespaceUsages, { namespace }), { subject, window: period }),
  );
  const histories = usage.data?.items.flatMap(({ history }) => history ?? []) ?? [];
  const [first] = histories;
  const sum = (metric: Metric, index: number): number | null => {
    const measured = histories.map((one) => one[metric]?.[index] ?? -1).filter((value) => value >= 0);
    return measured.length ? measured.reduce((a, b) => a + b) : null;
  };
  const times = first?.cpuMillicores?.map(
    (_, index) => Date.parse(first.start) / 1000 + index * first.stepSeconds,
  );
  return (
    <>
      <Select label="Period" value={period} options={PERIODS.slice(0, 2)} onChange={setPeriod} />
      <Placeholder source={usage} />
      <Warnings texts={usage.warnings} />
      {usage.data && !times && (
        <p class="muted">Nothing was measured yet. Pods are measured once a minute.</p>
      )}
      <div class="charts">
        {times &&
          GRAPHS.map(([metric, title, unit]) => (
            <Chart
              key={metric}
              title={title}
              unit={unit}
              times={times}
              values={times.map((_, index) => sum(metric, index))}
            />
          ))}
      </div>
    </>
  );
}

/** The pods of a CronJob's Job count for the CronJob. */
export function ObjectUsage({ object }: Subject): VNode {
  const { kind, metadata } = object;
  const owner = kind === "Job" ? controllerOf(object) : undefined;
  const subject = owner ? `${owner.kind}/${owner.name}` : `${kind}/${metadata.name}`;
  return (
    <>
      {owner && <p class="muted">Of all runs of {subject}.</p>}
      <Graphs namespace={metadata.namespace} subject={subject} />
    </>
  );
}

export default function RecentUsage({ namespace }: { namespace: string }): VNode {
  return (
    <Page title="Usage">
      <p class="muted">
        The sum of all pods in {namespace || "the cluster"}. Each workload, pod and node has its own graphs.
      </p>
      <Graphs namespace={namespace} subject="Namespace" />
    </Page>
  );
}
