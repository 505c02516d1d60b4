/* The kind KeyRotation. See machine.h. */
#include "controlplane/api/machine/machine.h"

static bool is_known_key(struct str name)
{
    return str_is(name, "Store") || str_is(name, "ServiceAccount") || str_is(name, "CA");
}

static void validate(struct write *w)
{
    const struct field *f = FIELD(NULL, "spec");
    const struct json *spec = json_get(w->object, "spec");
    for (const struct json *key = json_first(json_get(spec, "keys")); key; key = key->next)
        if (!is_known_key(json_str(key)))
            field_invalid_str(&w->errors, FIELD(f, "keys"), json_str(key),
                              "must be Store, ServiceAccount or CA");
}

static void validate_update(struct write *w)
{
    const struct field *f = FIELD(NULL, "spec");
    field_check_immutable(&w->errors, FIELD(f, "keys"), json_path(w->object, "spec.keys"),
                          json_path(w->old, "spec.keys"));
    if (json_path_bool(w->old, "spec.revokePrevious", false) &&
        !json_path_bool(w->object, "spec.revokePrevious", false))
        field_forbidden(&w->errors, FIELD(f, "revokePrevious"),
                        "cannot be unset; delete the KeyRotation to cancel a pending revocation");
}

const struct kind kind_key_rotation = {
    .group = MACHINE_GROUP,
    .resource = "keyrotations",
    .flags = KIND_STATUS | KIND_GENERATION,
    .validate = validate,
    .validate_update = validate_update,
};
