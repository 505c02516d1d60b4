/* The default FlowSchemas and PriorityLevelConfigurations. flow/defaults.h has the rules. */
#include "controlplane/api/default_objects.h"
#include "controlplane/api/flow/defaults.h"
#include "controlplane/api/object.h"
#include "controlplane/api/server.h"

#define GROUP   "flowcontrol.apiserver.k8s.io"
#define SCHEMAS "flowschemas"
#define LEVELS  "prioritylevelconfigurations"
#define MANAGER "api-priority-and-fairness-config-producer-v1"

/* The annotation as Go parses a boolean; -1 if it is none. */
static int autoupdate(const struct json *object)
{
    static const char *const values[2][6] = {{"0", "f", "F", "FALSE", "false", "False"},
                                             {"1", "t", "T", "TRUE", "true", "True"}};
    const struct json *text = json_get(json_path(object, "metadata.annotations"), FLOW_AUTOUPDATE);
    for (int v = 0; v < 2; v++)
        for (size_t i = 0; i < 6; i++)
            if (str_is(json_str(text), values[v][i]))
                return v;
    return -1;
}

static void set_autoupdate(struct arena *a, struct json *object, bool on)
{
    json_set_cstr(a, json_object_at(a, json_get(object, "metadata"), "annotations"),
                  FLOW_AUTOUPDATE, on ? "true" : "false");
}

static bool same_spec(const struct json *stored, const struct json *wanted)
{
    /* The administrator decides what the exempt level lends. */
    if (str_is(json_path_str(wanted, "type"), "Exempt"))
        return !json_absent(json_get(stored, "exempt")) &&
               str_is(json_path_str(stored, "type"), "Exempt");
    return json_equal(stored, wanted);
}

static int update(struct arena *a, struct json *stored, const struct json *wanted, bool managed)
{
    const struct json *spec = json_get(wanted, "spec");
    const bool differs = managed && !same_spec(json_get(stored, "spec"), spec);
    if (differs)
        json_set(a, stored, "spec", json_clone(a, spec));
    if (autoupdate(stored) == managed)
        return differs;
    set_autoupdate(a, stored, managed);
    return 1;
}

static int update_mandatory(struct arena *a, struct json *stored, const struct json *wanted)
{
    return update(a, stored, wanted, true);
}

static int update_suggested(struct arena *a, struct json *stored, const struct json *wanted)
{
    const int annotation = autoupdate(stored);
    const bool unedited = json_path_i64(stored, "metadata.generation", 0) == 1;
    return update(a, stored, wanted, annotation < 0 ? unedited : annotation);
}

static void add(struct defaults *d, const char *resource, const char *name, struct json *spec,
                bool mandatory)
{
    struct arena *a = d->arena;
    struct json *object = json_new(a, JSON_OBJECT);
    json_set_path(a, object, "metadata.name", json_new_cstr(a, name));
    set_autoupdate(a, object, true);
    json_set(a, object, "spec", spec);
    defaults_add(d, &(struct default_object){GROUP, resource, "", name, object,
                                             mandatory ? update_mandatory : update_suggested,
                                             DEFAULT_ENFORCE, .manager = MANAGER});
}

/* One that another release suggested, and that nobody has taken over. */
static bool add_if_obsolete(void *ctx, struct store_value *v)
{
    struct defaults *d = ctx;
    const bool is_schema = str_starts(store_value_key(v), STR("/" GROUP "/" SCHEMAS "/"));
    CLEANUP_ARENA struct arena a;
    struct json *object;
    struct str ns, name;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    object_key_split(store_value_key(v), false, &ns, &name);
    if (is_schema ? flow_schema_find(name) != NULL : flow_level_find(name) != NULL)
        return true;
    if (str_find(store_value_bytes(v), STR(FLOW_AUTOUPDATE)) >= 0 &&
        object_metadata(&a, store_value_bytes(v), v->mod_revision, &object) == 0 &&
        autoupdate(object) == 1)
        defaults_add(d, &(struct default_object){GROUP, is_schema ? SCHEMAS : LEVELS, "",
                                                 arena_strndup(d->arena, name.p, name.n),
                                                 .upkeep = DEFAULT_ENFORCE});
    return true;
}

void defaults_add_flow_control(struct defaults *d)
{
    struct store_snapshot *snap;
    for (const struct flow_level *l = flow_levels; l->name; l++)
        add(d, LEVELS, l->name, flow_level_spec(d->arena, l), l->mandatory);
    for (const struct flow_schema *s = flow_schemas; s->name; s++)
        add(d, SCHEMAS, s->name, flow_schema_spec(d->arena, s), s->mandatory);
    if (store_snapshot_take(d->api->store, &snap) < 0) {
        d->arena->failed = true;
        return;
    }
    store_snapshot_range(snap, STR("/" GROUP "/" SCHEMAS "/"), STR("/" GROUP "/" SCHEMAS "0"),
                         add_if_obsolete, d);
    store_snapshot_range(snap, STR("/" GROUP "/" LEVELS "/"), STR("/" GROUP "/" LEVELS "0"),
                         add_if_obsolete, d);
    store_snapshot_release(snap);
}
