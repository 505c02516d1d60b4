/* See nft.h. */
#include "kernel-glue/netlink/nft.h"

#include <arpa/inet.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netlink.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/str_buffer.h"
#include "kernel-glue/netlink/netlink.h"
#include "kernel-glue/netlink/nft_int.h"

enum { BATCH_BYTES = 160 * 1024 * 1024, ELEMENTS_BYTES = 32 * 1024, MEMORY_ELEMENTS = 65536 };
enum { WATCHED_BATCH_BYTES = 32 * 1024 };

uint8_t nft_protocol_family(const struct nft *n)
{
    return n->family == NFT_BRIDGE ? NFPROTO_BRIDGE : n->family == 6 ? NFPROTO_IPV6 : NFPROTO_IPV4;
}

static void flush_elements(struct nft *n)
{
    if (!n->elements)
        return;
    netlink_nest_end(&n->out, n->elements);
    netlink_end(&n->out, n->elements_message);
    n->elements = 0;
}

size_t nft_message(struct nft *n, uint16_t type, uint16_t flags)
{
    flush_elements(n);
    n->last_message = buf_len(&n->out);
    struct nfgenmsg g = {.nfgen_family = nft_protocol_family(n), .version = NFNETLINK_V0};
    return netlink_begin(&n->out, (uint16_t)(NFNL_SUBSYS_NFTABLES << 8 | type), NLM_F_REQUEST | flags, ++n->seq, &g,
                         sizeof g);
}

static void mark_batch(struct nft *n, uint16_t type)
{
    struct nfgenmsg g = {.nfgen_family = AF_UNSPEC, .version = NFNETLINK_V0, .res_id = htons(NFNL_SUBSYS_NFTABLES)};
    netlink_end(&n->out, netlink_begin(&n->out, type, NLM_F_REQUEST, ++n->seq, &g, sizeof g));
}

void nft_begin(struct nft *n, uint8_t family, const char *table)
{
    *n = (struct nft){.family = family, .table = table};
    buf_init(&n->out, BATCH_BYTES);
    mark_batch(n, NFNL_MSG_BATCH_BEGIN);
}

void nft_done(struct nft *n)
{
    buf_done(&n->out);
}

/* Only failures are answered, and the last change, which asks for it. */
static int send_batch(struct nft *n, int given_fd, bool commit, struct err *err)
{
    const uint32_t last = n->seq;
    int fd = given_fd, rc;
    flush_elements(n);
    if (!n->last_message)
        return n->out.failed ? err_set(err, E_NOMEM, "nftables: out of memory") : 0;
    if (!n->out.failed)
        ((struct nlmsghdr *)(void *)(n->out.data + n->last_message))->nlmsg_flags |= NLM_F_ACK;
    if (commit) /* the kernel validates a batch without its end, and rolls it back */
        mark_batch(n, NFNL_MSG_BATCH_END);
    if (given_fd < 0 && (rc = netlink_open_own(NETLINK_NETFILTER_FAMILY, &fd, err)) < 0)
        return rc;
    rc = (commit && buf_len(&n->out) > WATCHED_BATCH_BYTES ? nft_call_unwatched : netlink_call)(fd, &n->out, last, err);
    if (given_fd < 0)
        close(fd);
    return rc < 0 ? err_wrap(err, rc, "nftables") : 0;
}

int nft_commit(struct nft *n, struct err *err)
{
    return send_batch(n, -1, true, err);
}

int nft_commit_on(struct nft *n, int fd, struct err *err)
{
    return send_batch(n, fd, true, err);
}

int nft_check(struct nft *n, struct err *err)
{
    return send_batch(n, -1, false, err);
}

/* ---- tables, chains, sets ---- */

static void table(struct nft *n, uint16_t type, uint16_t flags)
{
    size_t at = nft_message(n, type, flags);
    netlink_put_cstr(&n->out, NFTA_TABLE_NAME, n->table);
    netlink_end(&n->out, at);
}

void nft_table(struct nft *n)
{
    table(n, NFT_MSG_NEWTABLE, NLM_F_CREATE);
}

void nft_table_owned(struct nft *n)
{
    size_t at = nft_message(n, NFT_MSG_NEWTABLE, NLM_F_CREATE | NLM_F_EXCL);
    netlink_put_cstr(&n->out, NFTA_TABLE_NAME, n->table);
    netlink_put_be32(&n->out, NFTA_TABLE_FLAGS, NFT_TABLE_F_OWNER);
    netlink_end(&n->out, at);
}

void nft_table_clear(struct nft *n, bool make)
{
    table(n, NFT_MSG_NEWTABLE, NLM_F_CREATE);
    table(n, NFT_MSG_DELTABLE, 0);
    if (make)
        table(n, NFT_MSG_NEWTABLE, NLM_F_CREATE);
}

static size_t chain(struct nft *n, const char *name)
{
    size_t at = nft_message(n, NFT_MSG_NEWCHAIN, NLM_F_CREATE);
    netlink_put_cstr(&n->out, NFTA_CHAIN_TABLE, n->table);
    netlink_put_cstr(&n->out, NFTA_CHAIN_NAME, name);
    return at;
}

