// Interleaves the logs of several containers.

/** logs: a prefix for its lines, and text that was read with timestamps=true. */
export function mergeLogs(logs: [prefix: string, text: string][]): string[] {
  const lines = logs.flatMap(([prefix, text]) => {
    let latest = 0; // one container's lines keep their order, also if its clock went back
    return text
      .split("\n")
      .filter(Boolean)
      .map((line) => {
        const [stamp = "", seconds = "", fraction = "", zone = ""] =
          /^(\d{4}-[\d-]+T[\d:]+)(\.\d+)?(\S+) /.exec(line) ?? [];
        latest = Math.max(latest, Date.parse(seconds + zone) + 1000 * Number(fraction) || 0);
        return { time: latest, text: `[${prefix}] ${line.slice(stamp.length)}\n` };
      });
  });
  return lines.sort((a, b) => a.time - b.time).map(({ text }) => text);
}
