/*
 * Nodes and placed pods. See state.h.
 *
 * Invariants: node->requested is the sum of what node->pods ask for (of extended resources, those that it offers),
 * and its shares count them by class; every placed pod is on exactly one node's list and in the map. A node entry
 * lives while it is known or holds pods or nominations.
 */
#include "controlplane/scheduler/state.h"

#include "lib/base/assert.h"
#include "lib/base/limits.h"
#include "kube/machine_api/foreign_node.h"
#include "lib/codec/time.h"
#include "kube/volume/data_disks.h"
#include "kube/volume/replicated.h"
#include "kube/volume/volume_capacity.h"
#include "controlplane/scheduler/counts/topology_counts.h"
#include "controlplane/scheduler/filter_cache.h"
#include "controlplane/scheduler/resize.h"

/* ---- nodes ---- */

static void node_free(struct sched_node *n)
{
    json_index_done(&n->label_index);
    arena_done(&n->arena);
    mem_free(n->domains);
    mem_free(n->images);
    mem_free(n->name);
    mem_free(n);
}

static void node_settle(struct sched_state *s, struct sched_node *n)
{
    if (n->known || !list_empty(&n->pods) || !list_empty(&n->nominated))
        return;
    map_remove(&s->nodes, str_of(n->name));
    node_free(n);
}

static struct sched_node *node_of(struct sched_state *s, const char *name)
{
    struct sched_node *n = map_get(&s->nodes, str_of(name));
    if (n)
        return n;
    n = mem_zalloc(sizeof *n);
    char *copy = n ? mem_strdup(name) : NULL;
    if (!copy || map_set(&s->nodes, str_of(name), n, NULL) < 0) {
        mem_free(copy);
        mem_free(n);
        return NULL;
    }
    n->name = copy;
    n->id = ++s->last_node;
    list_init(&n->changed_link);
    list_init(&n->pods);
    list_init(&n->shares);
    list_init(&n->nominated);
    arena_init(&n->arena, LIMIT_OBJECT_BYTES * 4);
    return n;
}

void sched_state_touch(struct sched_state *s, struct sched_node *node)
{
    s->generation++;
    if (!node || !node->known)
        return;
    node->memo.class = 0;
    node->changed = s->generation;
    list_remove(&node->changed_link);
    list_push_back(&s->changed, &node->changed_link);
}

/* Into (1) or out of (-1) all that is counted by its labels and taints. */
static void node_count(struct sched_state *s, struct sched_node *n, int by)
{
    const struct sched_share *share;
    sched_scopes_node(s, n, by);
    LIST_EACH(share, &n->shares, node_link)
        sched_topology_counts_update(share, by * (int)share->count, by * (int)share->ending);
}

static int node_known(struct sched_state *s, struct sched_node *n)
{
    if (n->known)
        return 0;
    if (s->known_count == s->known_size) {
        size_t size = s->known_size ? s->known_size * 2 : 16;
        struct sched_node **more = mem_realloc(s->known, size * sizeof *more);
        if (!more)
            return -E_NOMEM;
        s->known = more;
        s->known_size = size;
    }
    n->domains = mem_calloc(s->topology_count, sizeof *n->domains);
    if (!n->domains)
        return -E_NOMEM;
    n->index = s->known_count;
    s->known[s->known_count++] = n;
    n->known = true;
    return 0;
}

static void node_gone(struct sched_state *s, struct sched_node *n)
{
    if (!n->known)
        return;
    node_count(s, n, -1);
    selector_index_remove(&s->hosts, &n->places);
    list_remove(&n->changed_link);
    sched_topology_node(s, n, NULL);
    (void)!sched_images_node(s, n, NULL);
    n->labels = n->taints = n->data_disks = n->capacities = NULL;
    mem_free(n->domains);
    n->domains = NULL;
    struct sched_node *last = s->known[--s->known_count];
    s->known[n->index] = last;
    last->index = n->index;
    n->known = false;
    sched_state_touch(s, last);
}