void nft_chain(struct nft *n, const char *name)
{
    netlink_end(&n->out, chain(n, name));
}

void nft_chain_clear(struct nft *n, const char *name)
{
    size_t at = nft_message(n, NFT_MSG_DELRULE, 0);
    netlink_put_cstr(&n->out, NFTA_RULE_TABLE, n->table);
    netlink_put_cstr(&n->out, NFTA_RULE_CHAIN, name);
    netlink_end(&n->out, at);
}

void nft_chain_remove(struct nft *n, const char *name)
{
    size_t at = nft_message(n, NFT_MSG_DELCHAIN, 0);
    netlink_put_cstr(&n->out, NFTA_CHAIN_TABLE, n->table);
    netlink_put_cstr(&n->out, NFTA_CHAIN_NAME, name);
    netlink_end(&n->out, at);
}

static int take_found(void *ctx, uint16_t type, struct str payload)
{
    (void)type, (void)payload;
    *(bool *)ctx = true;
    return -E_EOF; /* the one answer is there */
}

bool nft_chain_exists(uint8_t family, const char *table_name, const char *name)
{
    struct nft n = {.family = family};
    struct err ignored = {0};
    bool found = false;
    int fd;
    if (netlink_open(NETLINK_NETFILTER_FAMILY, -1, &fd, &ignored) < 0)
        return false;
    buf_init(&n.out, BATCH_BYTES);
    size_t at = nft_message(&n, name ? NFT_MSG_GETCHAIN : NFT_MSG_GETTABLE, 0);
    netlink_put_cstr(&n.out, name ? NFTA_CHAIN_TABLE : NFTA_TABLE_NAME, table_name);
    if (name)
        netlink_put_cstr(&n.out, NFTA_CHAIN_NAME, name);
    netlink_end(&n.out, at);
    int rc = netlink_dump(fd, &n.out, take_found, &found, &ignored);
    nft_done(&n);
    close(fd);
    return found && (rc == 0 || rc == -E_EOF);
}

void nft_base_chain(struct nft *n, const char *name, const char *type, enum nft_hook hook, int priority)
{
    static const uint32_t hooks[] = {[NFT_HOOK_PREROUTING] = NF_INET_PRE_ROUTING, [NFT_HOOK_INPUT] = NF_INET_LOCAL_IN,
                                     [NFT_HOOK_FORWARD] = NF_INET_FORWARD, [NFT_HOOK_OUTPUT] = NF_INET_LOCAL_OUT,
                                     [NFT_HOOK_POSTROUTING] = NF_INET_POST_ROUTING};
    size_t at = chain(n, name), nest = netlink_nest(&n->out, NFTA_CHAIN_HOOK);
    netlink_put_be32(&n->out, NFTA_HOOK_HOOKNUM, hooks[hook]);
    netlink_put_be32(&n->out, NFTA_HOOK_PRIORITY, (uint32_t)priority);
    netlink_nest_end(&n->out, nest);
    netlink_put_be32(&n->out, NFTA_CHAIN_POLICY, NF_ACCEPT);
    netlink_put_cstr(&n->out, NFTA_CHAIN_TYPE, type);
    netlink_end(&n->out, at);
}

static size_t set(struct nft *n, const char *name, uint32_t flags, uint32_t key_type, uint32_t key_len)
{
    size_t at = nft_message(n, NFT_MSG_NEWSET, NLM_F_CREATE);
    netlink_put_cstr(&n->out, NFTA_SET_TABLE, n->table);
    netlink_put_cstr(&n->out, NFTA_SET_NAME, name);
    netlink_put_be32(&n->out, NFTA_SET_FLAGS, flags);
    netlink_put_be32(&n->out, NFTA_SET_KEY_TYPE, key_type);
    netlink_put_be32(&n->out, NFTA_SET_KEY_LEN, key_len);
    return at;
}

void nft_set(struct nft *n, const char *name, uint32_t key_type, uint32_t key_len,
             uint32_t data_type, int data_len)
{
    size_t at = set(n, name, data_len ? NFT_SET_MAP : 0, key_type, key_len);
    if (data_len) {
        netlink_put_be32(&n->out, NFTA_SET_DATA_TYPE, data_len < 0 ? NFT_DATA_VERDICT : data_type);
        netlink_put_be32(&n->out, NFTA_SET_DATA_LEN, data_len < 0 ? 0 : (uint32_t)data_len);
    }
    netlink_put_be32(&n->out, NFTA_SET_ID, ++n->set_id);
    netlink_end(&n->out, at);
}

void nft_intervals(struct nft *n, const char *name, uint32_t key_type, uint32_t key_len)
{
    size_t at = set(n, name, NFT_SET_INTERVAL, key_type, key_len);
    netlink_put_be32(&n->out, NFTA_SET_ID, ++n->set_id);
    netlink_end(&n->out, at);
}

