/*
 * LimitRanger: containers get the default requests and limits of their namespace's LimitRanges, and
 * pods and claims that break one are refused (plugin/pkg/admission/limitranger).
 */
#include <stdarg.h>
#include <stdlib.h>

#include "controlplane/api/object.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/api/write.h"
#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json_index.h"
#include "lib/codec/quantity.h"
#include "kube/quota/quota.h"

enum { MESSAGES_MAX = 100 }; /* of one refusal */
enum { NOTES_BYTES = 16 * 1024 }; /* of the annotation that lists the defaults */

static const char *const container_lists[] = {"initContainers", "containers"};

struct ranges { /* of the namespace, decoded */
    struct arena *a;
    struct json *list;
};

static bool keep_range(void *ctx, struct store_value *v)
{
    struct ranges *all = ctx;
    struct json *o;
    if (json_parse(all->a, store_value_bytes(v), NULL, &o, NULL) == 0)
        json_append(all->a, all->list, o);
    return true;
}

static int load_ranges(struct write *w, struct ranges *ret)
{
    struct store_snapshot *snap;
    struct str from = object_key_of(w->a, "", "limitranges", w->ns, STR(""));
    char *to = from.p ? arena_strndup(w->a, from.p, from.n) : NULL;
    *ret = (struct ranges){w->a, json_new(w->a, JSON_ARRAY)};
    if (w->a->failed || store_snapshot_take(w->api->store, &snap) < 0)
        return fail_memory(w->r);
    to[from.n - 1] = '/' + 1;
    store_snapshot_range(snap, from, str_make(to, from.n), keep_range, ret);
    store_snapshot_release(snap);
    return w->a->failed ? fail_memory(w->r) : 0;
}

/* ---- defaults ---- */

static int by_name(const void *a, const void *b)
{
    return str_cmp(*(const struct str *)a, *(const struct str *)b);
}

/* Sets what `to` lacks; the names of what was set, sorted, with ", " between. */
static const char *merge(struct arena *a, struct json *resources, const char *part,
                         const struct json *defaults)
{
    struct str *names = arena_alloc(a, (json_count(defaults) + 1) * sizeof *names);
    size_t n = 0;
    struct buf text CLEANUP_BUF;
    buf_init(&text, LIMIT_OBJECT_BYTES);
    if (!names || !json_count(defaults))
        return NULL;
    CLEANUP_JSON_INDEX struct json_index to = json_index_of(json_object_at(a, resources, part));
    for (const struct json *d = json_first(defaults); d; d = d->next) {
        if (json_index_get(&to, d->key))
            continue;
        json_index_set(&to, a, d->key, json_clone(a, d));
        names[n++] = d->key;
    }
    qsort(names, n, sizeof names[0], by_name);
    for (size_t i = 0; i < n; i++)
        buf_printf(&text, "%s" STR_FMT, i ? ", " : "", STR_ARG(names[i]));
    return n ? arena_strdup(a, buf_cstr(&text)) : NULL;
}

static void put_note(struct buf *notes, const char *names, const char *what, const char *of,
                     struct str container)
{
    if (names && buf_len(notes) < NOTES_BYTES)
        buf_printf(notes, "%s%s %s for %s " STR_FMT, buf_len(notes) ? "; " : "", names, what, of,
                   STR_ARG(container));
}

static void set_defaults(struct write *w, const struct json *default_requests, const struct json *default_limits,
                         struct buf *notes)
{
    static const char *const kinds[] = {"init container", "container"};
    for (size_t i = 2; i-- > 0;) { /* upstream looks at the containers first */
        struct json *c = json_first(json_get(json_get(w->object, "spec"), container_lists[i]));
        for (; c && !w->a->failed; c = c->next) {
            struct json *resources = json_object_at(w->a, c, "resources");
            const char *limits = merge(w->a, resources, "limits", default_limits);
            const char *requests = merge(w->a, resources, "requests", default_requests);
            put_note(notes, requests, "request", kinds[i], json_path_str(c, "name"));
            put_note(notes, limits, "limit", kinds[i], json_path_str(c, "name"));
        }
    }
}

