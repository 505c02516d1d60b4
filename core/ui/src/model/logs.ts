// Interleaves the logs of several containers, and reads their colors.

/** logs: a prefix for its lines, and text that was read with timestamps=true. */
export function mergeLogs(logs: [prefix: string, text: string][], timestamps = false): string[] {
  const lines = logs.flatMap(([prefix, text]) => {
    let latest = 0; // one container's lines keep their order, also if its clock went back
    return text
      .split("\n")
      .filter(Boolean)
      .map((line) => {
        const [stamp = "", seconds = "", fraction = "", zone = ""] =
          /^(\d{4}-[\d-]+T[\d:]+)(\.\d+)?(\S+) /.exec(line) ?? [];
        latest = Math.max(latest, Date.parse(seconds + zone) + 1000 * Number(fraction) || 0);
        return { time: latest, text: `${timestamps ? stamp : ""}[${prefix}] ${line.slice(stamp.length)}\n` };
      });
  });
  return lines.sort((a, b) => a.time - b.time).map(({ text }) => text);
}

const ESCAPE = "\u001b";
export const CONTROL_CODES = new RegExp(`${ESCAPE}\\[([0-9;]*)([mK])`, "g");

export interface Run {
  text: string;
  /** 0 to 7, as in ECMA-48. */
  color?: number;
  bold?: boolean;
}

/** Of one line. Only bold and the basic foreground colors count, so that the text stays readable. */
export function colorRuns(line: string): Run[] {
  const [first = "", ...parts] = line.split(CONTROL_CODES);
  const runs: Run[] = [{ text: first }];
  let style: Omit<Run, "text"> = {};
  for (let at = 0; at < parts.length; at += 3) {
    const codes = parts[at + 1] === "m" ? (parts[at] ?? "").split(";").map(Number) : [];
    for (let code = codes.shift(); code !== undefined; code = codes.shift()) {
      if (code === 0) style = {};
      else if (code === 1 || code === 22) style = { ...style, bold: code === 1 };
      else if (/^[39][0-7]$/.test(String(code))) style = { ...style, color: code % 10 };
      else if (code === 39) style = { bold: style.bold };
      else if (code === 38 || code === 48) {
        const [mode, index = 16] = codes.splice(0, codes[0] === 5 ? 2 : 4);
        if (code === 38) style = { ...style, color: mode === 5 && index < 16 ? index % 8 : undefined };
      }
    }
    runs.push({ ...style, text: parts[at + 2] ?? "" });
  }
  return runs.filter(({ text }) => text);
}
