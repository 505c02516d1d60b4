/* ResourceSlices, as upstream's pkg/apis/resource. */
#include "controlplane/api/kinds/devices/device.h"
#include "controlplane/api/kinds/kinds.h"
#include "controlplane/api/kinds/node_selector_values.h"
#include "controlplane/api/kinds/storage/volume_source.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/names.h"

enum { DEVICES_MOST = 128, DEVICES_MARKED_MOST = 64, SETS_MOST = 8 };

static const struct kind_field fields[] = {
    {SELECTABLE("spec.nodeName")}, {SELECTABLE("spec.driver")}, {.selector = NULL}};

static void check_pool(struct field_errors *e, const struct field *f, const struct json *pool)
{
    int64_t slices = json_path_i64(pool, "resourceSliceCount", 0),
            generation = json_path_i64(pool, "generation", 0);
    device_pool_validate(e, FIELD(f, "name"), json_path_str(pool, "name"));
    if (slices <= 0)
        field_invalid_int(e, FIELD(f, "resourceSliceCount"), slices, "must be greater than zero");
    if (generation < 0)
        field_invalid_int(e, FIELD(f, "generation"), generation,
                          "must be greater than or equal to zero");
}

/* Counts a flag that may be left out or true. */
static void check_flag(struct field_errors *e, const struct field *f, const struct json *spec,
                       const char *name, const char *set[4], size_t *count)
{
    const struct json *flag = json_get(spec, name);
    if (json_absent(flag))
        return;
    if (json_bool(flag, false))
        set[(*count)++] = name;
    else
        field_invalid(e, FIELD(f, name), flag, "must be either unset or set to true");
}

static void check_place(struct field_errors *e, const struct field *f, const struct json *spec)
{
    const struct json *node = json_get(spec, "nodeName"), *selector = json_get(spec, "nodeSelector"),
                      *terms = json_get(selector, "nodeSelectorTerms");
    const char *set[4];
    size_t count = 0;
    if (!json_absent(node) && json_str(node).n) {
        set[count++] = "nodeName";
        field_check_name(e, FIELD(f, "nodeName"), json_str(node), names_dns1123_subdomain);
    } else if (!json_absent(node)) {
        field_invalid(e, FIELD(f, "nodeName"), node,
                      "must be either unset or set to a non-empty string");
    }
    if (!json_absent(selector)) {
        set[count++] = "nodeSelector";
        node_selector_validate(e, FIELD(f, "nodeSelector"), selector);
        if (json_count(terms) != 1)
            field_invalid(e, FIELD(FIELD(f, "nodeSelector"), "nodeSelectorTerms"), terms,
                          "must have exactly one node selector term");
    }
    check_flag(e, f, spec, "allNodes", set, &count);
    check_flag(e, f, spec, "perDeviceNodeSelection", set, &count);
    if (count == 0) {
        field_required(e, f,
                       "exactly one of `nodeName`, `nodeSelector`, `allNodes`, "
                       "`perDeviceNodeSelection` is required");
    } else if (count > 1) {
        char text[200] = "{";
        for (size_t i = 0; i < count; i++)
            str_shorten_append(text, sizeof text, "%s`%s`%s", i ? ", " : "",
                     set[i], i + 1 == count ? "}" : "");
        field_invalid_str(e, f, str_of(text),
                          "exactly one of `nodeName`, `nodeSelector`, `allNodes`, "
                          "`perDeviceNodeSelection` is required, but multiple fields are set");
    }
}

/* A device that stays as it is stored may break a newer rule. */
static void check_device(struct field_errors *e, const struct field *f, const struct json *device,
                         const void *write)
{
    const struct write *w = write;
    const struct json *spec = json_get(w->object, "spec"), *stored = json_first(json_path(w->old, "spec.devices"));
    while (stored && !str_eq(json_path_str(stored, "name"), json_path_str(device, "name")))
        stored = stored->next;
    if (!stored || !json_equal(stored, device) ||
        json_path_bool(spec, "perDeviceNodeSelection", false) != json_path_bool(w->old, "spec.perDeviceNodeSelection", false))
        device_validate(e, f, device, spec);
}

static void check_set(struct field_errors *e, const struct field *f, const struct json *set,
                      const void *ctx)
{
    struct str name = json_path_str(set, "name");
    (void)ctx;
    if (name.n)
        device_label_validate(e, FIELD(f, "name"), name);
    else
        field_required(e, FIELD(f, "name"), NULL);
    device_counters_validate(e, FIELD(f, "counters"), json_get(set, "counters"));
}

static void check_immutable(struct write *w, const struct field *f, const struct json *spec)
{
    static const char *const parts[] = {"pool.name", "driver", "nodeName"};
    const struct json *old = json_get(w->old, "spec");
    for (size_t i = 0; i < 3; i++)
        field_check_immutable(&w->errors, FIELD(f, parts[i]), json_path(spec, parts[i]),
                              json_path(old, parts[i]));
}

static void validate(struct write *w)
{
    struct field_errors *e = &w->errors;
    const struct field *f = FIELD(NULL, "spec");
    const struct json *spec = json_get(w->object, "spec"), *devices = json_get(spec, "devices"),
                      *counters = json_get(spec, "sharedCounters");
    bool marked = false;
    driver_name_validate(e, FIELD(f, "driver"), json_path_str(spec, "driver"));
    check_pool(e, FIELD(f, "pool"), json_get(spec, "pool"));
    if (!w->is_create)
        check_immutable(w, f, spec);
    check_place(e, f, spec);
    if (!json_absent(counters) && !json_absent(devices))
        field_invalid_str(e, f, STR(""), "only one of `sharedCounters` or `devices` is allowed");
    node_selector_values_validate(w, FIELD(f, "nodeSelector"), json_get(spec, "nodeSelector"));
    uint32_t i = 0;
    for (const struct json *d = json_first(devices); d; d = d->next, i++) {
        marked = marked || json_count(json_get(d, "taints")) ||
                 json_count(json_get(d, "consumesCounters"));
        if (json_path_bool(spec, "perDeviceNodeSelection", false))
            node_selector_values_validate(w, FIELD(FIELD_AT(FIELD(f, "devices"), i), "nodeSelector"),
                                          json_get(d, "nodeSelector"));
    }
    device_set(e, FIELD(f, "devices"), devices, marked ? DEVICES_MARKED_MOST : DEVICES_MOST, "name",
               check_device, w);
    device_set(e, FIELD(f, "sharedCounters"), counters, SETS_MOST, "name", check_set, NULL);
}

static void set_defaults(struct write *w)
{
    for (struct json *d = json_first(json_path(w->object, "spec.devices")); d; d = d->next)
        for (struct json *taint = json_first(json_get(d, "taints")); taint; taint = taint->next)
            set_missing(w->a, taint, "timeAdded", w->now);
}

const struct kind kind_resource_slice = {
    .group = "resource.k8s.io",
    .resource = "resourceslices",
    .flags = KIND_GENERATION | KIND_RETURN_DELETED,
    .fields = fields,
    .set_defaults = set_defaults,
    .validate = validate,
};
