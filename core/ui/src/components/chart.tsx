// One metric over time. Positions are percentages, so the graph follows the size of its box.
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { formatBytes, formatCpu } from "../model/format";

const DAY_S = 86_400;
const TIME_STEPS_S = [900, 6 * 3600, 2 * DAY_S];

function binaryStep(min: number): number {
  return 2 ** Math.ceil(Math.log2(min));
}

function decimalStep(min: number): number {
  const power = 10 ** Math.max(0, Math.floor(Math.log10(min)));
  return power * ([1, 2, 5].find((digit) => digit * power >= min) ?? 10);
}

/** least: the lowest top of the scale. step: rounds the distance of its lines up. */
const UNITS = {
  bytes: { format: formatBytes, least: 1 << 20, step: binaryStep },
  "bytes/s": { format: (value: number) => `${formatBytes(value)}/s`, least: 1 << 10, step: binaryStep },
  millicores: { format: formatCpu, least: 10, step: decimalStep },
  count: { format: (value: number) => String(value), least: 2, step: decimalStep },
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

function multiples(step: number, from: number, to: number): number[] {
  const first = Math.ceil(from / step);
  return Array.from({ length: Math.floor(to / step) - first + 1 }, (_, index) => (first + index) * step);
}

/** At most five round local times, with their labels. */
function timeMarks(start: number, end: number): [number, string][] {
  const step = TIME_STEPS_S.find((one) => end - start <= 4 * one) ?? 7 * DAY_S;
  const zone = new Date(end * 1000).getTimezoneOffset() * 60;
  const format: Intl.DateTimeFormatOptions =
    step < DAY_S ? { timeStyle: "short", hourCycle: "h23" } : { month: "short", day: "numeric" };
  return multiples(step, start - zone, end - zone).map((local) => [
    local + zone,
    new Date(local * 1000).toLocaleString(undefined, { ...format, timeZone: "UTC" }),
  ]);
}

export default function Chart({ title, unit, capacity, times, values }: ChartProps): VNode {
  const [pointed, setPointed] = useState(-1);
  const { format, least, step } = UNITS[unit];
  const measured = values.filter((value) => value !== null);
  const peak = Math.max(0, ...measured);
  const top = capacity ? Math.max(capacity, peak) : Math.max(least, peak * 1.15);
  const [start = 0, end = 0] = [times[0], times.at(-1)];
  const x = (time: number): number => (100 * (time - start)) / (end - start || 1);
  const y = (value: number): number => 100 - (100 * value) / top;
  /** The points between gaps. */
  const runs: [number, number][][] = [];
  for (const [index, value] of values.entries()) {
    if (value === null) continue;
    if (typeof values[index - 1] !== "number") runs.push([]);
    runs.at(-1)?.push([x(times[index] ?? 0), y(value)]);
  }
  const point = ({ currentTarget, clientX }: PointerEvent): void => {
    const { left, width } = (currentTarget as Element).getBoundingClientRect();
    setPointed(Math.round(((clientX - left) / width) * (times.length - 1)));
  };

  const last = measured.at(-1);
  const [time, value] = [times[pointed], values[pointed]];
  let summary = "Not measured";
  if (last !== undefined)
    summary =
      unit === "count"
        ? `${measured.reduce((a, b) => a + b)} in all`
        : `${format(last)}, peak ${format(peak)}`;
  const moment =
    time && new Date(time * 1000).toLocaleString(undefined, { dateStyle: "short", timeStyle: "short" });
  // A sample between two gaps has no line, so it gets a dot.
  const dots = runs.filter((run) => run.length === 1).flat();
  if (time && typeof value === "number") dots.push([x(time), y(value)]);
  return (
    <figure class="card chart">
      <figcaption>
        <span>
          <strong>{title}</strong> {capacity ? format(capacity) : ""}
        </span>
        <span class="muted">{typeof value === "number" ? `${moment}: ${format(value)}` : summary}</span>
      </figcaption>
      <svg aria-hidden="true" onPointerMove={point} onPointerLeave={() => setPointed(-1)}>
        {multiples(step(top / 4), 0, top).map((level) => (
          <g key={level}>
            <line x2="100%" y1={`${y(level)}%`} y2={`${y(level)}%`} />
            <text class="level" x="-6" y={`${y(level)}%`} dy="4">
              {format(level)}
            </text>
          </g>
        ))}
        {timeMarks(start, end).map(([mark, label]) => (
          <g key={mark}>
            <line x1={`${x(mark)}%`} x2={`${x(mark)}%`} y2="100%" />
            <text x={`${x(mark)}%`} y="100%" dy="16">
              {label}
            </text>
          </g>
        ))}
        <svg aria-hidden="true" viewBox="0 0 100 100" preserveAspectRatio="none">
          <path class="area" d={runs.map((run) => `M${run.join("L")}V100H${run[0]?.[0]}`).join("")} />
          <path class="curve" d={runs.map((run) => `M${run.join("L")}`).join("")} />
          <path class="curve dots" d={dots.map((dot) => `M${dot}h0`).join("")} />
        </svg>
      </svg>
    </figure>
  );
}
