/* The kubelet's read-only endpoints: health, pods, configz, stats and metrics. */
#include "lib/base/limits.h"
#include "lib/net/zpages.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/context.h"
#include "node/kubelet/metrics/snapshot.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/server/server_int.h"

static bool put_pod(void *ctx, struct object *o)
{
    struct buf *b = ctx;
    buf_printf(b, "%s", buf_str(b).p[buf_len(b) - 1] == '[' ? "" : ",");
    buf_append_str(b, o->json);
    return true;
}

static void write_pods(struct snapshot *s, struct buf *out)
{
    buf_puts(out, "{\"kind\":\"PodList\",\"apiVersion\":\"v1\",\"metadata\":{},\"items\":[");
    if (!out->failed)
        cache_each(s->node->pods_cache, put_pod, out);
    buf_puts(out, "]}");
}

static void put_if_running(struct arena *a, struct json *items, const struct pod *p)
{
    struct json *containers = json_new(a, JSON_ARRAY);
    for (size_t i = 0; i < p->container_count; i++) {
        const struct container *c = p->containers[i];
        if (!container_alive(c))
            continue;
        struct json *entry = json_append(a, containers, json_new(a, JSON_OBJECT));
        json_set_cstr(a, entry, "name", c->name);
        json_set_cstr(a, entry, "image", c->image_id ? c->image_id : "");
    }
    if (!json_count(containers))
        return;
    struct json *pod = json_append(a, items, json_new(a, JSON_OBJECT));
    struct json *metadata = json_object_at(a, pod, "metadata");
    json_set_cstr(a, metadata, "name", p->name);
    json_set_cstr(a, metadata, "namespace", p->namespace);
    json_set_cstr(a, metadata, "uid", p->uid);
    json_set(a, json_object_at(a, pod, "spec"), "containers", containers);
}

/* Unlike /pods, this has pods that the API no longer has. */
static void write_running_pods(struct snapshot *s, struct buf *out)
{
    struct json *list = json_new(&s->a, JSON_OBJECT);
    json_set_cstr(&s->a, list, "kind", "PodList");
    json_set_cstr(&s->a, list, "apiVersion", "v1");
    struct json *items = json_array_at(&s->a, list, "items");
    void *pod;
    struct map_iter it;
    map_iter_init(&s->node->pods, &it);
    while (map_iter_next(&s->node->pods, &it, NULL, &pod))
        put_if_running(&s->a, items, pod);
    if (!s->a.failed)
        json_write(out, list);
}

static const char json[] = "application/json", exposition[] = "text/plain; version=0.0.4";

static const struct page {
    const char *path, *subresource, *type;
    unsigned parts;
    void (*write)(struct snapshot *s, struct buf *out);
    const char *(*write_typed)(struct request *q, struct buf *out); /* instead of type and write */
} pages[] = {
    {"/healthz", "healthz", .write_typed = component_write_health},
    {"/statusz", "statusz", .write_typed = component_write_status},
    {"/flagz", "configz", .write_typed = component_write_flags},
    {"/metrics/slis", "metrics", .write_typed = component_write_slis},
    {"/pods", "pods", json, 0, .write = write_pods},
    {"/runningpods", "pods", json, 0, .write = write_running_pods},
    {"/configz", "configz", json, 0, .write = configz_write},
    {"/stats/summary", "stats", json, SNAPSHOT_GROUPS | SNAPSHOT_DISKS | SNAPSHOT_CLAIMS,
     .write = snapshot_write_summary},
    {"/metrics", "metrics", exposition, SNAPSHOT_CLAIMS, .write = snapshot_write_kubelet},
    {"/metrics/cadvisor", "metrics", exposition, SNAPSHOT_GROUPS, .write = snapshot_write_cadvisor},
    {"/metrics/resource", "metrics", exposition, SNAPSHOT_GROUPS, .write = snapshot_write_resource},
    {"/metrics/probes", "metrics", exposition, 0, .write = snapshot_write_probes},
};

static const struct page *page_of(const char *path)
{
    struct str wanted = str_starts(str_of(path), STR("/healthz/")) ? STR("/healthz") : str_of(path);
    wanted.n -= str_ends(wanted, STR("/"));
    for (size_t i = 0; i < sizeof pages / sizeof pages[0]; i++)
        if (str_is(wanted, pages[i].path))
            return &pages[i];
    return NULL;
}

const char *stats_subresource(const char *path)
{
    const struct page *p = page_of(path);
    return p ? p->subresource : NULL;
}

void stats_reply(struct request *q, const struct snapshot *s, const char *type,
                 const struct buf *text)
{
    q->busy = false;
    if (s->failure.code || s->a.failed || text->failed) {
        request_fail(q, 500, "%s", s->failure.code ? s->failure.text : "out of memory");
        return;
    }
    if (q->http)
        http_reply_whole(q->http, 200, type, buf_str(text));
    q->http = NULL;
    request_free(q);
}

void stats_collect(struct request *q, unsigned parts, void (*done)(void *q, struct snapshot *s))
{
    q->busy = true;
    if (snapshot_take(q->server->node, parts, done, q) == 0)
        return;
    q->busy = false;
    request_fail(q, 500, "out of memory");
}

static void collected(void *ctx, struct snapshot *s)
{
    struct request *q = ctx;
    const struct page *p = page_of(q->path);
    struct buf out CLEANUP_BUF = {0};
    buf_init(&out, LIMIT_REQUEST_ARENA);
    const char *type = p->write ? p->type : p->write_typed(q, &out);
    if (p->write && !s->failure.code)
        p->write(s, &out);
    s->a.failed |= q->arena.failed;
    q->busy = false;
    if (type)
        stats_reply(q, s, type, &out);
    else
        request_fail(q, 406, ZPAGES_ACCEPTED);
}

void stats_respond(struct request *q)
{
    unsigned parts = page_of(q->path)->parts;
    bool brief = url_query_flag(&q->query, "only_cpu_and_memory");
    stats_collect(q, brief ? parts & SNAPSHOT_GROUPS : parts, collected);
}
