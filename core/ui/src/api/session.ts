// Logging in and out, and who the user is.

import { selectedNamespace } from "../router";
import { tabStore } from "../store";
import { base64url, loadKey, storeKey } from "./browser-key";
import { IDENTITY_PATH, loginMessage, request, requestJson, sleep, toApiError, token } from "./client";
import { tokenFromProvider } from "./oidc";

const SESSION_PATH = "/console/session";
export const BROWSERS_PATH = "/console/browsers";
const SESSION_PREFIX = "keelson-session.";
const CODE = /keelson-code\.[\w.-]+/;
const CODE_ATTEMPTS = 30;
/** CONSOLE_REMEMBER_MINUTES of the server. */
const OFFER_MS = 15 * 60_000;

const ECDSA = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };

/** "UNTIL ENDS_MS": how long this login could be remembered, and when the offer ends. Or "". */
export const rememberOffer = tabStore("keelson.offer");

/** The name of the token's user, once it is known. */
const knownUser = tabStore("keelson.user");

token.subscribe(() => {
  rememberOffer.set("");
  knownUser.set("");
});

interface Session {
  token: string;
  rememberUntil?: string;
}

async function userName(bearer: string): Promise<string> {
  const review = await requestJson<{ status: { userInfo: { username: string } } }>(IDENTITY_PATH, {
    method: "POST",
    bearer,
    body: {},
  });
  return review.status.userInfo.username;
}

export async function currentUser(): Promise<string> {
  const bearer = token.value;
  const name = knownUser.value || (await userName(bearer));
  if (bearer === token.value) knownUser.set(name);
  return name;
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
async function redeem(code: string): Promise<Session> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await requestJson<Session>(SESSION_PATH, { method: "POST", bearer: code });
    } catch (thrown) {
      const error = toApiError(thrown);
      if (error.code === 401) throw new Error("This link has expired or was already used. Get a new one.");
      if (error.code !== 503 || attempt === CODE_ATTEMPTS) throw error;
      await sleep(2000);
    }
  }
}

async function logInByCode(code: string, namespaceHint?: string | null): Promise<void> {
  const session = await redeem(code);
  await logIn(session.token, namespaceHint);
  rememberOffer.set(session.rememberUntil ? `${session.rememberUntil} ${Date.now() + OFFER_MS}` : "");
}

/** With a token, or with any text that has a login code in it. */
export async function logInByText(text: string): Promise<void> {
  const code = CODE.exec(text)?.[0];
  await (code ? logInByCode(code) : logIn(text.trim().replace(/^Bearer\s+/i, "")));
}

/** Uses a login link, if that is the page's address. */
export async function logInByLink(): Promise<void> {
  const link = new URLSearchParams(location.hash.slice(1));
  const code = link.get("code");
  if (!code) return;
  history.replaceState(null, "", "#/");
  try {
    await logInByCode(code, link.get("namespace"));
  } catch (thrown) {
    loginMessage.set(toApiError(thrown).message);
    token.set("");
  }
}

/** Ends a login at the OpenID Connect issuer, if its response is the page's address. */
export async function logInByRedirect(): Promise<void> {
  try {
    const idToken = await tokenFromProvider();
    if (idToken) await logIn(idToken);
  } catch (thrown) {
    loginMessage.set(toApiError(thrown).message);
  }
}

/** Registering ends the session, and the login page then must wait for the key. */
let registering: Promise<unknown> = Promise.resolve();
/** The ID that this browser had before. Revoking it takes the next session. */
let replaced: string | undefined;

/** For its user. A failure leaves the former key as it is. */
export function rememberBrowser(): Promise<void> {
  const done = (async () => {
    const former = await loadKey();
    await storeKey(former); // fails if the browser allows no storage
    const { privateKey, publicKey } = await crypto.subtle.generateKey(ECDSA, false, ["sign"]);
    const query = { key: base64url(await crypto.subtle.exportKey("raw", publicKey)) };
    const { id, secret } = await requestJson<{ id: string; secret: string }>(BROWSERS_PATH, {
      method: "POST",
      query,
    });
    await storeKey({ id, secret, key: privateKey });
    replaced = former?.id;
    token.set("");
  })();
  registering = done.catch(() => undefined);
  return done;
}

/** Does nothing unless this browser is remembered. */
export async function logInByKey(): Promise<void> {
  await registering;
  const stored = await loadKey();
  if (!stored) return;
  try {
    const { code } = await requestJson<{ code: string }>("/console/challenge", {
      method: "POST",
      bearer: stored.secret,
    });
    const signature = base64url(await crypto.subtle.sign(ECDSA, stored.key, new TextEncoder().encode(code)));
    if (token.value) return; // from another tab
    const session = await requestJson<Session>(SESSION_PATH, {
      method: "POST",
      bearer: code,
      query: { signature },
    });
    const namespace = selectedNamespace.value;
    await logIn(session.token, namespace);
    if (namespace) selectedNamespace.set(namespace);
    // It may be another user's. Without its key, it opens nothing.
    if (replaced) await revokeBrowser(replaced).catch(() => undefined);
    replaced = undefined;
  } catch (thrown) {
    if (toApiError(thrown).code !== 401) throw thrown;
    // The key stays, because a server that is behind or cannot reach the issuer refuses it too.
    loginMessage.set(`This browser is no longer remembered. ${loginMessage.value || "Log in again."}`);
  }
}

export function revokeBrowser(id: string, bearer?: string): Promise<unknown> {
  return request(BROWSERS_PATH, { method: "DELETE", query: { id }, bearer });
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
  const stored = await loadKey();
  if (stored) await storeKey(); // first, or the login page would use it
  token.set("");
  tellTabs({ type: "logout", bearer });
  // Revoking the browser may have ended the session. One of another user is not found.
  const report = (thrown: unknown): void => {
    const { code, message } = toApiError(thrown);
    if (code !== 401 && code !== 404)
      loginMessage.set(`This tab has forgotten the session, but could not revoke it: ${message}`);
  };
  if (stored) await revokeBrowser(stored.id, bearer).catch(report);
  if (bearer.startsWith(SESSION_PREFIX))
    await request(SESSION_PATH, { method: "DELETE", bearer }).catch(report);
}
