/* What the status of a pod may become (ValidatePodStatusUpdate in pkg/apis/core/validation). */
#include "controlplane/api/kinds/devices/pod_devices.h"
#include "controlplane/api/kinds/network/cidr.h"
#include "controlplane/api/kinds/pods/pod_parts.h"
#include "controlplane/api/kinds/pods/pod_rules.h"
#include "controlplane/api/local.h"
#include "lib/codec/json_index.h"
#include "lib/codec/json_list_index.h"
#include "lib/codec/names.h"

static const struct field status = {NULL, "status", -1, {NULL, 0}};

static void keep_generation(struct arena *a, struct json *object, int64_t stored)
{
    if (stored > 0 && !json_path_i64(object, "observedGeneration", 0))
        json_set_i64(a, object, "observedGeneration", stored);
}

void pod_status_prepare_update(struct write *w)
{
    struct json *now = json_object_at(w->a, w->object, "status");
    const struct json *was = json_get(w->old, "status");
    CLEANUP_JSON_INDEX struct json_index generations = json_index_of(json_new(w->a, JSON_OBJECT));
    if (!json_path_str(now, "qosClass").n && json_path_str(was, "qosClass").n)
        json_set_str(w->a, now, "qosClass", json_path_str(was, "qosClass"));
    keep_generation(w->a, now, json_path_i64(was, "observedGeneration", 0));
    for (const struct json *c = json_first(json_get(was, "conditions")); c; c = c->next)
        json_index_set(&generations, w->a, json_path_str(c, "type"),
                       json_new_i64(w->a, json_path_i64(c, "observedGeneration", 0)));
    for (struct json *c = json_first(json_get(now, "conditions")); c; c = c->next)
        keep_generation(w->a, c, json_i64(json_index_get(&generations, json_path_str(c, "type")), 0));
}

static void check_conditions(struct field_errors *e, const struct json *conditions)
{
    static const char *const own[] = {"PodScheduled", "Ready", "Initialized"};
    const struct field *f = FIELD(&status, "conditions");
    int64_t i = 0;
    for (const struct json *c = json_first(conditions); c; c = c->next, i++) {
        struct str type = json_path_str(c, "type");
        if (!str_is(type, own[0]) && !str_is(type, own[1]) && !str_is(type, own[2]))
            field_check_name(e, FIELD(FIELD_AT(f, i), "Type"), type, names_qualified);
    }
}

static bool policy_restarts(const struct json *pod_or_container, int64_t exit_code)
{
    struct str policy = json_path_str(pod_or_container, "restartPolicy");
    return str_is(policy, "Always") || (str_is(policy, "OnFailure") && exit_code != 0);
}

static bool rule_matches(const struct json *rule, int64_t exit_code)
{
    bool listed = false;
    for (const struct json *v = json_first(json_path(rule, "exitCodes.values")); v; v = v->next)
        listed |= json_i64(v, -1) == exit_code;
    return listed != str_is(json_path_str(rule, "exitCodes.operator"), "NotIn");
}

/* By its own policy or rules (KEP-5307). */
static bool may_restart(const struct json *container, int64_t exit_code)
{
    bool may = policy_restarts(container, exit_code);
    for (const struct json *r = json_first(json_get(container, "restartPolicyRules")); r; r = r->next)
        may |= rule_matches(r, exit_code);
    return may;
}

/* KEP-5532 */
static bool may_restart_all(const struct json *containers)
{
    for (const struct json *c = json_first(containers); c; c = c->next)
        for (const struct json *r = json_first(json_get(c, "restartPolicyRules")); r; r = r->next)
            if (str_is(json_path_str(r, "action"), "RestartAllContainers"))
                return true;
    return false;
}

