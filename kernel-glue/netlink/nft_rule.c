/* Rules and their expressions. See nft.h. */
#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_nat.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netlink.h>

#include "kernel-glue/netlink/netlink.h"
#include "kernel-glue/netlink/nft_int.h"

static uint32_t register_of(int reg)
{
    return reg == NFT_VERDICT ? NFT_REG_VERDICT : NFT_REG32_00 + (uint32_t)reg;
}

void nft_rule(struct nft *n, const char *name)
{
    n->message = nft_message(n, NFT_MSG_NEWRULE, NLM_F_CREATE | NLM_F_APPEND);
    netlink_put_cstr(&n->out, NFTA_RULE_TABLE, n->table);
    netlink_put_cstr(&n->out, NFTA_RULE_CHAIN, name);
    n->expressions = netlink_nest(&n->out, NFTA_RULE_EXPRESSIONS);
}

void nft_rule_end(struct nft *n)
{
    netlink_nest_end(&n->out, n->expressions);
    netlink_end(&n->out, n->message);
}

struct expression {
    size_t element, data;
};

static struct expression expression(struct nft *n, const char *name)
{
    struct expression e = {.element = netlink_nest(&n->out, NFTA_LIST_ELEM)};
    netlink_put_cstr(&n->out, NFTA_EXPR_NAME, name);
    e.data = netlink_nest(&n->out, NFTA_EXPR_DATA);
    return e;
}

static void expression_end(struct nft *n, struct expression e)
{
    netlink_nest_end(&n->out, e.data);
    netlink_nest_end(&n->out, e.element);
}

static void load_payload(struct nft *n, uint32_t base, int reg, uint32_t offset, uint32_t len)
{
    struct expression e = expression(n, "payload");
    netlink_put_be32(&n->out, NFTA_PAYLOAD_DREG, register_of(reg));
    netlink_put_be32(&n->out, NFTA_PAYLOAD_BASE, base);
    netlink_put_be32(&n->out, NFTA_PAYLOAD_OFFSET, offset);
    netlink_put_be32(&n->out, NFTA_PAYLOAD_LEN, len);
    expression_end(n, e);
}

void nft_load_frame(struct nft *n, int reg, uint32_t offset, uint32_t len)
{
    load_payload(n, NFT_PAYLOAD_LL_HEADER, reg, offset, len);
}

void nft_load_network(struct nft *n, int reg, uint32_t offset, uint32_t len)
{
    load_payload(n, NFT_PAYLOAD_NETWORK_HEADER, reg, offset, len);
}

void nft_load_transport(struct nft *n, int reg, uint32_t offset, uint32_t len)
{
    load_payload(n, NFT_PAYLOAD_TRANSPORT_HEADER, reg, offset, len);
}

void nft_set_transport(struct nft *n, int reg, uint32_t offset, uint32_t len,
                       uint32_t checksum_offset)
{
    struct expression e = expression(n, "payload");
    netlink_put_be32(&n->out, NFTA_PAYLOAD_SREG, register_of(reg));
    netlink_put_be32(&n->out, NFTA_PAYLOAD_BASE, NFT_PAYLOAD_TRANSPORT_HEADER);
    netlink_put_be32(&n->out, NFTA_PAYLOAD_OFFSET, offset);
    netlink_put_be32(&n->out, NFTA_PAYLOAD_LEN, len);
    if (checksum_offset) {
        netlink_put_be32(&n->out, NFTA_PAYLOAD_CSUM_TYPE, NFT_PAYLOAD_CSUM_INET);
        netlink_put_be32(&n->out, NFTA_PAYLOAD_CSUM_OFFSET, checksum_offset);
    }
    expression_end(n, e);
}

static void meta(struct nft *n, uint32_t key, uint16_t attribute, int reg)
{
    struct expression e = expression(n, "meta");
    netlink_put_be32(&n->out, NFTA_META_KEY, key);
    netlink_put_be32(&n->out, attribute, register_of(reg));
    expression_end(n, e);
}

void nft_load_l4proto(struct nft *n, int reg)
{
    meta(n, NFT_META_L4PROTO, NFTA_META_DREG, reg);
}

void nft_load_mark(struct nft *n, int reg)
{
    meta(n, NFT_META_MARK, NFTA_META_DREG, reg);
}

