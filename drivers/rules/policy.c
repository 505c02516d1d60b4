/*
 * Pods' packets are all routed, so they pass the forward hook, after services have chosen a
 * backend.
 *
 *   egress, ingress (forward)   established: accept; the pod's address -> egress-IP, ingress-IP
 *   egress-IP, ingress-IP       the pod itself: accept; each policy-N of the pod; drop
 *   policy-N                    the other end in peers-M -> rule-M
 *   rule-M                      ports, or the target in targets-M: accept
 *
 * Two tables take turns, and the new one is there before the old one goes: a packet that is under
 * way while its table is deleted finds empty maps, and would pass.
 */
#include "drivers/rules/policy.h"

#include <stdio.h>

#include "base/map.h"
#include "drivers/rules/match.h"
#include "kernel-glue/boot/modules.h"

static const char *const tables[] = {"keelson-policy-a", "keelson-policy-b"};
static const char *const directions[] = {[POLICY_INGRESS] = "ingress", [POLICY_EGRESS] = "egress"};

struct batch {
    struct nft n;
    const struct family *f;
    enum policy_kind direction;
    char policy[NFT_NAME_BYTES], rule[NFT_NAME_BYTES], peers[NFT_NAME_BYTES];
    char targets[NFT_NAME_BYTES]; /* "": the rule has none yet */
    struct map pods;              /* names of their chains, terminated */
};

static void put_hook(struct batch *b, enum policy_kind direction)
{
    const char *name = directions[direction];
    nft_set(&b->n, name, b->f->type, b->f->n, 0, -1);
    nft_base_chain(&b->n, name, "filter", NFT_HOOK_FORWARD, 1);
    nft_rule(&b->n, name);
    nft_established(&b->n, REG_KEY);
    nft_accept(&b->n);
    nft_rule_end(&b->n);
    nft_rule(&b->n, name);
    nft_load_network(&b->n, REG_KEY, direction == POLICY_EGRESS ? b->f->source : b->f->destination,
                     b->f->n);
    nft_lookup(&b->n, name, REG_KEY, NFT_VERDICT);
    nft_rule_end(&b->n);
}

static void load_peer(struct batch *b)
{
    nft_load_network(&b->n, REG_KEY,
                     b->direction == POLICY_EGRESS ? b->f->destination : b->f->source, b->f->n);
}

static void put_pod(struct batch *b, const struct net_addr *pod)
{
    char chain[NFT_NAME_BYTES], ip[NET_ADDR_TEXT];
    snprintf(chain, sizeof chain, "%s-%s", directions[b->direction],
             net_addr_format(pod, false, ip));
    const struct str key = str_make(chain, strlen(chain) + 1);
    if (!map_has(&b->pods, key)) {
        b->n.out.failed |= map_set(&b->pods, key, b, NULL) < 0;
        nft_chain(&b->n, chain);
        nft_element(&b->n, directions[b->direction], pod->ip, b->f->n, NULL, 0, chain);
        nft_rule(&b->n, chain);
        load_peer(b);
        nft_compare(&b->n, REG_KEY, true, pod->ip, b->f->n);
        nft_accept(&b->n);
        nft_rule_end(&b->n);
    }
    match_all_jump(&b->n, chain, b->policy);
}

static void put_rule(struct batch *b, size_t number)
{
    snprintf(b->rule, sizeof b->rule, "rule-%zu", number);
    snprintf(b->peers, sizeof b->peers, "peers-%zu", number);
    b->targets[0] = 0;
    nft_chain(&b->n, b->rule);
    nft_intervals(&b->n, b->peers, b->f->type, b->f->n);
    nft_rule(&b->n, b->policy);
    load_peer(b);
    nft_lookup(&b->n, b->peers, REG_KEY, NFT_MEMBER);
    nft_jump(&b->n, b->rule);
    nft_rule_end(&b->n);
}

static void put_ports(struct batch *b, const struct policy_entry *e)
{
    const uint8_t first[] = {(uint8_t)(e->first.port >> 8), (uint8_t)e->first.port};
    const uint8_t last[] = {(uint8_t)(e->last.port >> 8), (uint8_t)e->last.port};
    nft_rule(&b->n, b->rule);
    if (e->protocol) {
        match_protocol(&b->n, e->protocol);
        nft_load_transport(&b->n, REG_KEY, 2, sizeof first);
        nft_between(&b->n, REG_KEY, first, last, sizeof first);
    }
    nft_accept(&b->n);
    nft_rule_end(&b->n);
}

