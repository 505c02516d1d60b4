/* See list_items.h. */
#include "api/verbs/list_items.h"

#include "api/reply.h"
#include "api/server.h"

enum { KEPT_BYTES = 32 * 1024 * 1024, KEPT_MS = 30 * 1000 };

struct list_items {
    struct map by_key; /* struct item, by the key in the store */
    struct arena arena;
    struct buf scratch;
    int64_t until_ms;
};

struct item {
    int64_t revision;
    const struct schema_resource *as; /* NULL: its metadata, which is the same in all versions */
    size_t size;
    char bytes[];
};

void list_items_expire(struct api *api, bool now)
{
    struct list_items *all = api->list_items;
    if (!all || (!now && loop_now_ms(api->loop) < all->until_ms))
        return;
    map_done(&all->by_key, NULL);
    arena_done(&all->arena);
    buf_done(&all->scratch);
    mem_free(all);
    api->list_items = NULL;
}

static struct list_items *items_of(struct api *api)
{
    if (api->list_items)
        return api->list_items;
    struct list_items *all = mem_zalloc(sizeof *all);
    if (!all)
        return NULL;
    arena_init(&all->arena, KEPT_BYTES);
    buf_init(&all->scratch, LIMIT_REQUEST_ARENA);
    all->until_ms = loop_now_ms(api->loop) + KEPT_MS;
    api->list_items = all;
    return all;
}

int list_item_encode(struct api_request *r, struct store_value *v, struct str *ret)
{
    const struct schema_resource *as = r->accept.form == FORM_PARTIAL ? NULL : r->resource;
    struct list_items *all = items_of(r->api);
    if (!all)
        return -E_NOMEM;
    struct item *item = map_get(&all->by_key, store_value_key(v));
    if (item && item->revision == v->mod_revision && item->as == as) {
        *ret = str_make(item->bytes, item->size);
        return 0;
    }
    buf_clear(&all->scratch);
    int rc = form_list_value(r, &all->scratch, v);
    if (rc < 0)
        return rc;
    *ret = buf_str(&all->scratch);
    item = arena_alloc(&all->arena, sizeof *item + ret->n);
    if (item && map_set(&all->by_key, store_value_key(v), item, NULL) == 0) {
        *item = (struct item){v->mod_revision, as, ret->n};
        memcpy(item->bytes, ret->p, ret->n);
    }
    return 0;
}
