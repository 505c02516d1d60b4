// The configuration keys that can change on a running node, as the API server describes them.
import "./pages"; // see components/lazy.tsx
import type { ComponentChildren, VNode } from "preact";
import { useId, useState } from "preact/hooks";
import { ApiError, request, requestJson, toApiError, warningsOf } from "../api/client";
import { useLoad, useTask, useWatch } from "../api/hooks";
import type { Configuration, NodeMachine, Setting } from "../api/machine-types";
import { configurations, machines, pathOf } from "../api/resources";
import { right, useRights } from "../api/rights";
import {
  Badge,
  Failure,
  Notice,
  ObjectLink,
  Page,
  Placeholder,
  Section,
  Select,
  StateText,
  Warnings,
} from "../components/basics";
import { stateColumn, Table } from "../components/table";
import { count, join } from "../model/format";
import { applyEdits, type Key, toText, valueAt, winnerFor } from "../model/settings";
import type { State } from "../model/state";
import { referenceTo } from "../router";

const SOURCES: Record<string, string> = {
  default: "the default",
  file: "from keelson.yaml",
  flag: "from a flag",
};

/** The table's help is Markdown, with code and with links into the manual. */
function help(text = ""): ComponentChildren {
  const plain = text
    .replace(/\[([^\]]+)\]\([^)]+\)/g, "$1")
    .replace(/^[a-z](?=[a-z]* )/, (first) => first.toUpperCase());
  return plain.split("`").map((part, index) => (index % 2 ? <code key={index}>{part}</code> : part));
}

/** settings: the key's value on each node. */
function describeCurrent(settings: Setting[]): string {
  const texts = new Set(
    settings.map(({ value, source }) => `${value} (${SOURCES[source] ?? `from ${source}`})`),
  );
  return texts.size > 1 ? "differs between nodes" : ([...texts][0] ?? "");
}

interface FieldProps {
  of: Key;
  text: string;
  changed: boolean;
  current: Setting[];
  disabled: boolean;
  onChange(text: string): void;
}

function Field({ of: key, text, changed, current, disabled, onChange }: FieldProps): VNode {
  const id = useId();
  const [revealed, reveal] = useState(false);
  const choices = key.type === "boolean" ? ["true", "false"] : key.choices;
  const onInput = (event: Event): void => onChange((event.currentTarget as HTMLInputElement).value);
  const common = { id, value: text, disabled, onInput, "aria-describedby": `${id}-help` };
  const typed = { ...common, autocapitalize: "off", autocomplete: "off", spellcheck: false } as const;
  let control = (
    <textarea
      {...typed}
      rows={Math.min(12, text.split("\n").length)}
      placeholder={key.type === "yaml" ? "YAML" : ""}
    />
  );
  if (choices)
    control = (
      <select {...common} onChange={onInput}>
        {[...new Set(["", ...choices, text])].map((one) => (
          <option key={one} value={one}>
            {one || "Not set here"}
          </option>
        ))}
      </select>
    );
  else if (key.secret && text && !changed && !revealed)
    control = (
      <button id={id} type="button" onClick={() => reveal(true)}>
        Show
      </button>
    );
  const replaces = changed && text && key.type === "yaml" && current.some(({ source }) => source === "file");
  return (
    <div class="setting">
      <label for={id}>
        <code>{key.key}</code>
        {changed && <Badge label="Changed" severity="warning" />}
      </label>
      <div class="field">{control}</div>
      <div id={`${id}-help`} class="muted">
        <p>{help(key.description)}</p>
        {key.parts?.map((part) => (
          <p key={part.key}>
            <code>{part.key.slice(key.key.length).replace(/^(\[\])?\./, "")}</code>: {help(part.description)}
          </p>
        ))}
        <p>{current.length ? `Now: ${describeCurrent(current)}` : `Default: ${key.default}`}</p>
        {replaces && <Notice severity="warning">This replaces the whole value from keelson.yaml.</Notice>}
      </div>
    </div>
  );
}

function phaseState({
  phase: label = "Pending",
  message: detail,
}: {
  phase?: string;
  message?: string;
} = {}): State {
  if (/^(Applied|Confirmed)$/.test(label)) return { label, severity: "ok", detail };
  return { label, severity: /^(Failed|Reverted|Refused)$/.test(label) ? "error" : "warning", detail };
}

