// A restore in place, by the steps of core/controlplane/api/machine/backup_restore.c, as `keelson restore --in-place` does it.
import { type BackupFile, batchesOf } from "../model/backup-file";
import { MINUTE_MS, nameSuffix } from "../model/format";
import { ApiError, loginMessage, now, request, requestJson, sleep, toApiError } from "./client";
import type { Backup } from "./machine-types";
import { backups, pathOf } from "./resources";

const STEP_MS = 2 * MINUTE_MS;
const RESTORE_MS = 20 * MINUTE_MS;

export interface Report {
  volumes?: { name: string; claim?: string; outcome: string }[];
  objects?: { kind: string; name: string; outcome: string }[];
  /** Objects that changed after the replaced state was saved. */
  unsaved?: number;
  /** The restored state does not give the user the access that they had. */
  lockedOut?: boolean;
}

/** file: undefined for the Backup's newest. */
export function fetchBackup(name: string, file: string | undefined, signal: AbortSignal): Promise<Response> {
  return request(`${pathOf(backups, { name })}/content`, { query: { file, plain: true }, signal });
}

export class Restore {
  /** Also that of the Backup with the replaced state. */
  readonly name = `before-restore-${nameSuffix(now())}`;

  constructor(
    readonly file: BackupFile,
    private readonly signal: AbortSignal,
    private readonly onProgress: (text: string) => void,
  ) {}

  private send(step: string, body?: Blob): Promise<Report & { phase?: string }> {
    const query = { step, revision: String(this.file.revision), cluster: this.file.cluster };
    return requestJson(`${pathOf(backups, this)}/restore`, {
      method: "POST",
      query,
      body,
      timeoutMs: STEP_MS,
    });
  }

  /** Until there is a result. Each step can be repeated, so a leader change only delays. */
  private async repeat<T>(doing: string, limitMs: number, attempt: () => Promise<T | undefined>): Promise<T> {
    let state = `${doing}…`;
    for (const end = Date.now() + limitMs; Date.now() < end; await sleep(500)) {
      this.signal.throwIfAborted();
      this.onProgress(state);
      try {
        const result = await attempt();
        if (result) return result;
      } catch (error) {
        if (!(error instanceof ApiError && error.transient)) throw error;
        state = `${doing}: ${error.message}`;
      }
    }
    throw new Error(`Timed out. ${state}`);
  }

  /** Uploads the objects, and changes nothing yet. */
  async plan(): Promise<Report> {
    await this.repeat("Starting", STEP_MS, () => this.send("begin"));
    for await (const { body, total } of batchesOf(this.file.values()))
      await this.repeat(`Uploading object ${total} of ${this.file.count}`, STEP_MS, () =>
        this.send("values", body),
      );
    return this.repeat("Comparing the objects", STEP_MS, () => this.send("plan"));
  }

  private async hasSavedState(): Promise<boolean> {
    try {
      const { status } = await requestJson<Backup>(pathOf(backups, this));
      if (status?.phase === "Failed")
        throw new Error(
          `Nothing was restored, because the current state cannot be saved: ${status.message}. Cancel, and start again.`,
        );
      return status?.phase === "Ready";
    } catch (error) {
      if (toApiError(error).code !== 404) throw error;
      await request(pathOf(backups), {
        method: "POST",
        body: { metadata: { name: this.name }, spec: { encryptAtRest: true } },
      });
      return false;
    }
  }

  async commit(): Promise<Report> {
    await this.repeat("Saving the current state", RESTORE_MS, () => this.hasSavedState());
    let report: Report | undefined;
    // A commit whose response is lost may have happened: only the status tells.
    return this.repeat<Report>("Replacing the state", RESTORE_MS, async () => {
      try {
        const { phase } = await this.send("status");
        if (phase === "Restored") return report ?? {};
        if (phase !== "Staging")
          throw new Error(
            "Nothing was restored: another restore has begun, or this one was idle for ten minutes. Cancel, and start again.",
          );
        report = await this.send("commit");
      } catch (error) {
        const { code } = toApiError(error);
        if (report && code === 401)
          loginMessage.set(
            `Restored. Your token is newer than the backup: log in again. The Backup ${this.name} undoes the restore.`,
          );
        if (report && (code === 401 || code === 403)) return { ...report, lockedOut: true };
        if (code !== 409 && code !== 410) throw error;
      }
      return undefined;
    });
  }

  /** Harmless after a commit. If it fails, the cluster discards the upload in ten minutes. */
  abort(): void {
    this.send("abort").catch(() => undefined);
  }
}
