/* See selector_text.h. */
#include "lib/codec/selector_text.h"

#include <stdlib.h>

struct position {
    struct str key;
    uint32_t index;
};

static int by_key(const void *x, const void *y)
{
    const struct position *a = x, *b = y;
    const int order = str_cmp(a->key, b->key);
    return order ? order : (a->index > b->index) - (a->index < b->index);
}

void selector_text_write(struct buf *out, const struct selector *s, uint32_t label_count)
{
    CLEANUP_FREE struct position *sorted = mem_alloc((s->term_count + 1) * sizeof *sorted);
    if (!sorted) {
        out->failed = true;
        return;
    }
    for (uint32_t i = 0; i < s->term_count; i++)
        sorted[i] = (struct position){s->terms[i].key, i};
    qsort(sorted, s->term_count, sizeof *sorted, by_key);
    for (uint32_t i = 0; i < s->term_count; i++) {
        const struct selector_term *t = &s->terms[sorted[i].index];
        buf_puts(out, i ? "," : "");
        if (sorted[i].index >= label_count && t->value_count == 1)
            buf_printf(out, STR_FMT " %s (" STR_FMT ")", STR_ARG(t->key),
                       t->op == SELECTOR_IN ? "in" : "notin", STR_ARG(t->values[0]));
        else
            selector_write(out, &(struct selector){.term_count = 1, .terms = t});
    }
}
