/*
 * HorizontalPodAutoscaler: every 15 s as many pods as keep the metrics at their targets.
 *
 * A look reads the target's scale, then the metrics (hpa_ask.c); when all are answered, one reconcile decides. If
 * the size changes, the scale is written, and the status tells how that went.
 *
 * Source: kubernetes.io, "Horizontal Pod Autoscaling"; KEP-853, KEP-1610, KEP-2021, KEP-4951.
 */
#include "controlplane/controllers/scaling/hpa.h"

#include "lib/base/limits.h"
#include "lib/codec/condition.h"
#include "lib/codec/quantity.h"

enum { HISTORY_BYTES = 64 * 1024 };

void hpa_condition_set(struct hpa_look *l, const char *type, bool is_true, const char *reason, const char *message)
{
    const struct condition_update update = {
        .type = type, .status = condition_status(is_true), .reason = reason,
        .message = message ? message : "", .now = plan_now_text(l->plan)};
    condition_set(l->arena, l->status, &update);
}

void hpa_event(struct hpa_look *l, const char *type, const char *reason, const char *message)
{
    plan_event(l->plan, l->hpa, type, reason, HPA_COMPONENT, message ? message : "");
}

/* ---- the decision ---- */

/* Pods for the metric that wants most; -1: they cannot be told. */
static int64_t by_metrics(struct hpa_look *l, const char **ret_metric)
{
    const struct json *metrics = json_get(l->spec, "metrics");
    struct json *list = json_new(l->arena, JSON_ARRAY);
    struct hpa_proposal first_bad = {0};
    int64_t replicas = -1;
    int number = 0, bad = 0;
    for (const struct json *m = json_first(metrics); m; m = m->next, number++) {
        struct hpa_proposal p = hpa_metric_propose(l, m, number);
        if (p.reason) {
            first_bad = bad++ ? first_bad : p;
            hpa_event(l, "Warning", p.reason, p.message);
            /* Clients find a metric's status by its position. */
            json_set_cstr(l->arena, json_append(l->arena, list, json_new(l->arena, JSON_OBJECT)), "type", "");
            continue;
        }
        json_append(l->arena, list, p.status);
        *ret_metric = p.replicas > replicas ? p.name : *ret_metric;
        replicas = p.replicas > replicas ? p.replicas : replicas;
    }
    if (json_count(list))
        json_set(l->arena, l->status, "currentMetrics", list);
    if (!bad || (bad < number && replicas >= l->current)) {
        hpa_condition_set(l, "ScalingActive", true, "ValidMetricFound",
                      arena_printf(l->arena, "the HPA was able to successfully calculate a replica count from %s", *ret_metric));
        return replicas;
    }
    hpa_condition_set(l, "ScalingActive", false, first_bad.reason,
                  arena_printf(l->arena, "the HPA was unable to compute the replica count: %s", first_bad.message));
    hpa_event(l, "Warning", "FailedComputeMetricsReplicas",
         arena_printf(l->arena, "invalid metrics (%d invalid out of %d), first error is: %s", bad, number, first_bad.message));
    return -1;
}

static int64_t paced(struct hpa_look *l, int64_t wish)
{
    struct hpa_limit limit = hpa_pace(l, wish);
    hpa_condition_set(l, "AbleToScale", true, limit.stable_reason, limit.stable_message);
    hpa_condition_set(l, "ScalingLimited", limit.limited, limit.reason, limit.message);
    return limit.replicas;
}

static bool metrics_decide(const struct hpa_look *l)
{
    return l->current >= l->min && l->current <= l->max && (l->current > 0 || l->state->scaled_to_zero);
}

/* The size that the target should have; -1: nothing can be said. */
static int64_t decide(struct hpa_look *l, const char **ret_why)
{
    const char *metric = "";
    if (metrics_decide(l)) {
        int64_t wish = by_metrics(l, &metric);
        *ret_why = wish > l->current ? arena_printf(l->arena, "%s above target", metric) : "All metrics below target";
        return wish < 0 ? -1 : paced(l, wish);
    }
    if (l->current == 0 && !l->state->scaled_to_zero) {
        hpa_condition_set(l, "ScalingActive", false, "ScalingDisabled", "scaling is disabled since the replica count of the target is zero");
        return 0;
    }
    *ret_why = l->current > l->max ? "Current number of replicas above Spec.MaxReplicas"
                                   : "Current number of replicas below Spec.MinReplicas";
    return l->current > l->max ? l->max : l->min;
}

