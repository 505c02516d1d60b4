/* See regex_class.h. */
#include "kube/cel/regex/regex_class.h"

#include <ctype.h>
#include <stdlib.h>

#include "kube/cel/regex/unicode.h"

#define RANGES(pairs) {pairs, sizeof(pairs) - 1}

static const struct {
    const char *name;
    struct str ranges;
} posix_classes[] = {
    {"alnum", RANGES("09AZaz")},
    {"alpha", RANGES("AZaz")},
    {"ascii", RANGES("\0\x7f")},
    {"blank", RANGES("\t\t  ")},
    {"cntrl", RANGES("\0\x1f\x7f\x7f")},
    {"digit", RANGES("09")},
    {"graph", RANGES("!~")},
    {"lower", RANGES("az")},
    {"print", RANGES(" ~")},
    {"punct", RANGES("!/:@[`{~")},
    {"space", RANGES("\t\r  ")},
    {"upper", RANGES("AZ")},
    {"word", RANGES("az09AZ__")},
    {"xdigit", RANGES("09AFaf")},
};

bool regex_posix_class(struct str name, struct regex_named_class *ret)
{
    for (size_t i = 0; i < sizeof posix_classes / sizeof *posix_classes; i++)
        if (str_is(name, posix_classes[i].name)) {
            *ret = (struct regex_named_class){.ascii = &posix_classes[i].ranges};
            return true;
        }
    return false;
}

bool regex_perl_class(int letter, struct regex_named_class *ret)
{
    static const struct str space = RANGES("\t\n\f\r  ");
    switch (tolower(letter)) {
    case 'd':
        return regex_posix_class(STR("digit"), ret);
    case 'w':
        return regex_posix_class(STR("word"), ret);
    case 's':
        *ret = (struct regex_named_class){.ascii = &space};
        return true;
    default:
        return false;
    }
}

bool regex_unicode_class(struct str name, struct regex_named_class *ret)
{
    const uint32_t categories = unicode_categories_named(name),
                   script = categories ? 0 : unicode_script_named(name);
    if (!categories && !script)
        return unicode_name_is(name, "ASCII") && regex_posix_class(STR("ascii"), ret);
    *ret = (struct regex_named_class){.categories = categories,
                                      .script = script,
                                      .never_folded =
                                          categories == unicode_categories_named(STR("LC"))};
    return true;
}

int regex_class_add_range(struct arena *a, struct regex_class *set, struct regex_range range)
{
    const size_t count = set->range_count;
    if (!(count & (count - 1))) { /* the capacity is a power of two */
        struct regex_range *ranges = arena_alloc(a, (count ? 2 * count : 1) * sizeof *ranges);
        if (!ranges)
            return -E_NOMEM;
        if (count)
            memcpy(ranges, set->ranges, count * sizeof *ranges);
        set->ranges = ranges;
    }
    set->ranges[set->range_count++] = range;
    return 0;
}

int regex_class_add_named(struct arena *a, struct regex_class *set, struct regex_named_class named)
{
    for (const struct regex_named_class *n = set->named; n; n = n->next)
        if (n->ascii == named.ascii && n->categories == named.categories &&
            n->script == named.script && n->negated == named.negated)
            return 0;
    struct regex_named_class *added = arena_alloc(a, sizeof *added);
    if (!added)
        return -E_NOMEM;
    *added = named;
    added->next = set->named;
    set->named = added;
    set->named_count++;
    return 0;
}

static int by_low(const void *x, const void *y)
{
    const struct regex_range *a = x, *b = y;
    return a->low < b->low ? -1 : a->low > b->low;
}

void regex_class_finish(struct regex_class *set)
{
    if (set->range_count < 2)
        return;
    struct regex_range *last = set->ranges;
    qsort(set->ranges, set->range_count, sizeof *last, by_low);
    for (uint32_t i = 1; i < set->range_count; i++) {
        if (set->ranges[i].low > last->high + 1)
            *++last = set->ranges[i];
        else if (set->ranges[i].high > last->high)
            last->high = set->ranges[i].high;
    }
    set->range_count = (uint32_t)(last - set->ranges) + 1;
}

static bool in_ranges(const struct regex_class *set, uint32_t c)
{
    uint32_t low = 0, high = set->range_count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (c < set->ranges[middle].low)
            high = middle;
        else if (c > set->ranges[middle].high)
            low = middle + 1;
        else
            return true;
    }
    return false;
}

static bool in_named(const struct regex_named_class *n, uint32_t c)
{
    if (!n->ascii)
        return n->script ? unicode_script(c) == n->script
                         : (unicode_category(c) & n->categories) != 0;
    for (size_t i = 0; i < n->ascii->n; i += 2)
        if (c >= (uint8_t)n->ascii->p[i] && c <= (uint8_t)n->ascii->p[i + 1])
            return true;
    return false;
}

/* named: NULL for the ranges. */
static bool part_has(const struct regex_class *set, const struct regex_named_class *named,
                     uint32_t c)
{
    uint32_t other = c;
    do {
        if (named ? in_named(named, other) : in_ranges(set, other))
            return true;
    } while (set->fold && !(named && named->never_folded) &&
             (other = unicode_next_case(other)) != c);
    return false;
}

bool regex_class_has(const struct regex_class *set, uint32_t c)
{
    bool has = set->range_count && part_has(set, NULL, c);
    for (const struct regex_named_class *n = set->named; n && !has; n = n->next)
        has = part_has(set, n, c) != n->negated;
    return has != set->negated;
}
