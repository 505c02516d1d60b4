/* DeviceTaintRules, as upstream's pkg/apis/resource. */
#include "controlplane/api/kinds/devices/device.h"
#include "controlplane/api/kinds/kinds.h"
#include "lib/codec/names.h"

enum { CONDITIONS_MOST = 8 };

/* A taint without a time gets that of now, also when its effect changes. */
static void set_time(struct write *w)
{
    struct json *taint = json_path(w->object, "spec.taint");
    const struct json *was = json_path(w->old, "spec.taint");
    if (!taint)
        return;
    if (was && json_equal(json_get(taint, "timeAdded"), json_get(was, "timeAdded")) &&
        !str_eq(json_path_str(taint, "effect"), json_path_str(was, "effect")))
        json_remove(taint, "timeAdded");
    set_missing(w->a, taint, "timeAdded", w->now);
}

static void validate(struct write *w)
{
    const struct field *spec = FIELD(NULL, "spec"), *f = FIELD(spec, "deviceSelector");
    const struct json *selector = json_path(w->object, "spec.deviceSelector");
    struct str driver = json_path_str(selector, "driver"), pool = json_path_str(selector, "pool"),
               device = json_path_str(selector, "device");
    if (!json_absent(json_get(selector, "driver")))
        field_check_name(&w->errors, FIELD(f, "driver"), driver, names_dns1123_subdomain);
    if (!json_absent(json_get(selector, "pool")))
        device_pool_validate(&w->errors, FIELD(f, "pool"), pool);
    if (!json_absent(json_get(selector, "device")))
        device_label_validate(&w->errors, FIELD(f, "device"), device);
    device_taint_validate(&w->errors, FIELD(spec, "taint"), json_path(w->object, "spec.taint"));
    if (cstr_eq(w->subresource, "status"))
        conditions_validate(&w->errors, FIELD(FIELD(NULL, "status"), "conditions"),
                            json_path(w->object, "status.conditions"), CONDITIONS_MOST);
}

const struct kind kind_device_taint_rule = {
    .group = "resource.k8s.io",
    .resource = "devicetaintrules",
    .flags = KIND_STATUS | KIND_GENERATION | KIND_RETURN_DELETED,
    .prepare_create = set_time,
    .prepare_update = set_time,
    .validate = validate,
};
