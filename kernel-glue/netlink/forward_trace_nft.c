/* nftables, which iptables-nft, Docker, ufw and firewalld write too. See forward_trace.h. */
#include <net/if.h>
#include <netinet/in.h>
#include <unistd.h>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netlink.h>

#include "kernel-glue/netlink/forward_trace.h"
#include "kernel-glue/netlink/netlink.h"
#include "lib/base/str_buffer.h"

enum { REQUEST_BYTES = 1024, LIST_BYTES = 64 * 1024 * 1024, REGISTER_BYTES = 80, IP_BYTES = 40 };
enum { FIXED = sizeof(struct nfgenmsg) };
enum { NFTA_XT_NAME = 1, NFTA_XT_INFO = 3 }; /* of the expressions "match" and "target" */

struct trace {
    const struct trace_packet *p;
    enum trace_hook hook;
    uint8_t ip[IP_BYTES], tcp[20];
    uint8_t family; /* of the table */
    struct str table;
    int fd, steps, rc;
    struct err *err;
    uint8_t registers[REGISTER_BYTES];
    char target[NFT_CHAIN_MAXNAMELEN]; /* of the last jump or goto */
};

static struct str attribute(struct str attributes, uint16_t type)
{
    return netlink_attribute(attributes, 0, type);
}

static uint32_t number(struct str attributes, uint16_t type)
{
    return netlink_be32(attribute(attributes, type));
}

static struct str value_of(struct str attributes, uint16_t type)
{
    return attribute(attribute(attributes, type), NFTA_DATA_VALUE);
}

static bool is_named(struct str name, const char *text)
{
    return str_eq(name, str_make(text, strlen(text) + 1));
}

/* ---- queries ---- */

static int collect(void *list, uint16_t type, struct str payload)
{
    (void)type;
    netlink_put(list, 0, payload.p, payload.n);
    return 0;
}

/* Each message of the response becomes an attribute of `list`. name: the second attribute of the
 * request, unless it is empty. key: of the one element that is wanted. */
static int query(struct trace *t, uint16_t type, struct str name, struct str key, struct buf *list)
{
    const struct nfgenmsg g = {.nfgen_family = t->family, .version = NFNETLINK_V0};
    const bool one = key.n || type == NFT_MSG_GETTABLE || type == NFT_MSG_GETSET;
    struct buf out CLEANUP_BUF;
    buf_init(&out, REQUEST_BYTES);
    buf_init(list, LIST_BYTES);
    const size_t at =
        netlink_begin(&out, (uint16_t)(NFNL_SUBSYS_NFTABLES << 8 | type),
                      NLM_F_REQUEST | (one ? NLM_F_ACK : NLM_F_DUMP), 1, &g, sizeof g);
    if (t->table.n)
        netlink_put(&out, NFTA_RULE_TABLE, t->table.p, t->table.n);
    if (name.n)
        netlink_put(&out, NFTA_RULE_CHAIN, name.p, name.n);
    if (key.n) {
        const size_t all = netlink_nest(&out, NFTA_SET_ELEM_LIST_ELEMENTS);
        const size_t element = netlink_nest(&out, NFTA_LIST_ELEM);
        const size_t data = netlink_nest(&out, NFTA_SET_ELEM_KEY);
        netlink_put(&out, NFTA_DATA_VALUE, key.p, key.n);
        netlink_nest_end(&out, data);
        netlink_nest_end(&out, element);
        netlink_nest_end(&out, all);
    }
    netlink_end(&out, at);
    const int rc = netlink_dump(t->fd, &out, collect, list, one ? NULL : t->err);
    return list->failed ? err_set(t->err, E_NOMEM, "out of memory") : rc;
}

static struct str first_of(const struct buf *list, uint16_t type)
{
    return netlink_attribute(attribute(buf_str(list), 0), FIXED, type);
}

/* ---- expressions: each returns NFT_CONTINUE, NFT_BREAK or a verdict ---- */

static uint8_t *register_at(struct trace *t, uint32_t reg, size_t size)
{
    const size_t at = reg >= NFT_REG32_00 ? (size_t)(reg - NFT_REG32_00 + 4) * 4 : (size_t)reg * 16;
    return reg && size && at + size <= REGISTER_BYTES ? t->registers + at : NULL;
}

