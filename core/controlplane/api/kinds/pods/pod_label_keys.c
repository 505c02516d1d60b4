/* See pod_label_keys.h. */
#include "controlplane/api/kinds/pods/pod_label_keys.h"

#include "controlplane/api/server.h"
#include "controlplane/store/format.h"
#include "lib/codec/json_index.h"

static void merge_keys(struct write *w, struct json_index *labels, struct json *term,
                       const char *member, const char *op)
{
    struct json *selector = json_get(term, "labelSelector");
    for (const struct json *k = json_first(json_get(term, member)); k; k = k->next) {
        const struct json *value = json_index_get(labels, json_str(k));
        if (!value || json_absent(selector))
            continue;
        struct json *requirement = json_new(w->a, JSON_OBJECT);
        json_set_str(w->a, requirement, "key", json_str(k));
        json_set_cstr(w->a, requirement, "operator", op);
        json_append(w->a, json_array_at(w->a, requirement, "values"), json_clone(w->a, value));
        json_append(w->a, json_array_at(w->a, selector, "matchExpressions"), requirement);
    }
}

static void merge_term(struct write *w, struct json_index *labels, struct json *term)
{
    merge_keys(w, labels, term, "matchLabelKeys", "In");
    merge_keys(w, labels, term, "mismatchLabelKeys", "NotIn");
}

static void merge_affinity(struct write *w, struct json_index *labels, const struct json *affinity)
{
    struct json *t =
        json_first(json_get(affinity, "requiredDuringSchedulingIgnoredDuringExecution"));
    for (; t; t = t->next)
        merge_term(w, labels, t);
    t = json_first(json_get(affinity, "preferredDuringSchedulingIgnoredDuringExecution"));
    for (; t; t = t->next)
        merge_term(w, labels, json_get(t, "podAffinityTerm"));
}

void pod_label_keys_merge(struct write *w)
{
    const struct json *spec = json_get(w->object, "spec"), *affinity = json_get(spec, "affinity");
    CLEANUP_JSON_INDEX struct json_index labels =
        json_index_of(json_path(w->object, "metadata.labels"));
    merge_affinity(w, &labels, json_get(affinity, "podAffinity"));
    merge_affinity(w, &labels, json_get(affinity, "podAntiAffinity"));
    /* Release 0.1.0 rejects each update of a pod whose constraint has the key in both places. */
    for (struct json *c = json_first(json_get(spec, "topologySpreadConstraints")); c; c = c->next)
        if (format_allows(store_format(w->api->store), GATE_MERGED_SPREAD_KEYS))
            merge_keys(w, &labels, c, "matchLabelKeys", "In");
}
