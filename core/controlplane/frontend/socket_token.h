/*
 * A browser cannot set headers on a WebSocket, so Kubernetes clients offer their bearer token as
 * the subprotocol "base64url.bearer.authorization.k8s.io.TOKEN".
 */
#ifndef FRONT_SOCKET_TOKEN_H
#define FRONT_SOCKET_TOKEN_H

#include "lib/base/arena.h"
#include "lib/net/http/http1.h"

/* Gives the head without that subprotocol, so that nothing can echo or forward it: `head` itself,
 * or a copy in the arena. A WebSocket upgrade without an Authorization header gets the token as
 * one. -E_UNAUTHORIZED: it is malformed, repeated or the only subprotocol. -E_NOMEM. */
int socket_token_extract(struct arena *a, const struct http_head *head,
                         const struct http_head **ret_head, struct err *err) MUST_CHECK;

#endif
