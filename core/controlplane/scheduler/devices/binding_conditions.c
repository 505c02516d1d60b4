/* See binding_conditions.h. */
#include "controlplane/scheduler/devices/binding_conditions.h"

#include "controlplane/scheduler/devices/inventory.h"
#include "lib/codec/condition.h"
#include "lib/codec/time.h"

enum { DEFAULT_TIMEOUT_MS = 10 * 60 * 1000 };

/* The timeout counts from the allocation. */
static int64_t time_left_ms(const struct sched_part *p, const struct json *claim)
{
    int64_t now_us = inventory_now_us(p->self), timeout_ms = DEFAULT_TIMEOUT_MS, ns, since_us;
    if (duration_parse(json_path_str(p->args, "bindingTimeout"), &ns, NULL) == 0)
        timeout_ms = ns / 1000000;
    if (time_parse(json_path_str(claim, "status.allocation.allocationTimestamp"), &since_us, NULL) <
            0 ||
        since_us > now_us)
        return timeout_ms;
    return timeout_ms - (now_us - since_us) / 1000;
}

static const struct json *true_condition(const struct json *device_status, const struct json *type)
{
    const struct json *c =
        condition_list_find(json_get(device_status, "conditions"), json_cstr(type));
    return str_is(json_path_str(c, "status"), "True") ? c : NULL;
}

int binding_conditions_wait_ms(const struct sched_part *p, const struct json *claim,
                               struct err *err)
{
    const char *name = json_path_cstr(claim, "metadata.name"), *missing = NULL;
    for (const struct json *r = devices_first_result(claim); r; r = r->next) {
        const struct json *status = device_find(json_path(claim, "status.devices"), r), *type;
        for (type = json_first(json_get(r, "bindingFailureConditions")); type; type = type->next) {
            const struct json *c = true_condition(status, type);
            if (c)
                return err_set(err, E_UNAVAILABLE,
                               "device binding failed: claim=%s, reason=%s, message=\"%s\"", name,
                               json_path_cstr(c, "reason"), json_path_cstr(c, "message"));
        }
        for (type = json_first(json_get(r, "bindingConditions")); type; type = type->next)
            if (!true_condition(status, type))
                missing = json_cstr(type);
    }
    if (!missing)
        return 0;
    int64_t left_ms = time_left_ms(p, claim);
    return left_ms > 0
               ? (int)left_ms
               : err_set(
                     err, E_TIMEOUT,
                     "device binding timeout: claim=%s, its driver has not set the condition %s",
                     name, missing);
}
