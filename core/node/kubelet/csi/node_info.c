/*
 * Publishes drivers in the API, one at a time:
 *
 *   GET Node -> PATCH its labels and annotation -> GET CSINode -> POST, PATCH or DELETE it
 *
 * The Node comes first, because sidecars read the labels that the CSINode names. Labels stay when
 * a driver goes, as volumes still refer to them.
 */
#include "kube/client/node_writer.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "node/kubelet/csi/csi_int.h"
#include "node/kubelet/status/events.h"

#define NODE_ID_ANNOTATION "csi.volume.kubernetes.io/nodeid"

enum { BACKOFF_MAX_MS = 30 * 1000 };

struct update {
    struct list link;
    char driver[CSI_NAME_MAX_BYTES + 1]; /* "": only the CSINode itself */
};

struct csi_node_info {
    struct node *node;
    struct list queue;
    struct update *current;
    char node_uid[UID_TEXT];
    char synced_uid[UID_TEXT]; /* of the Node that csi_node_info_sync saw last */
    struct node_writer writer;
    struct client_call *call; /* for the CSINode */
    struct loop_timer timer;
    struct csi_backoff backoff;
};

static struct update *take_queued(struct csi_node_info *ni, const char *driver)
{
    struct update *u;
    LIST_EACH (u, &ni->queue, link) {
        if (cstr_eq(u->driver, driver)) {
            list_remove(&u->link);
            return u;
        }
    }
    return NULL;
}

static void succeed(struct csi_node_info *ni)
{
    mem_free(ni->current);
    ni->current = NULL;
    ni->backoff = (struct csi_backoff){0};
    loop_timer_set(ni->node->loop, &ni->timer, 0);
}

static void fail(struct csi_node_info *ni, int rc, const char *why)
{
    struct node *n = ni->node;
    csi_backoff_fail(&ni->backoff, loop_now_ms(n->loop), BACKOFF_MAX_MS);
    if (rc == -E_FORBIDDEN || rc == -E_INVALID || ni->backoff.delay_ms == BACKOFF_MAX_MS) {
        const char *driver = ni->current->driver;
        char text[512];
        if (driver[0])
            str_shorten_format(text, sizeof text,
                               "CSI driver %s: cannot update the Node or CSINode: %s", driver, why);
        else
            str_shorten_format(text, sizeof text, "cannot create the CSINode: %s", why);
        log_warn("%s", text);
        events_node(n, "Warning", "FailedCSIRegistration", "%s", text);
    }
    mem_free(take_queued(ni, ni->current->driver));
    list_push_back(&ni->queue, &ni->current->link);
    ni->current = NULL;
    loop_timer_set(n->loop, &ni->timer, ni->backoff.delay_ms);
}

static void send_request(struct csi_node_info *ni, struct arena *a, const char *method,
                         const struct json *body, client_reply_fn *done)
{
    const char *name = cstr_eq(method, "POST") ? NULL : ni->node->o.node_name;
    const struct csi_api_request r = {
        method, client_path(a, "storage.k8s.io", "v1", NULL, "csinodes", name, NULL), body, done,
        ni};
    int rc = a->failed ? -E_NOMEM : csi_api_send(ni->node, &r, &ni->call);
    if (rc < 0)
        fail(ni, rc, err_text(rc));
}

/* False if the request has failed, which has then been handled. */
static bool accept_reply(struct csi_node_info *ni, const struct client_reply *r)
{
    ni->call = NULL;
    if (r->rc < 0)
        fail(ni, r->rc, r->message);
    return r->rc == 0;
}

/* NULL: the driver is not registered. */
static const struct json *current_info(const struct csi_node_info *ni, struct arena *a)
{
    struct csi *c = ni->node->volumes->csi;
    const struct csi_driver *d = c ? csi_driver_find(c, ni->current->driver) : NULL;
    return d ? csi_parse(a, str_of(d->info)) : NULL;
}

/* ---- the CSINode ---- */

static struct json *entry_new(struct arena *a, const char *driver, const struct json *info)
{
    struct json *entry = json_new(a, JSON_OBJECT), *keys = json_array_at(a, entry, "topologyKeys");
    json_set_cstr(a, entry, "name", driver);
    json_set_str(a, entry, "nodeID", json_path_str(info, "nodeID"));
    for (const struct json *l = json_first(json_get(info, "labels")); l && keys; l = l->next) {
        struct json *key = json_new_str(a, l->key);
        uint32_t at = 0;
        for (const struct json *k = json_first(keys); k; k = k->next)
            at += str_cmp(json_str(k), l->key) < 0;
        if (key)
            json_insert_at(keys, at, key);
    }
    if (json_get(info, "count"))
        json_set_path(a, entry, "allocatable.count", json_clone(a, json_get(info, "count")));
    return entry;
}

