#include "controlplane/api/aggregate/aggregate.h"
#include "controlplane/api/aggregate/swagger.h"
#include "controlplane/api/catalog.h"
#include "controlplane/api/crd/crd.h"
#include "controlplane/api/local.h"
#include "controlplane/api/problems.h"
#include "controlplane/api/server.h"
#include "lib/base/str_buffer.h"
#include "lib/ipc/disable.h"

#define PREFIX     "/apiregistration.k8s.io/apiservices/"
#define DEFINITIONS "/apiextensions.k8s.io/customresourcedefinitions/"
#define PREFIX_END "/apiregistration.k8s.io/apiservices0"

enum { AGGREGATE_BYTES = 4 * 1024 * 1024 };

/* Not at each change: a member that runs release 0.1.0 creates the APIService again at once. */
enum { RELEASE_METRICS_MS = 60 * 1000 };

struct aggregates {
    struct api *api;
    struct list all;
    struct map by_name;
    struct store_watch *watch, *definitions; /* APIServices; CustomResourceDefinitions */
    bool stale, unregistered, has_client;
    bool was_ready; /* at the tick before: our own APIServices leave the first second to the node */
    int64_t release_at_ms; /* of the next own_release_metrics */
    struct client client;
};

/* ---- life ---- */

void aggregate_report(struct aggregate *g, enum aggregate_document document, const char *failure)
{
    static const char *const names[AGGREGATE_DOCUMENTS] = {
        [AGGREGATE_DISCOVERY] = "discovery", [AGGREGATE_OPENAPI_V2] = "OpenAPI v2", [AGGREGATE_OPENAPI_V3] = "OpenAPI v3"};
    char key[AGGREGATE_TEXT];
    str_shorten_format(key, sizeof key, "the %s document of APIService %s", names[document], g->name);
    if (failure)
        api_problem_set(g->owner->api, key, API_WARNING, "%s cannot be read: %s; check its server", key, failure);
    else
        api_problem_clear(g->owner->api, key);
    api_problem_about(g->owner->api, key, "Unavailable", "apiservices", STR(""), str_of(g->name));
}

void aggregate_report_unavailable(struct aggregate *g, const char *reason)
{
    char key[AGGREGATE_TEXT];
    str_shorten_format(key, sizeof key, "APIService %s", g->name);
    if (reason)
        api_problem_set(g->owner->api, key, API_WARNING,
                        "%s is unavailable (%s)%s; see kubectl describe apiservice, and repair its server or delete it",
                        key, reason, g->built_in ? "" : ", which keeps deleted namespaces Terminating");
    else
        api_problem_clear(g->owner->api, key);
    api_problem_about(g->owner->api, key, "Unavailable", "apiservices", STR(""), str_of(g->name));
}

static void destroy(struct aggregate *g)
{
    url_request_cancel(g->probe);
    url_request_cancel(g->openapi.request);
    url_tls_free(g->tls);
    swagger_unref(g->openapi.v2);
    buf_done(&g->resources);
    arena_done(&g->arena);
    mem_free(g);
}

/* Clients' requests that are under way continue. */
static void retire(struct aggregate *g)
{
    for (enum aggregate_document d = 0; d < AGGREGATE_DOCUMENTS; d++)
        aggregate_report(g, d, NULL);
    aggregate_report_unavailable(g, NULL);
    map_remove(&g->owner->by_name, str_of(g->name));
    list_remove(&g->link);
    destroy(g);
}

/* Most APIServices are those of CRD versions, which name no Service. */
static bool may_name_service(const struct store_value *v)
{
    return v && str_find(store_value_bytes(v), STR("\"service\":{")) >= 0;
}

static void changed(void *ctx, const struct store_event *e)
{
    struct aggregates *a = ctx;
    a->stale |= may_name_service(e->value) || may_name_service(e->previous);
    a->unregistered = true;
}

static void defined(void *ctx, const struct store_event *e)
{
    struct aggregates *a = ctx;
    (void)e;
    a->unregistered = true;
}

int aggregates_new(struct api *api)
{
    struct aggregates *a = mem_zalloc(sizeof *a);
    if (!a)
        return -E_NOMEM;
    a->api = api;
    a->stale = a->unregistered = true;
    list_init(&a->all);
    api->aggregates = a;
    int rc = store_watch_new(api->store, STR(PREFIX), store_revision(api->store), changed, a,
                             &a->watch);
    return rc < 0 ? rc
                  : store_watch_new(api->store, STR(DEFINITIONS), store_revision(api->store),
                                    defined, a, &a->definitions);
}

void aggregates_free(struct api *api)
{
    struct aggregates *a = api->aggregates;
    struct aggregate *g, *next;
    if (!a)
        return;
    if (a->watch)
        store_watch_free(a->watch);
    if (a->definitions)
        store_watch_free(a->definitions);
    LIST_EACH_SAFE(g, next, &a->all, link)
        destroy(g);
    map_done(&a->by_name, NULL);
    if (a->has_client)
        a->client.ops->close(a->client.self);
    mem_free(a);
    api->aggregates = NULL;
}

/* ---- from the store ---- */

static struct str decoded(struct arena *a, struct str text)
{
    size_t n = 0;
    char *bytes = arena_alloc(a, text.n + 4);
    if (!bytes || base64_decode(bytes, &n, text) < 0)
        return STR("");
    return str_make(bytes, n);
}

