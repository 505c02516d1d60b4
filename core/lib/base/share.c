/* See share.h. */
#include "lib/base/share.h"

#include "lib/base/mem.h"

bool share_allows(uint64_t capacity, uint64_t used, uint64_t held, uint64_t amount)
{
    if (used > capacity || amount > capacity - used)
        return false;
    return (held + SHARE_FACTOR - 1) / SHARE_FACTOR <= capacity - used - amount;
}

static bool admits(const struct share_pool *pool, uint64_t held, uint64_t amount)
{
    return share_allows(pool->capacity, pool->used, held, amount);
}

static void set_amount(struct share_claim *claim, uint64_t amount)
{
    claim->holder->held += amount - claim->amount;
    claim->holder->pool->used += amount - claim->amount;
    claim->amount = amount;
}

static void holder_free(struct share_holder *h)
{
    map_remove(&h->pool->holders, str_of(h->name));
    if (h->pool->holders.count == 0)
        map_done(&h->pool->holders, NULL);
    mem_free(h);
}

/* A name ends at a NUL, as its copy in the holder does. */
static struct str key_of(struct str name)
{
    return name.n ? str_make(name.p, strnlen(name.p, name.n)) : STR("");
}

static struct share_holder *holder_new(struct share_pool *pool, struct str key)
{
    struct share_holder *h = mem_zalloc(sizeof *h + key.n + 1);
    if (!h)
        return NULL;
    h->pool = pool;
    h->serial = pool->next_serial++;
    list_init(&h->claims);
    memcpy(h->name, key.p, key.n);
    if (map_set(&pool->holders, key, h, NULL) == 0)
        return h;
    holder_free(h);
    return NULL;
}

int share_charge(struct share_pool *pool, struct str holder, uint64_t amount,
                 struct share_claim *claim)
{
    const struct str key = key_of(holder);
    struct share_holder *h = map_get(&pool->holders, key);
    h = h ? h : holder_new(pool, key);
    if (!h)
        return -E_NOMEM;
    *claim = (struct share_claim){.holder = h};
    list_push_back(&h->claims, &claim->link);
    set_amount(claim, amount);
    return 0;
}

int share_take(struct share_pool *pool, struct str holder, uint64_t amount,
               struct share_claim *claim)
{
    if (!admits(pool, share_held(pool, holder), amount))
        return -E_TOO_MANY;
    return share_charge(pool, holder, amount, claim);
}

int share_resize(struct share_claim *claim, uint64_t amount)
{
    const struct share_holder *h = claim->holder;
    if (amount > claim->amount && !admits(h->pool, h->held, amount - claim->amount))
        return -E_TOO_MANY;
    set_amount(claim, amount);
    return 0;
}

void share_release(struct share_claim *claim)
{
    if (!claim->holder)
        return;
    set_amount(claim, 0);
    list_remove(&claim->link);
    if (list_empty(&claim->holder->claims))
        holder_free(claim->holder);
    claim->holder = NULL;
}

uint64_t share_held(const struct share_pool *pool, struct str holder)
{
    const struct share_holder *h = map_get(&pool->holders, key_of(holder));
    return h ? h->held : 0;
}

struct share_holder *share_largest(const struct share_pool *pool)
{
    struct share_holder *largest = NULL;
    struct map_iter it;
    struct str name;
    void *value;
    for (map_iter_init(&pool->holders, &it); map_iter_next(&pool->holders, &it, &name, &value);) {
        struct share_holder *h = value;
        if (!largest || h->held > largest->held ||
            (h->held == largest->held && h->serial < largest->serial))
            largest = h;
    }
    return largest;
}

struct share_holder *share_victim(const struct share_pool *pool, struct str holder, uint64_t amount)
{
    const uint64_t wanted = share_held(pool, holder) + amount;
    struct share_holder *h = wanted > pool->used ? NULL : share_largest(pool);
    return h && h->held > wanted ? h : NULL;
}