static int load(struct trace *t, uint32_t reg, const void *p, size_t size)
{
    const size_t padded = (size + 3) & ~(size_t)3;
    uint8_t *to = register_at(t, reg, padded);
    if (!to)
        return NFT_BREAK;
    memset(to, 0, padded);
    memcpy(to, p, size);
    return NFT_CONTINUE;
}

static int run_meta(struct trace *t, struct str a)
{
    const uint32_t reg = number(a, NFTA_META_DREG), key = number(a, NFTA_META_KEY);
    const bool six = t->p->from.family == 6;
    if (!reg)
        return NFT_CONTINUE;
    switch (key) {
    case NFT_META_IIFNAME:
    case NFT_META_OIFNAME:
        return load(t, reg, key == NFT_META_IIFNAME ? t->p->in : t->p->out, sizeof t->p->in);
    case NFT_META_IIF:
    case NFT_META_OIF:
        return load(t, reg, &(uint32_t){if_nametoindex(key == NFT_META_IIF ? t->p->in : t->p->out)},
                    4);
    case NFT_META_L4PROTO:
        return load(t, reg, &(uint8_t){IPPROTO_TCP}, 1);
    case NFT_META_NFPROTO:
        return load(t, reg, &(uint8_t){six ? NFPROTO_IPV6 : NFPROTO_IPV4}, 1);
    case NFT_META_PROTOCOL:
        return load(t, reg, six ? "\x86\xdd" : "\x08\x00", 2);
    case NFT_META_MARK:
        return load(t, reg, &(uint32_t){0}, 4);
    default:
        return NFT_BREAK;
    }
}

static int run_payload(struct trace *t, struct str a)
{
    const uint32_t base = number(a, NFTA_PAYLOAD_BASE), reg = number(a, NFTA_PAYLOAD_DREG);
    const size_t at = number(a, NFTA_PAYLOAD_OFFSET), size = number(a, NFTA_PAYLOAD_LEN);
    if (!reg)
        return NFT_CONTINUE;
    if (base == NFT_PAYLOAD_NETWORK_HEADER && at + size <= sizeof t->ip)
        return load(t, reg, t->ip + at, size);
    if (base == NFT_PAYLOAD_TRANSPORT_HEADER && at + size <= sizeof t->tcp)
        return load(t, reg, t->tcp + at, size);
    return NFT_BREAK;
}

static int run_ct(struct trace *t, struct str a)
{
    const uint32_t reg = number(a, NFTA_CT_DREG), state = forward_trace_state(t->p);
    return !reg                                     ? NFT_CONTINUE
           : number(a, NFTA_CT_KEY) == NFT_CT_STATE ? load(t, reg, &state, sizeof state)
                                                    : NFT_BREAK;
}

static int run_cmp(struct trace *t, struct str a)
{
    const struct str value = value_of(a, NFTA_CMP_DATA);
    const uint8_t *have = register_at(t, number(a, NFTA_CMP_SREG), value.n);
    const int d = have ? memcmp(have, value.p, value.n) : 0;
    const uint32_t op = number(a, NFTA_CMP_OP);
    const bool holds[] = {[NFT_CMP_EQ] = d == 0,  [NFT_CMP_NEQ] = d != 0, [NFT_CMP_LT] = (d < 0),
                          [NFT_CMP_LTE] = d <= 0, [NFT_CMP_GT] = (d > 0), [NFT_CMP_GTE] = d >= 0};
    return have && op <= NFT_CMP_GTE && holds[op] ? NFT_CONTINUE : NFT_BREAK;
}

static int run_bitwise(struct trace *t, struct str a)
{
    const struct str mask = value_of(a, NFTA_BITWISE_MASK), flip = value_of(a, NFTA_BITWISE_XOR);
    const uint8_t *from = register_at(t, number(a, NFTA_BITWISE_SREG), mask.n);
    uint8_t result[REGISTER_BYTES];
    if (!from || flip.n != mask.n)
        return NFT_BREAK;
    for (size_t i = 0; i < mask.n; i++)
        result[i] = (uint8_t)((from[i] & mask.p[i]) ^ flip.p[i]);
    return load(t, number(a, NFTA_BITWISE_DREG), result, mask.n);
}

