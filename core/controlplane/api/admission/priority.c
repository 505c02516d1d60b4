/* Priority: the number behind a pod's priorityClassName, or that of the default class, or 0. */
#include "controlplane/api/local.h"
#include "controlplane/api/object.h"
#include "controlplane/api/old_workloads.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/api/write.h"

struct find {
    struct arena *a;
    const struct json *found; /* the default class of the highest value */
};

static bool look(void *ctx, struct store_value *v)
{
    struct find *f = ctx;
    struct json *o;
    if (str_find(store_value_bytes(v), STR("\"globalDefault\":true")) >= 0 &&
        json_parse(f->a, store_value_bytes(v), NULL, &o, NULL) == 0 &&
        json_path_bool(o, "globalDefault", false) &&
        (!f->found || json_path_i64(o, "value", 0) > json_path_i64(f->found, "value", 0)))
        f->found = o;
    return true;
}

static const struct json *find_default(struct write *w)
{
    struct find f = {w->a, NULL};
    struct store_snapshot *snap;
    if (store_snapshot_take(w->api->store, &snap) < 0)
        return NULL;
    store_snapshot_range(snap, STR("/scheduling.k8s.io/priorityclasses/"),
                         STR("/scheduling.k8s.io/priorityclasses0"), look, &f);
    store_snapshot_release(snap);
    return f.found;
}

static int admit_class(struct write *w)
{
    if (!json_path_bool(w->object, "globalDefault", false) || json_path_bool(w->old, "globalDefault", false))
        return 0;
    const struct str other = json_path_str(find_default(w), "metadata.name");
    if (!other.n || str_eq(other, w->name))
        return 0;
    const char *why = arena_printf(w->a, "PriorityClass " STR_FMT " is already the default: unset its "
                                         "globalDefault first", STR_ARG(other));
    return fail_forbidden(w->r, w->resource, w->name, why ? why : "");
}

int admit_priority(struct write *w)
{
    struct json *spec = json_get(w->object, "spec");
    bool pod = cstr_eq(schema_resource_plural(w->resource), "pods") &&
               !schema_resource_group(w->resource)[0];
    if (cstr_eq(schema_resource_group(w->resource), "scheduling.k8s.io"))
        return admit_class(w);
    if (!pod || !spec)
        return 0;
    if (!w->is_create) {
        /* Decided once. */
        static const char *const kept[] = {"priority", "preemptionPolicy"};
        const struct json *old = json_get(w->old, "spec");
        for (size_t i = 0; i < 2; i++)
            if (json_get(old, kept[i]) && !json_get(spec, kept[i]))
                json_set(w->a, spec, kept[i], json_clone(w->a, json_get(old, kept[i])));
        return 0;
    }
    struct str name = json_path_str(spec, "priorityClassName");
    const struct json *class = name.n ? object_load(w->api, w->a, "scheduling.k8s.io",
                                                    "priorityclasses", STR(""), name, NULL)
                                      : find_default(w);
    if (name.n && !class) {
        const char *why =
            arena_printf(w->a, "no PriorityClass with name " STR_FMT " was found", STR_ARG(name));
        return fail_forbidden(w->r, w->resource, w->name, why ? why : "");
    }
    int64_t value = json_path_i64(class, "value", 0);
    const struct json *asked = json_get(spec, "priority");
    if (asked && json_i64(asked, 0) != value) {
        const char *why = arena_printf(
            w->a,
            "the integer value of priority (%lld) must not be provided in pod spec; "
            "priority admission controller computed %lld from the given PriorityClass name",
            (long long)json_i64(asked, 0), (long long)value);
        return fail_forbidden(w->r, w->resource, w->name, why ? why : "");
    }
    json_set_i64(w->a, spec, "priority", value);
    if (class && !name.n)
        json_set_str(w->a, spec, "priorityClassName", json_path_str(class, "metadata.name"));
    struct str policy = json_path_str(class, "preemptionPolicy");
    const struct json *own = json_get(spec, "preemptionPolicy");
    if (own && str_is(policy, "Never") && !str_eq(json_str(own), policy) &&
        !json_equal(own, json_path(write_source_template(w), "spec.preemptionPolicy")))
        return fail_forbidden(w->r, w->resource, w->name, "its PriorityClass never preempts: remove spec.preemptionPolicy");
    if (own && !str_is(json_str(own), "Never") && !str_is(json_str(own), "PreemptLowerPriority"))
        return fail_forbidden(w->r, w->resource, w->name, "spec.preemptionPolicy is not that of its PriorityClass: remove it");
    if (str_is(json_str(own), "Never") && !str_is(policy, "Never") && !api_local_sent(w->r))
        request_warn(w->r, "spec.preemptionPolicy: must be that of the PriorityClass (Kubernetes rejects this)");
    if (json_absent(own) || str_is(policy, "Never")) /* a workload gets its pods, but they do not preempt */
        json_set_str(w->a, spec, "preemptionPolicy",
                     policy.n ? policy : STR("PreemptLowerPriority"));
    return w->a->failed ? fail_memory(w->r) : 0;
}
