import { structuredPatch } from "diff";
import type { VNode } from "preact";
import { useMemo } from "preact/hooks";

const MAX_CHANGED_LINES = 2000;

/** The changed lines in their context. With too many changes to align, both texts in full. */
function unifiedLines(before: string, after: string): string[] {
  const patch = structuredPatch("", "", before, after, "", "", {
    context: 4,
    maxEditLength: MAX_CHANGED_LINES,
  });
  if (!patch) return [before.replace(/^/gm, "-"), after.replace(/^/gm, "+")];
  return patch.hunks.flatMap(({ newStart, lines }) => [`@ line ${newStart}`, ...lines]);
}

function lineElement(line: string): VNode {
  if (line.startsWith("+")) return <ins>{line}</ins>;
  return line.startsWith("-") ? (
    <del>{line}</del>
  ) : (
    <span class={line.startsWith("@") ? "muted" : ""}>{line}</span>
  );
}

export function Diff({ before, after }: { before: string; after: string }): VNode {
  const lines = useMemo(() => unifiedLines(before, after), [before, after]);
  return <pre class="code diff">{lines.length ? lines.map(lineElement) : <span>No changes.</span>}</pre>;
}
