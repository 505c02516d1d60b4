/* Chooses the next node and starts it. See rollout.h. */
#include "controlplane/controllers/configuration/rollout.h"

#include "controlplane/controllers/trial/trial.h"
#include "controlplane/controllers/upgrade/upgrade.h"
#include "lib/release/format_gate.h"

#define MACHINES_PATH "/apis/machine.keelson.dev/v1alpha1/nodemachines"

enum {
    TRIAL_DEFAULT_S = 120,
    RESPONSE_S = 120, /* beyond the trial, for a node to report its end */
    REBOOT_S = 3600,  /* instead: its pods' grace periods, and two boots */
    DRAIN_S = 3600,   /* instead */
    POLL_MS = 1000,
    BATCH_MS = 50,
};

static const char key[] = "rollout", merge_patch[] = "application/merge-patch+json";

/* ---- the order ---- */

/* Lowest first. A node that failed before is the one to risk again. Then workers, which matter
 * least; the leader late, so that it hands over once; and last a node that cannot confirm unless
 * the change makes it Ready. */
static int rank(const struct configuration_controller *c, const struct configuration_node *n)
{
    const struct ctl_replicas *replicas = c->unit.ctl->replicas;
    const char *outcome = node_configuration_outcome(n->machine);
    if (cstr_eq(outcome, "Refused") || cstr_eq(outcome, "Reverted"))
        return 0;
    if (!n->ready)
        return 4;
    if (replicas && cstr_eq(replicas->node_name, n->name))
        return 3;
    return node_configuration_is_for_control_plane(n->node) ? 2 : 1;
}

/* Sets s->obstacle if there are nodes to start, but none can be. */
static const struct configuration_node *choose(const struct configuration_controller *c,
                                               struct configuration_survey *s, struct plan *p)
{
    struct maintenance m = {0};
    for (int wanted = 0; wanted <= 4; wanted++)
        for (const struct configuration_node *n = s->nodes; n < s->nodes + s->node_count; n++) {
            if (n->state != CONFIGURATION_NODE_PENDING || !n->reachable || rank(c, n) != wanted ||
                configuration_blocker(s, n))
                continue;
            if (!m.arena)
                m = ctl_maintenance_load(&c->maintenance, c->upgrades, p);
            const char *obstacle = maintenance_check(
                &m, (struct maintenance_request){n->name, MAINTENANCE_CONFIGURATION, false});
            if (!obstacle)
                return n;
            if (!s->obstacle)
                s->obstacle = arena_printf(s->arena, "%s is waiting: %s", n->name, obstacle);
            if (maintenance_holders(&m)[0])
                return NULL;
        }
    return NULL;
}

/* ---- requests ---- */

/* The patch fails if the NodeMachine has changed, so it acts only on what was seen. */
static void patch_request(struct configuration_controller *c, struct plan *p,
                          const struct configuration_node *n, struct json *request,
                          struct json *patch)
{
    struct arena *a = plan_arena(p);
    const char *path = arena_printf(a, MACHINES_PATH "/%s", n->name);
    json_set_path(a, patch, "metadata.resourceVersion",
                  json_clone(a, json_path(n->machine, "metadata.resourceVersion")));
    json_set_path(a, patch, "spec.configuration", request);
    if (path)
        plan_patch(p, path, merge_patch, patch, c->machines, PLAN_TOLERATE_NOTHING);
}

static void start_node(struct configuration_controller *c, const struct configuration_survey *s,
                       struct plan *p, const struct configuration_node *n)
{
    struct arena *a = s->arena;
    struct json *request = json_new(a, JSON_OBJECT);
    int64_t trial_s = 0;
    bool unprotected = false;
    for (const struct json *cause = json_first(n->causes); cause; cause = cause->next) {
        const struct json *object = configuration_find(s, json_str(cause));
        if (json_path_i64(object, "spec.trialSeconds", 0) > trial_s)
            trial_s = json_path_i64(object, "spec.trialSeconds", 0);
        if (object && !json_path_str(object, "metadata.deletionTimestamp").n)
            unprotected |= configuration_set_finalizer(c, p, object, true);
    }
    if (unprotected)
        return;
    json_set_cstr(a, request, "request",
                  arena_printf(a, "%016llx", (unsigned long long)prng_next(&c->unit.ctl->prng)));
    json_set_cstr(a, request, "revision", n->revision);
    json_set(a, request, "causes", json_clone(a, n->causes));
    json_set_cstr(a, request, "retry", configuration_retry_of(s, n, n->causes));
    json_set_i64(a, request, "trialSeconds", trial_s ? trial_s : TRIAL_DEFAULT_S);
    json_set_cstr(a, request, "startTime", plan_now_text(p));
    json_set_bool(a, request, "expired", false);
    if (format_allows(ctl_format(c->unit.ctl), GATE_TYPED_TRIALS)) /* Draining is a reason */
        json_set_cstr(a, request, "drain", "Required");
    const struct trial_change change = {
        .node = cache_get(c->nodes, "", n->name),
        .machine = cache_get(c->machines, "", n->name),
        .subject = "configuration",
        .request = json_path_cstr(request, "request"),
        .time = json_path_cstr(request, "startTime"),
    };
    struct json *patch = json_new(a, JSON_OBJECT);
    if (trial_add_baseline(c->unit.ctl, p, &change, patch))
        patch_request(c, p, n, request, patch);
}

