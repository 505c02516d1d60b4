/* See rule_index.h. */
#include "controlplane/api/auth/rule_index.h"

#include <stdlib.h>

enum { MATCHES = 3 }; /* the value, "*", and a wildcard with its subresource */

const struct strs *rule_list(const struct rule *r, enum rule_level level)
{
    const struct strs *lists[] = {[VERB] = &r->verbs,
                                  [GROUP] = &r->groups,
                                  [RESOURCE] = &r->resources,
                                  [NAME] = &r->names,
                                  [URL] = &r->urls};
    return lists[level];
}

static int by_address(const void *a, const void *b)
{
    const struct rule *const *x = a, *const *y = b;
    return (*x > *y) - (*x < *y);
}

static bool set_has(const struct rule_set *s, const struct rule *r)
{
    return s && s->count && bsearch(&r, s->at, s->count, sizeof(void *), by_address);
}

static void set_add(struct arena *a, struct rule_set *s, const struct rule *r)
{
    if (s->count && s->at[s->count - 1] == r)
        return;
    if ((s->count & (s->count - 1)) == 0) { /* it is full at each power of two */
        const struct rule **at = arena_alloc(a, (s->count ? 2 * s->count : 1) * sizeof(void *));
        if (!at)
            return;
        s->at = s->count ? memcpy(at, s->at, s->count * sizeof(void *)) : at;
    }
    s->at[s->count++] = r;
}

static void add_value(struct arena *a, struct map *m, struct str value, const struct rule *r)
{
    struct rule_set *s = map_get(m, value);
    if (!s && (!(s = arena_zalloc(a, sizeof *s)) || map_set(m, value, s, NULL) < 0))
        a->failed = true;
    else
        set_add(a, s, r);
}

static void add_rule(struct rule_index *x, struct arena *a, const struct rule *r)
{
    set_add(a, &x->all, r);
    if (!r->names.count)
        set_add(a, &x->unnamed, r);
    for (enum rule_level level = VERB; level < URL; level++)
        for (size_t i = 0; i < rule_list(r, level)->count; i++) {
            const struct str value = rule_list(r, level)->at[i];
            add_value(a, &x->by_value[level], value, r);
            if (level == RESOURCE && str_starts(value, STR("*/")))
                add_value(a, &x->by_subresource, str_make(value.p + 2, value.n - 2), r);
        }
}

void rule_index_init(struct rule_index *x, struct arena *a, const struct rules *rules)
{
    struct buf text CLEANUP_BUF = {.max_bytes = a->cap_bytes};
    struct map seen = {0};
    *x = (struct rule_index){0};
    for (size_t i = 0; i < rules->count && !a->failed; i++) {
        void *repeated = NULL;
        buf_clear(&text);
        rule_describe(&text, &rules->at[i]);
        a->failed |= text.failed || map_set(&seen, buf_str(&text), x, &repeated) < 0;
        if (!repeated)
            add_rule(x, a, &rules->at[i]);
    }
    map_done(&seen, NULL);
}

void rule_index_done(struct rule_index *x)
{
    for (enum rule_level level = VERB; level < URL; level++)
        map_done(&x->by_value[level], NULL);
    map_done(&x->by_subresource, NULL);
}

/* Each of the sets may be NULL. */
static void find(const struct rule_index *x, enum rule_level level, struct str value,
                 const struct rule_set *ret_sets[MATCHES])
{
    const ptrdiff_t slash = level == RESOURCE ? str_find_byte(value, '/') : -1;
    const struct str sub =
        slash < 0 ? STR("") : str_make(value.p + slash + 1, value.n - (size_t)slash - 1);
    value.n -= slash >= 0 && !sub.n;
    ret_sets[0] = map_get(&x->by_value[level], value);
    ret_sets[1] = level == NAME ? &x->unnamed : map_get(&x->by_value[level], STR("*"));
    ret_sets[2] = sub.n ? map_get(&x->by_subresource, sub) : NULL;
}

bool rule_index_has(const struct rule_index *x, const struct rule *r, enum rule_level level,
                    struct str value)
{
    const struct rule_set *sets[MATCHES];
    find(x, level, value, sets);
    return set_has(sets[0], r) || set_has(sets[1], r) || set_has(sets[2], r);
}

/* room NULL: only counts. */
static size_t collect(const struct rule_index *x, enum rule_level level, struct strs values,
                      const struct rule **room)
{
    size_t count = 0;
    for (size_t i = 0; i < values.count; i++) {
        const struct rule_set *sets[MATCHES];
        find(x, level, values.at[i], sets);
        for (size_t k = 0; k < MATCHES; k++) {
            const size_t n = sets[k] ? sets[k]->count : 0;
            if (room && n)
                memcpy(room + count, sets[k]->at, n * sizeof(void *));
            count += n;
        }
    }
    return count;
}

size_t rule_index_estimate(const struct rule_index *x, enum rule_level level, struct strs values)
{
    return collect(x, level, values, NULL);
}

struct rule_set rule_index_select(const struct rule_index *x, enum rule_level level,
                                  struct strs values, struct rule_set among,
                                  const struct rule **room)
{
    const size_t count = collect(x, level, values, room);
    size_t kept = 0;
    qsort(room, count, sizeof(void *), by_address);
    for (size_t i = 0; i < count; i++)
        if ((!kept || room[kept - 1] != room[i]) && set_has(&among, room[i]))
            room[kept++] = room[i];
    return (struct rule_set){room, kept};
}
