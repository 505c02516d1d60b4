/* See machine_power.h. */
#include "kube/machine_api/machine_power.h"

#include "lib/codec/time.h"

int64_t machine_power_ttl_ms(const struct json *request)
{
    return str_is(json_path_str(request, "action"), "Shutdown") ? POWER_SHUTDOWN_TTL_MS
                                                                : POWER_REQUEST_TTL_MS;
}

int64_t machine_power_deadline_s(const struct json *request)
{
    const int64_t seconds = json_path_i64(request, "deadlineSeconds", 0);
    return seconds > 0 && seconds <= POWER_DEADLINE_MAX_S ? seconds : 0;
}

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
    const int64_t age_ms = now_ms - time_text_ms(json_path_str(request, "time"), 0);
    return age_ms > machine_power_ttl_ms(request) ? "Expired" : "Pending";
}

bool machine_power_is_active(const struct json *machine, int64_t now_ms)
{
    const char *phase = machine_power_phase(machine, now_ms);
    return cstr_eq(phase, "Pending") || cstr_eq(phase, "InProgress") || cstr_eq(phase, "Leaving");
}

bool machine_power_is_suspended(const struct json *machine, int64_t now_ms)
{
    return machine_power_deadline_s(json_path(machine, "spec.power")) &&
           machine_power_is_active(machine, now_ms);
}
