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
    // After any other failure, the write may have happened.
    if (error.code >= 400 && error.code < 500) await request(path, { method: "DELETE" });
    throw error;
  });
  const { apiVersion, kind } = owner;
  const ownerReferences = [{ apiVersion, kind, name: owner.metadata.name, uid: owner.metadata.uid }];
  await request(path, { method: "PATCH", body: { metadata: { ownerReferences } } });
}

/** Deletes a Secret that saveWithSecret has made for this owner, and no other. */
export async function deleteOwnedSecret(name: string, owner: KubeObject): Promise<void> {
  const path = pathOf(secrets, { namespace: NAMESPACE, name });
  const secret = await requestJson<KubeObject>(path).catch((error) => {
    if (error.code !== 404) throw error;
  });
  if (secret?.metadata.ownerReferences?.some(({ uid }) => uid === owner.metadata.uid))
    await request(path, { method: "DELETE" });
}
