/*
 * Drains a node that reboots for the kernel arguments of a NodeConfiguration, as an Upgrade with
 * the default spec would. kube/machine_api/machine_configuration.h has the protocol. The request
 * holds the maintenance lock and has the baseline; its expiry is the drain's time limit.
 */
#include "controlplane/controllers/upgrade/upgrade_int.h"

/* NULL once the node may reboot. The cluster can have changed since the request. */
static const char *drain(struct upgrade_pass *pass, const struct upgrade_node *n)
{
    const struct maintenance_request request = {n->name, MAINTENANCE_CONFIGURATION, true};
    const char *why = maintenance_check_volumes(&pass->maintenance, request);
    if (why)
        return why;
    if (!n->unschedulable && upgrade_cordons(pass))
        upgrade_set_cordon(pass, n, UPGRADE_CORDON_CONFIGURATION);
    why = upgrade_drain(pass, n);
    return why ? why : maintenance_check(&pass->maintenance, request);
}

static void advance(struct upgrade_pass pass, const struct upgrade_node *n)
{
    const struct upgrade_controller *c = pass.controller;
    struct arena *a = pass.arena;
    pass.upgrade = object_json(cache_get(c->nodes, "", n->name), a); /* it gets the events */
    pass.spec = NULL;
    pass.maintenance = ctl_maintenance_load(&c->maintenance, c->upgrades, pass.plan);
    const char *why = drain(&pass, n);
    const struct json *machine = object_json(cache_get(c->machines, "", n->name), a);
    if (a->failed ||
        (why && str_is(json_path_str(machine, "spec.configuration.drainMessage"), why)))
        return;
    struct json *patch = json_new(a, JSON_OBJECT);
    struct json *request = json_object_at(a, json_object_at(a, patch, "spec"), "configuration");
    json_set_cstr(a, request, "drain", why ? "Required" : "Done");
    json_set(a, request, "drainMessage", why ? json_new_cstr(a, why) : json_new(a, JSON_NULL));
    upgrade_patch_machine(&pass, n, patch);
}

bool upgrade_drain_for_configuration(const struct upgrade_pass *pass)
{
    bool found = false;
    UPGRADE_EACH_NODE (n, pass) {
        if (n->awaits_drain)
            advance(*pass, n);
        found |= n->awaits_drain;
    }
    return found;
}
