/* See resize.h. */
#include "sched/resize.h"

#include "base/map.h"
#include "codec/condition.h"
#include "codec/json_index.h"
#include "codec/quantity.h"

enum { SEARCHED_STATUSES = 16 }; /* more are indexed by name */

struct resize {
    struct arena *arena;
    bool infeasible;
    bool writes; /* the pod is a copy, which is changed; else it is only compared */
    bool differs;
};

static bool is_infeasible(const struct json *status)
{
    const struct json *c = condition_list_find(json_get(status, "conditions"), "PodResizePending");
    return cstr_eq(json_path_cstr(c, "reason"), "Infeasible");
}

static bool same_list(const struct json *a, const struct json *b)
{
    return json_count(a) == json_count(b) && (!json_count(a) || json_equal(a, b));
}

/* only: NULL, or a list with the names to take. */
static void raise_to(struct arena *a, struct json *requests, const struct json *list,
                     const struct json *only)
{
    CLEANUP_JSON_INDEX struct json_index raised = json_index_of(requests);
    CLEANUP_JSON_INDEX struct json_index taken = json_index_of(only);
    for (const struct json *m = json_first(list); m; m = m->next) {
        const struct json *before = json_index_get(&raised, m->key);
        struct quantity was = {0}, is = {0};
        if ((only && !json_index_get(&taken, m->key)) || quantity_parse(json_str(m), &is, NULL) < 0)
            continue;
        if (!before || quantity_parse(json_str(before), &was, NULL) < 0 ||
            quantity_cmp(&is, &was) > 0)
            json_index_set(&raised, a, m->key, json_clone(a, m));
    }
}

/* owner: a container or a pod's spec. A pod's status also has the sums of its containers' other
 * resources, which do not count here. */
static void visit(struct resize *r, struct json *owner, const struct json *status, bool pod_level)
{
    const struct json *actual = json_get(status, "resources");
    const struct json *requests = actual ? json_path(owner, "resources.requests") : NULL;
    const struct json *allocated = json_get(status, "allocatedResources");
    if (json_absent(actual) || (pod_level && !json_count(requests)))
        return;
    actual = json_get(actual, "requests");
    if (same_list(requests, actual) && (!allocated || same_list(requests, allocated)))
        return;
    r->differs = true;
    if (!r->writes)
        return;
    struct json *held = r->infeasible || !json_count(requests) ? json_new(r->arena, JSON_OBJECT)
                                                               : json_clone(r->arena, requests);
    raise_to(r->arena, held, actual, pod_level ? requests : NULL);
    raise_to(r->arena, held, allocated, pod_level ? requests : NULL);
    json_set_path(r->arena, owner, "resources.requests", held);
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

static void visit_containers(struct resize *r, const struct json *containers,
                             const struct json *statuses, bool only_sidecars)
{
    struct map index = {0};
    struct json *s = json_count(statuses) > SEARCHED_STATUSES ? json_first(statuses) : NULL;
    for (; s; s = s->next)
        r->arena->failed |= map_set(&index, json_path_str(s, "name"), s, NULL) < 0;
    for (struct json *c = statuses ? json_first(containers) : NULL; c; c = c->next)
        if (!only_sidecars || cstr_eq(json_path_cstr(c, "restartPolicy"), "Always"))
            visit(r, c, status_of(statuses, &index, json_path_str(c, "name")), false);
    map_done(&index, NULL);
}

static void visit_pod(struct resize *r, const struct json *pod)
{
    const struct json *status = json_get(pod, "status");
    struct json *spec = json_get(pod, "spec");
    visit_containers(r, json_get(spec, "containers"), json_get(status, "containerStatuses"), false);
    visit_containers(r, json_get(spec, "initContainers"), json_get(status, "initContainerStatuses"),
                     true);
    visit(r, spec, status, true);
}

const struct json *sched_resize_apply(struct arena *a, const struct json *pod)
{
    struct resize r = {.arena = a};
    visit_pod(&r, pod);
    if (r.differs) {
        r.writes = true;
        r.infeasible = is_infeasible(json_get(pod, "status"));
        pod = json_clone(a, pod);
        visit_pod(&r, pod);
    }
    return a->failed ? NULL : pod;
}
