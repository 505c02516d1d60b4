/*
 * Divides the DNS server's pools among its clients. A pod of this node counts as its namespace, and
 * any other client as its address. Within a namespace, the pod with the most slots gives way.
 *
 * `node` keeps "\nADDRESS NAMESPACE" for each pod in a file, which outlives both processes. It is
 * read on demand, at most once a second, and without a lock: a bad copy only misnames a holder.
 */
#ifndef DNS_HOLDERS_H
#define DNS_HOLDERS_H

#include "lib/net/pool_notes.h"
#include "lib/net/pool_slot.h"

struct holders { /* set the first three, and zero the rest */
    struct loop *loop;
    struct pool_notes *notes; /* or NULL */
    int pods_fd;              /* kept; or -1 */
    char *pods;
    int64_t read_due_ms;
};

struct dns_pool {
    struct holders *holders;
    struct client_pool slots;
    struct share_pool by_address;
};

struct dns_slot { /* zero it, and initialize `slot` */
    struct pool_slot slot;
    struct share_claim of_address;
};

void holders_done(struct holders *h);
struct holder_name holders_name(struct holders *h, const struct net_addr *client);

void dns_pool_init(struct dns_pool *pool, struct holders *h, const struct client_pool_type *type);
/* A client that would be refused replaces its own oldest slot, if `expendable` is given and agrees.
 * -E_TOO_MANY, -E_NOMEM. */
int dns_pool_take(struct dns_pool *pool, const struct net_addr *client,
                  bool (*expendable)(const struct dns_slot *oldest),
                  struct dns_slot *slot) MUST_CHECK;
void dns_slot_touch(struct dns_slot *slot);
void dns_slot_release(struct dns_slot *slot);

#endif
