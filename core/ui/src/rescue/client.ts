// Requests to the rescue port. core/machine/rescue/rescue.h has the routes.
import { ApiError, type Query, responseError, sleep, withQuery } from "../api/client";
import { nameSuffix } from "../model/format";
import { Store, tabStore } from "../store";

export const session = tabStore("keelson.rescue");
/** Why the code is asked for again. */
export const sessionMessage = new Store("");

export interface Process {
  name: string;
  state: string;
  restarts: number;
  lastError?: string;
  lastErrorTime?: string;
}

export interface Status {
  name: string;
  version: string;
  controlPlane: boolean;
  /** Only on the ISO: where the node is installed. */
  disk?: string;
  locked?: boolean;
  readOnly?: boolean;
  diskError?: string;
  mayReadData: boolean;
  mayReadSecrets: boolean;
  processes: Process[];
}

export interface Volume {
  name: string;
  path: string;
  disk?: string;
  claim?: string;
  readOnly?: boolean;
  deleted?: boolean;
  hostPath?: boolean;
  error?: string;
}

export interface Entry {
  name: string;
  type: string;
  modified: string;
  sizeBytes: number;
  usedBytes?: number;
}

export interface Backup {
  file: string;
  backup: string;
  time: string;
  sizeBytes: number;
  hasPassphrase?: boolean;
  error?: string;
}

export interface Download {
  id: number;
  source: string;
  state: "Waiting" | "Running" | "Done" | "Failed";
  bytes: number;
  error?: string;
  result?: { changed?: number; errors?: number; errorLines?: string };
}

export interface Listing<T> {
  rows: T[];
  /** Why some may be missing. */
  problems: string[];
}

/** Without a time limit, since a failing disk is slow. */
async function call(method: string, path: string, query?: Query, body?: string, bearer = session.value) {
  const headers = { Authorization: `Bearer ${bearer}` };
  const response = await fetch(withQuery(path, query), { method, headers, body }).catch(() => {
    throw new ApiError(
      0,
      `No response from ${location.host}. If the node has a new certificate, as after unlocking, reload this page.`,
    );
  });
  if (response.ok) return response;
  if (response.status === 401 && session.value) {
    sessionMessage.set("The session has ended, or someone else has entered the code.");
    session.set("");
  }
  throw await responseError(response);
}

export async function logIn(code: string, passphrase: string): Promise<void> {
  if (!/^[ -~]+$/.test(code)) throw new Error("The code has only letters, digits and a hyphen.");
  session.set(await (await call("POST", "/session", {}, passphrase, code)).text());
}

export async function logOut(): Promise<void> {
  await call("DELETE", "/session");
  sessionMessage.set("");
  session.set("");
}

export async function load<T>(path: string): Promise<T> {
  return (await call("GET", path)).json();
}

export async function loadText(method: string, path: string, query?: Query): Promise<string> {
  return (await call(method, path, query)).text();
}

/** A line that names nothing is an error of the listing itself. */
export async function list<T>(path: string, query?: Query): Promise<Listing<T>> {
  const listing: Listing<T> = { rows: [], problems: [] };
  for (const line of (await loadText("GET", path, query)).split("\n").filter(Boolean)) {
    const row = JSON.parse(line);
    if (row.name || row.file) listing.rows.push(row);
    else listing.problems.push(row.path ? `${row.path}: ${row.error}` : row.error);
  }
  return listing;
}

/** Changes when a download has been started. */
export const downloadCount = new Store(0);

/**
 * The browser writes it to the disk as it arrives. It loads in a frame, because Chromium silently drops a
 * link's download if that needs a new connection and the user had to accept the certificate. The frame
 * stays, since the response may take long to begin.
 */
export async function startDownload(
  name: string,
  source: { path: string } | { from: string },
): Promise<void> {
  const src = withQuery("/download", { ticket: await loadText("POST", "/downloads", source), name });
  document.body.append(Object.assign(document.createElement("iframe"), { src, hidden: true }));
  downloadCount.set(downloadCount.value + 1);
}

/** With `waits`, until the node has carried it out. */
export async function restore(from: string, passphrase: string, waits: boolean): Promise<void> {
  const name = `before-restore-${nameSuffix(Date.now())}`;
  const step = async (query: Query, body?: string) =>
    (await call("POST", "/restore", { name, ...query }, body)).json();
  await step({ step: "begin", onlyMember: true });
  const { revision } = await step({ step: "load", from }, passphrase);
  await step({ step: "commit", revision });
  while (waits) {
    const { phase, message } = await step({ step: "status" });
    if (phase === "Restored") return;
    if (phase === "Failed") throw new Error(message);
    await sleep(1000);
  }
}

export interface Installed {
  file?: string;
  lost?: string;
}

/** An empty file keeps the node's own. */
export async function reinstall(file: string, dropStored: boolean, emptyStore: boolean): Promise<void> {
  await call("POST", "/reinstall", { dropStored, emptyStore }, file);
}
