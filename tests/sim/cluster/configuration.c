/* See configuration.h. */
#include "tests/sim/cluster/configuration.h"

#include <stdlib.h>

#include "lib/codec/condition.h"
#include "lib/codec/json_format.h"
#include "tests/sim/cluster/owner.h"

#define CONFIGURATIONS MACHINE_API "/nodeconfigurations"

static int max_pods; /* 0: the default */

static const char *apply(const char *name, const char *config)
{
    return owner_apply(sim_text(CONFIGURATIONS "/%s", name),
                       sim_text("apiVersion: " MACHINE_VERSION "\nkind: NodeConfiguration\n"
                                "metadata: {name: %s}\nspec: {trialSeconds: 60, config: {%s}}",
                                name, config));
}

/* A fault or another operation can fail a trial, and the owner then retries it. */
static const char *is_applied(const struct json *c)
{
    const char *phase = json_path_cstr(c, "status.phase");
    const struct json *observed = json_get(condition_find(c, "Applied"), "observedGeneration");
    if (condition_is_true(c, "Applied") &&
        json_equal(observed, json_path(c, "metadata.generation")))
        return NULL;
    if (cstr_eq(phase, "Failed"))
        owner_patch(sim_text(CONFIGURATIONS "/%s", name_of(c)),
                    json_format_arena(
                        &sim.arena,
                        "{\"metadata\":{\"annotations\":{\"machine.keelson.dev/retry\":\"%s\"}}}",
                        owner_new_name("retry")));
    return sim_text("the NodeConfiguration %s is %s: %s", name_of(c), phase,
                    json_path_cstr(c, "status.message"));
}

static const char *all_are_applied(void)
{
    const struct json *all;
    const char *reason = owner_list(CONFIGURATIONS, &all);
    JSON_EACH (c, all)
        reason = is_applied(c) ?: reason;
    return reason;
}

const char *configuration_apply(const char *name, const char *config)
{
    return apply(name, config) ?: all_are_applied();
}

void configuration_change(void)
{
    max_pods = 120 + (int)sim_below(100);
    const char *config =
        sim_text("pods: {max_pods: %d}, store: {quota: %dMi}", max_pods, 400 + max_pods);
    UNTIL(configuration_apply("limits", config));
}

void configuration_disable_part(void)
{
    static const char *const parts[] = {"dns",     "service-proxy",  "scheduler",  "local-storage",
                                        "ingress", "network-policy", "controllers"};
    const char *config = sim_text("disable: [%s]", DRAW(parts));
    sim_trace("%s", config);
    UNTIL(apply("parts", config));
    task_sleep((int64_t)sim_below(60 * SECOND));
    UNTIL(configuration_apply("parts", "disable: []"));
}

void configuration_add_manifest(void)
{
    const struct json *object;
    const char *name = owner_new_name("site");
    const char *config =
        sim_text("manifests: [{name: %s, content: \"{apiVersion: v1, kind: ConfigMap, "
                 "metadata: {name: %s, namespace: default}}\"}]",
                 name, name);
    UNTIL(configuration_apply("manifests", config));
    UNTIL(owner_get(sim_text(CORE_API "/configmaps/%s", name), &object));
}

const char *configuration_converged(void)
{
    const struct json *nodes = NULL, *object;
    const char *reason = all_are_applied() ?: owner_list("/api/v1/nodes", &nodes);
    JSON_EACH (node, nodes)
        if (max_pods && atoi(json_path_cstr(node, "status.capacity.pods")) != max_pods)
            reason = sim_text("the configuration is Applied, but not on %s", name_of(node));
    reason = reason ?: owner_get("/apis/storage.k8s.io/v1/storageclasses/local", &object);
    return reason ?: owner_get("/api/v1/namespaces/kube-system/services/kube-dns", &object);
}
