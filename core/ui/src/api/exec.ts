// An interactive command in a container, over the WebSocket protocol v5.channel.k8s.io.
import { request, toApiError, token, withQuery } from "./client";

const [STDIN, STDOUT, STATUS, RESIZE] = [0, 1, 3, 4];
const MAX_MESSAGE_BYTES = 16_384;

export interface ExecHandlers {
  opened(): void;
  output(data: Uint8Array): void;
  /** Not called after close(). */
  ended(message: string): void;
}

/** A browser hides the response to a failed handshake, so the request is repeated without the upgrade. */
async function explainRefusal(path: string): Promise<string> {
  const error = await request(path, { method: "POST" }).then(() => undefined, toApiError);
  return error && !/upgrade/i.test(error.message) ? error.message : "The WebSocket connection failed.";
}

function describeStatus({
  message,
  details,
}: {
  message?: string;
  details?: { causes?: { reason: string; message: string }[] };
}): string {
  const code = details?.causes?.find(({ reason }) => reason === "ExitCode")?.message;
  return code ? `The command exited with code ${code}.` : (message ?? "The command has exited.");
}

export class Exec {
  private readonly socket: WebSocket;

  constructor(podPath: string, container: string, command: string[], handlers: ExecHandlers) {
    const path = withQuery(
      `${podPath}/exec?${new URLSearchParams(command.map((word) => ["command", word]))}`,
      { container, stdin: true, stdout: true, tty: true },
    );
    const credential = btoa(token.value).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
    let outcome: string | undefined;
    this.socket = new WebSocket(`wss://${location.host}${path}`, [
      "v5.channel.k8s.io",
      `base64url.bearer.authorization.k8s.io.${credential}`,
    ]);
    this.socket.binaryType = "arraybuffer";
    this.socket.onopen = () => {
      outcome = "The connection was lost.";
      handlers.opened();
    };
    this.socket.onmessage = ({ data }) => {
      const message = new Uint8Array(data);
      const payload = message.subarray(1);
      if (message[0] === STDOUT) handlers.output(payload);
      if (message[0] === STATUS && payload.length)
        outcome = describeStatus(JSON.parse(new TextDecoder().decode(payload)));
    };
    this.socket.onclose = async () => handlers.ended(outcome ?? (await explainRefusal(path)));
  }

  private send(channel: number, text: string): void {
    const bytes = new TextEncoder().encode(text);
    for (let at = 0; at < bytes.length && this.socket.readyState === WebSocket.OPEN; at += MAX_MESSAGE_BYTES)
      this.socket.send(Uint8Array.of(channel, ...bytes.subarray(at, at + MAX_MESSAGE_BYTES)));
  }

  input(text: string): void {
    this.send(STDIN, text);
  }

  resize(columns: number, rows: number): void {
    this.send(RESIZE, JSON.stringify({ Width: columns, Height: rows }));
  }

  close(): void {
    this.socket.onclose = this.socket.onmessage = null;
    this.socket.close();
  }
}
