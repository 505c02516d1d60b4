/*
 * HorizontalPodAutoscaler: every 15 s as many pods as keep the metrics at their targets.
 *
 * A look asks for the target's scale, then for the metrics, one question after another (hpa_ask.c); when all are
 * answered, one reconcile decides and writes. Without `behavior` the same rules hold that its defaults spell out.
 *
 * Source: kubernetes.io, "Horizontal Pod Autoscaling"; KEP-853, KEP-1610, KEP-4951.
 */
#include "ctl/scaling/hpa.h"

#include "base/limits.h"
#include "codec/quantity.h"
#include "codec/selector.h"

#define COMPONENT "horizontal-pod-autoscaler"

enum { HISTORY_BYTES = 64 * 1024, SPEC_BYTES = 1024 * 1024 };

static void set_condition(struct hpa_look *l, const char *type, bool good, const char *reason, const char *message)
{
    ctl_condition_put(l->arena, json_array_at(l->arena, l->status, "conditions"), type, good ? "True" : "False", reason,
                      message ? message : "", plan_now_text(l->plan));
}

static void tell(struct hpa_look *l, const char *type, const char *reason, const char *message)
{
    plan_event(l->plan, l->hpa, type, reason, COMPONENT, message ? message : "");
}

/* ---- the pods that the target selects ---- */

struct selection {
    struct hpa_look *look;
    struct selector selector;
    const char *rival; /* another autoscaler of the same target */
    int rc;
};

static void copy_paths(struct arena *a, struct json *to, const struct json *from, const char *const *paths)
{
    for (; *paths; paths++)
        if (json_path(from, *paths))
            json_set_path(a, to, *paths, json_clone(a, json_path(from, *paths)));
}

/* All that an autoscaler reads of a pod: tens of thousands fit into one reconcile. */
static struct json *outline(struct arena *a, const struct json *pod)
{
    static const char *const of_pod[] = {"metadata.name", "metadata.deletionTimestamp", "spec.nodeName", "status.phase",
                                         "status.startTime", NULL};
    static const char *const of_container[] = {"name", "restartPolicy", "resources.requests", NULL};
    static const char *const lists[] = {"containers", "initContainers"};
    struct json *to = json_new(a, JSON_OBJECT), *spec = json_object_at(a, to, "spec");
    const struct json *ready = ctl_condition(pod, "Ready");
    copy_paths(a, to, pod, of_pod);
    for (size_t i = 0; i < 2; i++)
        for (const struct json *c = json_first(json_get(json_get(pod, "spec"), lists[i])); c; c = c->next)
            copy_paths(a, json_append(a, json_array_at(a, spec, lists[i]), json_new(a, JSON_OBJECT)), c, of_container);
    if (ready)
        json_append(a, json_array_at(a, json_object_at(a, to, "status"), "conditions"), json_clone(a, ready));
    return to;
}

static bool take_pod(void *ctx, struct object *o)
{
    struct selection *s = ctx;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *pod = object_json(o, &a);
    s->look->arena->failed |= !pod;
    if (selector_matches(&s->selector, json_path(pod, "metadata.labels")))
        s->rc = ctl_list_put(s->look->arena, &s->look->pods, (struct ctl_item){o, outline(s->look->arena, pod)});
    return s->rc == 0;
}

static bool look_for_rival(void *ctx, struct object *o)
{
    struct selection *s = ctx;
    const struct json *other = o->deleting ? NULL : json_path(object_json(o, s->look->arena), "spec.scaleTargetRef");
    if (!str_is(json_path_str(s->look->hpa, "metadata.name"), o->name) && scaling_same(other, json_get(s->look->spec, "scaleTargetRef")))
        s->rival = o->name;
    return !s->rival;
}

/* Two would undo each other's work for ever. */
static bool is_alone(struct selection *s, struct str selector)
{
    struct hpa_look *l = s->look;
    scaling_each(l->ctl->hpas, l->hpa, look_for_rival, s);
    if (!s->rival)
        return true;
    const char *message = arena_printf(l->arena, "pods by selector " STR_FMT " are controlled by multiple HPAs: [%s/%s %s/%s]",
                                       STR_ARG(selector), l->ns, json_path_cstr(l->hpa, "metadata.name"), l->ns, s->rival);
    tell(l, "Warning", "AmbiguousSelector", message);
    set_condition(l, "ScalingActive", false, "AmbiguousSelector", message);
    return false;
}

