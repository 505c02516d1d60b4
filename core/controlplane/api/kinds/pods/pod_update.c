/*
 * What an update of a pod, or of its subresources, may change (ValidatePodUpdate and its
 * neighbours in pkg/apis/core/validation).
 */
#include "controlplane/api/kinds/pods/pod_parts.h"
#include "controlplane/api/kinds/unique.h"
#include "lib/codec/json_index.h"
#include "lib/codec/json_list_index.h"
#include "lib/codec/names.h"

static const struct field *spec_field(void)
{
    static const struct field spec = {NULL, "spec", -1, {NULL, 0}};
    return &spec;
}

/* ---- parts ---- */

/* false: nothing else is worth comparing */
static bool check_containers(struct field_errors *e, const struct field *f, const struct json *now,
                             const struct json *was)
{
    int64_t i = 0;
    if (json_count(now) != json_count(was)) {
        field_forbidden(e, f, "pod updates may not add or remove containers");
        return false;
    }
    for (const struct json *c = json_first(now); c; c = c->next, i++) {
        struct str image = json_path_str(c, "image");
        if (!image.n)
            field_required(e, FIELD(FIELD_AT(f, i), "image"), NULL);
        if (str_trim(image).n != image.n)
            field_invalid_str(e, FIELD(FIELD_AT(f, i), "image"), image,
                              "must not have leading or trailing whitespace");
    }
    return true;
}

/* From nothing to a number, and from a number to a smaller one. */
static bool check_deadline(struct field_errors *e, const struct json *now, const struct json *was)
{
    const struct field *f = FIELD(spec_field(), "activeDeadlineSeconds");
    int64_t n = json_i64(now, 0);
    if (json_absent(now)) {
        if (!json_absent(was))
            field_invalid(e, f, NULL, "must not update from a positive integer to nil value");
        return true;
    }
    if (n < 0 || n > INT32_MAX)
        field_invalid_int(e, f, n, "must be between 0 and 2147483647, inclusive");
    else if (!json_absent(was) && json_i64(was, 0) < n)
        field_invalid_int(e, f, n, "must be less than or equal to previous value");
    else
        return true;
    return false;
}

static void check_tolerations(struct field_errors *e, const struct json *now,
                              const struct json *was)
{
    static const char *const identity[] = {"key", "operator", "value", "effect", NULL};
    struct unique present CLEANUP_UNIQUE = {0};
    if (json_equal(now, was))
        return;
    for (const struct json *n = json_first(now); n; n = n->next)
        e->arena->failed |= map_set(&present.map, unique_key(e->arena, n, identity), NULL, NULL) < 0;
    for (const struct json *o = json_first(was); o; o = o->next) {
        if (!unique_has(&present, unique_key(e->arena, o, identity))) {
            field_forbidden(e, FIELD(spec_field(), "tolerations"),
                            "existing toleration can not be modified except its tolerationSeconds");
            return;
        }
    }
}

static void check_gates(struct field_errors *e, const struct json *now, const struct json *was)
{
    int64_t i = 0;
    CLEANUP_JSON_LIST_INDEX struct json_list_index index = json_list_index_of(was, "name");
    for (const struct json *n = json_first(now); n; n = n->next, i++) {
        struct str name = json_path_str(n, "name");
        const struct json *o = json_list_index_get(&index, name);
        if (!o)
            field_forbidden(
                e, FIELD(FIELD_AT(FIELD(spec_field(), "schedulingGates"), i), "name"),
                arena_printf(e->arena,
                             "only deletion is allowed, but found new scheduling gate '" STR_FMT
                             "'",
                             STR_ARG(name)));
    }
}

/* ---- the pod ---- */

static void take(struct arena *a, struct json *to, const struct json *from, const char *name)
{
    if (json_absent(json_get(from, name)))
        json_remove(to, name);
    else
        json_set(a, to, name, json_clone(a, json_get(from, name)));
}

static bool starts_with(const struct json *list, const struct json *start)
{
    const struct json *n = json_first(list), *o = json_first(start);
    for (; n && o && json_equal(n, o); o = o->next)
        n = n->next;
    return !o;
}

/* A term without requirements selects no node, so any requirement would widen it. */
static bool narrows_term(const struct json *now, const struct json *was)
{
    static const char *const lists[] = {"matchExpressions", "matchFields"};
    bool had = false, has = false;
    for (size_t i = 0; i < 2; i++) {
        if (!starts_with(json_get(now, lists[i]), json_get(was, lists[i])))
            return false;
        had |= json_count(json_get(was, lists[i])) > 0;
        has |= json_count(json_get(now, lists[i])) > 0;
    }
    return had || !has;
}

