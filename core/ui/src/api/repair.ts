// The subresources of a NodeMachine that reach its files.

import { HOUR_MS } from "../model/format";
import { ApiError, type RequestOptions, request, requestJson, sleep } from "./client";
import { claims, machines, pathOf, volumes } from "./resources";
import { type Right, right } from "./rights";
import type { Claim, Volume } from "./types";

export const NODE_LABEL = "machine.keelson.dev/node";
export const SELECTED_NODE = "volume.kubernetes.io/selected-node";
const BIND_POLLS = 120;
const TRAILER_BYTES = 512;

/** A directory of a node. */
export interface Place {
  node: string;
  path: string;
}

/** Without a node, on all of them. */
export function repairRight(action: string, name?: string): Right {
  return right("create", machines, { name }, action);
}

export function repair(node: string, action: string, options: RequestOptions): Promise<Response> {
  return request(`${pathOf(machines, { name: node })}/${action}`, {
    method: "POST",
    timeoutMs: HOUR_MS,
    ...options,
  });
}

export async function readRows<T>(response: Response): Promise<T[]> {
  const lines = (await response.text()).split("\n").filter(Boolean);
  return lines.map((line): T => JSON.parse(line));
}

export async function findVolume(name: string | undefined, signal: AbortSignal): Promise<Place> {
  if (!name) throw new ApiError(404, "This claim has no volume yet.");
  const { metadata, spec } = await requestJson<Volume>(pathOf(volumes, { name }), { signal });
  const node = metadata.labels?.[NODE_LABEL];
  if (!node || !spec.local) throw new ApiError(400, `${name} is not a local volume of Keelson.`);
  return { node, path: spec.local.path };
}

/** Selects the node as the scheduler would for the claim's first pod. Returns the volume's name. */
export async function provision({ metadata }: Claim, node: string, signal: AbortSignal): Promise<string> {
  const path = pathOf(claims, metadata);
  const body = { metadata: { annotations: { [SELECTED_NODE]: node } } };
  await request(path, { method: "PATCH", body, signal });
  for (let polls = 0; polls < BIND_POLLS; polls++) {
    await sleep(1000);
    const claim = await requestJson<Claim>(path, { signal });
    if (claim.status?.phase === "Bound" && claim.spec.volumeName) return claim.spec.volumeName;
    if (!claim.metadata.annotations?.[SELECTED_NODE]) break;
  }
  throw new Error(`${node} has not provided a volume. The claim's events say why.`);
}

/** What the archive lacks, from the trailer that core/lib/port/volume_archive.h describes. */
export async function readTrailer(archive: Blob): Promise<{ warnings: string[]; unreadable: number }> {
  const trailer = /^keelson ([\d ]+) sha256:/.exec(await archive.slice(-TRAILER_BYTES).text());
  if (!trailer?.[1]) throw new Error("The archive was cut short. The node's log may say why.");
  const counts = trailer[1].split(" ").map(Number);
  const warnings = [
    "Files that changed while they were read",
    "Sockets and mount points that are left out",
    "Files whose hard links are stored as copies",
  ].flatMap((text, index) => (counts[index] ? [`${text}: ${counts[index]}`] : []));
  return { warnings, unreadable: counts[3] ?? 0 };
}