/* False: the condition says why. */
static bool select_pods(struct hpa_look *l)
{
    struct str text = json_path_str(l->scale, "status.selector");
    struct selection s = {.look = l};
    struct err why = {0};
    l->pods.count = 0;
    if (!text.n) {
        tell(l, "Warning", "SelectorRequired", "selector is required");
        set_condition(l, "ScalingActive", false, "InvalidSelector", "the HPA target's scale is missing a selector");
        return false;
    }
    if (selector_parse(l->arena, text, &s.selector, &why) < 0) {
        const char *message = arena_printf(l->arena, "couldn't convert selector into a corresponding internal selector object: %s",
                                           why.text);
        tell(l, "Warning", "InvalidSelector", message);
        set_condition(l, "ScalingActive", false, "InvalidSelector", message);
        return false;
    }
    if (!is_alone(&s, text))
        return false;
    labels_candidates(l->ctl->pods, "label", l->ns, &s.selector, take_pod, &s);
    return s.rc == 0;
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
            tell(l, "Warning", p.reason, p.message);
            continue;
        }
        json_append(l->arena, list, p.status);
        *ret_metric = p.replicas > replicas ? p.name : *ret_metric;
        replicas = p.replicas > replicas ? p.replicas : replicas;
    }
    json_remove(l->status, "currentMetrics");
    if (json_count(list))
        json_set(l->arena, l->status, "currentMetrics", list);
    if (!bad || (bad < number && replicas >= l->current)) {
        set_condition(l, "ScalingActive", true, "ValidMetricFound",
                      arena_printf(l->arena, "the HPA was able to successfully calculate a replica count from %s", *ret_metric));
        return replicas;
    }
    set_condition(l, "ScalingActive", false, first_bad.reason,
                  arena_printf(l->arena, "the HPA was unable to compute the replica count: %s", first_bad.message));
    tell(l, "Warning", "FailedComputeMetricsReplicas",
         arena_printf(l->arena, "invalid metrics (%d invalid out of %d), first error is: %s", bad, number, first_bad.message));
    return -1;
}

static int64_t paced(struct hpa_look *l, int64_t wish)
{
    struct hpa_limit limit = hpa_pace(l, wish);
    set_condition(l, "AbleToScale", true, limit.stable_reason, limit.stable_message);
    set_condition(l, "ScalingLimited", limit.limited, limit.reason, limit.message);
    return limit.replicas;
}

/* False: nothing can be said. */
static bool decide(struct hpa_look *l, int64_t *ret_replicas, const char **ret_why)
{
    const char *metric = "";
    *ret_replicas = l->current;
    if (l->current == 0 && l->min != 0) {
        set_condition(l, "ScalingActive", false, "ScalingDisabled", "scaling is disabled since the replica count of the target is zero");
    } else if (l->current > l->max) {
        *ret_why = "Current number of replicas above Spec.MaxReplicas";
        *ret_replicas = l->max;
    } else if (l->current < l->min) {
        *ret_why = "Current number of replicas below Spec.MinReplicas";
        *ret_replicas = l->min;
    } else {
        int64_t wish = by_metrics(l, &metric);
        if (wish < 0)
            return false;
        *ret_why = wish > l->current ? arena_printf(l->arena, "%s above target", metric) : "All metrics below target";
        *ret_replicas = paced(l, wish);
    }
    return true;
}

static void rescale(struct hpa_look *l, int64_t replicas, const char *why)
{
    struct json *scale = json_clone(l->arena, l->scale);
    char *path = scaling_path(l->arena, l->ctl->definitions, l->ns, json_get(l->spec, "scaleTargetRef"));
    char *message = arena_printf(l->arena, "New size: %lld; reason: %s", (long long)replicas, why ? why : "");
    if (!path || !message)
        return;
    json_set_path(l->arena, scale, "spec.replicas", json_new_i64(l->arena, replicas));
    plan_update(l->plan, path, scale, NULL);
    plan_event_done(l->plan, l->hpa, "SuccessfulRescale", COMPONENT, message);
    plan_event_failed(l->plan, l->hpa, "FailedRescale", COMPONENT, message);
    plan_barrier(l->plan);
    set_condition(l, "AbleToScale", true, "SucceededRescale",
                  arena_printf(l->arena, "the HPA controller was able to update the target scale to %lld", (long long)replicas));
    json_set_cstr(l->arena, l->status, "lastScaleTime", plan_now_text(l->plan));
    hpa_pace_note(l, replicas);
}

