/* See error_set.h. */
#include "controlplane/api/crd/error_set.h"

#include <ctype.h>
#include <stdlib.h>

enum { INDEX_DIGITS = 8 };

struct error_set_entry {
    const struct field_error *error;
    size_t taken; /* counted in the first of equal entries */
};

/* The next character, which after the bracket that opens an index is the one that closes it. */
static const char *advance(const char *s)
{
    size_t n = 1;
    while (*s == '[' && n <= INDEX_DIGITS && isdigit((unsigned char)s[n]))
        n++;
    return s + (s[n] == ']' ? n : 1);
}

static int compare_text(const char *a, const char *b)
{
    while (*a && *a == *b) {
        a = advance(a);
        b = advance(b);
    }
    return (unsigned char)*a - (unsigned char)*b;
}

static int compare(const void *left, const void *right)
{
    const struct error_set_entry *a = left, *b = right;
    const int order = compare_text(a->error->field, b->error->field);
    return order ? order : compare_text(a->error->message, b->error->message);
}

struct error_set error_set_of(const struct field_errors *errors)
{
    struct error_set set = {0};
    size_t listed = 0;
    for (const struct field_error *f = errors->first; f; f = f->next)
        listed++;
    set.entries = listed ? arena_zalloc(errors->arena, listed * sizeof *set.entries) : NULL;
    if (!set.entries)
        return set;
    for (const struct field_error *f = errors->first; f; f = f->next)
        set.entries[set.count++].error = f;
    qsort(set.entries, set.count, sizeof *set.entries, compare);
    return set;
}

bool error_set_take(struct error_set *set, const struct field_error *wanted)
{
    const struct error_set_entry key = {.error = wanted};
    size_t low = 0, high = set->count;
    while (low < high) {
        const size_t middle = low + (high - low) / 2;
        if (compare(&set->entries[middle], &key) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    const size_t next = low < set->count ? low + set->entries[low].taken : low;
    if (next == set->count || compare(&set->entries[next], &key) != 0)
        return false;
    set->entries[low].taken++;
    return true;
}
