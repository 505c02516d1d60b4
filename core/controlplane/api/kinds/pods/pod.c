/* Pods: status on creation, quality of service, what an update may change. */
#include "controlplane/api/kinds/pods/pod_label_keys.h"
#include "controlplane/api/kinds/pods/pod_parts.h"
#include "controlplane/api/kinds/pods/pod_rules.h"
#include "controlplane/api/pod_resources.h"
#include "controlplane/api/server.h"
#include "lib/codec/condition.h"
#include "lib/codec/names.h"
#include "lib/codec/quantity.h"

static const struct kind_field fields[] = {
    {SELECTABLE("spec.nodeName")},
    {SELECTABLE("spec.restartPolicy")},
    {SELECTABLE("spec.schedulerName")},
    {SELECTABLE("spec.serviceAccountName")},
    {SELECTABLE("spec.hostNetwork"), .absent = "false"},
    {SELECTABLE("status.phase")},
    {SELECTABLE("status.podIP")},
    {SELECTABLE("status.nominatedNodeName")},
    {.selector = NULL},
};

/* podIP is the first of podIPs, and wins where the two differ. */
static void default_addresses(struct arena *a, struct json *status)
{
    const struct str ip = json_path_str(status, "podIP");
    const struct str first = json_path_str(json_first(json_get(status, "podIPs")), "ip");
    if (ip.n && !str_eq(ip, first)) {
        struct json *list = json_set(a, status, "podIPs", json_new(a, JSON_ARRAY));
        json_set_str(a, json_append(a, list, json_new(a, JSON_OBJECT)), "ip", ip);
    } else if (!ip.n && first.n) {
        json_set_str(a, status, "podIP", first);
    }
}

static void set_defaults(struct write *w)
{
    struct json *spec = json_object_at(w->a, w->object, "spec");
    pod_annotations_drop(w->object);
    pod_spec_default(w->a, spec, json_get(w->old, "spec"));
    pod_default(w->a, spec);
    default_addresses(w->a, json_get(w->object, "status"));
    if (json_path_i64(spec, "terminationGracePeriodSeconds", 0) < 0)
        json_set_i64(w->a, spec, "terminationGracePeriodSeconds", 1);
}

/* Guaranteed: each container limits cpu and memory and requests as much. BestEffort: none asks. */
static void weigh_one(const struct json *c, bool *any, bool *all)
{
    static const char *const names[] = {"cpu", "memory"};
    for (size_t i = 0; i < 2; i++) {
        struct str limit = json_str(json_get(json_path(c, "resources.limits"), names[i]));
        struct str request = json_str(json_get(json_path(c, "resources.requests"), names[i]));
        struct quantity l = {0}, r = {0};
        if (limit.n && quantity_parse(limit, &l, NULL) < 0)
            l.nano = 0;
        if (request.n && quantity_parse(request, &r, NULL) < 0)
            r.nano = 0;
        *any = *any || l.nano > 0 || r.nano > 0;
        *all = *all && l.nano > 0 && (!request.n || quantity_cmp(&l, &r) == 0);
    }
}

static void weigh(const struct json *list, bool *any, bool *all)
{
    for (const struct json *c = json_first(list); c; c = c->next)
        weigh_one(c, any, all);
}

const char *pod_qos_class(struct arena *a, const struct json *spec)
{
    bool any = false, all = true;
    (void)a;
    if (json_count(json_path(spec, "resources.requests")) || json_count(json_path(spec, "resources.limits"))) {
        weigh_one(spec, &any, &all); /* the pod's own count in place of its containers' */
    } else {
        weigh(json_get(spec, "containers"), &any, &all);
        weigh(json_get(spec, "initContainers"), &any, &all);
    }
    return !any ? "BestEffort" : all ? "Guaranteed" : "Burstable";
}