function Rollout({ of: configuration, nodes }: { of: Configuration; nodes: NodeMachine[] }): VNode {
  const { metadata, status } = configuration;
  const seen = status?.observedGeneration === metadata.generation ? status : undefined;
  const { updatedNodes = 0, totalNodes = nodes.length } = seen ?? {};
  const state = phaseState(seen);
  const stateOf = (node: NodeMachine): State => phaseState(node.status?.configuration);
  const busy = nodes.filter((node) => node.status?.configuration?.phase && stateOf(node).severity !== "ok");
  return (
    <Section title="Rollout" actions={<ObjectLink to={referenceTo(configuration)} />}>
      <p role="status">
        <StateText {...state} />
      </p>
      <label>
        <progress value={updatedNodes} max={totalNodes || 1} /> {updatedNodes} of {count(totalNodes, "node")}{" "}
        updated
      </label>
      {state.severity !== "ok" && busy.length > 0 && (
        <Table
          noun="trials"
          rows={busy}
          columns={[
            { title: "Node", value: (node) => node.metadata.name },
            stateColumn(stateOf),
            { title: "Message", style: "text", value: (node) => stateOf(node).detail },
          ]}
        />
      )}
    </Section>
  );
}

/** The API names the object and its fields, which this page does not show. */
function inTermsOfKeys(error: ApiError): never {
  const lines = (error.code === 422 ? (error.details.causes ?? []) : []).map(({ field, message }) =>
    join(": ", field?.replace(/^spec\.config\./, ""), message),
  );
  throw lines.length ? new ApiError(error.code, lines.join("\n")) : error;
}

const MAX_ATTEMPTS = 5;

/** The status changes throughout a rollout. Only another spec is a conflict for the user. */
async function replaceSpec(stored: Configuration, spec: object, dryRun?: string): Promise<Response> {
  const path = pathOf(configurations, stored.metadata);
  let { metadata } = stored;
  for (let attempt = 1; ; attempt++) {
    try {
      return await request(path, { method: "PUT", query: { dryRun }, body: { metadata, spec } });
    } catch (error) {
      if (toApiError(error).code !== 409 || attempt === MAX_ATTEMPTS) throw error;
      ({ metadata } = await requestJson<Configuration>(path));
      if (metadata.uid !== stored.metadata.uid || metadata.generation !== stored.metadata.generation)
        throw error;
    }
  }
}

interface FormProps {
  keys: Key[];
  /** "" for all nodes. */
  nodeName: string;
  nodes: NodeMachine[];
  stored?: Configuration;
}