static bool alike(const struct json *a, const struct json *b)
{
    return (json_count(a) == 0 && json_count(b) == 0) || json_equal(a, b);
}

/* A Keelson node that declares no features is of an older release. It can restart all containers, but ignores a
 * pod's claim for extended resources, which other kubelets support without declaring it. Source: KEP-5328. */
static unsigned features_of(const struct json *node)
{
    const struct json *f = json_first(json_path(node, "status.declaredFeatures"));
    if (!f && str_starts(json_path_str(node, "status.nodeInfo.containerRuntimeVersion"), STR("keelson://")))
        return SCHED_RESTART_ALL_CONTAINERS | SCHED_LOCAL_VOLUMES;
    while (f && !str_is(json_str(f), "RestartAllContainersOnContainerExits"))
        f = f->next;
    return SCHED_DRA_EXTENDED_RESOURCE | (f ? SCHED_RESTART_ALL_CONTAINERS : 0) |
           (node_is_foreign(node) ? 0 : SCHED_LOCAL_VOLUMES);
}

/* The arena is replaced in one step: the old labels are needed to leave their domains. */
static int node_learn(struct sched_state *s, struct sched_node *n, const struct json *node, bool *ret_other)
{
    const struct json *labels = json_path(node, "metadata.labels"), *taints = json_path(node, "spec.taints");
    const struct json *list = json_path(node, "status.allocatable");
    struct arena arena;
    arena_init(&arena, LIMIT_REQUEST_ARENA);
    labels = labels ? json_clone(&arena, labels) : NULL;
    taints = taints ? json_clone(&arena, taints) : NULL;
    const struct json *data_disks = storage_disks_of_node(&arena, node);
    const struct json *capacities = storage_capacities_of_node(&arena, node);
    struct resources allocatable, requested;
    resources_of_list(&arena, json_absent(list) ? json_path(node, "status.capacity") : list, &allocatable);
    resources_zero(&arena, &allocatable, &requested);
    bool came = !n->known;
    int rc = arena.failed ? -E_NOMEM : node_known(s, n);
    if (rc < 0) {
        arena_done(&arena);
        return rc;
    }
    const struct sched_share *share;
    LIST_EACH(share, &n->shares, node_link)
        resources_add(&requested, &share->class->requests, share->count);
    bool unschedulable = json_path_bool(node, "spec.unschedulable", false);
    unsigned features = features_of(node) | (storage_node_replicates(node) ? SCHED_REPLICATED_VOLUMES : 0);
    *ret_other = came || features != n->features || unschedulable != n->unschedulable || !alike(labels, n->labels) ||
                 !alike(taints, n->taints) || !alike(data_disks, n->data_disks) || !alike(capacities, n->capacities) ||
                 !resources_equal(&allocatable, &n->allocatable);
    if (*ret_other && !came)
        node_count(s, n, -1);
    if (*ret_other)
        sched_topology_node(s, n, labels);
    arena_done(&n->arena);
    n->arena = arena;
    n->version = ++s->last_id;
    n->labels = labels;
    json_index_done(&n->label_index);
    n->label_index = json_index_of(labels);
    n->taints = taints;
    n->data_disks = data_disks;
    n->capacities = capacities;
    n->features = features;
    n->unschedulable = unschedulable;
    n->allocatable = allocatable;
    n->requested = requested;
    if (*ret_other)
        node_count(s, n, 1);
    selector_index_remove(&s->hosts, &n->places);
    rc = selector_index_add(&s->hosts, json_cstr(json_get(labels, SCHED_HOSTNAME_LABEL)), n, &n->places);
    return rc < 0 ? rc : sched_images_node(s, n, json_path(node, "status.images"));
}

