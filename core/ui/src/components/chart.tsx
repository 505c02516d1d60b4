// One metric over time, drawn by uPlot.
import "../views/shell"; // see components/lazy.tsx
import type { VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import { formatBytes, formatCpu } from "../model/format";

const HEIGHT = 160;
const POWERS_OF_TWO = Array.from({ length: 52 }, (_, power) => 2 ** power);

export interface ChartProps {
  title: string;
  unit: "bytes" | "millicores";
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
  const plot = useRef<uPlot>();
  const [pointed, setPointed] = useState(-1);
  const format = unit === "bytes" ? formatBytes : formatCpu;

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
            range: (_, _min, max) => [
              0,
              capacity ? Math.max(capacity, max) : Math.max(unit === "bytes" ? 1 << 20 : 10, max * 1.15),
            ],
          },
        },
        axes: [
          { ...axis, size: 24, space: 60, values: timeLabels },
          {
            ...axis,
            size: 62,
            values: (_, splits) => splits.map(format),
            ...(unit === "bytes" && { incrs: POWERS_OF_TWO }),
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
  }, [unit, format, capacity]);
  useLayoutEffect(() => plot.current?.setData([times, values]), [times, values, capacity]);

  const measured = values.filter((value) => value !== null);
  const last = measured.at(-1);
  const [time, value] = [times[pointed], values[pointed]];
  const summary =
    last === undefined ? "Not measured" : `${format(last)}, peak ${format(Math.max(...measured))}`;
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
