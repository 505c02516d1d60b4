/* Fetches container usage from metrics.k8s.io, one node at a time to keep responses small. See
 * costs.h. */
#include "controlplane/api/metrics/costs.h"
#include "controlplane/api/server.h"

enum { AT_ONCE = 16, NODE_MS = 2000, ALL_MS = 5000 };
/* Longer than a kubelet waits for a volume that hangs. */
enum { SAMPLE_NODE_MS = 15 * 1000, SAMPLE_ALL_MS = 45 * 1000 };

static struct str key_of(struct arena *a, const struct json *pod, const struct json *container)
{
    struct str parts[] = {json_path_str(pod, "metadata.namespace"), STR("/"),
                          json_path_str(pod, "metadata.name"), STR("/"),
                          json_path_str(container, "name")};
    return arena_join(a, parts, sizeof parts / sizeof parts[0]);
}

const double *costs_usage_of(struct costs *c, const struct json *pod, const struct json *container)
{
    return map_get(&c->use, key_of(&c->object_scan.scratch, pod, container));
}

void costs_usage_cancel(struct costs *c)
{
    struct api *api = c->object_scan.request->api;
    if (!c->measuring)
        return;
    for (struct cost_node *n = c->first_node; n; n = n->next)
        if (n->call)
            client_cancel(api->front, n->call);
    loop_timer_cancel(api->loop, &c->patience);
    list_remove(&c->link);
    c->measuring = false;
}

static void finish(void *ctx)
{
    struct costs *c = ctx;
    object_scan_then(&c->object_scan, c->measured);
    costs_usage_cancel(c);
}

static void request_more(struct costs *c);

static void on_response(void *ctx, const struct client_reply *r)
{
    struct cost_node *n = ctx;
    struct costs *c = n->costs;
    struct arena *a = &c->object_scan.scratch;
    struct json *list = NULL;
    n->call = NULL;
    c->asking--;
    n->measured = r->rc == 0 && json_parse(a, r->body, NULL, &list, NULL) == 0;
    for (const struct json *pod = json_first(json_get(list, "items")); pod; pod = pod->next)
        for (const struct json *k = json_first(json_get(pod, "containers")); k; k = k->next) {
            double *use = costs_add(c, &c->use, key_of(a, pod, k), COST_OF_NODES * sizeof *use);
            if (use)
                costs_amounts(json_get(k, "usage"), use);
        }
    if (c->observer && n->measured)
        c->observer->report(c, n, list);
    c->object_scan.failed |= a->failed;
    arena_clear(a);
    request_more(c);
}

static void request_more(struct costs *c)
{
    struct client *front = c->object_scan.request->api->front;
    for (; front && c->unasked && c->asking < AT_ONCE; c->unasked = c->unasked->next) {
        struct cost_node *n = c->unasked;
        struct client_request q = {.method = "GET",
                                   .timeout_ms = c->observer ? SAMPLE_NODE_MS : NODE_MS};
        q.path = arena_printf(
            &c->object_scan.scratch,
            "/apis/metrics.k8s.io/v1beta1/pods?fieldSelector=spec.nodeName%%3D" STR_FMT "%s",
            STR_ARG(n->name), c->observer ? "&machine=true" : "&machine=false");
        if (n->ready && q.path && client_do(front, &q, on_response, n, &n->call) == 0)
            c->asking++;
    }
    if (!c->asking)
        finish(c);
}

void costs_usage_measure(struct object_scan *s)
{
    struct costs *c = (struct costs *)s;
    struct api *api = c->object_scan.request->api;
    c->measuring = true;
    c->unasked = c->first_node;
    list_push_back(&api->measuring, &c->link);
    loop_timer_init(&c->patience, finish, c);
    loop_timer_set(api->loop, &c->patience, c->observer ? SAMPLE_ALL_MS : ALL_MS);
    request_more(c);
}

void api_front(struct api *api, struct client *front)
{
    while (!list_empty(&api->measuring))
        finish(LIST_FIRST(&api->measuring, struct costs, link));
    api->front = front;
}
