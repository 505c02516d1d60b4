/*
 * VolumeZone: a pod runs in the zones and regions that the labels of its PersistentVolumes name. A
 * node without any such label matches all. Source: upstream's
 * pkg/scheduler/framework/plugins/volumezone.
 */
#include "controlplane/scheduler/plugins/volumes.h"

/* A node may have the current label in place of the deprecated one. */
static const struct zone_label {
    const char *key, *current;
} zone_labels[] = {
    {"failure-domain.beta.kubernetes.io/zone", "topology.kubernetes.io/zone"},
    {"failure-domain.beta.kubernetes.io/region", "topology.kubernetes.io/region"},
    {"topology.kubernetes.io/zone", "topology.kubernetes.io/zone"},
    {"topology.kubernetes.io/region", "topology.kubernetes.io/region"},
};
enum { ZONE_LABELS = sizeof zone_labels / sizeof zone_labels[0] };

struct zones {
    struct cache *claims, *volumes;
};

struct requirement {
    struct requirement *next;
    const struct zone_label *label;
    struct str values; /* separated by "__" */
};

static int start(struct sched_host *host, const struct json *args, void **ret_self, struct err *err)
{
    (void)args;
    if (!host->caches)
        return 0;
    struct zones *z = mem_zalloc(sizeof *z);
    if (!z || cache_set_get(host->caches, "/api/v1/persistentvolumeclaims", &z->claims) < 0 ||
        cache_set_get(host->caches, "/api/v1/persistentvolumes", &z->volumes) < 0) {
        mem_free(z);
        return err_set(err, E_NOMEM, "out of memory");
    }
    *ret_self = z;
    return 0;
}

static void add_requirements(struct sched_part *p, const struct json *volume)
{
    for (const struct zone_label *l = zone_labels; l < zone_labels + ZONE_LABELS; l++) {
        struct str values = json_str(json_get(json_path(volume, "metadata.labels"), l->key));
        struct requirement *r = values.n ? arena_alloc(p->cycle->arena, sizeof *r) : NULL;
        if (r) {
            *r = (struct requirement){p->data, l, values};
            p->data = r;
        }
    }
}

/* Claims that are missing or not bound are left to VolumeBinding. */
static enum sched_verdict pre_filter(struct sched_part *p)
{
    const struct zones *z = p->self;
    const struct sched_pod *pod = &p->cycle->pod;
    struct arena *a = p->cycle->arena;
    const struct json *v = z ? json_first(json_path(pod->class->tree, "spec.volumes")) : NULL;
    for (p->data = NULL; v; v = v->next) {
        const char *name = volumes_claim_name(a, pod->name, v);
        const struct json *claim = object_json(cache_get(z->claims, pod->namespace, name), a);
        struct object *volume = cache_get(z->volumes, "", json_path_cstr(claim, "spec.volumeName"));
        add_requirements(p, object_json(volume, a));
    }
    return p->data ? SCHED_YES : SCHED_SKIP;
}

static bool contains(struct str values, struct str zone)
{
    for (ptrdiff_t at; (at = str_find(values, STR("__"))) >= 0;) {
        if (str_eq(str_make(values.p, (size_t)at), zone))
            return true;
        values = str_make(values.p + at + 2, values.n - (size_t)at - 2);
    }
    return str_eq(values, zone);
}

static enum sched_verdict filter(struct sched_part *p, const struct sched_node *node)
{
    bool labeled = false;
    for (size_t i = 0; i < ZONE_LABELS; i++)
        labeled |= json_get(node->labels, zone_labels[i].key) != NULL;
    for (const struct requirement *r = p->data; r && labeled; r = r->next) {
        const struct json *zone = json_get(node->labels, r->label->key);
        if (!zone)
            zone = json_get(node->labels, r->label->current);
        if (!zone || !contains(r->values, json_str(zone))) {
            sched_reason(p, "node(s) had no available volume zone");
            return SCHED_NEVER;
        }
    }
    return SCHED_YES;
}

static uint64_t basis(struct sched_part *p, struct buf *key)
{
    for (const struct requirement *r = p->data; r; r = r->next)
        buf_printf(key, "%s=" STR_FMT " ", r->label->key, STR_ARG(r->values));
    return 0;
}

const struct sched_plugin sched_volume_zone = {
    .name = "VolumeZone",
    .changes = SCHED_NODE_CHANGED,
    .start = start,
    .stop = mem_free,
    .pre_filter = pre_filter,
    .filter = filter,
    .basis = basis,
};
