// Creates objects from typed, pasted or uploaded YAML.
import "./pages"; // see components/lazy.tsx
import type { VNode } from "preact";
import { useRef } from "preact/hooks";
import { token } from "../api/client";
import { createAll, type Outcome } from "../api/create";
import { useTask } from "../api/hooks";
import { Failure, ObjectLink, Page } from "../components/basics";
import { stateColumn, Table } from "../components/table";
import { YamlEditor } from "../components/yaml-editor";
import { parseManifests } from "../model/document";
import { formatBytes, join } from "../model/format";
import { Store, useStore } from "../store";

const MAX_FILE_BYTES = 16 << 20;
const ENCODING_BY_BOM: Record<string, string> = { "255,254": "utf-16le", "254,255": "utf-16be" };

// These survive a look at another page.
const draft = new Store("");
const outcomes = new Store<Outcome[]>([]);
token.subscribe(() => {
  draft.set("");
  outcomes.set([]);
});
addEventListener("beforeunload", (event) => draft.value.trim() && event.preventDefault());

/** File.text() would replace invalid bytes, and so change values unnoticed. */
async function readText(file: File): Promise<string> {
  const bytes = new Uint8Array(await file.arrayBuffer());
  const encoding = ENCODING_BY_BOM[bytes.subarray(0, 2).join()] ?? "utf-8";
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    throw new Error(`${file.name} is not text in UTF-8 or UTF-16.`);
  }
}

async function append(files: File[]): Promise<void> {
  const large = files.find(({ size }) => size > MAX_FILE_BYTES);
  if (large) throw new Error(`${large.name} is larger than ${formatBytes(MAX_FILE_BYTES)}. Use kubectl.`);
  const texts = [draft.value, ...(await Promise.all(files.map(readText)))];
  draft.set(
    texts
      .filter((text) => text.trim())
      .map((text) => (text.endsWith("\n") ? text : `${text}\n`))
      .join("---\n"),
  );
}

async function submit(namespace: string, dryRun: boolean, signal: AbortSignal): Promise<void> {
  const manifests = parseManifests(draft.value);
  const complete = (): boolean => outcomes.value.every(({ sent }) => sent);
  const before = complete() ? [] : outcomes.value;
  const bearer = token.value;
  outcomes.set([]);
  for await (const outcome of createAll(manifests, namespace, dryRun, before, signal)) {
    if (token.value !== bearer) return;
    const interrupted = signal.aborted && outcome.severity === "error";
    outcomes.set([
      ...outcomes.value,
      interrupted ? { ...outcome, detail: "Interrupted when you left this page." } : outcome,
    ]);
  }
  if (!dryRun && complete()) draft.set("");
}

function objectText({ object }: Outcome): string {
  return join(" ", object.kind, join("/", object.namespace, object.name));
}

export default function Create({ namespace: selected }: { namespace: string }): VNode {
  const namespace = selected || "default";
  const [text, rows] = [useStore(draft), useStore(outcomes)];
  const picker = useRef<HTMLInputElement>(null);
  const task = useTask();
  return (
    <Page
      title="Create"
      actions={
        <button type="button" onClick={() => picker.current?.click()}>
          Add files
        </button>
      }
    >
      <input
        ref={picker}
        type="file"
        multiple
        hidden
        aria-label="Files"
        onChange={({ currentTarget: input }) => {
          void task.run(() => append([...(input.files ?? [])]));
          input.value = "";
        }}
      />
      <p class="muted">
        Paste YAML or JSON. Objects that name no namespace go into <strong>{namespace}</strong>.
      </p>
      <YamlEditor text={text} readOnly={task.busy} onChange={(next) => draft.set(next)} />
      <Failure error={task.error} />
      <div class="controls">
        <button
          type="button"
          class="primary"
          aria-disabled={task.busy}
          onClick={() => task.run((signal) => submit(namespace, false, signal))}
        >
          Create objects
        </button>
        <button
          type="button"
          aria-disabled={task.busy}
          onClick={() => task.run((signal) => submit(namespace, true, signal))}
        >
          Dry run
        </button>
      </div>
      {rows.length > 0 && !task.error && (
        <Table<Outcome>
          noun="results"
          rows={rows.toSorted((a, b) => Number(b.severity === "error") - Number(a.severity === "error"))}
          columns={[
            {
              title: "Object",
              style: "text",
              value: objectText,
              render: (row) =>
                row.sent ? <ObjectLink to={row.object}>{objectText(row)}</ObjectLink> : objectText(row),
            },
            stateColumn((row) => row, "Result"),
            { title: "Message", style: "text", value: ({ detail }) => detail },
          ]}
        />
      )}
    </Page>
  );
}
