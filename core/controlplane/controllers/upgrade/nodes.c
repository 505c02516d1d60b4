/* Collects what the caches say about each node. See upgrade_int.h. */
#include <stdlib.h>

#include "controlplane/controllers/upgrade/upgrade_int.h"
#include "kube/machine_api/foreign_node.h"
#include "kube/machine_api/machine_configuration.h"
#include "kube/machine_api/machine_power.h"
#include "kube/machine_api/trial.h"
#include "lib/base/limits.h"
#include "lib/base/version.h"

/* The time that a node has to create its NodeMachine after it has become Ready. */
enum { REGISTRATION_S = 30 };

#define RUNTIME_PREFIX "keelson://"

struct loader {
    struct upgrade_pass *pass;
    struct arena scratch; /* for one node's objects: all of them may not fit into memory */
};

static struct upgrade_node *add(struct upgrade_pass *pass, const char *name)
{
    struct upgrade_node *n = &pass->nodes[pass->node_count++];
    *n = (struct upgrade_node){.name = name,
                               .node_revision = "",
                               .cordon_purpose = "",
                               .kernel_arguments = "",
                               .machine_revision = "",
                               .version = "",
                               .own_request = "",
                               .spec_request = "",
                               .release_request = "",
                               .release_phase = "",
                               .release_message = "",
                               .baseline_time = "",
                               .message = "",
                               .previous_version = "",
                               .start_time = ""};
    return n;
}

static const char *copy(struct upgrade_pass *pass, const struct json *tree, const char *path)
{
    return upgrade_text(pass, "%s", json_path_cstr(tree, path));
}

static void read_node(struct upgrade_pass *pass, struct upgrade_node *n, const struct json *node)
{
    const struct json *selector = json_get(pass->spec, "nodeSelector");
    const struct json *ready = ctl_condition(node, "Ready");
    const struct json *cordon = json_get(json_path(node, "metadata.annotations"), UPGRADE_CORDON);
    struct str runtime = json_path_str(node, "status.nodeInfo.containerRuntimeVersion");
    int64_t ready_s = plan_now_s(pass->plan) - ctl_time(json_get(ready, "lastTransitionTime"));
    n->exists = true;
    n->foreign = node_is_foreign(node);
    n->selected = !selector || ctl_selects(selector, json_path(node, "metadata.labels"));
    n->ready = str_is(json_path_str(ready, "status"), "True");
    n->newly_ready = n->ready && llabs(ready_s) < REGISTRATION_S;
    n->unschedulable = json_path_bool(node, "spec.unschedulable", false);
    n->has_cordon = cordon != NULL;
    n->cordon_purpose = cordon ? upgrade_text(pass, "%s", json_cstr(cordon)) : "";
    n->control_plane = cache_get(pass->controller->members, "", n->name) != NULL;
    n->node_revision = copy(pass, node, "metadata.resourceVersion");
    if (str_starts(runtime, STR(RUNTIME_PREFIX))) /* the only version of a node without an agent */
        n->version = upgrade_text(pass, "%s", runtime.p + strlen(RUNTIME_PREFIX));
}

static void read_baseline(struct upgrade_pass *pass, struct upgrade_node *n,
                          const struct json *machine)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *baseline = trial_of(&a, machine);
    pass->arena->failed |= a.failed;
    n->awaits_recall = trial_awaits_recall(machine, baseline);
    n->is_reconfiguring =
        node_configuration_in_progress(machine) && !trial_awaits_workloads(machine, baseline);
    if (!baseline || !str_is(json_path_str(baseline, "request"), pass->request))
        return;
    n->baseline_time = copy(pass, baseline, "time");
    n->awaits_workloads = trial_awaits_workloads(machine, baseline);
}

