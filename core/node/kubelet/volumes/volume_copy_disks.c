/*
 * The disk space of copies (volume_copy.h). Each disk is swept when it first appears, and whenever
 * a copy on it has ended. A copy borrows space that volumes and pods may need, so it is given up
 * when half of the disk's margin is gone: on the system disk, that is before any eviction.
 */
#include "kube/volume/data_disks.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "node/kubelet/context.h"
#include "node/kubelet/replicas/replicas.h"
#include "node/kubelet/volumes/volume_copy_int.h"
#include "node/kubelet/volumes/volume_space.h"

enum { SWEEP_AGAIN_MS = 10 * 1000, SPACE_CHECK_MS = 1000 };

static void wake(struct volume_copies *m)
{
    loop_defer(m->node->loop, &m->task);
}

/* ---- sweeps ---- */

void copy_disks_discard(struct volume_copy *c)
{
    for (size_t i = 0; i < c->count; i++)
        if (c->volumes[i].directory.n)
            map_remove(&c->owner->swept, c->volumes[i].directory);
    wake(c->owner);
}

static void sweep_all(void *ctx)
{
    struct volume_copies *m = ctx;
    map_done(&m->swept, NULL);
    map_init(&m->swept);
    wake(m);
}

void volume_copies_connected(struct volume_copies *m)
{
    m->connected = true;
    sweep_all(m);
}

static void swept(void *ctx, const struct runtime_result *r)
{
    struct volume_copies *m = ctx;
    m->sweeping = m->sweeping_system = false;
    if (r->rc < 0 && r->rc != -E_UNAVAILABLE && !m->sweep_failed) {
        log_warn("cannot remove old copies of volumes: %s", r->message);
        m->sweep_failed = true;
    }
    if (r->rc < 0)
        loop_timer_set(m->node->loop, &m->sweep_again, SWEEP_AGAIN_MS);
    wake(m);
}

/* True: it has begun, or must be tried again. */
static bool sweep(struct volume_copies *m, struct arena *a, const char *directory)
{
    static const char *const none[] = {NULL};
    const struct runtime *rt = m->node->runtime;
    const struct volume_copy *c;
    size_t count = 1;
    if (!directory[0] || map_has(&m->swept, str_of(directory)))
        return false;
    LIST_EACH (c, &m->all, link)
        count++;
    const char **kept = arena_zalloc(a, count * sizeof *kept);
    if (!kept || map_set(&m->swept, str_of(directory), m, NULL) < 0) {
        loop_timer_set(m->node->loop, &m->sweep_again, SWEEP_AGAIN_MS);
        return true;
    }
    count = 0;
    LIST_EACH (c, &m->all, link)
        if (!c->released && c->state != COPY_FAILED)
            kept[count++] = c->id;
    m->sweeping = true;
    m->sweeping_system = cstr_eq(directory, m->node->o.volumes_dir);
    rt->ops->volume_copy(rt->self,
                         &(struct volume_copy_call){.action = VOLUME_COPY_SWEEP,
                                                    .id = "",
                                                    .sources = none,
                                                    .clone = "",
                                                    .pods = none,
                                                    .directory = directory,
                                                    .kept = kept},
                         swept, m);
    return true;
}

bool copy_disks_sweep(struct volume_copies *m)
{
    const struct node *n = m->node;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (!m->connected || m->sweeping || sweep(m, &a, n->o.volumes_dir))
        return true;
    const struct json *node = object_json(cache_get(n->self, "", n->o.node_name), &a);
    for (const struct json *d = json_first(replicas_and_data_disks(n, &a, node)); d; d = d->next)
        if (sweep(m, &a, json_path_cstr(d, "path")))
            return true;
    if (!loop_timer_armed(&m->sweep_again))
        m->sweep_failed = false;
    return false;
}

/* ---- space ---- */

