/* See table.h. */
#include "controlplane/api/usage/table.h"

#include "lib/base/limits.h"

void usage_table_init(struct usage_table *t)
{
    *t = (struct usage_table){0};
    arena_init(&t->arena, LIMIT_REQUEST_ARENA);
}

void usage_table_done(struct usage_table *t)
{
    map_done(&t->index, NULL);
    arena_done(&t->arena);
    usage_table_init(t);
}

static struct usage_row *row_new(struct usage_table *t, struct str key)
{
    struct usage_row *row = arena_alloc(&t->arena, sizeof *row);
    key = arena_str(&t->arena, key);
    if (!row || !key.p || map_set(&t->index, key, row, NULL) < 0)
        return NULL;
    *row = (struct usage_row){.next = t->first, .key = key};
    return t->first = row;
}

void usage_table_add(struct usage_table *t, struct str key, const double values[USAGE_VALUES])
{
    struct usage_row *row = key.p ? map_get(&t->index, key) : NULL;
    if (key.p && !row && (t->index.count >= USAGE_TABLE_ROWS || key.n > USAGE_KEY_MAX)) {
        key = usage_key_other((enum usage_scope)key.p[0]);
        row = map_get(&t->index, key);
    }
    if (row || (key.p && (row = row_new(t, key))))
        usage_values_add(row->of, values, USAGE_VALUES);
    else
        t->arena.failed = true;
}

void usage_values_add(double *sum, const double *values, size_t count)
{
    for (size_t i = 0; i < count; i++)
        sum[i] += values[i];
}

int64_t usage_mean(double sum, double minutes)
{
    if (minutes < 1)
        return -1;
    const double mean = sum / minutes + 0.5;
    return mean < 0 ? 0 : mean < 9e18 ? (int64_t)mean : INT64_MAX;
}

struct str usage_key(struct arena *a, enum usage_scope scope, struct str name, struct str uid)
{
    const char letter = (char)scope;
    const struct str parts[] = {{&letter, 1}, STR("/"), name, STR("/"), uid};
    return arena_join(a, parts, scope == USAGE_NAMESPACE && uid.n ? 5 : 3);
}

struct str usage_key_other(enum usage_scope scope)
{
    return scope == USAGE_NODE ? STR("n/" USAGE_OTHER) : STR("s/" USAGE_OTHER);
}

struct str usage_key_name(struct str key)
{
    struct str name = STR("");
    str_split(&key, '/', &name);
    str_split(&key, '/', &name);
    return name;
}
