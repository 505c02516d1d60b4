/*
 * A write through its webhooks. Mutating policies come first; mutating webhooks are called one after the other, each seeing what
 * those before it made, and those that ask for it once more when something changed after them;
 * validating ones all at once. As upstream's plugin/webhook/{mutating,validating}/dispatcher.go.
 */
#include "controlplane/api/auth/auth.h"
#include "controlplane/api/auth/webhook/review.h"
#include "controlplane/api/metrics.h"
#include "controlplane/api/admission/system_writes.h"
#include "controlplane/api/admission/webhook/webhook.h"
#include "controlplane/api/conversion/conversion.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "lib/codec/json_lazy.h"
#include "lib/codec/patch.h"
#include "lib/loop/background.h"

struct hook_call {
    struct hook_run *run;
    struct webhook *hook;
    struct webhook_call *call;        /* under way, or NULL */
    const struct schema_resource *as; /* what it was told that the object is */
    char uid[37];
    int64_t began_us;
    bool selected;
    bool previous, again; /* called before, to be called again when something changes; is to be */
};

struct failure {
    int http;
    const char *reason, *message;
    struct json *details;
};

struct hook_run {
    struct hook_request q;
    const struct hook_ops *ops;
    struct hook_index *index;
    struct hook_call *calls;
    size_t count, at, waiting;
    bool mutating, second, changed, policies_done;
    struct policy_round policies;
    struct loop_task resume; /* with the next policy */
    struct json *last_output; /* of the first round */
    struct failure failure;   /* the first one of those called together */
};

void hooks_release(struct write *w)
{
    struct hook_run *run = w->hooks;
    if (!run)
        return;
    w->hooks = NULL;
    loop_task_cancel(&run->resume);
    for (size_t i = 0; i < run->count; i++)
        webhook_call_free(run->calls[i].call);
    hook_index_unref(run->index);
}

/* ---- how it can end ---- */

static struct json *causes(struct arena *a, const char *message)
{
    struct json *details = json_new(a, JSON_OBJECT), *cause = json_new(a, JSON_OBJECT);
    json_set_cstr(a, cause, "message", message);
    json_append(a, json_array_at(a, details, "causes"), cause);
    return details;
}

static struct failure internal(struct hook_run *run, const char *message)
{
    struct arena *a = &run->q.w->r->arena;
    message = message ? message : "out of memory";
    return (struct failure){500, "InternalError",
                            arena_printf(a, "Internal error occurred: %s", message),
                            causes(a, message)};
}

static int answer(struct hook_run *run, const struct failure *f)
{
    struct api_request *r = run->q.w->r;
    struct json *details = f->details ? json_clone(&r->arena, f->details) : NULL;
    return fail_status(r, f->http, f->reason, details, "%s",
                       f->message ? f->message : "out of memory");
}

/* What a call that failed means; false: nothing. */
static bool call_failed(struct hook_call *c, const char *what, const char *why, struct failure *ret)
{
    struct hook_run *run = c->run;
    if (c->hook->ignores_failure)
        return false;
    *ret = internal(run, arena_printf(&run->q.w->r->arena, "failed calling webhook \"%s\": %s: %s",
                                      c->hook->name, what, why));
    return true;
}

static void resume(struct api_request *r);

/* Makes a step of the result of a conversion. No failurePolicy of a webhook covers its failure. */
static int await_conversion(struct hook_run *run, int rc)
{
    struct api_request *r = run->q.w->r;
    if (rc != -E_UNAVAILABLE)
        return conversion_wait(r, rc, resume);
    const struct failure f = internal(run, conversion_error(r, rc));
    return answer(run, &f);
}

/* ---- is it called? ---- */

static struct failure refused(int http, const char *reason, const char *message)
{
    return (struct failure){http, reason, message ? message : "out of memory", NULL};
}

static bool conditions_fail(struct hook_call *c, struct json *object, struct json *old, bool *ret,
                            struct failure *f)
{
    struct hook_run *run = c->run;
    struct arena *a = &run->q.w->r->arena;
    struct match_scope scope;
    struct err err = {0};
    *ret = true;
    if (!c->hook->conditions.count)
        return false;
    CLEANUP_ARENA struct arena scratch = {.cap_bytes = run->q.w->a->cap_bytes};
    int rc = match_scope_init(&scope, &scratch, &run->q, c->as, object, old, &err);
    rc = rc < 0 ? rc : match_conditions_hold(&c->hook->conditions, &scope, &err);
    *ret = rc > 0;
    if (rc >= 0 || (c->hook->ignores_failure && rc != -E_NOMEM))
        return false;
    const char *group = schema_resource_group(run->q.resource);
    *f = refused(403, "Forbidden",
                 arena_printf(a, "%s%s%s \"" STR_FMT "\" is forbidden: %s",
                              schema_resource_plural(run->q.resource), group[0] ? "." : "", group,
                              STR_ARG(write_shown_name(run->q.w)), err.text));
    return true;
}