/* A target that somebody else has scaled to zero stays there. */
static void note_zero(struct hpa_look *l, bool scaled_to_zero, bool rescaled)
{
    l->state->scaled_to_zero = scaled_to_zero;
    if (scaled_to_zero)
        hpa_condition_set(l, "ScaledToZero", true, "ScaledToZero", "the HPA controller scaled the workload to zero");
    else if (rescaled || ctl_condition(l->hpa, "ScaledToZero"))
        hpa_condition_set(l, "ScaledToZero", false, "NotScaledToZero", "the HPA controller did not scale the workload to zero");
}

static void conclude(struct hpa_look *l, const struct json *before)
{
    char *path = ctl_object_path(l->arena, "autoscaling", "v2", "horizontalpodautoscalers", l->hpa, "status");
    if (path && !json_equal(before, l->status))
        plan_update(l->plan, path, l->hpa, l->ctl->hpas);
    hpa_state_clear(l->state);
}

/* More requests, behind that for the scale, which stays the first. False: out of memory. */
static bool ask_more(struct hpa_look *l, enum hpa_step step, const struct hpa_ask *more, size_t count)
{
    struct hpa_ask *all = arena_alloc(&l->state->arena, (count + 1) * sizeof *all);
    l->arena->failed |= l->state->arena.failed;
    if (l->arena->failed)
        return false;
    all[0] = l->state->asks[0];
    all[0].metric = -2;
    memcpy(all + 1, more, count * sizeof *all);
    hpa_ask_begin(l->state, step, all, 1, count + 1);
    return true;
}

/* Without a resourceVersion: the target's status changes all the time, and is no reason to try again. */
static bool rescale(struct hpa_look *l, int64_t replicas, const char *why)
{
    struct hpa_state *s = l->state;
    struct json *scale = json_clone(l->arena, l->scale);
    json_remove(json_get(scale, "metadata"), "resourceVersion");
    json_set_path(l->arena, scale, "spec.replicas", json_new_i64(l->arena, replicas));
    char *text = ctl_text(scale);
    l->arena->failed |= !text;
    const struct hpa_ask write = {.path = s->asks[0].path, .body = arena_strdup(&s->arena, text ? text : "")};
    mem_free(text);
    s->decided.replicas = replicas;
    s->decided.why = arena_strdup(&s->arena, why ? why : "");
    s->decided.status = json_clone(&s->arena, l->status);
    return ask_more(l, HPA_WRITES_SCALE, &write, 1);
}

static void rescaled(struct hpa_look *l)
{
    const struct hpa_ask *write = &l->state->asks[1];
    long long replicas = l->state->decided.replicas;
    const char *message = arena_printf(l->arena, "New size: %lld; reason: %s", replicas, l->state->decided.why);
    l->status = json_set(l->arena, l->hpa, "status", json_clone(l->arena, l->state->decided.status));
    if (write->rc < 0) {
        hpa_event(l, "Warning", "FailedRescale", arena_printf(l->arena, "%s; error: %s", message ? message : "", write->message));
        hpa_condition_set(l, "AbleToScale", false, "FailedUpdateScale",
                      arena_printf(l->arena, "the HPA controller was unable to update the target scale: %s", write->message));
        return;
    }
    hpa_event(l, "Normal", "SuccessfulRescale", message);
    hpa_condition_set(l, "AbleToScale", true, "SucceededRescale",
                  arena_printf(l->arena, "the HPA controller was able to update the target scale to %lld", replicas));
    note_zero(l, replicas == 0, true);
    json_set_i64(l->arena, l->status, "desiredReplicas", replicas);
    json_set_cstr(l->arena, l->status, "lastScaleTime", plan_now_text(l->plan));
    hpa_pace_note(l, replicas);
}

/* ---- one look ---- */

static int64_t tolerance(const struct hpa_look *l, const char *path)
{
    struct str text = json_path_str(l->spec, path);
    return text.n ? quantity_text_milli(text) : 100;
}