static bool same_identity(const struct json *a, const struct json *b)
{
    const struct json *x = json_get(a, "topologyKeys"), *y = json_get(b, "topologyKeys");
    return str_eq(json_path_str(a, "nodeID"), json_path_str(b, "nodeID")) &&
           (json_count(x) + json_count(y) == 0 || json_equal(x, y));
}

static struct json *csi_node_new(const struct csi_node_info *ni, struct arena *a,
                                 struct json *entry)
{
    struct json *o = json_new(a, JSON_OBJECT), *metadata = json_object_at(a, o, "metadata");
    struct json *owner =
        json_append(a, json_array_at(a, metadata, "ownerReferences"), json_new(a, JSON_OBJECT));
    json_set_cstr(a, o, "apiVersion", "storage.k8s.io/v1");
    json_set_cstr(a, o, "kind", "CSINode");
    json_set_cstr(a, metadata, "name", ni->node->o.node_name);
    json_set_cstr(a, owner, "apiVersion", "v1");
    json_set_cstr(a, owner, "kind", "Node");
    json_set_cstr(a, owner, "name", ni->node->o.node_name);
    json_set_cstr(a, owner, "uid", ni->node_uid);
    json_append(a, json_array_at(a, json_object_at(a, o, "spec"), "drivers"), entry);
    return o;
}

static void on_written(void *ctx, const struct client_reply *r)
{
    if (accept_reply(ctx, r))
        succeed(ctx);
}

static void on_csi_node(void *ctx, const struct client_reply *r);

static void get_csi_node(void *ctx, const struct client_reply *r)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (accept_reply(ctx, r))
        send_request(ctx, &a, "GET", NULL, on_csi_node);
}

/* Only an entry's limit is mutable: any other change removes the entry first. */
static void patch_csi_node(struct csi_node_info *ni, struct arena *a, const struct json *csi_node,
                           struct json *entry)
{
    struct json *patch = json_new(a, JSON_OBJECT);
    struct json *drivers = json_array_at(a, json_object_at(a, patch, "spec"), "drivers");
    const struct json *old = NULL;
    for (const struct json *d = json_first(json_path(csi_node, "spec.drivers")); d; d = d->next)
        if (str_is(json_path_str(d, "name"), ni->current->driver))
            old = d;
        else
            json_append(a, drivers, json_clone(a, d));
    bool replaces = old && entry && !same_identity(old, entry);
    if (!a->failed && !replaces && !old == !entry &&
        json_path_i64(old, "allocatable.count", 0) ==
            json_path_i64(entry, "allocatable.count", 0)) {
        succeed(ni);
        return;
    }
    if (entry && !replaces)
        json_append(a, drivers, entry);
    json_set_path(a, patch, "metadata.resourceVersion",
                  json_clone(a, json_path(csi_node, "metadata.resourceVersion")));
    send_request(ni, a, "PATCH", patch, replaces ? get_csi_node : on_written);
}

static void on_csi_node(void *ctx, const struct client_reply *r)
{
    struct csi_node_info *ni = ctx;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    ni->call = NULL;
    if (r->rc != -E_NOT_FOUND && !accept_reply(ni, r))
        return;
    const struct json *info = current_info(ni, &a);
    const struct json *csi_node = r->rc == 0 ? csi_parse(&a, r->body) : NULL;
    struct json *entry = info ? entry_new(&a, ni->current->driver, info) : NULL;
    struct str owner =
        json_path_str(json_first(json_path(csi_node, "metadata.ownerReferences")), "uid");
    if (a.failed)
        fail(ni, -E_NOMEM, "out of memory");
    else if (!csi_node)
        send_request(ni, &a, "POST", csi_node_new(ni, &a, entry), on_written);
    else if (owner.n && !str_is(owner, ni->node_uid)) /* it is about to be garbage collected */
        send_request(ni, &a, "DELETE", NULL, get_csi_node);
    else
        patch_csi_node(ni, &a, csi_node, entry);
}

/* ---- the Node ---- */

/* The queue repeats a driver's update as a whole, so the writer has no `ready`. */
static void send_node_request(struct csi_node_info *ni, struct arena *a, enum node_request request,
                              const struct json *body, client_reply_fn *done)
{
    const int rc = node_writer_send(&ni->writer, a, request, body, done);
    if (rc < 0)
        fail(ni, rc, err_text(rc));
}

