// Like `kubectl drain --ignore-daemonsets --delete-emptydir-data --force`.
import { controllerOf } from "../model/state";
import { request, requestJson, sleep, toApiError } from "./client";
import { keyOf } from "./informer";
import { nodes, pathOf, pods } from "./resources";
import type { Pod } from "./types";

const RETRY_MS = 2000;

export function setCordoned(name: string, unschedulable: boolean): Promise<Response> {
  return request(pathOf(nodes, { name }), { method: "PATCH", body: { spec: { unschedulable } } });
}

export async function podsToEvict(node: string, signal: AbortSignal): Promise<Pod[]> {
  const { items } = await requestJson<{ items: Pod[] }>(pathOf(pods), {
    query: { fieldSelector: `spec.nodeName=${node}` },
    signal,
  });
  return items.filter(
    (pod) =>
      controllerOf(pod)?.kind !== "DaemonSet" && !pod.metadata.annotations?.["kubernetes.io/config.mirror"],
  );
}

/** Returns what the pod is waiting for. */
async function evict({ metadata }: Pod, signal: AbortSignal): Promise<string> {
  const { name, namespace, uid, deletionTimestamp } = metadata;
  const body = {
    apiVersion: "policy/v1",
    kind: "Eviction",
    metadata: { name, namespace },
    deleteOptions: { preconditions: { uid } },
  };
  try {
    if (!deletionTimestamp)
      await request(`${pathOf(pods, metadata)}/eviction`, { method: "POST", body, signal });
  } catch (thrown) {
    const error = toApiError(thrown);
    if (error.transient) return error.message;
    if (error.code !== 404 && error.code !== 409) throw error;
  }
  return "terminating";
}

/** Returns when the pods are gone. `report` gets a line for each that is not yet. */
export async function drain(
  node: string,
  signal: AbortSignal,
  report: (waiting: string[]) => void,
): Promise<void> {
  await setCordoned(node, true);
  let remaining = await podsToEvict(node, signal);
  // Pods that tolerate the cordon come back, and evicting those again would never end.
  const original = new Set(remaining.map(({ metadata }) => metadata.uid));
  while (remaining.length) {
    report(await Promise.all(remaining.map(async (pod) => `${keyOf(pod)}: ${await evict(pod, signal)}`)));
    await sleep(RETRY_MS);
    remaining = (await podsToEvict(node, signal)).filter(({ metadata }) => original.has(metadata.uid));
  }
  report([]);
}
