// Which Secrets that Ingresses name do not exist.
import { requestJson, toApiError } from "./client";
import { useLoad } from "./hooks";
import * as api from "./resources";
import { right, useRights } from "./rights";
import type { Ingress } from "./types";

/** Of those that the user may read. Only their metadata is requested. */
export function useMissingSecrets(ingresses: Ingress[]): string[] {
  const accept = "application/json;as=PartialObjectMetadata;v=v1;g=meta.k8s.io";
  const may = useRights();
  const keys = [
    ...new Set(
      ingresses.flatMap(({ metadata, spec }) =>
        (spec.tls ?? []).flatMap(({ secretName = "" }) =>
          /^\w[\w.-]*$/.test(secretName) &&
          may([right("get", api.secrets, { namespace: metadata.namespace })])
            ? `${metadata.namespace}/${secretName}`
            : [],
        ),
      ),
    ),
  ];
  const load = async (signal: AbortSignal): Promise<string[]> => {
    const missing = [];
    for (const key of keys) {
      const [namespace, name] = key.split("/");
      const error = await requestJson(api.pathOf(api.secrets, { namespace, name }), { accept, signal }).then(
        () => undefined,
        toApiError,
      );
      if (error?.code === 404) missing.push(key);
    }
    return missing;
  };
  return useLoad(keys.join(), load, 30_000).data ?? [];
}