/* A step: sets c->selected. A selected webhook's objects can then be converted without waiting. */
static int select_hook(struct hook_call *c)
{
    struct hook_run *run = c->run;
    struct hook_request *q = &run->q;
    struct json *shown, *old;
    struct failure f;
    int rc = match_resources(q, c->hook->spec, "rules", &c->as);
    c->selected = false;
    if (rc == -E_NOT_FOUND)
        return fail_status(q->w->r, 404, "NotFound", NULL, "namespaces \"" STR_FMT "\" not found", STR_ARG(q->ns));
    if (rc != 1)
        return 0;
    CLEANUP_ARENA struct arena scratch = {.cap_bytes = q->w->a->cap_bytes};
    if ((rc = await_conversion(run, match_convert(q, &scratch, c->as, &shown, &old))) != 0)
        return rc;
    return conditions_fail(c, shown, old, &c->selected, &f) ? answer(run, &f) : 0;
}

/* 1: it is to be called, with *ret_body; 0: it is passed over; -1: *f. */
static int make_review(struct hook_call *c, struct arena *scratch, struct str *ret_body, struct failure *f)
{
    struct hook_run *run = c->run;
    struct hook_request *q = &run->q;
    struct arena *a = &q->w->r->arena;
    struct json *shown, *old;
    if (match_convert(q, scratch, c->as, &shown, &old) < 0) {
        *f = internal(run, NULL);
        return -1;
    }
    if (q->w->r->dry_run && !c->hook->dry_run) {
        *f = refused(400, "BadRequest",
                     arena_printf(a, "admission webhook \"%s\" does not support dry run",
                                  c->hook->name));
        return -1;
    }
    if (!c->hook->review_version) {
        bool fails = call_failed(c, "could not create admission objects",
                                 "webhook does not accept known AdmissionReview versions (v1, v1beta1)", f);
        return fails ? -1 : 0;
    }
    crypto_uuid(c->uid);
    *ret_body = review_write(scratch, c->hook, q, c->as, shown, old, c->uid);
    if (!ret_body->p) {
        *f = internal(run, NULL);
        return -1;
    }
    return 1;
}

/* ---- patches ---- */

/* Takes what a webhook made of the object; false: *f. */
static bool take_patch(struct hook_call *c, struct json *patch, struct failure *f)
{
    struct hook_run *run = c->run;
    struct arena *a = run->q.w->a;
    struct json *shown, *old, *copy = NULL, *made = NULL;
    struct err err = {0};
    if (!patch || !json_count(patch))
        return true;
    if (!run->q.object) {
        *f = internal(run, arena_printf(a,
                                        "admission webhook \"%s\" attempted to modify the object, "
                                        "which is not supported for this operation",
                                        c->hook->name));
        return false;
    }
    CLEANUP_ARENA struct arena scratch = {.cap_bytes = a->cap_bytes};
    int rc = match_convert(&run->q, &scratch, c->as, &shown, &old);
    if (rc == 0 && !(copy = json_clone_nodes(&scratch, shown)))
        rc = -E_NOMEM;
    rc = rc ? rc : patch_json(&scratch, copy, patch, &made, &err);
    if (rc == 0 && !json_is(made, JSON_OBJECT))
        rc = err_set(&err, E_INVALID, "the patch result is not an object");
    rc = rc ? rc : match_change(&run->q, &scratch, c->as, shown, made, &err);
    if (rc < 0) {
        *f = internal(run, err.text[0] ? err.text : err_text(rc));
        return false;
    }
    if (rc > 0) {
        run->changed = true;
        for (size_t i = 0; i < run->count; i++) {
            run->calls[i].again = run->calls[i].again || run->calls[i].previous;
            run->calls[i].previous = false;
        }
        policy_round_changed(&run->policies);
    }
    return true;
}

/* ---- one after the other ---- */

static void on_answer(void *ctx, int rc, struct str body, const char *message);

/* 1: under way; 0: passed over; -1: *f. */
static int start(struct hook_call *c, struct failure *f)
{
    struct hook_run *run = c->run;
    struct err err = {0};
    struct str body;
    CLEANUP_ARENA struct arena scratch = {.cap_bytes = run->q.w->a->cap_bytes};
    int rc = c->selected ? make_review(c, &scratch, &body, f) : 0;
    if (rc != 1)
        return rc;
    if (auth_reviews_pending(run->q.w->r)) /* the write will start again */
        return 0;
    c->began_us = api_now_us(run->q.w->api);
    rc = webhook_call_new(run->q.w->api, run->q.w->r->holder.text, &c->hook->client, body, on_answer, c, &c->call, &err);
    if (rc == 0) {
        run->waiting++;
        return 1;
    }
    if (rc == -E_TOO_MANY) { /* whatever the failurePolicy: load must not switch a webhook off */
        struct arena *a = &run->q.w->r->arena;
        *f = refused(429, "TooManyRequests", arena_strdup(a, err.text));
        f->details = json_new(a, JSON_OBJECT);
        json_set_i64(a, f->details, "retryAfterSeconds", 1);
        return -1;
    }
    return call_failed(c, "failed to call webhook", err.text, f) ? -1 : 0;
}

