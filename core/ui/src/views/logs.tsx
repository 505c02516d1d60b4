// The followed log of a container or a node.

import type { ComponentChildren, VNode } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { type ApiError, readStream, request, requestText, sleep, toApiError, withQuery } from "../api/client";
import { type Loaded, useLoad, useTask } from "../api/hooks";
import { nodes, pathOf, pods } from "../api/resources";
import type { KubeNode, Pod } from "../api/types";
import { Failure, LoadErrors, Select } from "../components/basics";
import { download } from "../components/download";
import { Checkbox } from "../components/fields";
import { CONTROL_CODES, colorRuns } from "../model/logs";
import { containerStatus } from "../model/state";
import { tabStore, useStore } from "../store";
import { useContainer } from "./pod";

export const TAIL_LINES = 1000;
const MAX_CHARACTERS = 200_000;
const RENDER_MS = 200;
const REFRESH_MS = 3000;
const timestampsOn = tabStore("keelson.timestamps");
const colorsOff = tabStore("keelson.no-colors");

/** Whether to show them, and the control that chooses. */
export function useTimestamps(): [boolean, VNode] {
  const on = Boolean(useStore(timestampsOn));
  const control = (
    <Checkbox label="Timestamps" checked={on} onChange={(next) => timestampsOn.set(next ? "on" : "")} />
  );
  return [on, control];
}

function colored(lines: string[]): ComponentChildren {
  return lines.flatMap((line, index) => [
    index > 0 && "\n",
    ...colorRuns(line).map(({ text, color, bold }, at) =>
      color === undefined && !bold ? (
        text
      ) : (
        <span key={`${index} ${at}`} class={`color${color ?? ""}${bold ? " bold" : ""}`}>
          {text}
        </span>
      ),
    ),
  ]);
}

/** After a lost connection it reads the tail again, so that no line is missing or doubled. */
export function useFollowedLog(path: string, follow: boolean, containerID = ""): Loaded<string> {
  const [state, setState] = useState<{ path: string; data?: string; error?: ApiError }>();
  useEffect(() => {
    const stopper = new AbortController();
    const { signal } = stopper;
    let data = "";
    let scheduled = false;
    const showSoon = async (): Promise<void> => {
      if (scheduled) return;
      scheduled = true;
      await sleep(RENDER_MS);
      scheduled = false;
      if (!signal.aborted) setState({ path, data });
    };
    void (async () => {
      while (!signal.aborted) {
        try {
          const response = await request(path, { query: { tailLines: TAIL_LINES, follow }, signal });
          data = "";
          void showSoon();
          await readStream(response, (text) => {
            data = (data + text).slice(-MAX_CHARACTERS);
            void showSoon();
          });
          if (!follow) return;
        } catch (thrown) {
          const error = toApiError(thrown);
          if (!signal.aborted) setState((old) => ({ path, data: old?.path === path ? old.data : "", error }));
          if (!error.transient) return;
        }
        await sleep(REFRESH_MS);
      }
    })();
    return () => stopper.abort();
  }, [path, follow, containerID]);
  return state?.path === path ? { ...state, loading: false } : { loading: true };
}