void nft_set_mark(struct nft *n, int reg)
{
    meta(n, NFT_META_MARK, NFTA_META_SREG, reg);
}

void nft_load_sender_uid(struct nft *n, int reg)
{
    meta(n, NFT_META_SKUID, NFTA_META_DREG, reg);
}

void nft_load_receiver_mark(struct nft *n, int reg)
{
    struct expression e = expression(n, "socket");
    netlink_put_be32(&n->out, NFTA_SOCKET_KEY, NFT_SOCKET_MARK);
    netlink_put_be32(&n->out, NFTA_SOCKET_DREG, register_of(reg));
    expression_end(n, e);
}

void nft_store_tcp(struct nft *n, int reg, uint32_t offset, uint32_t len)
{
    enum { TCP_CHECKSUM_AT = 16 };
    nft_set_transport(n, reg, offset, len, TCP_CHECKSUM_AT);
}

void nft_load_input(struct nft *n, int reg)
{
    meta(n, NFT_META_IIF, NFTA_META_DREG, reg);
}

void nft_load_input_name(struct nft *n, int reg)
{
    meta(n, NFT_META_IIFNAME, NFTA_META_DREG, reg);
}

void nft_load_output_name(struct nft *n, int reg)
{
    meta(n, NFT_META_OIFNAME, NFTA_META_DREG, reg);
}

void nft_snat(struct nft *n, int address)
{
    enum { RANDOM_FULLY = 1 << 4 };
    struct expression e = expression(n, "nat");
    netlink_put_be32(&n->out, NFTA_NAT_TYPE, NFT_NAT_SNAT);
    netlink_put_be32(&n->out, NFTA_NAT_FAMILY, nft_protocol_family(n));
    netlink_put_be32(&n->out, NFTA_NAT_REG_ADDR_MIN, register_of(address));
    netlink_put_be32(&n->out, NFTA_NAT_FLAGS, RANDOM_FULLY);
    expression_end(n, e);
}

static void match_conntrack_bits(struct nft *n, int reg, uint32_t key, uint32_t any_of)
{
    static const uint32_t none = 0;
    struct expression e = expression(n, "ct");
    netlink_put_be32(&n->out, NFTA_CT_KEY, key);
    netlink_put_be32(&n->out, NFTA_CT_DREG, register_of(reg));
    expression_end(n, e);
    nft_mask(n, reg, &any_of, &none, sizeof any_of);
    nft_compare(n, reg, false, &none, sizeof none);
}

void nft_established(struct nft *n, int reg)
{
    match_conntrack_bits(n, reg, NFT_CT_STATE,
                         NF_CT_STATE_BIT(IP_CT_ESTABLISHED) | NF_CT_STATE_BIT(IP_CT_RELATED));
}

void nft_translated(struct nft *n, int reg)
{
    match_conntrack_bits(n, reg, NFT_CT_STATUS, IPS_DST_NAT);
}

void nft_fully_translated(struct nft *n, int reg, bool reply)
{
    const uint8_t direction = reply;
    match_conntrack_bits(n, reg, NFT_CT_STATUS, IPS_SRC_NAT);
    nft_translated(n, reg);
    struct expression e = expression(n, "ct");
    netlink_put_be32(&n->out, NFTA_CT_KEY, NFT_CT_DIRECTION);
    netlink_put_be32(&n->out, NFTA_CT_DREG, register_of(reg));
    expression_end(n, e);
    nft_compare(n, reg, true, &direction, sizeof direction);
}

void nft_load_ipv4_client(struct nft *n, int reg, bool translated)
{
    const uint8_t reply_direction = translated;
    struct expression e = expression(n, "ct");
    netlink_put_be32(&n->out, NFTA_CT_KEY, translated ? NFT_CT_DST_IP : NFT_CT_SRC_IP);
    netlink_put(&n->out, NFTA_CT_DIRECTION, &reply_direction, sizeof reply_direction);
    netlink_put_be32(&n->out, NFTA_CT_DREG, register_of(reg));
    expression_end(n, e);
}

