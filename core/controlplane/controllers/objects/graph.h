/*
 * Every resource whose objects can be deleted, with a metadata cache of each: built-in ones, custom
 * resources (graph_custom.c) and those of aggregated API servers (graph_aggregated.c). The garbage
 * collector, the namespace controller and the quota controller share one graph. Events are left
 * out, as upstream leaves them out of garbage collection.
 */
#ifndef CTL_OBJECTS_GRAPH_H
#define CTL_OBJECTS_GRAPH_H

#include "controlplane/controllers/ctl_int.h"
#include "kube/schema/schema.h"

#define GRAPH_METADATA_LIST \
    "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,application/json"

/* Of two resources with one name, the one with the earlier origin is served. */
enum graph_origin { GRAPH_BUILT_IN, GRAPH_CUSTOM, GRAPH_AGGREGATED };

struct graph_type {
    enum graph_origin origin;
    const char *group, *plural, *kind;
    const char *version;  /* in which it is read and written */
    const char *versions; /* all that are served, separated by spaces */
    bool namespaced;
    unsigned verbs; /* enum schema_verb */
};

/* Custom and aggregated resources come and go: across turns of the loop, keep only the id. */
struct graph_resource {
    struct list link;
    struct graph *graph;
    struct graph_resource *same_kind;
    struct arena texts;
    const char *id; /* "PLURAL.GROUP" */
    struct graph_type type;
    /* With the indexes "owner" (by uid) and "namespace". NULL if an aggregated resource cannot be
     * watched. The revisions of such a resource are its own server's. */
    struct cache *cache;
    struct cache_listener *listener;
    int64_t added_ms;
};

struct graph {
    struct ctl *ctl;
    struct list resources, listeners;
    struct map by_id, by_kind;
    struct cache *definitions, *api_services;
    struct cache_listener *definitions_listener, *api_services_listener;
    struct map aggregated; /* name of an APIService -> struct aggregated_api */
};

struct graph_listener {
    struct list link;
    struct graph *graph; /* this and the next are set by graph_open */
    const char *component;
    void *ctx;
    void (*changed)(void *ctx, struct graph_resource *r, struct object *old, struct object *new);
    /* These two may be NULL. `added` is also called when the served versions change. */
    void (*added)(void *ctx, struct graph_resource *r);
    /* deleted: its CRD was deleted, and with it every object that no finalizer holds. */
    void (*removing)(void *ctx, struct graph_resource *r, bool deleted);
};

/* Adds a listener to the graph of c, which the first one creates. All must be added in one turn of
 * the loop. Closing accepts a listener that was never opened. */
int graph_open(struct ctl *c, struct graph_listener *l) MUST_CHECK;
void graph_close(struct graph_listener *l);

/* False after a crash in the graph's own code (lib/loop/activity.h): it must not be read. */
bool graph_usable(const struct graph *g);
/* It is usable, and all built-in and custom resources are known and listed. */
bool graph_synced(const struct graph *g);
/* So are the aggregated ones, except those that have not responded for 30 seconds. */
bool graph_complete(const struct graph *g);

struct graph_resource *graph_get(const struct graph *g, struct str id); /* or NULL */
/* By the group and kind of an owner reference, whatever its version; or NULL. */
struct graph_resource *graph_find(const struct graph *g, const struct json *reference);
struct str graph_reference_group(const struct json *reference);
/* Whether the version of a reference is one of graph_type.versions. */
bool graph_reference_served(const struct json *reference, const char *versions);

/* name: NULL for the collection. */
char *graph_path(struct arena *a, const struct graph_resource *r, const char *ns,
                 const char *name) MUST_CHECK;
/* One page of a list. token: metadata.continue of the previous page, or "". */
char *graph_list_path(struct arena *a, const struct graph_resource *r, const char *ns, int limit,
                      const char *token) MUST_CHECK;
/* The `seen` of a plan's write: NULL for a cache that may be freed while the plan is performed. */
const struct cache *graph_seen(const struct graph_resource *r);

/* ---- graph_custom.c ---- */
/* The entry of a CRD's spec.versions in which its objects are best read; NULL: none is served. */
const struct json *graph_served_version(const struct json *definition);

/* ---- graph_aggregated.c ---- */
bool graph_group_is_aggregated(const struct graph *g, struct str group);
/* Some aggregated API server has yet to respond to its first discovery request. */
bool graph_discovery_pending(const struct graph *g);
/* Which servers that may hold namespaced objects cannot be reached, and why, as a condition's
 * message; NULL if there is none. */
const char *graph_discovery_failure(const struct graph *g, struct arena *a);

#endif
