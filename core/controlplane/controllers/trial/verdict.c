/*
 * Compares the workloads of a node on trial with its baseline. The key is the node's name. Memory
 * holds only how long each workload has been ready, so a new leader observes them again. See
 * trial.h.
 */
#include "controlplane/controllers/trial/node_workloads.h"
#include "controlplane/controllers/upgrade/upgrade.h"
#include "kube/machine_api/trial_old_form.h"
#include "lib/codec/time.h"

#define MACHINES_PATH "/apis/machine.keelson.dev/v1alpha1/nodemachines"
#define REMEDY                                                                   \
    ". If the change is not at fault, raise spec.trialSeconds, or annotate the " \
    "workload with " TRIAL_EXEMPT "=true"

enum { POLL_MS = 500, OBSERVATION_MAX_MS = 60 * 1000, RENEWALS_PER_TIMEOUT = 6 };

struct trial_controller {
    struct ctl_unit unit;
    struct cache *machines, *nodes;
    struct map observations; /* by node name */
};

struct observation {
    uint64_t attempt; /* a hash of the trial's request and time */
    int64_t written_ms;
    size_t count;
    struct observed_workload {
        bool recovered;
        uint32_t runs;
        int64_t since_ms;
    } workloads[]; /* in the order of the baseline */
};

struct failure {
    const char *message; /* NULL: all workloads pass */
    bool elsewhere;      /* it is that of a pod on another node */
};

struct comparison {
    struct node_workloads all;
    struct arena *arena;
    int64_t now_ms, observation_max_ms, drain_start_ms;
    struct cache *nodes;
    const struct json *drained_node; /* NULL: it was not drained */
    struct failure failure;
    int64_t rank; /* of that failure */
};

static struct str annotation(const struct json *object, const char *name)
{
    return json_str(json_get(json_path(object, "metadata.annotations"), name));
}

static struct failure describe_failure(struct comparison *c, const struct node_workload *w)
{
    struct arena *a = c->arena;
    const struct str kind = json_path_str(w->reference, "kind");
    const char *pod = w->unready_pod;
    struct failure f = {0};
    if (str_is(kind, "Pod")) {
        f.message =
            arena_printf(a, "%s %s", w->name, w->state.evicted ? "was evicted" : "is not ready");
        return f;
    }
    if (!pod && c->drained_node && !str_is(kind, "DaemonSet")) {
        pod = node_workload_count_pods(&c->all, w, "", c->drain_start_ms).unready;
        f.elsewhere = pod != NULL;
    }
    if (pod)
        f.message = arena_printf(a, "%s is not ready: its pod %s", w->name, pod);
    else
        f.message =
            arena_printf(a, "%s is not ready: it has %lld of %lld pods", w->name,
                         (long long)w->state.cluster.ready, (long long)w->state.cluster.desired);
    return f;
}

const char *trial_remedy(enum trial_reason reason)
{
    if (reason == TRIAL_REASON_WORKLOAD_NOT_READY_ELSEWHERE)
        return ". If that node already has the change, the pod is moved back, but can be scheduled "
               "there again until you undo the change (for a release: `keelson upgrade "
               "rollback`)" REMEDY;
    return reason == TRIAL_REASON_WORKLOAD_NOT_READY ? REMEDY : "";
}

static bool find_cordon(void *ctx, struct object *node)
{
    bool *found = ctx;
    *found = object_mentions(node, STR(UPGRADE_CORDON));
    return !*found;
}

/* Whether this node's pods have been replaced, so that those still missing are another node's: they
 * are starting elsewhere, or may be waiting for a node that the Upgrade keeps cordoned. */
static bool lacks_only_others(struct comparison *c, const struct health_workload *before,
                              const struct node_workload *w)
{
    if (w->state.unready || str_is(json_path_str(w->reference, "kind"), "DaemonSet"))
        return false;
    const struct node_workload_pods pods = node_workload_count_pods(
        &c->all, w, json_path_cstr(c->drained_node, "metadata.name"), c->drain_start_ms);
    if (w->state.ready + pods.replacements < before->ready)
        return false;
    bool explained = pods.scheduled >= before->cluster.ready;
    if (!explained)
        cache_each(c->nodes, find_cordon, &explained);
    return explained;
}