/** path: of the whole log; with readAll, any text that tells it from others. */
export function LogView({
  log,
  path,
  name,
  children,
  readAll = async (signal) => (await request(path, { signal })).blob(),
}: {
  log: Loaded<string>;
  path: string;
  name: string;
  children: ComponentChildren;
  readAll?(signal: AbortSignal): Promise<BlobPart>;
}): VNode {
  const box = useRef<HTMLPreElement>(null);
  const [filter, setFilter] = useState("");
  // While the user has scrolled up or selected something, the text stands still.
  const [held, setHeld] = useState<{ path: string; text?: string }>();
  const paused = held?.path === path;
  const task = useTask();
  const text = (paused ? held.text : log.data) ?? "";
  const colors = !useStore(colorsOff);
  const lines = text.split(/\r?\n|\r/);
  const matching = lines.filter((line) =>
    line.replace(CONTROL_CODES, "").toLowerCase().includes(filter.toLowerCase()),
  );
  // Older lines stay one piece of text, which is far cheaper to render.
  const split =
    colors && text.search(CONTROL_CODES) >= 0
      ? Math.max(0, matching.length - 2 * TAIL_LINES)
      : matching.length;
  const plain = matching.slice(0, split).join("\n").replace(CONTROL_CODES, "");
  const shown = split < matching.length ? [plain && `${plain}\n`, colored(matching.slice(split))] : plain;
  useLayoutEffect(() => {
    if (!paused) box.current?.scrollTo(0, box.current.scrollHeight);
  });
  const pauseOrFollow = (): void => {
    const { scrollTop, clientHeight, scrollHeight } = box.current as HTMLElement;
    const selection = getSelection();
    const selecting = selection?.type === "Range" && box.current?.contains(selection.anchorNode);
    if (!selecting && scrollTop + clientHeight >= scrollHeight - 2) setHeld(undefined);
    else if (!paused) setHeld({ path, text });
  };
  useLayoutEffect(() => {
    document.addEventListener("selectionchange", pauseOrFollow);
    return () => document.removeEventListener("selectionchange", pauseOrFollow);
  });
  const save = async (signal: AbortSignal): Promise<void> => download(`${name}.log`, await readAll(signal));
  return (
    <>
      <div class="controls">
        {children}
        <Checkbox label="Colors" checked={colors} onChange={(next) => colorsOff.set(next ? "" : "off")} />
        <input
          type="search"
          aria-label="Filter lines"
          placeholder="Filter"
          value={filter}
          onInput={(event) => setFilter(event.currentTarget.value)}
        />
        <button type="button" aria-disabled={task.busy} onClick={() => task.run(save)}>
          Download
        </button>
      </div>
      <LoadErrors sources={[log]} />
      <Failure error={task.error} />
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: it scrolls by keyboard */}
      <pre ref={box} tabIndex={0} class="code pane" aria-busy={log.loading} onScroll={pauseOrFollow}>
        {shown || <span class="muted">{log.loading ? "Loading…" : "No lines."}</span>}
      </pre>
      <p class="muted">
        {paused && "Paused while you scroll back or select text. "}
        {(lines.length > TAIL_LINES || text.length >= MAX_CHARACTERS) &&
          "Only the last lines are shown. Download has all of them."}
      </p>
    </>
  );
}

export function PodLog({ object: pod }: { object: Pod }): VNode {
  const [container, picker] = useContainer(pod);
  const [previous, setPrevious] = useState("");
  const [timestamps, timestampsControl] = useTimestamps();
  const status = containerStatus(pod, container);
  const path = withQuery(`${pathOf(pods, pod.metadata)}/log`, {
    container,
    previous,
    timestamps: timestamps || undefined,
  });
  const log = useFollowedLog(path, !previous && Boolean(status?.state?.running), status?.containerID);
  return (
    <LogView log={log} path={path} name={`${pod.metadata.name}-${container}`}>
      {picker}
      <Select
        label="Run"
        value={previous}
        options={[
          ["", "Current"],
          ["true", "Previous"],
        ]}
        onChange={setPrevious}
      />
      {timestampsControl}
    </LogView>
  );
}

export function NodeLog({ object: node }: { object: KubeNode }): VNode {
  const [query, setQuery] = useState("keelson");
  const [boot, setBoot] = useState("");
  const path = withQuery(`${pathOf(nodes, node.metadata)}/proxy/logs/`, { query, boot });
  const log = useLoad(
    path,
    (signal) => requestText(path, { query: { tailLines: TAIL_LINES }, signal }),
    boot ? 0 : REFRESH_MS,
  );
  return (
    <LogView log={log} path={path} name={node.metadata.name}>
      <Select
        label="Source"
        value={query}
        options={[
          ["keelson", "Keelson"],
          ["kernel", "Kernel"],
          ["all", "Both"],
        ]}
        onChange={setQuery}
      />
      <Select
        label="Boot"
        value={boot}
        options={[
          ["", "Current"],
          ["-1", "Previous"],
        ]}
        onChange={setBoot}
      />
    </LogView>
  );
}
