// What is wrong, since when and why.

import type { ComponentChildren, VNode } from "preact";
import { Acknowledge } from "../actions/acknowledge";
import { DeployLink } from "../actions/deploy";
import { requestJson } from "../api/client";
import { outage } from "../api/health";
import { useLoad, useNow, usePoll, useWatch } from "../api/hooks";
import type { Metric, Usage } from "../api/machine-types";
import * as api from "../api/resources";
import { useMissingSecrets } from "../api/tls-secrets";
import type { KubeNode } from "../api/types";
import { useWorkloads } from "../api/workloads";
import { LoadErrors, Meter, Notice, Page, Section, type Source } from "../components/basics";
import { stateColumn, Table, timeColumn } from "../components/table";
import { byApplication, describeObject } from "../model/applications";
import { formatCpu, HOUR_MS, MINUTE_MS, parseQuantity } from "../model/format";
import * as find from "../model/problems";
import { remedyOf } from "../model/remedies";
import { type Route, RouteTracer } from "../model/routes";
import { isFinished, isReady } from "../model/state";
import { objectHref } from "../router";
import { useStore } from "../store";
import { EventTable } from "./events";
import { UpgradeProgress } from "./upgrade";
import { UsageGraphs } from "./usage";

function Tile({
  title,
  page,
  children,
}: {
  title: string;
  page: string;
  children: ComponentChildren;
}): VNode {
  return (
    <a class="card tile" href={`#/${page}`}>
      <span class="muted">{title}</span>
      <span>{children}</span>
    </a>
  );
}

function share<T>(items: T[], good: (item: T) => unknown, adjective: string): VNode {
  return (
    <>
      <strong>{items.filter(good).length}</strong> of {items.length} {adjective}
    </>
  );
}

function CapacityTiles({ nodes, usages }: { nodes: KubeNode[]; usages: Usage[] }): VNode {
  const current = new Map(usages.map((usage) => [usage.metadata.name, usage.current]));
  const measured = nodes.filter(({ metadata }) => current.get(metadata.name));
  const used = (metric: Metric): number =>
    measured.reduce((sum, { metadata }) => sum + (current.get(metadata.name)?.[metric] ?? 0), 0);
  const capacity = (name: string): number =>
    measured.reduce((sum, { status }) => sum + parseQuantity(status?.capacity?.[name]), 0);
  return (
    <>
      <Tile title="CPU" page="nodes">
        <Meter used={used("cpuMillicores")} capacity={1000 * capacity("cpu")} format={formatCpu} />
      </Tile>
      <Tile title="Memory" page="nodes">
        <Meter used={used("memoryBytes")} capacity={capacity("memory")} />
      </Tile>
    </>
  );
}

function objectLink(problem: find.Problem): VNode {
  const { object } = problem;
  return (
    <a href={(!object.name && remedyOf(problem).href) || objectHref(object)}>{describeObject(object)}</a>
  );
}

function remedyLink(problem: find.Problem): VNode {
  const { text, href } = remedyOf(problem);
  const remedy = href ? <a href={href}>{text}</a> : <code>{text}</code>;
  if (!problem.id) return remedy;
  return (
    <div class="controls">
      {remedy}
      <Acknowledge key={problem.id} node={problem.object.name} id={problem.id} />
    </div>
  );
}

/** checks: the sources of the problems, by what they cover. */
function Problems({
  problems,
  checks,
  report,
}: {
  problems: find.Problem[];
  checks: Record<string, Source[]>;
  report?: find.HealthReport;
}): VNode {
  const down = useStore(outage);
  const denied = Object.entries(checks)
    .filter(([, some]) => some.some(({ error }) => error?.code === 403))
    .map(([name]) => name);
  const forbidden = [...new Set([...denied, ...(report?.forbidden ?? [])])];
  const sources = Object.values(checks)
    .flat()
    .filter(({ error }) => error?.code !== 403);
  const complete = !down && !forbidden.includes("pods") && !sources.some(({ error }) => error);
  return (
    <Section title="Problems">
      {problems.length || sources.some(({ loading }) => loading) ? (
        <Table<find.Problem>
          noun="problems"
          sources={sources}
          rows={problems.toSorted((a, b) => Number(b.severity === "error") - Number(a.severity === "error"))}
          columns={[
            stateColumn((problem) => problem, "Problem"),
            {
              title: "Object",
              style: "text",
              value: ({ object }) => describeObject(object),
              render: objectLink,
            },
            { title: "Cause", style: "text", value: ({ detail }) => detail },
            { title: "Remedy", value: (problem) => remedyOf(problem).text, render: remedyLink },
            timeColumn("Since", ({ since }) => since),
          ]}
        />
      ) : (
        <>
          <LoadErrors sources={sources} />
          {complete && <Notice severity="ok">No problems found.</Notice>}
        </>
      )}
      {!!report?.omitted && <Notice>{report.omitted} more are not shown. Run keelson health.</Notice>}
      {forbidden.includes("pods") && (
        <Notice>You may not list pods here. Choose your namespace at the top.</Notice>
      )}
      {forbidden.length > 0 && (
        <p class="muted">Not checked, because you may not list them: {forbidden.join(", ")}.</p>
      )}
    </Section>
  );
}