static struct aggregate *make(struct aggregates *a, const struct json *object, struct str place)
{
    struct aggregate *g = mem_zalloc(sizeof *g);
    if (!g)
        return NULL;
    arena_init(&g->arena, AGGREGATE_BYTES);
    const struct json *s = json_clone(&g->arena, json_get(object, "spec"));
    g->owner = a;
    g->name = arena_strdup(&g->arena, json_path_cstr(object, "metadata.name"));
    g->group = json_path_cstr(s, "group");
    g->version = json_path_cstr(s, "version");
    g->ns = json_path_str(s, "service.namespace");
    g->service = json_path_str(s, "service.name");
    g->port = json_path_i64(s, "service.port", 443);
    g->insecure = json_path_bool(s, "insecureSkipTLSVerify", false);
    g->ca_pem = decoded(&g->arena, json_path_str(s, "caBundle"));
    g->place = arena_str(&g->arena, place);
    list_init(&g->link);
    g->built_in = catalog_is_built_in((struct schema_group_version){g->group, g->version});
    if (!g->arena.failed && map_set(&a->by_name, str_of(g->name), g, NULL) == 0)
        return g;
    destroy(g);
    return NULL;
}

/* What a change of makes it another server; priorities do not. */
static void put_place(struct buf *out, const struct json *spec)
{
    static const char *const parts[] = {"service", "caBundle", "insecureSkipTLSVerify", "group",
                                        "version"};
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        const struct json *part = json_get(spec, parts[i]);
        if (part)
            json_write(out, part);
        buf_putc(out, '\n');
    }
}

static bool read_one(void *ctx, struct store_value *v)
{
    struct aggregates *a = ctx;
    struct arena work CLEANUP_ARENA;
    struct buf place CLEANUP_BUF;
    struct json *o;
    arena_init(&work, AGGREGATE_BYTES);
    buf_init(&place, AGGREGATE_BYTES);
    if (json_parse(&work, store_value_bytes(v), NULL, &o, NULL) < 0 ||
        !json_is(json_path(o, "spec.service"), JSON_OBJECT))
        return true;
    put_place(&place, json_get(o, "spec"));
    struct aggregate *g = map_get(&a->by_name, json_path_str(o, "metadata.name"));
    if (g && !str_eq(g->place, buf_str(&place))) {
        retire(g);
        g = NULL;
    }
    if (!g && (g = make(a, o, buf_str(&place))))
        list_push_back(&a->all, &g->link);
    if (!g)
        return true;
    g->seen = true;
    const int64_t of_group = json_path_i64(o, "spec.groupPriorityMinimum", 0),
                  of_version = json_path_i64(o, "spec.versionPriority", 0);
    if (of_group != g->group_priority || of_version != g->version_priority)
        g->next_ms = g->openapi.next_ms = 0; /* as upstream, any change of the spec refreshes its documents */
    g->group_priority = of_group;
    g->version_priority = of_version;
    return true;
}

static void refresh(struct aggregates *a)
{
    struct aggregate *g, *next;
    struct store_snapshot *snap;
    if (!a->stale || store_snapshot_take(a->api->store, &snap) < 0)
        return;
    a->stale = false;
    LIST_EACH(g, &a->all, link)
        g->seen = false;
    store_snapshot_range(snap, STR(PREFIX), STR(PREFIX_END), read_one, a);
    store_snapshot_release(snap);
    LIST_EACH_SAFE(g, next, &a->all, link)
        if (!g->seen)
            retire(g);
}

struct aggregate *aggregate_find(struct api *api, struct str group, struct str version)
{
    NOT_ZEROED char name[AGGREGATE_TEXT];
    refresh(api->aggregates);
    if (!group.n || list_empty(&api->aggregates->all) ||
        !str_format(name, sizeof name, STR_FMT "." STR_FMT, STR_ARG(version), STR_ARG(group)))
        return NULL;
    struct aggregate *g = map_get(&api->aggregates->by_name, str_of(name));
    return g && str_is(group, g->group) ? g : NULL;
}

struct aggregate *aggregate_serving(struct api *api, struct str group, struct str version)
{
    struct aggregate *g = aggregate_find(api, group, version);
    if (!g || !g->built_in)
        return g;
    return str_is(group, METRICS_GROUP) && (g->available || disable_has(api->disabled, PART_METRICS_API)) ? g : NULL;
}

struct list *aggregates_all(struct api *api)
{
    refresh(api->aggregates);
    return &api->aggregates->all;
}

struct client *aggregates_client(struct api *api)
{
    static const char *const groups[] = {"system:masters", NULL};
    struct aggregates *a = api->aggregates;
    if (!a->has_client && api_local_client(api, "system:kube-aggregator", groups, &a->client) == 0)
        a->has_client = true;
    return a->has_client ? &a->client : NULL;
}

void aggregates_tick(struct api *api)
{
    struct aggregate *g, *next;
    int64_t now = loop_now_ms(api->loop);
    refresh(api->aggregates);
    LIST_EACH_SAFE(g, next, &api->aggregates->all, link)
        check_due(g, now);
    if (api->aggregates->unregistered && api->aggregates->was_ready && crds_loaded(api)) {
        api->aggregates->unregistered = false;
        own_register(api);
    }
    if (api->aggregates->was_ready && now >= api->aggregates->release_at_ms) {
        api->aggregates->release_at_ms = now + RELEASE_METRICS_MS;
        own_release_metrics(api);
    }
    api->aggregates->was_ready = api->ready;
}

/* For the others of this folder, which know an aggregate and not its owner. */
struct api *aggregate_api(const struct aggregate *g)
{
    return g->owner->api;
}
