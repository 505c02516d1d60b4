/*
 * Keeps the graph's aggregated resources in step with the APIServices. A server is asked what it
 * serves when it becomes available, and then every 30 seconds, because discovery cannot be watched.
 * Its resources stay in the graph while it is unavailable. See graph.h.
 */
#include "controlplane/controllers/objects/graph_int.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/condition.h"
#include "lib/codec/names.h"

enum { REFRESH_MS = 30 * 1000, RETRY_MS = 2000, FAILURE_BYTES = 512 };

struct aggregated_api { /* one group version */
    struct graph *graph;
    struct arena texts;
    const char *group, *version;
    int64_t priority, available_since_ms;
    bool available;
    struct client_call *call;
    struct loop_timer timer;
    struct activity_callback timer_callback;
    char *resources; /* JSON: the APIResources that can be deleted; NULL before discovery */
    bool namespaced; /* any of them */
    char failure[FAILURE_BYTES]; /* "" if the server responds, or was not asked yet */
};

static struct aggregated_api *next_api(const struct graph *g, struct map_iter *it)
{
    void *api;
    return map_iter_next(&g->aggregated, it, NULL, &api) ? api : NULL;
}

static struct client *client_of(const struct aggregated_api *api)
{
    return api->graph->ctl->client;
}

/* ---- from discovery documents to resources ---- */

static unsigned verbs_of(const struct json *resource)
{
    unsigned verbs = 0;
    for (const struct json *v = json_first(json_get(resource, "verbs")); v; v = v->next)
        for (unsigned bit = SCHEMA_CREATE; bit <= SCHEMA_CONNECT; bit <<= 1)
            if (str_is(json_str(v), schema_verb_name(bit)))
                verbs |= bit;
    return verbs;
}

/* wanted: plural -> the APIResource of the preferred version, with that and all versions added. */
static void add_version(struct arena *a, struct json *wanted, const struct aggregated_api *api)
{
    for (const struct json *r = json_first(ctl_tree(a, api->resources)); r; r = r->next) {
        const char *plural = json_path_cstr(r, "name");
        struct json *best = json_get(wanted, plural);
        const char *others = json_path_cstr(best, "versions");
        const int64_t lead = api->priority - json_path_i64(best, "priority", -1);
        if (lead > 0 || (lead == 0 && strcmp(api->version, json_path_cstr(best, "version")) < 0)) {
            best = json_set(a, wanted, plural, json_clone(a, r));
            json_set_cstr(a, best, "version", api->version);
            json_set_i64(a, best, "priority", api->priority);
        }
        json_set_str(a, best, "versions",
                     str_of(arena_printf(a, "%s%s%s", others, others[0] ? " " : "", api->version)));
    }
}

static int put_group(struct graph *g, const char *group)
{
    struct arena a CLEANUP_ARENA;
    struct graph_resource *r, *next;
    struct aggregated_api *api;
    struct map_iter it;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct json *wanted = json_new(&a, JSON_OBJECT);
    for (map_iter_init(&g->aggregated, &it); (api = next_api(g, &it));) {
        if (api->resources && cstr_eq(api->group, group))
            add_version(&a, wanted, api);
    }
    if (a.failed)
        return -E_NOMEM;
    LIST_EACH_SAFE (r, next, &g->resources, link) {
        if (r->type.origin == GRAPH_AGGREGATED && cstr_eq(r->type.group, group) &&
            !json_get(wanted, r->type.plural))
            graph_remove(r, false);
    }
    int rc = 0;
    for (const struct json *w = json_first(wanted); w && rc == 0; w = w->next)
        rc = graph_put(g, &(struct graph_type){.origin = GRAPH_AGGREGATED,
                                               .group = group,
                                               .plural = w->key.p,
                                               .kind = json_path_cstr(w, "kind"),
                                               .version = json_path_cstr(w, "version"),
                                               .versions = json_path_cstr(w, "versions"),
                                               .namespaced = json_path_bool(w, "namespaced", false),
                                               .verbs = verbs_of(w)});
    return rc;
}

static int take_document(struct aggregated_api *api, struct str body)
{
    struct arena a CLEANUP_ARENA;
    struct json *document;
    bool namespaced = false;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    int rc = json_parse(&a, body, NULL, &document, NULL);
    if (rc < 0)
        return rc;
    struct json *deletable = json_new(&a, JSON_ARRAY);
    for (const struct json *r = json_first(json_get(document, "resources")); r; r = r->next) {
        /* A name becomes part of a path. This also leaves out subresources. */
        if (names_dns1123_subdomain(json_path_str(r, "name")) || !(verbs_of(r) & SCHEMA_DELETE))
            continue;
        json_append(&a, deletable, json_clone(&a, r));
        namespaced |= json_path_bool(r, "namespaced", false);
    }
    char *text = a.failed ? NULL : ctl_text(deletable);
    if (!text)
        return -E_NOMEM;
    mem_free(api->resources);
    api->resources = text;
    api->namespaced = namespaced;
    return put_group(api->graph, api->group);
}

/* ---- discovery ---- */

static void on_document(void *ctx, const struct client_reply *reply)
{
    struct aggregated_api *api = ctx;
    int rc = reply->rc < 0 ? reply->rc : take_document(api, reply->body);
    const char *why = rc == 0 ? "" : reply->rc < 0 ? reply->message : err_text(rc);
    if (rc < 0 && !api->failure[0])
        log_warn("discovery of %s/%s: %s", api->group, api->version, why);
    api->call = NULL;
    str_shorten(api->failure, sizeof api->failure, str_of(why));
    loop_timer_set(client_of(api)->loop, &api->timer, rc < 0 ? RETRY_MS : REFRESH_MS);
}

