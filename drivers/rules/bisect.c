/* See bisect.h. */
#include "drivers/rules/bisect.h"

#include <stdlib.h>

#include "lib/base/arena.h"

enum { MAX_SINGLE_REJECTIONS = 8, REASONS_BYTES = 16 * 1024 * 1024 };

struct search {
    struct bisect *b;
    struct arena reasons;
    bool cumulative; /* each dry run also has all that was accepted before */
    size_t rejections;
};

static int by_shape(const void *a, const void *b)
{
    const struct bisect_element *x = a, *y = b;
    if (x->shape != y->shape)
        return x->shape < y->shape ? -1 : 1;
    return (x->index > y->index) - (x->index < y->index);
}

static void include(struct bisect *b, size_t from, size_t to, bool included)
{
    for (size_t i = from; i < to; i++)
        b->elements[i].included = included && !b->elements[i].reason;
}

static void search_range(struct search *s, size_t from, size_t to)
{
    struct bisect_element *e = s->b->elements;
    struct err why = {0};
    if (from == to)
        return;
    include(s->b, from, to, true);
    const int rc = s->b->send(s->b, false, &why);
    include(s->b, from, to, rc == 0 && s->cumulative);
    if (rc == 0)
        return;
    if (to - from > 1 &&
        (s->rejections < MAX_SINGLE_REJECTIONS || e[from].shape != e[to - 1].shape)) {
        search_range(s, from, from + (to - from) / 2);
        search_range(s, from + (to - from) / 2, to);
        return;
    }
    const char *reason = arena_strdup(&s->reasons, why.text);
    s->rejections++;
    for (size_t i = from; i < to; i++)
        if (!e[i].reason)
            e[i].reason = reason ? reason : err_text(rc);
}

static int search_and_commit(struct search *s, struct err *err)
{
    include(s->b, 0, s->b->count, false);
    search_range(s, 0, s->b->count);
    include(s->b, 0, s->b->count, true);
    return s->b->send(s->b, true, err);
}

int bisect_commit(struct bisect *b, const struct rejections *to, struct err *err)
{
    struct search s = {.b = b};
    struct err first = {0};
    qsort(b->elements, b->count, sizeof *b->elements, by_shape);
    include(b, 0, b->count, false);
    int rc = b->send(b, false, err);
    if (rc < 0)
        return rc;
    arena_init(&s.reasons, REASONS_BYTES);
    rc = search_and_commit(&s, &first);
    if (rc < 0) { /* elements that pass apart conflict, or exceed a limit together */
        s.cumulative = true;
        rc = search_and_commit(&s, err);
    }
    for (size_t i = 0; i < b->count && rc == 0; i++)
        if (b->elements[i].reason)
            to->report(to->ctx, b->elements[i].index, b->elements[i].reason);
    arena_done(&s.reasons);
    return rc;
}
