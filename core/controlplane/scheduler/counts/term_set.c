/* See term_set.h. */
#include "controlplane/scheduler/counts/term_set.h"

#include "lib/base/limits.h"
#include "lib/base/mem.h"

static void write_selector(struct buf *key, const struct selector *selector)
{
    buf_putc(key, selector->nothing ? '\t' : '\n');
    selector_write(key, selector);
}

static void write_term(struct buf *key, const struct sched_class *class, const struct sched_term *t)
{
    write_selector(key, &t->selector);
    buf_putc(key, '@');
    if (t->namespaces)
        json_write(key, t->namespaces);
    if (t->selects_namespaces)
        write_selector(key, &t->namespace_selector);
    else if (!t->namespaces)
        buf_puts(key, class->namespace->name);
    buf_putc(key, ';');
}

static void *copy_of(struct arena *a, const void *from, size_t bytes)
{
    return arena_strndup(a, from, bytes);
}

static void own_selector(struct arena *a, struct selector *s)
{
    struct selector_term *terms = copy_of(a, s->terms, s->term_count * sizeof *terms);
    s->terms = terms;
    for (struct selector_term *t = terms; t && t < terms + s->term_count; t++) {
        struct str *values = copy_of(a, t->values, t->value_count * sizeof *values);
        t->key = arena_str(a, t->key);
        t->values = values;
        for (uint32_t i = 0; values && i < t->value_count; i++)
            values[i] = arena_str(a, values[i]);
    }
}

static size_t size_of(const struct sched_term *t)
{
    size_t size = t->selector.term_count;
    for (uint32_t i = 0; i < t->selector.term_count; i++)
        size += t->selector.terms[i].value_count;
    return size;
}

/* Of the selectors of Services and an owner, the last is the narrowest. One that is far larger than
 * the average is passed over, because it is indexed once for each topology key. */
static const struct sched_term *leading_of(const struct sched_term *terms, size_t count)
{
    enum { TIMES_THE_AVERAGE = 8 };
    const struct sched_term *t = &terms[count - 1];
    size_t total = 0;
    for (size_t i = 0; i < count; i++)
        total += size_of(&terms[i]);
    while (size_of(t) * count > TIMES_THE_AVERAGE * total)
        t--;
    return t;
}

static void copy_terms(struct sched_term_set *set, const struct sched_term *from)
{
    struct arena *a = &set->arena;
    struct sched_term *terms = copy_of(a, from, set->count * sizeof *terms);
    for (struct sched_term *t = terms; t && t < terms + set->count; t++) {
        own_selector(a, &t->selector);
        own_selector(a, &t->namespace_selector);
        t->namespaces = t->namespaces ? json_clone(a, t->namespaces) : NULL;
    }
    set->terms = terms;
    set->leading = terms && !a->failed ? leading_of(terms, set->count) : NULL;
}

struct sched_term_set *sched_term_set_get(struct sched_state *s, const struct sched_class *querying,
                                          const struct sched_term *terms, size_t count)
{
    struct buf key CLEANUP_BUF = {.max_bytes = LIMIT_REQUEST_ARENA};
    for (size_t i = 0; i < count; i++)
        write_term(&key, querying, &terms[i]);
    if (key.failed)
        return NULL;
    struct sched_term_set *set = map_get(&s->term_sets, buf_str(&key));
    if (set) {
        set->refs++;
        return set;
    }
    if (!(set = mem_alloc(sizeof *set)))
        return NULL;
    *set = (struct sched_term_set){.refs = 1,
                                   .id = ++s->last_id,
                                   .state = s,
                                   .count = count,
                                   .namespace = querying->namespace};
    arena_init(&set->arena, LIMIT_REQUEST_ARENA);
    copy_terms(set, terms);
    set->key = arena_str(&set->arena, buf_str(&key));
    if (!set->arena.failed && map_set(&s->term_sets, set->key, set, NULL) == 0)
        return set;
    sched_term_set_unref(s, set);
    return NULL;
}

void sched_term_set_unref(struct sched_state *s, struct sched_term_set *set)
{
    if (!set || --set->refs)
        return;
    map_remove(&s->term_sets, set->key);
    arena_done(&set->arena);
    mem_free(set);
}

bool sched_term_set_matches(struct sched_term_set *set, const struct sched_class *class)
{
    if (set->last.class == class->id && set->last.regrouped == set->state->regrouped)
        return set->last.matches;
    set->last.class = class->id;
    set->last.regrouped = set->state->regrouped;
    set->last.matches = true;
    for (size_t i = 0; i < set->count && set->last.matches; i++)
        set->last.matches = sched_term_matches(&set->terms[i], set->namespace, class);
    return set->last.matches;
}
