/* See rollout.h. */
#include "tests/sim/scenarios/rollout.h"

const char *rollout_path(const char *name)
{
    return sim_text(MACHINE_API "/nodeconfigurations/%s", name);
}

void rollout_apply(const char *name, const char *spec)
{
    EXPECT(owner_apply(rollout_path(name),
                       sim_text("apiVersion: " MACHINE_VERSION "\nkind: NodeConfiguration\n"
                                "metadata: {name: %s}\nspec: {%s}",
                                name, spec)));
}

void rollout_delete(const char *name)
{
    EXPECT(owner_delete(rollout_path(name)));
    WITHIN(90, owner_is_gone(rollout_path(name)));
}

const char *rollout_is(const char *name, const char *phase, const char *pattern)
{
    const struct json *c = fetch(rollout_path(name));
    const char *found = json_path_cstr(c, "status.phase");
    const char *message = json_path_cstr(c, "status.message");
    if (!json_equal(json_path(c, "status.observedGeneration"), json_path(c, "metadata.generation")))
        return sim_text("the status of %s is of another generation", name);
    return unless(cstr_eq(found, phase), "%s is %s: %s", name, found, message)
               ?: matches(message, pattern);
}

int64_t rollout_begin_trial(const struct machine *m, const char *name, const char *spec)
{
    rollout_apply(name, spec);
    return log_await(m, TRIAL_BEGINS, 20);
}

void rollout_await_deadline(const struct machine *m, int64_t began_ns)
{
    log_await(m, TRIAL_FAILS, TRIAL_S + 1);
    EXPECT(has_taken(began_ns, TRIAL_S - 1, TRIAL_S + 1));
}

void rollout_expect_expiry(const struct machine *m, int64_t began_ns, const char *name,
                           const char *pattern)
{
    rollout_await_deadline(m, began_ns);
    WITHIN(20, rollout_is(name, "Failed",
                          sim_text("^%s reverted the change: not confirmed within %d s: %s",
                                   m->name, TRIAL_S, pattern)));
}

const char *node_machine_path(const struct machine *m)
{
    return sim_text(MACHINE_API "/nodemachines/%s", m->name);
}

const char *rollout_field(const struct machine *m, const char *name)
{
    return field(node_machine_path(m), sim_text("status.configuration.%s", name));
}

const char *rollout_effective(const struct machine *m, const char *key)
{
    JSON_EACH (entry, json_path(fetch(node_machine_path(m)), "status.configuration.effective"))
        if (cstr_eq(json_path_cstr(entry, "key"), key))
            return sim_text("%s %s", json_path_cstr(entry, "value"),
                            json_path_cstr(entry, "source"));
    return "";
}
