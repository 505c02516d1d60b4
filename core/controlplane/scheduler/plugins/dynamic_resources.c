/* DynamicResources: places a pod on a node where its ResourceClaims are or can be allocated. The
 * allocator is in controlplane/scheduler/devices. */
#include "controlplane/scheduler/devices/binding_conditions.h"
#include "controlplane/scheduler/devices/extended_claim.h"
#include "controlplane/scheduler/devices/reservation.h"
#include "controlplane/scheduler/plugins/plugins.h"
#include "lib/base/limits.h"
#include "lib/codec/node_selector.h"

/* What the pod needs on the nodes that lack the same of its extended resources. */
struct variant {
    struct variant *next;
    const struct sched_node *node; /* the first of them */
    struct pod_claim extended, *claims;
    struct json *pod_status;
    struct device_request *device_requests;
    struct err refusal;
};

struct claim_state {
    struct pod_claim *claims; /* of spec.resourceClaims */
    struct device_request *device_requests;
    struct json *classes;       /* extended resource -> its DeviceClass; NULL: there is none */
    const struct json *pod;     /* the whole of it, if it may have a claim for those */
    const struct json *earlier; /* that claim, if an earlier attempt has left it */
    struct variant *variants, *current;
    struct err binding_failure; /* of an allocated claim */
    struct json *pod_patch;
    struct reservation reservation;
};

static bool binding_failed(struct sched_part *p, const struct json *claim)
{
    struct claim_state *w = p->data;
    return binding_conditions_wait_ms(p, claim, &w->binding_failure) < 0;
}

/* The controller creates the claims of templates, and reports why it cannot. */
static bool enqueue(const struct json *pod)
{
    const struct json *entry = json_first(json_path(pod, "spec.resourceClaims"));
    CLEANUP_JSON_LIST_INDEX struct json_list_index statuses = devices_claim_statuses(pod);
    while (entry && devices_claim_name(&statuses, entry))
        entry = entry->next;
    return !entry;
}

/* Why the pod cannot have the claim now, or NULL. */
static const char *unusable(struct sched_part *p, bool generated, const struct object *o,
                            const struct json *claim)
{
    const struct inventory *v = p->self;
    const char *uid = p->cycle->pod.uid;
    if (o->deleting)
        return "is being deleted";
    if (generated && !cstr_eq(o->controller_uid, uid))
        return "was not created for this pod (pod is not owner)";
    if (!devices_allocated(claim) && map_has(&v->promised, str_of(o->uid)))
        return "is in the process of being allocated";
    if (json_count(json_path(claim, "status.reservedFor")) >= DEVICES_CONSUMERS &&
        !devices_reserved_for(claim, uid))
        return "is already in use by the maximum of 256 pods";
    return NULL;
}

static int add_claim(struct sched_part *p, const struct json *entry, const char *name,
                     struct pod_claim **end, struct err *err)
{
    const struct inventory *v = p->self;
    const struct object *o = cache_get(v->claims, p->cycle->pod.namespace, name);
    const struct json *claim = o ? object_json(o, p->cycle->arena) : NULL;
    const char *why =
        o ? unusable(p, json_path_str(entry, "resourceClaimTemplateName").n > 0, o, claim)
          : "not found";
    if (why)
        return err_set(err, E_CONFLICT, "resourceclaim \"%s\" %s", name, why);
    *end = arena_zalloc(p->cycle->arena, sizeof **end);
    if (!*end || !claim)
        return err_set(err, E_NOMEM, "out of memory");
    (*end)->tree = claim;
    binding_failed(p, claim);
    return 0;
}

/* Each claim once, however many entries name it. */
static int add_claims(struct sched_part *p, const struct json *entry, struct err *err)
{
    CLEANUP_JSON_LIST_INDEX struct json_list_index statuses =
        devices_claim_statuses(p->cycle->pod.class->tree);
    struct pod_claim **end = &((struct claim_state *)p->data)->claims;
    struct map added = {0};
    int rc = 0;
    for (; entry && rc == 0; entry = entry->next) {
        const char *name = devices_claim_name(&statuses, entry);
        for (; *end && rc == 0; end = &(*end)->next)
            rc = map_set(&added, json_path_str((*end)->tree, "metadata.name"), NULL, NULL);
        if (rc < 0)
            rc = err_set(err, E_NOMEM, "out of memory");
        else if (!name)
            rc = err_set(err, E_NOT_FOUND, "waiting for a resourceclaim from template \"%s\"",
                         json_path_cstr(entry, "resourceClaimTemplateName"));
        else if (name[0] && !map_has(&added, str_of(name)))
            rc = add_claim(p, entry, name, end, err);
    }
    map_done(&added, NULL);
    return rc;
}

