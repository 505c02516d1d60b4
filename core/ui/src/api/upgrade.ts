// Starts an upgrade, as `keelson upgrade start` does: each node has its file before the Upgrade exists.
import { formatBytes, HOUR_MS, nameSuffix } from "../model/format";
import { readRelease } from "../model/release-file";
import { now, request, requestJson, toApiError, warningsOf } from "./client";
import type { Upgrade } from "./machine-types";
import { machines, nodes, pathOf, type Resource, upgrades } from "./resources";

export interface UpgradePlan {
  body: { metadata: { name: string }; spec: Upgrade["spec"] };
  /** The appliances that run another version. */
  targets: { name: string; file?: File }[];
  warnings: string[];
}

async function list<T>(resource: Resource<T> & Resource, signal: AbortSignal): Promise<T[]> {
  return (await requestJson<{ items: T[] }>(pathOf(resource), { signal })).items;
}

/** Changes nothing. With files, the version is theirs. */
export async function planUpgrade(
  files: File[],
  spec: Upgrade["spec"],
  signal: AbortSignal,
): Promise<UpgradePlan> {
  const releases = await Promise.all(files.map(readRelease));
  const { version } = releases[0] ?? spec;
  const other = releases.find((release) => release.version !== version);
  if (other) throw new Error(`${other.file.name} is release ${other.version}, not ${version}.`);
  const running = (await list(upgrades, signal)).find(
    ({ status }) => status?.phase !== "Succeeded" && status?.phase !== "Failed",
  );
  if (running)
    throw new Error(`The Upgrade ${running.metadata.name} has not ended. Wait for it, or delete it.`);
  const architectures = new Map(
    (await list(nodes, signal)).map(({ metadata, status }) => [
      metadata.name,
      status?.nodeInfo?.architecture,
    ]),
  );
  const appliances = (await list(machines, signal)).filter(
    ({ metadata, status }) => status?.appliance && architectures.has(metadata.name),
  );
  if (!appliances.length)
    throw new Error("No node is an appliance. On Linux hosts, install the new package.");
  const targets = appliances
    .filter(({ status }) => status?.version !== version)
    .map(({ metadata: { name } }) => {
      const architecture = architectures.get(name) ?? "";
      const fitting = releases.filter((release) => release.architectures.includes(architecture));
      if (releases.length && fitting.length !== 1)
        throw new Error(`${name} needs exactly one file for the architecture ${architecture}.`);
      return { name, file: fitting[0]?.file };
    });
  if (!targets.length) throw new Error(`All appliances already run ${version}.`);
  const body = { metadata: { name: `upgrade-${nameSuffix(now())}` }, spec: { ...spec, version } };
  const response = await request(pathOf(upgrades), {
    method: "POST",
    query: { dryRun: "All" },
    body,
    signal,
  });
  return { body, targets, warnings: warningsOf(response) };
}

export async function startUpgrade(
  { body, targets }: UpgradePlan,
  onProgress: (text: string) => void,
  signal: AbortSignal,
): Promise<void> {
  for (const [index, { name, file }] of targets.entries()) {
    if (!file) continue;
    onProgress(`Uploading ${formatBytes(file.size)} to ${name} (${index + 1} of ${targets.length})…`);
    await request(`${pathOf(nodes, { name })}/proxy/releases`, {
      method: "POST",
      body: file,
      signal,
      timeoutMs: HOUR_MS,
    }).catch((error) => {
      throw new Error(`The upgrade was not started. Cannot upload to ${name}: ${toApiError(error).message}`);
    });
  }
  await request(pathOf(upgrades), { method: "POST", body, signal });
}
