/*
 * VolumeBinding: a pod goes where its volumes are, or can be. Bound claims hold it to the nodes that reach
 * their volume; claims of a class that waits for its first pod get a free volume there, or a provisioner
 * that is told the node, before the pod is bound.
 *
 * What was decided and is not in the API yet is remembered here (taken, promised), so that two pods never
 * count on the same volume or the same bytes. Source: kubernetes.io, "Storage Classes", volumeBindingMode;
 * upstream's pkg/scheduler/framework/plugins/volumebinding.
 */
#include "controlplane/scheduler/plugins/volumes.h"

#include "lib/base/limits.h"
#include "kube/client/free_volumes.h"
#include "lib/codec/quantity.h"
#include "kube/volume/deleted_volumes.h"
#include "kube/volume/volume_capacity.h"
#include "kube/volume/volume_copy.h"

#include <stdlib.h>

struct want {
    size_t position; /* among the pod's */ /* a claim that is not bound */
    const struct json *claim;
    const char *key, *class_name;
    const char *promised; /* the node where another pod has it bound, or NULL */
    const struct json *class;
    bool tracks_capacity; /* its provisioner publishes CSIStorageCapacities */
    bool any_free; /* some volume would serve it somewhere */
    const struct object *chosen; /* on the node being looked at; NULL: it is to be provisioned */
    int64_t size;
};

struct volumes_of_pod {
    struct json **bound; /* PersistentVolumes */
    const struct sched_node **users; /* of each that is replicated: the node of its other pods, or NULL */
    size_t bound_count;
    struct want *wants;
    size_t want_count;
    struct volume_wait *wait;
};

static struct volume_binding *self_of(struct sched_part *p)
{
    return p->self;
}

static enum sched_verdict never(struct sched_part *p, const char *reason)
{
    sched_reason(p, reason ? reason : "out of memory");
    return SCHED_NEVER;
}

/* ---- what the pod uses ---- */

const char *volumes_claim_name(struct arena *a, const char *pod, const struct json *volume)
{
    return json_absent(json_get(volume, "ephemeral")) ? json_path_cstr(volume, "persistentVolumeClaim.claimName")
                                                      : arena_printf(a, "%s-%s", pod, json_path_cstr(volume, "name"));
}

static bool owned_by(const struct json *claim, const char *uid)
{
    for (const struct json *o = json_first(json_path(claim, "metadata.ownerReferences")); o; o = o->next)
        if (json_path_bool(o, "controller", false) && str_is(json_path_str(o, "uid"), uid))
            return true;
    return false;
}

/* A claim that waits for this pod; one that should be bound by now refuses it. */
static enum sched_verdict add_want(struct sched_part *p, struct volumes_of_pod *v, const struct json *claim, const char *key)
{
    struct volume_binding *b = self_of(p);
    struct arena *a = p->cycle->arena;
    struct str class = storage_class_of(claim);
    struct want *w = &v->wants[v->want_count];
    *w = (struct want){.claim = claim, .key = key, .class_name = arena_strndup(a, class.p, class.n), .size = storage_claim_size(claim), .promised = volumes_promised(b, key)};
    w->class = w->class_name ? object_json(cache_get(b->classes, "", w->class_name), a) : NULL;
    if (!str_is(json_path_str(w->class, "volumeBindingMode"), "WaitForFirstConsumer") ||
        json_path_str(claim, "spec.volumeName").n || storage_is_local_clone(claim, w->class))
        return never(p, "pod has unbound immediate PersistentVolumeClaims");
    if (!w->promised && free_volumes_reserved(b->volumes, a, claim)) /* the binder is about to bind it */
        return never(p, "pod has unbound immediate PersistentVolumeClaims");
    int rc = csi_capacity_tracked(&b->csi_capacity, json_path_cstr(w->class, "provisioner"));
    if (rc < 0)
        return never(p, rc == -E_AGAIN ? "the storage capacity of CSI drivers is not known yet" : NULL);
    w->tracks_capacity = rc;
    /* Once a provisioner has been told a node, it may be creating a volume. */
    w->any_free = !storage_annotation(claim, STORAGE_SELECTED_NODE).n &&
                  free_volumes_find(&(struct free_volumes_search){.volumes = b->volumes, .arena = a, .claim = claim});
    w->position = v->want_count++;
    return SCHED_YES;
}

