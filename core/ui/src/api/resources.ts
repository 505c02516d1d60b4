// API resources and their paths: those that have views, and all others from discovery.
import { requestJson } from "./client";
import type * as machine from "./machine-types";
import type * as k8s from "./types";

export interface Resource<T = k8s.KubeObject> {
  apiVersion: string;
  kind: string;
  plural: string;
  namespaced: boolean;
  /** From discovery. */
  verbs?: string[];
  shortNames?: string[];
  /** Never set: it only carries the type of the objects. */
  type?: T;
}

/** What a tab or an action is about. */
export interface Subject<T = k8s.KubeObject> {
  resource: Resource;
  object: T;
}

export const MACHINE = "machine.keelson.dev/v1alpha1";

function namespaced<T>(apiVersion: string, kind: string, plural = `${kind.toLowerCase()}s`): Resource<T> {
  return { apiVersion, kind, plural, namespaced: true };
}

function clusterScoped<T>(apiVersion: string, kind: string): Resource<T> {
  return { ...namespaced<T>(apiVersion, kind), namespaced: false };
}

export const pods = namespaced<k8s.Pod>("v1", "Pod");
export const podMetrics = namespaced<k8s.KubeObject>("metrics.k8s.io/v1beta1", "PodMetrics", "pods");
export const events = namespaced<k8s.KubeEvent>("v1", "Event");
export const configMaps = namespaced<k8s.KubeObject>("v1", "ConfigMap");
export const secrets = namespaced<k8s.KubeObject>("v1", "Secret");
export const services = namespaced<k8s.Service>("v1", "Service");
export const claims = namespaced<k8s.Claim>("v1", "PersistentVolumeClaim");
export const deployments = namespaced<k8s.Workload>("apps/v1", "Deployment");
export const replicaSets = namespaced<k8s.Workload>("apps/v1", "ReplicaSet");
export const statefulSets = namespaced<k8s.Workload>("apps/v1", "StatefulSet");
export const daemonSets = namespaced<k8s.Workload>("apps/v1", "DaemonSet");
export const jobs = namespaced<k8s.Workload>("batch/v1", "Job");
export const cronJobs = namespaced<k8s.Workload>("batch/v1", "CronJob");
export const ingresses = namespaced<k8s.Ingress>("networking.k8s.io/v1", "Ingress", "ingresses");
export const endpointSlices = namespaced<k8s.EndpointSlice>("discovery.k8s.io/v1", "EndpointSlice");
export const namespaceUsages = namespaced<machine.Usage>(MACHINE, "NamespaceUsage");
export const volumeRestores = namespaced<machine.VolumeRestore>(MACHINE, "VolumeRestore");
export const namespaces = clusterScoped<k8s.KubeObject>("v1", "Namespace");
export const nodes = clusterScoped<k8s.KubeNode>("v1", "Node");
export const volumes = clusterScoped<k8s.Volume>("v1", "PersistentVolume");
export const backups = clusterScoped<machine.Backup>(MACHINE, "Backup");
export const volumeJobs = clusterScoped<machine.VolumeJob>(MACHINE, "VolumeJob");
export const machines = clusterScoped<machine.NodeMachine>(MACHINE, "NodeMachine");
export const clusterShutdowns = clusterScoped<k8s.KubeObject>(MACHINE, "ClusterShutdown");
export const configurations = clusterScoped<machine.Configuration>(MACHINE, "NodeConfiguration");
export const members = clusterScoped<machine.Member>(MACHINE, "Member");
export const notifiers = clusterScoped<machine.Notifier>(MACHINE, "Notifier");
export const upgrades = clusterScoped<machine.Upgrade>(MACHINE, "Upgrade");
export const clientCertificates = clusterScoped<machine.ClientCertificate>(MACHINE, "ClientCertificate");
export const nodeUsages = clusterScoped<machine.Usage>(MACHINE, "NodeUsage");
export const costs = clusterScoped<machine.Cost>(MACHINE, "Cost");

/** Without a name, the path of the list; without a namespace, of all namespaces. */
export function pathOf(
  resource: Resource,
  { namespace, name }: { namespace?: string; name?: string } = {},
): string {
  const root = `/${resource.apiVersion === "v1" ? "api" : "apis"}/${resource.apiVersion}`;
  const scope = resource.namespaced && namespace ? `/namespaces/${encodeURIComponent(namespace)}` : "";
  return `${root}${scope}/${resource.plural}${name ? `/${encodeURIComponent(name)}` : ""}`;
}

interface DiscoveredGroup {
  metadata?: { name?: string };
  versions?: {
    version: string;
    freshness?: string;
    resources?: {
      resource: string;
      responseKind?: { kind: string };
      scope: string;
      verbs: string[];
      shortNames?: string[];
    }[];
  }[];
}

export interface Discovery {
  /** By "GROUP/KIND", each in its preferred version. */
  resources: Map<string, Resource>;
  /** Group versions whose aggregated API server does not respond. */
  unavailable: string[];
}

export async function discover(signal: AbortSignal): Promise<Discovery> {
  const accept = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList";
  const lists = await Promise.all(
    ["/api", "/apis"].map((path) => requestJson<{ items: DiscoveredGroup[] }>(path, { accept, signal })),
  );
  const found: Discovery = { resources: new Map(), unavailable: [] };
  for (const { metadata, versions = [] } of lists.flatMap((list) => list.items)) {
    const group = metadata?.name ?? "";
    for (const { version, freshness, resources = [] } of versions) {
      const apiVersion = group ? `${group}/${version}` : version;
      if (freshness === "Stale") found.unavailable.push(apiVersion);
      for (const { resource: plural, responseKind, scope, verbs, shortNames } of resources) {
        const kind = responseKind?.kind;
        if (
          kind &&
          verbs.includes("list") &&
          verbs.includes("get") &&
          !found.resources.has(`${group}/${kind}`)
        )
          found.resources.set(`${group}/${kind}`, {
            apiVersion,
            kind,
            plural,
            verbs,
            shortNames,
            namespaced: scope === "Namespaced",
          });
      }
    }
  }
  return found;
}
