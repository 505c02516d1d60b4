/* See query.h. */
#include "controlplane/api/usage/query.h"

int usage_result_init(struct usage_result *result, const struct usage_query *q)
{
    *result = (struct usage_result){0};
    usage_table_init(&result->totals);
    if (!q->key[0])
        return 0;
    result->points = mem_zalloc(usage_window_points(&q->window) * sizeof *result->points);
    return result->points ? 0 : -E_NOMEM;
}

void usage_result_done(struct usage_result *result)
{
    usage_table_done(&result->totals);
    mem_free(result->points);
    result->points = NULL;
}

void usage_result_add(struct usage_result *result, const struct usage_query *q,
                      const struct usage_record *r)
{
    const struct usage_window *w = &q->window;
    const int64_t start_s = (int64_t)r->minute * USAGE_MINUTE_S;
    const int64_t end_s = start_s + r->minutes * USAGE_MINUTE_S;
    const struct str key = str_of(q->key), other = usage_key_other(q->scope);
    struct usage_row row;
    if (start_s < w->start_s || end_s > w->end_s)
        return;
    result->sampled_minutes += r->sampled;
    for (struct str rest = r->rows; usage_rows_next(&rest, &row);) {
        if (str_eq(row.key, key)) {
            for (int64_t at_s = start_s; at_s < end_s; at_s += w->step_s)
                usage_values_add(result->points[(at_s - w->start_s) / w->step_s], row.of,
                                 USAGE_PODS);
            return;
        }
        result->limited |= str_eq(row.key, other); /* it is the last of its scope */
        if (!key.n && row.key.p[0] == (char)q->scope) {
            const struct str name = usage_key_name(row.key);
            row.key.n = (size_t)(name.p + name.n - row.key.p);
            usage_table_add(&result->totals, row.key, row.of);
        }
    }
}
