/* See csi_capacity.h. */
#include "controlplane/scheduler/plugins/csi_capacity.h"

#include "lib/base/limits.h"
#include "lib/codec/quantity.h"

#define INDEX "topology"

/* By class and one label that its nodes must have. Without a topology no node has access. */
static void index_capacity(const struct json *capacity, void (*emit)(void *, const char *),
                           void *arg)
{
    char value[LABELS_VALUE];
    const struct json *topology = json_get(capacity, "nodeTopology");
    const struct json *label = labels_most_selective(json_get(topology, "matchLabels"));
    if (!json_absent(topology))
        emit(arg, labels_value(value, json_path_cstr(capacity, "storageClassName"),
                               label ? label->key : STR(""), json_str(label)));
}

/* The largest volume that can be created; -1 if it does not say. */
static int64_t limit_of(const struct json *capacity)
{
    const struct json *limit = json_get(capacity, "maximumVolumeSize");
    if (json_absent(limit))
        limit = json_get(capacity, "capacity");
    return json_absent(limit) ? -1 : quantity_text_value(json_str(limit));
}

static void retry(void *ctx)
{
    struct csi_capacity *c = ctx;
    c->generation++;
    c->host->retry(c->host, &sched_volume_binding, true);
}

static void capacity_changed(void *ctx, struct object *old, struct object *new)
{
    struct csi_capacity *c = ctx;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    int64_t before = limit_of(object_read(old, &a)), now = limit_of(object_read(new, &a));
    bool replaced = old && new && !cstr_eq(old->uid, new->uid);
    c->generation += now != before || replaced;
    if (now > before || replaced)
        c->host->retry(c->host, &sched_volume_binding, false);
}

void csi_capacity_done(struct csi_capacity *c)
{
    cache_unlisten(c->driver_listener);
    cache_unlisten(c->capacity_listener);
}

static int open_capacities(struct csi_capacity *c)
{
    static const struct cache_handlers handlers = {capacity_changed, retry};
    int rc = cache_set_get(c->host->caches, "/apis/storage.k8s.io/v1/csistoragecapacities",
                           &c->capacities);
    if (rc == 0)
        rc = cache_index_add(c->capacities, INDEX, index_capacity);
    if (rc == 0 && !c->capacity_listener)
        rc = cache_listen(c->capacities, &handlers, c, &c->capacity_listener);
    return rc == 0 && !cache_synced(c->capacities) ? -E_AGAIN : rc;
}

static void driver_changed(void *ctx, struct object *old, struct object *new)
{
    struct arena a CLEANUP_ARENA;
    (void)old;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (json_path_bool(object_read(new, &a), "spec.storageCapacity", false))
        open_capacities(ctx); /* on failure, the first pod tries again */
    retry(ctx);
}

static int open_drivers(struct csi_capacity *c)
{
    static const struct cache_handlers handlers = {driver_changed, retry};
    int rc = cache_set_get(c->host->caches, "/apis/storage.k8s.io/v1/csidrivers", &c->drivers);
    if (rc == 0 && !c->driver_listener)
        rc = cache_listen(c->drivers, &handlers, c, &c->driver_listener);
    return rc == 0 && !cache_synced(c->drivers) ? -E_AGAIN : rc;
}

static bool may_be_csi(const char *provisioner)
{
    return provisioner[0] && !strchr(provisioner, '/');
}

void csi_capacity_prepare(struct csi_capacity *c, const struct json *class)
{
    if (may_be_csi(json_path_cstr(class, "provisioner")) &&
        str_is(json_path_str(class, "volumeBindingMode"), "WaitForFirstConsumer"))
        open_drivers(c); /* on failure, the first pod tries again */
}

int csi_capacity_tracked(struct csi_capacity *c, const char *provisioner)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (!may_be_csi(provisioner))
        return 0;
    int rc = open_drivers(c);
    if (rc < 0)
        return rc;
    const struct json *driver = object_json(cache_get(c->drivers, "", provisioner), &a);
    if (!json_path_bool(driver, "spec.storageCapacity", false))
        return a.failed ? -E_NOMEM : 0;
    rc = open_capacities(c);
    return rc < 0 ? rc : 1;
}

struct search {
    const struct sched_node *node;
    int64_t size_bytes, found_bytes;
};

static bool check_capacity(void *search, struct object *o)
{
    struct search *s = search;
    struct arena a CLEANUP_ARENA;
    struct selector selector;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *capacity = object_json(o, &a);
    int64_t bytes = quantity_text_value(json_path_str(capacity, "capacity"));
    if (bytes > s->found_bytes && limit_of(capacity) >= s->size_bytes &&
        selector_from_object(&a, json_get(capacity, "nodeTopology"), &selector, NULL) == 0 &&
        selector_matches(&selector, s->node->labels))
        s->found_bytes = bytes;
    return true;
}

int64_t csi_capacity_on_node(const struct csi_capacity *c, const char *class_name,
                             int64_t size_bytes, const struct sched_node *node)
{
    char value[LABELS_VALUE];
    struct search s = {node, size_bytes, -1};
    cache_index_each(c->capacities, INDEX, labels_value(value, class_name, STR(""), STR("")),
                     check_capacity, &s);
    for (const struct json *l = json_first(node->labels); l; l = l->next)
        cache_index_each(c->capacities, INDEX, labels_value(value, class_name, l->key, json_str(l)),
                         check_capacity, &s);
    return s.found_bytes;
}