void nft_set_ipv4_address(struct nft *n, int reg, uint32_t offset)
{
    enum { ADDRESS_BYTES = 4, CHECKSUM_AT = 10 };
    struct expression e = expression(n, "payload");
    netlink_put_be32(&n->out, NFTA_PAYLOAD_SREG, register_of(reg));
    netlink_put_be32(&n->out, NFTA_PAYLOAD_BASE, NFT_PAYLOAD_NETWORK_HEADER);
    netlink_put_be32(&n->out, NFTA_PAYLOAD_OFFSET, offset);
    netlink_put_be32(&n->out, NFTA_PAYLOAD_LEN, ADDRESS_BYTES);
    netlink_put_be32(&n->out, NFTA_PAYLOAD_CSUM_TYPE, NFT_PAYLOAD_CSUM_INET);
    netlink_put_be32(&n->out, NFTA_PAYLOAD_CSUM_OFFSET, CHECKSUM_AT);
    netlink_put_be32(&n->out, NFTA_PAYLOAD_CSUM_FLAGS, NFT_PAYLOAD_L4CSUM_PSEUDOHDR);
    expression_end(n, e);
}

void nft_load_address_type(struct nft *n, int reg, bool source)
{
    struct expression e = expression(n, "fib");
    netlink_put_be32(&n->out, NFTA_FIB_DREG, register_of(reg));
    netlink_put_be32(&n->out, NFTA_FIB_RESULT, NFT_FIB_RESULT_ADDRTYPE);
    netlink_put_be32(&n->out, NFTA_FIB_FLAGS, source ? NFTA_FIB_F_SADDR : NFTA_FIB_F_DADDR);
    expression_end(n, e);
}

void nft_compare(struct nft *n, int reg, bool equal, const void *p, size_t len)
{
    struct expression e = expression(n, "cmp");
    netlink_put_be32(&n->out, NFTA_CMP_SREG, register_of(reg));
    netlink_put_be32(&n->out, NFTA_CMP_OP, equal ? NFT_CMP_EQ : NFT_CMP_NEQ);
    nft_put_value(n, NFTA_CMP_DATA, p, len);
    expression_end(n, e);
}

void nft_between(struct nft *n, int reg, const void *first, const void *last, size_t len)
{
    struct expression e = expression(n, "range");
    netlink_put_be32(&n->out, NFTA_RANGE_SREG, register_of(reg));
    netlink_put_be32(&n->out, NFTA_RANGE_OP, NFT_RANGE_EQ);
    nft_put_value(n, NFTA_RANGE_FROM_DATA, first, len);
    nft_put_value(n, NFTA_RANGE_TO_DATA, last, len);
    expression_end(n, e);
}

void nft_mask(struct nft *n, int reg, const void *mask, const void *flip, size_t len)
{
    struct expression e = expression(n, "bitwise");
    netlink_put_be32(&n->out, NFTA_BITWISE_SREG, register_of(reg));
    netlink_put_be32(&n->out, NFTA_BITWISE_DREG, register_of(reg));
    netlink_put_be32(&n->out, NFTA_BITWISE_LEN, (uint32_t)len);
    nft_put_value(n, NFTA_BITWISE_MASK, mask, len);
    nft_put_value(n, NFTA_BITWISE_XOR, flip, len);
    expression_end(n, e);
}

void nft_constant(struct nft *n, int reg, const void *p, size_t len)
{
    struct expression e = expression(n, "immediate");
    netlink_put_be32(&n->out, NFTA_IMMEDIATE_DREG, register_of(reg));
    nft_put_value(n, NFTA_IMMEDIATE_DATA, p, len);
    expression_end(n, e);
}

void nft_random(struct nft *n, int reg, uint32_t modulus)
{
    struct expression e = expression(n, "numgen");
    netlink_put_be32(&n->out, NFTA_NG_DREG, register_of(reg));
    netlink_put_be32(&n->out, NFTA_NG_MODULUS, modulus);
    netlink_put_be32(&n->out, NFTA_NG_TYPE, NFT_NG_RANDOM);
    netlink_put_be32(&n->out, NFTA_NG_OFFSET, 0);
    expression_end(n, e);
}

