/* Fuzzes a host, a path and a route set, one per line. Path normalization must be idempotent, and
 * removing a set must leave nothing in the table. */
#include <stdlib.h>

#include "node/ingress/routes.h"
#include "node/ingress/target.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void look_up(struct route_query *q, struct str text)
{
    struct route_table table = {0};
    struct route_set *set;
    struct str group;
    if (route_set_new(STR("set"), text, &set, NULL) < 0 || route_table_put(&table, set) < 0)
        return;
    const struct route *r = route_table_find(&table, q);
    for (unsigned i = 1; r && r->regex && i < 4; i++)
        if (regex_find_group(r->regex, q->path, i, ROUTE_REGEX_STEPS, &group) == 0 &&
            group.n > q->path.n)
            abort();
    route_table_remove(&table, STR("set"));
    if (table.sites.count)
        abort();
    route_table_done(&table);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct http_head head = {.method = "GET"};
    struct arena a CLEANUP_ARENA = {0};
    struct route_query q = {.port = 80, .query = STR("q=1"), .head = &head, .arena = &a};
    struct str rest = str_make(data, size), host, path, again;
    bool dots;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (!str_split(&rest, '\n', &host) || !str_split(&rest, '\n', &path) || !rest.p ||
        target_host(&a, host, &q.host) < 0 || target_path(&a, path, &q.path, &dots) < 0)
        return 0;
    if (target_path(&a, target_escape(&a, q.path, false), &again, &dots) < 0 || dots ||
        !str_eq(again, q.path))
        abort();
    look_up(&q, rest);
    return 0;
}
