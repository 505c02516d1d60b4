import type { ComponentChildren, VNode } from "preact";
import { useState } from "preact/hooks";
import { withQuery } from "../api/client";
import { usePoll } from "../api/hooks";
import type { Cost } from "../api/machine-types";
import * as api from "../api/resources";
import { ObjectLink, Page, Select, Warnings } from "../components/basics";
import { type Column, Table } from "../components/table";
import { formatDuration, join, MINUTE_MS } from "../model/format";
import { PERIODS } from "./usage";

const HOURS_PER_MONTH = 730;
const PARTS = ["CPU", "Memory", "GPU", "Storage", "Shared", "Idle"];
const SPECIAL_ROWS = new Map([
  ["__idle__", "Idle capacity"],
  ["__unmounted__", "Unclaimed volumes"],
  ["__other__", "Others"],
]);

function amount({ accumulated, hourly }: Cost, part: string): number {
  const key = part.toLowerCase();
  return accumulated ? Number(accumulated[key] ?? 0) : HOURS_PER_MONTH * Number(hourly?.[key] ?? 0);
}

export default function Costs(): VNode {
  const [kind, setKind] = useState("Namespace");
  const [period, setPeriod] = useState("");
  const fieldSelector = join(",", `by=${kind.toLowerCase()}`, period && `window=${period}`);
  const costs = usePoll<{ items: Cost[] }>(withQuery(api.pathOf(api.costs), { fieldSelector }), MINUTE_MS);
  const rows = costs.data?.items ?? [];
  const total = rows.reduce((sum, row) => sum + amount(row, "Total"), 0);
  const window = rows[0]?.window;
  const format = (value: number): string => value.toFixed(total < 1 ? 4 : 2);
  const column = (title: string): Column<Cost> => ({
    title,
    style: "number",
    value: (row) => amount(row, title),
    render: (row) => format(amount(row, title)),
  });
  const nameOf = ({ metadata: { name } }: Cost): ComponentChildren =>
    SPECIAL_ROWS.get(name) ?? <ObjectLink to={{ kind, name }} />;
  return (
    <Page
      title="Costs"
      actions={
        <>
          <Select label="By" value={kind} options={["Namespace", "Node"]} onChange={setKind} />
          <Select
            label="Period"
            value={period}
            options={[["", "A month at the current rate"], ...PERIODS]}
            onChange={setPeriod}
          />
        </>
      }
    >
      <Warnings texts={costs.warnings} />
      {rows.length > 0 && (
        <p>
          The whole cluster: <strong>{format(total)}</strong>, in the currency of the configured prices.
          {window &&
            window.measuredSeconds < 0.97 * window.seconds &&
            ` Only ${formatDuration(1000 * window.measuredSeconds)} of this period was measured.`}
        </p>
      )}
      <Table
        noun="measured costs"
        rows={rows.toSorted((a, b) => amount(b, "Total") - amount(a, "Total"))}
        sources={[costs]}
        columns={[
          { title: kind, value: ({ metadata }) => metadata.name, render: nameOf },
          {
            title: "Share",
            value: (row) => amount(row, "Total"),
            render: (row) => <progress aria-label="Share" value={amount(row, "Total")} max={total || 1} />,
          },
          ...PARTS.filter((part) => rows.some((row) => amount(row, part))).map(column),
          column("Total"),
        ]}
      />
    </Page>
  );
}
