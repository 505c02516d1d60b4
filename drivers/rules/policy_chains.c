/*
 * See policy_chains.h. The chains are:
 *
 *   ingress-IP   the pod itself: accept; each ingress-N of the pod; drop
 *   ingress-N    a policy: the other end in a group, range or set ingress-N-M -> ingress-N-M
 *   ingress-N-M  its rule M: the port fits: accept
 *
 * and the same for egress.
 */
#include "drivers/rules/policy_chains.h"

#include <inttypes.h>

#include "drivers/rules/ingress_tag.h"
#include "lib/base/arena.h"
#include "lib/base/map.h"
#include "lib/base/str_buffer.h"

enum { INDEX_BYTES = 64 * 1024 * 1024 };

const char *const policy_directions[2] = {[POLICY_INGRESS] = "ingress", [POLICY_EGRESS] = "egress"};

struct policy {
    const char *chain;
    enum policy_kind direction;
    const struct policy_entry *rules;
    size_t count;
};

struct binding { /* of a pod to its policies of one direction, as a list */
    const struct net_addr *pod;
    const struct policy *policy;
    const struct binding *next;
};

struct index { /* by the names of the chains, terminated */
    struct map policies, pods;
};

struct batch {
    struct nft *n;
    const struct family *f;
    struct arena arena;
    struct index before, now;
};

/* ---- reading the list ---- */

static struct str key_of(const char *chain)
{
    return str_make(chain, strlen(chain) + 1);
}

static bool bind_pod(struct batch *b, struct index *to, const struct policy *p,
                     const struct net_addr *pod)
{
    char chain[NFT_NAME_BYTES], ip[NET_ADDR_TEXT];
    struct binding *binding = arena_alloc(&b->arena, sizeof *binding);
    if (!binding)
        return false;
    STR_MUST_FORMAT(chain, sizeof chain, "%s-%s", policy_directions[p->direction],
                    net_addr_format(pod, false, ip));
    *binding = (struct binding){pod, p, map_get(&to->pods, key_of(chain))};
    return map_set(&to->pods, key_of(chain), binding, NULL) == 0;
}

static bool read_index(struct batch *b, const struct policy_entry *at, size_t count,
                       struct index *to)
{
    for (size_t i = 0; i < count && at[i].kind <= POLICY_EGRESS;) {
        struct policy *p = arena_zalloc(&b->arena, sizeof *p);
        const char *chain =
            arena_printf(&b->arena, "%s-%" PRIx64, policy_directions[at[i].kind], at[i].number);
        if (!p || !chain || map_set(&to->policies, key_of(chain), p, NULL) < 0)
            return false;
        p->chain = chain;
        p->direction = at[i++].kind;
        for (; i < count && at[i].kind == POLICY_POD; i++)
            if (at[i].first.family == b->f->number && !bind_pod(b, to, p, &at[i].first))
                return false;
        p->rules = at + i;
        for (; i < count && at[i].kind >= POLICY_RULE && at[i].kind < POLICY_MEMBER; i++)
            p->count++;
    }
    return true;
}

/* ---- policies ---- */

static void begin_with_peer(struct batch *b, const char *chain, enum policy_kind direction)
{
    nft_rule(b->n, chain);
    nft_load_network(b->n, REG_KEY, direction == POLICY_EGRESS ? b->f->destination : b->f->source,
                     b->f->n);
}

/* The group's number ends the key, at the register `end`. */
static void match_group(struct batch *b, const char *set, int end, const struct policy_entry *e)
{
    const uint32_t number = (uint32_t)e->number;
    nft_constant(b->n, end, &number, sizeof number);
    nft_lookup(b->n, set, REG_KEY, NFT_MEMBER);
}

