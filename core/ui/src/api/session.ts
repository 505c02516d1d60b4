// Logging in and out, and who the user is.
import { selectedNamespace } from "../router";
import { loginMessage, request, requestJson, sleep, toApiError, token } from "./client";

const SESSION_PATH = "/console/session";
const SESSION_PREFIX = "keelson-session.";
const CODE = /keelson-code\.[\w.-]+/;
const CODE_ATTEMPTS = 30;

export async function userName(bearer = token.value): Promise<string> {
  const review = await requestJson<{ status: { userInfo: { username: string } } }>(
    "/apis/authentication.k8s.io/v1/selfsubjectreviews",
    { method: "POST", bearer, body: {} },
  );
  return review.status.userInfo.username;
}

/** All namespaces, unless the user may not see them. Then the best guess at their own. */
async function firstNamespace(bearer: string, user: string, hint: string | null): Promise<string> {
  const review = await requestJson<{ status: { allowed: boolean } }>(
    "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews",
    {
      method: "POST",
      bearer,
      body: { spec: { resourceAttributes: { verb: "list", resource: "pods" } } },
    },
  );
  if (review.status.allowed) return "";
  return hint?.match(/^[a-z0-9-]+$/)?.[0] ?? /^system:serviceaccount:([^:]+):/.exec(user)?.[1] ?? "default";
}

async function logIn(bearer: string, namespaceHint: string | null = null): Promise<void> {
  if (!/^[!-~]+$/.test(bearer)) throw new Error("That is not a token: it has spaces or unusual characters.");
  try {
    selectedNamespace.set(await firstNamespace(bearer, await userName(bearer), namespaceHint));
  } catch (thrown) {
    const { code } = toApiError(thrown);
    if (code === 401) throw new Error("The cluster does not accept this token.");
    // Without quorum, the console can still show why.
    if (code !== 503) throw thrown;
  }
  loginMessage.set("");
  token.set(bearer);
}

/** After an installation, the page can be there before the API is. */
async function redeem(code: string): Promise<string> {
  for (let attempt = 1; ; attempt++) {
    try {
      return (await requestJson<{ token: string }>(SESSION_PATH, { method: "POST", bearer: code })).token;
    } catch (thrown) {
      const error = toApiError(thrown);
      if (error.code === 401) throw new Error("This link has expired or was already used. Get a new one.");
      if (error.code !== 503 || attempt === CODE_ATTEMPTS) throw error;
      await sleep(2000);
    }
  }
}

/** With a token, or with any text that has a login code in it. */
export async function logInByText(text: string): Promise<void> {
  const code = CODE.exec(text)?.[0];
  await logIn(code ? await redeem(code) : text.trim().replace(/^Bearer\s+/i, ""));
}

/** Uses a login link, if that is the page's address. */
export async function logInByLink(): Promise<void> {
  const link = new URLSearchParams(location.hash.slice(1));
  const code = link.get("code");
  if (!code) return;
  history.replaceState(null, "", "#/");
  try {
    await logIn(await redeem(code), link.get("namespace"));
  } catch (thrown) {
    loginMessage.set(toApiError(thrown).message);
    token.set("");
  }
}

const tabs = new BroadcastChannel("keelson.login");

type TabMessage = { type: "request" } | { type: "offer" | "logout"; bearer: string; namespace?: string };

function tellTabs(message: TabMessage): void {
  tabs.postMessage(message);
}

/** A tab that opens without a login takes that of another open tab, so that none has to be stored on disk. */
export function shareLoginWithTabs(): void {
  let waiting = !token.value && !loginMessage.value;
  tabs.onmessage = ({ data }: MessageEvent<TabMessage>) => {
    if (data.type === "request") {
      if (token.value) tellTabs({ type: "offer", bearer: token.value, namespace: selectedNamespace.value });
    } else if (data.type === "logout") {
      if (data.bearer === token.value) token.set("");
    } else if (waiting) {
      selectedNamespace.set(data.namespace ?? "");
      token.set(data.bearer);
    }
  };
  token.subscribe(() => {
    waiting = false;
  });
  if (waiting) tellTabs({ type: "request" });
}

export async function logOut(): Promise<void> {
  const bearer = token.value;
  token.set("");
  tellTabs({ type: "logout", bearer });
  if (!bearer.startsWith(SESSION_PREFIX)) return;
  await request(SESSION_PATH, { method: "DELETE", bearer }).catch((thrown) =>
    loginMessage.set(
      `This tab has forgotten the session, but could not revoke it: ${toApiError(thrown).message}`,
    ),
  );
}
