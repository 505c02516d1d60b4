/* Condition, deletion, event, one after the other for each victim. See evict.h. */
#include "controlplane/scheduler/evict.h"

#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/codec/condition.h"
#include "lib/codec/time.h"

struct eviction {
    struct list link;
    struct evictions *all;
    struct report_about victim, preemptor;
    char *scheduler, *node;
    struct arena arena; /* of the texts */
};

static void eviction_free(struct eviction *e)
{
    list_remove(&e->link);
    arena_done(&e->arena);
    mem_free(e);
}

void evictions_init(struct evictions *all, struct reports *r, evict_failed_fn *fn, void *ctx)
{
    *all = (struct evictions){.reports = r, .failed = fn, .ctx = ctx};
    list_init(&all->under_way);
}

void evictions_done(struct evictions *all)
{
    struct eviction *e, *next;
    LIST_EACH_SAFE(e, next, &all->under_way, link)
        eviction_free(e);
}

static void failed(struct eviction *e, const char *why)
{
    struct err err = {0};
    err_set(&err, E_UNAVAILABLE, "preempting pod %s/%s: %s", e->victim.namespace, e->victim.name, why);
    log_warn("%s", err.text);
    if (e->victim.uid && e->preemptor.uid)
        e->all->failed(e->all->ctx, e->victim.uid, e->preemptor.uid, err.text);
    eviction_free(e);
}

static void on_deleted(void *ctx, const struct client_reply *reply)
{
    struct eviction *e = ctx;
    if (reply->rc < 0 && reply->rc != -E_NOT_FOUND) {
        failed(e, reply->message);
        return;
    }
    const char *note = arena_printf(&e->arena, "Preempted by pod %s on node %s", e->preemptor.uid, e->node);
    if (reply->rc == 0 && note)
        report_event(e->all->reports, &(struct report_event){e->victim, &e->preemptor, e->scheduler, "Normal",
                                                             "Preempted", "Preempting", note});
    eviction_free(e);
}

static void on_told(void *ctx, const struct client_reply *reply)
{
    struct eviction *e = ctx;
    if (reply->rc < 0 && reply->rc != -E_NOT_FOUND) {
        failed(e, reply->message);
        return;
    }
    struct json *options = json_new(&e->arena, JSON_OBJECT);
    json_set_cstr(&e->arena, options, "apiVersion", "v1");
    json_set_cstr(&e->arena, options, "kind", "DeleteOptions");
    json_set_cstr(&e->arena, json_object_at(&e->arena, options, "preconditions"), "uid", e->victim.uid);
    int rc = report_send(e->all->reports, "DELETE", report_pod_path(&e->arena, &e->victim, NULL), NULL, options,
                         on_deleted, e);
    if (rc < 0)
        failed(e, err_text(rc));
}

static struct json *condition(struct eviction *e)
{
    char now[TIME_TEXT];
    struct arena *a = &e->arena;
    struct json *patch = json_new(a, JSON_OBJECT);
    time_format(loop_realtime_ns(e->all->reports->client->loop) / 1000, now);
    char *message = arena_printf(a, "%s: preempting to accommodate a higher priority pod", e->scheduler);
    const struct condition_update update = {
        .type = "DisruptionTarget", .status = "True", .reason = "PreemptionByScheduler",
        .message = message, .now = now};
    condition_set(a, json_object_at(a, patch, "status"), &update);
    return patch;
}

static struct report_about about(struct arena *a, const char *namespace, const char *name, const char *uid)
{
    return (struct report_about){arena_strdup(a, namespace), arena_strdup(a, name), arena_strdup(a, uid)};
}

static void evict(struct evictions *all, const struct sched_pod *preemptor, const char *scheduler, const char *node,
                  struct sched_placed *victim)
{
    struct eviction *e = mem_zalloc(sizeof *e);
    if (!e)
        return;
    arena_init(&e->arena, LIMIT_OBJECT_BYTES);
    e->all = all;
    list_init(&e->link);
    list_push_back(&all->under_way, &e->link);
    e->victim = about(&e->arena, victim->class->namespace->name, victim->name, victim->uid);
    e->preemptor = about(&e->arena, preemptor->namespace, preemptor->name, preemptor->uid);
    e->scheduler = arena_strdup(&e->arena, scheduler);
    e->node = arena_strdup(&e->arena, node);
    struct json *patch = e->arena.failed ? NULL : condition(e);
    int rc = e->arena.failed ? -E_NOMEM
                             : report_send(all->reports, "PATCH", report_pod_path(&e->arena, &e->victim, "status"),
                                           "application/strategic-merge-patch+json", patch, on_told, e);
    victim->preempted = rc == 0;
    if (rc < 0)
        failed(e, err_text(rc));
}

void evict_all(struct evictions *all, const struct sched_pod *preemptor, const char *scheduler,
               const struct sched_preemption *p)
{
    for (size_t i = 0; i < p->count; i++)
        if (!p->victims[i]->ending)
            evict(all, preemptor, scheduler, p->node->name, p->victims[i]);
}
