// The deleted volumes that nodes keep, as core/kube/volume/deleted_volumes.h describes them.
import { request, requestJson, toApiError } from "./client";
import { NODE_LABEL, repair } from "./repair";
import { replicatedPath } from "./replicated-volumes";
import { claims, pathOf, volumes } from "./resources";
import type { Claim, KubeNode } from "./types";

export const DELETED_SUFFIX = "+deleted";
const PROVISIONER = "machine.keelson.dev/local";
const HOSTNAME = "kubernetes.io/hostname";

export interface DeletedVolume {
  node: KubeNode;
  /** Of the PersistentVolume, as is the path. */
  name: string;
  path: string;
  namespace?: string;
  claim?: string;
  storageClassName?: string;
  accessModes?: string[];
  capacity?: string;
  deleted?: string;
  encrypted?: boolean;
  replicated?: boolean;
  hasMetadata?: boolean;
}

interface KeptMetadata {
  labels?: Record<string, string>;
  annotations?: Record<string, string>;
}

function annotation<T>({ metadata }: KubeNode, name: string): [string, T][] {
  try {
    return Object.entries(JSON.parse(metadata.annotations?.[`machine.keelson.dev/${name}`] ?? "{}"));
  } catch {
    return [];
  }
}

export function deletedVolumesOf(node: KubeNode): DeletedVolume[] {
  return annotation<object>(node, "deleted-volumes").map(([path, record]) => ({
    ...record,
    node,
    path,
    name: path.slice(path.lastIndexOf("/") + 1),
  }));
}

/** See core/kube/volume/claim_metadata.h. */
async function keptMetadata({ node, path, hasMetadata }: DeletedVolume): Promise<KeptMetadata> {
  if (!hasMetadata) return {};
  const query = { path: `${path}${DELETED_SUFFIX}.json` };
  const record: { metadata?: KeptMetadata } = await (
    await repair(node.metadata.name, "readfiles", { query })
  ).json();
  return { labels: record.metadata?.labels, annotations: record.metadata?.annotations };
}

/** The claim comes first, so that this can be repeated after any failure. */
export async function undelete(
  volume: DeletedVolume,
  claim: { namespace: string; name: string },
  storage: string,
): Promise<void> {
  const { node, name, path, encrypted, storageClassName = "", accessModes = ["ReadWriteOnce"] } = volume;
  const common = { storageClassName, accessModes };
  await request(pathOf(claims, { namespace: claim.namespace }), {
    method: "POST",
    body: {
      metadata: { ...(await keptMetadata(volume)), ...claim },
      spec: { ...common, volumeName: name, resources: { requests: { storage } } },
    },
  }).catch(async (error) => {
    if (toApiError(error).code !== 409) throw error;
    if ((await requestJson<Claim>(pathOf(claims, claim))).spec.volumeName !== name)
      throw new Error(`The claim ${claim.name} exists. Delete it, or choose another name.`);
  });
  const host = node.metadata.labels?.[HOSTNAME];
  const term = host
    ? { matchExpressions: [{ key: HOSTNAME, operator: "In", values: [host] }] }
    : { matchFields: [{ key: "metadata.name", operator: "In", values: [node.metadata.name] }] };
  const disk = annotation<{ path?: string } | null>(node, "data-disks").find(
    ([, one]) => one?.path && path.startsWith(`${one.path}/`),
  );
  const metadata = {
    name,
    labels: { [NODE_LABEL]: node.metadata.name, "machine.keelson.dev/data-disk": disk?.[0] },
    finalizers: [PROVISIONER],
    annotations: {
      "pv.kubernetes.io/provisioned-by": PROVISIONER,
      "machine.keelson.dev/made": "true",
      "machine.keelson.dev/keep-deleted": "true",
      "machine.keelson.dev/encrypted": encrypted ? "true" : undefined,
      "machine.keelson.dev/replicated": volume.replicated ? "true" : undefined,
    },
  };
  const directory = node.metadata.annotations?.["machine.keelson.dev/volumes"] ?? "";
  const spec = {
    ...common,
    capacity: { storage },
    persistentVolumeReclaimPolicy: "Delete",
    local: { path: volume.replicated ? replicatedPath(name, directory) : path },
    claimRef: { apiVersion: "v1", kind: claims.kind, ...claim },
    nodeAffinity: { required: { nodeSelectorTerms: [term] } },
  };
  await request(pathOf(volumes), { method: "POST", body: { metadata, spec } });
}
