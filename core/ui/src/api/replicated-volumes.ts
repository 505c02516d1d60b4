// ReplicatedVolumes, as core/kube/volume/replicated.h describes them. The overview does not load this.
import { request } from "./client";
import { pathOf, type Resource } from "./resources";
import type { KubeObject } from "./types";

export interface CopyStatus {
  node: string;
  state?: string;
  /** It is current, and needs no promotion. */
  candidate?: boolean;
  deviceBytes?: number;
  outOfSyncBytes?: number;
  message?: string;
}

interface ReplicatedStatus {
  phase: string;
  message: string;
  epoch: number;
  primary: string;
  copies: CopyStatus[];
}

export interface ReplicatedVolume extends KubeObject<ReplicatedStatus> {
  spec: { claim?: { namespace: string; name: string }; copies?: { node: string }[] };
}

export const replicatedVolumes: Resource<ReplicatedVolume> = {
  apiVersion: "machine.keelson.dev/v1alpha1",
  kind: "ReplicatedVolume",
  plural: "replicatedvolumes",
  namespaced: false,
};

/** One without a state has not been reported in this epoch. */
export function copiesOf({ spec, status }: ReplicatedVolume): CopyStatus[] {
  return (spec.copies ?? []).map(({ node }) => status?.copies?.find((one) => one.node === node) ?? { node });
}

/** Fails if the record has changed. */
export function promote({ metadata, status }: ReplicatedVolume, node: string): Promise<Response> {
  return request(pathOf(replicatedVolumes, metadata), {
    method: "PATCH",
    body: {
      metadata: { resourceVersion: metadata.resourceVersion },
      spec: { promote: { node, epoch: status?.epoch ?? 0 } },
    },
  });
}

/** Where the primary has the files, given its node's directory of volumes. */
export function replicatedPath(name: string, directory: string): string {
  const data = directory.slice(0, directory.lastIndexOf("/"));
  return `${data}/replicated/${name}/keelson-${name.replace(/^pvc-/, "")}/${name}`;
}
