/* The status and the finalizer of NodeConfigurations. See rollout.h. */
#include "controlplane/controllers/configuration/rollout.h"
#include "controlplane/controllers/trial/trial.h"
#include "lib/codec/condition.h"

enum { MESSAGE_MAX = 1024 };

static const char component[] = "configuration-controller";

bool configuration_set_finalizer(struct configuration_controller *c, struct plan *p,
                                 const struct json *object, bool wanted)
{
    struct arena *a = plan_arena(p);
    const struct json *meta = json_get(object, "metadata");
    const char *path =
        arena_printf(a, NODE_CONFIGURATIONS_PATH "/%s", json_path_cstr(meta, "name"));
    struct json *patch = json_new(a, JSON_OBJECT), *patched = json_object_at(a, patch, "metadata");
    struct json *finalizers = json_array_at(a, patched, "finalizers");
    bool present = false;
    for (const struct json *f = json_first(json_get(meta, "finalizers")); f; f = f->next)
        if (str_is(json_str(f), CONFIGURATION_FINALIZER))
            present = true;
        else
            json_append(a, finalizers, json_clone(a, f));
    if (present == wanted || !path)
        return false;
    if (wanted)
        json_append(a, finalizers, json_new_cstr(a, CONFIGURATION_FINALIZER));
    json_set_str(a, patched, "resourceVersion", json_path_str(meta, "resourceVersion"));
    plan_patch(p, path, "application/merge-patch+json", patch, c->configurations,
               PLAN_TOLERATE_NOT_FOUND);
    return true;
}

static void update_status(struct configuration_controller *c, struct plan *p,
                          const struct json *updated)
{
    const char *path = arena_printf(plan_arena(p), NODE_CONFIGURATIONS_PATH "/%s/status",
                                    json_path_cstr(updated, "metadata.name"));
    if (path)
        plan_update(p, path, updated, c->configurations);
}

/* The NodeConfiguration whose current firewall an administrator has confirmed on this node, or
 * NULL. The node cannot write its request. There, the revision pins the generations of all layers,
 * and `retry` those of the causes, which holds even if other layers have changed since. */
static const struct json *confirmed_firewall(const struct configuration_survey *s,
                                             const struct configuration_node *n)
{
    const struct json *request = json_path(n->machine, "spec.configuration");
    const struct json *causes = configuration_requested(n);
    if (!node_configuration_has_confirmation(n->machine) ||
        !cstr_eq(node_configuration_outcome(n->machine), "Confirmed"))
        return NULL;
    const struct json *object = node_configurations_firewall(&s->set, n->node);
    const bool is_current =
        str_is(json_path_str(request, "revision"), n->revision) ||
        (configuration_has_cause(causes, json_path_str(object, "metadata.name")) &&
         str_is(json_path_str(request, "retry"), configuration_retry_of(s, n, causes)));
    return is_current ? object : NULL;
}

bool configuration_record_firewall(struct configuration_controller *c,
                                   const struct configuration_survey *s, struct plan *p)
{
    for (const struct configuration_node *n = s->nodes; n < s->nodes + s->node_count; n++) {
        const struct json *object = confirmed_firewall(s, n);
        if (!object || node_configuration_firewall_is_confirmed(object))
            continue;
        struct json *updated = json_clone(s->arena, object);
        const struct condition_update update = {
            .type = NODE_CONFIGURATION_FIREWALL_CONFIRMED,
            .status = "True",
            .reason = "Confirmed",
            .message = arena_printf(s->arena, "an administrator has confirmed it on %s", n->name),
            .generation = json_path_i64(object, "metadata.generation", 0),
            .now = plan_now_text(p)};
        condition_set(s->arena, json_object_at(s->arena, updated, "status"), &update);
        update_status(c, p, updated);
        return true;
    }
    return false;
}

/* The nodes that one NodeConfiguration selects, or that have yet to give it up. */
struct progress {
    int64_t total, updated;
    const struct configuration_node *failed, *held, *busy, *pending,
        *unreachable; /* the first of each */
};

static struct progress measure(const struct configuration_survey *s,
                               const struct node_configuration *c)
{
    struct str name = json_path_str(c->object, "metadata.name");
    struct progress g = {0};
    for (const struct configuration_node *n = s->nodes; n < s->nodes + s->node_count; n++) {
        bool differs = configuration_has_cause(n->causes, name);
        if (!differs && !node_configuration_selects(c, n->node))
            continue;
        bool requested = configuration_has_cause(configuration_requested(n), name);
        const struct configuration_node **first = n->state == CONFIGURATION_NODE_FAILED
                                                      ? (requested ? &g.failed : &g.held)
                                                  : n->state == CONFIGURATION_NODE_BUSY ? &g.busy
                                                  : n->reachable                        ? &g.pending
                                                                 : &g.unreachable;
        g.total++;
        g.updated += !differs;
        if (differs && !*first)
            *first = n;
    }
    return g;
}