/* Terms are alternatives: once there are any, they may only get more requirements. */
static void check_gated_affinity(struct field_errors *e, const struct json *spec, const struct json *old)
{
    static const char required[] = "requiredDuringSchedulingIgnoredDuringExecution";
    const struct field *f =
        FIELD(FIELD(FIELD(FIELD(spec_field(), "affinity"), "nodeAffinity"), required), "nodeSelectorTerms");
    const struct json *now = json_get(json_get(json_path(spec, "affinity.nodeAffinity"), required), "nodeSelectorTerms");
    const struct json *was = json_get(json_get(json_path(old, "affinity.nodeAffinity"), required), "nodeSelectorTerms");
    const struct json *n = json_first(now), *o = json_first(was);
    if (o && json_count(now) != json_count(was)) {
        field_invalid(e, f, now, "no additions/deletions to non-empty NodeSelectorTerms list are allowed");
        return;
    }
    for (int64_t i = 0; o; n = n->next, o = o->next, i++)
        if (!narrows_term(n, o))
            field_invalid(e, FIELD_AT(f, i), n, "only additions are allowed (no mutations or deletions)");
}

/* A pod behind gates may still get a narrower choice of nodes, and other preferences (KEP-3838). */
static void level_gated(struct field_errors *e, struct json *spec, const struct json *old)
{
    const struct json *now = json_get(spec, "nodeSelector"), *was = json_get(old, "nodeSelector");
    if (!json_count(json_get(old, "schedulingGates")))
        return;
    if (!json_has_strings(now, was))
        field_invalid(e, FIELD(spec_field(), "nodeSelector"), now,
                      "only additions are allowed (no mutations or deletions)");
    take(e->arena, spec, old, "nodeSelector");
    check_gated_affinity(e, spec, old);
    struct json *affinity = json_object_at(e->arena, spec, "affinity");
    take(e->arena, affinity, json_get(old, "affinity"), "nodeAffinity");
    if (!json_count(affinity) && json_absent(json_get(old, "affinity")))
        json_remove(spec, "affinity");
}

/* Makes equal what may differ, so that all that still does may not. */
static struct json *level(struct field_errors *e, const struct json *now, const struct json *old)
{
    static const char *const checked[] = {"activeDeadlineSeconds", "tolerations",
                                          "schedulingGates"};
    static const char *const lists[] = {"containers", "initContainers"};
    struct json *spec = json_clone(e->arena, now);
    for (size_t i = 0; i < 3; i++)
        take(e->arena, spec, old, checked[i]);
    for (size_t i = 0; i < 2; i++) {
        struct json *c = json_first(json_get(spec, lists[i]));
        const struct json *o = json_first(json_get(old, lists[i]));
        for (; c && o; c = c->next, o = o->next)
            take(e->arena, c, o, "image");
    }
    if (json_path_i64(old, "terminationGracePeriodSeconds", 0) < 0 &&
        json_path_i64(spec, "terminationGracePeriodSeconds", 0) == 1)
        take(e->arena, spec, old, "terminationGracePeriodSeconds");
    level_gated(e, spec, old);
    return spec;
}

/* Members that differ, a line each, so that the message says what it is about. */
static void write_difference(struct buf *out, const struct json *old, const struct json *now)
{
    for (size_t turn = 0; turn < 2; turn++) {
        const struct json *from = turn ? now : old, *other = turn ? old : now;
        for (const struct json *m = json_first(from); m; m = m->next) {
            const struct json *o = json_get_str(other, m->key);
            if (json_equal(m, o) || (turn && o))
                continue;
            if (!turn) {
                buf_printf(out, "- " STR_FMT ": ", STR_ARG(m->key));
                json_write(out, m);
                buf_putc(out, '\n');
            }
            if (turn || o) {
                buf_printf(out, "+ " STR_FMT ": ", STR_ARG(m->key));
                json_write(out, turn ? m : o);
                buf_putc(out, '\n');
            }
        }
    }
}

