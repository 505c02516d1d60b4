/*
 * ScheduledScaler: as many pods as the clock says.
 *
 * The number is set when it changes, and what a person sets meanwhile stays until it changes again. Where a
 * HorizontalPodAutoscaler scales the workload its minReplicas are set, so that it may still add pods; none at all
 * is asked of the workload itself, which keeps the autoscaler off.
 */
#include "lib/codec/cron.h"
#include "lib/codec/time.h"
#include "controlplane/controllers/scaling/target.h"

#define COMPONENT "scheduled-scaler"
#define GROUP     "machine.keelson.dev"
#define MERGE     "application/merge-patch+json"

enum { LOOK_S = 300, RETRY_S = 15, LONGEST_S = 400 * 86400, STEPS_AHEAD = 200 };

struct scalers {
    struct ctl_unit unit;
    struct cache *scalers, *hpas, *definitions;
};

struct window {
    struct cron start, end;
    const char *name;
    int64_t replicas;
};

/* One reconcile of one scaler. */
struct scaler_pass {
    struct scalers *ctl;
    struct arena *arena;
    struct plan *plan;
    const struct object *object;
    const struct json *scaler, *spec, *status;
    const struct zone *zone;
    struct window *windows;
    size_t count;
    const struct json *hpa; /* that scales the workload; or NULL */
};

/* ---- the clock ---- */

/* False: why says what is wrong, which the API refuses; an older one may have taken it. */
static bool read_windows(struct scaler_pass *s, struct err *why)
{
    const struct zone_files *zones = &s->ctl->unit.ctl->zones;
    const struct json *list = json_get(s->spec, "windows");
    struct str zone = json_path_str(s->spec, "timeZone");
    s->windows = arena_zalloc(s->arena, (json_count(list) + 1) * sizeof *s->windows);
    if (!s->windows || (zone.n && zone_find(zones, s->arena, zone, &s->zone, why) < 0))
        return false;
    for (const struct json *m = json_first(list); m; m = m->next) {
        struct window *w = &s->windows[s->count];
        if (cron_parse_daily(json_path_str(m, "start"), zones, s->arena, &w->start, why) < 0 ||
            cron_parse_daily(json_path_str(m, "end"), zones, s->arena, &w->end, why) < 0)
            return false;
        const char *number = arena_printf(s->arena, "%zu", ++s->count);
        w->name = json_path_str(m, "name").n ? json_path_cstr(m, "name") : number ? number : "";
        w->replicas = json_path_i64(m, "replicas", 0);
    }
    return true;
}

/* It is open when it was opened later than closed. */
static bool is_open(const struct scaler_pass *s, const struct window *w, int64_t at_us)
{
    int64_t from = at_us - LONGEST_S * INT64_C(1000000), opened, closed;
    if (cron_last(&w->start, from, at_us, s->zone, &opened) < 0)
        return false;
    return cron_last(&w->end, from, at_us, s->zone, &closed) < 0 || opened >= closed;
}

static int64_t wanted_at(const struct scaler_pass *s, int64_t at_us, const char **ret_window)
{
    const struct window *most = NULL;
    for (size_t i = 0; i < s->count; i++)
        if (is_open(s, &s->windows[i], at_us) && (!most || s->windows[i].replicas > most->replicas))
            most = &s->windows[i];
    *ret_window = most ? most->name : "";
    return most ? most->replicas : json_path_i64(s->spec, "replicas", 1);
}

/* When another number is wanted than now; 0: never, as far as can be seen. */
static int64_t next_change(const struct scaler_pass *s, int64_t now_us, int64_t wanted, int64_t *ret_replicas)
{
    int64_t at = now_us;
    for (int step = 0; step < STEPS_AHEAD; step++) {
        int64_t next = INT64_MAX, t;
        const char *window;
        for (size_t i = 0; i < s->count; i++) {
            if (cron_next(&s->windows[i].start, at, s->zone, &t) == 0 && t < next)
                next = t;
            if (cron_next(&s->windows[i].end, at, s->zone, &t) == 0 && t < next)
                next = t;
        }
        if (next == INT64_MAX)
            return 0;
        at = next;
        *ret_replicas = wanted_at(s, at, &window);
        if (*ret_replicas != wanted)
            return at;
    }
    return 0;
}

