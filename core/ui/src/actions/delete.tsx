import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { request, warningsOf } from "../api/client";
import { useLoad } from "../api/hooks";
import { pathOf, type Subject } from "../api/resources";
import { right } from "../api/rights";
import { Warnings } from "../components/basics";
import { Action, Confirm } from "../components/dialog";

/** Kinds whose deletion loses data or machines. The user must type the name. */
const CONSEQUENCES = new Map([
  ["Namespace", "Everything in the namespace is deleted, including its volumes."],
  ["CustomResourceDefinition", "All objects of this kind are deleted."],
  ["PersistentVolumeClaim", "The volume's data is erased, unless its reclaim policy is Retain."],
  ["PersistentVolume", "The volume's data is erased, unless its reclaim policy is Retain."],
  ["ReplicatedVolume", "Its copies stay on their disks, and no volume can use them."],
  ["Node", "The node's pods are deleted. A machine that is still running registers again."],
  ["Member", "The node leaves the control plane, and must be wiped before it can join again."],
]);

function DeleteForm({ resource, object: { metadata } }: Subject): VNode {
  const [typed, setTyped] = useState("");
  const consequence = CONSEQUENCES.get(resource.kind);
  const body = { propagationPolicy: "Background", preconditions: { uid: metadata.uid } };
  // A Node may have the last current copy of a replicated volume.
  const warnings = useLoad(resource.kind, async (signal) =>
    resource.kind === "Node"
      ? warningsOf(
          await request(pathOf(resource, metadata), { method: "DELETE", query: { dryRun: "All" }, signal }),
        )
      : [],
  );
  return (
    <Confirm
      verb="Delete"
      destructive
      disabled={Boolean(consequence) && typed !== metadata.name}
      run={() => request(pathOf(resource, metadata), { method: "DELETE", body })}
    >
      <p>{consequence ?? "Objects that it owns are deleted too."} This cannot be undone.</p>
      <Warnings texts={warnings.data} />
      {consequence && (
        <label class="field">
          Type its name to confirm
          <input
            autocapitalize="off"
            value={typed}
            onInput={(event) => setTyped(event.currentTarget.value)}
          />
        </label>
      )}
    </Confirm>
  );
}

export function Delete(subject: Subject): VNode | null {
  const { resource, object } = subject;
  if (!resource.verbs?.includes("delete")) return null;
  return (
    <Action
      label="Delete"
      needs={[right("delete", resource, object.metadata)]}
      title={`Delete ${resource.kind} ${object.metadata.name}?`}
    >
      <DeleteForm {...subject} />
    </Action>
  );
}
