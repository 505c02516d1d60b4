/* See merged_list.h. */
#include "kube/schema/merged_list.h"

struct merged_element {
    struct json *value; /* NULL: removed, or already written */
    uint32_t group, next_in_group;
};

struct merged_group {
    const struct json *identity;
    uint32_t first, last;
    uint32_t original; /* its first element in the list as it was */
    bool named;
};

/* Values that json_equal finds equal have the same hash. */
static uint64_t hash_value(const struct json *j)
{
    if (j->type == JSON_STRING)
        return str_hash(j->string);
    if (j->type == JSON_INT || j->type == JSON_DOUBLE) {
        const double number = j->type == JSON_INT ? (double)j->i64 : j->number;
        return number == 0 ? 0 : str_hash(str_make(&number, sizeof number));
    }
    uint64_t sum = j->type == JSON_BOOL ? UINT64_MAX - j->boolean : j->type, at = 0;
    for (const struct json *m = json_first(j); m; m = m->next) {
        const uint64_t pair[] = {j->type == JSON_OBJECT ? str_hash(m->key) : at++, hash_value(m)};
        sum += str_hash(str_make(pair, sizeof pair));
    }
    return sum;
}

static uint32_t group_of(struct merged_list *l, const struct json *element, bool create)
{
    const struct json *identity = *l->key ? json_get(element, l->key) : element;
    if (!identity)
        return 0;
    uint32_t at = (uint32_t)hash_value(identity) & l->slot_mask;
    while (l->slots[at] && !json_equal(l->groups[l->slots[at]].identity, identity))
        at = (at + 1) & l->slot_mask;
    if (!l->slots[at] && create) {
        l->slots[at] = ++l->group_count;
        l->groups[l->group_count] = (struct merged_group){.identity = identity};
    }
    return l->slots[at];
}

int merged_list_init(struct merged_list *l, struct arena *a, struct json *list, const char *key,
                     size_t room)
{
    const size_t total = 1 + json_count(list) + room;
    size_t slot_count = 4;
    while (slot_count < total + total / 2)
        slot_count *= 2;
    *l = (struct merged_list){.arena = a,
                              .list = list,
                              .key = key,
                              .elements = arena_alloc(a, total * sizeof *l->elements),
                              .groups = arena_alloc(a, total * sizeof *l->groups),
                              .slots = arena_zalloc(a, slot_count * sizeof *l->slots),
                              .order = arena_alloc(a, (room + 1) * sizeof *l->order),
                              .slot_mask = (uint32_t)slot_count - 1};
    if (!l->elements || !l->groups || !l->slots || !l->order)
        return -E_NOMEM;
    l->elements[0] = (struct merged_element){0};
    l->groups[0] = (struct merged_group){0};
    for (struct json *e = json_first(list); e; e = e->next)
        merged_list_append(l, e);
    for (uint32_t g = 1; g <= l->group_count; g++)
        l->groups[g].original = l->groups[g].first;
    return 0;
}

struct json *merged_list_find(struct merged_list *l, const struct json *like)
{
    return l->elements[l->groups[group_of(l, like, false)].first].value;
}

void merged_list_remove(struct merged_list *l, const struct json *like)
{
    struct merged_group *g = &l->groups[group_of(l, like, false)];
    for (; g->first; g->first = l->elements[g->first].next_in_group)
        l->elements[g->first].value = NULL;
}

void merged_list_append(struct merged_list *l, struct json *element)
{
    const uint32_t at = ++l->element_count, group = group_of(l, element, true);
    struct merged_group *g = &l->groups[group];
    l->elements[at] = (struct merged_element){.value = element, .group = group};
    if (!group)
        return;
    *(g->first ? &l->elements[g->last].next_in_group : &g->first) = at;
    g->last = at;
}

void merged_list_name(struct merged_list *l, const struct json *like)
{
    const uint32_t group = group_of(l, like, true);
    if (!group || l->groups[group].named)
        return;
    l->groups[group].named = true;
    l->order[l->order_count++] = group;
}

static void take(struct merged_list *l, uint32_t at, enum merged_repeats repeats, struct json *to)
{
    for (const uint32_t first = at; at;
         at = repeats == MERGED_IN_PLACE ? 0 : l->elements[at].next_in_group) {
        if (at == first || repeats == MERGED_ADJACENT)
            json_append(l->arena, to, l->elements[at].value);
        l->elements[at].value = NULL;
    }
}

static bool stood_before(const struct merged_list *l, uint32_t group, uint32_t other)
{
    return l->groups[group].original && l->groups[group].original < l->groups[other].original;
}

void merged_list_finish(struct merged_list *l, enum merged_repeats repeats)
{
    struct json all = {.type = JSON_ARRAY};
    for (uint32_t other = 1, i = 0; other <= l->element_count || i < l->order_count;) {
        const struct merged_element *e = other <= l->element_count ? &l->elements[other] : NULL;
        const uint32_t named = i < l->order_count ? l->order[i] : 0;
        if (e && (!e->value || l->groups[e->group].named))
            other++;
        else if (e && (!named || (l->groups[named].first && stood_before(l, e->group, named))))
            take(l, other++, repeats, &all);
        else
            take(l, l->groups[l->order[i++]].first, repeats, &all);
    }
    l->list->list = all.list;
}
