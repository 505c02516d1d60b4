/* See resize.h. */
#include "controlplane/scheduler/resize.h"

#include "kube/quota/quota.h"
#include "lib/base/map.h"
#include "lib/codec/condition.h"
#include "lib/codec/json_index.h"
#include "lib/codec/quantity.h"

enum { SEARCHED_STATUSES = 16 }; /* more are indexed by name */

static bool is_infeasible(const struct json *status)
{
    const struct json *c = condition_list_find(json_get(status, "conditions"), "PodResizePending");
    return cstr_eq(json_path_cstr(c, "reason"), "Infeasible");
}

static bool same_list(const struct json *a, const struct json *b)
{
    return json_count(a) == json_count(b) && (!json_count(a) || json_equal(a, b));
}

/* only: a list with the names to take. */
static void raise_to(struct arena *a, struct json *requests, const struct json *list,
                     const struct json *only)
{
    CLEANUP_JSON_INDEX struct json_index raised = json_index_of(requests);
    CLEANUP_JSON_INDEX struct json_index taken = json_index_of(only);
    for (const struct json *m = json_first(list); m; m = m->next) {
        const struct json *before = json_index_get(&raised, m->key);
        struct quantity was = {0}, is = {0};
        if (!json_index_get(&taken, m->key) || quantity_parse(json_str(m), &is, NULL) < 0)
            continue;
        if (!before || quantity_parse(json_str(before), &was, NULL) < 0 ||
            quantity_cmp(&is, &was) > 0)
            json_index_set(&raised, a, m->key, json_clone(a, m));
    }
}

/* owner: a container or a pod's spec. */
static bool differs(const struct json *owner, const struct json *status)
{
    const struct json *actual = json_get(status, "resources");
    if (json_absent(actual))
        return false;
    const struct json *requests = json_path(owner, "resources.requests");
    const struct json *allocated = json_get(status, "allocatedResources");
    return !same_list(requests, json_get(actual, "requests")) ||
           (allocated && !same_list(requests, allocated));
}

/* The status also has the sums of the containers' other resources, which do not count here. */
static void hold_pod_level(struct arena *a, struct json *spec, const struct json *status)
{
    const struct json *requests = json_path(spec, "resources.requests");
    struct json *held = is_infeasible(status) ? json_new(a, JSON_OBJECT) : json_clone(a, requests);
    raise_to(a, held, json_path(status, "resources.requests"), requests);
    raise_to(a, held, json_get(status, "allocatedResources"), requests);
    json_set_path(a, spec, "resources.requests", held);
}

/* The first container requests the total. The others keep zeros, since absent requests score. */
static void hold_containers(struct arena *a, const struct json *pod)
{
    static const char *const lists[] = {"spec.containers", "spec.initContainers"};
    struct json *first = NULL;
    struct amounts total;
    amounts_init(&total, a);
    pod_resizing_total(pod, "requests", &total);
    for (size_t i = 0; i < 2; i++)
        for (struct json *c = json_first(json_path(pod, lists[i])); c; c = c->next) {
            first = first ? first : c;
            for (struct json *m = json_first(json_path(c, "resources.requests")); m; m = m->next)
                if (m->type == JSON_STRING)
                    m->string = STR("0");
        }
    json_set_path(a, first, "resources.requests", amounts_write(&total, a));
}

static const struct json *status_of(const struct json *statuses, const struct map *index,
                                    struct str name)
{
    if (index->count)
        return map_get(index, name);
    const struct json *s = json_first(statuses);
    while (s && !str_eq(json_path_str(s, "name"), name))
        s = s->next;
    return s;
}

static bool any_differs(struct arena *a, const struct json *containers, const struct json *statuses,
                        bool only_sidecars)
{
    struct map index = {0};
    bool any = false;
    struct json *s = json_count(statuses) > SEARCHED_STATUSES ? json_first(statuses) : NULL;
    for (; s; s = s->next)
        a->failed |= map_set(&index, json_path_str(s, "name"), s, NULL) < 0;
    for (struct json *c = statuses ? json_first(containers) : NULL; c; c = c->next)
        if (!only_sidecars || cstr_eq(json_path_cstr(c, "restartPolicy"), "Always"))
            any |= differs(c, status_of(statuses, &index, json_path_str(c, "name")));
    map_done(&index, NULL);
    return any;
}

const struct json *sched_resize_apply(struct arena *a, const struct json *pod)
{
    const struct json *spec = json_get(pod, "spec"), *status = json_get(pod, "status");
    const bool containers = any_differs(a, json_get(spec, "containers"),
                                        json_get(status, "containerStatuses"), false) ||
                            any_differs(a, json_get(spec, "initContainers"),
                                        json_get(status, "initContainerStatuses"), true);
    const bool pod_level =
        json_count(json_path(spec, "resources.requests")) && differs(spec, status);
    if (containers || pod_level)
        pod = json_clone(a, pod);
    if (containers && !a->failed)
        hold_containers(a, pod);
    if (pod_level && !a->failed)
        hold_pod_level(a, json_get(pod, "spec"), status);
    return a->failed ? NULL : pod;
}
