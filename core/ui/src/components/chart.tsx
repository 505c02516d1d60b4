// One metric over time, drawn by uPlot.
import "../views/shell"; // see components/lazy.tsx
import type { VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import { formatBytes, formatCpu } from "../model/format";

const HEIGHT = 160;
const POWERS_OF_TWO = Array.from({ length: 52 }, (_, power) => 2 ** power);

const WHOLE_STEPS = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 10_000];
/** least: the lowest top of the scale. */
const UNITS = {
  bytes: { format: formatBytes, least: 1 << 20, steps: POWERS_OF_TWO },
  "bytes/s": { format: (value: number) => `${formatBytes(value)}/s`, least: 1 << 10, steps: POWERS_OF_TWO },
  millicores: { format: formatCpu, least: 10, steps: undefined },
  count: { format: (value: number) => String(value), least: 2, steps: WHOLE_STEPS },
};

export interface ChartProps {
  title: string;
  unit: keyof typeof UNITS;
  /** The top of the scale, if there is one. */
  capacity?: number;
  /** Unix time in seconds. */
  times: number[];
  /** null was not measured. */
  values: (number | null)[];
}

function color(name: string): () => string {
  return () => getComputedStyle(document.body).getPropertyValue(`--${name}`);
}

function timeLabels(
  _: uPlot,
  splits: number[],
  _axis: number,
  _space: number,
  stepSeconds: number,
): string[] {
  const format: Intl.DateTimeFormatOptions =
    stepSeconds < 86_400 ? { timeStyle: "short", hourCycle: "h23" } : { month: "short", day: "numeric" };
  return splits.map((time) => new Date(time * 1000).toLocaleString(undefined, format));
}

/** A sample between two gaps has no line, so it gets a point. */
function isolatedSamples({ data: [, values = []] }: uPlot): number[] {
  const measured = (index: number): boolean => typeof values[index] === "number";
  return [...values.keys()].filter(
    (index) => measured(index) && !measured(index - 1) && !measured(index + 1),
  );
}

export default function Chart({ title, unit, capacity, times, values }: ChartProps): VNode {
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(undefined);
  const [pointed, setPointed] = useState(-1);
  const { format, least, steps } = UNITS[unit];

  useLayoutEffect(() => {
    const element = box.current as HTMLElement;
    const axis: uPlot.Axis = {
      stroke: color("muted"),
      font: "11px system-ui",
      ticks: { show: false },
      grid: { stroke: color("border"), width: 1 },
    };
    const chart = new uPlot(
      {
        width: element.clientWidth,
        height: HEIGHT,
        legend: { show: false },
        cursor: { y: false, drag: { x: false }, points: { show: false } },
        scales: {
          y: {
            range: (_, _min, max) => [0, capacity ? Math.max(capacity, max) : Math.max(least, max * 1.15)],
          },
        },
        axes: [
          { ...axis, size: 24, space: 60, values: timeLabels },
          {
            ...axis,
            size: 70,
            values: (_, splits) => splits.map(format),
            ...(steps && { incrs: steps }),
          },
        ],
        series: [
          {},
          {
            stroke: color("accent"),
            fill: color("accent-soft"),
            width: 1.5,
            points: { show: false, fill: color("accent"), filter: isolatedSamples },
          },
        ],
        hooks: { setCursor: [({ cursor }) => setPointed(cursor.idx ?? -1)] },
      },
      [[], []],
      element,
    );
    plot.current = chart;
    const resizes = new ResizeObserver(() => chart.setSize({ width: element.clientWidth, height: HEIGHT }));
    resizes.observe(element);
    const scheme = matchMedia("(prefers-color-scheme: dark)");
    scheme.onchange = () => chart.redraw();
    return () => {
      scheme.onchange = null;
      resizes.disconnect();
      chart.destroy();
    };
  }, [format, least, steps, capacity]);
  useLayoutEffect(() => plot.current?.setData([times, values]), [times, values, capacity]);

  const measured = values.filter((value) => value !== null);
  const last = measured.at(-1);
  const [time, value] = [times[pointed], values[pointed]];
  let summary = "Not measured";
  if (last !== undefined)
    summary =
      unit === "count"
        ? `${measured.reduce((a, b) => a + b)} in all`
        : `${format(last)}, peak ${format(Math.max(...measured))}`;
  const moment =
    time && new Date(time * 1000).toLocaleString(undefined, { dateStyle: "short", timeStyle: "short" });
  return (
    <figure class="card chart">
      <figcaption>
        <span>
          <strong>{title}</strong> {capacity ? format(capacity) : ""}
        </span>
        <span class="muted">{typeof value === "number" ? `${moment}: ${format(value)}` : summary}</span>
      </figcaption>
      <div ref={box} aria-hidden="true" />
    </figure>
  );
}
