// The page of one object of any kind. Some kinds add a summary, tabs and actions.

import type { FunctionComponent, VNode } from "preact";
import { useRef } from "preact/hooks";
import { VolumeSettings } from "../actions/backup-volumes";
import { BucketSettings } from "../actions/bucket";
import { RunNow, Suspend } from "../actions/cron-job";
import { Delete } from "../actions/delete";
import { Cordon, Drain, Power } from "../actions/node";
import { Promote } from "../actions/promote";
import { Export, Import } from "../actions/volume";
import { RestoreVolume } from "../actions/volume-restore";
import { DismissRestore, UndoRestore } from "../actions/volume-restore-end";
import { Pause, Restart, RollBack, Scale } from "../actions/workload";
import { useWatch } from "../api/hooks";
import { repairRight, SELECTED_NODE } from "../api/repair";
import { machines, namespaceUsages, pods, type Resource, type Subject } from "../api/resources";
import { type Right, right, useRights } from "../api/rights";
import type { Condition, KubeObject } from "../api/types";
import { Age, chips, Facts, Notice, ObjectLink, Page, Placeholder, Section } from "../components/basics";
import { lazy } from "../components/lazy";
import { Table, timeColumn } from "../components/table";
import { join, labelPairs } from "../model/format";
import { groupOf, objectHref, referenceTo } from "../router";
import { BackupSummary, ClaimSummary } from "./backup";
import { ContainerSetups } from "./container";
import { DataSummary } from "./data";
import { NodeDisk } from "./disk";
import { ObjectEvents } from "./events";
import { ClaimFiles } from "./files";
import { NodeLog, PodLog } from "./logs";
import { IngressSummary, ServiceSummary } from "./network";
import { NodeHardware, NodeSummary } from "./nodes";
import { PodSummary } from "./pod";
import { ObjectUsage as Usage } from "./recent-usage";
import { ReplicatedVolumeSummary } from "./replicated-volumes";
import Storage from "./storage";
import { UsageGraphs } from "./usage";
import { VolumeJobSummary } from "./volume-job";
import { VolumeRestoreSummary } from "./volume-restores";
import { WorkloadLog } from "./workload-log";
import { CronJobSummary, WorkloadSummary } from "./workloads";

const Editor = lazy(() => import("./editor"));
const Terminal = lazy(() => import("./terminal"));
/** Long, and for a Secret it has the data. */
const LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration";

interface KindView<T = KubeObject> {
  Summary?: FunctionComponent<Subject<T>>;
  /** Below the events. */
  Spec?: FunctionComponent<Subject<T>>;
  tabs?: Record<string, FunctionComponent<Subject<T>>>;
  actions?: FunctionComponent<Subject<T>>[];
}

/** The key in KINDS guarantees the type of the object. */
function view<T>(parts: KindView<T>): KindView {
  return parts as unknown as KindView;
}

const WORKLOAD = { Summary: WorkloadSummary, tabs: { Logs: WorkloadLog, Usage } };

const KINDS: Record<string, KindView> = {
  "/Node": view({
    Summary: NodeSummary,
    tabs: { Hardware: NodeHardware, Storage, Disk: NodeDisk, Logs: NodeLog },
    actions: [Cordon, Drain, Power],
  }),
  "/Pod": view({ Summary: PodSummary, Spec: ContainerSetups, tabs: { Logs: PodLog, Usage, Terminal } }),
  "/Namespace": {
    Summary: ({ object }) => <UsageGraphs resource={namespaceUsages} name={object.metadata.name} />,
  },
  "/PersistentVolumeClaim": view({
    Summary: ClaimSummary,
    tabs: { Files: ClaimFiles },
    actions: [RestoreVolume, UndoRestore, Export, Import],
  }),
  "/ConfigMap": view({ Summary: DataSummary }),
  "/Secret": view({ Summary: DataSummary }),
  "/Service": view({ Summary: ServiceSummary }),
  "apps/DaemonSet": view({ ...WORKLOAD, actions: [Restart] }),
  "apps/Deployment": view({ ...WORKLOAD, actions: [Scale, Restart, Pause, RollBack] }),
  "apps/ReplicaSet": view({ ...WORKLOAD, tabs: { Logs: WorkloadLog } }),
  "apps/StatefulSet": view({ ...WORKLOAD, actions: [Scale, Restart] }),
  "batch/CronJob": view({ Summary: CronJobSummary, tabs: { Usage }, actions: [RunNow, Suspend] }),
  "batch/Job": view(WORKLOAD),
  "machine.keelson.dev/Backup": view({ Summary: BackupSummary, actions: [BucketSettings, VolumeSettings] }),
  "machine.keelson.dev/ReplicatedVolume": view({ Summary: ReplicatedVolumeSummary, actions: [Promote] }),
  "machine.keelson.dev/VolumeJob": view({ Summary: VolumeJobSummary }),
  "machine.keelson.dev/VolumeRestore": view({ Summary: VolumeRestoreSummary, actions: [DismissRestore] }),
  "networking.k8s.io/Ingress": view({ Summary: IngressSummary }),
};

/** What a tab needs beyond the right to read its object. */
function rightsForTab(title: string, { resource, object: { metadata } }: Subject): Right[] {
  const needs: Record<string, Right> = {
    Logs:
      resource.kind === "Node"
        ? right("get", resource, metadata, "proxy")
        : right("get", pods, resource.kind === "Pod" ? metadata : { namespace: metadata.namespace }, "log"),
    Terminal: right("create", pods, metadata, "exec"),
    Usage: right("list", namespaceUsages, { namespace: metadata.namespace }),
    Hardware: right("list", machines, metadata),
    Storage: right("list", machines, metadata),
    Disk: repairRight("diskusage", metadata.name),
    Files: repairRight("listfiles", metadata.annotations?.[SELECTED_NODE]),
  };
  return needs[title] ? [needs[title]] : [];
}

