// API data for components.
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { Store, useStore } from "../store";
import { batched, updateInBatch } from "./batch";
import { type ApiError, now, request, sleep, toApiError, token, warningsOf } from "./client";
import { Informer, type Selection, type Snapshot } from "./informer";
import type { Resource } from "./resources";
import type { KubeObject } from "./types";

/** An unused informer stays for a moment, because the next page often needs the same list. */
const LINGER_MS = 3000;
const RETRY_MS = 5000;
const shared = new Map<string, { informer: Informer; users: number; timer?: number }>();

token.subscribe(() => {
  for (const { informer } of shared.values()) informer.stop();
  shared.clear();
});

const UNWANTED = new Store<Snapshot<KubeObject>>({ items: [], loading: false });

/** Without `wanted`, it requests nothing and has no items. */
export function useWatch<T extends KubeObject>(
  resource: Resource<T>,
  selection: Selection = {},
  wanted = true,
): Snapshot<T> {
  const key = JSON.stringify([resource.apiVersion, resource.plural, selection]);
  if (wanted && !shared.has(key)) shared.set(key, { informer: new Informer(resource, selection), users: 0 });
  const entry = wanted ? shared.get(key) : undefined;
  useLayoutEffect(() => {
    if (!entry) return;
    entry.users++;
    clearTimeout(entry.timer);
    return () => {
      if (--entry.users) return;
      entry.timer = setTimeout(() => {
        entry.informer.stop();
        if (shared.get(key) === entry) shared.delete(key);
      }, LINGER_MS);
    };
  }, [entry, key]);
  return useStore(entry?.informer ?? UNWANTED) as Snapshot<T>;
}

export interface Loaded<T> {
  data?: T;
  loading: boolean;
  error?: ApiError;
}

/** Calls `load` when the key changes, after a transient error, and every `everyMs` while the tab is visible. */
export function useLoad<T>(key: string, load: (signal: AbortSignal) => Promise<T>, everyMs = 0): Loaded<T> {
  const [state, setState] = useState<{ key: string; data?: T; error?: ApiError }>();
  const latest = useRef(load);
  latest.current = load;
  useLayoutEffect(() => {
    const stopper = new AbortController();
    const { signal } = stopper;
    void (async () => {
      let data: T | undefined;
      while (!signal.aborted) {
        let error: ApiError | undefined;
        try {
          data = await latest.current(signal);
        } catch (thrown) {
          error = toApiError(thrown);
          if (!error.transient) data = undefined;
        }
        const loaded = { key, data, error };
        updateInBatch(() => signal.aborted || setState(loaded));
        if (!everyMs && !error?.transient) return;
        await sleep(error?.transient ? RETRY_MS : everyMs);
        while (document.hidden && !signal.aborted) await sleep(500);
      }
    })();
    return () => stopper.abort();
  }, [key, everyMs]);
  return state?.key === key ? { data: state.data, error: state.error, loading: false } : { loading: true };
}

/** For resources that are computed on request and cannot be watched. */
export function usePoll<T>(path: string, everyMs = 15_000): Loaded<T> & { warnings?: string[] } {
  const { data, ...rest } = useLoad(
    path,
    (signal) =>
      batched(async () => {
        const response = await request(path, { signal });
        return { body: (await response.json()) as T, warnings: warningsOf(response) };
      }),
    everyMs,
  );
  return { ...rest, data: data?.body, warnings: data?.warnings };
}

export interface Task {
  busy: boolean;
  error?: ApiError;
  /** The signal is aborted when the component goes away. Does nothing while busy. */
  run(work: (signal: AbortSignal) => Promise<unknown>): Promise<void>;
}

/** The state of something that the user has started. */
export function useTask(): Task {
  const [state, setState] = useState<Omit<Task, "run">>({ busy: false });
  const [stopper] = useState(() => new AbortController());
  useEffect(() => () => stopper.abort(), [stopper]);
  return {
    ...state,
    async run(work) {
      if (state.busy) return;
      setState({ busy: true });
      setState({ busy: false, error: await work(stopper.signal).then(() => undefined, toApiError) });
    },
  };
}

const ticks = new Store(0);
setInterval(() => ticks.set(ticks.value + 1), 5000);

/** The server's time. The component is rendered again every few seconds. */
export function useNow(): number {
  useStore(ticks);
  return now();
}
