// The counterparts of `kubectl scale` and `kubectl rollout`.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { now, request } from "../api/client";
import { pathOf, type Subject } from "../api/resources";
import { right } from "../api/rights";
import type { Workload } from "../api/types";
import { Action, Confirm } from "../components/dialog";
import { lazy } from "../components/lazy";

const RollBackForm = lazy(() => import("./roll-back"));

function ScaleForm({ resource, object: { metadata, spec } }: Subject<Workload>): VNode {
  const [replicas, setReplicas] = useState(String(spec.replicas ?? 1));
  const body = { spec: { replicas: Number(replicas) } };
  return (
    <Confirm
      verb="Scale"
      destructive={replicas === "0"}
      run={() => request(`${pathOf(resource, metadata)}/scale`, { method: "PATCH", body })}
    >
      <label class="field">
        Replicas
        <input
          type="number"
          min={0}
          required
          value={replicas}
          onFocus={(event) => event.currentTarget.select()}
          onInput={(event) => setReplicas(event.currentTarget.value)}
        />
      </label>
    </Confirm>
  );
}

export function Scale(subject: Subject<Workload>): VNode {
  return (
    <Action
      label="Scale"
      needs={[right("patch", subject.resource, subject.object.metadata, "scale")]}
      title={`Scale ${subject.object.metadata.name}`}
    >
      <ScaleForm {...subject} />
    </Action>
  );
}

export function Pause({ resource, object: { metadata, spec } }: Subject<Workload>): VNode {
  const paused = !spec.paused;
  const verb = paused ? "Pause" : "Resume";
  return (
    <Action
      label={verb}
      needs={[right("patch", resource, metadata)]}
      title={`${verb} the rollout of ${metadata.name}?`}
    >
      <Confirm
        verb={verb}
        run={() => request(pathOf(resource, metadata), { method: "PATCH", body: { spec: { paused } } })}
      >
        <p>
          {paused
            ? "Its pods keep running. Changes to its template wait until you resume."
            : "Changes to its template are rolled out."}
        </p>
      </Confirm>
    </Action>
  );
}

export function Restart({ resource, object: { metadata, spec } }: Subject<Workload>): VNode {
  const restart = (): Promise<Response> => {
    const annotations = { "kubectl.kubernetes.io/restartedAt": new Date(now()).toISOString() };
    return request(pathOf(resource, metadata), {
      method: "PATCH",
      body: { spec: { template: { metadata: { annotations } } } },
    });
  };
  const obstacle = spec.paused
    ? "Its rollout is paused. Resume it first."
    : spec.updateStrategy?.type === "OnDelete" && "Its update strategy is OnDelete. Delete its pods instead.";
  return (
    <Action label="Restart" needs={[right("patch", resource, metadata)]} title={`Restart ${metadata.name}?`}>
      <Confirm verb="Restart" destructive disabled={Boolean(obstacle)} run={restart}>
        <p>{obstacle || "Its pods are replaced, as in a rollout."}</p>
      </Confirm>
    </Action>
  );
}

export function RollBack(subject: Subject<Workload>): VNode {
  return (
    <Action
      label="Roll back"
      needs={[right("patch", subject.resource, subject.object.metadata)]}
      title={`Roll back ${subject.object.metadata.name}`}
    >
      <RollBackForm {...subject} />
    </Action>
  );
}
