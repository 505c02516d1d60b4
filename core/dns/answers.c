/* See answers.h. */
#include "dns/answers.h"

#include "base/mem.h"

enum { MOST_BYTES = 2 * 1024 * 1024 };

static size_t cost(const struct answer *a)
{
    return sizeof *a + 2 * a->key.n + a->message.n;
}

static void drop(struct answers *all, struct answer *a)
{
    list_remove(&a->link);
    all->bytes -= cost(a);
    mem_free(a);
}

void answers_init(struct answers *all)
{
    *all = (struct answers){0};
    list_init(&all->by_use);
}

void answers_clear(struct answers *all)
{
    map_done(&all->by_key, mem_free);
    answers_init(all);
}

struct answer *answers_get(struct answers *all, struct str key)
{
    struct answer *a = map_get(&all->by_key, key);
    if (a) {
        list_remove(&a->link);
        list_push_back(&all->by_use, &a->link);
    }
    return a;
}

struct answer *answers_put(struct answers *all, struct str key, struct str message)
{
    struct answer *a = mem_alloc(sizeof *a + key.n + message.n);
    void *former = NULL;
    if (!a || map_set(&all->by_key, key, a, &former) < 0) {
        mem_free(a);
        return NULL;
    }
    if (former)
        drop(all, former);
    *a = (struct answer){.key = {a->bytes, key.n}, .message = {a->bytes + key.n, message.n}};
    memcpy(a->bytes, key.p, key.n);
    memcpy(a->bytes + key.n, message.p, message.n);
    list_push_back(&all->by_use, &a->link);
    for (all->bytes += cost(a); all->bytes > MOST_BYTES;)
        drop(all, map_remove(&all->by_key, LIST_OF(all->by_use.next, struct answer, link)->key));
    return a;
}
