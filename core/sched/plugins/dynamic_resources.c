/* DynamicResources: places a pod on a node where its ResourceClaims are or can be allocated. The
 * allocator is in sched/devices. */
#include "base/limits.h"
#include "codec/node_selector.h"
#include "sched/devices/reservation.h"
#include "sched/plugins/plugins.h"

struct claim_state {
    struct pod_claim *claims;
    struct device_request *device_requests;
    struct reservation reservation;
};

/* The controller creates the claims of templates, and reports why it cannot. */
static bool enqueue(const struct json *pod)
{
    const struct json *entry = json_first(json_path(pod, "spec.resourceClaims"));
    while (entry && devices_claim_name(pod, entry))
        entry = entry->next;
    return !entry;
}

/* Why the pod cannot have the claim now, or NULL. */
static const char *unusable(struct sched_part *p, const struct json *entry, const struct object *o,
                            const struct json *claim)
{
    const struct inventory *v = p->self;
    const char *uid = p->cycle->pod.uid;
    if (o->deleting)
        return "is being deleted";
    if (json_path_str(entry, "resourceClaimTemplateName").n && !cstr_eq(o->controller_uid, uid))
        return "was not created for this pod (pod is not owner)";
    if (!devices_allocated(claim) && map_has(&v->promised, str_of(o->uid)))
        return "is in the process of being allocated";
    if (json_count(json_path(claim, "status.reservedFor")) >= DEVICES_CONSUMERS &&
        !devices_reserved_for(claim, uid))
        return "is already in use by the maximum of 256 pods";
    return NULL;
}

static int add_claim(struct sched_part *p, const struct json *entry, struct err *err)
{
    const struct inventory *v = p->self;
    struct claim_state *w = p->data;
    struct pod_claim **end = &w->claims;
    const char *name = devices_claim_name(p->cycle->pod.class->tree, entry);
    if (!name)
        return err_set(err, E_NOT_FOUND, "waiting for a resourceclaim from template \"%s\"",
                       json_path_cstr(entry, "resourceClaimTemplateName"));
    while (*end && !cstr_eq(json_path_cstr((*end)->tree, "metadata.name"), name))
        end = &(*end)->next;
    if (*end || !name[0])
        return 0;
    const struct object *o = cache_get(v->claims, p->cycle->pod.namespace, name);
    const struct json *claim = o ? object_json(o, p->cycle->arena) : NULL;
    const char *why = o ? unusable(p, entry, o, claim) : "not found";
    if (why)
        return err_set(err, E_CONFLICT, "resourceclaim \"%s\" %s", name, why);
    *end = arena_zalloc(p->cycle->arena, sizeof **end);
    if (!*end || !claim)
        return err_set(err, E_NOMEM, "out of memory");
    (*end)->tree = claim;
    return 0;
}

static enum sched_verdict never(struct sched_part *p, const char *why)
{
    sched_reason(p, why);
    return SCHED_NEVER;
}

static enum sched_verdict pre_filter(struct sched_part *p)
{
    const struct json *entry =
        json_first(json_path(p->cycle->pod.class->tree, "spec.resourceClaims"));
    if (!entry)
        return SCHED_SKIP;
    struct claim_state *w = p->data = arena_zalloc(p->cycle->arena, sizeof *w);
    struct err err = {0};
    if (!w || !inventory_synced(p->self))
        return never(p, w ? "devices are not known yet" : "out of memory");
    for (; entry; entry = entry->next)
        if (add_claim(p, entry, &err) < 0)
            return never(p, err.text);
    return device_requests_read(p->self, p->cycle->arena, w->claims, &w->device_requests, &err) < 0
               ? never(p, err.text)
               : SCHED_YES;
}