static const char elsewhere[] = "node(s) didn't match PersistentVolume's node affinity";

struct hosts {
    struct str names[16];
    size_t count;
};

static void add_host(void *ctx, void *node)
{
    struct hosts *h = ctx;
    if (h->count < sizeof h->names / sizeof h->names[0])
        h->names[h->count++] = str_of(((struct sched_node *)node)->name);
}

static void narrow_to_hosts(struct sched_part *p, const struct json *volume)
{
    struct hosts h = {0};
    if (!p->cycle->narrowed_by && volume_hosts(p->cycle->state, volume, add_host, &h) && h.count < sizeof h.names / sizeof h.names[0])
        sched_narrow(p, h.names, h.count, elsewhere);
}

struct users {
    const char *primary;
    const struct sched_node *node;
};

static void note_user(void *ctx, void *class)
{
    struct users *u = ctx;
    const struct sched_share *share;
    LIST_EACH (share, &((struct sched_class *)class)->shares, class_link)
        if (share->count > share->ending && (!u->node || cstr_eq(share->node->name, u->primary)))
            u->node = share->node;
}

/* Only one of a replicated volume's nodes can have it mounted. */
static const struct sched_node *node_of_users(struct sched_part *p, const struct json *volume, const char *claim)
{
    struct users u = {storage_node_of_volume(volume), NULL};
    if (storage_is_replicated(volume))
        sched_classes_of_claim(p->cycle->state, p->cycle->pod.namespace, str_of(claim), note_user, &u);
    return u.node;
}

static enum sched_verdict add_claim(struct sched_part *p, struct volumes_of_pod *v,
                                    struct map *seen, const struct json *source)
{
    struct volume_binding *b = self_of(p);
    const struct sched_pod *pod = &p->cycle->pod;
    struct arena *a = p->cycle->arena;
    bool ephemeral = !json_absent(json_get(source, "ephemeral"));
    const char *name = volumes_claim_name(a, pod->name, source);
    const char *key = name ? arena_printf(a, "%s/%s", pod->namespace, name) : NULL;
    if (!key)
        return never(p, NULL);
    const bool repeated = map_has(seen, str_of(key));
    if (repeated && !ephemeral)
        return SCHED_YES;
    if (map_set(seen, str_of(key), NULL, NULL) < 0)
        return never(p, NULL);
    struct object *o = cache_get(b->claims, pod->namespace, name);
    struct json *claim = object_json(o, a);
    if (!claim)
        return never(p, ephemeral ? arena_printf(a, "waiting for ephemeral volume controller to create the persistentvolumeclaim \"%s\"", name)
                                  : arena_printf(a, "persistentvolumeclaim \"%s\" not found", name));
    const char *volume_name = json_path_cstr(claim, "spec.volumeName");
    if (o->deleting)
        return never(p, arena_printf(a, "persistentvolumeclaim \"%s\" is being deleted", name));
    if (ephemeral && !owned_by(claim, pod->uid))
        return never(p, arena_printf(a, "PVC %s was not created for pod %s/%s (pod is not owner)", key, pod->namespace, pod->name));
    if (str_is(json_path_str(claim, "status.phase"), "Lost"))
        return never(p, arena_printf(a, "persistentvolumeclaim \"%s\" bound to non-existent persistentvolume \"%s\"", name, volume_name));
    if (!storage_annotation(claim, STORAGE_BIND_COMPLETED).n)
        return repeated ? SCHED_YES : add_want(p, v, claim, key);
    struct json *volume = object_json(cache_get(b->volumes, "", volume_name), a);
    if (!volume)
        return never(p, "node(s) unavailable due to one or more pvc(s) bound to non-existent pv(s)");
    v->users[v->bound_count] = node_of_users(p, volume, name);
    v->bound[v->bound_count++] = volume;
    narrow_to_hosts(p, volume);
    return SCHED_YES;
}

/* The smallest chooses first, so that it does not take the volume that a larger one needs. */
static int by_size(const void *a, const void *b)
{
    const struct want *x = a, *y = b;
    if (x->size != y->size)
        return x->size < y->size ? -1 : 1;
    return (x->position > y->position) - (x->position < y->position);
}

