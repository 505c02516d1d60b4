/*
 * What a pod uses: the sum of its containers, or what its init containers need at once when that is
 * more; sidecars go on beside both; resources of the pod as a whole count instead where they are
 * said; the overhead of its runtime class comes on top. See quota.h.
 */
#include <stdlib.h>

#include "lib/base/buf.h"
#include "lib/base/limits.h"
#include "lib/codec/json_index.h"
#include "lib/codec/time.h"
#include "kube/quota/quota.h"

#define STATUS_LISTS 3

enum { FEW_CONTAINERS = 16 };

/* ---- resources ---- */

static bool is_sidecar(const struct json *container)
{
    return str_is(json_path_str(container, "restartPolicy"), "Always");
}

static const char *const status_lists[STATUS_LISTS] = {"status.containerStatuses", "status.initContainerStatuses",
                                                       "status.ephemeralContainerStatuses"};

struct statuses {
    const struct json *pod; /* NULL: there are none */
    struct map by_name;     /* empty unless there are many containers */
};

static void index_statuses(struct arena *a, struct statuses *all)
{
    for (size_t i = 0; i < STATUS_LISTS; i++)
        for (struct json *s = json_first(json_path(all->pod, status_lists[i])); s; s = s->next)
            if (!map_has(&all->by_name, json_path_str(s, "name")))
                a->failed |= map_set(&all->by_name, json_path_str(s, "name"), s, NULL) < 0;
}

static const struct json *status_of(const struct statuses *all, struct str name)
{
    if (all->by_name.count)
        return map_get(&all->by_name, name);
    for (size_t i = 0; i < STATUS_LISTS; i++)
        for (const struct json *s = json_first(json_path(all->pod, status_lists[i])); s; s = s->next)
            if (str_eq(json_path_str(s, "name"), name))
                return s;
    return NULL;
}

/* A condition that is older than the spec says nothing about it. */
static bool is_infeasible(const struct json *pod)
{
    const int64_t generation = json_path_i64(pod, "metadata.generation", 0);
    for (const struct json *c = json_first(json_path(pod, "status.conditions")); c; c = c->next)
        if (str_is(json_path_str(c, "type"), "PodResizePending"))
            return str_is(json_path_str(c, "reason"), "Infeasible") &&
                   json_path_i64(c, "observedGeneration", generation) >= generation;
    return false;
}

/* The stages of a resize. */
enum stage { DESIRED, ALLOCATED, ACTUAL };

/* A stage that the status does not report is taken to be like the one before it. */
static const struct json *container_list(const struct statuses *statuses, const struct json *c,
                                         const char *part, enum stage stage)
{
    const struct json *status = stage == DESIRED ? NULL : status_of(statuses, json_path_str(c, "name"));
    const struct json *actual = json_get(status, "resources");
    const struct json *allocated = cstr_eq(part, "requests") ? json_get(status, "allocatedResources") : NULL;
    if (allocated && (stage == ALLOCATED || !json_get(actual, part)))
        return allocated;
    return json_get(actual ? actual : json_get(c, "resources"), part);
}

/* All that the containers name, as zero. Adding a container to such a list moves none of it. */
static void read_names(const struct statuses *statuses, const struct json *spec, const char *part,
                       enum stage stage, struct amounts *ret)
{
    static const char *const lists[] = {"containers", "initContainers"};
    struct arena *a = ret->arena;
    CLEANUP_JSON_INDEX struct json_index names = json_index_of(json_new(a, JSON_OBJECT));
    for (size_t i = 0; i < 2; i++)
        for (const struct json *c = json_first(json_get(spec, lists[i])); c; c = c->next)
            for (const struct json *m = json_first(container_list(statuses, c, part, stage)); m; m = m->next)
                if (!json_index_get(&names, m->key))
                    json_index_set(&names, a, m->key, json_new_cstr(a, "0"));
    amounts_read(ret, names.object);
}

/* What an init container does not name is used only by the sidecars, which the total has already. */
static void add_sidecars(struct amounts *init, const struct amounts *sidecars)
{
    for (size_t i = 0; i < init->count; i++) {
        const struct amount *beside = amounts_get(sidecars, init->at[i].name);
        if (beside && beside->quantity.nano)
            quantity_add(&init->at[i].quantity, &beside->quantity);
    }
}

