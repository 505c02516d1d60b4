// What the user may do, so that the console offers nothing else. The API still decides each request.
import { groupOf } from "../router";
import { Store, useStore } from "../store";
import { updateInBatch } from "./batch";
import { requestJson, token } from "./client";
import type { Resource } from "./resources";

const REVIEWS = "/apis/authorization.k8s.io/v1/selfsubject";
const KEEP_MS = 60_000;

/** The attributes of a request. Without a resource: to create objects of any kind in the namespace. */
export interface Right {
  verb: string;
  group?: string;
  resource?: string;
  subresource?: string;
  namespace?: string;
  name?: string;
}

export function right(
  verb: string,
  { apiVersion, plural, namespaced }: Resource,
  { namespace, name }: { namespace?: string; name?: string } = {},
  subresource?: string,
): Right {
  const group = groupOf(apiVersion);
  return { verb, group, resource: plural, subresource, namespace: namespaced ? namespace : "", name };
}

const EVERYTHING: Right = { verb: "*", group: "*", resource: "*" };
const asked = new Map<string, number>();
const verdicts = new Store(new Map<string, boolean>());

token.subscribe(() => {
  asked.clear();
  verdicts.set(new Map());
});

interface Review {
  status: {
    allowed?: boolean;
    incomplete?: boolean;
    resourceRules?: { verbs: string[]; resources?: string[] }[];
  };
}

async function review(wanted: Right): Promise<boolean> {
  const [kind, spec] = wanted.resource
    ? ["access", { resourceAttributes: wanted }]
    : ["rules", { namespace: wanted.namespace || "default" }];
  const { status } = await requestJson<Review>(`${REVIEWS}${kind}reviews`, {
    method: "POST",
    body: { spec },
  });
  return Boolean(
    status.allowed ||
      status.incomplete ||
      status.resourceRules?.some(
        ({ verbs, resources }) =>
          verbs.some((verb) => verb === wanted.verb || verb === "*") &&
          resources?.some((name) => !name.startsWith("selfsubject")),
      ),
  );
}

/** A review that fails, as without quorum, hides nothing: the action then shows its own error. */
function verdictOn(wanted: Right): boolean | undefined {
  const key = JSON.stringify(wanted);
  const bearer = token.value;
  if (Date.now() - (asked.get(key) ?? 0) > KEEP_MS) {
    asked.set(key, Date.now());
    void review(wanted)
      .catch(() => true)
      .then((allowed) =>
        updateInBatch(
          () => bearer === token.value && verdicts.set(new Map(verdicts.value).set(key, allowed)),
        ),
      );
  }
  return verdicts.value.get(key);
}

/** Returns whether the user has all these rights; undefined until that is known. An administrator needs one review. */
export function useRights(): (needs: Right[]) => boolean | undefined {
  useStore(verdicts);
  return (needs) => {
    const all = !needs.length || verdictOn(EVERYTHING);
    if (all !== false) return all;
    const each = needs.map(verdictOn);
    return each.includes(undefined) ? undefined : !each.includes(false);
  };
}