static enum sched_verdict never(struct sched_part *p, const char *why)
{
    sched_reason(p, why);
    return SCHED_NEVER;
}

static struct json *classes_of(struct sched_part *p)
{
    const struct resources *requests = &p->cycle->pod.class->requests;
    struct json *classes = NULL;
    for (size_t i = 0; i < requests->extended_count; i++) {
        const char *class = inventory_class_of(p->self, requests->extended[i].name.p);
        if (!class)
            continue;
        classes = classes ? classes : json_new(p->cycle->arena, JSON_OBJECT);
        json_set_cstr(p->cycle->arena, classes, requests->extended[i].name.p, class);
    }
    return classes;
}

/* The pod, if it may need a claim for its extended resources, or its status names one. */
static const struct object *extended_pod(const struct sched_part *p, const struct json *classes)
{
    const struct inventory *v = p->self;
    const struct sched_pod *pod = &p->cycle->pod;
    const struct object *o = v->pods && pod->class->requests.extended_count
                                 ? cache_get(v->pods, pod->namespace, pod->name)
                                 : NULL;
    return o && (classes || object_mentions(o, STR("extendedResourceClaimStatus"))) ? o : NULL;
}

static int read_extended(struct sched_part *p, const struct object *pod, struct err *err)
{
    const struct inventory *v = p->self;
    struct claim_state *w = p->data;
    w->pod = object_json(pod, p->cycle->arena);
    const char *name = extended_claim_name(p->cycle->arena, w->pod);
    const struct object *o = name ? cache_get(v->claims, pod->namespace, name) : NULL;
    w->earlier = object_json(o, p->cycle->arena);
    const char *why = o ? unusable(p, true, o, w->earlier) : NULL;
    binding_failed(p, w->earlier);
    return why ? err_set(err, E_CONFLICT, "resourceclaim \"%s\" %s", name, why) : 0;
}

static enum sched_verdict pre_filter(struct sched_part *p)
{
    const struct json *entry =
        json_first(json_path(p->cycle->pod.class->tree, "spec.resourceClaims"));
    struct json *classes = classes_of(p);
    const struct object *pod = extended_pod(p, classes);
    if (!entry && !pod && !p->cycle->arena->failed)
        return SCHED_SKIP;
    struct claim_state *w = p->data = arena_zalloc(p->cycle->arena, sizeof *w);
    struct err err = {0};
    if (!w || !inventory_synced(p->self))
        return never(p, w ? "devices are not known yet" : "out of memory");
    w->classes = classes;
    int rc = pod ? read_extended(p, pod, &err) : 0;
    if (rc == 0)
        rc = add_claims(p, entry, &err);
    if (rc == 0)
        rc = device_requests_read(p->self, p->cycle->arena, w->claims, &w->device_requests, &err);
    return rc < 0 ? never(p, err.text) : SCHED_YES;
}

/* A node that has the resource itself, as from a device plugin, needs no claim for it. */
static bool lacks(const struct sched_node *node, const struct json *class)
{
    return !resources_extended(&node->allocatable, class->key);
}

static int add_extended_claim(struct sched_part *p, struct variant *t)
{
    const struct claim_state *w = p->data;
    struct arena *a = p->cycle->arena;
    struct json *lacking = json_new(a, JSON_OBJECT);
    for (const struct json *class = json_first(w->classes); class; class = class->next)
        if (lacks(t->node, class))
            json_set_key(a, lacking, class->key, json_clone(a, class));
    struct extended_claim e = extended_claim_new(a, w->pod, lacking);
    if (w->earlier &&
        !(e.claim && json_equal(json_get(e.claim, "spec"), json_get(w->earlier, "spec"))))
        return err_set(&t->refusal, E_CONFLICT, "cannot schedule extended resource claim");
    if (!e.claim)
        return 0;
    t->extended = (struct pod_claim){w->claims, w->earlier ? w->earlier : e.claim, NULL};
    t->claims = &t->extended;
    t->pod_status = e.pod_status;
    return device_requests_read(p->self, a, t->claims, &t->device_requests, &t->refusal);
}

/* NULL: out of memory. */
static struct variant *variant_of(struct sched_part *p, const struct sched_node *node)
{
    struct claim_state *w = p->data;
    struct variant *t;
    for (t = w->variants; t; t = t->next) {
        const struct json *class = json_first(w->classes);
        while (class && lacks(node, class) == lacks(t->node, class))
            class = class->next;
        if (!class)
            return t;
    }
    t = arena_alloc(p->cycle->arena, sizeof *t);
    if (!t)
        return NULL;
    *t = (struct variant){.next = w->variants,
                          .node = node,
                          .claims = w->claims,
                          .device_requests = w->device_requests,
                          .refusal = w->binding_failure};
    if (w->pod && !t->refusal.code)
        add_extended_claim(p, t);
    return w->variants = t;
}