/* keep: the claims get their allocations. */
static enum sched_verdict try_node(struct sched_part *p, const struct sched_node *node, bool keep)
{
    struct claim_state *w = p->data;
    struct assignments assignments;
    struct err err = {0};
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    for (const struct pod_claim *c = w->claims; c; c = c->next) {
        const struct json *where = json_path(c->tree, "status.allocation.nodeSelector");
        if (!json_absent(where) && !node_selector_matches(where, node->name, node->labels))
            return never(p, "resourceclaim not available on the node");
    }
    if (allocate(p->self, &a, w->device_requests, node, &assignments, &err) < 0)
        return never(p, err.text);
    for (struct pod_claim *c = w->claims; c && keep; c = c->next)
        if (!devices_allocated(c->tree))
            c->allocation = allocation_new(p->cycle->arena, c, &assignments, node->name);
    return SCHED_YES;
}

static enum sched_verdict filter(struct sched_part *p, const struct sched_node *node)
{
    return try_node(p, node, false);
}

/* A binding that failed has left the claim allocated on a node that no longer suits the pod. */
static void post_filter(struct sched_part *p)
{
    const struct claim_state *w = p->data;
    for (const struct pod_claim *c = w->claims; c; c = c->next)
        if (json_path(c->tree, "status.allocation.nodeSelector") &&
            json_count(json_path(c->tree, "status.reservedFor")) == 1 &&
            devices_reserved_for(c->tree, p->cycle->pod.uid))
            reservation_revoke(p->self, c->tree);
}

static uint64_t basis(struct sched_part *p, struct buf *key)
{
    const struct claim_state *w = p->data;
    for (const struct pod_claim *c = w->claims; c; c = c->next)
        json_write(key,
                   json_path(c->tree, devices_allocated(c->tree) ? "status.allocation.nodeSelector"
                                                                 : "spec"));
    return ((const struct inventory *)p->self)->generation;
}

static enum sched_verdict pre_score(struct sched_part *p, struct sched_node *const *nodes,
                                    size_t count)
{
    const struct claim_state *w = p->data;
    (void)nodes, (void)count;
    for (const struct device_request *d = w ? w->device_requests : NULL; d; d = d->next)
        if (d->option_count > 1)
            return SCHED_YES;
    return SCHED_SKIP;
}

/* The earlier in firstAvailable, the better. */
static int64_t score(struct sched_part *p, const struct sched_node *node)
{
    const struct claim_state *w = p->data;
    int64_t sum = 0;
    for (const struct device_request *d = filter(p, node) == SCHED_YES ? w->device_requests : NULL;
         d; d = d->next)
        if (d->option_count > 1)
            sum += ALLOCATE_OPTIONS - (int64_t)d->chosen;
    return sum;
}

static void normalise(struct sched_part *p, struct sched_node *const *nodes, int64_t *scores,
                      size_t count)
{
    (void)p, (void)nodes;
    sched_normalise(scores, count, false);
}

static int reserve(struct sched_part *p, const struct sched_node *node)
{
    struct claim_state *w = p->data;
    if (try_node(p, node, true) != SCHED_YES)
        return -E_CONFLICT;
    return p->cycle->arena->failed ? -E_NOMEM : reservation_init(&w->reservation, p, w->claims);
}

static void unreserve(struct sched_part *p, const char *node)
{
    struct claim_state *w = p->data;
    (void)node;
    if (w)
        reservation_done(&w->reservation);
}

static void pre_bind(struct sched_part *p, const char *node)
{
    struct claim_state *w = p->data;
    (void)node;
    reservation_write(&w->reservation);
}

const struct sched_plugin sched_dynamic_resources = {
    .name = "DynamicResources",
    .weight = 2,
    .changes = SCHED_NODE_CHANGED | SCHED_POD_CHANGED,
    .start = inventory_start,
    .stop = inventory_stop,
    .enqueue = enqueue,
    .pre_filter = pre_filter,
    .filter = filter,
    .basis = basis,
    .post_filter = post_filter,
    .pre_score = pre_score,
    .score = score,
    .normalise = normalise,
    .reserve = reserve,
    .unreserve = unreserve,
    .pre_bind = pre_bind,
};
