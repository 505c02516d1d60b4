/*
 * A worker's search for API servers that have moved. It begins when no server has responded for a
 * few seconds, and ends when one does. A candidate (candidates.h, from join.endpoints and the LAN)
 * counts once it has shown an API server's certificate from the cluster's CA and is ready.
 */
#ifndef JOIN_API_SEARCH_H
#define JOIN_API_SEARCH_H

#include "kube/client/https.h"
#include "lib/ipc/role_env.h"

struct api_search;

struct api_search_options {
    struct role_env *env;
    struct tls_context *const *tls; /* where the caller keeps its client's current context */
    void (*found)(void *ctx, const struct client_server *server); /* from the loop */
    void *ctx;
};

/* Idle until a failure is reported. If all known servers are on loopback, the LAN is left out. */
int api_search_new(const struct api_search_options *o, const struct client_server *known,
                   size_t known_count, struct api_search **ret_search) MUST_CHECK;
void api_search_free(struct api_search *s); /* accepts NULL */
/* As client_https_options.health. */
void api_search_report(struct api_search *s, bool responded);

#endif
