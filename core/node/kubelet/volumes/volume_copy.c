/*
 * See volume_copy.h.
 *
 *   queued --> preparing --> pausing --> finishing --> ready
 *      |           |            |            |           | its disk runs short of space
 *      +-----------+------------+------------+-----------+--> failed
 *
 * A live clone skips the pause. If all volumes are read live, the copy is ready at once.
 */
#include "kube/volume/volume_copy.h"
#include "kube/volume/replicated.h"
#include "kube/volume/storage.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/port/crypto.h"
#include "node/kubelet/context.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/replicas/replicas.h"
#include "node/kubelet/volumes/disks.h"
#include "node/kubelet/volumes/volume_copy_int.h"
#include "node/kubelet/volumes/volume_keys.h"
#include "node/kubelet/volumes/volume_space.h"
#include "node/kubelet/volumes/volumes.h"

enum { RETRY_MS = 500 };

_Static_assert((int)VOLUME_COPY_MAX_VOLUMES <= VOLUME_COPY_MAX_SOURCES, "one call takes them all");
_Static_assert(STORAGE_LONGEST_PAUSE_S * 1000 <= VOLUME_COPY_MAX_PAUSE_MS, "the runtime allows it");

#define READ_LIVE                                                                                 \
    "if its files are safe to copy while they change, annotate the claim with " STORAGE_COPY_MODE \
    "=live"

static void copy_free(struct volume_copy *c)
{
    list_remove(&c->link);
    arena_done(&c->arena);
    mem_free(c);
}

static const char *remedy(const struct volume_copy *c, int rc)
{
    if (rc == -E_NO_SPACE)
        return c->clone ? ". Free space on the disk" : ". Free space on the disk; or, " READ_LIVE;
    return rc == -E_TIMEOUT && c->state == COPY_PAUSING
               ? ". Raise the claim's annotation " STORAGE_MAX_PAUSE_SECONDS "; or, " READ_LIVE
               : "";
}

void volume_copy_fail(struct volume_copy *c, int rc, const char *message)
{
    const char *text =
        arena_printf(&c->arena, "no consistent copy of volume %s%s: %s%s", c->volumes[0].name,
                     c->count > 1 ? " and others" : "", message, remedy(c, rc));
    c->state = COPY_FAILED;
    copy_disks_discard(c);
    c->handlers.failed(c->ctx, rc, text ? text : message);
}

static void become_ready(struct volume_copy *c)
{
    c->state = COPY_READY;
    copy_disks_watch(c->owner);
    c->handlers.ready(c->ctx);
}

/* ---- the pause ---- */

static bool must_pause(const struct volume_copy *c, const struct pod *p)
{
    for (size_t i = 0; i < c->count; i++)
        if (!c->volumes[i].live && volume_is_used_by(&c->volumes[i].use, p))
            return true;
    return false;
}

bool volume_copies_hold_back(struct pod *p)
{
    const struct volume_copy *c = p->node->volume_copies->active;
    if (!c || c->state != COPY_PAUSING || !must_pause(c, p))
        return false;
    volumes_set_paused(p, true);
    return true;
}

static void begin_pause(struct volume_copy *c)
{
    const struct map *pods = &c->owner->node->pods;
    const char **uids = arena_zalloc(&c->arena, (pods->count + 1) * sizeof *uids);
    struct map_iter it;
    size_t count = 0;
    void *value;
    for (map_iter_init(pods, &it); uids && map_iter_next(pods, &it, NULL, &value);)
        if (volume_copies_hold_back(value))
            uids[count++] = arena_strdup(&c->arena, ((struct pod *)value)->uid);
    c->call.pods = uids;
}

static void end_pause(struct volume_copy *c, const struct runtime_result *r)
{
    const struct map *pods = &c->owner->node->pods;
    struct map_iter it;
    void *value;
    for (map_iter_init(pods, &it); map_iter_next(pods, &it, NULL, &value);)
        volumes_set_paused(value, false);
    if (r->rc == 0 && str_to_i64(str_of(r->message), &c->pause_ms) == 0 && c->pause_ms)
        log_info("the pods of volume %s were paused for %lld ms for a copy", c->volumes[0].name,
                 (long long)c->pause_ms);
}

/* ---- steps ---- */

static void stepped(void *ctx, const struct runtime_result *r);

static void call_runtime(struct volume_copy *c, enum copy_state state)
{
    const struct runtime *rt = c->owner->node->runtime;
    c->state = state;
    c->owner->active = c;
    c->call.action = state == COPY_PREPARING ? VOLUME_COPY_PREPARE
                     : state == COPY_PAUSING ? VOLUME_COPY_PAUSE
                                             : VOLUME_COPY_FINISH;
    if (state == COPY_PAUSING)
        begin_pause(c);
    if (c->arena.failed)
        stepped(c, &(struct runtime_result){-E_NOMEM, "out of memory"});
    else
        rt->ops->volume_copy(rt->self, &c->call, stepped, c);
}