static enum sched_verdict pre_filter(struct sched_part *p)
{
    const struct json *list = json_path(p->cycle->pod.class->tree, "spec.volumes");
    struct arena *a = p->cycle->arena;
    size_t most = json_count(list), found = 0;
    struct volumes_of_pod *v = most ? arena_zalloc(a, sizeof *v) : NULL;
    if (!most)
        return SCHED_SKIP;
    if (v) {
        v->bound = arena_zalloc(a, most * sizeof *v->bound);
        v->users = arena_zalloc(a, most * sizeof *v->users);
        v->wants = arena_zalloc(a, most * sizeof *v->wants);
    }
    if (!v || !v->bound || !v->users || !v->wants)
        return never(p, NULL);
    enum sched_verdict verdict = SCHED_YES;
    struct map seen = {0};
    for (struct json *s = json_first(list); s && verdict == SCHED_YES; s = s->next) {
        if (json_absent(json_get(s, "persistentVolumeClaim")) &&
            json_absent(json_get(s, "ephemeral")))
            continue;
        verdict = add_claim(p, v, &seen, s);
        found++;
    }
    map_done(&seen, NULL);
    if (verdict != SCHED_YES)
        return verdict;
    qsort(v->wants, v->want_count, sizeof *v->wants, by_size);
    p->data = v;
    return found ? SCHED_YES : SCHED_SKIP;
}

/* ---- one node ---- */

static bool taken(void *part, const char *volume)
{
    struct sched_part *p = part;
    const struct volumes_of_pod *v = p->data;
    for (const struct want *w = v->wants; w < v->wants + v->want_count; w++)
        if (w->chosen && cstr_eq(w->chosen->name, volume))
            return true;
    return map_has(&self_of(p)->taken, str_of(volume));
}

static const struct object *choose_free(struct sched_part *p, const struct want *w, const struct sched_node *node)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct free_volumes_search s = {self_of(p)->volumes, &a, w->claim, node->name, node->labels, taken, p};
    const struct json *volume = w->any_free ? free_volumes_find(&s) : NULL;
    p->cycle->arena->failed |= a.failed;
    return volume ? cache_get(s.volumes, "", json_path_cstr(volume, "metadata.name")) : NULL;
}

static const char none_here[] = "node(s) didn't find available persistent volumes to bind";

static const char *cannot_provision(struct sched_part *p, const struct want *w, const struct sched_node *node)
{
    struct str before = storage_annotation(w->claim, STORAGE_SELECTED_NODE);
    const char *provisioner = json_path_cstr(w->class, "provisioner");
    if (!provisioner[0] || cstr_eq(provisioner, "kubernetes.io/no-provisioner") || !storage_class_allows(w->class, node->labels))
        return none_here;
    if (before.n && !str_is(before, node->name))
        return none_here;
    if (w->tracks_capacity && csi_capacity_on_node(&self_of(p)->csi_capacity, w->class_name, w->size, node) < 0)
        return "node(s) did not have enough free storage";
    return NULL;
}

/* It needs a new volume of the local provisioner. */
static bool takes_local_space(const struct want *w)
{
    return !w->promised && !w->chosen && str_is(json_path_str(w->class, "provisioner"), STORAGE_LOCAL);
}

static const char *lacks_local_space(struct sched_part *p, const struct want *w, const struct sched_node *node)
{
    const struct volumes_of_pod *v = p->data;
    struct str name = storage_disk_name_of_class(w->class);
    struct storage_disk disk = {.capacity_bytes = node->allocatable.storage_bytes - node->requested.storage_bytes};
    if (!(node->features & SCHED_LOCAL_VOLUMES))
        return "node(s) run another kubelet, which has no local volumes";
    if (storage_class_replicates(w->class) && !(node->features & SCHED_REPLICATED_VOLUMES))
        return "node(s) run a release without replicated volumes";
    if (name.n && !storage_disk_by_name(node->data_disks, name, &disk))
        return "node(s) didn't have the StorageClass's data disk ready";
    int64_t left = storage_capacity(node->capacities, disk.id, disk.capacity_bytes) - volumes_given(self_of(p), node->name, disk.id);
    for (const struct want *o = v->wants; o <= w; o++) {
        if (!takes_local_space(o) || !str_eq(storage_disk_name_of_class(o->class), name))
            continue;
        const int64_t bytes = storage_class_bytes(o->class, o->size);
        if (bytes > left)
            return "node(s) did not have enough free storage";
        left -= bytes;
    }
    return NULL;
}

