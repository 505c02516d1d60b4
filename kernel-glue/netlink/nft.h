/*
 * nf_tables by netlink: a batch that is applied as a whole or not at all. Registers are numbered in
 * units of four bytes (0..15); NFT_VERDICT is the verdict register. Numbers in registers are in host
 * order, packet fields in network order.
 */
#ifndef KERNEL_GLUE_NETLINK_NFT_H
#define KERNEL_GLUE_NETLINK_NFT_H

#include <stdbool.h>
#include <stdint.h>

#include "lib/base/buf.h"

enum { NFT_VERDICT = -1, NFT_MEMBER = -2 };
enum { NFT_BRIDGE = 7, NFT_NAME_BYTES = 96 };
enum nft_hook { NFT_HOOK_PREROUTING, NFT_HOOK_INPUT, NFT_HOOK_FORWARD, NFT_HOOK_OUTPUT, NFT_HOOK_POSTROUTING };

struct nft {
    struct buf out;
    uint32_t seq, set_id;
    uint8_t family; /* 4, 6 or NFT_BRIDGE */
    const char *table;
    size_t last_message;
    size_t message, expressions; /* open rule */
    size_t elements_message, elements; /* open list of elements; 0: none */
    uint16_t elements_type;
    char elements_set[NFT_NAME_BYTES];
};

void nft_begin(struct nft *n, uint8_t family, const char *table);
/* Sends the batch. The table was there or not; both is fine where it is cleared. */
int nft_commit(struct nft *n, struct err *err) MUST_CHECK;
int nft_commit_on(struct nft *n, int fd, struct err *err) MUST_CHECK; /* by the caller's socket */
/* A dry run in its place, as `nft --check`: the kernel changes nothing. */
int nft_check(struct nft *n, struct err *err) MUST_CHECK;
void nft_done(struct nft *n);

void nft_table(struct nft *n); /* made unless it is there */
/* A new table that only the socket of nft_commit_on can change, and that ends with that socket. */
void nft_table_owned(struct nft *n);
/* Removes the table if there is one, and with `make` makes an empty one. */
void nft_table_clear(struct nft *n, bool make);
void nft_chain(struct nft *n, const char *name);
void nft_chain_clear(struct nft *n, const char *name);
/* With its rules. It must be there, and nothing may lead to it any more. */
void nft_chain_remove(struct nft *n, const char *name);
/* Asks the kernel now; false also when it cannot be asked. name NULL: whether the table exists. */
bool nft_chain_exists(uint8_t family, const char *table, const char *name);
void nft_base_chain(struct nft *n, const char *name, const char *type, enum nft_hook hook, int priority);
/* Sets and maps: lengths in bytes; types are for those who list them. data_len 0: a set; -1:
 * verdicts. */
void nft_set(struct nft *n, const char *name, uint32_t key_type, uint32_t key_len, uint32_t data_type, int data_len);
/* An element that is there already is no error. chain: what verdict maps go to. */
void nft_element(struct nft *n, const char *set, const void *key, size_t key_len, const void *data, size_t data_len,
                 const char *chain);
void nft_element_remove(struct nft *n, const char *set, const void *key, size_t key_len); /* it must be there */
/* A set of intervals of keys in network order. Both ends belong to one; they must not overlap. */
void nft_intervals(struct nft *n, const char *name, uint32_t key_type, uint32_t key_len);
void nft_interval(struct nft *n, const char *set, const void *first, const void *last, size_t key_len);

void nft_set_remove(struct nft *n, const char *name); /* no rule may use it any more */

struct nft_element {
    struct str key, data;
    uint64_t left_ms; /* in a memory */
};
/* What a set or map holds now; nothing where there is no such table or set. */
int nft_element_each(uint8_t family, const char *table, const char *name,
                     int (*fn)(void *ctx, const struct nft_element *e), void *ctx, struct err *err) MUST_CHECK;

/* A map to four bytes that rules write to (nft_remember): its elements go once their time is over. */
void nft_memory(struct nft *n, const char *name, uint32_t key_type, uint32_t key_len, uint32_t data_type);
void nft_memory_put(struct nft *n, const char *name, const struct nft_element *e);

void nft_rule(struct nft *n, const char *chain);
void nft_rule_end(struct nft *n);
/* ---- expressions of the open rule ---- */
void nft_load_frame(struct nft *n, int reg, uint32_t offset, uint32_t len);
void nft_load_network(struct nft *n, int reg, uint32_t offset, uint32_t len);
void nft_load_transport(struct nft *n, int reg, uint32_t offset, uint32_t len);
/* Overwrites a field of the transport header, and corrects the checksum at checksum_offset (0: none). */
void nft_set_transport(struct nft *n, int reg, uint32_t offset, uint32_t len, uint32_t checksum_offset);
void nft_load_l4proto(struct nft *n, int reg);
void nft_load_mark(struct nft *n, int reg);
void nft_set_mark(struct nft *n, int reg);
/* Both end the rule if the packet has no such socket. */
void nft_load_sender_uid(struct nft *n, int reg);
void nft_load_receiver_mark(struct nft *n, int reg); /* in the input hook */
void nft_store_tcp(struct nft *n, int reg, uint32_t offset, uint32_t len); /* corrects the checksum */
void nft_load_address_type(struct nft *n, int reg, bool source); /* or of the destination: RTN_LOCAL is 2 */
void nft_load_input(struct nft *n, int reg); /* index of the link that it came by; 0: none */
void nft_load_input_name(struct nft *n, int reg); /* 16 bytes, filled with zeros */
void nft_load_output_name(struct nft *n, int reg);
void nft_snat(struct nft *n, int address); /* from a random port */
/* Holds for packets of a connection that was answered, and for errors about one. Overwrites reg. */
void nft_established(struct nft *n, int reg);
void nft_translated(struct nft *n, int reg); /* likewise, if its connection has had DNAT */
void nft_fully_translated(struct nft *n, int reg, bool reply); /* and SNAT too, and it goes in this direction */
/* The address that began the packet's connection, before or after SNAT. */
void nft_load_ipv4_client(struct nft *n, int reg, bool translated);
void nft_set_ipv4_address(struct nft *n, int reg, uint32_t offset); /* corrects the checksums */
void nft_untrack(struct nft *n); /* in a chain that comes before connection tracking */
void nft_between(struct nft *n, int reg, const void *first, const void *last, size_t len);
void nft_compare(struct nft *n, int reg, bool equal, const void *p, size_t len);
void nft_mask(struct nft *n, int reg, const void *mask, const void *flip, size_t len);
void nft_constant(struct nft *n, int reg, const void *p, size_t len);
void nft_random(struct nft *n, int reg, uint32_t modulus);
void nft_hash(struct nft *n, int reg, int from, uint32_t len, uint32_t modulus);
void nft_lookup(struct nft *n, const char *set, int from, int to); /* to: register, NFT_VERDICT, NFT_MEMBER */
/* The element begins its time anew, or is made. The rule ends where the memory is full. */
void nft_remember(struct nft *n, const char *name, int key, int data, uint64_t timeout_ms);
void nft_forget(struct nft *n, const char *name, int key, int data);
void nft_dnat(struct nft *n, int address, int port);
void nft_masquerade(struct nft *n); /* to a random port: neighbours that count up race for the same */
void nft_reject(struct nft *n, bool tcp_reset);
void nft_jump(struct nft *n, const char *chain);
void nft_goto(struct nft *n, const char *chain);
void nft_return(struct nft *n);
void nft_drop(struct nft *n);
void nft_accept(struct nft *n);

#endif
