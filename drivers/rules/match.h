/* Building blocks of our nftables tables: address families, set keys, matches and simple rules. */
#ifndef DRIVERS_RULES_MATCH_H
#define DRIVERS_RULES_MATCH_H

#include "kernel-glue/netlink/nft.h"
#include "lib/port/rules.h"

/* What lists show the keys as: nftables' own numbers of types, six bits each when concatenated. */
enum {
    TYPE_IPV4 = 7,
    TYPE_IPV6 = 8,
    TYPE_PROTO = 12,
    TYPE_SERVICE = 13,
    TYPE_MARK = 19,
    TYPE_LINK_NAME = 41
};
enum { TYPE_BITS = 6, REG_KEY = 0, MATCH_FAMILIES = 2, MATCH_TARGET_BYTES = 24 };

struct family {
    uint8_t number;               /* 4, 6 */
    uint32_t n;                   /* bytes of an address */
    uint32_t source, destination; /* offsets in the header */
    uint32_t type;
};

extern const struct family match_families[MATCH_FAMILIES];

/* A target is where a packet goes: (address, protocol, port), each at a multiple of four bytes.
 * With any_address the address is zero. The key has f->n + 8 bytes, which is returned. */
uint32_t match_target_type(const struct family *f);
size_t match_target_key(const struct family *f, enum rules_protocol protocol,
                        const struct net_addr *to, bool any_address, uint8_t *ret_key);

/* Parts of the open rule. They overwrite the registers from REG_KEY on. */
void match_target_load(struct nft *n, const struct family *f, bool any_address);
void match_prefix(struct nft *n, const struct family *f, uint32_t offset,
                  const struct net_prefix *p, bool inside);
/* An address of an encapsulated packet. offset: from the outer transport header. */
void match_inner_prefix(struct nft *n, const struct family *f, uint32_t offset,
                        const struct net_prefix *p);
void match_protocol(struct nft *n, enum rules_protocol protocol);
void match_own_address(struct nft *n, bool source); /* or the destination: is one of this node */
void match_foreign_source(struct nft *n);
void match_mark(struct nft *n, uint32_t bit);
void match_change_mark(struct nft *n, uint32_t bit, bool set);
/* The first bits of an address, into `reg`. */
void match_network_load(struct nft *n, const struct family *f, int reg, uint32_t offset,
                        unsigned bits);

/* Whole rules, for every packet that comes so far. */
void match_all_jump(struct nft *n, const char *chain, const char *to);
void match_all_drop(struct nft *n, const char *chain);

/* Whether the kernel rejects a rule with these expressions in the input hook. Changes nothing. */
bool match_unsupported(const struct family *f, void (*expressions)(struct nft *n));

#endif
