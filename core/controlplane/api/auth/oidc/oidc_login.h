/*
 * The web console's login at the issuer of api.oidc: the authorization code flow of a public client
 * with PKCE (RFC 7636). The browser keeps the state, the nonce and the verifier, and checks them.
 * It may connect only to this server, which therefore relays its one request to the issuer.
 *
 *   GET /console/oidc    {issuer, authorizationEndpoint, clientID, scope}
 *   POST /console/oidc   {code, verifier, redirectURI} -> {token}, the ID token
 *
 * Both are anonymous. The server adds no secret and keeps nothing, so the relay grants nothing: the
 * token is verified like any other when it is used.
 */
#ifndef API_AUTH_OIDC_OIDC_LOGIN_H
#define API_AUTH_OIDC_OIDC_LOGIN_H

#include "controlplane/api/request.h"

#define OIDC_LOGIN_PATH "/console/oidc"

void oidc_login_serve(struct api_request *r);

#endif
