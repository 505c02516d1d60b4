// Configuration keys as fields of a form, and the NodeConfiguration that the form changes.
import { parse, stringify } from "yaml";
import type { Configuration } from "../api/machine-types";

/** A row of /configuration-keys. */
export interface Key {
  key: string;
  type: "text" | "boolean" | "number" | "size" | "yaml";
  description?: string;
  default: string;
  choices?: string[];
  clusterWide?: boolean;
  secret?: boolean;
  parts?: { key: string; description: string }[];
}

type Tree = Record<string, unknown>;

export function valueAt(config: unknown, key: string): unknown {
  return key.split(".").reduce((at, name) => (at as Tree | undefined)?.[name], config) ?? undefined;
}

/** A copy. Undefined removes the key, and the sections that it leaves empty. */
function withValue(
  config: Tree | undefined,
  [name = "", ...rest]: string[],
  value: unknown,
): Tree | undefined {
  const inner = rest.length ? withValue(config?.[name] as Tree, rest, value) : value;
  const { [name]: _, ...others } = config ?? {};
  if (inner !== undefined) return { ...others, [name]: inner };
  return Object.keys(others).length ? others : undefined;
}

export function toText({ type }: Key, value: unknown): string {
  if (value === undefined) return "";
  return type === "yaml" ? stringify(value).trimEnd() : String(value);
}

/** What is not of the key's type stays text, so that the API says what it expects. */
function fromText({ key, type }: Key, text: string): unknown {
  if (!text.trim()) return undefined;
  if (type === "text") return text.replace(/^(.*)\n+$/, "$1"); // Enter after a single line
  try {
    return parse(text);
  } catch (error) {
    throw new Error(`${key}: ${(error as Error).message}`);
  }
}

/** edits: the text of each changed field, by key. */
export function applyEdits(config: Tree | undefined, keys: Key[], edits: Record<string, string>): Tree {
  const change = (tree: Tree | undefined, one: Key): Tree | undefined =>
    one.key in edits ? withValue(tree, one.key.split("."), fromText(one, edits[one.key] ?? "")) : tree;
  return keys.reduce(change, config) ?? {};
}

/** Of those for all nodes (""), or for this node by name, the one whose values win. */
export function winnerFor(nodeName: string, all: Configuration[]): Configuration | undefined {
  return all
    .filter(
      ({ metadata, spec }) =>
        !metadata.deletionTimestamp && !spec.nodeSelector && (spec.nodeName ?? "") === nodeName,
    )
    .sort(
      (a, b) =>
        (a.spec.priority ?? 0) - (b.spec.priority ?? 0) || (a.metadata.name < b.metadata.name ? -1 : 1),
    )
    .at(-1);
}