static void patch_annotation(struct arena *a, const struct json *node, const char *driver,
                             const struct json *info, struct json *metadata)
{
    struct json *ids = csi_parse(
        a, json_str(json_get(json_path(node, "metadata.annotations"), NODE_ID_ANNOTATION)));
    if (!json_is(ids, JSON_OBJECT))
        ids = json_new(a, JSON_OBJECT);
    if (str_eq(json_str(json_get(ids, driver)), json_path_str(info, "nodeID")))
        return;
    if (info)
        json_set_str(a, ids, driver, json_path_str(info, "nodeID"));
    else
        json_remove(ids, driver);
    json_set(a, json_object_at(a, metadata, "annotations"), NODE_ID_ANNOTATION,
             json_count(ids) ? json_new_cstr(a, node_json_text(a, ids)) : json_new(a, JSON_NULL));
}

static void on_node(void *ctx, const struct client_reply *r)
{
    struct csi_node_info *ni = ctx;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (!accept_reply(ni, r))
        return;
    const struct json *node = csi_parse(&a, r->body), *info = current_info(ni, &a);
    struct json *patch = json_new(&a, JSON_OBJECT);
    struct json *metadata = json_object_at(&a, patch, "metadata");
    STR_MUST_COPY(ni->node_uid, sizeof ni->node_uid, json_path_str(node, "metadata.uid"));
    patch_annotation(&a, node, ni->current->driver, info, metadata);
    for (const struct json *l = json_first(json_get(info, "labels")); l; l = l->next)
        if (!json_get_str(json_path(node, "metadata.labels"), l->key))
            json_set_key(&a, json_object_at(&a, metadata, "labels"), l->key, json_clone(&a, l));
    if (json_count(metadata))
        send_node_request(ni, &a, NODE_PATCH, patch, get_csi_node);
    else
        send_request(ni, &a, "GET", NULL, on_csi_node);
}

static void begin_next(void *ctx)
{
    struct csi_node_info *ni = ctx;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (ni->current || !(ni->current = LIST_FIRST(&ni->queue, struct update, link)))
        return;
    list_remove(&ni->current->link);
    send_node_request(ni, &a, NODE_GET, NULL, on_node);
}

void csi_node_info_update(struct node *n, const char *driver)
{
    struct csi_node_info *ni = n->volumes->csi_node_info;
    struct update *u = take_queued(ni, driver);
    if (!u && !(u = mem_alloc(sizeof *u))) {
        log_err("out of memory publishing CSI driver %s; restart its pod on this node", driver);
        return;
    }
    STR_MUST_COPY(u->driver, sizeof u->driver, str_of(driver));
    list_push_front(&ni->queue, &u->link);
    loop_timer_set(n->loop, &ni->timer, 0);
}

void csi_node_info_sync(struct node *n)
{
    const struct object *self = cache_get(n->self, "", n->o.node_name);
    if (!self || cache_is_restored(n->self) || csi_node_info_open(n) < 0)
        return; /* until the next tick */
    struct csi_node_info *ni = n->volumes->csi_node_info;
    if (cstr_eq(ni->synced_uid, self->uid))
        return;
    STR_MUST_COPY(ni->synced_uid, sizeof ni->synced_uid, str_of(self->uid));
    csi_node_info_update(n, "");
}

int csi_node_info_open(struct node *n)
{
    if (n->volumes->csi_node_info)
        return 0;
    struct csi_node_info *ni = n->volumes->csi_node_info = mem_zalloc(sizeof *ni);
    if (!ni)
        return -E_NOMEM;
    ni->node = n;
    list_init(&ni->queue);
    loop_timer_init(&ni->timer, begin_next, ni);
    node_writer_init(&ni->writer,
                     &(struct node_writer_options){.client = n->client,
                                                   .node_name = n->o.node_name,
                                                   .subject = "CSI labels and annotation",
                                                   .ctx = ni});
    return 0;
}

void csi_node_info_free(struct node *n)
{
    struct csi_node_info *ni = n->volumes ? n->volumes->csi_node_info : NULL;
    struct update *u, *next;
    if (!ni)
        return;
    if (ni->call)
        client_cancel(n->client, ni->call);
    node_writer_done(&ni->writer);
    loop_timer_cancel(n->loop, &ni->timer);
    LIST_EACH_SAFE (u, next, &ni->queue, link) {
        mem_free(u);
    }
    mem_free(ni->current);
    mem_free(ni);
    n->volumes->csi_node_info = NULL;
}
