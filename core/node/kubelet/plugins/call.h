/* One gRPC call to a plugin's socket, on a connection of its own. */
#ifndef NODE_PLUGINS_CALL_H
#define NODE_PLUGINS_CALL_H

#include "lib/net/http/grpc_status.h"
#include "node/kubelet/types.h"

struct plugin_call;

struct plugin_result {
    const char *failure;     /* NULL, or what went wrong */
    enum grpc_status status; /* GRPC_UNAVAILABLE if the connection has failed */
    bool sent;               /* false: the plugin cannot have received the request */
    struct str reply;
};
typedef void plugin_result_fn(void *ctx, const struct plugin_result *r);
/* failure: NULL, or what went wrong. */
typedef void plugin_done_fn(struct plugins *pl, const char *key, const char *failure,
                            struct str reply);

struct plugin_request {
    const char *socket, *method, *key; /* copied */
    const struct buf *message;         /* copied; NULL: an empty one */
    int timeout_s;                     /* 0: none */
    void (*each)(struct plugins *pl, const char *key,
                 struct str message); /* of a stream, or NULL */
    /* Each that is set runs once, from the loop, unless the call is cancelled. `done` is for a
     * caller that looks its subject up by key, `finished` for one that cancels its calls. */
    plugin_done_fn *done;
    plugin_result_fn *finished;
    void *ctx;
};
struct plugin_call *plugin_call(struct plugins *pl,
                                const struct plugin_request *r); /* NULL: no memory */
void plugin_call_cancel(struct plugin_call *c);                  /* accepts NULL */
void plugin_calls_free(struct plugins *pl);

const char *plugin_status_name(enum grpc_status status); /* "NotFound", as Go's gRPC spells it */

#endif