static void conclude(struct hpa_look *l, const struct json *before, bool scaled)
{
    int64_t replicas = l->current;
    const char *why = NULL;
    if (scaled && decide(l, &replicas, &why) && replicas != l->current)
        rescale(l, replicas, why);
    if (scaled) {
        json_set_i64(l->arena, l->status, "currentReplicas", l->current);
        json_set_i64(l->arena, l->status, "desiredReplicas", replicas);
    }
    char *path = ctl_object_path(l->arena, "autoscaling", "v2", "horizontalpodautoscalers", l->hpa, "status");
    if (path && !json_equal(before, l->status))
        plan_update(l->plan, path, l->hpa, l->ctl->hpas);
    hpa_state_clear(l->state);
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
    tell(l, "Warning", "FailedGetScale", why);
    set_condition(l, "AbleToScale", false, "FailedGetScale",
                  arena_printf(l->arena, "the HPA controller was unable to get the target's current scale: %s", why));
}

static void begin(struct hpa_look *l, const struct json *before)
{
    const struct json *target = json_get(l->spec, "scaleTargetRef");
    char *path = scaling_path(l->arena, l->ctl->definitions, l->ns, target);
    struct hpa_ask *ask = arena_zalloc(&l->state->arena, sizeof *ask);
    if (!path || !ask) {
        scale_failed(l, arena_printf(l->arena, "unable to determine resource for scale target reference: no matches for kind \"%s\" in version \"%s\"",
                                     json_path_cstr(target, "kind"), json_path_cstr(target, "apiVersion")));
        conclude(l, before, false);
        return;
    }
    ask->path = arena_strdup(&l->state->arena, path);
    hpa_ask_begin(l->state, HPA_ASKS_SCALE, ask, 0, 1);
}

/* The metrics are asked for only when they decide. The scale stays the first answer. */
static bool ask_metrics(struct hpa_look *l)
{
    size_t count = 0;
    if (l->current > l->max || l->current < l->min || (l->current == 0 && l->min != 0))
        return false;
    struct hpa_ask *asks = hpa_metric_asks(l, &count), *all = arena_alloc(&l->state->arena, (count + 1) * sizeof *all);
    if (!asks || !all)
        return false;
    all[0] = l->state->asks[0];
    all[0].metric = -2;
    memcpy(all + 1, asks, count * sizeof *all);
    hpa_ask_begin(l->state, HPA_ASKS_METRICS, all, 1, count + 1);
    return true;
}

static void go_on(struct hpa_look *l)
{
    const struct json *before = json_clone(l->arena, json_get(l->hpa, "status"));
    const struct hpa_ask *scale = l->state->asks;
    l->status = json_object_at(l->arena, l->hpa, "status");
    if (l->state->step == HPA_RESTS) {
        begin(l, before);
        return;
    }
    if (scale->rc < 0) {
        scale_failed(l, scale->message ? scale->message : "");
        conclude(l, before, false);
        return;
    }
    take_scale(l);
    set_condition(l, "AbleToScale", true, "SucceededGetScale", "the HPA controller was able to get the target's current scale");
    bool selected = select_pods(l);
    if (selected && l->state->step == HPA_ASKS_SCALE && ask_metrics(l))
        return;
    conclude(l, before, selected);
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
    buf_init(&text, SPEC_BYTES);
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
    if (hash != l.state->spec_hash)
        hpa_state_clear(l.state);
    else if (l.state->call)
        return 0;
    else if (l.state->step == HPA_RESTS && left > 0 && left <= HPA_PERIOD_S) {
        plan_requeue(p, left * 1000);
        return 0;
    }
    l.state->spec_hash = hash;
    go_on(&l);
    if (l.state->step == HPA_RESTS) {
        l.state->next_s = now + HPA_PERIOD_S;
        plan_requeue(p, HPA_PERIOD_S * 1000);
    }
    return 0;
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
        rc = ctl_unit_cache(u, "/api/v1/pods", &ctl->pods);
    return rc < 0 ? rc : cache_index_add(ctl->pods, "label", labels_index);
}