/* The second round is for those before whose eyes the object changed. */
static int begin_second(struct hook_run *run)
{
    struct write *w = run->q.w;
    run->second = run->policies.second = true;
    run->at = 0;
    run->policies.next = (struct policy_position){0};
    run->policies_done = false;
    run->last_output = json_clone_nodes(w->a, run->q.object);
    run->q.owns_object = false; /* settle makes it the write's */
    if (run->ops->settle && run->ops->settle(w, &run->q.object) != 0)
        return -1;
    run->policies.input = run->q.object;
    if (!json_equal(run->q.object, run->last_output))
        policy_round_changed(&run->policies);
    return 0;
}

/* Makes a step of the result of policies_judge or policies_mutate. */
static int await_policies(struct hook_run *run, int rc, size_t count)
{
    if (rc == REQUEST_WAITS)
        return await_conversion(run, -E_AGAIN);
    if (rc != 0 || run->policies.next.policy == count)
        return rc;
    loop_defer_background(run->q.w->api->loop, &run->resume);
    return REQUEST_WAITS;
}

/* A step. Policies come before webhooks, in both rounds. */
static int by_policies(struct hook_run *run)
{
    int rc = policies_mutate(run->index, &run->q, &run->policies);
    run->changed = run->changed || run->policies.changed;
    rc = await_policies(run, rc, run->index->mutating_policy_count);
    rc = rc ? rc : await_conversion(run, match_convert_back(&run->q));
    run->policies_done = rc == 0;
    if (run->policies_done && run->second && !json_equal(run->q.object, run->last_output))
        for (size_t i = 0; i < run->count; i++)
            run->calls[i].again = run->calls[i].again || run->calls[i].previous;
    return rc;
}

/* A step. */
static int by_webhooks(struct hook_run *run)
{
    while (run->at < run->count) {
        struct hook_call *c = &run->calls[run->at];
        struct failure f;
        c->selected = false;
        int rc = run->second && !c->again ? 0 : select_hook(c);
        if (rc != 0)
            return rc;
        run->at++;
        c->again = false;
        if ((rc = start(c, &f)) != 0)
            return rc < 0 ? answer(run, &f) : REQUEST_WAITS;
    }
    return await_conversion(run, match_convert_back(&run->q));
}

/* A step. */
static int mutate(struct hook_run *run)
{
    for (;;) {
        int rc = run->policies_done ? 0 : by_policies(run);
        rc = rc ? rc : by_webhooks(run);
        if (rc != 0 || run->second || !run->changed || (rc = begin_second(run)) != 0)
            return rc;
    }
}

static void finish(struct hook_run *run)
{
    struct write *w = run->q.w;
    const struct hook_ops *ops = run->ops;
    struct json *object = run->q.object;
    if (run->failure.http) {
        answer(run, &run->failure);
        return;
    }
    hooks_release(w);
    if (auth_wait(w->r, w->again) == 0)
        ops->go_on(w, object);
}

/* What a call says; false: *f refuses the write. */
static bool take(struct hook_call *c, int rc, struct str body, const char *message,
                 struct failure *f)
{
    struct hook_run *run = c->run;
    struct write *w = run->q.w;
    struct hook_verdict v;
    struct err err = {0};
    if (rc < 0)
        return !call_failed(c, "failed to call webhook", message, f);
    if (review_read(c->hook, w, body, run->mutating, c->uid, &v, &err) < 0)
        return !call_failed(c, "received invalid webhook response", err.text, f);
    if (v.http) {
        *f = (struct failure){v.http, v.reason, v.message, v.details};
        return false;
    }
    return !run->mutating || take_patch(c, v.patch, f);
}

