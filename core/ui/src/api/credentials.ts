// Secrets in kube-system that hold the credentials of one Notifier or Backup.
import { request, requestJson } from "./client";
import { pathOf, secrets } from "./resources";
import type { KubeObject } from "./types";

const NAMESPACE = "kube-system";

/** Creates a Secret, and has `save` write the object that names it. The Secret is deleted with that object. */
export async function saveWithSecret(
  prefix: string,
  values: Record<string, string>,
  save: (secretName: string) => Promise<KubeObject>,
): Promise<void> {
  const stringData = Object.fromEntries(Object.entries(values).filter(([, value]) => value));
  const { metadata } = await requestJson<KubeObject>(pathOf(secrets, { namespace: NAMESPACE }), {
    method: "POST",
    body: { metadata: { generateName: `${prefix}-` }, stringData },
  });
  const path = pathOf(secrets, metadata);
  const owner = await save(metadata.name).catch(async (error) => {
    // Without a response, the object may exist.
    if (error.code) await request(path, { method: "DELETE" });
    throw error;
  });
  const { apiVersion, kind } = owner;
  const ownerReferences = [{ apiVersion, kind, name: owner.metadata.name, uid: owner.metadata.uid }];
  await request(path, { method: "PATCH", body: { metadata: { ownerReferences } } });
}