static int take_data(struct trace *t, uint32_t reg, struct str data)
{
    const struct str verdict = attribute(data, NFTA_DATA_VERDICT);
    const struct str value = attribute(data, NFTA_DATA_VALUE);
    if (!verdict.n)
        return load(t, reg, value.p, value.n);
    if (!str_copy(t->target, sizeof t->target,
                  netlink_text(attribute(verdict, NFTA_VERDICT_CHAIN))))
        t->rc = err_set(t->err, E_LIMIT, "the name of chain %s is too long", t->target);
    return (int)number(verdict, NFTA_VERDICT_CODE);
}

static int run_immediate(struct trace *t, struct str a)
{
    return take_data(t, number(a, NFTA_IMMEDIATE_DREG), attribute(a, NFTA_IMMEDIATE_DATA));
}

/* The kernel finds the element, also in a set of intervals. */
static int run_lookup(struct trace *t, struct str a)
{
    struct buf set CLEANUP_BUF = {0}, found CLEANUP_BUF = {0};
    const struct str name = attribute(a, NFTA_LOOKUP_SET);
    if (query(t, NFT_MSG_GETSET, name, STR(""), &set) < 0)
        return NFT_BREAK;
    const size_t size = netlink_be32(first_of(&set, NFTA_SET_KEY_LEN));
    const uint8_t *key = register_at(t, number(a, NFTA_LOOKUP_SREG), size);
    const bool member = key && query(t, NFT_MSG_GETSETELEM, name, str_make(key, size), &found) == 0;
    if (member == !!(number(a, NFTA_LOOKUP_FLAGS) & NFT_LOOKUP_F_INV))
        return NFT_BREAK;
    const struct str element =
        attribute(first_of(&found, NFTA_SET_ELEM_LIST_ELEMENTS), NFTA_LIST_ELEM);
    return attribute(a, NFTA_LOOKUP_DREG).n
               ? take_data(t, number(a, NFTA_LOOKUP_DREG), attribute(element, NFTA_SET_ELEM_DATA))
               : NFT_CONTINUE;
}

static int run_match(struct trace *t, struct str a)
{
    char name[TRACE_NAME_BYTES];
    if (!str_copy(name, sizeof name, netlink_text(attribute(a, NFTA_XT_NAME))))
        return NFT_BREAK; /* no match that is known */
    return forward_trace_match(t->p, name, attribute(a, NFTA_XT_INFO)) ? NFT_CONTINUE : NFT_BREAK;
}

static int run_expression(struct trace *t, struct str name, struct str a)
{
    static const struct {
        const char *name;
        int (*run)(struct trace *t, struct str attributes);
    } known[] = {{"meta", run_meta},       {"payload", run_payload},     {"ct", run_ct},
                 {"cmp", run_cmp},         {"immediate", run_immediate}, {"lookup", run_lookup},
                 {"bitwise", run_bitwise}, {"match", run_match}};
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++)
        if (is_named(name, known[i].name))
            return known[i].run(t, a);
    if (is_named(name, "reject") ||
        (is_named(name, "target") && is_named(attribute(a, NFTA_XT_NAME), "REJECT")))
        return NF_DROP;
    return is_named(name, "counter") || is_named(name, "log") ? NFT_CONTINUE : NFT_BREAK;
}

/* ---- chains ---- */

/* NF_ACCEPT, NF_DROP, or NFT_CONTINUE at its end. */
/* NOLINTNEXTLINE(misc-no-recursion): bounded by TRACE_JUMPS */
static int run_chain(struct trace *t, struct str name, int depth)
{
    struct buf list CLEANUP_BUF = {0};
    struct str rule, one;
    uint16_t type;
    if (depth == TRACE_JUMPS || t->rc < 0 ||
        (t->rc = query(t, NFT_MSG_GETRULE, name, STR(""), &list)) < 0)
        return NF_ACCEPT;
    for (struct str rules = buf_str(&list); netlink_next_attribute(&rules, &type, &rule);) {
        struct str rest = netlink_attribute(rule, FIXED, NFTA_RULE_EXPRESSIONS);
        int verdict = t->steps++ < TRACE_STEPS ? NFT_CONTINUE : NF_ACCEPT;
        while (verdict == NFT_CONTINUE && netlink_next_attribute(&rest, &type, &one))
            verdict =
                run_expression(t, attribute(one, NFTA_EXPR_NAME), attribute(one, NFTA_EXPR_DATA));
        const bool last = verdict == NFT_GOTO || verdict == NFT_RETURN;
        if (verdict == NFT_JUMP || verdict == NFT_GOTO)
            verdict = run_chain(t, str_make(t->target, strlen(t->target) + 1), depth + 1);
        if (verdict >= 0 || last)
            return verdict >= 0 ? verdict : NFT_CONTINUE;
    }
    return NFT_CONTINUE;
}