/* Takes out the defaults that an earlier range has set: every container has those by now. */
static const struct json *new_defaults(struct arena *a, struct json_index *seen, struct json *defaults)
{
    CLEANUP_JSON_INDEX struct json_index own = json_index_of(defaults);
    for (struct json *d = json_first(defaults), *next; d; d = next) {
        next = d->next;
        if (json_index_get(seen, d->key))
            json_index_remove(&own, d->key);
        else
            json_index_set(seen, a, d->key, json_new(a, JSON_NULL));
    }
    return defaults;
}

static void default_containers(struct write *w, const struct ranges *all)
{
    struct buf notes CLEANUP_BUF;
    CLEANUP_JSON_INDEX struct json_index seen_requests = json_index_of(json_new(w->a, JSON_OBJECT));
    CLEANUP_JSON_INDEX struct json_index seen_limits = json_index_of(json_new(w->a, JSON_OBJECT));
    buf_init(&notes, LIMIT_BODY_BYTES);
    for (const struct json *r = json_first(all->list); r; r = r->next)
        for (const struct json *l = json_first(json_path(r, "spec.limits")); l; l = l->next) {
            if (!str_is(json_path_str(l, "type"), "Container"))
                continue;
            const struct json *requests = new_defaults(w->a, &seen_requests, json_get(l, "defaultRequest"));
            const struct json *limits = new_defaults(w->a, &seen_limits, json_get(l, "default"));
            if (json_count(requests) || json_count(limits))
                set_defaults(w, requests, limits, &notes);
        }
    if (!buf_len(&notes) || !w->is_create) /* a resize leaves metadata alone */
        return;
    if (buf_len(&notes) >= NOTES_BYTES) {
        buf_truncate(&notes, NOTES_BYTES);
        buf_puts(&notes, "...");
    }
    w->a->failed |= notes.failed;
    struct json *meta = json_object_at(w->a, w->object, "metadata");
    json_set_cstr(w->a, json_object_at(w->a, meta, "annotations"), "kubernetes.io/limit-ranger",
                  arena_printf(w->a, "LimitRanger plugin set: %s", buf_cstr(&notes)));
}

/* ---- limits ---- */

struct usage { /* of a container, a pod or a claim */
    const struct json *requests, *limits;
};

struct verdict {
    struct buf text; /* messages, ", " between */
    size_t count;
};

static void say(struct verdict *v, const char *fmt, ...) PRINTF_LIKE(2, 3);
static void say(struct verdict *v, const char *fmt, ...)
{
    char text[512];
    va_list ap;
    if (v->count >= MESSAGES_MAX) {
        buf_puts(&v->text, v->count++ == MESSAGES_MAX ? ", and more" : "");
        return;
    }
    va_start(ap, fmt);
    str_shorten_vformat(text, sizeof text, fmt, ap);
    va_end(ap);
    buf_printf(&v->text, "%s%s", v->count++ ? ", " : "", text);
}

static bool get(const struct json *j, struct quantity *q, char *text)
{
    if (!j || quantity_parse(json_str(j), q, NULL) < 0)
        return false;
    quantity_format(q, text);
    return true;
}

struct bound { /* one resource's, with what is used of it */
    const char *type;
    struct str key;
    struct quantity enforced, request, limit;
    char et[QUANTITY_TEXT], rt[QUANTITY_TEXT], lt[QUANTITY_TEXT];
    bool has_request, has_limit;
};

static bool bound_get(struct bound *b, const char *type, const struct json *enforced,
                      struct json_index *requests, struct json_index *limits)
{
    b->type = type;
    b->key = enforced->key;
    b->has_request = get(json_index_get(requests, b->key), &b->request, b->rt);
    b->has_limit = get(json_index_get(limits, b->key), &b->limit, b->lt);
    return get(enforced, &b->enforced, b->et);
}

#define BOUND_ARGS(b) STR_ARG((b)->key), (b)->type, (b)->et

static void check_min(struct verdict *v, const struct bound *b)
{
    if (!b->has_request)
        say(v, "minimum " STR_FMT " usage per %s is %s.  No request is specified", BOUND_ARGS(b));
    else if (quantity_cmp(&b->request, &b->enforced) < 0)
        say(v, "minimum " STR_FMT " usage per %s is %s, but request is %s", BOUND_ARGS(b), b->rt);
    else if (b->has_limit && quantity_cmp(&b->limit, &b->enforced) < 0)
        say(v, "minimum " STR_FMT " usage per %s is %s, but limit is %s", BOUND_ARGS(b), b->lt);
}

