/* See selector_index.h. */
#include "kube/client/selector_index.h"

struct bucket {
    struct list items;
    size_t count;
    char name[];
};

struct selector_index_entry {
    struct list link;
    struct selector_index_entry *next; /* of the same item */
    struct bucket *bucket;
    void *item;
};

static struct bucket *bucket_of(struct selector_index *s, struct str name)
{
    struct bucket *bucket = map_get(&s->by_name, name);
    if (bucket)
        return bucket;
    bucket = mem_zalloc(sizeof *bucket + name.n + 1);
    if (!bucket || map_set(&s->by_name, name, bucket, NULL) < 0) {
        mem_free(bucket);
        return NULL;
    }
    memcpy(bucket->name, name.p, name.n);
    list_init(&bucket->items);
    return bucket;
}

int selector_index_add(struct selector_index *s, const char *name, void *item,
                       struct selector_index_entry **places)
{
    if (*places && cstr_eq((*places)->bucket->name, name))
        return 0;
    struct selector_index_entry *place = mem_alloc(sizeof *place);
    struct bucket *bucket = place ? bucket_of(s, str_of(name)) : NULL;
    if (!bucket) {
        mem_free(place);
        return -E_NOMEM;
    }
    *place = (struct selector_index_entry){.next = *places, .bucket = bucket, .item = item};
    *places = place;
    list_push_back(&bucket->items, &place->link);
    bucket->count++;
    return 0;
}

void selector_index_remove(struct selector_index *s, struct selector_index_entry **places)
{
    while (*places) {
        struct selector_index_entry *place = *places;
        *places = place->next;
        list_remove(&place->link);
        if (--place->bucket->count == 0)
            mem_free(map_remove(&s->by_name, str_of(place->bucket->name)));
        mem_free(place);
    }
    if (!s->by_name.count) {
        map_done(&s->by_name, NULL);
        map_init(&s->by_name);
    }
}

size_t selector_index_count(const struct selector_index *s, const char *name)
{
    const struct bucket *bucket = map_get(&s->by_name, str_of(name));
    return bucket ? bucket->count : 0;
}

void selector_index_each(const struct selector_index *s, const char *name, selector_index_fn *fn,
                         void *ctx)
{
    const struct bucket *bucket = map_get(&s->by_name, str_of(name));
    const struct selector_index_entry *place;
    if (!bucket)
        return;
    LIST_EACH (place, &bucket->items, link) {
        fn(ctx, place->item);
    }
}

const struct selector_term *selector_index_rarest(const struct selector_index *s, const char *ns,
                                                  const struct selector *selector,
                                                  size_t *ret_count)
{
    char name[LABELS_VALUE];
    const struct selector_term *best = NULL;
    *ret_count = SIZE_MAX;
    for (uint32_t i = 0; i < selector->term_count; i++) {
        const struct selector_term *t = &selector->terms[i];
        size_t count = 0;
        if (t->op != SELECTOR_IN)
            continue;
        for (uint32_t k = 0; k < t->value_count; k++)
            count += selector_index_count(s, labels_value(name, ns, t->key, t->values[k]));
        if (count < *ret_count) {
            *ret_count = count;
            best = t;
        }
    }
    return best;
}

int selector_index_add_selector(struct selector_index *s, const char *ns,
                                const struct selector *selector, void *item,
                                struct selector_index_entry **places)
{
    char name[LABELS_VALUE];
    size_t others;
    const struct selector_term *t = selector_index_rarest(s, ns, selector, &others);
    int rc = 0;
    if (!t && !selector->nothing)
        return selector_index_add(s, labels_value(name, ns, STR(""), STR("")), item, places);
    for (uint32_t i = 0; t && i < t->value_count && rc == 0; i++)
        rc = selector_index_add(s, labels_value(name, ns, t->key, t->values[i]), item, places);
    return rc;
}

void selector_index_candidates(const struct selector_index *s, const char *ns,
                               const struct json *labels, selector_index_fn *fn, void *ctx)
{
    char name[LABELS_VALUE];
    if (!s->by_name.count)
        return;
    selector_index_each(s, labels_value(name, ns, STR(""), STR("")), fn, ctx);
    for (const struct json *l = json_first(labels); l; l = l->next)
        selector_index_each(s, labels_value(name, ns, l->key, json_str(l)), fn, ctx);
}
