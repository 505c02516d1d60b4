// The counterpart of `kubectl create -f`.
import { type Mapping, mappingAt, toJson } from "../model/document";
import type { State } from "../model/state";
import { referenceTo } from "../router";
import { ApiError, request, requestJson, sleep, toApiError, warningsOf } from "./client";
import { pathOf, type Resource } from "./resources";
import type { Reference } from "./types";

const NEW_KIND_ATTEMPTS = 20;

export interface Outcome extends State {
  object: Reference;
  /** If it was created: what was sent, and where. */
  sent?: string;
}

function textAt(mapping: Mapping, key: string): string {
  const value = mapping.get(key) ?? "";
  return value instanceof Map ? "" : String(value);
}

function describe(manifest: Mapping, namespace = ""): Required<Reference> {
  const metadata = mappingAt(manifest, "metadata");
  return {
    apiVersion: textAt(manifest, "apiVersion"),
    kind: textAt(manifest, "kind"),
    namespace: textAt(metadata, "namespace") || namespace,
    name: textAt(metadata, "name") || textAt(metadata, "generateName"),
  };
}

async function findResource(
  { apiVersion, kind }: Required<Reference>,
  attempts: number,
  signal: AbortSignal,
): Promise<Resource> {
  if (!kind || !/^(\w[\w.-]*\/)?\w+$/.test(apiVersion))
    throw new Error("It needs a kind and an apiVersion, such as apps/v1.");
  for (let attempt = 1; ; attempt++) {
    const list = await requestJson<{ resources?: { name: string; kind: string; namespaced: boolean }[] }>(
      apiVersion === "v1" ? "/api/v1" : `/apis/${apiVersion}`,
      { signal },
    ).catch((error) => (toApiError(error).code === 404 ? undefined : Promise.reject(error)));
    const found = list?.resources?.find((one) => one.kind === kind && !one.name.includes("/"));
    if (found) return { apiVersion, kind, plural: found.name, namespaced: found.namespaced };
    if (attempt >= attempts) throw new ApiError(404, `The cluster does not serve ${kind} in ${apiVersion}.`);
    await sleep(500);
  }
}

function definesKind(manifest: Mapping, { kind }: Reference): boolean {
  return (
    manifest.get("kind") === "CustomResourceDefinition" &&
    mappingAt(mappingAt(manifest, "spec"), "names").get("kind") === kind
  );
}

function isGone(path: string, signal: AbortSignal): Promise<boolean> {
  return requestJson(path, { signal }).then(
    () => false,
    (error) => toApiError(error).code === 404,
  );
}

/** In order, and also after a failure. What `before` has created is not sent again while it exists. */
export async function* createAll(
  manifests: Mapping[],
  namespace: string,
  dryRun: boolean,
  before: Outcome[],
  signal: AbortSignal,
): AsyncIterable<Outcome> {
  const accepted: Mapping[] = [];
  for (const manifest of manifests) {
    const object = describe(manifest, namespace);
    mappingAt(manifest, "metadata").delete("resourceVersion"); // as kubectl does, for exported objects
    const newKind = accepted.some((one) => definesKind(one, object));
    try {
      const resource = await findResource(object, newKind && !dryRun ? NEW_KIND_ATTEMPTS : 1, signal);
      if (!resource.namespaced) object.namespace = "";
      const [path, body] = [pathOf(resource, { namespace: object.namespace }), toJson(manifest)];
      let outcome = before.find(({ sent }) => sent === path + body);
      if (!outcome || (await isGone(pathOf(resource, outcome.object), signal))) {
        const query = { fieldValidation: "Strict", dryRun: dryRun ? "All" : undefined };
        const response = await request(path, { method: "POST", query, body, signal });
        const detail = warningsOf(response).join(" ");
        const severity = detail ? "warning" : "ok";
        outcome = dryRun
          ? { label: "Valid", severity, detail, object }
          : {
              label: "Created",
              severity,
              detail,
              object: referenceTo(await response.json()),
              sent: path + body,
            };
      }
      accepted.push(manifest);
      yield outcome;
    } catch (thrown) {
      const { code, message, details } = toApiError(thrown);
      const newNamespace =
        details.kind === "namespaces" &&
        accepted.some((one) => one.get("kind") === "Namespace" && describe(one).name === object.namespace);
      yield dryRun && code === 404 && (newKind || newNamespace)
        ? {
            label: "Not checked",
            severity: "neutral",
            detail: `Its ${newKind ? "kind" : "namespace"} does not exist yet.`,
            object,
          }
        : { label: "Failed", severity: "error", detail: message, object };
    }
  }
}