/* ---- who is scaled ---- */

static bool look_at_hpa(void *ctx, struct object *o)
{
    struct scaler_pass *s = ctx;
    const struct json *wanted = json_get(s->spec, "scaleTargetRef"), *hpa = object_json(o, s->arena),
                      *target = json_path(hpa, "spec.scaleTargetRef");
    bool itself = cstr_eq(json_path_cstr(wanted, "kind"), "HorizontalPodAutoscaler");
    if (itself ? str_is(json_path_str(wanted, "name"), o->name)
               : scaling_same(target, wanted))
        s->hpa = hpa;
    return !s->hpa;
}

static void patch_number(struct scaler_pass *s, const char *path, const char *field, int64_t n)
{
    struct json *patch = json_new(s->arena, JSON_OBJECT);
    json_set_i64(s->arena, json_object_at(s->arena, patch, "spec"), field, n);
    plan_patch(s->plan, path, MERGE, patch, NULL, PLAN_TOLERATE_NOTHING);
}

/* NULL: there is nobody to be scaled, and why says so. Else what is changed, as KIND/NAME. */
static const char *rescale(struct scaler_pass *s, int64_t replicas, struct err *why)
{
    const struct json *target = s->hpa ? json_path(s->hpa, "spec.scaleTargetRef") : json_get(s->spec, "scaleTargetRef");
    char *scale = scaling_path(s->arena, s->ctl->definitions, s->object->namespace, target);
    const char *kind = json_path_cstr(target, "kind"), *name = json_path_cstr(target, "name");
    int64_t most = json_path_i64(s->hpa, "spec.maxReplicas", replicas), before = json_path_i64(s->status, "replicas", -1);
    if (!scale) {
        err_set(why, E_NOT_FOUND, "%s", cstr_eq(kind, "HorizontalPodAutoscaler") ? "the autoscaler was not found" : "objects of this kind cannot be scaled");
        return NULL;
    }
    if (!s->hpa || replicas == 0 || before == 0)
        patch_number(s, scale, "replicas", replicas < most ? replicas : most);
    if (!s->hpa || replicas == 0)
        return arena_printf(s->arena, "%s/%s", kind, name);
    name = json_path_cstr(s->hpa, "metadata.name");
    char *path = client_path(s->arena, "autoscaling", "v2", s->object->namespace, "horizontalpodautoscalers", name, NULL);
    if (path)
        patch_number(s, path, "minReplicas", replicas < most ? replicas : most);
    return arena_printf(s->arena, "HorizontalPodAutoscaler/%s", name);
}

/* ---- what is said ---- */

static void put(struct scaler_pass *s, struct json *status, const char *name, struct json *value)
{
    json_set(s->arena, status, name, value ? value : json_new(s->arena, JSON_NULL));
}

static struct json *time_json(struct scaler_pass *s, int64_t us)
{
    char text[TIME_TEXT];
    time_format(us, text);
    return json_new_cstr(s->arena, text);
}

/* Members that are null go. Nothing is written when all is as it was. */
static void write_status(struct scaler_pass *s, struct json *status)
{
    struct json *patch = json_new(s->arena, JSON_OBJECT);
    const struct json *m = json_first(status);
    while (m && (json_equal(m, json_get_str(s->status, m->key)) ||
                 (json_absent(m) && json_absent(json_get_str(s->status, m->key)))))
        m = m->next;
    char *path = ctl_object_path(s->arena, GROUP, "v1alpha1", "scheduledscalers", s->scaler, "status");
    json_set(s->arena, patch, "status", status);
    if (m && path)
        plan_patch(s->plan, path, MERGE, patch, s->ctl->scalers, PLAN_TOLERATE_NOT_FOUND);
}