static void on_answer(void *ctx, int rc, struct str body, const char *message)
{
    struct hook_call *c = ctx;
    struct hook_run *run = c->run;
    struct api_request *r = run->q.w->r;
    struct failure f;
    request_enter(r);
    bool fine = take(c, rc, body, message, &f);
    webhook_call_free(c->call);
    c->call = NULL;
    run->waiting--;
    struct api_metrics_hook seen = {.name = c->hook->name,
                                    .operation = run->q.operation,
                                    .error_type = rc < 0 ? "calling_webhook_error" : "no_error",
                                    .mutating = run->mutating,
                                    .rejected = !fine,
                                    .code = fine ? 0 : f.http,
                                    .began_us = c->began_us};
    api_metrics_webhook(r->api, &seen);
    if (!run->waiting) /* validating ones run side by side, and the last has waited longest */
        api_metrics_waited(r, api_now_us(r->api) - c->began_us);
    if (run->mutating && !fine) {
        answer(run, &f);
    } else if (run->mutating) {
        if (c->hook->reinvoked)
            c->previous = true;
        if (mutate(run) == 0)
            finish(run);
    } else {
        if (!fine && !run->failure.http)
            run->failure = f;
        if (!run->waiting)
            finish(run);
    }
    request_leave(r);
}

/* ---- the two ---- */

/* nonzero: it goes on later, or is answered. */
static int validate(struct hook_run *run)
{
    int rc = policies_judge(run->index, &run->q, &run->policies.next);
    if ((rc = await_policies(run, rc, run->index->policy_count)) != 0)
        return rc;
    for (; run->at < run->count; run->at++)
        if ((rc = select_hook(&run->calls[run->at])) != 0)
            return rc;
    for (size_t i = 0; i < run->count; i++) {
        struct failure f;
        if (start(&run->calls[i], &f) < 0 && !run->failure.http)
            run->failure = f;
    }
    return run->waiting ? REQUEST_WAITS : 0;
}

static void resume(struct api_request *r)
{
    struct hook_run *run = r->write->hooks;
    r->write->policy_cost = 0;
    if ((run->mutating ? mutate(run) : validate(run)) == 0)
        finish(run);
}

static void on_turn(void *ctx)
{
    request_enter(ctx);
    resume(ctx);
    request_leave(ctx);
}

static int run_new(const struct hook_request *q, const struct hook_ops *ops,
                   struct hook_index *index, bool mutating, struct hook_run **ret)
{
    struct webhook *all = mutating ? index->mutating : index->validating;
    size_t count = mutating ? index->mutating_count : index->validating_count;
    struct hook_run *run = arena_zalloc(q->w->a, sizeof *run);
    struct hook_call *calls = arena_zalloc(q->w->a, (count + 1) * sizeof *calls);
    if (!run || !calls) {
        hook_index_unref(index);
        return fail_memory(q->w->r);
    }
    *run = (struct hook_run){.q = *q, .ops = ops, .index = index, .calls = calls, .count = count,
                             .mutating = mutating, .policies.input = q->object};
    for (size_t i = 0; i < count; i++) {
        calls[i].run = run;
        calls[i].hook = &all[i];
    }
    loop_task_init(&run->resume, on_turn, q->w->r);
    q->w->hooks = run;
    *ret = run;
    return q->w->show_view ? q->w->show_view(q->w, mutating) : 0;
}

/* The index, or NULL when there is nothing to do; nonzero: answered. */
static int index_for(const struct hook_request *q, bool mutating, struct hook_index **ret)
{
    struct hooks *h = q->w->api->hooks;
    struct hook_index *x;
    *ret = NULL;
    if (match_exempt(q))
        return 0;
    if (!h->index || h->index->mutating_count || h->index->validating_count ||
        h->index->policy_count || h->index->mutating_policy_count) {
        if (system_write_is_exempt(q))
            return 0;
        if (hook_index_get(q->w->api, &x) < 0)
            return fail_memory(q->w->r);
        if (mutating ? x->mutating_count || x->mutating_policy_count
                     : x->validating_count || x->policy_count)
            *ret = x;
        else
            hook_index_unref(x);
    }
    return 0;
}

int hooks_mutate(const struct hook_request *q, const struct hook_ops *ops)
{
    struct hook_index *index;
    struct hook_run *run;
    int rc = index_for(q, true, &index);
    if (rc != 0 || !index)
        return rc;
    if ((rc = run_new(q, ops, index, true, &run)) != 0)
        return rc;
    if ((rc = mutate(run)) != 0)
        return rc;
    if (run->changed || run->q.owns_object) { /* by policies, which wait for nobody */
        finish(run);
        return REQUEST_WAITS;
    }
    hooks_release(q->w);
    return 0;
}

int hooks_validate(const struct hook_request *q, const struct hook_ops *ops)
{
    struct hook_index *index;
    struct hook_run *run;
    int rc = index_for(q, false, &index);
    if (rc != 0 || !index)
        return rc ? rc : auth_wait(q->w->r, q->w->again);
    if ((rc = run_new(q, ops, index, false, &run)) != 0)
        return rc;
    if ((rc = validate(run)) != 0)
        return rc;
    if (run->failure.http)
        return answer(run, &run->failure);
    hooks_release(q->w);
    return auth_wait(q->w->r, q->w->again);
}
