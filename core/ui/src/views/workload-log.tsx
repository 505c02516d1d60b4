// The followed logs of a workload's pods, as one.
import type { VNode } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import { requestText, toApiError, withQuery } from "../api/client";
import { type Loaded, useWatch } from "../api/hooks";
import * as api from "../api/resources";
import type { ContainerStatus, Workload } from "../api/types";
import { LoadErrors, Notice, Select } from "../components/basics";
import { formatSelector, join } from "../model/format";
import { mergeLogs } from "../model/logs";
import { statusesOf } from "../model/state";
import { Store, useStore } from "../store";
import { LogView, TAIL_LINES, useFollowedLog, useTimestamps } from "./logs";

const MAX_STREAMS = 20;

/** Keeps one container's log in `logs`, by its path. */
function Follower({
  path,
  status,
  logs,
}: {
  path: string;
  status: ContainerStatus;
  logs: Store<Map<string, Loaded<string>>>;
}): null {
  const { data, error, loading } = useFollowedLog(path, Boolean(status.state?.running), status.containerID);
  useLayoutEffect(() => {
    logs.set(new Map(logs.value).set(path, { data, error, loading }));
    return () => void logs.value.delete(path);
  }, [logs, path, data, error, loading]);
  return null;
}

export function WorkloadLog({ object: { metadata, spec } }: { object: Workload }): VNode {
  const pods = useWatch(api.pods, {
    namespace: metadata.namespace,
    labelSelector: formatSelector(spec.selector ?? {}),
  });
  const [container, setContainer] = useState("");
  const [timestamps, timestampsControl] = useTimestamps();
  const [store] = useState(() => new Store(new Map<string, Loaded<string>>()));
  const logs = useStore(store);
  const names = [...new Set(pods.items.flatMap(statusesOf).map(({ name }) => name))];
  const streams = pods.items
    .toSorted((a, b) =>
      (b.metadata.creationTimestamp ?? "").localeCompare(a.metadata.creationTimestamp ?? ""),
    )
    .flatMap((pod) =>
      statusesOf(pod)
        .filter(({ name, containerID }) => containerID && (!container || name === container))
        .map((status) => ({
          status,
          prefix: join("/", pod.metadata.name, !container && names.length > 1 && status.name),
          path: withQuery(`${api.pathOf(api.pods, pod.metadata)}/log`, {
            container: status.name,
            timestamps: true,
          }),
        })),
    );
  const followed = streams.slice(0, MAX_STREAMS);
  const sources = [pods, ...followed.map(({ path }) => logs.get(path) ?? { loading: true })];
  const data = mergeLogs(
    followed.map(({ prefix, path }) => [prefix, logs.get(path)?.data ?? ""]),
    timestamps,
  )
    .slice(-TAIL_LINES)
    .join("");
  const readAll = async (signal: AbortSignal): Promise<string> => {
    const texts: [string, string][] = [];
    for (const { prefix, path } of streams)
      texts.push([
        prefix,
        await requestText(path, { signal }).catch((error) =>
          Promise.reject(new Error(`${prefix}: ${toApiError(error).message}`)),
        ),
      ]);
    return mergeLogs(texts, timestamps).join("");
  };
  return (
    <>
      {followed.map(({ path, status }) => (
        <Follower key={path} path={path} status={status} logs={store} />
      ))}
      <LoadErrors sources={sources} />
      {streams.length > MAX_STREAMS && (
        <Notice>
          This follows the newest {MAX_STREAMS} of {streams.length} containers. Download has all of them.
        </Notice>
      )}
      <LogView
        log={{ data, loading: sources.some(({ loading }) => loading) }}
        path={container}
        name={metadata.name}
        readAll={readAll}
      >
        <Select
          label="Container"
          value={container}
          options={[["", "All"], ...names]}
          onChange={setContainer}
        />
        {timestampsControl}
      </LogView>
    </>
  );
}
