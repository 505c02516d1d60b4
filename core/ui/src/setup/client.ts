// Requests to the installer. core/machine/install/page/page.h has the routes.
import { ApiError, type Query, responseError, withQuery } from "../api/client";
import { Store, tabStore } from "../store";

export const session = tabStore("keelson.setup");
/** Why the code is asked for again. */
export const sessionMessage = new Store("");

export interface Disk {
  path: string;
  model: string;
  serial: string;
  sizeBytes: number;
  content: string;
  usable: boolean;
  hasData: boolean;
}

export interface Nic {
  name: string;
  mac?: string;
  driver?: string;
  carrier: boolean;
  speedMbps?: number;
}

export interface Machine {
  version: string;
  addresses: string[];
  hardware: {
    manufacturer?: string;
    product?: string;
    memoryBytes?: number;
    tpm?: boolean;
    cpu: { threads: number };
  };
  disks: Disk[];
  /** The one whose node the rescue page serves. */
  rescueDisk?: string;
  interfaces: Nic[];
}

export type Purpose = "create" | "join" | "restore";

export interface Setting {
  key: string;
  value?: string;
  reason?: string;
}

/** The lists are absent if the backup has no NodeMachine for it. */
export interface BackupNode {
  name: string;
  controlPlane: boolean;
  complete?: boolean;
  settings?: Setting[];
  dropped?: Setting[];
  misfits?: Setting[];
  tooLarge?: boolean;
}

export type Bucket = Record<
  | "endpoint"
  | "bucket"
  | "prefix"
  | "region"
  | "addressing"
  | "ca"
  | "accessKeyId"
  | "secretAccessKey"
  | "sessionToken",
  string
>;

export interface BucketListing {
  backups: { key: string; time: string; sizeBytes: number }[];
  omitted: number;
}

export type BackupSource = File | (Bucket & { key: string });

export interface BackupVolume {
  claim: string;
  node: string;
  onDataDisk?: boolean;
  /** The name of the Backup that restores it. */
  backup?: string;
  neverSucceeded?: boolean;
}

interface Summary {
  files: string[];
  server?: string;
  caFingerprint?: string;
  console?: string;
  protectedByTpm?: boolean;
  lacksBackupPassphrase?: boolean;
  encryptsVolumes?: boolean;
  /** Of this node, if a restore has one for it. */
  name?: string;
  replaces?: string;
  backup?: {
    time: string;
    objects: number;
    hasKeys: boolean;
    nodes: BackupNode[];
    volumes?: BackupVolume[];
    omittedVolumes?: number;
  };
}

export interface Plan extends Summary {
  purpose: Purpose;
  disk: Disk;
  config: string;
  /** Of the files, by name. */
  contents: Record<string, string>;
}

/** Without a time limit: an upload or the installation takes as long as it takes. */
async function call(method: string, path: string, query?: Query, body?: BodyInit, bearer = session.value) {
  const headers = { Authorization: `Bearer ${bearer}` };
  const response = await fetch(withQuery(`/setup/${path}`, query), { method, headers, body }).catch(() => {
    throw new ApiError(0, `No response from ${location.host}. See the machine's screen.`);
  });
  if (response.ok) return response;
  if (response.status === 401 && session.value) {
    sessionMessage.set("The installer has restarted, or someone else has entered the code.");
    session.set("");
  }
  throw await responseError(response);
}

/** The one that the installer has, so that correcting a passphrase does not transfer it again. */
let loaded: BackupSource | undefined;

function time(): number {
  return Math.floor(Date.now() / 1000);
}

export async function logIn(code: string): Promise<void> {
  loaded = undefined;
  if (!/^[ -~]+$/.test(code)) throw new Error("The code has only letters, digits and a hyphen.");
  session.set(await (await call("POST", "session", {}, undefined, code)).text());
}

export async function loadMachine(): Promise<Machine> {
  return (await call("GET", "machine")).json();
}

export async function listBucket(bucket: Bucket): Promise<BucketListing> {
  return (await call("POST", "bucket", { time: time() }, JSON.stringify(bucket))).json();
}

export async function loadBackup(source: BackupSource): Promise<void> {
  if (source === loaded) return;
  loaded = undefined;
  if (source instanceof File) await call("PUT", "backup", {}, source);
  else await call("POST", "download", { time: time() }, JSON.stringify(source));
  loaded = source;
}

/** replace: a node of the backup that the user has confirmed to be off. */
export async function makePlan(
  purpose: Purpose,
  disk: Disk,
  config: string,
  replace?: string,
): Promise<Plan> {
  const query = { time: time(), replace, poweredOff: replace };
  const summary: Summary = await (await call("POST", purpose, query, config)).json();
  const contents: Record<string, string> = {};
  for (const name of summary.files) contents[name] = await (await call("GET", name)).text();
  return { ...summary, purpose, disk, config, contents };
}

/** erase: the disk's path as the user has typed it, or "". */
export async function install(disk: Disk, erase: string): Promise<void> {
  await call("POST", "install", { disk: disk.path, erase });
}