/* The verdict names the first that is not ready, or else the one that has changed last. */
static void compare_workload(struct comparison *c, const struct json *entry,
                             struct observed_workload *seen)
{
    const struct health_workload before = {
        .cluster.ready = json_path_i64(entry, "clusterReady", 0),
        .ready = json_path_i64(entry, "ready", 0),
        .runs = (uint32_t)json_path_i64(entry, "runs", 0),
    };
    struct node_workload *w = node_workloads_get(&c->all, entry);
    if (!w || !node_workload_resolve(&c->all, w, before.cluster.ready) ||
        !node_workload_is_unedited(w, entry))
        return;
    bool recovered = health_workload_has_recovered(&before, &w->state, true);
    if (!recovered && c->drained_node && !node_workload_can_return(&c->all, w, c->drained_node))
        recovered = health_workload_has_recovered(&before, &w->state, false);
    if (!recovered && c->drained_node)
        recovered = lacks_only_others(c, &before, w);
    if (recovered != seen->recovered || w->state.runs != seen->runs)
        *seen = (struct observed_workload){recovered, w->state.runs, c->now_ms};
    int64_t needed_s = health_workload_observation_s(&before, &w->state);
    if (needed_s > c->observation_max_ms / 1000)
        needed_s = c->observation_max_ms / 1000;
    const int64_t rank = recovered ? seen->since_ms : INT64_MAX;
    if ((recovered && c->now_ms - seen->since_ms >= needed_s * 1000) ||
        (c->failure.message && rank <= c->rank))
        return;
    c->rank = rank;
    if (recovered)
        c->failure =
            (struct failure){.message = arena_printf(c->arena, "%s has not stayed ready for %lld s",
                                                     w->name, (long long)needed_s)};
    else
        c->failure = describe_failure(c, w);
}

static struct failure find_failure(struct trial_controller *t, struct plan *p,
                                   struct observation *o, const struct json *machine,
                                   const struct json *trial)
{
    const char *name = json_path_cstr(machine, "metadata.name");
    const struct object *stored = cache_get(t->nodes, "", name);
    const struct json *node = stored ? object_json(stored, plan_arena(p)) : NULL;
    const bool drained = trial_follows_drain(machine, trial);
    const int64_t share_ms = trial_length_ms(machine, trial) / 4;
    struct comparison c = {
        .arena = plan_arena(p),
        .now_ms = loop_now_ms(t->unit.client.loop),
        .observation_max_ms = share_ms < OBSERVATION_MAX_MS ? share_ms : OBSERVATION_MAX_MS,
        .drain_start_ms = time_text_ms(json_path_str(trial, "time"), INT64_MAX),
        .nodes = t->nodes,
        .drained_node = drained ? node : NULL,
    };
    struct observed_workload *seen = o->workloads;
    if (drained && annotation(node, UPGRADE_CORDON).n)
        return (struct failure){.message = "the node is still cordoned"};
    node_workloads_init(&c.all, t->unit.ctl, p, name);
    for (const struct json *e = json_first(json_get(trial, "workloads")); e && !c.all.incomplete;
         e = e->next)
        compare_workload(&c, e, seen++);
    if (c.all.incomplete)
        c.failure = (struct failure){.message = "the leader has not listed them yet"};
    node_workloads_done(&c.all);
    return c.failure;
}

/* NULL: out of memory. */
static struct observation *observation_of(struct trial_controller *t, const struct json *machine,
                                          const struct json *trial)
{
    const struct str name = json_path_str(machine, "metadata.name");
    const uint64_t attempt =
        str_hash(json_path_str(trial, "request")) * 31 + str_hash(json_path_str(trial, "time"));
    const size_t count = json_count(json_get(trial, "workloads"));
    struct observation *o = map_get(&t->observations, name);
    if (o && o->attempt == attempt && o->count == count)
        return o;
    mem_free(map_remove(&t->observations, name));
    o = mem_zalloc(sizeof *o + count * sizeof *o->workloads);
    if (!o || map_set(&t->observations, name, o, NULL) < 0) {
        mem_free(o);
        return NULL;
    }
    o->attempt = attempt;
    o->count = count;
    return o;
}

