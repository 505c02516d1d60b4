// The counterpart of `kubectl rollout undo`.
import "../views/pages"; // see components/lazy.tsx
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { request } from "../api/client";
import { useWatch } from "../api/hooks";
import { pathOf, replicaSets, type Subject } from "../api/resources";
import type { Labels, Workload } from "../api/types";
import { Placeholder, Select } from "../components/basics";
import { Confirm } from "../components/dialog";
import { Diff } from "../components/diff";
import { parseObject, toYaml } from "../model/document";
import { formatSelector, join } from "../model/format";
import { controllerOf } from "../model/state";

/** The annotations that do not belong to a revision. */
const KEPT = /^(deployment\.kubernetes\.io\/|kubectl\.kubernetes\.io\/last-applied-configuration$)/;

function revisionOf({ metadata }: Workload): number {
  return Number(metadata.annotations?.["deployment.kubernetes.io/revision"] ?? 0);
}

function templateOf({ spec: { template } }: Workload): object {
  const labels = { ...template?.metadata?.labels, "pod-template-hash": undefined };
  return { ...template, metadata: { ...template?.metadata, labels } };
}

function templateText(workload: Workload): string {
  return toYaml(parseObject(JSON.stringify(templateOf(workload))));
}

function annotationsOf({ metadata }: Workload, kept: boolean): Labels {
  return Object.fromEntries(
    Object.entries(metadata.annotations ?? {}).filter(([key]) => KEPT.test(key) === kept),
  );
}

export default function RollBackForm({ resource, object }: Subject<Workload>): VNode {
  const { metadata, spec } = object;
  const sets = useWatch(replicaSets, {
    namespace: metadata.namespace,
    labelSelector: formatSelector(spec.selector ?? {}),
  });
  const earlier = sets.items
    .filter((set) => controllerOf(set)?.uid === metadata.uid && revisionOf(set) < revisionOf(object))
    .sort((a, b) => revisionOf(b) - revisionOf(a));
  const [chosen, choose] = useState("");
  const target = spec.paused
    ? undefined
    : (earlier.find((set) => set.metadata.name === chosen) ?? earlier[0]);
  const body = target && [
    { op: "replace", path: "/spec/template", value: templateOf(target) },
    {
      op: "add",
      path: "/metadata/annotations",
      value: { ...annotationsOf(object, true), ...annotationsOf(target, false) },
    },
  ];
  return (
    <Confirm
      verb="Roll back"
      destructive
      disabled={!target}
      run={() =>
        request(pathOf(resource, metadata), {
          method: "PATCH",
          contentType: "application/json-patch+json",
          body,
        })
      }
    >
      <Placeholder source={sets} />
      {target ? (
        <>
          <Select
            label="Revision"
            value={target.metadata.name}
            onChange={choose}
            options={earlier.map((set): [string, string] => [
              set.metadata.name,
              join(": ", revisionOf(set), set.metadata.annotations?.["kubernetes.io/change-cause"]),
            ])}
          />
          <p>Its pods are replaced, with these changes to their template:</p>
          <Diff before={templateText(object)} after={templateText(target)} />
        </>
      ) : (
        !sets.loading &&
        !sets.error && (
          <p>{spec.paused ? "Its rollout is paused. Resume it first." : "It has no earlier revision."}</p>
        )
      )}
    </Confirm>
  );
}
