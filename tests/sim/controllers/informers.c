/* See informers.h. */
#include "tests/sim/controllers/informers.h"

#include "tests/sim/controllers/requests.h"

#define METADATA_ONLY "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"

enum { WATCH_S = 20 };

static struct informer {
    const char *path;
    struct json *items;
    int64_t revision; /* 0: it has to list */
} informers[KINDS] = {
    [DEPLOYMENTS] = {"/apis/apps/v1/deployments"},
    [REPLICA_SETS] = {"/apis/apps/v1/replicasets"},
    [STATEFUL_SETS] = {"/apis/apps/v1/statefulsets"},
    [DAEMON_SETS] = {"/apis/apps/v1/daemonsets"},
    [JOBS] = {"/apis/batch/v1/jobs"},
    [PODS] = {"/api/v1/pods"},
    [BUDGETS] = {"/apis/policy/v1/poddisruptionbudgets"},
    [SERVICES] = {"/api/v1/services"},
    [SLICES] = {"/apis/discovery.k8s.io/v1/endpointslices"},
    [ENDPOINTS] = {"/api/v1/endpoints"},
    [QUOTAS] = {"/api/v1/resourcequotas"},
    [CONFIG_MAPS] = {"/api/v1/configmaps"},
    [CLAIMS] = {"/api/v1/persistentvolumeclaims"},
    [VOLUMES] = {"/api/v1/persistentvolumes"},
    [NODES] = {"/api/v1/nodes"},
    [LEASES] = {"/apis/coordination.k8s.io/v1/leases"},
};

static informer_fn *on_change;

const struct json *informer_items(enum kind kind)
{
    return informers[kind].items;
}

static const struct json *find(const struct informer *i, const struct json *object,
                               uint32_t *ret_index)
{
    const struct json *uid = json_path(object, "metadata.uid");
    *ret_index = 0;
    JSON_EACH (item, i->items) {
        if (json_equal(json_path(item, "metadata.uid"), uid))
            return item;
        ++*ret_index;
    }
    return NULL;
}

static bool take_event(void *ctx, const char *type, const struct json *object)
{
    struct informer *i = ctx;
    const int64_t revision = revision_of(object), previous = i->revision;
    struct json *new = NULL;
    uint32_t index;
    if (cstr_eq(type, "ERROR")) {
        i->revision = json_path_i64(object, "code", 0) == 410 ? 0 : previous;
        return false;
    }
    i->revision = revision;
    if (cstr_eq(type, "BOOKMARK") && revision >= previous)
        return true;
    const struct json *old = find(i, object, &index);
    if (revision <= previous || cstr_eq(type, "ADDED") != !old)
        sim_fail("%s: %s is %s at revision %lld, after revision %lld", i->path, name_of(object),
                 type, (long long)revision, (long long)previous);
    sim_trace("revision %lld: %s/%s %s", (long long)revision, i->path, name_of(object), type ?: "");
    if (old)
        json_remove_at(i->items, index);
    json_remove(json_get(object, "metadata"), "managedFields");
    if (!cstr_eq(type, "DELETED"))
        new = json_append(&sim.arena, i->items, json_clone(&sim.arena, object));
    on_change((enum kind)(i - informers), old, new, revision);
    return true;
}

static void list(struct informer *i)
{
    const struct json *response;
    if (owner_get(i->path, &response))
        return;
    i->items = json_get(response, "items");
    i->revision = revision_of(response);
    on_change((enum kind)(i - informers), NULL, NULL, i->revision);
}

static void watch(struct informer *i)
{
    const char *path =
        sim_text("%s?watch=1&allowWatchBookmarks=true&timeoutSeconds=%d&resourceVersion=%lld",
                 i->path, WATCH_S, (long long)i->revision);
    if (world_watch(owner_api(owner_server()), path, WATCH_S + 1, take_event, i) == 410)
        i->revision = 0;
}

static void follow(void *ctx)
{
    for (struct informer *i = ctx;; task_sleep(300 * MS))
        (i->revision ? watch : list)(i);
}

void informers_start(informer_fn *changed)
{
    on_change = changed;
    for (int kind = 0; kind < KINDS; kind++)
        task_start(follow, &informers[kind]);
}

static const char *matches(const struct informer *i, const struct machine *m)
{
    const struct response r = world_send(
        owner_api(m->id),
        &(struct client_request){.method = "GET", .path = i->path, .accept = METADATA_ONLY});
    const struct json *items = json_get(r.body, "items");
    bool same = json_count(items) == json_count(i->items);
    uint32_t index;
    JSON_EACH (item, items)
        same &= revision_of(find(i, item, &index)) == revision_of(item);
    return owner_failure(i->path, r)
               ?: same ? NULL
                       : sim_text("%s at %s differs from its watch", i->path, m->name);
}

const char *informers_match_members(void)
{
    const char *reason = NULL;
    EACH_MEMBER (m)
        for (int kind = 0; kind < NODES; kind++) /* the rest has heartbeats */
            reason = reason ?: matches(&informers[kind], m);
    return reason;
}