function viewOf({ apiVersion, kind }: Resource): KindView {
  return KINDS[`${groupOf(apiVersion)}/${kind}`] ?? {};
}

/** A custom resource's status can have any form. */
function scalar(value: unknown): string {
  return typeof value === "object" || value === undefined ? "" : String(value);
}

/** With those of list items, such as the parents of a route and the listeners of a Gateway. */
function conditionsOf(status: KubeObject["status"]): Condition[] {
  const holders = [status, ...Object.values(status ?? {}).flat()] as KubeObject["status"][];
  return holders.flatMap((holder) =>
    Array.isArray(holder?.conditions) ? holder.conditions.filter(Boolean) : [],
  );
}

function Conditions({ object: { status } }: Subject): VNode | null {
  const conditions = conditionsOf(status);
  if (!conditions.length) return null;
  return (
    <Section title="Conditions">
      <Table<Condition>
        noun="conditions"
        rows={conditions}
        columns={[
          { title: "Type", value: (one) => scalar(one.type) },
          { title: "Status", value: (one) => scalar(one.status) },
          {
            title: "Cause",
            style: "text",
            value: (one) => join(": ", scalar(one.reason), scalar(one.message)),
          },
          timeColumn("Since", (one) => scalar(one.lastTransitionTime)),
        ]}
      />
    </Section>
  );
}

function StatusFields({ object: { status } }: Subject): VNode | null {
  const fields = Object.entries(typeof status === "object" ? (status ?? {}) : { status }).filter(
    ([, value]) => scalar(value),
  );
  if (!fields.length) return null;
  return (
    <Section title="Status">
      <Facts facts={Object.fromEntries(fields.map(([name, value]) => [name, scalar(value)]))} />
    </Section>
  );
}

function Details(subject: Subject): VNode {
  const { Summary = StatusFields, Spec } = viewOf(subject.resource);
  const {
    namespace,
    creationTimestamp,
    ownerReferences,
    labels,
    annotations,
    finalizers = [],
  } = subject.object.metadata;
  return (
    <>
      <Summary {...subject} />
      <ObjectEvents {...subject} />
      {Spec && <Spec {...subject} />}
      <Conditions {...subject} />
      <Section title="Metadata">
        <Facts
          facts={{
            "API version": subject.resource.apiVersion,
            Created: creationTimestamp && <Age time={creationTimestamp} suffix=" ago" />,
            Owners: ownerReferences?.map((owner) => (
              <ObjectLink key={owner.uid} to={{ ...owner, namespace }}>
                {owner.kind} {owner.name}
              </ObjectLink>
            )),
            Labels: chips(labelPairs(labels)),
            Annotations: chips(
              labelPairs(annotations).map((pair) =>
                pair.startsWith(LAST_APPLIED) ? `${LAST_APPLIED} (see YAML)` : pair,
              ),
            ),
            Finalizers: chips(finalizers),
          }}
        />
      </Section>
    </>
  );
}

export default function ObjectPage({
  resource,
  namespace,
  name,
  tab,
}: {
  resource: Resource;
  namespace?: string;
  name: string;
  tab?: string;
}): VNode {
  const watched = useWatch(resource, { namespace, name });
  // A deleted object stays, so that its log and unsaved edits can still be read.
  const last = useRef<KubeObject>(undefined);
  const may = useRights();
  const [current] = watched.items;
  last.current = current ?? last.current;
  const object = last.current;
  const context = (
    <>
      <ObjectLink to={{ ...resource, name: "" }}>{resource.kind}</ObjectLink>
      {resource.namespaced && ` in ${namespace}`}
    </>
  );
  if (!object)
    return (
      <Page title={name} context={context}>
        <Placeholder source={watched} />
      </Page>
    );

  const { tabs: extraTabs, actions = [] } = viewOf(resource);
  const tabs = Object.entries<FunctionComponent<Subject>>({ Details, ...extraTabs, YAML: Editor });
  const Tab = tabs.find(([title]) => title.toLowerCase() === tab)?.[1] ?? Details;
  const deleted = !current && (!watched.error || watched.error.code === 404);
  // With the UID in its key, an open dialog never applies to a successor of the same name.
  const buttons = [...actions, Delete].map((Button) => (
    <Button key={Button.name + object.metadata.uid} resource={resource} object={object} />
  ));
  return (
    <Page title={name} context={context} actions={current && buttons}>
      {deleted ? (
        <Notice severity="warning">This {resource.kind} was deleted.</Notice>
      ) : (
        <Placeholder source={watched} />
      )}
      {current?.metadata.deletionTimestamp && (
        <Notice severity="warning">This {resource.kind} is being deleted.</Notice>
      )}
      <nav class="tabs" aria-label="Tabs">
        {tabs
          .filter(([title, one]) => one === Tab || may(rightsForTab(title, { resource, object })) !== false)
          .map(([title, one]) => (
            <a
              key={title}
              href={objectHref(referenceTo(object), title.toLowerCase())}
              aria-current={one === Tab ? "page" : undefined}
            >
              {title}
            </a>
          ))}
      </nav>
      <Tab resource={resource} object={object} />
    </Page>
  );
}
