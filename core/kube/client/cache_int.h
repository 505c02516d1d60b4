/* What cache.c (what is known) and reflector.c (how it is learned) share. */
#ifndef CLIENT_CACHE_INT_H
#define CLIENT_CACHE_INT_H

#include "lib/base/backoff.h"
#include "lib/base/map.h"
#include "kube/client/cache.h"

struct reflector {
    struct client_call *call; /* the list or watch under way */
    struct loop_timer retry;
    struct loop_task step; /* sends the next request */
    struct backoff backoff;
    int64_t begun_ms;    /* of the call under way */
    int status;          /* of the answer under way */
    int last_status;     /* of the last response; 0: the last request got none */
    bool watching;       /* else listing */
    bool relist;         /* the revision is too old, or never listed */
    struct buf input;    /* list body, or the unfinished line of the watch */
    char *continue_token; /* of the list under way; NULL for the first chunk */
    int64_t list_revision;
    bool list_begun; /* something of the list under way has arrived */
    int stored_rc; /* of the objects that the list under way has passed outside its body */
};

struct cache {
    struct client *client;
    char *path, *field_selector, *label_selector;
    bool metadata_only;
    struct map entries; /* "ns/name" -> struct entry */
    struct list indexes, listeners;
    int64_t revision;
    uint32_t generation; /* of the list under way: entries not seen in it are deleted at its end */
    bool synced;
    bool restored; /* see offline.h */
    void (*on_free)(void *ctx); /* or NULL */
    void *on_free_ctx;
    bool freed; /* cache_free was called from within a callback */
    unsigned depth; /* callbacks under way */
    struct loop_task announce; /* tells late listeners */
    struct reflector reflector;
};

/* ---- cache.c, for the reflector ---- */
void cache_list_begin(struct cache *c);
int cache_list_item(struct cache *c, const struct json *tree) MUST_CHECK;
void cache_list_end(struct cache *c, int64_t revision);
int cache_apply(struct cache *c, const struct json *tree, bool deleted) MUST_CHECK;
/* As cache_list_item or cache_apply. */
int cache_take_stored(struct cache *c, const struct client_stored *stored, bool listed) MUST_CHECK;

/* ---- cache.c, for controller.c ---- */
/* The object whose name and namespace are the last parts of a queue key, or NULL. */
const struct object *cache_get_by_queue_key(const struct cache *c, const char *key);

/* ---- reflector.c, for the cache ---- */
int reflector_start(struct cache *c) MUST_CHECK;
void reflector_stop(struct cache *c);
void reflector_retry_now(struct cache *c); /* ends a back-off */

/* ---- cache_set.c, for catch_up.c ---- */
bool cache_set_reached(const struct cache_set *s, int64_t revision);
void cache_set_retry_now(struct cache_set *s);

#endif