/* What has ended for good does not run again. spec: NULL for containers that never restart. */
static void check_containers(struct field_errors *e, const char *list, const struct json *now,
                             const struct json *was, const struct json *spec)
{
    const struct json *o = json_first(was);
    int64_t i = 0;
    for (; o && json_absent(json_path(o, "state.terminated")); i++)
        o = o->next;
    if (!o || may_restart_all(json_get(spec, "initContainers")) || may_restart_all(json_get(spec, "containers")))
        return;
    CLEANUP_JSON_LIST_INDEX struct json_list_index init = json_list_index_of(json_get(spec, "initContainers"), "name");
    CLEANUP_JSON_LIST_INDEX struct json_list_index regular = json_list_index_of(json_get(spec, "containers"), "name");
    CLEANUP_UNIQUE struct unique alive = {0};
    for (const struct json *n = json_first(now); n; n = n->next)
        if (json_absent(json_path(n, "state.terminated")))
            unique_add(e->arena, &alive, json_path_str(n, "name"));
    for (; o; o = o->next, i++) {
        const struct json *ended = json_path(o, "state.terminated");
        const struct str name = json_path_str(o, "name");
        const int64_t code = json_path_i64(ended, "exitCode", 0);
        if (!json_absent(ended) && unique_has(&alive, name) && !policy_restarts(spec, code) &&
            !may_restart(json_list_index_get(&init, name), code) &&
            !may_restart(json_list_index_get(&regular, name), code))
            field_forbidden(e, FIELD(FIELD_AT(FIELD(&status, list), i), "state"),
                            "may not be transitioned to non-terminated state");
    }
}

/* One address of each family, at most. */
static void check_addresses(struct field_errors *e, const char *name, const struct json *list, const struct json *was)
{
    const struct field *f = FIELD(&status, name);
    unsigned six = 0;
    bool valid = true;
    int64_t i = 0;
    for (const struct json *a = json_first(list); a; a = a->next, i++) {
        struct str ip = json_path_str(a, "ip");
        const unsigned before = e->count;
        ip_validate(e, FIELD_AT(f, i), ip, json_get(was, name));
        valid &= e->count == before || !names_ip(ip);
        six += str_find_byte(ip, ':') >= 0;
    }
    if (i > 1 && (i > 2 || six != 1 || !valid))
        field_invalid(e, f, list, "may specify no more than one IP for each IP family");
}

static void check_generation(struct field_errors *e, const struct field *f, const struct json *object)
{
    int64_t generation = json_path_i64(object, "observedGeneration", 0);
    if (generation < 0)
        field_invalid_int(e, FIELD(f, "observedGeneration"), generation, "must be a non-negative integer");
}

static void check_claims(struct field_errors *e, const struct json *pod)
{
    CLEANUP_UNIQUE struct unique claims = {0};
    CLEANUP_UNIQUE struct unique seen = {0};
    const struct json *s = json_first(json_path(pod, "status.resourceClaimStatuses"));
    for (const struct json *c = s ? json_first(json_path(pod, "spec.resourceClaims")) : NULL; c; c = c->next)
        unique_add(e->arena, &claims, json_path_str(c, "name"));
    for (int64_t i = 0; s; s = s->next, i++) {
        const struct field *f = FIELD_AT(FIELD(&status, "resourceClaimStatuses"), i);
        const struct json *claim = json_get(s, "resourceClaimName");
        struct str name = json_path_str(s, "name");
        if (!map_has(&claims.map, name))
            field_invalid_str(e, FIELD(f, "name"), name, "must match the name of an entry in `spec.resourceClaims`");
        if (!unique_add(e->arena, &seen, name))
            field_duplicate(e, FIELD(f, "name"), name);
        if (!json_absent(claim))
            field_check_name(e, FIELD(f, "resourceClaimName"), json_str(claim), names_dns1123_subdomain);
    }
}

static void check_users(struct field_errors *e, const struct json *pod, const char *list)
{
    int64_t i = 0;
    for (const struct json *s = json_first(json_get(json_get(pod, "status"), list)); s; s = s->next, i++) {
        const struct field *f = FIELD(FIELD(FIELD_AT(FIELD(&status, list), i), "user"), "linux");
        const struct json *user = json_path(s, "user.linux");
        int64_t k = 0;
        user_id_validate(e, FIELD(f, "uid"), json_get(user, "uid"));
        user_id_validate(e, FIELD(f, "gid"), json_get(user, "gid"));
        for (const struct json *g = json_first(json_get(user, "supplementalGroups")); g; g = g->next, k++)
            user_id_validate(e, FIELD_AT(FIELD(f, "supplementalGroups"), k), g);
    }
}

