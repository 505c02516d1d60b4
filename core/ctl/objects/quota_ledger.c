/* See quota_ledger.h. */
#include "ctl/objects/quota_ledger.h"

#include "base/limits.h"

static void enter(struct quota_ledger *l, const struct object *pod,
                  void (*apply)(struct amounts *s, const struct amounts *by))
{
    struct arena a CLEANUP_ARENA;
    struct amounts one;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    amounts_init(&one, &a);
    const struct quota_item item = {"", "pods", object_read(pod, &a), l->made_s};
    if (item.object && quota_in_scope(l->spec, &item))
        quota_usage(&item, &one);
    apply(&l->used, &one);
    l->broken |= a.failed || l->arena.failed;
}

void quota_ledger_change(struct quota_ledger *l, const struct object *old, const struct object *new)
{
    enter(l, old, amounts_less);
    enter(l, new, amounts_add);
}

static bool add_pod(void *ledger, struct object *pod)
{
    enter(ledger, pod, amounts_add);
    return true;
}

struct quota_ledger *quota_ledger_new(const struct cache *pods, const char *ns,
                                      const struct json *spec, int64_t now_s)
{
    struct quota_ledger *l = mem_zalloc(sizeof *l);
    if (!l)
        return NULL;
    arena_init(&l->arena, LIMIT_REQUEST_ARENA);
    amounts_init(&l->used, &l->arena);
    l->spec = json_clone(&l->arena, spec);
    l->made_s = now_s;
    cache_index_each(pods, "namespace", ns, add_pod, l);
    return l;
}

void quota_ledger_free(void *ledger)
{
    struct quota_ledger *l = ledger;
    if (l)
        arena_done(&l->arena);
    mem_free(l);
}
