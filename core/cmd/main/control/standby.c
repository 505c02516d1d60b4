/* See standby.h. */
#include "cmd/main/control/standby.h"

#include "controlplane/api/local.h"
#include "controlplane/api/verbs/node_pods.h"
#include "controlplane/scheduler/sched.h"
#include "kube/client/catch_up.h"
#include "lib/base/log.h"
#include "lib/ipc/disable.h"
#include "lib/port/zone_dir.h"

struct standby {
    struct standby_options o;
    struct store_watch *pods;
    struct loop_task check;
    struct loop_timer index_timer;
    struct store_value *next_pod; /* see node_pods_prepare */
    struct client reader, writer; /* without ops: closed */
    struct cache_set *caches;
    struct sched *sched;
    struct catch_up *catch_up; /* once promoted */
    bool enabled;
    bool failed; /* to start: it is not tried again for each pod */
};

static void close_client(struct client *c)
{
    if (c->ops)
        c->ops->close(c->self);
    *c = (struct client){0};
}

static void stop(struct standby *s)
{
    catch_up_free(s->catch_up);
    sched_free(s->sched);
    cache_set_free(s->caches);
    close_client(&s->writer);
    close_client(&s->reader);
    s->catch_up = NULL;
    s->sched = NULL;
    s->caches = NULL;
}

static int start(struct standby *s, struct err *err)
{
    static const char *const groups[] = {NULL};
    struct sched_options o = {.client = &s->writer,
                              .config = json_get(s->o.env->settings, "scheduler"),
                              .zones = &zone_dir,
                              .standby = true};
    int rc = api_local_client(s->o.api, "system:kube-controller-manager", groups, &s->reader);
    if (rc == 0)
        rc = api_local_client(s->o.api, "system:kube-scheduler", groups, &s->writer);
    if (rc == 0)
        rc = cache_set_new(&s->reader, &s->caches);
    if (rc < 0)
        return err_set(err, -rc, "%s", err_text(rc));
    api_local_require_leader(&s->writer);
    o.caches = s->caches;
    rc = role_env_url_client(s->o.env, &o.http, err);
    return rc < 0 ? rc : sched_new(&o, &s->sched, err);
}

static bool may_start(const struct standby *s)
{
    return s->enabled && !s->sched && !s->failed && !store_leading(s->o.store) &&
           !store_removed(s->o.store);
}

/* Otherwise the first kubelet that moves here would stall the loop just after the election. */
static void prepare_index(void *ctx)
{
    struct standby *s = ctx;
    node_pods_prepare(s->o.api, &s->next_pod);
    if (s->next_pod)
        loop_timer_set(s->o.env->loop, &s->index_timer, 1);
}

static void check(void *ctx)
{
    struct standby *s = ctx;
    struct store_snapshot *snapshot = NULL;
    struct err err = {0};
    if (!may_start(s) || store_snapshot_take(s->o.store, &snapshot) < 0)
        return;
    uint64_t pods = store_snapshot_count(snapshot, STR("/core/pods/"), STR("/core/pods0"));
    store_snapshot_release(snapshot);
    if (pods < s->o.min_pods)
        return;
    prepare_index(s);
    if (start(s, &err) < 0)
        log_err("cannot start the standby scheduler: %s", err.text);
    if (s->sched)
        return;
    s->failed = true;
    stop(s);
}

static void pod_changed(void *ctx, const struct store_event *e)
{
    struct standby *s = ctx;
    if (!e->previous && may_start(s))
        loop_defer(s->o.env->loop, &s->check);
}

void standby_enable(struct standby *s)
{
    s->enabled = !disable_has(json_get(s->o.env->settings, DISABLE_KEY), PART_SCHEDULER);
    loop_defer(s->o.env->loop, &s->check);
}

static void caught_up(void *ctx)
{
    struct standby *s = ctx;
    log_info("the standby scheduler has caught up and is active");
    sched_activate(s->sched);
}

struct sched *standby_promote(struct standby *s)
{
    const struct catch_up_options o = {.client = &s->reader,
                                       .caches = s->caches,
                                       .request_bookmarks = api_local_request_bookmarks,
                                       .done = caught_up,
                                       .ctx = s};
    if (s->sched && catch_up_new(&o, &s->catch_up) < 0)
        stop(s);
    return s->sched;
}

void standby_demote(struct standby *s)
{
    stop(s);
    s->failed = false;
    loop_defer(s->o.env->loop, &s->check);
}

int standby_new(const struct standby_options *o, struct standby **ret_standby, struct err *err)
{
    struct standby *s = mem_zalloc(sizeof *s);
    int rc = s ? store_watch_new(o->store, STR("/core/pods/"), store_revision(o->store),
                                 pod_changed, s, &s->pods)
               : -E_NOMEM;
    if (rc < 0) {
        mem_free(s);
        return err_set(err, -rc, "standby scheduler: %s", err_text(rc));
    }
    s->o = *o;
    loop_task_init(&s->check, check, s);
    loop_timer_init(&s->index_timer, prepare_index, s);
    *ret_standby = s;
    return 0;
}

void standby_free(struct standby *s)
{
    if (!s)
        return;
    stop(s);
    loop_task_cancel(&s->check);
    loop_timer_cancel(s->o.env->loop, &s->index_timer);
    store_value_unref(s->next_pod);
    store_watch_free(s->pods);
    mem_free(s);
}
