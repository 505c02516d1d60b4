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
static struct json *new_patch(struct arena *a, const char *revision, const char *annotation,
                              const char *value)
{
    struct json *patch = json_new(a, JSON_OBJECT), *meta = json_object_at(a, patch, "metadata");
    json_set_cstr(a, meta, "resourceVersion", revision);
    json_set(a, json_object_at(a, meta, "annotations"), annotation,
             value ? json_new_cstr(a, value) : json_new(a, JSON_NULL));
    return patch;
}

static void set_cordon(struct upgrade_pass *pass, const struct upgrade_node *n, bool cordon)
{
    struct arena *a = pass->arena;
    struct json *patch = new_patch(a, n->node_revision, UPGRADE_CORDON,
                                   cordon ? json_path_cstr(pass->upgrade, "metadata.name") : NULL);
    json_set_path(a, patch, "spec.unschedulable", json_new_bool(a, cordon));
    plan_patch(pass->plan, upgrade_text(pass, "/api/v1/nodes/%s", n->name), MERGE_PATCH, patch,
               pass->controller->nodes, PLAN_TOLERATE_NOT_FOUND);
    upgrade_event_if_failed(pass, cordon ? "cordon" : "uncordon", n->name);
}

static void patch_machine(struct upgrade_pass *pass, const struct upgrade_node *n,
                          const struct json *patch)
{
    plan_patch(pass->plan, upgrade_text(pass, UPGRADE_API "nodemachines/%s", n->name), MERGE_PATCH,
               patch, pass->controller->machines, PLAN_TOLERATE_NOT_FOUND);
    upgrade_event_if_failed(pass, "update NodeMachine", n->name);
}

static void withdraw_request(struct upgrade_pass *pass, const struct upgrade_node *n)
{
    struct arena *a = pass->arena;
    struct json *patch = new_patch(a, n->machine_revision, UPGRADE_REQUEST, NULL);
    if (cstr_eq(n->spec_request, n->own_request))
        json_set_path(a, patch, "spec.release", json_new(a, JSON_NULL));
    patch_machine(pass, n, patch);
}

static void request_release(struct upgrade_pass *pass, const struct upgrade_node *n, bool activate)
{
    const struct stored_format *format = &pass->controller->unit.ctl->format;
    const struct json *trial = json_get(pass->spec, "trialSeconds");
    const struct json *loss = json_get(pass->spec, "allowModuleLoss");
    struct arena *a = pass->arena;
    struct json *patch = new_patch(a, n->machine_revision, UPGRADE_REQUEST, pass->uid);
    struct json *release = json_object_at(a, json_object_at(a, patch, "spec"), "release");
    json_set_cstr(a, release, "request", pass->uid);
    json_set_cstr(a, release, "version", pass->version);
    json_set_cstr(a, release, "image", json_path_cstr(pass->spec, "image"));
    json_set_bool(a, release, "activate", activate);
    json_set(a, release, "trialSeconds", trial ? json_clone(a, trial) : json_new(a, JSON_NULL));
    json_set(a, release, "allowModuleLoss", loss ? json_clone(a, loss) : json_new(a, JSON_NULL));
    if (format->current)
        json_set_i64(a, release, "storedFormat", format->current(format->ctx));
    patch_machine(pass, n, patch);
}

static void store_baseline(struct upgrade_pass *pass, const struct upgrade_node *n)
{
    const struct upgrade_controller *c = pass->controller;
    const struct trial_change change = {
        .node = cache_get(c->nodes, "", n->name),
        .machine = cache_get(c->machines, "", n->name),
        .subject = "release",
        .request = pass->uid,
        .time = n->start_time,
    };
    struct json *patch = json_new(pass->arena, JSON_OBJECT);
    json_set_cstr(pass->arena, json_object_at(pass->arena, patch, "metadata"), "resourceVersion",
                  n->machine_revision);
    /* A configuration trial still needs its own. */
    const unsigned held = maintenance_find(&pass->maintenance, n->name)->causes.held;
    if (!(held & MAINTENANCE_CONFIGURATION) && cstr_eq(n->spec_request, pass->uid) &&
        trial_add_baseline(c->unit.ctl, pass->plan, &change, patch))
        patch_machine(pass, n, patch);
}

/* The request stays until the status has recorded its outcome, and no longer: a node that was given
 * up must not reboot, undrained, whenever it comes back. */
static bool needs_request(const struct upgrade_pass *pass, const struct upgrade_node *n)
{
    if (!cstr_eq(n->own_request, pass->uid))
        return false;
    return !pass->stopped || (n->activate && upgrade_phase_disruptive(n->recorded));
}

void upgrade_release_nodes(struct upgrade_pass *pass)
{
    int batch = 0;
    UPGRADE_EACH_NODE (n, pass) {
        /* Whoever has uncordoned a rebooting node has taken the cordon over. */
        bool taken_over = !n->unschedulable && n->phase != UPGRADE_DRAINING;
        if (n->has_cordon &&
            (!upgrade_phase_disruptive(n->phase) || taken_over || n->awaits_workloads))
            set_cordon(pass, n, false);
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
            set_cordon(pass, n, true);
        if (n->own_request[0] && !cstr_eq(n->own_request, pass->uid))
            continue; /* that of an earlier Upgrade is withdrawn first */
        if (n->may_activate)
            request_release(pass, n, true);
        else if (!cstr_eq(n->spec_request, pass->uid) &&
                 (n->phase == UPGRADE_STAGING || n->phase == UPGRADE_STAGED) && batch++ < BATCH_MAX)
            request_release(pass, n, false);
    }
}