static void put_peers(struct batch *b, const struct policy *p, const char *rule,
                      const struct policy_entry *e)
{
    if (e->kind == POLICY_PEERS)
        nft_intervals(b->n, rule, b->f->type, b->f->n);
    begin_with_peer(b, p->chain, p->direction);
    if (e->kind == POLICY_PEERS)
        nft_lookup(b->n, rule, REG_KEY, NFT_MEMBER);
    else
        match_group(b, "members", REG_KEY + (int)b->f->n / 4, e);
    nft_jump(b->n, rule);
    nft_rule_end(b->n);
}

/* An egress chain sees a local destination only on the way to the proxy. */
static void put_proxy(struct batch *b, const struct policy *p, const char *rule,
                      const struct policy_entry *e)
{
    nft_rule(b->n, p->chain);
    if (p->direction == POLICY_EGRESS) {
        match_own_address(b->n, false);
    } else {
        ingress_tag_match(b->n);
        nft_load_network(b->n, REG_KEY, b->f->source, b->f->n);
        match_group(b, "members", REG_KEY + (int)b->f->n / 4, e);
    }
    nft_jump(b->n, rule);
    nft_rule_end(b->n);
}

static void put_ports(struct batch *b, const char *rule, const struct policy_entry *e)
{
    const uint8_t first[] = {(uint8_t)(e->first.port >> 8), (uint8_t)e->first.port};
    const uint8_t last[] = {(uint8_t)(e->last.port >> 8), (uint8_t)e->last.port};
    const int port = REG_KEY + (int)b->f->n / 4;
    nft_rule(b->n, rule);
    if (e->protocol) {
        match_protocol(b->n, e->protocol);
        nft_load_transport(b->n, port, 2, sizeof first);
    }
    if (e->kind != POLICY_PORTS)
        nft_load_network(b->n, REG_KEY, b->f->destination, b->f->n);
    if (e->kind == POLICY_GROUP_PORTS) {
        match_group(b, "member-ports", port + 1, e);
    } else if (e->kind == POLICY_TARGET) {
        nft_compare(b->n, REG_KEY, true, e->first.ip, b->f->n);
        nft_compare(b->n, port, true, first, sizeof first);
    } else if (e->protocol) {
        nft_between(b->n, port, first, last, sizeof first);
    }
    nft_accept(b->n);
    nft_rule_end(b->n);
}

static void name_rule(const struct policy *p, size_t number, char ret_name[NFT_NAME_BYTES])
{
    STR_MUST_FORMAT(ret_name, NFT_NAME_BYTES, "%s-%zu", p->chain, number);
}

/* The kernel finds a set by walking all others, so only a rule with many ranges gets one.
 * rule: the index of its POLICY_RULE entry. */
static bool needs_set(const struct batch *b, const struct policy *p, size_t rule)
{
    enum { RANGES_WITHOUT_SET = 32 };
    size_t count = 0;
    for (size_t i = rule + 1; i < p->count && p->rules[i].kind != POLICY_RULE; i++)
        count += p->rules[i].kind == POLICY_PEERS && p->rules[i].first.family == b->f->number;
    return count > RANGES_WITHOUT_SET;
}

static void put_range(struct batch *b, const struct policy *p, const char *rule,
                      const struct policy_entry *e)
{
    begin_with_peer(b, p->chain, p->direction);
    nft_between(b->n, REG_KEY, e->first.ip, e->last.ip, b->f->n);
    nft_jump(b->n, rule);
    nft_rule_end(b->n);
}

static void fill_policy(struct batch *b, const struct policy *p)
{
    char rule[NFT_NAME_BYTES] = "";
    bool has_set = false;
    for (size_t i = 0, rules = 0; i < p->count; i++) {
        const struct policy_entry *e = &p->rules[i];
        if (e->first.family && e->first.family != b->f->number)
            continue;
        if (e->kind == POLICY_RULE) {
            name_rule(p, rules++, rule);
            nft_chain(b->n, rule);
            has_set = needs_set(b, p, i);
            if (has_set)
                put_peers(b, p, rule, &(struct policy_entry){.kind = POLICY_PEERS});
        } else if (e->kind == POLICY_PEERS && !has_set) {
            put_range(b, p, rule, e);
        } else if (e->kind == POLICY_PEERS) {
            nft_interval(b->n, rule, e->first.ip, e->last.ip, b->f->n);
        } else if (e->kind == POLICY_PROXY) {
            put_proxy(b, p, rule, e);
        } else if (e->kind == POLICY_GROUP) {
            put_peers(b, p, rule, e);
        } else {
            put_ports(b, rule, e);
        }
    }
}