static void put_target(struct batch *b, const struct policy_entry *e, size_t number)
{
    uint8_t key[MATCH_TARGET_BYTES];
    const size_t size = match_target_key(b->f, e->protocol, &e->first, false, key);
    if (!b->targets[0]) {
        snprintf(b->targets, sizeof b->targets, "targets-%zu", number);
        nft_set(&b->n, b->targets, match_target_type(b->f), (uint32_t)size, 0, 0);
        nft_rule(&b->n, b->rule);
        match_target_load(&b->n, b->f, false);
        nft_lookup(&b->n, b->targets, REG_KEY, NFT_MEMBER);
        nft_accept(&b->n);
        nft_rule_end(&b->n);
    }
    nft_element(&b->n, b->targets, key, size, NULL, 0, NULL);
}

static void put_entry(struct batch *b, const struct policy_entry *e, size_t number)
{
    if (e->first.family && e->first.family != b->f->number)
        return;
    switch (e->kind) {
    case POLICY_INGRESS:
    case POLICY_EGRESS:
        b->direction = e->kind;
        snprintf(b->policy, sizeof b->policy, "policy-%zu", number);
        nft_chain(&b->n, b->policy);
        break;
    case POLICY_POD:
        put_pod(b, &e->first);
        break;
    case POLICY_RULE:
        put_rule(b, number);
        break;
    case POLICY_PEERS:
        nft_interval(&b->n, b->peers, e->first.ip, e->last.ip, b->f->n);
        break;
    case POLICY_PORTS:
        put_ports(b, e);
        break;
    case POLICY_TARGET:
        put_target(b, e, number);
        break;
    case POLICY_KINDS:
        break;
    }
}

static int make_table(const struct family *f, const char *name, const struct policy_table *t,
                      struct err *err)
{
    struct batch b = {.f = f};
    struct map_iter it;
    struct str chain;
    void *value;
    nft_begin(&b.n, f->number, name);
    nft_table(&b.n);
    put_hook(&b, POLICY_EGRESS);
    put_hook(&b, POLICY_INGRESS);
    for (size_t i = 0; i < t->count; i++)
        put_entry(&b, &t->at[i], i);
    map_iter_init(&b.pods, &it);
    while (map_iter_next(&b.pods, &it, &chain, &value))
        match_all_drop(&b.n, chain.p);
    int rc = nft_commit(&b.n, err);
    nft_done(&b.n);
    map_done(&b.pods, NULL);
    return rc < 0 ? err_wrap(err, rc, "the kernel, which needs CONFIG_NFT_CT, took no policies")
                  : 0;
}

static int remove_table(const struct family *f, const char *name, struct err *err)
{
    struct nft n;
    nft_begin(&n, f->number, name);
    nft_table_clear(&n, false);
    int rc = nft_commit(&n, err);
    nft_done(&n);
    return rc;
}

static int apply_family(const struct family *f, const struct policy_table *t, struct err *err)
{
    const bool a = nft_chain_exists(f->number, tables[0], directions[0]);
    const bool b = nft_chain_exists(f->number, tables[1], directions[0]);
    bool needed = false;
    for (size_t i = 0; i < t->count && !needed; i++)
        needed = t->at[i].kind == POLICY_POD && t->at[i].first.family == f->number;
    if (needed && !a && !b)
        modules_want("nft_ct");
    int rc = a && b ? remove_table(f, tables[1], err) : 0; /* the last change was cut short */
    if (rc == 0 && needed)
        rc = make_table(f, tables[a], t, err);
    return rc == 0 && (a || b) ? remove_table(f, tables[!a], err) : rc;
}

int policy_apply(const struct policy_table *t, struct err *err)
{
    int rc = 0;
    for (size_t i = 0; i < MATCH_FAMILIES && rc == 0; i++)
        rc = apply_family(&match_families[i], t, err);
    return rc;
}
