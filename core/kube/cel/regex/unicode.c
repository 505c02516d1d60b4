/* See unicode.h. An element of category_runs and script_runs is the first code point of a run,
 * shifted left by 8, and its value. */
#include "kube/cel/regex/unicode.h"

#include <ctype.h>
#include <stdlib.h>

#include "kube/cel/regex/unicode_tables.h"

#define COUNT(array) (sizeof(array) / sizeof *(array))

static uint32_t run_value(const uint32_t *runs, size_t count, uint32_t c)
{
    size_t low = 0, high = count;
    while (high - low > 1) {
        size_t middle = (low + high) / 2;
        if (runs[middle] >> 8 <= c)
            low = middle;
        else
            high = middle;
    }
    return runs[low] & 0xff;
}

uint32_t unicode_category(uint32_t c)
{
    return 1u << run_value(category_runs, COUNT(category_runs), c);
}

uint32_t unicode_script(uint32_t c)
{
    return run_value(script_runs, COUNT(script_runs), c);
}

bool unicode_name_is(struct str name, const char *known)
{
    for (size_t i = 0; i < name.n; i++) {
        if (name.p[i] == '_' || name.p[i] == '-' || name.p[i] == ' ')
            continue;
        known += *known == '_';
        if (!*known || tolower((unsigned char)name.p[i]) != tolower(*known))
            return false;
        known++;
    }
    return !*known;
}

uint32_t unicode_categories_named(struct str name)
{
    for (size_t i = 0; i < COUNT(category_names); i++)
        if (unicode_name_is(name, category_names[i].name))
            return category_names[i].categories;
    if (unicode_name_is(name, "Assigned"))
        return ~unicode_categories_named(STR("Cn"));
    return unicode_name_is(name, "Any") ? UINT32_MAX : 0;
}

uint32_t unicode_script_named(struct str name)
{
    for (uint32_t i = 1; i < COUNT(script_names); i++)
        if (unicode_name_is(name, script_names[i]))
            return i;
    return 0;
}

static int compare_to_run(const void *key, const void *element)
{
    const uint32_t *c = key;
    const struct fold_run *run = element;
    return *c < run->first ? -1 : *c > run->last;
}

uint32_t unicode_next_case(uint32_t c)
{
    const struct fold_run *run =
        bsearch(&c, fold_runs, COUNT(fold_runs), sizeof *run, compare_to_run);
    if (!run)
        return c;
    return run->delta ? c + (uint32_t)run->delta : run->first + ((c - run->first) ^ 1);
}
