/* See job_indexes.h. */
#include "controlplane/controllers/batch/job_indexes.h"

#include <stdlib.h>

#include "lib/base/buf.h"
#include "lib/base/limits.h"

static void add(struct job_indexes *s, int64_t first, int64_t last)
{
    struct job_range *r = s->count ? &s->at[s->count - 1] : NULL;
    if (r && first <= r->last + 1)
        r->last = last > r->last ? last : r->last;
    else
        s->at[s->count++] = (struct job_range){first, last};
}

struct job_indexes job_indexes_parse(struct arena *a, struct str text, int64_t below)
{
    struct str rest = text, part, first;
    struct job_indexes s = {0};
    size_t most = 1;
    for (size_t i = 0; i < text.n; i++)
        most += text.p[i] == ',';
    s.at = text.n ? arena_alloc(a, most * sizeof *s.at) : NULL;
    while (s.at && str_split(&rest, ',', &part)) {
        int64_t low, high;
        if (!str_split(&part, '-', &first) || str_to_i64(first, &low) < 0 || low >= below ||
            (part.p && str_to_i64(part, &high) < 0))
            break;
        high = part.p ? high : low;
        add(&s, low, high < below ? high : below - 1);
    }
    return s;
}

static int ascending(const void *pa, const void *pb)
{
    int64_t a = *(const int64_t *)pa, b = *(const int64_t *)pb;
    return (a > b) - (a < b);
}

struct job_indexes job_indexes_of(struct arena *a, int64_t *values, size_t count)
{
    struct job_indexes s = {0};
    s.at = count ? arena_alloc(a, count * sizeof *s.at) : NULL;
    if (!s.at)
        return s;
    qsort(values, count, sizeof values[0], ascending);
    for (size_t i = 0; i < count; i++)
        add(&s, values[i], values[i]);
    return s;
}

struct job_indexes job_indexes_join(struct arena *a, const struct job_indexes *x, const struct job_indexes *y)
{
    struct job_indexes s = {0};
    size_t i = 0, j = 0;
    s.at = x->count + y->count ? arena_alloc(a, (x->count + y->count) * sizeof *s.at) : NULL;
    while (s.at && (i < x->count || j < y->count)) {
        bool left = j == y->count || (i < x->count && x->at[i].first <= y->at[j].first);
        const struct job_range *r = left ? &x->at[i++] : &y->at[j++];
        add(&s, r->first, r->last);
    }
    return s;
}

int64_t job_indexes_total(const struct job_indexes *s)
{
    int64_t n = 0;
    for (size_t i = 0; i < s->count; i++)
        n += s->at[i].last - s->at[i].first + 1;
    return n;
}

int64_t job_indexes_common(const struct job_indexes *x, const struct job_indexes *y)
{
    int64_t n = 0;
    for (size_t i = 0, j = 0; i < x->count && j < y->count;) {
        const struct job_range *a = &x->at[i], *b = &y->at[j];
        int64_t first = a->first > b->first ? a->first : b->first;
        int64_t last = a->last < b->last ? a->last : b->last;
        n += last >= first ? last - first + 1 : 0;
        if (a->last < b->last)
            i++;
        else
            j++;
    }
    return n;
}

bool job_indexes_has(const struct job_indexes *s, int64_t index)
{
    size_t low = 0, high = s->count;
    while (low < high) {
        size_t middle = (low + high) / 2;
        if (s->at[middle].last < index)
            low = middle + 1;
        else
            high = middle;
    }
    return low < s->count && s->at[low].first <= index;
}

const char *job_indexes_text(struct arena *a, const struct job_indexes *s)
{
    struct buf text CLEANUP_BUF;
    buf_init(&text, LIMIT_BODY_BYTES);
    for (size_t i = 0; i < s->count; i++) {
        const struct job_range *r = &s->at[i];
        buf_printf(&text, "%s%lld", i ? "," : "", (long long)r->first);
        if (r->last > r->first)
            buf_printf(&text, "%c%lld", r->last == r->first + 1 ? ',' : '-', (long long)r->last);
    }
    a->failed |= text.failed;
    struct str kept = arena_str(a, buf_str(&text));
    return kept.p ? kept.p : "";
}