static void fail(struct scaler_pass *s, const char *why)
{
    struct json *status = json_new(s->arena, JSON_OBJECT);
    put(s, status, "message", json_new_cstr(s->arena, why));
    if (!str_is(json_path_str(s->status, "message"), why))
        plan_event(s->plan, s->scaler, "Warning", "FailedRescale", COMPONENT, why);
    write_status(s, status);
    plan_requeue(s->plan, RETRY_S * 1000);
}

static void run(struct scaler_pass *s)
{
    int64_t now = plan_now_s(s->plan) * 1000000, later = 0;
    const char *window, *failure = plan_failure(s->plan, "PATCH");
    struct json *status = json_new(s->arena, JSON_OBJECT);
    struct err why = {0};
    if (failure || !read_windows(s, &why)) {
        fail(s, failure ? failure : why.text);
        return;
    }
    int64_t wanted = wanted_at(s, now, &window), next = next_change(s, now, wanted, &later);
    int64_t generation = json_path_i64(s->scaler, "metadata.generation", 0);
    scaling_each(s->ctl->hpas, s->scaler, look_at_hpa, s);
    if (json_path_i64(s->status, "replicas", -1) != wanted || json_path_i64(s->status, "observedGeneration", 0) != generation) {
        const char *target = rescale(s, wanted, &why);
        if (!target) {
            fail(s, why.text);
            return;
        }
        put(s, status, "target", json_new_cstr(s->arena, target));
        put(s, status, "time", time_json(s, now));
        const char *text = arena_printf(s->arena, "New size of %s: %lld; reason: %s%s", target, (long long)wanted,
                                        window[0] ? "window " : "no window is open", window);
        plan_event(s->plan, s->scaler, "Normal", "SuccessfulRescale", COMPONENT, text ? text : "");
        plan_barrier(s->plan);
    }
    put(s, status, "replicas", json_new_i64(s->arena, wanted));
    put(s, status, "observedGeneration", json_new_i64(s->arena, generation));
    put(s, status, "window", window[0] ? json_new_cstr(s->arena, window) : NULL);
    put(s, status, "nextTime", next ? time_json(s, next) : NULL);
    put(s, status, "nextReplicas", next ? json_new_i64(s->arena, later) : NULL);
    put(s, status, "message", NULL);
    write_status(s, status);
    int64_t wait = next ? (next - now) / 1000000 : LOOK_S;
    plan_requeue(s->plan, (wait < LOOK_S ? wait : LOOK_S) * 1000);
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct scaler_pass s = {.ctl = ctx, .arena = a, .plan = p};
    const char *ns, *name;
    int rc = controller_key(a, key, &ns, &name);
    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    s.object = cache_get(s.ctl->scalers, ns, name);
    s.scaler = s.object ? object_json(s.object, a) : NULL;
    if (s.object && !s.scaler)
        return -E_NOMEM;
    s.spec = json_get(s.scaler, "spec");
    s.status = json_get(s.scaler, "status");
    if (s.object && !s.object->deleting && !json_path_bool(s.spec, "suspend", false))
        run(&s);
    return 0;
}

static void changed(void *unit, struct object *old, struct object *new)
{
    if (new)
        ctl_enqueue_self(unit, old, new);
}

int scheduled_scaler_start(struct ctl *c)
{
    struct ctl_unit *u;
    int rc = ctl_unit_new(c, sizeof(struct scalers), "scheduled-scaler", reconcile, &u);
    if (rc < 0)
        return rc;
    struct scalers *ctl = (struct scalers *)u;
    rc = ctl_unit_listen(u, "/apis/" GROUP "/v1alpha1/scheduledscalers", changed, &ctl->scalers);
    if (rc == 0)
        rc = ctl_unit_cache(u, "/apis/autoscaling/v2/horizontalpodautoscalers", &ctl->hpas);
    if (rc == 0)
        rc = scaling_definitions(u, &ctl->definitions);
    return rc < 0 ? rc : cache_index_add(ctl->hpas, "target", scaling_index);
}
