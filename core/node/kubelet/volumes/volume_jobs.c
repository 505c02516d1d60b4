/* See volume_jobs.h. This file knows the node's jobs, and chooses the next of each lane. */
#include "node/kubelet/volumes/volume_jobs_int.h"

#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "node/kubelet/context.h"
#include "node/kubelet/volumes/disks.h"

enum {
    GATHER_MS = 300, /* the leader writes the jobs of a run one by one, and then its status */
    FIRST_RETRY_MS = 10 * 1000,
    MAX_RETRY_MS = 3600 * 1000,
};

static enum volume_lane lane_of(enum volume_job_type type)
{
    return type == VOLUME_JOB_BACKUP || type == VOLUME_JOB_VERIFY ? VOLUME_LANE_WRITE
                                                                  : VOLUME_LANE_READ;
}

static void order_free(void *ctx)
{
    struct volume_order *order = ctx;
    if (order)
        object_unref(order->object);
    mem_free(order);
}

struct volume_order *volume_jobs_order_of(struct volume_jobs *all, const struct json *job)
{
    struct volume_order *order = map_get(&all->orders, json_path_str(job, "metadata.name"));
    return order && str_is(json_path_str(job, "metadata.uid"), order->object->uid) ? order : NULL;
}

static void cancel_attempts(struct volume_jobs *all, const char *name)
{
    for (enum volume_lane lane = 0; lane < VOLUME_LANES; lane++) {
        struct volume_job *j = all->running[lane];
        bool is_member = false;
        for (size_t i = 0; j && i < j->count; i++)
            is_member |= str_is(json_path_str(j->members[i], "metadata.name"), name);
        if (is_member)
            volume_job_cancel(j);
    }
}

void volume_jobs_set(struct volume_jobs *all, const char *name, struct object *object,
                     bool is_old_form)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct volume_order *order = map_get(&all->orders, str_of(name));
    loop_timer_set(all->node->loop, &all->look, 0);
    if (order && (!object || !cstr_eq(object->uid, order->object->uid))) {
        order_free(map_remove(&all->orders, str_of(name)));
        order = NULL;
        cancel_attempts(all, name);
    }
    const struct json *job = object ? object_read(object, &a) : NULL;
    if (!object || (job && volume_job_type(job) == VOLUME_JOB_TYPES))
        return;
    for (enum volume_lane lane = 0; lane < VOLUME_LANES && !all->orders.count; lane++)
        if (!all->idle_at_ms[lane]) /* an earlier process may have left a cache */
            all->idle_at_ms[lane] = loop_now_ms(all->node->loop) + VOLUME_LANE_IDLE_MS;
    if (!order && (!job || !(order = mem_zalloc(sizeof *order)) ||
                   map_set(&all->orders, str_of(name), order, NULL) < 0)) {
        log_warn("volume job %s: out of memory", name);
        mem_free(order);
        return;
    }
    struct object *before = order->object;
    if (!before)
        order->last_ms = loop_now_ms(all->node->loop);
    const bool is_new = json_path_i64(job, "metadata.generation", 0) != order->generation;
    if (is_new)
        *order = (struct volume_order){.last_ms = order->last_ms, .failed = order->failed};
    order->object = object_ref(object);
    object_unref(before);
    order->type = volume_job_type(job);
    order->generation = json_path_i64(job, "metadata.generation", 0);
    order->is_old_form = is_old_form;
    order->succeeded |= volume_job_has_phase(job, "Succeeded");
    if (is_new && order->type == VOLUME_JOB_BACKUP)
        order->retry_ms = loop_now_ms(all->node->loop) + GATHER_MS;
}

static void job_changed(void *ctx, struct object *old, struct object *new)
{
    volume_jobs_set(ctx, new ? new->name : old->name, new, false);
}

static void log_result(const struct json *job, const struct json *result)
{
    const char *type = json_path_cstr(job, "spec.type");
    const char *subject = json_path_cstr(job, "spec.volumeName");
    if (!subject[0])
        subject = json_path_cstr(job, "metadata.name");
    if (volume_backup_has_phase(result, "Succeeded"))
        log_info("volume job %s of %s has succeeded", type, subject);
    else if (volume_backup_has_phase(result, "Failed"))
        log_warn("volume job %s of %s has failed: %s", type, subject,
                 json_path_cstr(result, "message"));
}

void volume_jobs_note(struct volume_jobs *all, const struct json *job, const struct json *result)
{
    struct volume_order *order = volume_jobs_order_of(all, job);
    const int64_t now_ms = loop_now_ms(all->node->loop);
    log_result(job, result);
    if (!order)
        return;
    if (!result)
        all->paused_until_ms[lane_of(order->type)] = now_ms + GATHER_MS;
    if (result)
        order->failed = volume_backup_has_phase(result, "Failed");
    if (order->generation != json_path_i64(job, "metadata.generation", 0))
        return;
    order->succeeded |= volume_backup_has_phase(result, "Succeeded");
    order->retry_ms = now_ms + (result && order->failed
                                    ? backoff_next(&order->backoff, FIRST_RETRY_MS, MAX_RETRY_MS)
                                    : VOLUME_JOB_POLL_MS);
}

static bool is_urgent(const struct volume_order *order)
{
    return order->type == VOLUME_JOB_CHECK || order->type == VOLUME_JOB_VERIFY;
}