/* keep: the claims get their allocations. */
static enum sched_verdict try_node(struct sched_part *p, const struct sched_node *node, bool keep)
{
    struct claim_state *w = p->data;
    const struct variant *t = w->current = variant_of(p, node);
    struct assignments assignments;
    struct err err = {0};
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    if (!t || t->refusal.code)
        return never(p, t ? t->refusal.text : "out of memory");
    for (const struct pod_claim *c = t->claims; c; c = c->next) {
        const struct json *where = json_path(c->tree, "status.allocation.nodeSelector");
        if (!json_absent(where) && !node_selector_matches(where, node->name, node->labels))
            return never(p, "resourceclaim not available on the node");
    }
    int rc = allocate(p->self, &a, t->device_requests, node, &assignments, &err);
    if (rc < 0)
        return rc == -E_INVALID ? sched_error(p, err.text) : never(p, err.text);
    if (t->pod_status && !(node->features & SCHED_DRA_EXTENDED_RESOURCE))
        return never(p, "node(s) must be upgraded to provide extended resources through DRA");
    for (struct pod_claim *c = t->claims; c && keep; c = c->next)
        if (!devices_allocated(c->tree))
            c->allocation = allocation_new(p->cycle->arena, c, &assignments, node->name,
                                           inventory_now_us(p->self));
    return SCHED_YES;
}

static enum sched_verdict filter(struct sched_part *p, const struct sched_node *node)
{
    return try_node(p, node, false);
}

/* An earlier attempt has left devices that did not become ready, or that hold the pod to a node
 * that no longer suits it. */
static void post_filter(struct sched_part *p)
{
    const struct claim_state *w = p->data;
    const char *uid = p->cycle->pod.uid;
    if (w->earlier)
        reservation_revoke(p->self, w->earlier, uid);
    for (const struct pod_claim *c = w->claims; c; c = c->next) {
        uint32_t users = json_count(json_path(c->tree, "status.reservedFor"));
        bool own = devices_reserved_for(c->tree, uid);
        if (binding_failed(p, c->tree)
                ? own || !users
                : own && users == 1 && json_path(c->tree, "status.allocation.nodeSelector"))
            reservation_revoke(p->self, c->tree, uid);
    }
}

static uint64_t basis(struct sched_part *p, struct buf *key)
{
    const struct claim_state *w = p->data;
    for (const struct pod_claim *c = w->claims; c; c = c->next)
        json_write(key,
                   json_path(c->tree, devices_allocated(c->tree) ? "status.allocation.nodeSelector"
                                                                 : "spec"));
    if (w->pod) {
        sched_basis_member(p, "spec.initContainers", key);
        sched_basis_member(p, "spec.containers", key);
        json_write(key, json_get(w->earlier, "metadata"));
    }
    buf_puts(key, w->binding_failure.text);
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
    for (const struct device_request *d = filter(p, node) == SCHED_YES ? w->current->device_requests
                                                                       : NULL;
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

/* NULL if the pod's status is right as it is. */
static struct json *pod_patch_new(struct arena *a, const struct json *pod, struct json *wanted)
{
    static const char path[] = "status.extendedResourceClaimStatus";
    const struct json *stored = json_path(pod, path);
    if (stored && wanted ? json_equal(stored, wanted) : stored == wanted)
        return NULL;
    struct json *patch = json_new(a, JSON_OBJECT);
    json_set_path(a, patch, "metadata.uid", json_clone(a, json_path(pod, "metadata.uid")));
    json_set_path(a, patch, path, wanted ? wanted : json_new(a, JSON_NULL));
    return patch;
}

static int reserve(struct sched_part *p, const struct sched_node *node)
{
    struct claim_state *w = p->data;
    if (try_node(p, node, true) != SCHED_YES)
        return -E_CONFLICT;
    w->pod_patch = pod_patch_new(p->cycle->arena, w->pod, w->current->pod_status);
    if (p->cycle->arena->failed)
        return -E_NOMEM;
    return w->current->claims || w->pod_patch
               ? reservation_init(&w->reservation, p, w->current->claims)
               : 0;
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
    if (w->reservation.part)
        reservation_write(&w->reservation, node, w->pod_patch);
    else
        sched_part_done(p, 0, "");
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
