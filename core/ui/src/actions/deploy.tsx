import type { VNode } from "preact";
import { deployments } from "../api/resources";
import { right } from "../api/rights";
import { Allowed } from "../components/basics";

/** Leads to views/deploy.tsx. */
export function DeployLink({
  namespace,
  text = "Deploy an image",
}: {
  namespace?: string;
  text?: string;
}): VNode {
  return (
    <Allowed needs={[right("create", deployments, { namespace: namespace || "default" })]}>
      <a class="action" href="#/deploy">
        {text}
      </a>
    </Allowed>
  );
}
