// Powers off every appliance.
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { request, warningsOf } from "../api/client";
import { useLoad } from "../api/hooks";
import { clusterShutdowns, pathOf } from "../api/resources";
import { Failure, Notice, Warnings } from "../components/basics";
import { Confirm } from "../components/dialog";

const DEADLINE_MINUTES = 5;

function send(dryRun?: string): Promise<Response> {
  const body = { spec: { deadlineSeconds: 60 * DEADLINE_MINUTES } };
  return request(pathOf(clusterShutdowns), { method: "POST", query: { dryRun }, body });
}

export default function ShutDownCluster(): VNode {
  const check = useLoad("cluster", async () => warningsOf(await send("All")));
  const [sent, setSent] = useState(false);
  return (
    <Confirm
      verb="Shut down"
      destructive
      staysOpen
      disabled={!check.data}
      run={() => send().then(() => setSent(true))}
    >
      <p>
        Every appliance stops its pods and powers off within {DEADLINE_MINUTES} minutes. The pods start again
        with their machines. The console can neither cancel this nor switch them on again.
      </p>
      <Warnings texts={check.data} />
      <Failure error={check.error} />
      {sent && <Notice severity="ok">The cluster is shutting down. You can close this page.</Notice>}
    </Confirm>
  );
}
