// Restores a namespace. The server decides (core/controlplane/api/machine/namespace_restore.h), and this sends
// the requests that it names, as the user.
import { type BackupFile, batchesOf } from "../model/backup-file";
import { type Query, type RequestOptions, request, requestJson, sleep, warningsOf } from "./client";

const PATH = "/namespace-restore";
const NAMESPACE_PREFIX = "/core/namespaces/";
const decoder = new TextDecoder();

export interface Choices {
  namespace: string;
  /** The Backup that has the data of volumes, or "". */
  volumesFrom: string;
  overwrite: boolean;
  emptyVolumes: boolean;
}

export interface Line {
  outcome: string;
  type: string;
  name: string;
  note: string;
}

interface Step {
  lines: Line[];
  request?: { method: RequestOptions["method"]; path: string; body?: string };
  waitMs?: number;
  done?: boolean;
  failure?: string;
}

export async function namespacesOf(file: BackupFile): Promise<string[]> {
  const names: string[] = [];
  for await (const [bytes] of file.values()) {
    const key = decoder.decode(bytes);
    if (key.startsWith(NAMESPACE_PREFIX)) names.push(key.slice(NAMESPACE_PREFIX.length));
  }
  return names;
}

/** The server would ignore those of other namespaces. A key is /GROUP/RESOURCE[/NAMESPACE]/NAME. */
async function* valuesFor(file: BackupFile, namespace: string): ReturnType<BackupFile["values"]> {
  for await (const record of file.values()) {
    const parts = decoder.decode(record[0]).split("/");
    if (parts.length === 4 || parts[3] === namespace) yield record;
  }
}

/** Throws if it stops early. Objects that fail are only lines. */
export async function restoreNamespace(
  file: BackupFile,
  choices: Choices & { dryRun: boolean },
  signal: AbortSignal,
  on: { lines(lines: Line[]): void; warnings(texts: string[]): void },
): Promise<void> {
  const send = <T>(query: Query, body?: Blob): Promise<T> =>
    requestJson(PATH, { method: "POST", query, body, signal });
  const { origin } = file;
  const time = origin?.backup && origin.backup === choices.volumesFrom ? origin.time : file.time;
  const { id } = await send<{ id: string }>({
    step: "begin",
    time,
    clusterID: origin?.clusterID,
    ...choices,
  });
  let step: Step = { lines: [] };
  try {
    for await (const { body } of batchesOf(valuesFor(file, choices.namespace)))
      await send({ step: "values", id }, body);
    while (!step.done) {
      const { path, ...options } = step.request ?? {};
      const response = path ? await request(path, { ...options, anyStatus: true, signal }) : undefined;
      if (response) on.warnings(warningsOf(response));
      if (step.waitMs) await sleep(step.waitMs);
      step = await send({ step: "next", id, status: response?.status }, await response?.blob());
      if (step.lines.length) on.lines(step.lines);
    }
  } finally {
    // If this fails, the server forgets it in five minutes.
    if (!step.done) request(PATH, { method: "POST", query: { step: "abort", id } }).catch(() => undefined);
  }
  if (step.failure) throw new Error(step.failure);
}