/* Otherwise the one that has waited longest, so that neither a short schedule nor a stream of List
 * jobs starves any. */
static bool is_before(const struct volume_order *order, const struct volume_order *other)
{
    if (!other || is_urgent(order) != is_urgent(other))
        return !other || is_urgent(order);
    if (order->last_ms != other->last_ms)
        return order->last_ms < other->last_ms;
    return strcmp(order->object->name, other->object->name) < 0;
}

/* The pause keeps `stop` from meeting the next job's step. */
static int64_t release_if_idle(struct volume_jobs *all, enum volume_lane lane, int64_t now_ms)
{
    if (all->idle_at_ms[lane] > now_ms)
        return all->idle_at_ms[lane];
    if (all->idle_at_ms[lane]) {
        volume_job_stop_lane(all->node, lane);
        all->idle_at_ms[lane] = 0;
        all->paused_until_ms[lane] = now_ms + VOLUME_JOB_POLL_MS;
    }
    return INT64_MAX;
}

/* Returns when the lane has to be looked at again. Annotations count only without objects: a leader
 * that has just learned of this release removes them soon. */
static int64_t fill_lane(struct volume_jobs *all, enum volume_lane lane, int64_t now_ms)
{
    struct volume_order *next = NULL;
    int64_t wake_ms = INT64_MAX;
    struct map_iter it;
    void *value;
    if (all->running[lane])
        return INT64_MAX;
    if (now_ms < all->paused_until_ms[lane])
        return all->paused_until_ms[lane];
    for (map_iter_init(&all->orders, &it); map_iter_next(&all->orders, &it, NULL, &value);) {
        struct volume_order *order = value;
        if (order->succeeded || lane_of(order->type) != lane ||
            (order->is_old_form && cache_count(all->jobs)))
            continue;
        if (order->retry_ms > now_ms)
            wake_ms = order->retry_ms < wake_ms ? order->retry_ms : wake_ms;
        else if (is_before(order, next))
            next = order;
    }
    if (!next) {
        const int64_t idle_ms = release_if_idle(all, lane, now_ms);
        return idle_ms < wake_ms ? idle_ms : wake_ms;
    }
    if (node_recovered(all->node) && !node_is_offline(all->node)) {
        next->last_ms = now_ms;
        volume_job_start(all, next, lane);
    }
    return all->running[lane] ? INT64_MAX : now_ms + VOLUME_JOB_POLL_MS;
}

static void look(void *ctx)
{
    struct volume_jobs *all = ctx;
    const int64_t now_ms = loop_now_ms(all->node->loop);
    if (node_is_shutting_down(all->node))
        return;
    const int64_t read_ms = fill_lane(all, VOLUME_LANE_READ, now_ms);
    const int64_t write_ms = fill_lane(all, VOLUME_LANE_WRITE, now_ms);
    if (read_ms != INT64_MAX || write_ms != INT64_MAX)
        loop_timer_set(all->node->loop, &all->look,
                       (read_ms < write_ms ? read_ms : write_ms) - now_ms);
}

bool volume_jobs_is_backing_up(const struct volume_jobs *all, const char *volume)
{
    const struct volume_job *j = all->running[VOLUME_LANE_WRITE];
    for (size_t i = 0; j && j->copy && i < j->count; i++)
        if (cstr_eq(j->volumes[i], volume))
            return true;
    return false;
}

bool volume_jobs_is_restoring(const struct volume_jobs *all, const char *volume)
{
    const struct volume_job *j = all ? all->running[VOLUME_LANE_READ] : NULL;
    return j && j->restoring && cstr_eq(j->volumes[0], volume);
}

bool volume_jobs_may_replace(struct volume_jobs *all, const char *volume)
{
    const struct volume_job *j = all ? all->running[VOLUME_LANE_READ] : NULL;
    return volume_jobs_is_restoring(all, volume) && (j->replacing || !j->canceled);
}

int volume_jobs_new(struct node *n, struct volume_jobs **ret_jobs)
{
    static const struct cache_handlers of_jobs = {.changed = job_changed},
                                       of_volumes = {.changed = volume_job_old_volume_changed};
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const char *selector = arena_printf(&a, "spec.nodeName=%s", n->o.node_name);
    struct volume_jobs *all = selector ? mem_zalloc(sizeof *all) : NULL;
    if (!all)
        return -E_NOMEM;
    all->node = n;
    loop_timer_init(&all->look, look, all);
    int rc = cache_new(n->client, VOLUME_JOBS_PATH, selector, NULL, &all->jobs);
    if (rc == 0 && (rc = cache_listen(all->jobs, &of_jobs, all, &all->job_listener)) == 0)
        rc = cache_listen(disks_volumes(n->disks), &of_volumes, all, &all->volume_listener);
    if (rc < 0)
        volume_jobs_free(all);
    else
        *ret_jobs = all;
    return rc;
}

void volume_jobs_free(struct volume_jobs *all)
{
    if (!all)
        return;
    for (enum volume_lane lane = 0; lane < VOLUME_LANES; lane++)
        if (all->running[lane])
            volume_job_free(all->running[lane]);
    cache_unlisten(all->volume_listener);
    cache_unlisten(all->job_listener);
    cache_free(all->jobs);
    loop_timer_cancel(all->node->loop, &all->look);
    map_done(&all->orders, order_free);
    mem_free(all);
}