static void empty_policy(struct batch *b, const struct policy *p)
{
    char rule[NFT_NAME_BYTES] = "";
    nft_chain_clear(b->n, p->chain);
    for (size_t i = 0, rules = 0; i < p->count; i++) {
        const struct policy_entry *e = &p->rules[i];
        if (e->kind == POLICY_RULE) {
            name_rule(p, rules++, rule);
            nft_chain_remove(b->n, rule);
            if (needs_set(b, p, i))
                nft_set_remove(b->n, rule);
        }
    }
}

static void put_policy(struct batch *b, const struct policy *before, const struct policy *now)
{
    if (before && before->count == now->count &&
        policy_entries_equal(before->rules, now->rules, now->count))
        return;
    if (before)
        empty_policy(b, before);
    else
        nft_chain(b->n, now->chain);
    fill_policy(b, now);
}

/* ---- pods ---- */

static bool same_policies(const struct binding *a, const struct binding *b)
{
    while (a && b && cstr_eq(a->policy->chain, b->policy->chain))
        a = a->next, b = b->next;
    return !a && !b;
}

static void put_pod(struct batch *b, const char *chain, const struct binding *before,
                    const struct binding *now)
{
    const enum policy_kind direction = now->policy->direction;
    if (same_policies(before, now))
        return;
    if (before) {
        nft_chain_clear(b->n, chain);
    } else {
        nft_chain(b->n, chain);
        nft_element(b->n, policy_directions[direction], now->pod->ip, b->f->n, NULL, 0, chain);
    }
    begin_with_peer(b, chain, direction);
    nft_compare(b->n, REG_KEY, true, now->pod->ip, b->f->n);
    nft_accept(b->n);
    nft_rule_end(b->n);
    for (; now; now = now->next)
        match_all_jump(b->n, chain, now->policy->chain);
    match_all_drop(b->n, chain);
}

/* In this order nothing ever jumps to a chain that is not there. */
static void put_difference(struct batch *b)
{
    struct map_iter it;
    struct str chain;
    void *value;
    for (map_iter_init(&b->now.policies, &it);
         map_iter_next(&b->now.policies, &it, &chain, &value);)
        put_policy(b, map_remove(&b->before.policies, chain), value);
    for (map_iter_init(&b->now.pods, &it); map_iter_next(&b->now.pods, &it, &chain, &value);)
        put_pod(b, chain.p, map_remove(&b->before.pods, chain), value);
    for (map_iter_init(&b->before.pods, &it);
         map_iter_next(&b->before.pods, &it, &chain, &value);) {
        const struct binding *gone = value;
        nft_element_remove(b->n, policy_directions[gone->policy->direction], gone->pod->ip,
                           b->f->n);
        nft_chain_remove(b->n, chain.p);
    }
    for (map_iter_init(&b->before.policies, &it);
         map_iter_next(&b->before.policies, &it, &chain, &value);) {
        empty_policy(b, value);
        nft_chain_remove(b->n, chain.p);
    }
}

void policy_chains_put(struct nft *n, const struct family *f, const struct policy_table *t)
{
    struct batch b = {.n = n, .f = f};
    arena_init(&b.arena, INDEX_BYTES);
    if (read_index(&b, t->former, t->former_count, &b.before) &&
        read_index(&b, t->at, t->count, &b.now))
        put_difference(&b);
    else
        n->out.failed = true;
    map_done(&b.before.policies, NULL);
    map_done(&b.before.pods, NULL);
    map_done(&b.now.policies, NULL);
    map_done(&b.now.pods, NULL);
    arena_done(&b.arena);
}
