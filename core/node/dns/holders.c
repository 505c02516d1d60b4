/* See holders.h. */
#include "node/dns/holders.h"

#include "lib/base/mem.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"
#include "lib/port/net.h"

enum { PODS_MAX_BYTES = 1024 * 1024, READ_APART_MS = 1000 };

static void read_pods(struct holders *h)
{
    size_t size;
    if (h->pods_fd < 0 || loop_now_ms(h->loop) < h->read_due_ms)
        return;
    h->read_due_ms = loop_now_ms(h->loop) + READ_APART_MS;
    CLEANUP_FREE char *text = mem_alloc(PODS_MAX_BYTES);
    if (!text || file_read_fd(h->pods_fd, text, PODS_MAX_BYTES, &size, NULL) < 0)
        return;
    mem_free(h->pods);
    h->pods = mem_strdup(text);
}

struct holder_name holders_name(struct holders *h, const struct net_addr *client)
{
    char address[NET_ADDR_TEXT], key[NET_ADDR_TEXT + 2];
    read_pods(h);
    STR_MUST_FORMAT(key, sizeof key, "\n%s ", net_addr_format(client, false, address));
    const char *line = h->pods ? strstr(h->pods, key) : NULL;
    if (!line)
        return holder_of_address(client);
    const char *namespace = line + strlen(key);
    return holder_of_namespace(str_make(namespace, strcspn(namespace, "\n")));
}

void holders_done(struct holders *h)
{
    mem_free(h->pods);
}

void dns_pool_init(struct dns_pool *pool, struct holders *h, const struct client_pool_type *type)
{
    *pool = (struct dns_pool){.holders = h};
    client_pool_init(&pool->slots, type, h->loop, pool_notes_reporter(h->notes));
}

/* Of those that are not revoked, and belong to that holder; or NULL. */
static struct dns_slot *oldest_of(const struct share_holder *address,
                                  const struct share_holder *holder)
{
    struct dns_slot *s;
    LIST_EACH (s, &address->claims, of_address.link) {
        const struct share_holder *h = s->slot.claim.holder;
        if (h && h == holder)
            return s;
        if (h && holder_is_namespace(h->name)) /* a new pod's first ones count by address */
            break;
    }
    return NULL;
}

/* The oldest slot of the holder's largest pod, if that has more than `min_held`; or NULL. */
static struct dns_slot *of_larger_pod(const struct dns_pool *pool,
                                      const struct share_holder *holder, uint64_t min_held)
{
    const struct map *addresses = &pool->by_address.holders;
    struct dns_slot *found = NULL, *oldest;
    struct map_iter it;
    void *value;
    for (map_iter_init(addresses, &it); map_iter_next(addresses, &it, NULL, &value);) {
        const struct share_holder *address = value;
        if (address->held > min_held && (oldest = oldest_of(address, holder))) {
            found = oldest;
            min_held = address->held;
        }
    }
    return found;
}

static struct pool_slot *replaceable(const struct dns_pool *pool, struct str name,
                                     const struct share_holder *address,
                                     bool (*expendable)(const struct dns_slot *oldest))
{
    const struct share_holder *holder = map_get(&pool->slots.shares.holders, name);
    struct dns_slot *s = of_larger_pod(pool, holder, address->held);
    if (s)
        return &s->slot;
    s = oldest_of(address, holder);
    return s && expendable && expendable(s) ? &s->slot : NULL;
}

int dns_pool_take(struct dns_pool *pool, const struct net_addr *client,
                  bool (*expendable)(const struct dns_slot *oldest), struct dns_slot *slot)
{
    char address[NET_ADDR_TEXT];
    int rc = share_charge(&pool->by_address, str_of(net_addr_format(client, false, address)), 1,
                          &slot->of_address);
    if (rc < 0)
        return rc;
    const struct holder_name name = holders_name(pool->holders, client);
    if ((rc = pool_slot_take(&pool->slots, name.text, &slot->slot)) == -E_TOO_MANY) {
        struct pool_slot *former =
            replaceable(pool, str_of(name.text), slot->of_address.holder, expendable);
        rc = pool_slot_replace(&pool->slots, former, name.text, &slot->slot);
    }
    if (rc < 0)
        share_release(&slot->of_address);
    return rc;
}

void dns_slot_touch(struct dns_slot *slot)
{
    pool_slot_touch(&slot->slot);
    list_remove(&slot->of_address.link);
    list_push_back(&slot->of_address.holder->claims, &slot->of_address.link);
}

void dns_slot_release(struct dns_slot *slot)
{
    pool_slot_release(&slot->slot);
    share_release(&slot->of_address);
}