static void check_max(struct verdict *v, const struct bound *b)
{
    if (!b->has_limit)
        say(v, "maximum " STR_FMT " usage per %s is %s.  No limit is specified", BOUND_ARGS(b));
    else if (quantity_cmp(&b->limit, &b->enforced) > 0)
        say(v, "maximum " STR_FMT " usage per %s is %s, but limit is %s", BOUND_ARGS(b), b->lt);
    else if (b->has_request && quantity_cmp(&b->request, &b->enforced) > 0)
        say(v, "maximum " STR_FMT " usage per %s is %s, but request is %s", BOUND_ARGS(b), b->rt);
}

static void check_ratio(struct verdict *v, const struct bound *b)
{
    static const char missing[] =
        STR_FMT " max limit to request ratio per %s is %s, but no %s is specified or %s is 0";
    if (!b->has_request || quantity_milli(&b->request) == 0) {
        say(v, missing, BOUND_ARGS(b), "request", "request");
    } else if (!b->has_limit || quantity_milli(&b->limit) == 0) {
        say(v, missing, BOUND_ARGS(b), "limit", "limit");
    } else {
        double ratio = (double)b->limit.nano / (double)b->request.nano * 1000;
        if (ratio > (double)quantity_milli(&b->enforced))
            say(v, STR_FMT " max limit to request ratio per %s is %s, but provided ratio is %f",
                BOUND_ARGS(b), ratio);
    }
}

static void check_usage(struct verdict *v, const struct json *limit, const struct usage *u)
{
    static const struct {
        const char *name;
        void (*check)(struct verdict *v, const struct bound *b);
    } bounds[] = {{"min", check_min}, {"max", check_max}, {"maxLimitRequestRatio", check_ratio}};
    const char *type = json_path_cstr(limit, "type");
    CLEANUP_JSON_INDEX struct json_index requests = json_index_of(u->requests);
    CLEANUP_JSON_INDEX struct json_index limits = json_index_of(u->limits);
    for (size_t i = 0; i < 3; i++) {
        const struct json *all = json_get(limit, bounds[i].name);
        for (const struct json *q = json_first(all); q && v->count <= MESSAGES_MAX; q = q->next) {
            struct bound b;
            if (bound_get(&b, type, q, &requests, &limits))
                bounds[i].check(v, &b);
        }
    }
}

/* Claims have requests only, and what they do not ask for counts as nothing. */
static void check_claim(struct verdict *v, const struct json *limit, const struct usage *u)
{
    static const char *const names[] = {"min", "max"}, *const words[] = {"minimum", "maximum"};
    CLEANUP_JSON_INDEX struct json_index requests = json_index_of(u->requests);
    CLEANUP_JSON_INDEX struct json_index limits = json_index_of(u->limits);
    for (size_t i = 0; i < 2; i++) {
        const struct json *all = json_get(limit, names[i]);
        for (const struct json *q = json_first(all); q; q = q->next) {
            struct bound b;
            if (!bound_get(&b, "PersistentVolumeClaim", q, &requests, &limits) || !b.has_request)
                continue;
            int order = quantity_cmp(&b.request, &b.enforced);
            if (i == 0 ? order < 0 : order > 0)
                say(v, "%s " STR_FMT " usage per %s is %s, but request is %s", words[i],
                    BOUND_ARGS(&b), b.rt);
        }
    }
}

/* ---- what a pod uses as a whole ---- */

static const struct json *pod_sum(struct write *w, const char *part)
{
    struct json *spec = json_get(w->object, "spec");
    struct amounts total;
    amounts_init(&total, w->a);
    pod_spec_total(spec, part, &total);
    return amounts_write(&total, w->a);
}

/* ---- all ranges ---- */

/* An item of type Container with the tightest bounds of all ranges. */
static const struct json *tightest_item(struct arena *a, const struct ranges *all)
{
    static const char *const bounds[] = {"min", "max", "maxLimitRequestRatio"};
    struct json *item = json_new(a, JSON_OBJECT);
    for (size_t i = 0; i < 3; i++) {
        CLEANUP_JSON_INDEX struct json_index tightest = json_index_of(json_object_at(a, item, bounds[i]));
        for (const struct json *r = json_first(all->list); r; r = r->next)
            for (const struct json *l = json_first(json_path(r, "spec.limits")); l; l = l->next) {
                const struct json *q = json_first(json_get(l, bounds[i]));
                for (; q && str_is(json_path_str(l, "type"), "Container"); q = q->next) {
                    struct quantity now, before;
                    if (quantity_parse(json_str(q), &now, NULL) == 0 &&
                        (quantity_parse(json_str(json_index_get(&tightest, q->key)), &before, NULL) < 0 ||
                         (quantity_cmp(&now, &before) > 0) == (i == 0)))
                        json_index_set(&tightest, a, q->key, json_clone(a, q));
                }
            }
    }
    return item;
}

