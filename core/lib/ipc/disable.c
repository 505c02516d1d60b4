/* See disable.h. */
#include "lib/ipc/disable.h"

#define PART_NAME(part)             part,
#define CONTROLLER_NAME(controller) controller DISABLE_SUFFIX,

const char *const disable_names[] = {DISABLE_PARTS(PART_NAME) DISABLE_CONTROLLERS(CONTROLLER_NAME)
                                         NULL};

static const struct {
    const char *controller, *part;
} of_parts[] = {
    {"address-group", PART_NETWORK_POLICY},
    {"dns-endpoints", PART_DNS},
    {"ingress", PART_INGRESS},
    {"load-balancer", PART_LOAD_BALANCERS},
    {"local-volumes", PART_LOCAL_STORAGE},
};

/* Without these, a change of `disable` could not be undone through the API. */
static const char *const of_machines[] = {
    "configuration",     "machine-reset", "members", "node-rename",
    "revocation-notice", "trial",         "upgrade",
};

static bool has_name(const struct json *disabled, struct str name, struct str suffix)
{
    for (const struct json *j = json_first(disabled); j; j = j->next) {
        const struct str text = json_str(j);
        if (text.n == name.n + suffix.n && str_starts(text, name) && str_ends(text, suffix))
            return true;
    }
    return false;
}

bool disable_has(const struct json *disabled, const char *part)
{
    return has_name(disabled, str_of(part), STR(""));
}

bool disable_has_controller(const struct json *disabled, const char *controller)
{
    for (size_t i = 0; i < sizeof of_machines / sizeof of_machines[0]; i++)
        if (cstr_eq(controller, of_machines[i]))
            return false;
    for (size_t i = 0; i < sizeof of_parts / sizeof of_parts[0]; i++)
        if (cstr_eq(controller, of_parts[i].controller) && disable_has(disabled, of_parts[i].part))
            return true;
    return disable_has(disabled, PART_CONTROLLERS) ||
           has_name(disabled, str_of(controller), STR(DISABLE_SUFFIX));
}