/** By node name. The last day is known by the minute, and earlier ones by the hour. */
function useFillingSince(usages: Usage[]): Map<string, string | undefined> | undefined {
  const names = usages.filter(find.isDiskFilling).map(({ metadata }) => metadata.name);
  return useLoad(
    names.join(),
    async (signal) => {
      const found = new Map<string, string | undefined>();
      for (const name of names) {
        const within = async (window: string): Promise<ReturnType<typeof find.fillingSince>> =>
          find.fillingSince(
            await requestJson(api.pathOf(api.nodeUsages, { name }), { query: { window }, signal }),
          );
        const day = await within("24h");
        const month = day.exact ? day : await within("30d");
        const earlier = Date.parse(day.since ?? "") - Date.parse(month.since ?? "") > HOUR_MS;
        found.set(name, earlier ? month.since : day.since);
      }
      return found;
    },
    MINUTE_MS,
  ).data;
}

/** Of all Ingresses. A new one has a minute to get its address. */
function useRoutes(namespace: string, now: number): [Route[], Source[]] {
  const ingresses = useWatch(api.ingresses, { namespace });
  const services = useWatch(api.services, { namespace }, ingresses.items.length > 0);
  const slices = useWatch(api.endpointSlices, { namespace }, ingresses.items.length > 0);
  const missing = useMissingSecrets(ingresses.items);
  const sources = [ingresses, services, slices];
  // What was not loaded must not be reported as missing.
  if (sources.some(({ loading, error }) => loading || error)) return [[], sources];
  const tracer = new RouteTracer(services.items, slices.items);
  const settled = ingresses.items.filter(
    ({ metadata, status }) =>
      status?.loadBalancer?.ingress || now - Date.parse(metadata.creationTimestamp ?? "") > MINUTE_MS,
  );
  return [settled.flatMap((one) => tracer.fromIngress(one, missing)), sources];
}

export function Overview({ namespace }: { namespace: string }): VNode {
  const now = useNow();
  const nodes = useWatch(api.nodes);
  const pods = useWatch(api.pods, { namespace });
  const warnings = useWatch(api.events, { namespace, fieldSelector: "type=Warning" });
  const [routes, routeSources] = useRoutes(namespace, now);
  // The health report judges the other kinds. Here they only tell which one a route leads to.
  const workloads = useWorkloads(namespace, routes.length > 0);
  const claims = useWatch(api.claims, { namespace });
  const members = useWatch(api.members);
  const certificates = useWatch(api.clientCertificates);
  const disks = usePoll<{ items: Usage[] }>(api.pathOf(api.nodeUsages));
  const volumes = usePoll<{ items: Usage[] }>(api.pathOf(api.namespaceUsages, { namespace }));
  const health = usePoll<find.HealthReport>(
    `/health-report?namespace=${encodeURIComponent(namespace)}`,
    10_000,
  );

  const usages = disks.data?.items ?? [];
  const fillingSince = useFillingSince(usages);
  const allWorkloads = workloads.flatMap(({ items }) => items);
  const symptoms = [
    ...find.reportedProblems(health.data),
    ...find.diskProblems(usages, volumes.data?.items ?? [], fillingSince),
    ...find.certificateProblems(now, certificates.items),
    ...find.jobProblems(allWorkloads, warnings.items),
    ...find.claimProblems(claims.items, warnings.items),
    ...find.podProblems(now, pods.items, warnings.items),
  ];
  const problems = byApplication(symptoms, pods.items, allWorkloads, routes);
  const checks = {
    nodes: [nodes],
    health: [health],
    members: [members],
    disks: [disks],
    certificates: [certificates],
    workloads,
    pods: [pods],
    volumes: [claims, volumes],
    ingresses: routeSources,
  };
  return (
    <Page title="Overview" actions={<DeployLink namespace={namespace} />}>
      <div class="tiles">
        {nodes.items.length > 0 && (
          <Tile title="Nodes" page="nodes">
            {share(nodes.items, isReady, "ready")}
          </Tile>
        )}
        {members.items.length > 0 && (
          <Tile title="Control plane" page="nodes">
            {share(members.items.filter(find.isVoter), ({ status }) => status?.connected, "connected")}
          </Tile>
        )}
        {(!pods.error || pods.items.length > 0) && (
          <Tile title="Pods" page="pods">
            {pods.loading ? (
              <strong>…</strong>
            ) : (
              share(
                pods.items.filter((pod) => !isFinished(pod)),
                isReady,
                "ready",
              )
            )}
          </Tile>
        )}
        {nodes.items.length > 0 && disks.data && <CapacityTiles nodes={nodes.items} usages={usages} />}
      </div>
      <Problems problems={problems} checks={checks} report={health.data} />
      {usages.length > 0 && !usages.some(({ current }) => current) && (
        <p class="muted">
          Disks and volumes were not checked: {disks.warnings?.join("; ") || "there is no current sample"}.
        </p>
      )}
      <UpgradeProgress />
      {namespace && <UsageGraphs resource={api.namespaceUsages} name={namespace} />}
      <Section title="Recent warnings">
        <EventTable events={warnings} showObject />
      </Section>
    </Page>
  );
}
