/*
 * An Upgrade's writes to Nodes and NodeMachines. Each names the resourceVersion that it was decided
 * on. See upgrade_int.h.
 */
#include "controlplane/controllers/trial/trial.h"
#include "controlplane/controllers/upgrade/upgrade_int.h"

#define MERGE_PATCH "application/merge-patch+json"

/* Writes that concern all nodes are spread over reconciles, which they trigger themselves. */
enum { BATCH_MAX = 64 };

/* value NULL removes the annotation. */
static struct json *new_patch(struct arena *a, const char *annotation, const char *value)
{
    struct json *patch = json_new(a, JSON_OBJECT), *meta = json_object_at(a, patch, "metadata");
    json_set(a, json_object_at(a, meta, "annotations"), annotation,
             value ? json_new_cstr(a, value) : json_new(a, JSON_NULL));
    return patch;
}

void upgrade_set_cordon(struct upgrade_pass *pass, const struct upgrade_node *n,
                        const char *purpose)
{
    struct arena *a = pass->arena;
    const bool cordon = purpose != NULL;
    struct json *patch = new_patch(a, UPGRADE_CORDON, purpose);
    json_set_path(a, patch, "metadata.resourceVersion", json_new_cstr(a, n->node_revision));
    json_set_path(a, patch, "spec.unschedulable", json_new_bool(a, cordon));
    plan_patch(pass->plan, upgrade_text(pass, "/api/v1/nodes/%s", n->name), MERGE_PATCH, patch,
               pass->controller->nodes, PLAN_TOLERATE_NOT_FOUND);
    upgrade_event_if_failed(pass, cordon ? "cordon" : "uncordon", n->name);
}

void upgrade_patch_machine(struct upgrade_pass *pass, const struct upgrade_node *n,
                           struct json *patch)
{
    json_set_path(pass->arena, patch, "metadata.resourceVersion",
                  json_new_cstr(pass->arena, n->machine_revision));
    plan_patch(pass->plan, upgrade_text(pass, UPGRADE_API "nodemachines/%s", n->name), MERGE_PATCH,
               patch, pass->controller->machines, PLAN_TOLERATE_NOT_FOUND);
    upgrade_event_if_failed(pass, "update NodeMachine", n->name);
}

static void withdraw_request(struct upgrade_pass *pass, const struct upgrade_node *n)
{
    struct arena *a = pass->arena;
    struct json *patch = new_patch(a, UPGRADE_REQUEST, NULL);
    if (cstr_eq(n->spec_request, n->own_request))
        json_set_path(a, patch, "spec.release", json_new(a, JSON_NULL));
    upgrade_patch_machine(pass, n, patch);
}

static void request_release(struct upgrade_pass *pass, const struct upgrade_node *n, bool activate)
{
    const struct stored_format *format = &pass->controller->unit.ctl->format;
    const struct json *trial = json_get(pass->spec, "trialSeconds");
    const struct json *loss = json_get(pass->spec, "allowModuleLoss");
    struct arena *a = pass->arena;
    struct json *patch = new_patch(a, UPGRADE_REQUEST, pass->request);
    struct json *release = json_object_at(a, json_object_at(a, patch, "spec"), "release");
    json_set_cstr(a, release, "request", pass->request);
    json_set_cstr(a, release, "version", pass->version);
    json_set_cstr(a, release, "image", json_path_cstr(pass->spec, "image"));
    json_set_bool(a, release, "activate", activate);
    json_set(a, release, "trialSeconds", trial ? json_clone(a, trial) : json_new(a, JSON_NULL));
    json_set(a, release, "allowModuleLoss", loss ? json_clone(a, loss) : json_new(a, JSON_NULL));
    if (format->current)
        json_set_i64(a, release, "storedFormat", format->current(format->ctx));
    upgrade_patch_machine(pass, n, patch);
}

static void store_baseline(struct upgrade_pass *pass, const struct upgrade_node *n)
{
    const struct upgrade_controller *c = pass->controller;
    const struct trial_change change = {
        .node = cache_get(c->nodes, "", n->name),
        .machine = cache_get(c->machines, "", n->name),
        .subject = "release",
        .request = pass->request,
        .time = n->start_time,
    };
    struct json *patch = json_new(pass->arena, JSON_OBJECT);
    /* A configuration trial still needs its own. */
    const unsigned held = maintenance_find(&pass->maintenance, n->name)->causes.held;
    if (!(held & MAINTENANCE_CONFIGURATION) && cstr_eq(n->spec_request, pass->request) &&
        trial_add_baseline(c->unit.ctl, pass->plan, &change, patch))
        upgrade_patch_machine(pass, n, patch);
}

/* The request stays until the status has recorded its outcome, and no longer: a node that was given
 * up must not reboot, undrained, whenever it comes back. The baseline goes with it. */
static bool needs_request(const struct upgrade_pass *pass, const struct upgrade_node *n)
{
    if (!cstr_eq(n->own_request, pass->request))
        return n->awaits_recall && (!pass->upgrade || pass->stopped);
    return !pass->stopped || n->awaits_recall ||
           (n->activate && upgrade_phase_disruptive(n->recorded));
}

static bool needs_cordon(const struct upgrade_node *n)
{
    if (cstr_eq(n->cordon_purpose, UPGRADE_CORDON_RECALL))
        return n->repels_pods;
    /* Whoever has uncordoned a rebooting node has taken the cordon over. */
    if (cstr_eq(n->cordon_purpose, UPGRADE_CORDON_CONFIGURATION))
        return n->is_reconfiguring && (n->unschedulable || n->awaits_drain);
    return upgrade_phase_disruptive(n->phase) && !n->awaits_workloads &&
           (n->unschedulable || n->phase == UPGRADE_DRAINING);
}

void upgrade_release_nodes(struct upgrade_pass *pass)
{
    int batch = 0;
    UPGRADE_EACH_NODE (n, pass) {
        if (n->has_cordon && !needs_cordon(n))
            upgrade_set_cordon(pass, n, NULL);
        if (n->own_request[0] && !needs_request(pass, n) && batch++ < BATCH_MAX)
            withdraw_request(pass, n);
    }
}

void upgrade_drive_nodes(struct upgrade_pass *pass)
{
    int batch = 0;
    if (pass->stopped || upgrade_finished(pass->upgrade) || !json_get(pass->status, "startTime"))
        return;
    UPGRADE_EACH_NODE (n, pass) {
        const bool draining = n->phase == UPGRADE_DRAINING && n->recorded == UPGRADE_DRAINING;
        if (draining && !n->has_baseline)
            store_baseline(pass, n);
        else if (draining && !n->unschedulable && upgrade_cordons(pass))
            upgrade_set_cordon(pass, n, json_path_cstr(pass->upgrade, "metadata.name"));
        if (n->own_request[0] && !cstr_eq(n->own_request, pass->request))
            continue; /* that of an earlier Upgrade is withdrawn first */
        if (n->may_activate)
            request_release(pass, n, true);
        else if (!cstr_eq(n->spec_request, pass->request) &&
                 (n->phase == UPGRADE_STAGING || n->phase == UPGRADE_STAGED) && batch++ < BATCH_MAX)
            request_release(pass, n, false);
    }
}
