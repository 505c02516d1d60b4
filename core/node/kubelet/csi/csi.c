/* The CSI manager: its life, its watches, and helpers for the API. See csi.h. */
#include "kube/volume/attachment.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "node/kubelet/csi/csi_int.h"
#include "node/kubelet/pods.h"

enum { BACKOFF_FIRST_MS = 500 };

int64_t csi_now_ms(const struct csi *c)
{
    return loop_now_ms(c->node->loop);
}

void csi_backoff_fail(struct csi_backoff *b, int64_t now_ms, int64_t max_ms)
{
    b->delay_ms = backoff_next_exact(&b->growth, BACKOFF_FIRST_MS, max_ms);
    b->due_ms = now_ms + b->delay_ms;
}

int csi_api_send(struct node *n, const struct csi_api_request *r, struct client_call **ret_call)
{
    struct buf body CLEANUP_BUF;
    buf_init(&body, LIMIT_BODY_BYTES);
    if (r->body)
        json_write(&body, r->body);
    const struct client_request q = {
        .method = r->method,
        .path = r->path,
        .content_type = cstr_eq(r->method, "PATCH") ? "application/merge-patch+json" : NULL,
        .body = buf_str(&body),
        .timeout_ms = CSI_API_TIMEOUT_MS};
    if (!r->path || body.failed)
        return -E_NOMEM;
    return client_do(n->client, &q, r->done, r->ctx, ret_call);
}

struct json *csi_parse(struct arena *a, struct str text)
{
    struct json *tree = NULL;
    return text.n && json_parse(a, text, NULL, &tree, NULL) == 0 ? tree : NULL;
}

/* ---- CSIDriver objects ---- */

void csi_driver_changed(struct csi *c, const char *name)
{
    struct map_iter it;
    void *value;
    for (map_iter_init(&c->volumes, &it); map_iter_next(&c->volumes, &it, NULL, &value);) {
        struct csi_volume *v = value;
        struct csi_mount *m;
        if (name && !cstr_eq(v->driver, name))
            continue;
        csi_in_use_classify(v);
        csi_volume_retry_now(v);
        LIST_EACH (m, &v->mounts, volume_link) {
            struct pod *p = pods_get(c->node, m->pod_uid);
            if (p)
                volumes_changed(p);
        }
    }
}

static void driver_objects_changed(struct csi *c, const char *name)
{
    struct csi_driver *d;
    LIST_EACH (d, &c->drivers, link) {
        if (!name || cstr_eq(d->name, name))
            csi_driver_schedule_info(d);
    }
    csi_driver_changed(c, name);
}

static void on_driver_object(void *node, struct object *old, struct object *new)
{
    driver_objects_changed(((struct node *)node)->volumes->csi, (new ? new : old)->name);
}

static void on_driver_objects_synced(void *node)
{
    struct csi *c = ((struct node *)node)->volumes->csi;
    c->driver_objects_synced = true;
    driver_objects_changed(c, NULL);
    csi_in_use_update(c);
}

int csi_watch_driver_objects(struct csi *c)
{
    static const struct cache_handlers handlers = {on_driver_object, on_driver_objects_synced};
    return node_watch_open(c->node, &c->driver_objects, "/apis/storage.k8s.io/v1/csidrivers", NULL,
                           &handlers);
}

const struct json *csi_driver_object(const struct csi *c, struct arena *a, const char *name)
{
    const struct object *o =
        c->driver_objects.cache ? cache_get(c->driver_objects.cache, "", name) : NULL;
    return o ? object_json(o, a) : NULL;
}

/* ---- the Node ---- */

static void on_node(void *ctx, struct object *old, struct object *new)
{
    struct csi *c = ctx;
    struct csi_driver *d;
    csi_in_use_update(c);
    if (new && (!old || !cstr_eq(old->uid, new->uid)))
        LIST_EACH (d, &c->drivers, link) {
            if (d->info)
                csi_node_info_update(c->node, d->name);
        }
}

static void on_node_synced(void *ctx)
{
    csi_in_use_update(ctx);
}

/* ---- life ---- */

struct csi *csi_get(struct node *n)
{
    static const struct cache_handlers handlers = {on_node, on_node_synced};
    if (n->volumes->csi)
        return n->volumes->csi;
    struct csi *c = n->volumes->csi = mem_zalloc(sizeof *c);
    if (!c)
        return NULL;
    c->node = n;
    list_init(&c->drivers);
    if (csi_node_info_open(n) < 0 || csi_in_use_new(c) < 0 ||
        cache_listen(n->self, &handlers, c, &c->node_listener) < 0) {
        csi_free(n);
        return NULL;
    }
    csi_recovery_begin(c);
    return c;
}

void csi_sync(struct node *n)
{
    const struct object *self = cache_get(n->self, "", n->o.node_name);
    struct csi *c = n->volumes->csi;
    csi_node_info_sync(n);
    /* Even if no driver returns, volumesInUse must lose what is no longer on this disk. */
    if (!c && self && object_mentions(self, STR(ATTACHMENT_VOLUME_PREFIX)))
        c = csi_get(n);
    if (!c)
        return;
    csi_recovery_begin(c);
    if (c->volumes.count && csi_watch_driver_objects(c) < 0)
        log_err("out of memory watching CSIDrivers; will retry");
}

void csi_free(struct node *n)
{
    struct csi *c = n->volumes ? n->volumes->csi : NULL;
    struct map_iter it;
    void *value;
    csi_node_info_free(n);
    if (!c)
        return;
    for (map_iter_init(&c->volumes, &it); map_iter_next(&c->volumes, &it, NULL, &value);)
        csi_volume_free(value);
    map_done(&c->volumes, NULL);
    map_done(&c->pods, mem_free);
    csi_drivers_free(c);
    csi_recovery_free(c);
    csi_in_use_free(c);
    node_watch_close(&c->driver_objects);
    if (c->node_listener)
        cache_unlisten(c->node_listener);
    mem_free(c->root);
    mem_free(c);
    n->volumes->csi = NULL;
}
