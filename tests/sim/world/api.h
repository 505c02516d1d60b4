/* API requests of scenario code: the real HTTPS client, on the machine WORKSTATION. */
#ifndef TESTS_SIM_WORLD_API_H
#define TESTS_SIM_WORLD_API_H

#include "cmd/cli/kubeconfig.h"
#include "kube/client/client.h"
#include "lib/net/http/http_server.h"
#include "world.h"

enum { API_PORT = 6443 };

struct world_api;

struct response { /* in sim.arena */
    int status;   /* 0: there was none, so a write may or may not take effect */
    const char *message;
    struct str text;
    struct json *body; /* NULL: not JSON */
};

/* A client of one machine, with the CA and the certificate in the text of a kubeconfig. With a
 * bearer token, or "" to be anonymous, it leaves the certificate out. Tasks may share it. */
struct world_api *world_api_open(int machine, struct str kubeconfig, const char *token);
void world_api_close(struct world_api *api); /* requests in progress still finish */

/* Blocks for at most 12 seconds. body may be NULL. A PATCH is a JSON merge patch. */
struct response world_request(struct world_api *api, const char *method, const char *path,
                              const char *body);
struct response world_send(struct world_api *api, const struct client_request *request);

/* Blocks until the watch ends, `seconds` pass, or `event` returns false. path has "watch=1".
 * `event` must not block, and its object is valid during the call. Returns the HTTP status. */
int world_watch(struct world_api *api, const char *path, int seconds,
                bool (*event)(void *ctx, const char *type, const struct json *object), void *ctx);

struct kubeconfig world_kubeconfig(struct str text);
/* Serves HTTP on WORKSTATION until the run ends, and sets the options' loop and socket. */
void world_serve(uint16_t port, struct http_server_options options);

#endif
