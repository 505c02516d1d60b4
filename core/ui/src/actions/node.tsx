// Cordon, drain, reboot and shut down.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { request, warningsOf } from "../api/client";
import { drain, podsToEvict, setCordoned } from "../api/drain";
import { useLoad, useWatch } from "../api/hooks";
import { keyOf } from "../api/informer";
import { machines, nodes, pathOf, pods as podResource } from "../api/resources";
import { right } from "../api/rights";
import type { KubeNode, Pod } from "../api/types";
import { Failure, Notice, Warnings } from "../components/basics";
import { Action, Confirm } from "../components/dialog";
import { count } from "../model/format";
import { controllerOf, isFinished, nodeState } from "../model/state";

export function Cordon({ object: { metadata, spec } }: { object: KubeNode }): VNode {
  const cordon = !spec?.unschedulable;
  const verb = cordon ? "Cordon" : "Uncordon";
  return (
    <Action label={verb} needs={[right("patch", nodes, metadata)]} title={`${verb} ${metadata.name}?`}>
      <Confirm verb={verb} run={() => setCordoned(metadata.name, cordon)}>
        <p>
          {cordon
            ? "The node gets no new pods. Its current pods keep running."
            : "The node gets new pods again."}
        </p>
      </Confirm>
    </Action>
  );
}

function losses(pods: Pod[]): string[] {
  const running = pods.filter((pod) => !isFinished(pod));
  const line = (text: string, some: Pod[]): string[] =>
    some.length ? [`${text}: ${some.map(keyOf).join(", ")}`] : [];
  return [
    ...line(
      "No controller will replace",
      running.filter((pod) => !controllerOf(pod)),
    ),
    ...line(
      "Data in emptyDir volumes is lost",
      running.filter(({ spec }) => spec.volumes?.some(({ emptyDir }) => emptyDir)),
    ),
  ];
}

function DrainForm({ name }: { name: string }): VNode {
  const { data: pods, error } = useLoad(name, (signal) => podsToEvict(name, signal));
  const { items } = useWatch(nodes);
  const last =
    items.length > 0 &&
    !items.some((node) => node.metadata.name !== name && nodeState(node).severity === "ok");
  const [waiting, setWaiting] = useState<string[]>();
  return (
    <Confirm
      verb="Drain"
      destructive
      staysOpen
      disabled={!pods}
      run={(signal) => drain(name, signal, setWaiting)}
    >
      <p>
        This cordons the node and evicts {pods ? count(pods.length, "pod") : "its pods"}, as
        PodDisruptionBudgets allow. Pods of DaemonSets stay. Closing this dialog stops the drain.
      </p>
      <Failure error={error} />
      {last && <Notice severity="warning">No other node can take its pods.</Notice>}
      {!waiting && <Warnings texts={losses(pods ?? [])} />}
      {waiting && (
        <Notice severity={waiting.length ? "neutral" : "ok"}>
          {waiting.join("\n") || "The node is drained. Uncordon it when it should run pods again."}
        </Notice>
      )}
    </Confirm>
  );
}

export function Drain({ object: { metadata } }: { object: KubeNode }): VNode {
  return (
    <Action
      label="Drain"
      needs={[right("patch", nodes, metadata), right("create", podResource, {}, "eviction")]}
      title={`Drain ${metadata.name}?`}
    >
      <DrainForm name={metadata.name} />
    </Action>
  );
}

const POWER = {
  reboot: { verb: "Reboot", effect: "reboots" },
  shutdown: { verb: "Shut down", effect: "powers off. The console cannot switch it on again" },
};

function PowerForm({ name, action }: { name: string; action: keyof typeof POWER }): VNode {
  const send = (dryRun?: string): Promise<Response> =>
    request(`${pathOf(machines, { name })}/${action}`, { method: "POST", query: { dryRun }, body: {} });
  const check = useLoad(name, async () => warningsOf(await send("All")));
  const { verb, effect } = POWER[action];
  return (
    <Confirm verb={verb} destructive disabled={!check.data} run={() => send()}>
      <p>The node terminates its pods and {effect}. Drain it first if you rely on PodDisruptionBudgets.</p>
      <Warnings texts={check.data} />
      <Failure error={check.error} />
    </Confirm>
  );
}

/** Only an appliance obeys. Whoever may not read the NodeMachine is left to the API's check. */
export function Power({ object: { metadata } }: { object: KubeNode }): VNode | null {
  const machine = useWatch(machines, { name: metadata.name });
  if (!machine.items[0]?.status?.appliance && machine.error?.code !== 403) return null;
  return (
    <>
      {(["reboot", "shutdown"] as const).map((action) => (
        <Action
          key={action}
          label={POWER[action].verb}
          needs={[right("create", machines, metadata, action)]}
          title={`${POWER[action].verb} ${metadata.name}?`}
        >
          <PowerForm name={metadata.name} action={action} />
        </Action>
      ))}
    </>
  );
}