void nft_set_remove(struct nft *n, const char *name)
{
    size_t at = nft_message(n, NFT_MSG_DELSET, 0);
    netlink_put_cstr(&n->out, NFTA_SET_TABLE, n->table);
    netlink_put_cstr(&n->out, NFTA_SET_NAME, name);
    netlink_end(&n->out, at);
}

void nft_memory(struct nft *n, const char *name, uint32_t key_type, uint32_t key_len, uint32_t data_type)
{
    size_t at = set(n, name, NFT_SET_MAP | NFT_SET_TIMEOUT | NFT_SET_EVAL, key_type, key_len);
    netlink_put_be32(&n->out, NFTA_SET_DATA_TYPE, data_type);
    netlink_put_be32(&n->out, NFTA_SET_DATA_LEN, sizeof(uint32_t));
    size_t nest = netlink_nest(&n->out, NFTA_SET_DESC);
    netlink_put_be32(&n->out, NFTA_SET_DESC_SIZE, MEMORY_ELEMENTS);
    netlink_nest_end(&n->out, nest);
    netlink_put_be32(&n->out, NFTA_SET_ID, ++n->set_id);
    netlink_end(&n->out, at);
}

void nft_put_value(struct nft *n, uint16_t attribute, const void *p, size_t len)
{
    size_t nest = netlink_nest(&n->out, attribute);
    netlink_put(&n->out, NFTA_DATA_VALUE, p, len);
    netlink_nest_end(&n->out, nest);
}

void nft_put_verdict(struct nft *n, uint16_t attribute, int32_t code, const char *to)
{
    size_t nest = netlink_nest(&n->out, attribute), verdict = netlink_nest(&n->out, NFTA_DATA_VERDICT);
    netlink_put_be32(&n->out, NFTA_VERDICT_CODE, (uint32_t)code);
    if (to)
        netlink_put_cstr(&n->out, NFTA_VERDICT_CHAIN, to);
    netlink_nest_end(&n->out, verdict);
    netlink_nest_end(&n->out, nest);
}

static size_t element(struct nft *n, uint16_t type, const char *set, const void *key, size_t key_len)
{
    /* A list is one attribute, whose length has 16 bits. */
    if (n->elements && (n->elements_type != type || !cstr_eq(n->elements_set, set) ||
                        buf_len(&n->out) - n->elements > ELEMENTS_BYTES))
        flush_elements(n);
    if (!n->elements) {
        n->elements_message = nft_message(n, type, type == NFT_MSG_NEWSETELEM ? NLM_F_CREATE : 0);
        netlink_put_cstr(&n->out, NFTA_SET_ELEM_LIST_TABLE, n->table);
        netlink_put_cstr(&n->out, NFTA_SET_ELEM_LIST_SET, set);
        n->elements = netlink_nest(&n->out, NFTA_SET_ELEM_LIST_ELEMENTS);
        n->elements_type = type;
        STR_MUST_COPY(n->elements_set, sizeof n->elements_set, str_of(set));
    }
    size_t at = netlink_nest(&n->out, NFTA_LIST_ELEM);
    nft_put_value(n, NFTA_SET_ELEM_KEY, key, key_len);
    return at;
}

void nft_element(struct nft *n, const char *set, const void *key, size_t key_len, const void *data,
                 size_t data_len, const char *to)
{
    size_t at = element(n, NFT_MSG_NEWSETELEM, set, key, key_len);
    if (to)
        nft_put_verdict(n, NFTA_SET_ELEM_DATA, NFT_GOTO, to);
    else if (data_len)
        nft_put_value(n, NFTA_SET_ELEM_DATA, data, data_len);
    netlink_nest_end(&n->out, at);
}

void nft_element_remove(struct nft *n, const char *set, const void *key, size_t key_len)
{
    netlink_nest_end(&n->out, element(n, NFT_MSG_DELSETELEM, set, key, key_len));
}

/* The kernel wants the first key that is outside; an interval up to the highest key has no end. */
void nft_interval(struct nft *n, const char *set, const void *first, const void *last, size_t key_len)
{
    uint8_t end[NFT_DATA_VALUE_MAXLEN];
    size_t carry = key_len;
    nft_element(n, set, first, key_len, NULL, 0, NULL);
    memcpy(end, last, key_len);
    while (carry && ++end[carry - 1] == 0)
        carry--;
    if (!carry)
        return;
    size_t at = element(n, NFT_MSG_NEWSETELEM, set, end, key_len);
    netlink_put_be32(&n->out, NFTA_SET_ELEM_FLAGS, NFT_SET_ELEM_INTERVAL_END);
    netlink_nest_end(&n->out, at);
}

void nft_memory_put(struct nft *n, const char *name, const struct nft_element *e)
{
    size_t at = element(n, NFT_MSG_NEWSETELEM, name, e->key.p, e->key.n);
    nft_put_value(n, NFTA_SET_ELEM_DATA, e->data.p, e->data.n);
    netlink_put_be64(&n->out, NFTA_SET_ELEM_TIMEOUT, e->left_ms);
    netlink_nest_end(&n->out, at);
}