struct pod_usage {
    struct usage whole; /* without requests: not summed yet */
    struct usage offenders[MESSAGES_MAX + 1]; /* containers that break a bound, and no more than get a message */
    size_t offender_count;
};

/* Only these containers are compared with each range, or the work would be the product of both numbers. */
static void find_offenders(struct write *w, const struct ranges *all, struct pod_usage *pod)
{
    const struct json *tightest = tightest_item(w->a, all);
    for (size_t i = 2; i-- > 0;) {
        const struct json *c = json_first(json_get(json_get(w->object, "spec"), container_lists[i]));
        for (; c && pod->offender_count <= MESSAGES_MAX; c = c->next) {
            const struct usage u = {json_path(c, "resources.requests"), json_path(c, "resources.limits")};
            struct verdict one = {.count = MESSAGES_MAX}; /* ends at the first message, and keeps none */
            check_usage(&one, tightest, &u);
            if (one.count > MESSAGES_MAX)
                pod->offenders[pod->offender_count++] = u;
        }
    }
}

static void check_pod(struct write *w, struct verdict *v, const struct json *limit, struct pod_usage *pod)
{
    if (str_is(json_path_str(limit, "type"), "Pod")) {
        if (!pod->whole.requests)
            pod->whole = (struct usage){pod_sum(w, "requests"), pod_sum(w, "limits")};
        check_usage(v, limit, &pod->whole);
    }
    for (size_t i = 0; i < pod->offender_count && str_is(json_path_str(limit, "type"), "Container"); i++)
        check_usage(v, limit, &pod->offenders[i]);
}

static int check_all(struct write *w, const struct ranges *all, bool pod)
{
    struct verdict v = {.count = 0};
    struct usage claim = {json_path(w->object, "spec.resources.requests"), NULL};
    struct pod_usage usage = {0};
    buf_init(&v.text, LIMIT_OBJECT_BYTES);
    if (pod)
        find_offenders(w, all, &usage);
    for (const struct json *r = json_first(all->list); r && !w->a->failed; r = r->next)
        for (const struct json *l = json_first(json_path(r, "spec.limits")); l; l = l->next) {
            if (pod)
                check_pod(w, &v, l, &usage);
            else if (str_is(json_path_str(l, "type"), "PersistentVolumeClaim"))
                check_claim(&v, l, &claim);
        }
    const char *why = v.count ? arena_printf(w->a, v.count > 1 ? "[%s]" : "%s", buf_cstr(&v.text))
                              : NULL;
    int rc = w->a->failed ? fail_memory(w->r) : v.count ? fail_forbidden(w->r, w->resource, w->name, why) : 0;
    buf_done(&v.text);
    return rc;
}

static bool is_core(const struct write *w, const char *plural)
{
    return !schema_resource_group(w->resource)[0] && cstr_eq(schema_resource_plural(w->resource), plural);
}

static bool applies(const struct write *w)
{
    bool pod = is_core(w, "pods");
    bool sized = w->subresource[0] ? pod && cstr_eq(w->subresource, "resize")
                                   : (pod && w->is_create) || is_core(w, "persistentvolumeclaims");
    /* The finalizers of a deleted object can be removed even if it breaks a newer LimitRange. */
    return sized && !w->is_delete && json_absent(json_path(w->old, "metadata.deletionTimestamp"));
}

int admit_limit_ranger(struct write *w)
{
    struct ranges all;
    if (!is_core(w, "pods") || !applies(w))
        return 0;
    int rc = load_ranges(w, &all);
    if (rc != 0 || !json_count(all.list))
        return rc;
    default_containers(w, &all);
    return w->a->failed ? fail_memory(w->r) : 0;
}

int admit_limit_ranger_validated(struct write *w)
{
    struct ranges all;
    if (!applies(w))
        return 0;
    int rc = load_ranges(w, &all);
    return rc != 0 || !json_count(all.list) ? rc : check_all(w, &all, is_core(w, "pods"));
}
