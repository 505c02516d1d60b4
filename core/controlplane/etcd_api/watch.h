/*
 * etcd's Watch: many watchers on one stream. A watcher is a watch of the store by the longest prefix
 * that holds its range.
 *
 * What happened is encoded at once into the watcher's queue and sent at the end of the turn, all
 * changes of one revision in one message. A client that does not read is not queued for: its watchers
 * are parked (their watch of the store is dropped), and go on from the history when it reads again; if
 * that does not reach back so far, they are cancelled with the revision from which it does.
 */
#ifndef ETCD_API_WATCH_H
#define ETCD_API_WATCH_H

#include "controlplane/etcd_api/etcd_int.h"

struct watch_stream {
    struct list link; /* of etcd.streams */
    struct etcd *etcd;
    struct grpc_call *call;
    struct list watchers;
    size_t count;
    struct list dirty; /* watchers with something to send, or parked */
    int64_t next_id;
    bool ids_given; /* by the client: new ones are looked for */
    bool progress;  /* asked for: answered when all watchers are up to date */
    bool ended;     /* the client sends no more */
    struct loop_task flush;
    struct loop_timer again;
};

struct watcher {
    struct list link;
    struct list dirty;
    struct watch_stream *stream;
    struct store_watch *watch; /* NULL: parked */
    struct watch_queue *queue; /* NULL: nothing to send */
    int64_t id;
    int64_t start;    /* events before it are not wanted */
    int64_t revision; /* of the last event told by the store; all earlier ones are in the queue or sent */
    uint32_t seen;    /* events of that revision */
    uint32_t skip;    /* of `revision`, told again after parking */
    uint16_t from_n, to_n;
    bool prev_kv, progress, fragment, no_put, no_delete, one;
    bool broken; /* an event was too much: to be cancelled */
    char bytes[]; /* from, to */
};

/* Decoded WatchCreateRequest; texts are views. */
struct watch_create {
    struct str key, end;
    int64_t start, id;
    bool progress, prev_kv, fragment, no_put, no_delete;
};
enum watch_request_kind { WATCH_REQUEST_NONE, WATCH_REQUEST_CREATE, WATCH_REQUEST_CANCEL, WATCH_REQUEST_PROGRESS };
struct watch_request {
    enum watch_request_kind kind;
    struct watch_create create;
    int64_t cancel_id;
};
int watch_request_decode(struct str m, struct watch_request *ret_request) MUST_CHECK;
/* The longest prefix that all keys of the range have. */
struct str watch_prefix(const struct space_range *r);

#endif
