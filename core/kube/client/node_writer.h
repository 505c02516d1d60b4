/*
 * Sends a node's requests for its own Node object, repeats those that fail, and logs why.
 *
 * Each part of the node that owns some fields has a writer of its own, with at most one pending
 * request. Writers share nothing, so a write that the API server refuses or delays blocks no other.
 *
 * Parts are level-triggered: a writer does not repeat a request, but calls `ready`, and the part
 * says again what it wants. A refusal is logged at once, and any other failure if it lasts. While
 * the reason stays the same, it is logged every five minutes.
 */
#ifndef CLIENT_NODE_WRITER_H
#define CLIENT_NODE_WRITER_H

#include "kube/client/client.h"
#include "lib/base/backoff.h"

struct node_writer_options { /* what they point to outlives the writer */
    struct client *client;
    const char *node_name;
    const char *subject; /* completes "cannot write the Node's ..." */
    /* Called from the loop after a failure's delay, or when a postponed sync can proceed. NULL if
     * the part has a schedule of its own. */
    void (*ready)(void *ctx);
    void *ctx;                            /* also of each `done` */
    int64_t retry_first_ms, retry_max_ms; /* 0: 200 ms and 7 s */
};

struct node_writer { /* the members are the module's */
    struct node_writer_options o;
    struct client_call *call;
    client_reply_fn *done;
    struct loop_timer timer;
    struct backoff backoff;
    bool reading;     /* the request is a GET */
    bool postponed;   /* a sync waits for the response */
    bool backing_off; /* the timer ends a failure's delay */
    bool uncertain;   /* a write has failed, and may have been applied */
    char *patch;      /* of the last write, if a sync made it */
    int64_t written_revision, written_ms;
    uint64_t logged_hash;
    int64_t logged_ms;
};

void node_writer_init(struct node_writer *w, const struct node_writer_options *options);
void node_writer_done(struct node_writer *w); /* accepts a zeroed writer */

/*
 * Makes the Node agree with a merge patch that has all of the part's fields, either below `status`
 * or beside it. node: the cached Node; NULL does nothing. a: the arena of both; if it has failed,
 * so has the write. done: called if this leads to a request; may be NULL.
 *
 * Nothing is sent if the Node agrees already, unless it is older than the last write or the result
 * of a write is unknown. The same patch is sent at most once a second. A patch that the API server
 * accepts but does not store counts as refused.
 */
void node_writer_sync(struct node_writer *w, struct arena *a, const struct json *node,
                      const struct json *patch, client_reply_fn *done);
/* Has `ready` called in the next turn of the loop, or at the end of a failure's delay. */
void node_writer_wake(struct node_writer *w);

enum node_request {
    NODE_GET, /* a missing Node is no failure */
    NODE_CREATE,
    NODE_PATCH, /* with `status`, it is a strategic merge patch of that subresource */
};

/* Sends a request at once, and abandons a pending one. If that fails, `done` is not called. */
int node_writer_send(struct node_writer *w, struct arena *a, enum node_request request,
                     const struct json *body, client_reply_fn *done);

bool node_writer_is_pending(const struct node_writer *w);
bool node_writer_is_failing(const struct node_writer *w);
/* Whether the Node of this resourceVersion shows the result of all of this writer's writes. */
bool node_writer_is_current(const struct node_writer *w, int64_t revision);

/* A patch that sets one annotation, or removes it if the value is empty. */
struct json *node_annotation_patch(struct arena *a, const char *name, struct str value);

#endif