static void containers_amounts(const struct json *pod, const struct json *spec, const char *part,
                               enum stage stage, struct amounts *ret)
{
    struct statuses statuses = {.pod = stage == DESIRED ? NULL : pod};
    struct amounts sidecars, starting, one;
    amounts_init(&sidecars, ret->arena);
    amounts_init(&starting, ret->arena);
    amounts_init(&one, ret->arena);
    if (json_count(json_get(spec, "containers")) + json_count(json_get(spec, "initContainers")) > FEW_CONTAINERS) {
        index_statuses(ret->arena, &statuses);
        read_names(&statuses, spec, part, stage, ret);
        amounts_add(&sidecars, ret);
        amounts_add(&starting, ret);
    }
    for (const struct json *c = json_first(json_get(spec, "containers")); c; c = c->next) {
        one.count = 0;
        amounts_read(&one, container_list(&statuses, c, part, stage));
        amounts_add(ret, &one);
    }
    for (const struct json *c = json_first(json_get(spec, "initContainers")); c; c = c->next) {
        one.count = 0;
        amounts_read(&one, container_list(&statuses, c, part, stage));
        if (is_sidecar(c)) {
            amounts_add(ret, &one);
            amounts_add(&sidecars, &one);
        } else {
            add_sidecars(&one, &sidecars);
            amounts_max(&starting, &one);
        }
    }
    amounts_max(ret, &starting);
    map_done(&statuses.by_name, NULL);
}

void pod_containers_total(const struct json *spec, const char *part, struct amounts *ret)
{
    containers_amounts(NULL, spec, part, DESIRED, ret);
}

bool pod_level_supports(struct str name)
{
    return str_is(name, "cpu") || str_is(name, "memory") || str_starts(name, STR("hugepages-"));
}

/* As for the scheduler, a limit is the request where nothing else is requested. */
static void request_limits(const struct json *spec, const struct amounts *containers, struct amounts *requests)
{
    struct amounts limits;
    size_t count = 0;
    amounts_init(&limits, requests->arena);
    amounts_read(&limits, json_path(spec, "resources.limits"));
    for (size_t i = 0; i < limits.count; i++) {
        const struct amount *total = amounts_get(containers, limits.at[i].name);
        if (!amounts_get(requests, limits.at[i].name) && !(total && total->quantity.nano))
            limits.at[count++] = limits.at[i];
    }
    limits.count = count;
    amounts_add(requests, &limits);
}

/* A pod of a workload from version 0.1.0 may lack requests, or request less than its containers, which then count. */
static void apply_pod_level(const struct json *spec, const char *part, struct amounts *ret)
{
    struct amounts whole, containers;
    size_t count = 0;
    amounts_init(&whole, ret->arena);
    amounts_init(&containers, ret->arena);
    amounts_read(&whole, json_get(json_get(spec, "resources"), part));
    if (json_get(spec, "resources") && cstr_eq(part, "requests")) {
        pod_containers_total(spec, part, &containers);
        request_limits(spec, &containers, &whole);
    }
    for (size_t i = 0; i < whole.count; i++) {
        const struct amount *x = &whole.at[i], *total = amounts_get(&containers, x->name);
        if (pod_level_supports(x->name))
            whole.at[count++] = total && quantity_cmp(&total->quantity, &x->quantity) > 0 ? *total : *x;
    }
    whole.count = count;
    amounts_add(ret, &whole); /* for the names, in one pass */
    for (size_t i = 0; i < whole.count; i++)
        amounts_set(ret, whole.at[i].name, &whole.at[i].quantity);
}

void pod_spec_total(const struct json *spec, const char *part, struct amounts *ret)
{
    pod_containers_total(spec, part, ret);
    apply_pod_level(spec, part, ret);
}

void pod_resizing_total(const struct json *pod, const char *part, struct amounts *ret)
{
    const struct json *status = json_get(pod, "status");
    const bool reported = json_get(status, "containerStatuses") || json_get(status, "initContainerStatuses");
    const enum stage first = reported && is_infeasible(pod) ? ALLOCATED : DESIRED;
    const enum stage last = reported ? ACTUAL : DESIRED;
    for (enum stage stage = first; stage <= last; stage++) {
        struct amounts total;
        amounts_init(&total, ret->arena);
        containers_amounts(pod, json_get(pod, "spec"), part, stage, &total);
        amounts_max(ret, &total);
    }
}

static void pod_amounts(const struct json *pod, const char *part, struct amounts *ret)
{
    const struct json *spec = json_get(pod, "spec");
    struct amounts overhead;
    bool limits = cstr_eq(part, "limits");
    pod_resizing_total(pod, part, ret);
    apply_pod_level(spec, part, ret);
    amounts_init(&overhead, ret->arena);
    amounts_read(&overhead, json_get(spec, "overhead"));
    for (size_t i = 0; i < overhead.count; i++) {
        struct amount *have = amounts_get(ret, overhead.at[i].name);
        if (have && (!limits || have->quantity.nano))
            quantity_add(&have->quantity, &overhead.at[i].quantity);
        else if (!have && !limits)
            amounts_set(ret, overhead.at[i].name, &overhead.at[i].quantity);
    }
}

/* ---- names ---- */

static void set_as(struct amounts *ret, const char *prefix, struct str name,
                   const struct quantity *q)
{
    char *text = arena_printf(ret->arena, "%s" STR_FMT, prefix, STR_ARG(name));
    if (text)
        amounts_set(ret, str_of(text), q);
}

