// node serve.mjs MODULES PORT KEY CERTIFICATE REDIRECT_URI: the certified provider oidc-provider, with its own
// login pages, which accept any name. It has one public client, which must use PKCE.
import { readFileSync } from "node:fs";
import { createServer } from "node:https";

const [modules, port, key, certificate, redirectURI] = process.argv.slice(2);
const { default: Provider } = await import(`${modules}/oidc-provider/lib/index.js`);
const provider = new Provider(`https://127.0.0.1:${port}`, {
  clients: [{ client_id: "kubernetes", token_endpoint_auth_method: "none", redirect_uris: [redirectURI] }],
  pkce: { required: () => true },
  claims: { email: ["email", "email_verified"], groups: ["groups"] },
  conformIdTokenClaims: false,
  findAccount: (_, sub) => ({
    accountId: sub,
    claims: () => ({ sub, email: `${sub}@example.org`, email_verified: true, groups: ["developers"] }),
  }),
});
createServer({ key: readFileSync(key), cert: readFileSync(certificate) }, provider.callback()).listen(port, "127.0.0.1");