static enum sched_verdict filter(struct sched_part *p, const struct sched_node *node)
{
    struct volumes_of_pod *v = p->data;
    for (size_t i = 0; i < v->want_count; i++)
        v->wants[i].chosen = NULL;
    for (size_t i = 0; i < v->bound_count; i++) {
        if (!storage_reaches(v->bound[i], node->name, node->labels))
            return never(p, elsewhere);
        if (v->users[i] && v->users[i] != node)
            return never(p, "node(s) had a replicated volume that a pod on another node uses");
    }
    for (struct want *w = v->wants; w < v->wants + v->want_count; w++) {
        const char *why = NULL;
        if (w->promised && cstr_eq(w->promised, node->name))
            continue;
        if (w->promised)
            return never(p, none_here);
        w->chosen = choose_free(p, w, node);
        if (!w->chosen && (why = cannot_provision(p, w, node)))
            return never(p, why);
        if (takes_local_space(w) && (why = lacks_local_space(p, w, node)))
            return never(p, why);
    }
    return SCHED_YES;
}

static uint64_t basis(struct sched_part *p, struct buf *key)
{
    const struct volumes_of_pod *v = p->data;
    for (size_t i = 0; i < v->bound_count; i++) {
        json_write(key, json_path(v->bound[i], "spec.nodeAffinity"));
        buf_puts(key, v->users[i] ? v->users[i]->name : "");
    }
    for (const struct want *w = v->wants; w < v->wants + v->want_count; w++) {
        json_write(key, json_get(w->claim, "spec"));
        json_write_string(key, storage_annotation(w->claim, STORAGE_SELECTED_NODE));
        buf_printf(key, "%s %s", w->class_name, w->promised ? w->promised : "");
    }
    return v->want_count ? self_of(p)->generation + self_of(p)->csi_capacity.generation : 0;
}

static bool has_replicated_volume(const struct volume_binding *b, const struct sched_class *class)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    for (const struct json *v = json_first(json_path(class->tree, "spec.volumes")); v && b->claims; v = v->next) {
        const struct object *claim = cache_get(b->claims, class->namespace->name, json_path_cstr(v, "persistentVolumeClaim.claimName"));
        const struct object *volume = cache_get(b->volumes, "", json_path_cstr(object_json(claim, &a), "spec.volumeName"));
        if (volume && object_mentions(volume, STR(STORAGE_REPLICATED)))
            return true;
    }
    return a.failed;
}

/* Pods and local volumes share a disk, and a pod holds others to the node of its replicated volume. */
static bool helps(void *self, const struct sched_class *waiting, const struct sched_event *event)
{
    if (event->change == SCHED_NODE_CHANGED || (event->change == SCHED_POD_REMOVED && event->class->requests.storage_bytes))
        return true;
    return event->class && event->class->namespace == waiting->namespace && has_replicated_volume(self, event->class);
}

/* ---- scores (KEP-4049) ---- */

static enum sched_verdict pre_score(struct sched_part *p, struct sched_node *const *nodes, size_t count)
{
    const struct volumes_of_pod *v = p->data;
    (void)nodes, (void)count;
    for (size_t i = 0; v && i < v->want_count; i++)
        if (v->wants[i].any_free || v->wants[i].tracks_capacity)
            return SCHED_YES;
    for (size_t i = 0; v && i < v->bound_count; i++)
        if (storage_is_replicated(v->bound[i]))
            return SCHED_YES;
    return SCHED_SKIP;
}

static int64_t volume_bytes(const struct object *volume)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    return quantity_text_value(json_path_str(object_json(volume, &a), "spec.capacity.storage"));
}

/* The profile's shape has scores from 0 to 10. Without one, the emptier the better. */
static int64_t shape_score(const struct json *shape, int64_t utilization)
{
    int64_t x = 0, y = SCHED_SCORE_MAX - utilization;
    for (const struct json *point = json_first(shape); point; point = point->next) {
        int64_t to_x = json_path_i64(point, "utilization", 0), to_y = json_path_i64(point, "score", 0) * SCHED_SCORE_MAX / 10;
        if (utilization <= to_x)
            return point == json_first(shape) ? to_y : y + (to_y - y) * (utilization - x) / (to_x - x);
        x = to_x;
        y = to_y;
    }
    return y;
}