void pod_compute(const struct amounts *requests, const struct amounts *limits, struct amounts *ret)
{
    static const char *const names[] = {"cpu", "memory", "ephemeral-storage"};
    amounts_set_i64(ret, "pods", 1);
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        const struct amount *request = amounts_get(requests, str_of(names[i])),
                            *limit = amounts_get(limits, str_of(names[i]));
        if (request) {
            amounts_set(ret, request->name, &request->quantity);
            set_as(ret, "requests.", request->name, &request->quantity);
        }
        if (limit)
            set_as(ret, "limits.", limit->name, &limit->quantity);
    }
    /* In the order of the resulting names, or each would move all that were added before. */
    for (size_t i = 0; i < requests->count; i++)
        if (str_starts(requests->at[i].name, STR("hugepages-")))
            amounts_set(ret, requests->at[i].name, &requests->at[i].quantity);
    for (size_t i = 0; i < requests->count; i++) {
        const struct amount *r = &requests->at[i];
        if (str_starts(r->name, STR("hugepages-")) || quota_name_device(r->name))
            set_as(ret, "requests.", r->name, &r->quantity);
    }
}

/* ---- the pod ---- */

/* Has it ended, or should it have? */
static bool is_over(const struct json *pod, int64_t now_s)
{
    struct str phase = json_path_str(pod, "status.phase");
    const struct json *meta = json_get(pod, "metadata");
    const struct json *grace = json_get(meta, "deletionGracePeriodSeconds");
    struct str stamp = json_path_str(meta, "deletionTimestamp");
    if (str_is(phase, "Succeeded") || str_is(phase, "Failed"))
        return true;
    return stamp.n && grace && now_s > time_text_ms(stamp, 0) / 1000 + json_i64(grace, 0);
}

void pod_usage(const struct quota_item *pod, struct amounts *ret)
{
    struct amounts requests, limits;
    if (is_over(pod->object, pod->now_s))
        return;
    amounts_init(&requests, ret->arena);
    amounts_init(&limits, ret->arena);
    pod_amounts(pod->object, "requests", &requests);
    pod_amounts(pod->object, "limits", &limits);
    pod_compute(&requests, &limits, ret);
}

/* ---- what its containers must say ---- */

static const char *const must_say[] = {"cpu",    "limits.cpu",   "limits.memory",
                                       "memory", "requests.cpu", "requests.memory"};

static int by_name(const void *a, const void *b)
{
    return str_cmp(*(const struct str *)a, *(const struct str *)b);
}

/* Containers that do not say `name`, sorted; 0: all do. */
static size_t silent(const struct json *spec, struct arena *a, const char *name, struct str *ret)
{
    static const char *const lists[] = {"containers", "initContainers"};
    size_t n = 0;
    for (size_t i = 0; i < 2; i++)
        for (const struct json *c = json_first(json_get(spec, lists[i])); c; c = c->next) {
            struct amounts requests, limits, said;
            amounts_init(&requests, a);
            amounts_init(&limits, a);
            amounts_init(&said, a);
            amounts_read(&requests, json_path(c, "resources.requests"));
            amounts_read(&limits, json_path(c, "resources.limits"));
            pod_compute(&requests, &limits, &said);
            if (!amounts_get(&said, str_of(name)))
                ret[n++] = json_path_str(c, "name");
        }
    qsort(ret, n, sizeof *ret, by_name);
    return n;
}

static bool has_pod_level_resources(const struct json *spec)
{
    for (const struct json *list = json_first(json_get(spec, "resources")); list; list = list->next)
        for (const struct json *r = json_first(list); r && json_is(list, JSON_OBJECT); r = r->next)
            if (pod_level_supports(r->key))
                return true;
    return false;
}

const char *quota_missing(const struct quota_item *item, const struct amounts *bounded)
{
    const struct json *spec = json_get(item->object, "spec");
    struct buf text CLEANUP_BUF;
    buf_init(&text, LIMIT_REQUEST_ARENA);
    if (item->group[0] || !cstr_eq(item->plural, "pods") || has_pod_level_resources(spec))
        return NULL;
    size_t containers = json_count(json_get(spec, "containers")) + json_count(json_get(spec, "initContainers"));
    struct str *names = arena_alloc(bounded->arena, (containers + 1) * sizeof *names);
    for (size_t i = 0; names && i < sizeof must_say / sizeof must_say[0]; i++) {
        if (!amounts_get(bounded, str_of(must_say[i])))
            continue;
        size_t n = silent(spec, bounded->arena, must_say[i], names);
        for (size_t k = 0; k < n; k++) {
            if (k == 0)
                buf_printf(&text, "%s%s for: ", buf_len(&text) ? "; " : "must specify ",
                           must_say[i]);
            if (k == 0 || !str_eq(names[k], names[k - 1]))
                buf_printf(&text, "%s" STR_FMT, k ? "," : "", STR_ARG(names[k]));
        }
    }
    if (!buf_len(&text))
        return NULL;
    const char *said = arena_strdup(bounded->arena, buf_cstr(&text));
    return said ? said : "must specify the resources that the quota limits";
}
