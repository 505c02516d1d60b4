/* See json_list_index.h. */
#include "lib/codec/json_list_index.h"

enum { SHORT_LIST = 16, WALKS_BEFORE_TABLE = 4 };

struct json_list_index json_list_index_of(const struct json *list, const char *path)
{
    return (struct json_list_index){.list = list, .path = path};
}

void json_list_index_done(struct json_list_index *x)
{
    map_done(&x->elements, NULL);
    x->walks = 0;
}

static void build_table(struct json_list_index *x)
{
    for (struct json *e = json_first(x->list); e; e = e->next) {
        const struct str value = json_path_str(e, x->path);
        if (!map_has(&x->elements, value) && map_set(&x->elements, value, e, NULL) < 0) {
            json_list_index_done(x);
            return;
        }
    }
}

struct json *json_list_index_get(struct json_list_index *x, struct str value)
{
    if (!x->elements.count && json_count(x->list) > SHORT_LIST && ++x->walks > WALKS_BEFORE_TABLE)
        build_table(x);
    if (x->elements.count)
        return map_get(&x->elements, value);
    struct json *e = json_first(x->list);
    while (e && !str_eq(json_path_str(e, x->path), value))
        e = e->next;
    return e;
}
