// Whether this API server responds and has quorum. Without quorum, only /readyz tells why.
import { useEffect } from "preact/hooks";
import { Store } from "../store";
import { now, request, sleep, toApiError } from "./client";

const EVERY_MS = 4000;

export interface Outage {
  title: string;
  detail: string;
  /** When this page first saw it. */
  since: string;
}

export const outage = new Store<Outage | undefined>(undefined);

async function check(signal: AbortSignal): Promise<Omit<Outage, "since"> | undefined> {
  try {
    await request("/readyz", { signal, timeoutMs: 10_000 });
    return undefined;
  } catch (thrown) {
    const { code, message } = toApiError(thrown);
    if (code === 0)
      return {
        title: "Reconnecting",
        detail: `${message} If another node has taken over the address, reload the page to accept its certificate. If the node stays down, use another one's address.`,
      };
    if (code < 500) return undefined;
    if (message.includes("[-]store-space"))
      return { title: "The store's disk is full", detail: "Free some space on this control plane node." };
    const detail = /^control plane: (.*)/m.exec(message)?.[1] ?? message.replace(/^\[\+\].*\n/gm, "");
    return { title: message.includes("[-]etcd ") ? "No quorum" : "The API server is not ready", detail };
  }
}

/** Keeps `outage` current while the component exists. */
export function useHealthChecks(): void {
  useEffect(() => {
    const stopper = new AbortController();
    void (async () => {
      for (;;) {
        const found = await check(stopper.signal);
        if (stopper.signal.aborted) return;
        outage.set(found && { ...found, since: outage.value?.since ?? new Date(now()).toISOString() });
        await sleep(EVERY_MS);
      }
    })();
    return () => stopper.abort();
  }, []);
}