static bool base_chain_drops(struct trace *t, struct str chain)
{
    struct buf table CLEANUP_BUF = {0};
    if (query(t, NFT_MSG_GETTABLE, STR(""), STR(""), &table) < 0 ||
        netlink_be32(first_of(&table, NFTA_TABLE_FLAGS)) & NFT_TABLE_F_DORMANT)
        return false;
    const int verdict = run_chain(t, netlink_attribute(chain, FIXED, NFTA_CHAIN_NAME), 0);
    return verdict == NF_DROP ||
           (verdict == NFT_CONTINUE &&
            netlink_be32(netlink_attribute(chain, FIXED, NFTA_CHAIN_POLICY)) == NF_DROP);
}

static void find_drop(struct trace *t, const char *own, struct trace_drop *drop)
{
    struct buf list CLEANUP_BUF = {0};
    struct str chain;
    uint16_t type;
    t->table = STR("");
    t->rc = query(t, NFT_MSG_GETCHAIN, STR(""), STR(""), &list);
    for (struct str rest = buf_str(&list);
         t->rc == 0 && netlink_next_attribute(&rest, &type, &chain);) {
        t->table = netlink_attribute(chain, FIXED, NFTA_CHAIN_TABLE);
        if (number(netlink_attribute(chain, FIXED, NFTA_CHAIN_HOOK), NFTA_HOOK_HOOKNUM) !=
                t->hook ||
            str_starts(t->table, str_of(own)) || !base_chain_drops(t, chain))
            continue;
        drop->family = t->family == NFPROTO_INET   ? "inet"
                       : t->family == NFPROTO_IPV6 ? "ip6"
                                                   : "ip";
        str_shorten(drop->table, sizeof drop->table, netlink_text(t->table));
        str_shorten(drop->chain, sizeof drop->chain,
                    netlink_text(netlink_attribute(chain, FIXED, NFTA_CHAIN_NAME)));
        return;
    }
}

static void write_headers(struct trace *t)
{
    enum { SYN = 0x02, ACK = 0x10, HOPS = 63, PORT_HIGH = 0xbf };
    const bool six = t->p->from.family == 6;
    t->ip[0] = six ? 0x60 : 0x45;
    t->ip[six ? 6 : 9] = IPPROTO_TCP;
    t->ip[six ? 7 : 8] = HOPS;
    memcpy(t->ip + (six ? 8 : 12), t->p->from.ip, six ? 16 : 4);
    memcpy(t->ip + (six ? 24 : 16), t->p->to.ip, six ? 16 : 4);
    t->tcp[0] = t->tcp[2] = PORT_HIGH;
    t->tcp[13] = t->p->reply ? ACK : SYN;
}

int forward_trace_nft(const struct trace_packet *p, enum trace_hook hook, const char *own,
                      struct trace_drop *ret_drop, struct err *err)
{
    const uint8_t families[] = {p->from.family == 6 ? NFPROTO_IPV6 : NFPROTO_IPV4, NFPROTO_INET};
    struct trace t = {.p = p, .hook = hook, .err = err};
    struct trace_drop drop = {0};
    const int rc = netlink_open(NETLINK_NETFILTER_FAMILY, -1, &t.fd, err);
    if (rc < 0)
        return rc;
    write_headers(&t);
    for (int i = 0; i < 2 && t.rc == 0 && !drop.family; i++) {
        t.family = families[i];
        find_drop(&t, own, &drop);
    }
    close(t.fd);
    if (t.rc == 0)
        *ret_drop = drop;
    return t.rc;
}