static void prepare_create(struct write *w)
{
    struct json *status = json_new(w->a, JSON_OBJECT);
    pod_resources_default(w, json_get(w->object, "spec"));
    json_set_cstr(w->a, status, "phase", "Pending");
    json_set_cstr(w->a, status, "qosClass", pod_qos_class(w->a, json_get(w->object, "spec")));
    const struct json *gates = json_path(w->object, "spec.schedulingGates");
    if (json_count(gates)) {
        const struct condition_update update = {
            .type = "PodScheduled", .status = "False", .reason = "SchedulingGated",
            .message = "Scheduling is blocked due to non-empty scheduling gates", .now = w->now,
            .other_time = CONDITION_NULL_PROBE_TIME};
        condition_set(w->a, status, &update);
    }
    json_set(w->a, w->object, "status", status);
    pod_label_keys_merge(w);
    pod_annotations_prepare_create(w);
}

static void prepare_update(struct write *w)
{
    if (cstr_eq(w->subresource, "status"))
        pod_status_prepare_update(w);
    else
        pod_resources_prepare_update(w);
}

/* What is asked of pods and not of templates. */
static void check_images(struct field_errors *e, const struct field *f, const struct json *list)
{
    int64_t i = 0;
    for (const struct json *c = json_first(list); c; c = c->next, i++) {
        struct str image = json_path_str(c, "image");
        if (str_trim(image).n != image.n)
            field_invalid_str(e, FIELD(FIELD_AT(f, i), "image"), image,
                              "must not have leading or trailing whitespace");
    }
}

static void check_tokens(struct field_errors *e, const struct field *f, const struct json *spec)
{
    int64_t i = 0;
    if (json_path_str(spec, "serviceAccountName").n)
        return;
    for (const struct json *v = json_first(json_get(spec, "volumes")); v; v = v->next, i++) {
        const struct field *at =
            FIELD(FIELD(FIELD_AT(FIELD(f, "volumes"), i), "projected"), "sources");
        int64_t k = 0;
        const struct json *s = json_first(json_path(v, "projected.sources"));
        for (; s; s = s->next, k++)
            if (!json_absent(json_get(s, "serviceAccountToken")))
                field_forbidden(e, FIELD(FIELD_AT(at, k), "serviceAccountToken"),
                                "must not be specified when serviceAccountName is not set");
    }
}

static void validate(struct write *w)
{
    static const char *const lists[] = {"containers", "initContainers", "ephemeralContainers"};
    struct field_errors *e = &w->errors;
    const struct field *f = FIELD(NULL, "spec");
    const struct json *spec = json_get(w->object, "spec");
    if (cstr_eq(w->subresource, "binding") && !w->api->general_path) { /* the rest was validated when it was written */
        struct str node = json_path_str(spec, "nodeName");
        if (node.n)
            field_check_name(e, FIELD(f, "nodeName"), node, names_dns1123_subdomain);
        return;
    }
    name_warn(w, "the Pod's hostname");
    if (w->is_create)
        template_warn(w, NULL, w->object);
    pod_spec_validate(e, f, spec);
    pod_rules_validate(w, NULL, w->object);
    check_tokens(e, f, spec);
    for (size_t i = 0; i < 3 && (w->is_create || w->subresource[0]); i++)
        check_images(e, FIELD(f, lists[i]), json_get(spec, lists[i]));
    if (!w->is_create)
        return;
    if (json_count(json_get(spec, "ephemeralContainers")))
        field_forbidden(e, FIELD(f, "ephemeralContainers"), "cannot be set on create");
    if (json_path_str(spec, "nodeName").n && json_count(json_get(spec, "schedulingGates")))
        field_forbidden(e, FIELD(f, "nodeName"),
                        "cannot be set until all schedulingGates have been cleared");
}

const struct kind kind_pod = {
    .group = "",
    .resource = "pods",
    .flags = KIND_STATUS | KIND_GRACEFUL | KIND_RETURN_DELETED | KIND_GENERATION,
    .fields = fields,
    .set_defaults = set_defaults,
    .prepare_create = prepare_create,
    .prepare_update = prepare_update,
    .validate = validate,
    .validate_update = pod_update_validate,
};