static void discover(void *ctx)
{
    struct aggregated_api *api = ctx;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct client_request get = {
        .method = "GET", .path = arena_printf(&a, "/apis/%s/%s", api->group, api->version)};
    if (!get.path || client_do(client_of(api), &get, on_document, api, &api->call) < 0)
        loop_timer_set(client_of(api)->loop, &api->timer, RETRY_MS);
}

static void stop_discovery(struct aggregated_api *api)
{
    loop_timer_cancel(client_of(api)->loop, &api->timer);
    if (api->call)
        client_cancel(client_of(api), api->call);
    api->call = NULL;
}

/* ---- APIServices ---- */

static void api_free(void *aggregated_api)
{
    struct aggregated_api *api = aggregated_api;
    stop_discovery(api);
    arena_done(&api->texts);
    mem_free(api->resources);
    mem_free(api);
}

static struct aggregated_api *api_new(struct graph *g, const char *name, const struct json *spec)
{
    struct aggregated_api *api = mem_zalloc(sizeof *api);
    if (!api)
        return NULL;
    api->graph = g;
    activity_timer_init(client_of(api)->loop, &api->timer, &api->timer_callback, discover, api);
    arena_init(&api->texts, LIMIT_REQUEST_ARENA);
    api->group = arena_strdup(&api->texts, json_path_cstr(spec, "group"));
    api->version = arena_strdup(&api->texts, json_path_cstr(spec, "version"));
    if (!api->texts.failed && map_set(&g->aggregated, str_of(name), api, NULL) == 0)
        return api;
    api_free(api);
    return NULL;
}

/* The metrics APIs store no objects, and their servers are the ones that are most often down. */
static bool may_store_objects(const struct json *spec)
{
    const struct str group = json_path_str(spec, "group");
    return !json_absent(json_get(spec, "service")) && !str_is(group, "metrics.k8s.io") &&
           !str_is(group, "custom.metrics.k8s.io") && !str_is(group, "external.metrics.k8s.io");
}

static void set_availability(struct aggregated_api *api, const struct json *condition)
{
    const bool available = str_is(json_path_str(condition, "status"), "True");
    if (!available) {
        stop_discovery(api);
        str_shorten_format(api->failure, sizeof api->failure, "the APIService is not available%s%s",
                           condition ? ": " : "", json_path_cstr(condition, "message"));
    } else if (!api->available) {
        api->failure[0] = 0;
        api->available_since_ms = loop_now_ms(client_of(api)->loop);
        loop_timer_set(client_of(api)->loop, &api->timer, 0);
    }
    api->available = available;
}

static int follow_api_service(struct graph *g, const char *name, const struct object *o)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *tree = object_read(o, &a), *spec = json_get(tree, "spec");
    struct aggregated_api *api = map_get(&g->aggregated, str_of(name));
    if (a.failed)
        return -E_NOMEM;
    if (!may_store_objects(spec)) {
        if (!map_remove(&g->aggregated, str_of(name)))
            return 0;
        int rc = put_group(g, api->group);
        api_free(api);
        return rc;
    }
    if (!api && !(api = api_new(g, name, spec)))
        return -E_NOMEM;
    api->priority = json_path_i64(spec, "versionPriority", 0);
    set_availability(api, condition_find(tree, "Available"));
    return 0;
}

static void api_service_changed(void *graph, struct object *old, struct object *new)
{
    const char *name = (new ? new : old)->name;
    int rc = follow_api_service(graph, name, new);
    if (rc < 0)
        log_err("APIService %s: %s: its objects are not garbage collected until it changes", name,
                err_text(rc));
}

int graph_aggregated_start(struct graph *g)
{
    static const struct cache_handlers handlers = {.changed = api_service_changed};
    int rc = cache_set_get(g->ctl->caches, "/apis/apiregistration.k8s.io/v1/apiservices",
                           &g->api_services);
    return rc < 0 ? rc : cache_listen(g->api_services, &handlers, g, &g->api_services_listener);
}

void graph_aggregated_stop(struct graph *g)
{
    cache_unlisten(g->api_services_listener);
    map_done(&g->aggregated, api_free);
}

/* ---- queries ---- */

bool graph_group_is_aggregated(const struct graph *g, struct str group)
{
    struct aggregated_api *api;
    struct map_iter it;
    for (map_iter_init(&g->aggregated, &it); (api = next_api(g, &it));) {
        if (str_is(group, api->group))
            return true;
    }
    return false;
}

bool graph_discovery_pending(const struct graph *g)
{
    const int64_t now_ms = loop_now_ms(g->ctl->client->loop);
    struct aggregated_api *api;
    struct map_iter it;
    for (map_iter_init(&g->aggregated, &it); (api = next_api(g, &it));) {
        if (api->available && !api->resources &&
            now_ms - api->available_since_ms < GRAPH_PATIENCE_MS)
            return true;
    }
    return false;
}

const char *graph_discovery_failure(const struct graph *g, struct arena *a)
{
    const char *list = "";
    struct aggregated_api *api;
    struct map_iter it;
    size_t count = 0;
    for (map_iter_init(&g->aggregated, &it); (api = next_api(g, &it));) {
        if (list && (!api->resources || (api->namespaced && api->failure[0])))
            list = arena_printf(a, "%s%s%s/%s: %s", list, count++ ? ", " : "", api->group,
                                api->version, api->failure[0] ? api->failure : "no response yet");
    }
    if (!count || !list)
        return NULL;
    return arena_printf(a,
                        "Discovery failed for some groups, %zu failing: %s. Repair the API server, "
                        "or delete its APIService",
                        count, list);
}
