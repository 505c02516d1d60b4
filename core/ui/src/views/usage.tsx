// Graphs of a node's or a namespace's usage history.
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { withQuery } from "../api/client";
import { usePoll } from "../api/hooks";
import type { Metric, Usage } from "../api/machine-types";
import { pathOf, type Resource } from "../api/resources";
import type { Labels } from "../api/types";
import { Placeholder, Section, Select, Warnings } from "../components/basics";
import { lazyPage } from "../components/lazy";
import { parseQuantity } from "../model/format";

const Chart = lazyPage("Chart");
const METRICS: [Metric, string][] = [
  ["cpuMillicores", "CPU"],
  ["memoryBytes", "Memory"],
  ["diskBytes", "Disk"],
];

export const PERIODS: [string, string][] = [
  ["1h", "Last hour"],
  ["24h", "Last 24 hours"],
  ["7d", "Last 7 days"],
  ["30d", "Last 30 days"],
];

export function UsageGraphs({
  resource,
  name,
  capacity,
}: {
  resource: Resource<Usage>;
  name: string;
  capacity?: Labels;
}): VNode {
  const [period, setPeriod] = useState("1h");
  const usage = usePoll<Usage>(withQuery(pathOf(resource, { namespace: name, name }), { window: period }));
  const capacities: Partial<Record<Metric, number>> = {
    cpuMillicores: 1000 * parseQuantity(capacity?.cpu),
    memoryBytes: parseQuantity(capacity?.memory),
    diskBytes: usage.data?.current?.diskCapacityBytes,
  };
  const history = usage.data?.history;
  return (
    <Section
      title="Usage"
      actions={<Select label="Period" value={period} options={PERIODS} onChange={setPeriod} />}
    >
      <Placeholder source={usage} />
      <Warnings texts={usage.warnings} />
      <div class="charts">
        {METRICS.map(([metric, title]) => {
          const samples = history?.[metric];
          if (!samples) return null;
          const start = Date.parse(history.start) / 1000;
          return (
            <Chart
              key={metric}
              title={title}
              capacity={capacities[metric]}
              unit={metric === "cpuMillicores" ? "millicores" : "bytes"}
              times={samples.map((_, index) => start + index * history.stepSeconds)}
              values={samples.map((value) => (value < 0 ? null : value))}
            />
          );
        })}
      </div>
    </Section>
  );
}