static void take_scale(struct hpa_look *l)
{
    l->scale = l->state->asks[0].answer;
    l->current = json_path_i64(l->scale, "spec.replicas", 0);
    l->observed = json_path_i64(l->scale, "status.replicas", 0);
    l->min = json_path_i64(l->spec, "minReplicas", 1);
    l->max = json_path_i64(l->spec, "maxReplicas", 1);
    l->up = (double)tolerance(l, "behavior.scaleUp.tolerance") / 1000;
    l->down = (double)tolerance(l, "behavior.scaleDown.tolerance") / 1000;
}

static void scale_failed(struct hpa_look *l, const char *why)
{
    hpa_selector_forget(l->state);
    hpa_event(l, "Warning", "FailedGetScale", why);
    hpa_condition_set(l, "AbleToScale", false, "FailedGetScale",
                  arena_printf(l->arena, "the HPA controller was unable to get the target's current scale: %s", why));
}

/* The functions that return bool from here on: true if a request is under way, and the look goes on later. */
static bool ask_first(struct hpa_look *l, enum hpa_step step, const char *path)
{
    const struct json *target = json_get(l->spec, "scaleTargetRef");
    struct hpa_ask *ask = arena_zalloc(&l->state->arena, sizeof *ask);
    l->arena->failed |= !ask;
    if (!path || !ask) {
        scale_failed(l, arena_printf(l->arena, "unable to determine resource for scale target reference: no matches for kind \"%s\" in version \"%s\"",
                                     json_path_cstr(target, "kind"), json_path_cstr(target, "apiVersion")));
        return false;
    }
    ask->path = arena_strdup(&l->state->arena, path);
    hpa_ask_begin(l->state, step, ask, 0, 1);
    return true;
}

static bool begin(struct hpa_look *l)
{
    const struct json *target = json_get(l->spec, "scaleTargetRef");
    const char *path = scaling_path(l->arena, l->ctl->definitions, l->ns, target);
    return path ? ask_first(l, HPA_ASKS_SCALE, path) : ask_first(l, HPA_ASKS_RESOURCE, scaling_discovery_path(l->arena, target));
}

static bool evaluate(struct hpa_look *l)
{
    const char *why = NULL, *wrong = NULL;
    hpa_condition_set(l, "AbleToScale", true, "SucceededGetScale", "the HPA controller was able to get the target's current scale");
    hpa_pace_begin(l);
    bool said_zero = cstr_eq(json_path_cstr(ctl_condition(l->hpa, "ScaledToZero"), "status"), "True");
    note_zero(l, l->current == 0 && (said_zero || l->state->scaled_to_zero), false);
    json_remove(l->status, "currentMetrics");
    json_remove(l->status, "currentReplicas");
    if (l->current)
        json_set_i64(l->arena, l->status, "currentReplicas", l->current);
    if (metrics_decide(l) && (wrong = hpa_select_pods(l))) {
        hpa_event(l, "Warning", "FailedComputeMetricsReplicas", wrong);
        return false;
    }
    if (metrics_decide(l) && l->state->step == HPA_ASKS_SCALE) {
        size_t count = 0;
        const struct hpa_ask *asks = hpa_metric_asks(l, &count);
        return ask_more(l, HPA_ASKS_METRICS, asks, count);
    }
    int64_t replicas = decide(l, &why);
    if (replicas == l->current)
        json_set_i64(l->arena, l->status, "desiredReplicas", replicas);
    return replicas >= 0 && replicas != l->current && rescale(l, replicas, why);
}

static bool go_on(struct hpa_look *l)
{
    const struct hpa_ask *first = l->state->asks;
    if (l->state->step == HPA_RESTS)
        return begin(l);
    if (l->state->step == HPA_ASKS_RESOURCE)
        return ask_first(l, HPA_ASKS_SCALE,
                         scaling_discovered_path(l->arena, first->answer, l->ns, json_get(l->spec, "scaleTargetRef")));
    if (first->rc < 0) {
        scale_failed(l, first->message);
        return false;
    }
    take_scale(l);
    if (l->state->step != HPA_WRITES_SCALE)
        return evaluate(l);
    rescaled(l);
    return false;
}

