/* /logs/ and /support-bundle on the kubelet's port. See kube/logs/log_service.h. */
#include "node/kubelet/context.h"
#include "node/kubelet/server/server_int.h"

enum { SCRATCH_MAX_BYTES = 16 * 1024 * 1024, BUNDLE_PODS_MAX = 1000, BUNDLE_CONTAINERS_MAX = 3000 };

struct pod_summary {
    struct arena *a;
    struct json *pods;
    unsigned containers;
};

static void copy_paths(struct arena *a, struct json *to, const struct json *from,
                       const char *const *paths)
{
    for (; *paths; paths++)
        if (json_path(from, *paths))
            json_set_path(a, to, *paths, json_clone(a, json_path(from, *paths)));
}

/* Specs, annotations and messages can have secrets, so only these fields are copied. */
static bool summarize_pod(void *ctx, struct object *o)
{
    static const char *const of_pod[] = {"metadata.namespace", "metadata.name", "status.phase",
                                         "status.reason",      "status.podIP",  NULL};
    static const char *const of_container[] = {"name",
                                               "ready",
                                               "restartCount",
                                               "state.waiting.reason",
                                               "state.terminated.reason",
                                               "lastState.terminated.reason",
                                               "lastState.terminated.exitCode",
                                               NULL};
    static const char *const lists[] = {"status.initContainerStatuses", "status.containerStatuses"};
    struct pod_summary *s = ctx;
    CLEANUP_ARENA struct arena scratch;
    struct json *pod, *summary = json_append(s->a, s->pods, json_new(s->a, JSON_OBJECT));
    arena_init(&scratch, SCRATCH_MAX_BYTES);
    if (json_parse(&scratch, o->json, &json_options_trusted, &pod, NULL) < 0)
        return true;
    copy_paths(s->a, summary, pod, of_pod);
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++)
        for (const struct json *c = json_first(json_path(pod, lists[i]));
             c && s->containers++ < BUNDLE_CONTAINERS_MAX; c = c->next)
            copy_paths(s->a,
                       json_append(s->a, json_array_at(s->a, summary, "containers"),
                                   json_new(s->a, JSON_OBJECT)),
                       c, of_container);
    return json_count(s->pods) < BUNDLE_PODS_MAX;
}

static struct json *bundle_state(struct arena *a, const struct node *n)
{
    static const char *const of_node[] = {
        "metadata.name",     "metadata.labels", "spec",
        "status.conditions", "status.capacity", "status.allocatable",
        "status.addresses",  "status.nodeInfo", NULL};
    struct json *state = json_new(a, JSON_OBJECT), *node;
    struct pod_summary pods = {.a = a, .pods = json_array_at(a, state, "pods")};
    const struct object *self = cache_get(n->self, "", n->o.node_name);
    json_set_cstr(a, state, "name", n->o.node_name);
    json_set(a, state, "settings", json_clone(a, n->o.settings));
    if (self && json_parse(a, self->json, &json_options_trusted, &node, NULL) == 0)
        copy_paths(a, json_object_at(a, state, "node"), node, of_node);
    cache_each(n->pods_cache, summarize_pod, &pods);
    return state;
}

static void finished(void *ctx)
{
    struct request *q = ctx;
    q->node_log = NULL;
    q->http = NULL;
    request_free(q);
}

void node_logs_respond(struct request *q)
{
    CLEANUP_ARENA struct arena a;
    struct err err = {0};
    struct log_request request = {.http = q->http,
                                  .path = str_of(q->path),
                                  .query = q->query.text,
                                  .finished = finished,
                                  .ctx = q};
    arena_init(&a, SCRATCH_MAX_BYTES);
    if (log_service_route(request.path) == LOG_ROUTE_BUNDLE)
        request.state = bundle_state(&a, q->server->node);
    if (!cstr_eq(q->method, "GET"))
        request_fail(q, 405, "%s takes only GET", q->path);
    else if (a.failed)
        request_fail(q, 500, "out of memory");
    else if (log_response_start(&q->server->logs, &request, &q->node_log, &err) < 0)
        request_fail(q, err_http_status(err.code), "%s", err.text);
}
