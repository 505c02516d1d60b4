// A live copy of a list or of one object: reads it, watches it, and recovers from lost connections.
import { Store } from "../store";
import { updateInBatch } from "./batch";
import { ApiError, readStream, request, requestJson, sleep, toApiError } from "./client";
import { pathOf, type Resource } from "./resources";
import type { KubeObject } from "./types";

const PAGE_SIZE = 500;
const PUBLISH_MS = 200;
const POLL_MS = 10_000;
const MAX_RETRY_MS = 5000;
const WATCH_SECONDS = 120;
const TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io, application/json";

export interface Selection {
  namespace?: string;
  name?: string;
  labelSelector?: string;
  fieldSelector?: string;
  /** Only metadata, and the cells that `kubectl get` prints. */
  table?: boolean;
}

export interface Snapshot<T> {
  items: T[];
  columns?: { name: string; priority: number }[];
  /** The first list is incomplete. */
  loading: boolean;
  /** Why the items are missing or out of date. */
  error?: ApiError;
}

/** A list, a Table, an object or a Status. */
interface Body extends KubeObject {
  metadata: KubeObject["metadata"] & { continue?: string };
  items?: KubeObject[];
  rows?: { cells: unknown[]; object: KubeObject }[];
  columnDefinitions?: Snapshot<unknown>["columns"];
  code: number;
  message: string;
}

export function keyOf({ metadata }: KubeObject): string {
  return `${metadata.namespace ?? ""}/${metadata.name}`;
}

export class Informer extends Store<Snapshot<KubeObject>> {
  private objects = new Map<string, KubeObject>();
  private state: Omit<Snapshot<KubeObject>, "items"> = { loading: true };
  private resourceVersion = "";
  private publishTimer = 0;
  private readonly stopper = new AbortController();

  constructor(
    private readonly resource: Resource,
    private readonly selection: Selection,
  ) {
    super({ items: [], loading: true });
    void this.run();
  }

  stop(): void {
    this.stopper.abort();
  }

  private publish(change: Partial<typeof this.state> = {}): void {
    clearTimeout(this.publishTimer);
    this.publishTimer = 0;
    Object.assign(this.state, change);
    const snapshot = { ...this.state, items: [...this.objects.values()] };
    updateInBatch(() => this.set(snapshot));
  }

  private publishSoon(): void {
    this.publishTimer ||= setTimeout(() => this.publish(), PUBLISH_MS);
  }

  private async run(): Promise<void> {
    let failures = 0;
    let watchable = this.resource.verbs?.includes("watch") ?? true;
    while (!this.stopper.signal.aborted) {
      let watching = false;
      try {
        if (!watchable || !this.resourceVersion || this.selection.name) {
          await this.list();
          this.publish({ loading: false, error: undefined });
        }
        // A page paints its lists before it opens their watches.
        if (!this.selection.name) await sleep(PUBLISH_MS);
        watching = watchable;
        if (watchable) await this.watch();
        failures = 0;
        await sleep(watchable ? PUBLISH_MS : POLL_MS);
      } catch (thrown) {
        const error = toApiError(thrown);
        // Without quorum, a server still has its last state. The error stays, as that may be out of date.
        if (error.code === 503 && this.state.loading) await this.list("0").catch(() => undefined);
        // After a restore from a backup, the version may never come again.
        this.resourceVersion = "";
        if (watching && [403, 405].includes(error.code)) {
          watchable = false;
          continue;
        }
        const retrySoon = error.transient || error.code === 410;
        if (!retrySoon) this.objects.clear();
        if (error.code !== 410) this.publish({ error, loading: false });
        await sleep(retrySoon ? Math.min(MAX_RETRY_MS, 250 * 2 ** failures++) : POLL_MS);
      }
    }
  }

  private unpack(body: Body, isList: boolean): KubeObject[] {
    const { apiVersion, kind } = this.resource;
    const isTable = this.selection.table && body.apiVersion === "meta.k8s.io/v1";
    if (isTable && body.columnDefinitions?.length) this.state.columns = body.columnDefinitions;
    const objects = isTable
      ? body.rows?.map(({ object, cells }) => ({ ...object, cells }))
      : isList
        ? body.items
        : [body];
    return (objects ?? []).map((object) => {
      object.metadata.managedFields = undefined;
      return Object.assign(object, { apiVersion, kind });
    });
  }

  /** The first list shows page by page. A later one replaces the items when it is complete. */
  private async list(resourceVersion?: "0"): Promise<void> {
    const { name, labelSelector, fieldSelector, table } = this.selection;
    const objects = new Map<string, KubeObject>();
    if (this.state.loading) this.objects = objects;
    let next: string | undefined;
    do {
      const body = await requestJson<Body>(pathOf(this.resource, this.selection), {
        query:
          name || resourceVersion
            ? { labelSelector, fieldSelector, resourceVersion }
            : { labelSelector, fieldSelector, limit: PAGE_SIZE, continue: next },
        accept: table ? TABLE : undefined,
        signal: this.stopper.signal,
      });
      for (const object of this.unpack(body, !name)) objects.set(keyOf(object), object);
      // One object's version can be older than the server's history.
      this.resourceVersion = name ? "" : (body.metadata.resourceVersion ?? "");
      next = body.metadata.continue;
      if (this.state.loading) this.publishSoon();
    } while (next);
    this.objects = objects;
  }

  private async watch(): Promise<void> {
    const { namespace, name, labelSelector, fieldSelector, table } = this.selection;
    // A connection that died without a reset would never end.
    const watch = new AbortController();
    const deadline = setTimeout(() => watch.abort(), (WATCH_SECONDS + 15) * 1000);
    try {
      const response = await request(pathOf(this.resource, { namespace }), {
        query: {
          watch: true,
          allowWatchBookmarks: true,
          timeoutSeconds: WATCH_SECONDS,
          resourceVersion: this.resourceVersion,
          labelSelector,
          fieldSelector: name ? fieldEquals("metadata.name", name) : fieldSelector,
        },
        accept: table ? TABLE : undefined,
        signal: AbortSignal.any([this.stopper.signal, watch.signal]),
      });
      let partial = "";
      await readStream(response, (text) => {
        const lines = text.split("\n");
        lines[0] = partial + lines[0];
        partial = lines.pop() ?? "";
        for (const line of lines) if (line) this.apply(JSON.parse(line));
      });
    } finally {
      clearTimeout(deadline);
      watch.abort();
    }
  }

  private apply({ type, object: body }: { type: string; object: Body }): void {
    if (type === "ERROR") throw new ApiError(body.code, body.message);
    this.resourceVersion = body.metadata.resourceVersion ?? "";
    if (type === "BOOKMARK") return;
    for (const object of this.unpack(body, false)) {
      if (type === "DELETED") this.objects.delete(keyOf(object));
      else this.objects.set(keyOf(object), object);
    }
    this.publishSoon();
  }
}

export function fieldEquals(field: string, value: string): string {
  return `${field}=${value.replace(/[\\,=]/g, "\\$&")}`;
}
