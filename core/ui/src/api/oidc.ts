// Login at the OpenID Connect issuer, as core/controlplane/api/auth/oidc/oidc_login.h describes it.
import { tabStore } from "../store";
import { base64url } from "./browser-key";
import { requestJson, toApiError, withQuery } from "./client";

const PATH = "/console/oidc";
const redirectURI = `${location.origin}/ui/`;
/** Only the tab that began a login can end it. */
const pending = tabStore("keelson.oidc");

export interface Provider {
  issuer: string;
  authorizationEndpoint: string;
  clientID: string;
  scope: string;
}

/** Undefined if the cluster has none, or if it refuses anonymous requests for it. */
export function findProvider(signal: AbortSignal): Promise<Provider | undefined> {
  return requestJson<Provider>(PATH, { bearer: "", signal }).catch((error) =>
    toApiError(error).transient ? Promise.reject(error) : undefined,
  );
}

export async function redirectToProvider({
  issuer,
  authorizationEndpoint,
  clientID,
  scope,
}: Provider): Promise<void> {
  const random = (): string => base64url(crypto.getRandomValues(new Uint8Array(32)).buffer);
  const [state, nonce, verifier] = [random(), random(), random()];
  pending.set(JSON.stringify({ issuer, state, nonce, verifier, page: location.hash }));
  location.assign(
    withQuery(authorizationEndpoint, {
      response_type: "code",
      client_id: clientID,
      redirect_uri: redirectURI,
      scope,
      state,
      nonce,
      code_challenge: base64url(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(verifier))),
      code_challenge_method: "S256",
    }),
  );
}

/** The ID token, if the page's address is the issuer's response. */
export async function tokenFromProvider(): Promise<string | undefined> {
  const response = new URLSearchParams(location.search);
  if (!response.has("state")) return undefined;
  const { issuer, state, nonce, verifier, page = "" } = JSON.parse(pending.value || "{}");
  pending.set("");
  history.replaceState(null, "", redirectURI + page);
  dispatchEvent(new HashChangeEvent("hashchange"));
  if (response.get("state") !== state || (response.get("iss") ?? issuer) !== issuer)
    throw new Error("This login was not begun in this tab. Try again.");
  if (response.has("error"))
    throw new Error(
      `The issuer has refused the login: ${response.get("error_description") ?? response.get("error")}`,
    );
  const body = { code: response.get("code"), verifier, redirectURI };
  const { token } = await requestJson<{ token: string }>(PATH, { method: "POST", bearer: "", body });
  const claims = JSON.parse(atob((token.split(".")[1] ?? "").replaceAll("-", "+").replaceAll("_", "/")));
  if (claims.nonce !== nonce) throw new Error("The issuer's token belongs to another login. Try again.");
  return token;
}
