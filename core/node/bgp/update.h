/* The routes of an UPDATE (RFC 4271, 4760), with the error handling of RFC 7606. Pure. */
#ifndef BGP_UPDATE_H
#define BGP_UPDATE_H

#include "node/bgp/message.h"

struct bgp_receiver {
    uint32_t as, identifier;
    bool internal, four_byte_as; /* of the peer */
};

struct bgp_rank { /* what route selection compares */
    uint32_t preference, path_length, origin, neighbor_as, med;
    bool internal;
};

struct bgp_prefixes {
    unsigned family; /* 0: none, or one that we do not have */
    struct str list;
    struct net_addr next_hop; /* family 0: they are withdrawn, or count as that */
};

struct bgp_update {
    struct bgp_prefixes parts[4]; /* the withdrawals come first */
    struct bgp_rank rank;
    bool malformed;      /* an attribute is, or is missing: its routes count as withdrawn */
    unsigned end_of_rib; /* a family, or 0 */
};

/* 0, or the error that ends the session. Routes that have passed this node count as withdrawn. */
unsigned bgp_update_read(const struct bgp_message *m, const struct bgp_receiver *r,
                         struct bgp_update *u);
/* Takes the first; false at the end. */
bool bgp_prefixes_next(struct bgp_prefixes *p, struct net_prefix *ret_prefix);

#endif