static void stepped(void *ctx, const struct runtime_result *r)
{
    struct volume_copy *c = ctx;
    struct volume_copies *m = c->owner;
    m->active = NULL;
    loop_defer(m->node->loop, &m->task);
    if (c->state == COPY_PAUSING)
        end_pause(c, r);
    if (c->released) {
        copy_disks_discard(c);
        copy_free(c);
    } else if (r->rc < 0) {
        volume_copy_fail(c, r->rc, r->message);
    } else if (c->state == COPY_FINISHING || cstr_eq(r->message, VOLUME_COPY_CLONE_EXISTS)) {
        become_ready(c);
    } else if (c->state == COPY_PAUSING || (c->clone && c->volumes[0].live)) {
        call_runtime(c, COPY_FINISHING);
    } else if (!node_recovered(m->node)) {
        volume_copy_fail(c, -E_UNAVAILABLE, "the node does not know its pods: try again");
    } else {
        call_runtime(c, COPY_PAUSING);
    }
}

/* ---- leaving the queue ---- */

static const struct json *find_volume(const struct node *n, struct arena *a, const char *name)
{
    const struct json *volume = object_json(cache_get(disks_volumes(n->disks), "", name), a);
    return str_is(storage_annotation(volume, STORAGE_PROVISIONED_BY), STORAGE_LOCAL) &&
                   json_path_cstr(volume, "spec.local.path")[0] == '/'
               ? volume
               : NULL;
}

static int check_source(const struct node *n, const char *name, const struct json *volume,
                        struct storage_copy_options *ret_options, struct err *err)
{
    if (!volume)
        return err_set(err, E_NOT_FOUND, "%s is not a local volume of node %s", name,
                       n->o.node_name);
    if (disks_is_removing(n->disks, name))
        return err_set(err, E_NOT_FOUND, "%s is being deleted", name);
    if (storage_annotation(volume, STORAGE_CLONE_OF).n)
        return err_set(err, E_UNAVAILABLE, "%s is a clone that has no data yet", name);
    if (storage_is_replicated(volume) && replicas_check_usable(n, name, err) < 0)
        return -E_UNAVAILABLE;
    return storage_copy_options(volume, ret_options, err);
}

static void place(struct volume_copy *c, struct copied_volume *v, const struct json *volume,
                  bool live)
{
    struct arena *a = &c->arena;
    const struct volume_use use = volume_use_of(c->owner->node, a, volume);
    v->use = (struct volume_use){arena_str(a, use.path), arena_str(a, use.namespace),
                                 arena_str(a, use.claim)};
    v->live = live;
    if (c->clone || live)
        v->path = c->clone ? c->call.clone : v->use.path.p;
    else if (storage_is_replicated(volume))
        v->path =
            arena_printf(a, "%s/%s" VOLUME_COPY_INFIX "%s", c->call.directory, v->name, c->id);
    else
        v->path = arena_printf(a, "%s" VOLUME_COPY_INFIX "%s", use.path.p, c->id);
    if (!a->failed && (c->clone || !live))
        v->directory = str_make(v->path, (size_t)(strrchr(v->path, '/') - v->path));
}

static int add_source(struct volume_copy *c, struct copied_volume *v, const char **sources,
                      struct err *err)
{
    const struct node *n = c->owner->node;
    struct storage_copy_options o = {0};
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *volume = find_volume(n, &a, v->name);
    const bool never_used = !storage_annotation(volume, STORAGE_LOCAL_MADE).n;
    const int rc = check_source(n, v->name, volume, &o, err);
    if (rc < 0)
        return a.failed ? err_set(err, E_NOMEM, "out of memory") : rc;
    const bool is_elsewhere = storage_is_replicated(volume) && !c->clone;
    if (is_elsewhere && !c->call.directory[0])
        c->call.directory = arena_strdup(&c->arena, replicas_directory(n, v->name));
    if (!c->call.directory)
        return err_set(err, E_NOMEM, "out of memory");
    place(c, v, volume, o.live && !never_used); /* it may have no directory to read */
    if (!v->directory.n)
        return 0;
    size_t at = 0;
    while (sources[at])
        at++;
    sources[at] = v->use.path.p;
    c->call.elsewhere |= (uint64_t)is_elsewhere << at;
    c->call.never_used |= (uint64_t)never_used << at;
    if (o.max_pause_s && (!c->call.max_pause_ms || o.max_pause_s * 1000 < c->call.max_pause_ms))
        c->call.max_pause_ms = (uint32_t)o.max_pause_s * 1000;
    return 0;
}

