/* See machine_configuration.h. */
#include "kube/machine_api/machine_configuration.h"

#include "kube/machine_api/trial.h"

const char *node_configuration_outcome(const struct json *machine)
{
    struct str request = json_path_str(machine, "spec.configuration.request");
    const char *phase = json_path_cstr(machine, "status.configuration.phase");
    bool ended = request.n && phase[0] && !cstr_eq(phase, "Applying") && !cstr_eq(phase, "Trial") &&
                 str_eq(request, json_path_str(machine, "status.configuration.request"));
    return ended ? phase : NULL;
}

bool node_configuration_in_progress(const struct json *machine)
{
    return json_path_str(machine, "spec.configuration.request").n &&
           !json_path_bool(machine, "spec.configuration.expired", false) &&
           !node_configuration_outcome(machine);
}

bool node_configuration_is_rebooting(const struct json *status)
{
    return trial_reason_of(status) == TRIAL_REASON_REBOOTING;
}

bool node_configuration_awaits_drain(const struct json *machine)
{
    const struct json *spec = json_path(machine, "spec.configuration");
    const struct json *status = json_path(machine, "status.configuration");
    return str_is(json_path_str(spec, "drain"), "Required") &&
           node_configuration_in_progress(machine) &&
           str_eq(json_path_str(status, "request"), json_path_str(spec, "request")) &&
           trial_reason_of(status) == TRIAL_REASON_DRAINING;
}

bool node_configuration_has_confirmation(const struct json *machine)
{
    const struct str request = json_path_str(machine, "spec.configuration.request");
    return request.n && str_eq(request, json_path_str(machine, "spec.configuration.confirmed"));
}

bool node_configuration_awaits_confirmation(const struct json *machine)
{
    const struct json *status = json_path(machine, "status.configuration");
    return json_count(json_get(status, "confirmFrom")) && node_configuration_in_progress(machine) &&
           str_eq(json_path_str(status, "request"),
                  json_path_str(machine, "spec.configuration.request")) &&
           !node_configuration_has_confirmation(machine);
}