/* A node's message is its own text, of any length. */
static const char *node_message(struct arena *a, const struct configuration_node *n)
{
    struct str text = json_path_str(n->machine, "status.configuration.message");
    if (!str_eq(json_path_str(n->machine, "status.configuration.request"),
                json_path_str(n->machine, "spec.configuration.request")) ||
        !text.n)
        return "";
    if (text.n > MESSAGE_MAX)
        for (text.n = MESSAGE_MAX; text.n && (text.p[text.n] & 0xc0) == 0x80;)
            text.n--;
    const char *message = arena_printf(a, ": " STR_FMT, STR_ARG(text));
    return message ? message : "";
}

static const char *describe_failure(struct arena *a, const struct configuration_node *n)
{
    const char *outcome = node_configuration_outcome(n->machine);
    if (!outcome)
        return arena_printf(a, "%s has not reported the end of its trial; check that node",
                            n->name);
    const struct json *status = json_path(n->machine, "status.configuration");
    return arena_printf(a, "%s %s the change%s%s", n->name,
                        cstr_eq(outcome, "Refused") ? "refused" : "reverted", node_message(a, n),
                        trial_remedy(trial_reason_of(status)));
}

static const char *describe_wait(struct arena *a, const struct configuration_node *n,
                                 const struct configuration_node *failed)
{
    const struct json *causes = configuration_requested(failed);
    return arena_printf(
        a, "%s is waiting for the NodeConfiguration %s%s, which has failed on %s: %s", n->name,
        json_cstr(json_first(causes)), json_count(causes) > 1 ? " and others" : "", failed->name,
        "correct, delete or retry it");
}

static const char *describe(const struct configuration_survey *s, const struct progress *g)
{
    struct arena *a = s->arena;
    const struct configuration_node *blocker =
        g->pending ? configuration_blocker(s, g->pending) : NULL;
    if (g->failed)
        return describe_failure(a, g->failed);
    if (g->busy)
        return arena_printf(a, "changing %s%s", g->busy->name, node_message(a, g->busy));
    if (blocker)
        return describe_wait(a, g->pending, blocker);
    if (g->pending && s->busy)
        return arena_printf(a, "waiting for another change on %s", s->busy->name);
    if (g->pending)
        return s->obstacle;
    if (g->held)
        return describe_wait(a, g->held, g->held);
    if (g->unreachable)
        return arena_printf(a, "waiting for %s, which is not reporting", g->unreachable->name);
    return g->total ? "" : "no node is selected";
}

static void report_one(struct configuration_controller *c, const struct configuration_survey *s,
                       struct plan *p, const struct node_configuration *configuration)
{
    struct arena *a = s->arena;
    const struct json *object = configuration->object, *old = json_get(object, "status");
    const struct progress g = measure(s, configuration);
    /* A node that is away is rolled back when it returns. */
    if (json_path_str(object, "metadata.deletionTimestamp").n && !g.busy && !g.pending &&
        !(g.failed && g.failed->reachable) && !(g.held && g.held->reachable)) {
        configuration_set_finalizer(c, p, object, false);
        return;
    }
    const char *phase = g.failed ? "Failed" : g.updated < g.total ? "Progressing" : "Applied";
    const char *message = describe(s, &g);
    int64_t generation = json_path_i64(object, "metadata.generation", 0);
    struct json *updated = json_clone(a, object), *status = json_object_at(a, updated, "status");
    message = message ? message : "";
    json_set_i64(a, status, "observedGeneration", generation);
    json_set_cstr(a, status, "phase", phase);
    json_remove(status, "message");
    if (message[0])
        json_set_cstr(a, status, "message", message);
    json_set_i64(a, status, "totalNodes", g.total);
    json_set_i64(a, status, "updatedNodes", g.updated);
    const struct condition_update update = {.type = "Applied",
                                            .status = condition_status(cstr_eq(phase, "Applied")),
                                            .reason = phase,
                                            .message = g.failed ? message : "",
                                            .generation = generation,
                                            .now = plan_now_text(p)};
    condition_set(a, status, &update);
    if (old && json_equal(old, status))
        return;
    update_status(c, p, updated);
    if (g.failed && !str_is(json_path_str(old, "phase"), phase))
        plan_event(p, object, "Warning", "RolloutFailed", component, message);
}

void configuration_report(struct configuration_controller *c, const struct configuration_survey *s,
                          struct plan *p)
{
    for (const struct node_configuration *at = s->set.first; at; at = at->next)
        report_one(c, s, p, at);
}
