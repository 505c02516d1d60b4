// The list of workloads, and one workload's rollout.

import type { ComponentChildren, VNode } from "preact";
import { DeployLink } from "../actions/deploy";
import { useWatch } from "../api/hooks";
import * as api from "../api/resources";
import type { Workload } from "../api/types";
import { useWorkloads } from "../api/workloads";
import { Age, chips, Facts, Page, Section, type Source, StateText } from "../components/basics";
import { ObjectTable, stateColumn } from "../components/table";
import { formatSelector } from "../model/format";
import { explainWorkloads } from "../model/problems";
import { controllerOf, replicaCounts, type State } from "../model/state";
import { PodTable } from "./pods";

function useStateOf(namespace?: string): (workload: Workload) => State {
  return explainWorkloads(
    useWatch(api.jobs, { namespace }).items,
    useWatch(api.events, { namespace, fieldSelector: "type=Warning" }).items,
  );
}

function WorkloadStatus({ workload }: { workload: Workload }): VNode {
  return <StateText {...useStateOf(workload.metadata.namespace)(workload)} />;
}

function imagesOf({ spec }: Workload): string[] {
  return ((spec.jobTemplate?.spec ?? spec).template?.spec.containers ?? []).map(({ image = "" }) => image);
}

function WorkloadTable(props: {
  noun: string;
  rows: Workload[];
  sources: Source[];
  namespace?: string;
  firstStep?: ComponentChildren;
}): VNode {
  return (
    <ObjectTable
      {...props}
      showNamespace={!props.namespace}
      columns={[
        { title: "Kind", value: ({ kind }) => kind },
        stateColumn(useStateOf(props.namespace)),
        {
          title: "Pods",
          value: (row) =>
            row.kind === "CronJob" ? undefined : `${replicaCounts(row).ready}/${replicaCounts(row).desired}`,
        },
        { title: "Images", style: "text", value: (row) => imagesOf(row).join(", ") },
      ]}
    />
  );
}

export function Workloads({ namespace }: { namespace: string }): VNode {
  const lists = useWorkloads(namespace);
  const rows = lists.flatMap(({ items }) => items).filter((one) => controllerOf(one)?.kind !== "CronJob");
  return (
    <Page title="Workloads" actions={rows.length > 0 && <DeployLink namespace={namespace} />}>
      <WorkloadTable
        noun="workloads"
        rows={rows}
        sources={lists}
        namespace={namespace}
        firstStep={<DeployLink namespace={namespace} />}
      />
    </Page>
  );
}

export function CronJobSummary({ object: cronJob }: { object: Workload }): VNode {
  const { metadata, spec, status } = cronJob;
  const jobs = useWatch(api.jobs, { namespace: metadata.namespace });
  return (
    <>
      <Facts
        facts={{
          Status: <WorkloadStatus workload={cronJob} />,
          Schedule: <code>{spec.schedule}</code>,
          "Last run": status?.lastScheduleTime && <Age time={status.lastScheduleTime} suffix=" ago" />,
          Images: chips(imagesOf(cronJob)),
        }}
      />
      <Section title="Jobs">
        <WorkloadTable
          noun="Jobs"
          rows={jobs.items.filter((job) => controllerOf(job)?.uid === metadata.uid)}
          sources={[jobs]}
          namespace={metadata.namespace}
        />
      </Section>
    </>
  );
}

export function WorkloadSummary({ object: workload }: { object: Workload }): VNode {
  const { kind, metadata, spec } = workload;
  const { ready, updated, desired } = replicaCounts(workload);
  return (
    <>
      <Facts
        facts={{
          Status: <WorkloadStatus workload={workload} />,
          Pods: `${ready} of ${desired} ${kind === "Job" ? "succeeded" : `ready, ${updated} up to date`}`,
          Revision: metadata.annotations?.["deployment.kubernetes.io/revision"],
          Images: chips(imagesOf(workload)),
        }}
      />
      <Section title="Pods">
        <PodTable
          selection={{ namespace: metadata.namespace, labelSelector: formatSelector(spec.selector ?? {}) }}
        />
      </Section>
    </>
  );
}
