// The points to which a claim can be restored, and VolumeRestores.
import { ApiError, request, requestJson, sleep, toApiError } from "./client";
import type { RestoreSpec, VolumeJob, VolumeRestore } from "./machine-types";
import { pathOf, volumeJobs, volumeRestores } from "./resources";

const POLL_MS = 500;
/** The server's release, the stored format, the node or the user's rights allow no List job. */
const REFUSALS = [400, 403, 404, 422];

export type ClaimName = { namespace?: string; name: string };

/** Either a job that has succeeded, or why the API has refused it. */
export interface Listing {
  job?: VolumeJob;
  refusal?: string;
}

function ignoreNotFound(error: unknown): undefined {
  if (toApiError(error).code !== 404) throw error;
}

/** undefined: the job has expired, as behind a long restore on its node. */
async function awaitJob(path: string, signal: AbortSignal): Promise<VolumeJob | undefined> {
  for (;;) {
    await sleep(POLL_MS);
    const job = await requestJson<VolumeJob>(path, { signal }).catch(ignoreNotFound);
    if (job?.status?.phase === "Failed") throw new ApiError(409, job.status.message ?? "The job has failed.");
    if (!job || job.status?.phase === "Succeeded") return job;
  }
}

/** Asks a node what that restore would do. nodeName: only for a claim without a volume. */
export async function listPoints(
  { namespace, name }: ClaimName,
  restore: RestoreSpec,
  signal: AbortSignal,
  nodeName?: string,
): Promise<Listing> {
  const spec = { type: "List", claim: { namespace, name }, restore, nodeName };
  const body = { metadata: { generateName: "list-" }, spec };
  try {
    for (;;) {
      const { metadata } = await requestJson<VolumeJob>(pathOf(volumeJobs), { method: "POST", body });
      const path = pathOf(volumeJobs, metadata);
      // If the deletion fails, the leader deletes it later.
      const job = await awaitJob(path, signal).finally(() =>
        request(path, { method: "DELETE" }).catch(() => undefined),
      );
      if (job) return { job };
    }
  } catch (thrown) {
    const { code, message } = toApiError(thrown);
    if (REFUSALS.includes(code)) return { refusal: message };
    throw thrown;
  }
}

export function deleteRestore(claim: ClaimName): Promise<Response> {
  return request(pathOf(volumeRestores, claim), { method: "DELETE" });
}

/** Replaces one that has succeeded. Strict, because an older server would drop spec.snapshot. */
export async function startRestore(claim: ClaimName, spec: RestoreSpec): Promise<void> {
  const old = await requestJson<VolumeRestore>(pathOf(volumeRestores, claim)).catch(ignoreNotFound);
  if (old && old.status?.phase !== "Succeeded")
    throw new Error("Another restore of this claim has not finished. Cancel it on the claim's page first.");
  if (old) await deleteRestore(claim);
  await request(pathOf(volumeRestores, { namespace: claim.namespace }), {
    method: "POST",
    query: { fieldValidation: "Strict" },
    body: { metadata: { name: claim.name }, spec },
  });
}
