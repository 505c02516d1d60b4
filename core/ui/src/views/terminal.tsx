// A terminal in a container. It connects only on request, so that a link cannot run a command.
import "./pages"; // see components/lazy.tsx
import "../components/adopted-styles";
import { FitAddon } from "@xterm/addon-fit";
import { Terminal as Xterm } from "@xterm/xterm";
import type { VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { Exec } from "../api/exec";
import { pathOf, pods } from "../api/resources";
import type { Pod } from "../api/types";
import { useContainer } from "./pod";

const SHELL = ["sh", "-c", "export TERM=xterm-256color; command -v bash >/dev/null && exec bash; exec sh"];
/** A WebSocket cannot slow its sender down. */
const MAX_BACKLOG_BYTES = 4 << 20;

interface Session {
  podPath: string;
  container: string;
  command: string[];
}

/** Returns the function that ends it. */
function start(
  element: HTMLElement,
  { podPath, container, command }: Session,
  report: (status: string) => void,
): () => void {
  const { fontFamily, backgroundColor: background } = getComputedStyle(element);
  const terminal = new Xterm({
    fontFamily,
    fontSize: 13,
    scrollback: 5000,
    theme: { background },
    linkHandler: { activate() {} },
  });
  const fit = new FitAddon();
  let backlog = 0;
  terminal.loadAddon(fit);
  terminal.open(element);
  // The browser keeps Shift+Tab and Ctrl+V.
  terminal.attachCustomKeyEventHandler(
    ({ key, shiftKey, ctrlKey }) => !(key === "Tab" && shiftKey) && !(key === "v" && ctrlKey),
  );
  report("Connecting…");
  const exec = new Exec(podPath, container, command, {
    opened() {
      report(`Connected to ${container}. Shift+Tab moves the focus out. Leaving this page ends the session.`);
      fit.fit();
      exec.resize(terminal.cols, terminal.rows);
      terminal.focus();
    },
    output(data) {
      if (backlog > MAX_BACKLOG_BYTES)
        return report(`Connected to ${container}. Some output came too fast and was skipped.`);
      backlog += data.length;
      terminal.write(data, () => {
        backlog -= data.length;
      });
    },
    ended: report,
  });
  terminal.onData((text) => exec.input(text));
  terminal.onResize(({ cols, rows }) => exec.resize(cols, rows));
  const resizes = new ResizeObserver(() => fit.fit());
  resizes.observe(element);
  return () => {
    resizes.disconnect();
    exec.close();
    terminal.dispose();
  };
}

export default function Terminal({ object: pod }: { object: Pod }): VNode {
  const box = useRef<HTMLDivElement>(null);
  const [container, picker] = useContainer(pod);
  const [program, setProgram] = useState("");
  const [session, setSession] = useState<Session>();
  const [status, setStatus] = useState("Not connected.");
  useLayoutEffect(() => session && start(box.current as HTMLElement, session, setStatus), [session]);
  const connect = (event: Event): void => {
    event.preventDefault();
    setSession({
      podPath: pathOf(pods, pod.metadata),
      container,
      command: program.trim() ? program.trim().split(/\s+/) : SHELL,
    });
  };
  return (
    <>
      <form class="controls" onSubmit={connect}>
        {picker}
        <label>
          Command
          <input
            placeholder="bash or sh"
            autocapitalize="off"
            value={program}
            onInput={(event) => setProgram(event.currentTarget.value)}
          />
        </label>
        <button type="submit" class="primary">
          {session ? "Reconnect" : "Connect"}
        </button>
        <output class="muted">{status}</output>
      </form>
      <div class="pane screen">
        <div ref={box} />
      </div>
    </>
  );
}