void nft_hash(struct nft *n, int reg, int from, uint32_t len, uint32_t modulus)
{
    struct expression e = expression(n, "hash");
    netlink_put_be32(&n->out, NFTA_HASH_SREG, register_of(from));
    netlink_put_be32(&n->out, NFTA_HASH_DREG, register_of(reg));
    netlink_put_be32(&n->out, NFTA_HASH_LEN, len);
    netlink_put_be32(&n->out, NFTA_HASH_MODULUS, modulus);
    netlink_put_be32(&n->out, NFTA_HASH_SEED,
                     0x6b656c73); /* the same after each change: clients stay */
    netlink_put_be32(&n->out, NFTA_HASH_OFFSET, 0);
    netlink_put_be32(&n->out, NFTA_HASH_TYPE, NFT_HASH_JENKINS);
    expression_end(n, e);
}

void nft_lookup(struct nft *n, const char *set, int from, int to)
{
    struct expression e = expression(n, "lookup");
    netlink_put_cstr(&n->out, NFTA_LOOKUP_SET, set);
    netlink_put_be32(&n->out, NFTA_LOOKUP_SREG, register_of(from));
    if (to >= NFT_VERDICT)
        netlink_put_be32(&n->out, NFTA_LOOKUP_DREG, register_of(to));
    expression_end(n, e);
}

static struct expression change_memory(struct nft *n, const char *name, uint32_t op, int key,
                                       int data)
{
    struct expression e = expression(n, "dynset");
    netlink_put_cstr(&n->out, NFTA_DYNSET_SET_NAME, name);
    netlink_put_be32(&n->out, NFTA_DYNSET_OP, op);
    netlink_put_be32(&n->out, NFTA_DYNSET_SREG_KEY, register_of(key));
    netlink_put_be32(&n->out, NFTA_DYNSET_SREG_DATA, register_of(data));
    return e;
}

void nft_remember(struct nft *n, const char *name, int key, int data, uint64_t timeout_ms)
{
    struct expression e = change_memory(n, name, NFT_DYNSET_OP_UPDATE, key, data);
    netlink_put_be64(&n->out, NFTA_DYNSET_TIMEOUT, timeout_ms);
    expression_end(n, e);
}

void nft_forget(struct nft *n, const char *name, int key, int data)
{
    expression_end(n, change_memory(n, name, NFT_DYNSET_OP_DELETE, key, data));
}

void nft_dnat(struct nft *n, int address, int port)
{
    struct expression e = expression(n, "nat");
    netlink_put_be32(&n->out, NFTA_NAT_TYPE, NFT_NAT_DNAT);
    netlink_put_be32(&n->out, NFTA_NAT_FAMILY, nft_protocol_family(n));
    netlink_put_be32(&n->out, NFTA_NAT_REG_ADDR_MIN, register_of(address));
    netlink_put_be32(&n->out, NFTA_NAT_REG_PROTO_MIN, register_of(port));
    expression_end(n, e);
}

void nft_masquerade(struct nft *n)
{
    struct expression e = expression(n, "masq");
    netlink_put_be32(&n->out, NFTA_MASQ_FLAGS, NF_NAT_RANGE_PROTO_RANDOM_FULLY);
    expression_end(n, e);
}

void nft_reject(struct nft *n, bool tcp_reset)
{
    struct expression e = expression(n, "reject");
    netlink_put_be32(&n->out, NFTA_REJECT_TYPE,
                     tcp_reset ? NFT_REJECT_TCP_RST : NFT_REJECT_ICMP_UNREACH);
    if (!tcp_reset)
        netlink_put_u8(&n->out, NFTA_REJECT_ICMP_CODE,
                       n->family == 6 ? 4 : 3); /* port unreachable */
    expression_end(n, e);
}

static void verdict(struct nft *n, int32_t code, const char *to)
{
    struct expression e = expression(n, "immediate");
    netlink_put_be32(&n->out, NFTA_IMMEDIATE_DREG, NFT_REG_VERDICT);
    nft_put_verdict(n, NFTA_IMMEDIATE_DATA, code, to);
    expression_end(n, e);
}

void nft_jump(struct nft *n, const char *name)
{
    verdict(n, NFT_JUMP, name);
}

void nft_goto(struct nft *n, const char *name)
{
    verdict(n, NFT_GOTO, name);
}

void nft_return(struct nft *n)
{
    verdict(n, NFT_RETURN, NULL);
}

void nft_drop(struct nft *n)
{
    verdict(n, NF_DROP, NULL);
}

void nft_accept(struct nft *n)
{
    verdict(n, NF_ACCEPT, NULL);
}

void nft_untrack(struct nft *n)
{
    expression_end(n, expression(n, "notrack"));
}
