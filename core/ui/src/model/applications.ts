// Reduces the problems of pods, claims, workloads and Ingresses to one for each application.
import type { KubeObject, Labels, Pod, Reference, Workload } from "../api/types";
import { referenceTo } from "../router";
import { join } from "./format";
import type { Problem } from "./problems";
import type { Route } from "./routes";
import { claimsOf, controllerOf, podState } from "./state";

export function describeObject({ kind, namespace, name }: Reference): string {
  return name ? `${kind} ${join("/", namespace, name)}` : `${kind}s`;
}

/** The topmost controller. A Deployment is known by its ReplicaSet's name, which saves listing those. */
function applicationOf(object: KubeObject, byName: Map<string, KubeObject>): Reference {
  const { namespace, labels } = object.metadata;
  const owner = controllerOf(object);
  if (!owner || owner.kind === "Node") return referenceTo(object);
  const suffix = `-${labels?.["pod-template-hash"]}`;
  if (owner.kind === "ReplicaSet" && owner.name.endsWith(suffix))
    return { ...owner, namespace, kind: "Deployment", name: owner.name.slice(0, -suffix.length) };
  const job = object.kind === "Pod" && byName.get(describeObject({ ...owner, namespace }));
  return job && job.kind === "Job" ? applicationOf(job, byName) : { ...owner, namespace };
}

/** Lower is nearer to the root: the claim stops the pod, and the pod stops its workload. */
function distance({ object: { kind }, severity, label }: Problem): number {
  if (kind === "PersistentVolumeClaim") return 0;
  if (kind === "Pod" && severity === "error") return 1;
  if (label === "Cannot create pods") return 2;
  return kind === "Pod" ? 3 : 4;
}

function selects(selector: Labels | undefined, labels: Labels = {}): boolean {
  return !!selector && Object.entries(selector).every(([key, value]) => labels[key] === value);
}

/** Problems of other kinds stay as they are. An Ingress has its own only for what no application's explains. */
export function byApplication(
  problems: Problem[],
  pods: Pod[],
  workloads: Workload[],
  routes: Route[],
): Problem[] {
  const byName = new Map([...pods, ...workloads].map((one) => [describeObject(referenceTo(one)), one]));
  const isStuckClaim = ({ object, label }: Problem): boolean =>
    object.kind === "PersistentVolumeClaim" && /^(Pending|Lost)$/.test(label);
  const stuckClaims = new Map(problems.filter(isStuckClaim).map((one) => [describeObject(one.object), one]));
  const others = new Set(problems);
  const applications = new Map<string, { object: Reference; causes: Problem[]; ingresses: Set<string> }>();
  const add = (object: Reference, cause: Problem): void => {
    const application = applications.get(describeObject(object)) ?? {
      object,
      causes: [],
      ingresses: new Set(),
    };
    applications.set(describeObject(object), application);
    application.causes.push(cause);
    others.delete(cause);
  };
  for (const problem of problems) {
    const { kind, namespace, name } = problem.object;
    if (name && /^(Deployment|StatefulSet|DaemonSet|(Cron)?Job)$/.test(kind)) add(problem.object, problem);
    const pod = kind === "Pod" && (byName.get(describeObject(problem.object)) as Pod | undefined);
    if (!pod) continue;
    add(applicationOf(pod, byName), problem);
    for (const claim of claimsOf(pod)) {
      const stuck = stuckClaims.get(
        describeObject({ kind: "PersistentVolumeClaim", namespace, name: claim }),
      );
      if (stuck) add(applicationOf(pod, byName), stuck);
    }
  }
  // A Job only says that it has given up. Its last pod says why.
  const failed = pods.filter(({ status }) => status?.phase === "Failed");
  const time = ({ metadata }: Pod): string => metadata.creationTimestamp ?? "";
  for (const pod of failed.sort((a, b) => time(b).localeCompare(time(a)))) {
    const object = applicationOf(pod, byName);
    if (object.kind.endsWith("Job") && applications.has(describeObject(object)))
      add(object, { ...podState(pod), object: referenceTo(pod) });
  }
  const ingresses = new Map<string, Problem>();
  for (const { ingress, service, pods: backend, namespace } of routes) {
    const cause = service.broken ?? backend?.broken ?? ingress?.broken;
    if (!cause || !ingress?.object) continue;
    const behind = [...applications].find(([key, { object }]) => {
      const { metadata, spec } = (byName.get(key) ?? {}) as Partial<Workload>;
      return (
        object.namespace === namespace &&
        selects(backend?.selector, (spec?.template?.metadata ?? metadata)?.labels)
      );
    })?.[1];
    if (behind && backend?.broken) behind.ingresses.add(ingress.object.name);
    else {
      const key = describeObject(ingress.object);
      const detail = join(" ", ingresses.get(key)?.detail, `${ingress.title} → ${service.title}: ${cause}`);
      ingresses.set(key, { label: "Broken route", severity: "error", detail, object: ingress.object });
    }
  }
  const rows = [...applications.values()].map(({ object, causes, ingresses }): Problem => {
    const root = causes.reduce((best, one) => (distance(one) < distance(best) ? one : best));
    const source = describeObject(root.object);
    return {
      ...root,
      object,
      cause: root.object,
      severity:
        ingresses.size || causes.some(({ severity }) => severity === "error") ? "error" : root.severity,
      detail: join(
        " ",
        source !== describeObject(object) && `${source}:`,
        root.detail,
        ingresses.size && `(Breaks the Ingress ${[...ingresses].join(", ")}.)`,
      ),
    };
  });
  const { error = [], ...notes } = Object.groupBy(others, ({ severity }) => severity);
  return [...error, ...rows, ...ingresses.values(), ...Object.values(notes).flat()];
}