struct sched_node *sched_state_node(struct sched_state *s, const struct json *node, bool deleted)
{
    struct sched_node *n = node_of(s, json_path_cstr(node, "metadata.name"));
    if (!n)
        return NULL;
    if (deleted) {
        node_gone(s, n);
        node_settle(s, n);
        return NULL;
    }
    bool other = false;
    if (node_learn(s, n, node, &other) < 0 && n->known)
        other = n->unschedulable = true; /* better no pod than one in the wrong place */
    if (other)
        sched_state_touch(s, n);
    return other ? n : NULL;
}

/* ---- shares ---- */

static struct sched_share *share_of(struct sched_class *class, struct sched_node *node)
{
    struct sched_share *share;
    LIST_EACH(share, &node->shares, node_link)
        if (share->class == class)
            return share;
    share = mem_zalloc(sizeof *share);
    if (!share)
        return NULL;
    share->class = class;
    share->node = node;
    list_push_back(&class->shares, &share->class_link);
    list_push_back(&node->shares, &share->node_link);
    return share;
}

static void share_settle(struct sched_share *share)
{
    if (share->count)
        return;
    list_remove(&share->class_link);
    list_remove(&share->node_link);
    mem_free(share);
}

int sched_state_pretend(struct sched_class *class, struct sched_node *node, int by, bool ending)
{
    struct sched_share *share = share_of(class, node);
    if (!share)
        return -E_NOMEM;
    sched_topology_counts_update(share, by, ending ? by : 0);
    share->ending += ending ? (uint32_t)by : 0;
    share->count += (uint32_t)by;
    resources_add(&node->requested, &class->requests, by);
    (void)__builtin_add_overflow(node->scored_cpu_milli, by * class->scored_cpu_milli, &node->scored_cpu_milli);
    (void)__builtin_add_overflow(node->scored_memory_bytes, by * class->scored_memory_bytes, &node->scored_memory_bytes);
    return 0;
}

void sched_state_settle(struct sched_node *node)
{
    struct sched_share *share, *next;
    LIST_EACH_SAFE(share, next, &node->shares, node_link)
        share_settle(share);
}

/* ---- pods ---- */

bool sched_pod_finished(const struct json *pod)
{
    const char *phase = json_path_cstr(pod, "status.phase");
    return cstr_eq(phase, "Succeeded") || cstr_eq(phase, "Failed");
}

static void set_ending(struct sched_state *s, struct sched_placed *p, bool ending)
{
    if (p->ending == ending)
        return;
    struct sched_share *share = share_of(p->class, p->node);
    ASSERT(share);
    share->ending += ending ? 1u : (uint32_t)-1;
    sched_topology_counts_update(share, 0, ending ? 1 : -1);
    sched_state_touch(s, p->node);
    p->ending = ending;
}

static struct sched_placed *place(struct sched_state *s, const char *name, const char *uid,
                                  struct sched_class *class, struct sched_node *node)
{
    size_t name_size = strlen(name) + 1, uid_size = strlen(uid) + 1;
    struct sched_placed *p = mem_zalloc(sizeof *p + name_size + uid_size);
    if (!p)
        return NULL;
    if (map_set(&s->placed, str_of(uid), p, NULL) < 0 || sched_state_pretend(class, node, 1, false) < 0) {
        map_remove(&s->placed, str_of(uid));
        mem_free(p);
        return NULL;
    }
    char *text = (char *)(p + 1);
    p->name = memcpy(text, name, name_size);
    p->uid = memcpy(text + name_size, uid, uid_size);
    p->node = node;
    p->class = sched_class_ref(class);
    list_push_back(&node->pods, &p->link);
    list_init(&p->assumed_link);
    sched_state_touch(s, node);
    return p;
}

static void unplace(struct sched_state *s, struct sched_placed *p)
{
    struct sched_node *n = p->node;
    int rc = sched_state_pretend(p->class, n, -1, p->ending);
    ASSERT(rc == 0);
    sched_state_settle(n);
    map_remove(&s->placed, str_of(p->uid));
    list_remove(&p->link);
    list_remove(&p->assumed_link);
    sched_class_unref(s, p->class);
    mem_free(p);
    sched_state_touch(s, n);
    node_settle(s, n);
}