static void read_machine(struct upgrade_pass *pass, struct upgrade_node *n,
                         const struct json *machine)
{
    n->has_machine = true;
    n->appliance = json_path_bool(machine, "status.appliance", false);
    n->control_plane |= json_path_bool(machine, "status.controlPlane", false);
    n->going_down = machine_power_is_active(machine, plan_now_s(pass->plan) * 1000);
    n->activate = json_path_bool(machine, "spec.release.activate", false);
    for (const struct json *s = json_first(json_path(machine, "status.slots")); s; s = s->next)
        n->on_trial |=
            json_path_bool(s, "booted", false) && str_is(json_path_str(s, "state"), "Trial");
    n->machine_revision = copy(pass, machine, "metadata.resourceVersion");
    n->version = copy(pass, machine, "status.version");
    if (str_is(json_path_str(machine, "status.formats.reportedBy"), n->version))
        n->reads_max = json_path_i64(machine, "status.formats.readsMax", 0);
    n->own_request = upgrade_text(
        pass, "%s",
        json_cstr(json_get(json_path(machine, "metadata.annotations"), UPGRADE_REQUEST)));
    n->spec_request = copy(pass, machine, "spec.release.request");
    n->release_request = copy(pass, machine, "status.release.request");
    n->release_phase = copy(pass, machine, "status.release.phase");
    n->release_message = copy(pass, machine, "status.release.message");
    n->release_reason = trial_reason_of(json_path(machine, "status.release"));
    n->awaits_drain = node_configuration_awaits_drain(machine);
    for (const struct json *e = json_first(json_path(machine, "status.configuration.effective")); e;
         e = e->next)
        if (str_is(json_path_str(e, "key"), "kernel.arguments"))
            n->kernel_arguments = arena_strdup(pass->arena, json_path_cstr(e, "value")) ?: "";
    read_baseline(pass, n, machine);
}

static bool load_node(void *ctx, struct object *o)
{
    struct loader *l = ctx;
    struct upgrade_node *n = add(l->pass, o->name);
    struct object *machine = cache_get(l->pass->controller->machines, "", o->name);
    arena_clear(&l->scratch);
    read_node(l->pass, n, object_json(o, &l->scratch));
    if (machine)
        read_machine(l->pass, n, object_json(machine, &l->scratch));
    return !l->scratch.failed;
}

/* Only the leader's is known. For the others, their administrator has to say. */
static const char *version_of_member(struct upgrade_pass *pass, struct object *member)
{
    const struct ctl_replicas *replicas = pass->controller->unit.ctl->replicas;
    if (replicas && cstr_eq(replicas->node_name, member->name))
        return keelson_version;
    const struct json *meta = json_get(object_json(member, pass->arena), "metadata");
    return json_cstr(json_get(json_get(meta, "annotations"), UPGRADE_MEMBER_VERSION));
}

/* `keelson run --role control` has a Member, but no Node. */
static bool load_member(void *ctx, struct object *o)
{
    struct upgrade_pass *pass = ctx;
    if (!cache_get(pass->controller->nodes, "", o->name)) {
        struct upgrade_node *n = add(pass, o->name);
        n->control_plane = true;
        n->version = pass->upgrade ? "" : version_of_member(pass, o);
        n->selected = !json_get(pass->spec, "nodeSelector");
    }
    return true;
}

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct upgrade_node *)a)->name, ((const struct upgrade_node *)b)->name);
}

struct upgrade_node *upgrade_node_find(const struct upgrade_pass *pass, const char *name)
{
    const struct upgrade_node key = {.name = name};
    return bsearch(&key, pass->nodes, pass->node_count, sizeof key, by_name);
}

int upgrade_nodes_load(struct upgrade_pass *pass)
{
    const struct upgrade_controller *c = pass->controller;
    const struct json *entries = json_path(pass->upgrade, "status.nodes");
    struct loader l = {.pass = pass};
    size_t max = cache_count(c->nodes) + cache_count(c->members) + json_count(entries) + 1;
    if (!(pass->nodes = arena_alloc(pass->arena, max * sizeof *pass->nodes)))
        return -E_NOMEM;
    arena_init(&l.scratch, LIMIT_REQUEST_ARENA);
    cache_each(c->nodes, load_node, &l);
    bool failed = l.scratch.failed;
    arena_done(&l.scratch);
    if (failed)
        return -E_NOMEM;
    cache_each(c->members, load_member, pass);
    for (const struct json *e = json_first(entries); e; e = e->next) {
        const char *name = json_path_cstr(e, "name");
        if (!cache_get(c->nodes, "", name) && !cache_get(c->members, "", name))
            add(pass, name);
    }
    qsort(pass->nodes, pass->node_count, sizeof *pass->nodes, by_name);
    for (const struct json *e = json_first(entries); e; e = e->next) {
        struct upgrade_node *n = upgrade_node_find(pass, json_path_cstr(e, "name"));
        n->phase = n->recorded = upgrade_phase_parse(json_path_str(e, "phase"));
        n->message = json_path_cstr(e, "message");
        n->previous_version = json_path_cstr(e, "previousVersion");
        n->start_time = json_path_cstr(e, "startTime");
        /* One from before a pause is outdated. */
        n->has_baseline = cstr_eq(n->baseline_time, n->start_time);
    }
    return 0;
}

bool upgrade_node_switching(const struct upgrade_node *n)
{
    return n->on_trial || cstr_eq(n->release_phase, "Rebooting") ||
           cstr_eq(n->release_phase, "Trial");
}
