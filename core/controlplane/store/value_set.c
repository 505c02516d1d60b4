/* See value_set.h. */
#include "controlplane/store/value_set.h"

#include "lib/base/mem.h"

static void free_if_empty(struct value_set *set)
{
    if (!set->holders.count)
        map_done(&set->holders, NULL);
}

int value_set_add(struct value_set *set, const struct store_value *v)
{
    const struct str key = str_make(&v, sizeof v);
    size_t *holders = map_get(&set->holders, key);
    if (!holders) {
        holders = mem_zalloc(sizeof *holders);
        if (!holders || map_set(&set->holders, key, holders, NULL) < 0) {
            mem_free(holders);
            free_if_empty(set);
            return -E_NOMEM;
        }
        set->bytes += store_value_quota_bytes(v);
    }
    ++*holders;
    return 0;
}

void value_set_remove(struct value_set *set, const struct store_value *v)
{
    const struct str key = str_make(&v, sizeof v);
    size_t *holders = map_get(&set->holders, key);
    ASSERT(holders);
    if (--*holders > 0)
        return;
    mem_free(map_remove(&set->holders, key));
    set->bytes -= store_value_quota_bytes(v);
    free_if_empty(set);
}