static int64_t started_s(const struct json *pod)
{
    int64_t us = 0;
    struct str t = json_path_str(pod, "status.startTime");
    return t.n && time_parse(t, &us, NULL) == 0 ? us / 1000000 : INT64_MAX;
}

static bool preempted(const struct json *pod)
{
    for (struct json *c = json_first(json_path(pod, "status.conditions")); c; c = c->next)
        if (cstr_eq(json_path_cstr(c, "type"), "DisruptionTarget"))
            return cstr_eq(json_path_cstr(c, "reason"), "PreemptionByScheduler") &&
                   cstr_eq(json_path_cstr(c, "status"), "True");
    return false;
}

struct sched_class *sched_state_class(struct sched_state *s, const struct json *pod)
{
    struct arena a CLEANUP_ARENA;
    const struct json *meta = json_get(pod, "metadata");
    struct sched_placed *p = map_get(&s->placed, json_path_str(meta, "uid"));
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *held = sched_resize_apply(&a, pod);
    int64_t generation = held == pod ? json_path_i64(meta, "generation", 0) : 0;
    if (p && generation && p->generation == generation && alike(json_get(meta, "labels"), p->class->labels))
        return sched_class_ref(p->class);
    struct sched_class *class = held ? sched_class_get(s, held) : NULL;
    if (p)
        p->generation = class == p->class ? generation : 0;
    return class;
}

struct sched_moved sched_state_pod(struct sched_state *s, const struct json *pod, struct sched_class *class,
                                   bool deleted)
{
    const char *node = json_path_cstr(pod, "spec.nodeName"), *uid = json_path_cstr(pod, "metadata.uid");
    struct sched_placed *p = map_get(&s->placed, str_of(uid));
    bool holds = !deleted && node[0] && !sched_pod_finished(pod);
    struct sched_moved moved = {0};

    if (p && p->assumed_until_ms && !deleted && !node[0])
        return moved; /* an older state of a pod just bound */
    if (p && (!holds || p->class != class || !cstr_eq(p->node->name, node))) {
        moved.left = p->node->known ? p->node : NULL;
        moved.class = sched_class_ref(p->class);
        unplace(s, p);
        p = NULL;
    }
    if (!holds)
        return moved;
    if (!p) {
        struct sched_node *n = node_of(s, node);
        p = n ? place(s, json_path_cstr(pod, "metadata.name"), uid, class, n) : NULL;
        moved.came = p ? n : NULL;
        if (!p)
            return moved; /* no memory: its change or the next list brings it again */
    }
    p->assumed_until_ms = 0;
    p->preparing = false;
    list_remove(&p->assumed_link);
    p->started_s = started_s(pod);
    set_ending(s, p, !json_absent(json_path(pod, "metadata.deletionTimestamp")));
    p->preempted |= p->ending && preempted(pod);
    return moved;
}

int sched_state_assume(struct sched_state *s, const char *name, const char *uid, struct sched_class *class,
                       struct sched_node *node, int64_t until_ms)
{
    struct sched_placed *p = place(s, name, uid, class, node);
    if (!p)
        return -E_NOMEM;
    p->assumed_until_ms = until_ms;
    list_push_back(&s->assumed, &p->assumed_link);
    p->started_s = INT64_MAX;
    return 0;
}

void sched_state_set_preparing(struct sched_state *s, const char *uid, bool preparing, int64_t now_ms)
{
    struct sched_placed *p = map_get(&s->placed, str_of(uid));
    if (!p || !p->assumed_until_ms)
        return;
    p->preparing = preparing;
    p->assumed_until_ms = now_ms + SCHED_ASSUME_MS;
    list_remove(&p->assumed_link);
    if (!preparing)
        list_push_back(&s->assumed, &p->assumed_link);
}

