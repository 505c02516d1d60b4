// Dismisses a finding of a node.

import type { VNode } from "preact";
import { request } from "../api/client";
import { machines, pathOf } from "../api/resources";
import { right } from "../api/rights";
import { Action, Confirm } from "../components/dialog";

export function Acknowledge({ node, id }: { node: string; id: string }): VNode {
  const body = { metadata: { annotations: { "machine.keelson.dev/acknowledge": id } } };
  return (
    <Action
      label="Acknowledge"
      needs={[right("patch", machines, { name: node })]}
      title={`Acknowledge this finding of ${node}?`}
    >
      <Confirm
        verb="Acknowledge"
        run={() => request(pathOf(machines, { name: node }), { method: "PATCH", body })}
      >
        <p>This repairs nothing. The problem is no longer listed, unless it gets worse or happens again.</p>
      </Confirm>
    </Action>
  );
}
