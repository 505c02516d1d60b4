// An object as the editor holds it. Maps and bigints keep every key and every 64-bit integer intact.
import { Document, parse, parseAllDocuments, type ScalarTag, type SchemaOptions, visit } from "yaml";

export type Value = null | boolean | number | bigint | string | Value[] | Mapping;
export type Mapping = Map<string, Value>;

function plainScalar(type: string, test: RegExp, resolve: (text: string) => Value): ScalarTag {
  return { tag: `tag:yaml.org,2002:${type}`, default: true, test, resolve };
}

function integer(text: string): bigint {
  const digits = text.replace(/[-+_]/g, "").replace(/^0(?=[0-7]+$)/, "0o");
  return text.startsWith("-") ? -BigInt(digits) : BigInt(digits);
}

/** kubectl reads the booleans and integers of YAML 1.1, but not its dates and times. */
const KUBECTL_SCHEMA: SchemaOptions = {
  customTags: (core) => [
    plainScalar("bool", /^([Yy](es)?|YES|[Oo]n|ON)$/, () => true),
    plainScalar("bool", /^([Nn]o?|NO|[Oo]ff|OFF)$/, () => false),
    plainScalar("int", /^[-+]?(\d[\d_]*|0b[01][01_]*|0x[\da-f][\da-f_]*)$/i, integer),
    ...core,
  ],
};

const READ_OPTIONS = { ...KUBECTL_SCHEMA, merge: true, intAsBigInt: true, mapAsMap: true };

/** Reads YAML or JSON. The message of a syntax error has its position. */
export function parseDocument(text: string): Mapping {
  const value: unknown = parse(text, READ_OPTIONS);
  if (!(value instanceof Map)) throw new Error("The text is not a YAML mapping.");
  return value;
}

/** The objects of all documents, with the items of a List in its place. */
export function parseManifests(text: string): Mapping[] {
  const manifests = parseAllDocuments(text, READ_OPTIONS).flatMap((document, index) => {
    if (document.errors[0]) throw document.errors[0];
    const value: Value = document.toJS(READ_OPTIONS);
    if (value === null) return [];
    const items = value instanceof Map && String(value.get("kind")).endsWith("List") && value.get("items");
    const objects = Array.isArray(items) ? items : [value];
    if (!objects.every((object) => object instanceof Map))
      throw new Error(`Document ${index + 1} is not a YAML mapping.`);
    return objects;
  });
  if (!manifests.length) throw new Error("The text has no objects.");
  return manifests;
}

export function mappingAt(mapping: Mapping, key: string): Mapping {
  const value = mapping.get(key);
  return value instanceof Map ? value : new Map();
}

/** Without managedFields, which the server keeps when an update leaves them out. */
export function parseObject(json: string): Mapping {
  const object: Mapping = parse(json, {
    schema: "json",
    intAsBigInt: true,
    mapAsMap: true,
    uniqueKeys: false,
  });
  mappingAt(object, "metadata").delete("managedFields");
  return object;
}

export function toYaml(value: Value): string {
  const document = new Document(value, {
    ...KUBECTL_SCHEMA,
    compat: "yaml-1.1",
    aliasDuplicateObjects: false,
    sortMapEntries: true,
  });
  // The library loses spaces in a block of only white space, and in quoted strings that it spreads over lines.
  visit(document, {
    Scalar(_, node) {
      if (typeof node.value === "string" && !node.value.trim()) node.type = "QUOTE_DOUBLE";
    },
  });
  return document.toString({
    doubleQuotedAsJSON: true,
    blockQuote: "literal",
    lineWidth: 0,
    indentSeq: false,
  });
}

/** With sorted keys, so that equal values have equal text. */
export function toJson(value: Value): string {
  if (value instanceof Map && [...value.keys()].some((key: Value) => key instanceof Map))
    throw new Error("A mapping cannot be a key. Fill in each {{ placeholder }}, or put it in quotes.");
  if (value instanceof Map)
    return `{${[...value]
      .map(([key, member]) => `${JSON.stringify(String(key))}:${toJson(member)}`)
      .sort()
      .join(",")}}`;
  if (Array.isArray(value)) return `[${value.map(toJson).join(",")}]`;
  if (typeof value === "number" && !Number.isFinite(value))
    throw new Error(`${value} is not a valid number. Put strings in quotes.`);
  return typeof value === "bigint" ? String(value) : JSON.stringify(value);
}

function equal(a?: Value, b?: Value): boolean {
  return a === undefined || b === undefined ? a === b : toJson(a) === toJson(b);
}

/**
 * Applies the changes from `base` to `edited` onto `current`. A list is one value. Where both changed a value
 * differently, `edited` wins and its path is in `conflicts`.
 */
export function merge(
  base: Mapping,
  edited: Mapping,
  current: Mapping,
): { merged: Mapping; conflicts: string[] } {
  const merged: Mapping = new Map();
  const conflicts: string[] = [];
  for (const key of new Set([...current.keys(), ...edited.keys()])) {
    const [old, mine, theirs] = [base.get(key), edited.get(key), current.get(key)];
    let value = mine;
    if (equal(old, mine)) value = theirs;
    else if (mine instanceof Map && theirs instanceof Map) {
      const inner = merge(mappingAt(base, key), mine, theirs);
      value = inner.merged;
      conflicts.push(...inner.conflicts.map((path) => `${key}.${path}`));
    } else if (!equal(old, theirs) && !equal(mine, theirs)) conflicts.push(key);
    if (value !== undefined) merged.set(key, value);
  }
  return { merged, conflicts };
}