const struct sched_node *sched_state_forget(struct sched_state *s, const char *uid)
{
    struct sched_placed *p = map_get(&s->placed, str_of(uid));
    if (!p || !p->assumed_until_ms)
        return NULL;
    const struct sched_node *n = p->node->known ? p->node : NULL;
    unplace(s, p);
    return n;
}

void sched_state_expire(struct sched_state *s, int64_t now_ms)
{
    struct sched_placed *p;
    while ((p = LIST_FIRST(&s->assumed, struct sched_placed, assumed_link)) && p->assumed_until_ms <= now_ms)
        unplace(s, p);
}

/* ---- nominations ---- */

static void nominated_drop(struct sched_state *s, struct sched_nominated *m)
{
    struct sched_node *n = m->node;
    list_remove(&m->link);
    sched_class_unref(s, m->class);
    mem_free(m);
    sched_state_touch(s, n);
    node_settle(s, n);
}

void sched_state_nominate(struct sched_state *s, const char *uid, struct sched_class *class, const char *node)
{
    struct sched_nominated *m = map_get(&s->nominated, str_of(uid));
    bool wanted = node && node[0] && class;
    if (m && wanted && m->class == class && cstr_eq(m->node->name, node))
        return;
    if (m) {
        map_remove(&s->nominated, str_of(uid));
        nominated_drop(s, m);
    }
    if (!wanted)
        return;
    struct sched_node *n = node_of(s, node);
    m = n ? mem_zalloc(sizeof *m + strlen(uid) + 1) : NULL;
    if (!m || map_set(&s->nominated, str_of(uid), m, NULL) < 0) {
        mem_free(m);
        if (n)
            node_settle(s, n);
        return; /* it may lose its place to another, and makes room again */
    }
    memcpy(m->uid, uid, strlen(uid));
    m->class = sched_class_ref(class);
    m->node = n;
    list_push_back(&n->nominated, &m->link);
    sched_state_touch(s, n);
}

/* ---- life ---- */

int sched_state_init(struct sched_state *s)
{
    uint32_t hostname, zone;
    *s = (struct sched_state){0};
    list_init(&s->changed);
    list_init(&s->scopes);
    list_init(&s->unused_scopes);
    list_init(&s->filter_caches);
    list_init(&s->assumed);
    int rc = sched_topology_ref(s, STR(SCHED_HOSTNAME_LABEL), &hostname);
    if (rc == 0)
        rc = sched_topology_ref(s, STR("topology.kubernetes.io/zone"), &zone);
    if (rc < 0)
        sched_topologies_done(s);
    else
        ASSERT(hostname == SCHED_HOSTNAME && zone == SCHED_ZONE);
    return rc;
}

void sched_state_done(struct sched_state *s)
{
    struct map_iter it;
    void *value;
    map_iter_init(&s->placed, &it);
    while (map_iter_next(&s->placed, &it, NULL, &value))
        unplace(s, value);
    map_iter_init(&s->nominated, &it);
    while (map_iter_next(&s->nominated, &it, NULL, &value))
        nominated_drop(s, value);
    while (s->known_count) {
        struct sched_node *n = s->known[s->known_count - 1];
        node_gone(s, n);
        node_settle(s, n);
    }
    map_iter_init(&s->namespaces, &it);
    while (map_iter_next(&s->namespaces, &it, NULL, &value)) {
        struct sched_namespace *n = value;
        n->known = false;
        sched_namespace_settle(s, n);
    }
    sched_scopes_trim(s, 0);
    sched_filter_caches_trim(s, 0);
    map_done(&s->counts_by_query, NULL);
    map_done(&s->term_sets, NULL);
    map_done(&s->scope_rules, NULL);
    map_done(&s->placed, NULL);
    map_done(&s->nominated, NULL);
    map_done(&s->nodes, NULL);
    map_done(&s->classes, NULL);
    map_done(&s->namespaces, NULL);
    mem_free(s->known);
    sched_topologies_done(s);
}