static struct hpa_state *state_of(struct hpas *ctl, const char *key)
{
    struct hpa_state *s = map_get(&ctl->states, str_of(key));
    size_t n = strlen(key) + 1;
    if (s)
        return s;
    s = mem_zalloc(sizeof *s + n);
    if (!s)
        return NULL;
    s->ctl = ctl;
    memcpy(s->key, key, n);
    arena_init(&s->arena, LIMIT_RECONCILE_ARENA);
    buf_init(&s->said, HISTORY_BYTES);
    buf_init(&s->raised, HISTORY_BYTES);
    buf_init(&s->lowered, HISTORY_BYTES);
    if (map_set(&ctl->states, str_of(key), s, NULL) == 0)
        return s;
    hpa_state_free(s);
    return NULL;
}

static uint64_t hash_of(const struct json *spec)
{
    struct buf text CLEANUP_BUF;
    buf_init(&text, LIMIT_BODY_BYTES);
    json_write(&text, spec);
    return str_hash(buf_str(&text));
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct hpas *ctl = ctx;
    const char *name;
    struct hpa_look l = {.ctl = ctl, .arena = a, .plan = p};
    int rc = controller_key(a, key, &l.ns, &name);
    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    struct object *o = cache_get(ctl->hpas, l.ns, name);
    if (!o || o->deleting) {
        hpa_state_free(map_remove(&ctl->states, str_of(key)));
        return 0;
    }
    l.hpa = object_json(o, a);
    l.state = state_of(ctl, key);
    if (!l.hpa || !l.state)
        return -E_NOMEM;
    l.spec = json_get(l.hpa, "spec");
    int64_t now = plan_now_s(p), left = l.state->next_s - now;
    uint64_t hash = hash_of(l.spec);
    bool writes = l.state->step == HPA_WRITES_SCALE; /* its result is awaited even if the spec has changed */
    if (hash != l.state->spec_hash && !writes) {
        hpa_state_clear(l.state);
        l.state->spec_hash = hash;
    } else if (l.state->in_flight) {
        return 0;
    } else if (l.state->step == HPA_RESTS && left > 0 && left <= HPA_PERIOD_S) {
        plan_requeue(p, left * 1000);
        return 0;
    }
    plan_report_failures(p, l.hpa, HPA_COMPONENT);
    const struct json *before = json_clone(a, json_get(l.hpa, "status"));
    l.status = json_object_at(a, l.hpa, "status");
    if (go_on(&l))
        return 0;
    if (hash == l.state->spec_hash) /* otherwise it has changed meanwhile, and is looked at again */
        json_set(a, l.status, "observedGeneration", json_clone(a, json_path(l.hpa, "metadata.generation")));
    conclude(&l, before);
    l.state->next_s = now + HPA_PERIOD_S;
    controller_enqueue_after(ctl->unit.controller, key, hash == l.state->spec_hash ? HPA_PERIOD_S * 1000 : 0);
    return 0;
}

static void index_unreachable(const struct json *node, void (*emit)(void *, const char *), void *arg)
{
    if (cstr_eq(json_path_cstr(ctl_condition(node, "Ready"), "status"), "Unknown"))
        emit(arg, json_path_cstr(node, "metadata.name"));
}

static void done(struct ctl_unit *u)
{
    map_done(&((struct hpas *)u)->states, hpa_state_free);
}

int hpa_start(struct ctl *c)
{
    struct ctl_unit *u;
    int rc = ctl_unit_new(c, sizeof(struct hpas), "hpa", reconcile, &u);
    if (rc < 0)
        return rc;
    struct hpas *ctl = (struct hpas *)u;
    u->done = done;
    rc = ctl_unit_listen(u, "/apis/autoscaling/v2/horizontalpodautoscalers", ctl_enqueue_self, &ctl->hpas);
    if (rc == 0)
        rc = cache_index_add(ctl->hpas, "target", scaling_index);
    if (rc == 0)
        rc = scaling_definitions(u, &ctl->definitions);
    if (rc == 0)
        rc = ctl_unit_cache(u, "/apis/apiregistration.k8s.io/v1/apiservices", &ctl->api_services);
    if (rc == 0)
        rc = ctl_unit_cache(u, "/api/v1/nodes", &ctl->nodes);
    if (rc == 0)
        rc = cache_index_add(ctl->nodes, "unreachable", index_unreachable);
    if (rc == 0)
        rc = ctl_unit_cache(u, "/api/v1/pods", &ctl->pods);
    return rc < 0 ? rc : cache_index_add(ctl->pods, "label", labels_index);
}
