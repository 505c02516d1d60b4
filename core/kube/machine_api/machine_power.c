/* See machine_power.h. */
#include "kube/machine_api/machine_power.h"

#include "lib/codec/time.h"

const char *machine_power_reported_phase(const struct json *machine)
{
    struct str request = json_path_str(machine, "spec.power.request");
    return request.n && str_eq(request, json_path_str(machine, "status.power.request"))
               ? json_path_cstr(machine, "status.power.phase")
               : "";
}

const char *machine_power_phase(const struct json *machine, int64_t now_ms)
{
    const struct json *request = json_path(machine, "spec.power");
    const char *phase = machine_power_reported_phase(machine);
    if (!request || phase[0])
        return phase;
    bool late = now_ms - time_text_ms(json_path_str(request, "time"), 0) > POWER_REQUEST_TTL_MS;
    return late ? "Expired" : "Pending";
}

bool machine_power_is_active(const struct json *machine, int64_t now_ms)
{
    const char *phase = machine_power_phase(machine, now_ms);
    return cstr_eq(phase, "Pending") || cstr_eq(phase, "InProgress") || cstr_eq(phase, "Leaving");
}