/* By what the claims with the class of `first` use: of the existing volumes that were chosen, or else of the capacity
 * that the driver reports. -1 if no claim counts, or an earlier claim has this class. */
static int64_t class_score(struct sched_part *p, const struct want *first, const struct sched_node *node, bool existing)
{
    const struct volumes_of_pod *v = p->data;
    __int128 requested = 0, capacity = 0;
    for (const struct want *w = v->wants; w < v->wants + v->want_count; w++) {
        if (!cstr_eq(w->class_name, first->class_name))
            continue;
        if (w < first)
            return -1;
        if (existing ? !w->chosen : !w->tracks_capacity)
            continue;
        requested += w->size;
        capacity = existing ? capacity + volume_bytes(w->chosen)
                            : csi_capacity_on_node(&self_of(p)->csi_capacity, w->class_name, w->size, node);
    }
    if (requested <= 0)
        return -1;
    return shape_score(json_get(p->args, "shape"), requested > capacity ? 100 : (int64_t)(requested * 100 / capacity));
}

static int64_t score(struct sched_part *p, const struct sched_node *node)
{
    const struct volumes_of_pod *v = p->data;
    int64_t sum = 0, classes = 0;
    bool existing = false;
    filter(p, node); /* chooses the volumes for this node */
    for (size_t i = 0; i < v->want_count; i++)
        existing |= v->wants[i].chosen != NULL;
    for (size_t i = 0; i < v->want_count; i++) {
        int64_t one = class_score(p, &v->wants[i], node, existing);
        sum += one < 0 ? 0 : one;
        classes += one >= 0;
    }
    for (size_t i = 0; i < v->bound_count; i++) { /* the primary need not move */
        if (!storage_is_replicated(v->bound[i]))
            continue;
        sum += cstr_eq(storage_node_of_volume(v->bound[i]), node->name) ? SCHED_SCORE_MAX : 0;
        classes++;
    }
    return classes ? (sum + classes / 2) / classes : 0;
}

/* ---- the chosen node ---- */

static int reserve(struct sched_part *p, const struct sched_node *node)
{
    struct volumes_of_pod *v = p->data;
    if (!v->want_count)
        return 0;
    if (filter(p, node) != SCHED_YES) /* chooses the volumes for this node once more */
        return -E_CONFLICT;
    v->wait = volume_wait_new(p, node->name);
    for (struct want *w = v->wants; v->wait && w < v->wants + v->want_count; w++) {
        struct storage_disk disk = {0};
        storage_disk_by_name(node->data_disks, storage_disk_name_of_class(w->class), &disk);
        const struct json *chosen = object_json(w->chosen, p->cycle->arena);
        if (p->cycle->arena->failed ||
            (w->promised ? volume_wait_join(v->wait, w->key)
                         : volume_wait_add(v->wait, w->key, w->claim, chosen,
                                           takes_local_space(w) ? storage_class_bytes(w->class, w->size) : 0, disk.id)) < 0) {
            volume_wait_free(v->wait);
            v->wait = NULL;
        }
    }
    return v->wait ? 0 : -E_NOMEM;
}

static void unreserve(struct sched_part *p, const char *node)
{
    struct volumes_of_pod *v = p->data;
    (void)node;
    if (v)
        volume_wait_free(v->wait);
    if (v)
        v->wait = NULL;
}

static void bound(void *ctx, int rc, const char *message)
{
    struct sched_part *p = ctx;
    struct volumes_of_pod *v = p->data;
    if (rc == 0) {
        volume_wait_free(v->wait);
        v->wait = NULL;
    }
    sched_part_done(p, rc, message);
}

static void pre_bind(struct sched_part *p, const char *node)
{
    struct volumes_of_pod *v = p->data;
    (void)node;
    if (v->wait)
        volume_wait_start(v->wait, bound, p);
    else
        sched_part_done(p, 0, "");
}

const struct sched_plugin sched_volume_binding = {
    .name = "VolumeBinding",
    .weight = 1,
    .changes = SCHED_NODE_CHANGED | SCHED_POD_REMOVED | SCHED_NODE_GONE,
    .start = volume_binding_start,
    .stop = volume_binding_stop,
    .pre_filter = pre_filter,
    .filter = filter,
    .basis = basis,
    .helps = helps,
    .pre_score = pre_score,
    .score = score,
    .reserve = reserve,
    .unreserve = unreserve,
    .pre_bind = pre_bind,
};
