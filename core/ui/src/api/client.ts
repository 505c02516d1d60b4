// Requests to the API server that served this page.
import { Store, tabStore } from "../store";
import { batched } from "./batch";

export const token = tabStore("keelson.token");
/** Why the login page is shown, if the user did not choose it. */
export const loginMessage = new Store("");

export const IDENTITY_PATH = "/apis/authentication.k8s.io/v1/selfsubjectreviews";
const TIMEOUT_MS = 30_000;
let clockOffsetMs = 0;

/** The time by the server's clock, which made the timestamps of objects. */
export function now(): number {
  return Date.now() + clockOffsetMs;
}

/** Of a Status. */
export interface StatusDetails {
  kind?: string;
  name?: string;
  causes?: { reason?: string; message?: string; field?: string }[];
}

export class ApiError extends Error {
  /** code: the HTTP status, or 0 without a response. */
  constructor(
    readonly code: number,
    message: string,
    readonly details: StatusDetails = {},
  ) {
    super(message);
  }

  /** The backup can be downloaded only with ?plain=true. */
  get requiresPlain(): boolean {
    return this.details.causes?.some(({ reason }) => reason === "PlainRequired") ?? false;
  }

  get transient(): boolean {
    return this.code === 0 || this.code === 429 || this.code >= 500;
  }
}

export function toApiError(error: unknown): ApiError {
  return error instanceof ApiError
    ? error
    : new ApiError(0, error instanceof Error ? error.message : String(error));
}

export type Query = Record<string, string | number | boolean | undefined>;

export interface RequestOptions {
  method?: "POST" | "PUT" | "PATCH" | "DELETE";
  query?: Query;
  /** A value, JSON text or bytes. With PATCH, a merge patch by default. */
  body?: object | string | Blob;
  contentType?: string;
  accept?: string;
  /** In place of the session's token; "" for none. */
  bearer?: string;
  /** The caller judges the status, unless that is 401. */
  anyStatus?: boolean;
  signal?: AbortSignal;
  /** Until the response's headers arrive. */
  timeoutMs?: number;
}

export function withQuery(path: string, query: Query = {}): string {
  const pairs = Object.entries(query).flatMap(([key, value]) =>
    value === undefined || value === "" ? [] : [[key, String(value)]],
  );
  return pairs.length ? `${path}${path.includes("?") ? "&" : "?"}${new URLSearchParams(pairs)}` : path;
}

export async function responseError(response: Response): Promise<ApiError> {
  const text = await response.text();
  const isJson = response.headers.get("Content-Type")?.startsWith("application/json");
  const status: { message?: string; details?: StatusDetails } = isJson && text ? JSON.parse(text) : {};
  const message = status.message ?? (text.trim() || `HTTP status ${response.status}`);
  const causes = (status.details?.causes ?? []).map((cause) => cause.message ?? "");
  return new ApiError(
    response.status,
    [message, ...causes.filter((cause) => !message.includes(cause))].join(" "),
    status.details,
  );
}

/** Throws ApiError unless the status is 2xx. A 401 ends the session, if it is this server's own. */
export async function request(path: string, options: RequestOptions = {}): Promise<Response> {
  const { method, body, signal, bearer = token.value } = options;
  const headers = new Headers({ Accept: options.accept ?? "application/json, */*" });
  if (bearer) headers.set("Authorization", `Bearer ${bearer}`);
  const isJson = body && !(body instanceof Blob);
  const subtype = !isJson ? "octet-stream" : method === "PATCH" ? "merge-patch+json" : "json";
  if (body) headers.set("Content-Type", options.contentType ?? `application/${subtype}`);
  const fieldManager =
    isJson && method !== "DELETE" && !/[?&]fieldManager=/.test(path) ? "keelson-ui" : undefined;
  const timeout = new AbortController();
  const timer = setTimeout(() => timeout.abort(), options.timeoutMs ?? TIMEOUT_MS);
  const response = await fetch(withQuery(path, { ...options.query, fieldManager }), {
    method,
    headers,
    body: typeof body === "string" || body instanceof Blob ? body : JSON.stringify(body),
    signal: signal ? AbortSignal.any([signal, timeout.signal]) : timeout.signal,
    cache: "no-store",
    redirect: "error",
  }).catch(() => undefined);
  clearTimeout(timer);
  if (!response) throw new ApiError(0, `No response from ${location.host}.`);
  // The header has whole seconds, so small differences are noise.
  const offsetMs = Date.parse(response.headers.get("Date") ?? "") - Date.now();
  if (!path.includes("/proxy/") && Math.abs(offsetMs - clockOffsetMs) > 3000) clockOffsetMs = offsetMs;
  if (response.ok || (options.anyStatus && response.status !== 401)) return response;
  if (response.status === 401 && bearer && bearer === token.value) {
    if (path === IDENTITY_PATH) {
      loginMessage.set("Your token has expired or was revoked. Log in again.");
      token.set("");
    } else {
      // It may be that of an aggregated API server, a kubelet or a pod.
      await request(IDENTITY_PATH, { method: "POST", body: {} }).catch(() => undefined);
    }
  }
  throw await responseError(response);
}

export function requestJson<T>(path: string, options?: RequestOptions): Promise<T> {
  return batched(async () => (await request(path, options)).json());
}

export async function requestText(path: string, options?: RequestOptions): Promise<string> {
  return (await request(path, options)).text();
}

/** The texts of the Warning headers, which kubectl would print. */
export function warningsOf(response: Response): string[] {
  const quoted = (response.headers.get("Warning") ?? "").matchAll(/299 \S+ "((?:[^"\\]|\\.)*)"/g);
  return [...quoted].map(([, text = ""]) => text.replace(/\\(.)/g, "$1"));
}

/** Passes on the body as it arrives. Throws ApiError if the connection breaks. */
export async function readStream(response: Response, onText: (text: string) => void): Promise<void> {
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  while (reader) {
    const chunk = await reader.read().catch(() => undefined);
    if (!chunk) throw new ApiError(0, `The connection to ${location.host} was lost.`);
    if (chunk.done) return;
    onText(chunk.value);
  }
}

export function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
