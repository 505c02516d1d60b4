/* A treap whose entries know the size of their subtrees. See ordered.h. */
#include "kube/client/ordered.h"

#include "lib/base/mem.h"
#include "lib/base/prng.h"

static struct str key_of(const struct ordered_entry *e)
{
    return str_make(e->key, e->key_bytes);
}

static uint32_t size_of(const struct ordered_entry *e)
{
    return e ? e->size : 0;
}

static struct ordered_entry *measured(struct ordered_entry *e)
{
    e->size = size_of(e->child[0]) + 1 + size_of(e->child[1]);
    return e;
}

static struct ordered_entry *insert(struct ordered_entry *top, struct ordered_entry *e)
{
    if (!top)
        return measured(e);
    int side = str_cmp(key_of(e), key_of(top)) > 0;
    struct ordered_entry *child = top->child[side] = insert(top->child[side], e);
    if (child->priority <= top->priority)
        return measured(top);
    top->child[side] = child->child[!side];
    child->child[!side] = measured(top);
    return measured(child);
}

static struct ordered_entry *join(struct ordered_entry *low, struct ordered_entry *high)
{
    if (!low || !high)
        return low ? low : high;
    if (low->priority > high->priority) {
        low->child[1] = join(low->child[1], high);
        return measured(low);
    }
    high->child[0] = join(low, high->child[0]);
    return measured(high);
}

struct ordered_entry *ordered_at(struct ordered *o, struct str key)
{
    struct ordered_entry *e = o->root;
    struct prng chance;
    for (int order; e && (order = str_cmp(key, key_of(e)));)
        e = e->child[order > 0];
    if (e)
        return e;
    e = mem_zalloc(sizeof *e + key.n + 1);
    if (!e)
        return NULL;
    prng_init(&chance, ++o->added);
    e->priority = (uint32_t)prng_below(&chance, UINT32_MAX);
    e->key_bytes = (uint32_t)key.n;
    memcpy(e->key, key.p, key.n);
    o->root = insert(o->root, e);
    return e;
}

void ordered_remove(struct ordered *o, struct ordered_entry *e)
{
    struct ordered_entry **at = &o->root;
    if (!e)
        return;
    for (; *at != e; at = &(*at)->child[str_cmp(key_of(e), key_of(*at)) > 0])
        (*at)->size--;
    *at = join(e->child[0], e->child[1]);
    mem_free(e);
}

void ordered_done(struct ordered *o)
{
    while (o->root)
        ordered_remove(o, o->root);
}

size_t ordered_rank(const struct ordered *o, struct str key)
{
    size_t rank = 0;
    for (const struct ordered_entry *e = o->root; e;) {
        int side = str_cmp(key, key_of(e)) > 0;
        rank += side ? size_of(e->child[0]) + 1 : 0;
        e = e->child[side];
    }
    return rank;
}

struct ordered_entry *ordered_nth(const struct ordered *o, size_t rank)
{
    struct ordered_entry *e = o->root;
    while (e && rank != size_of(e->child[0])) {
        int side = rank > size_of(e->child[0]);
        rank -= side ? size_of(e->child[0]) + 1 : 0;
        e = e->child[side];
    }
    return e;
}

void ordered_put_i64(char *to, int64_t n)
{
    uint64_t bits = (uint64_t)n ^ 1ULL << 63;
    for (int i = 0; i < 8; i++)
        to[i] = (char)(bits >> (56 - 8 * i));
}

int64_t ordered_get_i64(const char *from)
{
    uint64_t bits = 0;
    for (int i = 0; i < 8; i++)
        bits = bits << 8 | (uint8_t)from[i];
    return (int64_t)(bits ^ 1ULL << 63);
}