static bool is_borrowing(const struct volume_copy *c, const struct copied_volume *v)
{
    return c->state == COPY_READY && !c->clone && v->directory.n;
}

static struct volume_copy *borrower_of(const struct volume_copies *m, struct str directory)
{
    struct volume_copy *c;
    LIST_EACH (c, &m->all, link)
        for (size_t i = 0; i < c->count; i++)
            if (is_borrowing(c, &c->volumes[i]) && str_eq(c->volumes[i].directory, directory))
                return c;
    return NULL;
}

static bool give_up(struct volume_copies *m, struct str directory)
{
    const bool any = borrower_of(m, directory);
    for (struct volume_copy *c; (c = borrower_of(m, directory));)
        volume_copy_fail(c, -E_NO_SPACE, "the copy was removed, because its disk is filling up");
    return any;
}

bool volume_copies_yield(struct volume_copies *m)
{
    return give_up(m, str_of(m->node->o.volumes_dir)) || m->sweeping_system;
}

static bool is_short(const struct node *n, struct str directory, const struct runtime_room *room)
{
    for (enum disk_unit unit = 0; unit < DISK_UNITS; unit++) {
        const int64_t margin = volume_copy_margin(room, unit);
        const int64_t keep =
            str_is(directory, n->o.volumes_dir) ? volume_space_keep(n->volume_space, unit) : margin;
        if (volume_copy_spare(room, unit, keep - margin / 2) < 0)
            return true;
    }
    return false;
}

static void measured(void *ctx, const struct runtime_result *r, const struct runtime_room *room)
{
    struct volume_copies *m = ctx;
    const struct str directory = str_of(m->measured);
    (void)r;
    if (room && is_short(m->node, directory, room))
        give_up(m, directory);
    m->measuring = false;
    copy_disks_watch(m);
}

/* The directory with a copy that follows `after` in alphabetical order; empty if there is none. */
static struct str next_directory(const struct volume_copies *m, struct str after)
{
    const struct volume_copy *c;
    struct str next = STR("");
    LIST_EACH (c, &m->all, link)
        for (const struct copied_volume *v = c->volumes; v < c->volumes + c->count; v++)
            if (is_borrowing(c, v) && str_cmp(v->directory, after) > 0 &&
                (!next.n || str_cmp(v->directory, next) < 0))
                next = v->directory;
    return next;
}

/* One disk at a time, in turn. */
static void check_space(void *ctx)
{
    struct volume_copies *m = ctx;
    const struct runtime *rt = m->node->runtime;
    struct str next = next_directory(m, str_of(m->measured));
    if (!next.n)
        next = next_directory(m, STR(""));
    mem_free(m->measured);
    m->measured = next.n ? mem_strndup(next.p, next.n) : NULL;
    m->measuring = m->measured;
    if (m->measuring)
        rt->ops->volume_room(rt->self, m->measured, measured, m);
    else if (next.n)
        copy_disks_watch(m);
}

void copy_disks_watch(struct volume_copies *m)
{
    if (!m->measuring && !loop_timer_armed(&m->space_check))
        loop_timer_set(m->node->loop, &m->space_check, SPACE_CHECK_MS);
}

/* ---- life ---- */

static void node_changed(void *ctx, struct object *old, struct object *new)
{
    (void)old, (void)new;
    wake(ctx);
}

int copy_disks_init(struct volume_copies *m)
{
    static const struct cache_handlers handlers = {.changed = node_changed};
    loop_timer_init(&m->sweep_again, sweep_all, m);
    loop_timer_init(&m->space_check, check_space, m);
    return cache_listen(m->node->self, &handlers, m, &m->self_listener);
}

void copy_disks_done(struct volume_copies *m)
{
    cache_unlisten(m->self_listener);
    loop_timer_cancel(m->node->loop, &m->sweep_again);
    loop_timer_cancel(m->node->loop, &m->space_check);
    map_done(&m->swept, NULL);
    mem_free(m->measured);
}