/* By this leader's monotonic clock, so that no wall clock can expire a trial early or never. It
 * counts from when it first saw the request, or the start or end of a drain or a reboot. */
static void expire_if_overdue(struct configuration_controller *c, struct plan *p,
                              const struct configuration_node *n)
{
    const struct json *request = json_path(n->machine, "spec.configuration");
    int64_t now_ms = loop_now_ms(c->unit.client.loop);
    if (!request)
        return;
    const bool rebooting =
        node_configuration_is_rebooting(json_path(n->machine, "status.configuration"));
    const bool draining = node_configuration_awaits_drain(n->machine);
    const int64_t extra_s = draining ? DRAIN_S : rebooting ? REBOOT_S : RESPONSE_S;
    const uint64_t hash = str_hash(json_path_str(request, "request")) + (draining ? 2 : rebooting);
    if (hash != c->timed_request) {
        c->timed_request = hash;
        c->timed_since_ms = now_ms;
    }
    int64_t left_ms =
        c->timed_since_ms - now_ms + (json_path_i64(request, "trialSeconds", 0) + extra_s) * 1000;
    if (left_ms > 0) {
        plan_requeue(p, left_ms);
        return;
    }
    struct json *expired = json_new(plan_arena(p), JSON_OBJECT);
    json_set_bool(plan_arena(p), expired, "expired", true);
    patch_request(c, p, n, expired, json_new(plan_arena(p), JSON_OBJECT));
}

/* ---- the controller ---- */

static void forget_summaries(struct ctl_unit *u)
{
    struct configuration_controller *c = (struct configuration_controller *)u;
    map_done(&c->node_summaries, mem_free);
    map_done(&c->machine_summaries, mem_free);
    map_init(&c->node_summaries);
    map_init(&c->machine_summaries);
}

static void index_configured(const struct json *machine, void (*emit)(void *, const char *),
                             void *arg)
{
    if (json_path_str(machine, "status.configuration.revision").n ||
        node_configuration_in_progress(machine))
        emit(arg, "true");
}

static bool is_unused(const struct configuration_controller *c)
{
    return !cache_count(c->configurations) && !cache_index_count(c->machines, "configured", "true");
}

static int reconcile(void *ctx, const char *unused_key, struct arena *a, struct plan *p,
                     struct err *err)
{
    struct configuration_controller *c = ctx;
    struct configuration_survey s = {.arena = a};
    (void)unused_key;
    if (is_unused(c)) {
        forget_summaries(&c->unit);
        return 0;
    }
    int rc = configuration_survey(c, &s);
    /* That record and a start each bring the next reconcile. */
    if (rc == 0 && !configuration_record_firewall(c, &s, p)) {
        const struct configuration_node *next = s.busy ? NULL : choose(c, &s, p);
        if (next)
            start_node(c, &s, p, next);
        else
            configuration_report(c, &s, p);
    }
    if (rc == 0 && s.busy)
        expire_if_overdue(c, p, s.busy);
    if (s.obstacle)
        plan_requeue(p, POLL_MS); /* Raft's progress is in no cache */
    map_done(&s.by_name, NULL);
    if (rc < 0 || a->failed)
        return err_set(err, rc < 0 ? -rc : E_NOMEM, "%s", err_text(rc < 0 ? rc : E_NOMEM));
    return 0;
}

static void changed(void *unit, struct object *old, struct object *new)
{
    struct configuration_controller *c = unit;
    if (!new) {
        mem_free(map_remove(&c->node_summaries, str_of(old->name)));
        mem_free(map_remove(&c->machine_summaries, str_of(old->name)));
    }
    controller_enqueue_after(c->unit.controller, key, BATCH_MS);
}

int configuration_start(struct ctl *ctl)
{
    struct ctl_unit *u;
    int rc =
        ctl_unit_new(ctl, sizeof(struct configuration_controller), "configuration", reconcile, &u);
    if (rc < 0)
        return rc;
    struct configuration_controller *c = (struct configuration_controller *)u;
    u->done = forget_summaries;
    if ((rc = ctl_unit_listen(u, NODE_CONFIGURATIONS_PATH, changed, &c->configurations)) < 0 ||
        (rc = ctl_unit_listen(u, "/api/v1/nodes", changed, &c->nodes)) < 0 ||
        (rc = ctl_unit_listen(u, MACHINES_PATH, changed, &c->machines)) < 0 ||
        (rc = ctl_maintenance_init(&c->maintenance, u)) < 0 ||
        (rc = ctl_unit_cache(u, UPGRADES_PATH, &c->upgrades)) < 0)
        return rc;
    return cache_index_add(c->machines, "configured", index_configured);
}
