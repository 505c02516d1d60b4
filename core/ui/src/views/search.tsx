// Finds objects of any kind. The API cannot search, so this lists the metadata of all kinds once.
import type { VNode } from "preact";
import { useEffect, useRef } from "preact/hooks";
import { requestJson, toApiError } from "../api/client";
import { useLoad } from "../api/hooks";
import { discover, pathOf, type Resource } from "../api/resources";
import type { KubeObject } from "../api/types";
import { Page, Warnings } from "../components/basics";
import { ObjectTable } from "../components/table";
import { count, join, labelPairs } from "../model/format";
import { usePageState } from "../router";

const METADATA = "application/json;as=PartialObjectMetadataList;v=v1;g=meta.k8s.io, application/json";
const PARALLEL_REQUESTS = 6;

interface Index {
  objects: (KubeObject & { text: string })[];
  forbidden: string[];
  failures: string[];
}

async function addKind(
  index: Index,
  resource: Resource,
  namespace: string,
  signal: AbortSignal,
): Promise<void> {
  const { apiVersion, kind } = resource;
  let next: string | undefined;
  do {
    const page = await requestJson<{ metadata: { continue?: string }; items?: KubeObject[] }>(
      pathOf(resource, { namespace }),
      { accept: METADATA, query: { limit: 500, continue: next }, signal },
    );
    for (const {
      metadata: { annotations, managedFields, ...metadata },
    } of page.items ?? []) {
      const text = [kind, join("/", metadata.namespace, metadata.name), ...labelPairs(metadata.labels)]
        .join(" ")
        .toLowerCase();
      index.objects.push({ apiVersion, kind, metadata, text });
    }
    next = page.metadata.continue;
  } while (next);
}

async function buildIndex(namespace: string, signal: AbortSignal): Promise<Index> {
  const { resources, unavailable } = await discover(signal);
  const index: Index = {
    objects: [],
    forbidden: [],
    failures: unavailable.map((name) => `${name} was not searched: its API server is unavailable.`),
  };
  // Kinds that cannot be watched are computed from others, as metrics are.
  const queue = [...resources.values()]
    .filter(({ kind, verbs }) => kind !== "Event" && verbs?.includes("watch"))
    .values();
  const work = async (): Promise<void> => {
    for (const resource of queue) {
      const error = await addKind(index, resource, namespace, signal).then(() => undefined, toApiError);
      if (error?.code === 403) index.forbidden.push(resource.kind);
      else if (error) index.failures.push(`${resource.kind} was not searched: ${error.message}`);
    }
  };
  await Promise.all(Array.from({ length: PARALLEL_REQUESTS }, work));
  return index;
}

export default function Search({ namespace }: { namespace: string }): VNode {
  const [query, setQuery] = usePageState("search", "");
  const index = useLoad(namespace, (signal) => buildIndex(namespace, signal));
  const input = useRef<HTMLInputElement>(null);
  useEffect(() => input.current?.focus(), []);
  const words = query.toLowerCase().split(/\s+/).filter(Boolean);
  const { objects = [], forbidden = [], failures } = index.data ?? {};
  return (
    <Page title="Search">
      <input
        ref={input}
        type="search"
        aria-label="Search all kinds"
        placeholder="Name, kind, namespace or label, such as app=web"
        value={query}
        onInput={(event) => setQuery(event.currentTarget.value)}
      />
      <Warnings texts={failures} />
      {words.length > 0 && (
        <ObjectTable
          noun="matches"
          showNamespace
          sources={[index]}
          rows={objects.filter(({ text }) => words.every((word) => text.includes(word)))}
          columns={[
            { title: "Kind", value: ({ kind }) => kind },
            { title: "API version", value: ({ apiVersion }) => apiVersion },
          ]}
        />
      )}
      {forbidden.length > 0 && (
        <details class="muted">
          <summary>{count(forbidden.length, "kind")} not searched, because you may not list them</summary>
          {forbidden.toSorted().join(", ")}
        </details>
      )}
    </Page>
  );
}
