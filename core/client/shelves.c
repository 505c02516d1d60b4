/* See shelves.h. */
#include "client/shelves.h"

struct shelf {
    struct list items;
    size_t count;
    char name[];
};

struct shelved {
    struct list link;
    struct shelved *next; /* of the same item */
    struct shelf *shelf;
    void *item;
};

static struct shelf *shelf_of(struct shelves *s, struct str name)
{
    struct shelf *shelf = map_get(&s->by_name, name);
    if (shelf)
        return shelf;
    shelf = mem_zalloc(sizeof *shelf + name.n + 1);
    if (!shelf || map_set(&s->by_name, name, shelf, NULL) < 0) {
        mem_free(shelf);
        return NULL;
    }
    memcpy(shelf->name, name.p, name.n);
    list_init(&shelf->items);
    return shelf;
}

int shelves_put(struct shelves *s, const char *name, void *item, struct shelved **places)
{
    if (*places && cstr_eq((*places)->shelf->name, name))
        return 0;
    struct shelved *place = mem_alloc(sizeof *place);
    struct shelf *shelf = place ? shelf_of(s, str_of(name)) : NULL;
    if (!shelf) {
        mem_free(place);
        return -E_NOMEM;
    }
    *place = (struct shelved){.next = *places, .shelf = shelf, .item = item};
    *places = place;
    list_push_back(&shelf->items, &place->link);
    shelf->count++;
    return 0;
}

void shelves_take(struct shelves *s, struct shelved **places)
{
    while (*places) {
        struct shelved *place = *places;
        *places = place->next;
        list_remove(&place->link);
        if (--place->shelf->count == 0)
            mem_free(map_remove(&s->by_name, str_of(place->shelf->name)));
        mem_free(place);
    }
    if (!s->by_name.count) {
        map_done(&s->by_name, NULL);
        map_init(&s->by_name);
    }
}

size_t shelves_count(const struct shelves *s, const char *name)
{
    const struct shelf *shelf = map_get(&s->by_name, str_of(name));
    return shelf ? shelf->count : 0;
}

void shelves_each(const struct shelves *s, const char *name, shelves_fn *fn, void *ctx)
{
    const struct shelf *shelf = map_get(&s->by_name, str_of(name));
    const struct shelved *place;
    if (!shelf)
        return;
    LIST_EACH(place, &shelf->items, link)
    {
        fn(ctx, place->item);
    }
}

const struct selector_term *shelves_rarest(const struct shelves *s, const char *ns,
                                           const struct selector *selector, size_t *ret_count)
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
            count += shelves_count(s, labels_value(name, ns, t->key, t->values[k]));
        if (count < *ret_count) {
            *ret_count = count;
            best = t;
        }
    }
    return best;
}

int shelves_put_selector(struct shelves *s, const char *ns, const struct selector *selector,
                         void *item, struct shelved **places)
{
    char name[LABELS_VALUE];
    size_t others;
    const struct selector_term *t = shelves_rarest(s, ns, selector, &others);
    int rc = 0;
    if (!t && !selector->nothing)
        return shelves_put(s, labels_value(name, ns, STR(""), STR("")), item, places);
    for (uint32_t i = 0; t && i < t->value_count && rc == 0; i++)
        rc = shelves_put(s, labels_value(name, ns, t->key, t->values[i]), item, places);
    return rc;
}

void shelves_suitors(const struct shelves *s, const char *ns, const struct json *labels,
                     shelves_fn *fn, void *ctx)
{
    char name[LABELS_VALUE];
    if (!s->by_name.count)
        return;
    shelves_each(s, labels_value(name, ns, STR(""), STR("")), fn, ctx);
    for (const struct json *l = json_first(labels); l; l = l->next)
        shelves_each(s, labels_value(name, ns, l->key, json_str(l)), fn, ctx);
}