function SettingsForm({ keys, nodeName, nodes, stored }: FormProps): VNode {
  const [filter, setFilter] = useState("");
  const [edits, setEdits] = useState<Record<string, string>>({});
  /** What each edited field had when its editing began. */
  const [bases, setBases] = useState<Record<string, string>>({});
  /** The API's warnings, once these edits have passed a dry run on that generation. */
  const [passed, setPassed] = useState<{ generation?: number; warnings: string[] }>();
  const generation = stored?.metadata.generation;
  const checked = passed?.generation === generation ? passed?.warnings : undefined;
  const [applied, setApplied] = useState<string[]>();
  /** An error is about these edits. */
  const [sent, setSent] = useState(edits);
  const task = useTask();
  const writable = useRights()([right(stored ? "update" : "create", configurations, stored?.metadata)]);
  const changed = Object.keys(edits);
  const storedText = (key: Key): string => toText(key, valueAt(stored?.spec.config, key.key));
  const edit = (key: Key, text: string): void => {
    const { [key.key]: _, ...others } = edits;
    setEdits(text === storedText(key) ? others : { ...others, [key.key]: text });
    if (!(key.key in edits)) setBases({ ...bases, [key.key]: storedText(key) });
    setPassed(undefined);
    setApplied(undefined);
  };
  const send = async (dryRun?: string): Promise<string[]> => {
    setSent(edits);
    const spec = {
      ...stored?.spec,
      nodeName: nodeName || undefined,
      config: applyEdits(stored?.spec.config, keys, edits),
    };
    const metadata = { name: nodeName ? `node-${nodeName}` : "all-nodes" };
    const response = stored
      ? replaceSpec(stored, spec, dryRun)
      : request(pathOf(configurations), { method: "POST", query: { dryRun }, body: { metadata, spec } });
    return warningsOf(await response.catch(inTermsOfKeys));
  };
  const apply = async (): Promise<void> => {
    setApplied(await send());
    setEdits({});
    setPassed(undefined);
    scrollTo(0, 0);
  };
  const overwritten = keys
    .filter((key) => key.key in edits && ![bases[key.key], edits[key.key]].includes(storedText(key)))
    .map(
      (key) =>
        `Someone else has changed ${key.key} meanwhile. Apply would replace:\n${storedText(key) || "(not set)"}`,
    );
  const current = Map.groupBy(
    nodes.flatMap(({ status }) => status?.configuration?.effective ?? []),
    ({ key }) => key,
  );
  const words = filter.toLowerCase().split(/\s+/);
  const shown = keys.filter(({ key, description, parts = [], clusterWide }) => {
    const text = join(" ", key, description, ...parts.flatMap(Object.values)).toLowerCase();
    return !(clusterWide && nodeName) && words.every((word) => text.includes(word));
  });
  const sections = Map.groupBy(shown, ({ key }) => (key.includes(".") ? key.split(".")[0] : "general"));
  return (
    <>
      <Warnings texts={applied} />
      {stored && <Rollout of={stored} nodes={nodes} />}
      <input
        type="search"
        aria-label="Filter keys"
        placeholder="Filter"
        value={filter}
        onInput={(event) => setFilter(event.currentTarget.value)}
      />
      <div class="stack">
        {[...sections].map(([section, some]) => {
          const set = some.filter(storedText).length;
          return (
            <details key={section} class="card" open={Boolean(filter)}>
              <summary>
                <strong>{section}</strong>{" "}
                <span class="muted">{join(", ", count(some.length, "key"), set && `${set} set here`)}</span>
              </summary>
              {some.map((key) => (
                <Field
                  key={key.key}
                  of={key}
                  text={edits[key.key] ?? storedText(key)}
                  changed={key.key in edits}
                  current={current.get(key.key) ?? []}
                  disabled={!writable || task.busy}
                  onChange={(text) => edit(key, text)}
                />
              ))}
            </details>
          );
        })}
        {!shown.length && <p class="muted">No matching keys.</p>}
      </div>
      {changed.length > 0 && (
        <div class="card stack changes">
          <p>Changed: {changed.join(", ")}</p>
          {checked && (
            <Notice severity="ok">
              The dry run passed. Each node in turn tries the change, and reverts it if it fails. A restart is
              that of a process, and a reboot that of the machine.
            </Notice>
          )}
          <Warnings texts={task.busy ? [] : overwritten} />
          <Warnings texts={checked} />
          <Failure error={sent === edits ? task.error : undefined} />
          <div class="controls">
            <button
              type="button"
              class={checked ? undefined : "primary"}
              aria-disabled={task.busy}
              onClick={() => task.run(async () => setPassed({ generation, warnings: await send("All") }))}
            >
              Dry run
            </button>
            {checked && (
              <button type="button" class="primary" aria-disabled={task.busy} onClick={() => task.run(apply)}>
                Apply
              </button>
            )}
            <button type="button" onClick={() => setEdits({})}>
              Discard
            </button>
          </div>
        </div>
      )}
    </>
  );
}

export default function Settings(): VNode {
  const [nodeName, setNodeName] = useState("");
  const keys = useLoad("", (signal) => requestJson<Key[]>("/configuration-keys", { signal }));
  const all = useWatch(configurations);
  const nodes = useWatch(machines).items;
  const names = nodes.map(({ metadata }) => metadata.name).sort();
  return (
    <Page
      title="Settings"
      actions={
        <Select label="For" value={nodeName} options={[["", "All nodes"], ...names]} onChange={setNodeName} />
      }
    >
      <p class="muted">
        These are the keys of keelson.yaml that can change on a running node. An empty field leaves the value
        to that file, to other{" "}
        <ObjectLink to={{ ...configurations, name: "" }}>NodeConfigurations</ObjectLink>, or to the default.
      </p>
      <Placeholder source={keys.data ? all : keys} />
      {keys.data && !all.loading && (!all.error || all.error.transient) && (
        <SettingsForm
          key={nodeName}
          keys={keys.data}
          nodeName={nodeName}
          nodes={nodes.filter(({ metadata }) => !nodeName || metadata.name === nodeName)}
          stored={winnerFor(nodeName, all.items)}
        />
      )}
    </Page>
  );
}