/* Returns whether there is an error. A stored status may have one. */
static bool check_values(struct field_errors *e, const struct json *pod)
{
    int64_t i = 0;
    for (const struct json *c = json_first(json_path(pod, "status.conditions")); c; c = c->next, i++)
        check_generation(e, FIELD_AT(FIELD(&status, "conditions"), i), c);
    check_claims(e, pod);
    check_users(e, pod, "containerStatuses");
    check_users(e, pod, "initContainerStatuses");
    check_users(e, pod, "ephemeralContainerStatuses");
    return e->count > 0;
}

/* Kubelets are exempt: they run init containers again in a new sandbox, and take user IDs from
 * images and a static pod's class from its manifest. Rejecting that would freeze the pod's status. */
static void check_other_writer(struct write *w, const struct json *now, const struct json *was)
{
    struct field_errors *e = &w->errors;
    if (json_path_str(was, "qosClass").n)
        field_check_immutable(e, FIELD(&status, "qosClass"), json_get(now, "qosClass"), json_get(was, "qosClass"));
    check_containers(e, "initContainerStatuses", json_get(now, "initContainerStatuses"),
                     json_get(was, "initContainerStatuses"), json_get(w->old, "spec"));
    if (!check_values(&(struct field_errors){.arena = w->a}, w->old))
        check_values(e, w->object);
}

void pod_status_validate(struct write *w)
{
    struct field_errors *e = &w->errors;
    const struct json *now = json_get(w->object, "status"), *was = json_get(w->old, "status");
    struct str node = json_path_str(now, "nominatedNodeName");
    const struct json *hosts = json_get(now, "hostIPs");
    check_conditions(e, json_get(now, "conditions"));
    if (node.n && !str_eq(node, json_path_str(was, "nominatedNodeName"))) {
        field_check_name(e, FIELD(&status, "nominatedNodeName"), node, names_dns1123_subdomain);
        /* The scheduler may not have seen the binding yet; the kubelet then clears the field. */
        if (json_path_str(w->old, "spec.nodeName").n && !api_local_sent(w->r))
            field_forbidden(e, FIELD(&status, "nominatedNodeName"), "may not be set on pods that are already bound to a node");
    }
    if (!json_equal(json_path(w->object, "metadata.annotations"), json_path(w->old, "metadata.annotations")))
        pod_rules_validate(w, NULL, w->object);
    if (!user_in(&w->r->user, "system:nodes"))
        check_other_writer(w, now, was);
    check_containers(e, "containerStatuses", json_get(now, "containerStatuses"),
                     json_get(was, "containerStatuses"), json_get(w->old, "spec"));
    check_containers(e, "ephemeralContainerStatuses", json_get(now, "ephemeralContainerStatuses"),
                     json_get(was, "ephemeralContainerStatuses"), NULL);
    check_generation(e, &status, now);
    /* An earlier release stored podIP without podIPs, and did not validate it. */
    if (json_count(json_get(now, "podIPs")) > 1 || !json_path_str(now, "podIP").n ||
        !str_eq(json_path_str(now, "podIP"), json_path_str(was, "podIP")))
        check_addresses(e, "podIPs", json_get(now, "podIPs"), was);
    if (json_count(hosts)) {
        struct str first = json_path_str(json_first(hosts), "ip");
        if (!str_eq(first, json_path_str(now, "hostIP")))
            field_invalid_str(e, FIELD(FIELD_AT(FIELD(&status, "hostIPs"), 0), "ip"), first,
                              "must be equal to `hostIP`");
        check_addresses(e, "hostIPs", hosts, was);
    }
    pod_devices_validate(w);
}