static int describe(struct volume_copy *c, struct err *err)
{
    static const char *const none[] = {NULL};
    const struct node *n = c->owner->node;
    const char **sources = arena_zalloc(&c->arena, (c->count + 1) * sizeof *sources);
    const struct json *clone = c->clone ? find_volume(n, &c->arena, c->clone) : NULL;
    int rc = 0;
    c->call = (struct volume_copy_call){.id = c->id,
                                        .sources = sources,
                                        .clone = disks_volume_path(n, &c->arena, clone),
                                        .encrypt = clone && volume_keys_encryption(n, clone),
                                        .keep = {volume_space_keep(n->volume_space, DISK_BYTES),
                                                 volume_space_keep(n->volume_space, DISK_INODES)},
                                        .pods = none,
                                        .directory = "",
                                        .kept = none};
    if (c->clone && !clone)
        rc = err_set(err, E_NOT_FOUND, "%s is not a local volume of this node", c->clone);
    else if (storage_is_replicated(clone))
        rc = replicas_check_usable(n, c->clone, err);
    for (size_t i = 0; rc == 0 && !c->arena.failed && i < c->count; i++)
        rc = add_source(c, &c->volumes[i], sources, err);
    if (!c->call.max_pause_ms)
        c->call.max_pause_ms = STORAGE_DEFAULT_PAUSE_S * 1000;
    return c->arena.failed ? err_set(err, E_NOMEM, "out of memory") : rc;
}

static struct volume_copy *first_queued(const struct volume_copies *m)
{
    struct volume_copy *c;
    LIST_EACH (c, &m->all, link)
        if (c->state == COPY_QUEUED)
            return c;
    return NULL;
}

static void work(void *ctx)
{
    struct volume_copies *m = ctx;
    struct node *n = m->node;
    struct err err = {0};
    struct volume_copy *c = copy_disks_sweep(m) || m->active ? NULL : first_queued(m);
    if (!c)
        return;
    if (!node_recovered(n) || !cache_synced(disks_volumes(n->disks))) {
        loop_timer_set(n->loop, &m->retry, RETRY_MS);
        return;
    }
    loop_defer(n->loop, &m->task);
    const int rc = describe(c, &err);
    if (rc < 0)
        volume_copy_fail(c, rc, err.text);
    else if (c->call.sources[0])
        call_runtime(c, COPY_PREPARING);
    else
        become_ready(c);
}

/* ---- for callers ---- */

int volume_copy_start(struct node *n, const struct volume_copy_request *request,
                      struct volume_copy **ret_copy)
{
    unsigned char random[VOLUME_COPY_ID_DIGITS / 2];
    if (!request->count || request->count > VOLUME_COPY_MAX_VOLUMES)
        return -E_LIMIT;
    struct volume_copy *c = mem_zalloc(sizeof *c + request->count * sizeof c->volumes[0]);
    if (!c)
        return -E_NOMEM;
    arena_init(&c->arena, LIMIT_REQUEST_ARENA);
    list_push_back(&n->volume_copies->all, &c->link);
    c->owner = n->volume_copies;
    c->handlers = request->handlers;
    c->ctx = request->ctx;
    c->clone = request->clone ? arena_strdup(&c->arena, request->clone) : NULL;
    for (; c->count < request->count; c->count++)
        c->volumes[c->count].name = arena_strdup(&c->arena, request->volumes[c->count]);
    if (c->arena.failed) {
        copy_free(c);
        return -E_NOMEM;
    }
    crypto_random(random, sizeof random);
    hex_encode(c->id, random, sizeof random);
    loop_defer(n->loop, &c->owner->task);
    *ret_copy = c;
    return 0;
}

void volume_copy_release(struct volume_copy *c)
{
    if (!c)
        return;
    c->released = true;
    if (c->state != COPY_FAILED)
        copy_disks_discard(c);
    if (c != c->owner->active)
        copy_free(c);
}

const char *volume_copy_path(const struct volume_copy *c, size_t index)
{
    return c->volumes[index].path;
}

bool volume_copy_is_live(const struct volume_copy *c, size_t index)
{
    return c->volumes[index].live;
}

int64_t volume_copy_pause_ms(const struct volume_copy *c)
{
    return c->pause_ms;
}

/* ---- for the node ---- */

bool volume_copies_need(const struct node *n, const char *volume)
{
    const struct volume_copy *c;
    LIST_EACH (c, &n->volume_copies->all, link)
        for (size_t i = 0; i < c->count; i++)
            if ((c == c->owner->active || (c->state == COPY_READY && c->volumes[i].live)) &&
                (cstr_eq(c->volumes[i].name, volume) || cstr_eq(c->clone, volume)))
                return true;
    return !cache_synced(disks_volumes(n->disks)) || volume_clones_need(n, volume);
}

int volume_copies_new(struct node *n, struct volume_copies **ret_copies)
{
    struct volume_copies *m = mem_zalloc(sizeof *m);
    if (!m)
        return -E_NOMEM;
    m->node = n;
    list_init(&m->all);
    loop_task_init(&m->task, work, m);
    loop_timer_init(&m->retry, work, m);
    int rc = copy_disks_init(m);
    if (rc < 0 || (rc = volume_clones_new(n, &m->clones)) < 0) {
        volume_copies_free(m);
        return rc;
    }
    *ret_copies = m;
    return 0;
}

void volume_copies_free(struct volume_copies *m)
{
    struct volume_copy *c, *next;
    if (!m)
        return;
    volume_clones_free(m->clones);
    LIST_EACH_SAFE (c, next, &m->all, link)
        copy_free(c);
    copy_disks_done(m);
    loop_task_cancel(&m->task);
    loop_timer_cancel(m->node->loop, &m->retry);
    mem_free(m);
}
