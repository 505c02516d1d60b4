// Every kind that the API serves, and the list of any of them with the columns of `kubectl get`.

import type { VNode } from "preact";
import AddData from "../actions/add-data";
import { useLoad, useWatch } from "../api/hooks";
import { discover, type Resource } from "../api/resources";
import { right } from "../api/rights";
import type { KubeObject } from "../api/types";
import { Allowed, Notice, ObjectLink, Page, Placeholder, Warnings } from "../components/basics";
import { Action } from "../components/dialog";
import { type Column, ObjectTable, Table } from "../components/table";
import { NONE } from "../router";
import ObjectPage from "./object";

export function Resources(): VNode {
  const discovery = useLoad("", discover);
  return (
    <Page title="Resources">
      <Warnings
        texts={discovery.data?.unavailable.map((name) => `The API server of ${name} is unavailable.`)}
      />
      <Table
        noun="kinds"
        sources={[discovery]}
        rows={[...(discovery.data?.resources.values() ?? [])].sort((a, b) => a.kind.localeCompare(b.kind))}
        columns={[
          {
            title: "Kind",
            value: ({ kind }) => kind,
            render: ({ apiVersion, kind }) => (
              <ObjectLink to={{ apiVersion, kind, name: "" }}>{kind}</ObjectLink>
            ),
          },
          { title: "API version", value: ({ apiVersion }) => apiVersion },
          { title: "Names", value: ({ plural, shortNames = [] }) => [plural, ...shortNames].join(", ") },
          { title: "Scope", value: ({ namespaced }) => (namespaced ? "Namespace" : "Cluster") },
        ]}
      />
    </Page>
  );
}

function cellValue(cell: unknown): string | number {
  return typeof cell === "string" || typeof cell === "number"
    ? cell
    : (JSON.stringify(cell ?? undefined) ?? "");
}

function AddObject({ resource, namespace }: { resource: Resource; namespace: string }): VNode | null {
  const needs = [right("create", resource, { namespace })];
  const title = `Add a ${resource.kind}`;
  if (resource.apiVersion === "v1" && /^(ConfigMap|Secret)$/.test(resource.kind))
    return (
      <Action label={title} title={title} needs={needs}>
        <AddData resource={resource} namespace={namespace} />
      </Action>
    );
  return resource.verbs?.includes("create") ? (
    <Allowed needs={needs}>
      <a class="action" href="#/create">
        Create from YAML
      </a>
    </Allowed>
  ) : null;
}

function ResourceList({ resource, namespace }: { resource: Resource; namespace: string }): VNode {
  const list = useWatch(resource, { namespace, table: true });
  const columns = (list.columns ?? []).map(
    ({ name, priority }, index): Column<KubeObject> | false =>
      !priority &&
      !/^(name|age|created at)$/i.test(name) && {
        title: name,
        style: "text",
        value: ({ cells }) => cellValue(cells?.[index]),
      },
  );
  return (
    <Page
      title={resource.kind}
      actions={<AddObject resource={resource} namespace={namespace || "default"} />}
      context={
        <>
          <a href="#/resources">Resources</a> / {resource.apiVersion}
        </>
      }
    >
      <ObjectTable
        noun={resource.plural}
        rows={list.items}
        sources={[list]}
        columns={columns}
        showNamespace={resource.namespaced && !namespace}
      />
    </Page>
  );
}

/** segments: those of objectHref. */
export function ResourcePage({ segments, namespace }: { segments: string[]; namespace: string }): VNode {
  const [group = "", kind = "", objectNamespace, name, tab] = segments.map((segment) =>
    segment === NONE ? "" : segment,
  );
  const discovery = useLoad("", discover);
  if (!discovery.data) return <Placeholder source={discovery} />;
  const resource = discovery.data.resources.get(`${group}/${kind}`);
  if (!resource)
    return (
      <Page title="No such kind">
        <Notice>
          The cluster does not serve {kind} in the group "{group}".
        </Notice>
      </Page>
    );
  return name ? (
    <ObjectPage resource={resource} namespace={objectNamespace} name={name} tab={tab} />
  ) : (
    <ResourceList resource={resource} namespace={namespace} />
  );
}
