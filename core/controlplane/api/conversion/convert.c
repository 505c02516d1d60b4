/*
 * Resources that exist in two versions and are stored once: Events of the core group and of
 * events.k8s.io (stored as core), HorizontalPodAutoscalers v1 and v2 (stored as v2).
 */
#include "controlplane/api/crd/crd.h"
#include "controlplane/api/conversion/convert_autoscaler.h"
#include "controlplane/api/object.h"

struct rename {
    struct str stored, own;
};

/* core/v1 on the left, events.k8s.io/v1 on the right (pkg/apis/events/v1/conversion.go). */
static const struct rename event_names[] = {
    {STR("involvedObject"), STR("regarding")},
    {STR("message"), STR("note")},
    {STR("source"), STR("deprecatedSource")},
    {STR("firstTimestamp"), STR("deprecatedFirstTimestamp")},
    {STR("lastTimestamp"), STR("deprecatedLastTimestamp")},
    {STR("count"), STR("deprecatedCount")},
    {STR("reportingComponent"), STR("reportingController")},
};

static bool is_new_event(const struct schema_resource *res)
{
    return cstr_eq(schema_resource_group(res), "events.k8s.io");
}

static bool is_old_autoscaler(const struct schema_resource *res)
{
    return cstr_eq(schema_resource_plural(res), "horizontalpodautoscalers") &&
           cstr_eq(schema_resource_version(res), "v1");
}

bool object_converted(const struct schema_resource *res)
{
    return is_new_event(res) || is_old_autoscaler(res) || crd_of(res);
}

struct str convert_field(struct arena *a, const struct schema_resource *res, struct str field)
{
    if (!is_new_event(res))
        return field;
    if (str_is(field, "reportingController"))
        return STR("reportingComponent");
    struct str part = STR("regarding.");
    if (!str_starts(field, part))
        return field;
    return str_of(arena_printf(a, "involvedObject." STR_FMT, (int)(field.n - part.n), field.p + part.n));
}

static void rename_members(struct json *object, bool to_stored)
{
    for (struct json *m = json_first(object); m; m = m->next)
        for (size_t i = 0; i < sizeof event_names / sizeof event_names[0]; i++) {
            const struct rename *n = &event_names[i];
            if (str_eq(m->key, to_stored ? n->own : n->stored)) {
                m->key = to_stored ? n->stored : n->own;
                break;
            }
        }
}

int convert_to_stored(struct arena *a, const struct schema_resource *res, struct json *object)
{
    if (is_new_event(res)) { /* only the core group has these when they are empty */
        rename_members(object, true);
        json_set_str(a, object, "reportingComponent", json_path_str(object, "reportingComponent"));
        json_set_str(a, object, "reportingInstance", json_path_str(object, "reportingInstance"));
        if (!json_path_i64(object, "series.count", 0))
            json_remove(json_get(object, "series"), "count");
    }
    return is_old_autoscaler(res) ? autoscaler_to_v2(a, object) : 0;
}

static void remove_if_empty(struct json *object, const char *name)
{
    if (!json_path_str(object, name).n)
        json_remove(object, name);
}

int convert_from_stored(struct arena *a, const struct schema_resource *res, struct json *object)
{
    if (is_new_event(res)) {
        rename_members(object, false);
        remove_if_empty(object, "reportingController");
        remove_if_empty(object, "reportingInstance");
        if (json_is(json_get(object, "series"), JSON_OBJECT))
            json_set_i64(a, json_get(object, "series"), "count", json_path_i64(object, "series.count", 0));
    }
    return is_old_autoscaler(res) ? autoscaler_to_v1(a, object) : 0;
}
