// Quantities, sizes and durations.
import type { Labels, Selector } from "../api/types";

export const MINUTE_MS = 60_000;
export const HOUR_MS = 60 * MINUTE_MS;
export const DAY_MS = 24 * HOUR_MS;

/** A Kubernetes quantity such as "500m" or "2Gi"; 0 if there is none. */
export function parseQuantity(text = "0"): number {
  const [, digits, prefix, binary] = /^(.*?)(?:([numkKMGTPE])(i?))?$/.exec(text) ?? [];
  const power = prefix ? "num kMGTPE".indexOf(prefix === "K" ? "k" : prefix) - 3 : 0;
  return Number(digits) * (binary ? 1024 : 1000) ** power;
}

function rounded(value: number): number {
  return value >= 100 ? Math.round(value) : Number(value.toPrecision(3));
}

export function formatBytes(bytes: number): string {
  const power = Math.min(6, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  return `${rounded(bytes / 1024 ** power)} ${power ? `${"KMGTPE"[power - 1]}iB` : "B"}`;
}

export function formatCpu(millicores: number): string {
  return millicores < 1000 ? `${rounded(millicores)}m` : count(rounded(millicores / 1000), "core");
}

export function formatDuration(ms: number): string {
  if (ms < 2 * MINUTE_MS) return `${Math.max(0, Math.floor(ms / 1000))}s`;
  if (ms < 2 * HOUR_MS) return `${Math.floor(ms / MINUTE_MS)}m`;
  return ms < 2 * DAY_MS ? `${Math.floor(ms / HOUR_MS)}h` : `${Math.floor(ms / DAY_MS)}d`;
}

/** time: RFC 3339 in UTC. */
export function formatTime(time: string): string {
  return `${time.slice(0, 19).replace("T", " ")} UTC`;
}

/** For a unique name that sorts by time, such as 20300615-120000-3fa9. */
export function nameSuffix(ms: number): string {
  return `${new Date(ms).toISOString().slice(0, 19).replace(/[-:]/g, "").replace("T", "-")}-${crypto.randomUUID().slice(0, 4)}`;
}

export function count(n: number, noun: string): string {
  return `${n} ${noun}${n === 1 ? "" : "s"}`;
}

/** Joins the parts that are not empty. */
export function join(separator: string, ...parts: (string | number | false | undefined)[]): string {
  return parts.filter(Boolean).join(separator);
}

export function labelPairs(labels: Labels = {}): string[] {
  return Object.entries(labels).map(([key, value]) => `${key}=${value}`);
}

/** In the syntax of the labelSelector parameter. */
export function formatSelector({ matchLabels, matchExpressions = [] }: Selector): string {
  const expressions = matchExpressions.map(({ key, operator, values = [] }) => {
    if (operator === "Exists") return key;
    return operator === "DoesNotExist" ? `!${key}` : `${key} ${operator.toLowerCase()} (${values.join(",")})`;
  });
  return [...labelPairs(matchLabels), ...expressions].join(",");
}
