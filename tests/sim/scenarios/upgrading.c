/* See upgrading.h. */
#include "tests/sim/scenarios/upgrading.h"

#include "lib/codec/json_format.h"
#include "tests/sim/cluster/maintenance.h"
#include "tests/sim/cluster/nodes.h"

void upgrading_begin(int workers)
{
    while ((int)(machines_count(false) - machines_count(true)) < workers)
        nodes_add(false);
    WITHIN(30, machines_converged());
    maintenance_observe();
}

const char *upgrading_path(const char *name)
{
    return sim_text(MACHINE_API "/upgrades/%s", name);
}

void upgrading_create(const char *name, const char *version, const char *spec)
{
    EXPECT(owner_apply(upgrading_path(name),
                       sim_text("apiVersion: " MACHINE_VERSION "\nkind: Upgrade\n"
                                "metadata: {name: %s}\nspec: {version: %s, %s}",
                                name, version, spec)));
}

void upgrading_change(const char *name, const char *spec)
{
    EXPECT(owner_patch(upgrading_path(name), json_format_arena(&sim.arena, "{\"spec\":%s}", spec)));
}

static const char *has_nodes(const struct json *upgrade, const char *pattern)
{
    const char *phases = "";
    JSON_EACH (entry, json_path(upgrade, "status.nodes"))
        phases = sim_text("%s%s%s=%s", phases, phases[0] ? " " : "", json_path_cstr(entry, "name"),
                          json_path_cstr(entry, "phase"));
    const char *reason = matches(phases, pattern);
    return unless(!reason, "%s: %s", reason, json_path_cstr(upgrade, "status.message"));
}

const char *upgrading_nodes(const char *name, const char *phases)
{
    return has_nodes(fetch(upgrading_path(name)), phases);
}

const char *upgrading_is(const char *name, const char *phase, const char *message,
                         const char *nodes)
{
    const struct json *u = fetch(upgrading_path(name));
    const char *found = json_path_cstr(u, "status.phase");
    const char *text = json_path_cstr(u, "status.message");
    if (!json_equal(json_path(u, "status.observedGeneration"), json_path(u, "metadata.generation")))
        return sim_text("the status of %s is of another generation", name);
    if (!cstr_eq(found, phase))
        return sim_text("%s is %s: %s", name, found, text);
    return matches(text, message) ?: has_nodes(u, nodes);
}

void upgrading_hold(const struct machine *m, bool on)
{
    slots_set_flaw(m, NEW_RELEASE, on ? RELEASE_NO_CONTAINERS : RELEASE_SOUND);
}

const char *upgrading_cordoned(const char *nodes)
{
    const char *found = "";
    JSON_EACH (node, json_get(fetch("/api/v1/nodes"), "items"))
        if (json_path_bool(node, "spec.unschedulable", false))
            found = sim_text("%s%s%s", found, found[0] ? " " : "", name_of(node));
    return unless(cstr_eq(found, nodes), "\"%s\" are cordoned instead of \"%s\"", found, nodes);
}

const char *upgrading_left_no_request(void)
{
    JSON_EACH (machine, json_get(fetch(MACHINE_API "/nodemachines"), "items"))
        if (json_path(machine, "spec.release"))
            return sim_text("%s has a request for a release", name_of(machine));
    return NULL;
}

/* The garbage collector leaves a pod alone whose owner is of a group that is not served. */
void upgrading_start_pod(const char *name, const struct machine *m, const char *owner,
                         const char *container, const char *spec)
{
    const char *reference =
        owner
            ? sim_text("{apiVersion: a.test/v1, kind: %s, name: it, uid: \"1\", controller: true}",
                       owner)
            : "";
    EXPECT(owner_apply(
        pod_path(name),
        sim_text("apiVersion: v1\nkind: Pod\n"
                 "metadata: {name: %s, labels: {app: %.*s}, ownerReferences: [%s]}\n"
                 "spec: {nodeName: %s, containers: [{name: main, image: \"app:1\", %s}], %s}",
                 name, (int)strcspn(name, "0123456789"), name, reference, m->name, container,
                 spec)));
    WITHIN(NODE_S, equals(condition(pod_path(name), "Ready"), "True"));
}

void upgrading_start_fragile(void)
{
    EXPECT(owner_patch(machine_node_path(WORKER2), "{\"spec\":{\"unschedulable\":true}}"));
    deployment_start(FRAGILE_POD, 1, "",
                     "affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: "
                     "{nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, "
                     "operator: In, values: [node4, node5]}]}]}}}");
    EXPECT(owner_patch(machine_node_path(WORKER2), "{\"spec\":{\"unschedulable\":false}}"));
    EXPECT(owner_apply(upgrading_budget_path(FRAGILE_POD),
                       "apiVersion: policy/v1\nkind: PodDisruptionBudget\n"
                       "metadata: {name: keep-" FRAGILE_POD "}\n"
                       "spec: {maxUnavailable: 1, selector: {matchLabels: {app: " FRAGILE_POD
                       "}}}"));
    EXPECT(upgrading_fragile_is_on(WORKER));
}

const char *upgrading_fragile_is_on(const struct machine *m)
{
    const struct json *pods =
        json_get(fetch(CORE_API "/pods?labelSelector=app%3D" FRAGILE_POD), "items");
    return equals_number(json_count(pods), 1)
               ?: equals(json_path_cstr(json_first(pods), "spec.nodeName"), m->name)
               ?: deployment_has_ready(FRAGILE_POD, 1);
}

const char *upgrading_budget_path(const char *app)
{
    return sim_text("/apis/policy/v1/namespaces/default/poddisruptionbudgets/keep-%s", app);
}

void upgrading_protect(const char *app, int min_available, int healthy)
{
    const char *path = upgrading_budget_path(app);
    EXPECT(
        owner_apply(path, sim_text("apiVersion: policy/v1\nkind: PodDisruptionBudget\n"
                                   "metadata: {name: keep-%s}\n"
                                   "spec: {minAvailable: %d, selector: {matchLabels: {app: %s}}}",
                                   app, min_available, app)));
    WITHIN(30, equals_number(json_path_i64(fetch(path), "status.currentHealthy", -1), healthy));
}