static void refuse_difference(struct field_errors *e, const struct json *old,
                              const struct json *now)
{
    struct buf text CLEANUP_BUF;
    buf_init(&text, 16384);
    write_difference(&text, old, now);
    field_forbidden(
        e, spec_field(),
        arena_printf(
            e->arena,
            "pod updates may not change fields other than `spec.containers[*].image`,"
            "`spec.initContainers[*].image`,`spec.activeDeadlineSeconds`,`spec.tolerations` "
            "(only additions to existing tolerations),`spec.terminationGracePeriodSeconds` "
            "(allow it to be set to 1 if it was previously negative)\n%s",
            text.failed ? "" : buf_cstr(&text)));
}

static void check_update(struct field_errors *e, const struct json *now, const struct json *was)
{
    static const char *const lists[] = {"containers", "initContainers"};
    for (size_t i = 0; i < 2; i++)
        if (!check_containers(e, FIELD(spec_field(), lists[i]), json_get(now, lists[i]),
                              json_get(was, lists[i])))
            return;
    if (!check_deadline(e, json_get(now, "activeDeadlineSeconds"),
                        json_get(was, "activeDeadlineSeconds")))
        return;
    check_tolerations(e, json_get(now, "tolerations"), json_get(was, "tolerations"));
    check_gates(e, json_get(now, "schedulingGates"), json_get(was, "schedulingGates"));
    const struct json *leveled = level(e, now, was);
    if (!json_equal(leveled, was))
        refuse_difference(e, was, leveled);
}

/* ---- subresources ---- */

/* Ephemeral containers come, and stay as they are. */
static void check_ephemeral(struct field_errors *e, const struct json *now, const struct json *was)
{
    const struct field *f = FIELD(spec_field(), "ephemeralContainers");
    CLEANUP_JSON_LIST_INDEX struct json_list_index index = json_list_index_of(now, "name");
    for (const struct json *o = json_first(was); o; o = o->next) {
        struct str name = json_path_str(o, "name");
        const struct json *n = json_list_index_get(&index, name);
        struct buf text CLEANUP_BUF;
        buf_init(&text, 8192);
        if (!n) {
            field_forbidden(e, f,
                            arena_printf(e->arena,
                                         "existing ephemeral containers \"" STR_FMT
                                         "\" may not be removed\n",
                                         STR_ARG(name)));
        } else if (!json_equal(n, o)) {
            write_difference(&text, o, n);
            field_forbidden(e, f,
                            arena_printf(e->arena,
                                         "existing ephemeral containers \"" STR_FMT
                                         "\" may not be changed\n%s",
                                         STR_ARG(name), text.failed ? "" : buf_cstr(&text)));
        }
    }
}

static bool is_scalable(const struct json *amount)
{
    return str_is(amount->key, "cpu") || str_is(amount->key, "memory");
}

/* Of a container, or of the pod itself. Returns whether more than CPU and memory has changed. */
static bool check_sizes(struct field_errors *e, const struct field *f, const struct json *now,
                        const struct json *was)
{
    static const char *const parts[] = {"limits", "requests"};
    static const char *const removals[2][2] = {
        {"resource limits cannot be removed", "resource requests cannot be removed"},
        {"pod-level resource limits cannot be removed", "pod-level resource requests cannot be removed"}};
    const struct field *at = FIELD(f, "resources");
    bool others = !json_equal(json_path(now, "resources.claims"), json_path(was, "resources.claims"));
    for (size_t k = 0; k < 2; k++) {
        const struct json *n = json_get(json_get(now, "resources"), parts[k]),
                          *b = json_get(json_get(was, "resources"), parts[k]);
        CLEANUP_JSON_INDEX struct json_index in_now = json_index_of(n);
        CLEANUP_JSON_INDEX struct json_index in_before = json_index_of(b);
        bool removed = false;
        for (const struct json *m = json_first(b); m; m = m->next) {
            const struct json *value = json_index_get(&in_now, m->key);
            removed |= !value;
            others |= !is_scalable(m) && !json_equal(value, m);
        }
        for (const struct json *m = json_first(n); m; m = m->next)
            others |= !is_scalable(m) && !json_index_get(&in_before, m->key);
        if (removed)
            field_forbidden(e, FIELD(at, parts[k]), removals[f == spec_field()][k]);
    }
    return others;
}

