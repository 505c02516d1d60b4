import type { VNode } from "preact";
import { request } from "../api/client";
import { jobs, pathOf, type Subject } from "../api/resources";
import { right } from "../api/rights";
import type { Workload } from "../api/types";
import { Action, Confirm } from "../components/dialog";

/** As `kubectl create job --from`. */
export function RunNow({ object: { apiVersion, kind, metadata, spec } }: Subject<Workload>): VNode {
  const { name, namespace, uid } = metadata;
  const template = spec.jobTemplate;
  const body = {
    metadata: {
      generateName: `${name.slice(0, 50).replace(/\.$/, "")}-manual-`,
      labels: template?.metadata?.labels,
      annotations: { "cronjob.kubernetes.io/instantiate": "manual", ...template?.metadata?.annotations },
      ownerReferences: [{ apiVersion, kind, name, uid, controller: true }],
    },
    spec: template?.spec,
  };
  return (
    <Action label="Run now" needs={[right("create", jobs, { namespace })]} title={`Run ${name} now?`}>
      <Confirm verb="Run" run={() => request(pathOf(jobs, { namespace }), { method: "POST", body })}>
        <p>A Job starts at once, even if another one is running. The schedule stays as it is.</p>
      </Confirm>
    </Action>
  );
}

export function Suspend({ resource, object: { metadata, spec } }: Subject<Workload>): VNode {
  const suspend = !spec.suspend;
  const verb = suspend ? "Suspend" : "Resume";
  return (
    <Action label={verb} needs={[right("patch", resource, metadata)]} title={`${verb} ${metadata.name}?`}>
      <Confirm
        verb={verb}
        run={() => request(pathOf(resource, metadata), { method: "PATCH", body: { spec: { suspend } } })}
      >
        <p>
          {suspend
            ? "No Job is scheduled until you resume it. Running Jobs continue."
            : "Jobs are scheduled again. One that was missed may start at once."}
        </p>
      </Confirm>
    </Action>
  );
}
