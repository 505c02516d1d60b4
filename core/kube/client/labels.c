/* See labels.h. */
#include "kube/client/labels.h"

const char *labels_value(char to[LABELS_VALUE], const char *ns, struct str key, struct str value)
{
    const struct str parts[] = {str_of(ns), STR("/"), key, STR("="), value};
    size_t n = 0;
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        if (!str_copy(to + n, LABELS_VALUE - n, parts[i]))
            break;
        n += parts[i].n;
    }
    return to;
}

void labels_index(const struct json *tree, void (*emit)(void *, const char *), void *arg)
{
    char value[LABELS_VALUE];
    const char *ns = json_path_cstr(tree, "metadata.namespace");
    emit(arg, labels_value(value, ns, STR(""), STR("")));
    for (const struct json *l = json_first(json_path(tree, "metadata.labels")); l; l = l->next)
        emit(arg, labels_value(value, ns, l->key, json_str(l)));
}

void labels_index_orphan(const struct json *tree, void (*emit)(void *, const char *), void *arg)
{
    const struct json *owner = json_first(json_path(tree, "metadata.ownerReferences"));
    while (owner && !json_path_bool(owner, "controller", false))
        owner = owner->next;
    if (!owner)
        labels_index(tree, emit, arg);
}

static void each_with(const struct cache *c, const char *index, const char *ns,
                      const struct selector_term *t, bool (*fn)(void *ctx, struct object *o),
                      void *ctx)
{
    char value[LABELS_VALUE];
    for (uint32_t i = 0; i < t->value_count; i++)
        if (i == 0 || !str_eq(t->values[i], t->values[i - 1]))
            cache_index_each(c, index, labels_value(value, ns, t->key, t->values[i]), fn, ctx);
}

static const struct selector_term *rarest(const struct cache *c, const char *index, const char *ns,
                                          const struct selector *s)
{
    char value[LABELS_VALUE];
    const struct selector_term *best = NULL;
    size_t fewest = SIZE_MAX;
    for (uint32_t i = 0; i < s->term_count; i++) {
        const struct selector_term *t = &s->terms[i];
        size_t count = 0;
        for (uint32_t k = 0; k < t->value_count; k++)
            count += cache_index_count(c, index, labels_value(value, ns, t->key, t->values[k]));
        if (t->op == SELECTOR_IN && count < fewest) {
            fewest = count;
            best = t;
        }
    }
    return best;
}

void labels_candidates(const struct cache *c, const char *index, const char *ns,
                       const struct selector *s, bool (*fn)(void *ctx, struct object *o), void *ctx)
{
    char value[LABELS_VALUE];
    const struct selector_term *t = rarest(c, index, ns, s);
    if (t)
        each_with(c, index, ns, t, fn, ctx);
    else if (!s->nothing)
        cache_index_each(c, index, labels_value(value, ns, STR(""), STR("")), fn, ctx);
}

/* The longest value is most often a name or a hash, which few share. */
const struct json *labels_most_selective(const struct json *labels)
{
    const struct json *best = NULL;
    for (const struct json *l = json_first(labels); l; l = l->next)
        if (json_str(l).n > json_str(best).n)
            best = l;
    return best;
}

void labels_index_selects(const struct json *tree, void (*emit)(void *, const char *), void *arg)
{
    char value[LABELS_VALUE];
    const struct json *selector = json_path(tree, "spec.selector");
    const struct json *labels = json_get(selector, "matchLabels");
    const struct json *best = labels_most_selective(labels ? labels : selector);
    if (!json_absent(selector))
        emit(arg, labels_value(value, json_path_cstr(tree, "metadata.namespace"),
                               best ? best->key : STR(""), json_str(best)));
}

struct candidates {
    const struct cache *cache;
    bool (*fn)(void *ctx, struct object *o);
    void *ctx;
};

static void each_candidate(void *arg, const char *value)
{
    const struct candidates *s = arg;
    cache_index_each(s->cache, "selects", value, s->fn, s->ctx);
}

void labels_candidate_selectors(const struct cache *c, const struct json *tree,
                                bool (*fn)(void *ctx, struct object *o), void *ctx)
{
    labels_index(tree, each_candidate, &(struct candidates){c, fn, ctx});
}