/* Returns whether the list still has the same containers. */
static bool check_resize_order(struct field_errors *e, const char *list, const struct json *now,
                               const struct json *was)
{
    const struct field *f = FIELD(spec_field(), list);
    const unsigned before = e->count;
    const char *changed = arena_printf(e->arena, "%s may not be added or removed on resize", list);
    const char *moved = arena_printf(e->arena, "%s may not be renamed or reordered on resize", list);
    const struct json *c = json_first(json_get(now, list)), *o = json_first(json_get(was, list));
    if (!changed || !moved || json_count(json_get(now, list)) != json_count(json_get(was, list))) {
        field_forbidden(e, f, changed && moved ? changed : "out of memory");
        return false;
    }
    for (int64_t i = 0; c; c = c->next, o = o->next, i++)
        if (!str_eq(json_path_str(c, "name"), json_path_str(o, "name")))
            field_forbidden(e, FIELD(FIELD_AT(f, i), "name"), moved);
    return e->count == before;
}

static void check_init_resize(struct field_errors *e, const struct field *f, const struct json *now,
                              const struct json *was)
{
    if (check_sizes(e, f, now, was))
        field_forbidden(e, f, "only cpu and memory resources for init or sidecar containers are mutable");
    if (str_is(json_path_str(now, "restartPolicy"), "Always") || json_equal(now, was))
        return;
    for (const struct json *p = json_first(json_get(now, "resizePolicy")); p; p = p->next)
        if (str_is(json_path_str(p, "restartPolicy"), "RestartContainer"))
            field_forbidden(e, f, "non-sidecar init containers with a resize policy of RestartContainer cannot be resized");
}

/* A kubelet that can resize reports the resources of each running container. */
static bool node_can_resize(const struct json *pod)
{
    const struct json *s = json_first(json_path(pod, "status.containerStatuses"));
    while (s && json_absent(json_path(s, "state.running")))
        s = s->next;
    return !s || !json_absent(json_get(s, "resources"));
}

static void check_resize(struct write *w)
{
    static const char *const lists[] = {"containers", "initContainers"};
    struct field_errors *e = &w->errors;
    const struct json *now = json_get(w->object, "spec"), *was = json_get(w->old, "spec");
    const char *before = pod_qos_class(w->a, was), *after = pod_qos_class(w->a, now);
    if (!cstr_eq(before, after))
        field_invalid_str(e, spec_field(), str_of(after),
                          "Pod QOS Class may not change as a result of resizing");
    if (!node_can_resize(w->old))
        field_forbidden(e, spec_field(), "Pod running on node without support for resize");
    if (check_sizes(e, spec_field(), now, was))
        field_forbidden(e, spec_field(), "only cpu and memory resources are mutable at pod-level");
    for (size_t k = 0; k < 2; k++) {
        if (!check_resize_order(e, lists[k], now, was))
            continue;
        const struct json *c = json_first(json_get(now, lists[k])),
                          *o = json_first(json_get(was, lists[k]));
        for (int64_t i = 0; c && o; c = c->next, o = o->next, i++) {
            const struct field *at = FIELD_AT(FIELD(spec_field(), lists[k]), i);
            if (cstr_eq(lists[k], "initContainers"))
                check_init_resize(e, at, c, o);
            else if (check_sizes(e, at, c, o))
                field_forbidden(e, spec_field(), "only cpu and memory resources are mutable");
        }
    }
}

void pod_update_validate(struct write *w)
{
    const struct json *now = json_get(w->object, "spec"), *was = json_get(w->old, "spec");
    const struct json *notes = json_path(w->old, "metadata.annotations");
    if (!cstr_eq(w->subresource, "binding"))
        pod_annotations_validate_update(w);
    if (cstr_eq(w->subresource, "status")) {
        pod_status_validate(w);
    } else if (cstr_eq(w->subresource, "ephemeralcontainers")) {
        if (json_get(notes, "kubernetes.io/config.mirror"))
            field_forbidden(&w->errors, FIELD(NULL, ""),
                            "static pods do not support ephemeral containers");
        check_ephemeral(&w->errors, json_get(now, "ephemeralContainers"),
                        json_get(was, "ephemeralContainers"));
    } else if (cstr_eq(w->subresource, "resize")) {
        if (json_get(notes, "kubernetes.io/config.mirror"))
            field_forbidden(&w->errors, FIELD(NULL, ""), "static pods cannot be resized");
        else if (str_is(json_path_str(was, "os.name"), "windows"))
            field_forbidden(&w->errors, FIELD(NULL, ""), "windows pods cannot be resized");
        else
            check_resize(w);
    } else if (!w->subresource[0]) {
        check_update(&w->errors, now, was);
    }
}