/* Writes only a change. A trial or a verdict that is NULL is removed. */
static void store(struct trial_controller *t, struct plan *p, const struct json *machine,
                  const struct json *trial, struct json *verdict)
{
    struct arena *a = plan_arena(p);
    struct json *patch = json_new(a, JSON_OBJECT), *wanted = trial ? json_clone(a, trial) : NULL;
    const char *path =
        arena_printf(a, MACHINES_PATH "/%s", json_path_cstr(machine, "metadata.name"));
    if (verdict)
        json_set(a, wanted, "verdict", verdict);
    else
        json_remove(wanted, "verdict");
    json_set_str(a, json_object_at(a, patch, "metadata"), "resourceVersion",
                 json_path_str(machine, "metadata.resourceVersion"));
    if (trial_add_to_patch(a, machine, wanted, ctl_format(t->unit.ctl), patch) && !a->failed)
        plan_patch(p, path, "application/merge-patch+json", patch, t->machines,
                   PLAN_TOLERATE_NOT_FOUND);
}

static int judge(struct trial_controller *t, struct plan *p, const struct json *machine,
                 const struct json *trial)
{
    struct arena *a = plan_arena(p);
    struct observation *o = observation_of(t, machine, trial);
    if (!o)
        return -E_NOMEM;
    const struct json *old = json_get(trial, "verdict");
    const struct failure failure = find_failure(t, p, o, machine, trial);
    const int64_t now_ms = loop_now_ms(t->unit.client.loop);
    if (a->failed)
        return -E_NOMEM;
    plan_requeue(p, POLL_MS);
    if (old && str_eq(json_path_str(old, "message"), str_of(failure.message)) &&
        now_ms - o->written_ms < trial_verdict_timeout_ms(machine, trial) / RENEWALS_PER_TIMEOUT)
        return 0;
    struct json *verdict = json_new(a, JSON_OBJECT);
    json_set_i64(a, verdict, "sequence", (int64_t)(uint32_t)json_path_i64(old, "sequence", 0) + 1);
    json_set_bool(a, verdict, "passed", !failure.message);
    if (failure.message) {
        json_set_cstr(a, verdict, "message", failure.message);
        json_set_bool(a, verdict, "elsewhere", failure.elsewhere);
    }
    o->written_ms = now_ms;
    store(t, p, machine, trial, verdict);
    return 0;
}

static bool has_ended(const char *phase)
{
    return cstr_eq(phase, "Confirmed") || cstr_eq(phase, "Refused") || cstr_eq(phase, "Reverted") ||
           cstr_eq(phase, "RolledBack") || cstr_eq(phase, "Superseded");
}

static int reconcile(void *ctx, const char *name, struct arena *a, struct plan *p, struct err *err)
{
    struct trial_controller *t = ctx;
    const struct object *stored = cache_get(t->machines, "", name);
    const struct json *machine = stored ? object_json(stored, a) : NULL;
    const struct json *trial = trial_of(a, machine);
    int rc = 0;
    if (trial_awaits_workloads(machine, trial)) {
        rc = judge(t, p, machine, trial);
    } else {
        const bool needed = trial && (!has_ended(trial_phase(machine, trial)) ||
                                      trial_awaits_recall(machine, trial));
        mem_free(map_remove(&t->observations, str_of(name)));
        store(t, p, machine, needed ? trial : NULL, NULL);
    }
    return rc < 0 || a->failed ? err_set(err, E_NOMEM, "out of memory") : 0;
}

static void machine_changed(void *unit, struct object *old, struct object *new)
{
    struct trial_controller *t = unit;
    const struct object *o = new ? new : old;
    if (object_mentions(o, STR("\"trial\":")) || object_mentions(o, STR(TRIAL_OLD_BASELINE)))
        controller_enqueue(t->unit.controller, o->name);
}

static void done(struct ctl_unit *u)
{
    map_done(&((struct trial_controller *)u)->observations, mem_free);
}

int trial_start(struct ctl *ctl)
{
    struct ctl_unit *u;
    int rc = ctl_unit_new(ctl, sizeof(struct trial_controller), "trial", reconcile, &u);
    if (rc < 0)
        return rc;
    struct trial_controller *t = (struct trial_controller *)u;
    u->done = done;
    rc = ctl_unit_listen(u, MACHINES_PATH, machine_changed, &t->machines);
    return rc < 0 ? rc : ctl_unit_cache(u, "/api/v1/nodes", &t->nodes);
}
