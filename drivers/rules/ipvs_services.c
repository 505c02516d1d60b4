/* See ipvs_services.h. */
#include "drivers/rules/ipvs_services.h"

#include "drivers/rules/lb_chains.h"
#include "kernel-glue/netlink/ipvs.h"
#include "lib/base/map.h"

enum { BEFORE_IPVS = -99, AFTER_IPVS = 101, LIST_BYTES = 64 * 1024 * 1024 };

/* ---- the kernel's setup ---- */

static void begin_hook(struct nft *n, const struct family *f, const char *chain, enum nft_hook hook,
                       int priority)
{
    nft_base_chain(n, chain, hook == NFT_HOOK_OUTPUT ? "route" : "filter", hook, priority);
    nft_rule(n, chain);
    match_target_load(n, f, false);
    nft_lookup(n, VIRTUAL_SET, REG_KEY, NFT_MEMBER);
}

void ipvs_services_put_frame(struct nft *n, const struct family *f)
{
    nft_set(n, VIRTUAL_SET, match_target_type(f), f->n + 8, 0, 0);
    begin_hook(n, f, "to-ipvs", NFT_HOOK_PREROUTING, BEFORE_IPVS);
    match_change_mark(n, VIRTUAL_MARK, true);
    nft_rule_end(n);
    /* IPVS sees the node's own packets anyway, but leaves their route as it is if the backend is
     * the node. */
    begin_hook(n, f, "own-to-ipvs", NFT_HOOK_OUTPUT, BEFORE_IPVS);
    match_change_mark(n, VIRTUAL_MARK, true);
    nft_rule_end(n);
    begin_hook(n, f, "past-ipvs", NFT_HOOK_INPUT, AFTER_IPVS); /* it is not for the node's ports */
    nft_goto(n, "refuse");
    nft_rule_end(n);
    nft_base_chain(n, "from-ipvs", "filter", NFT_HOOK_OUTPUT, VIRTUAL_UNMARK_PRIORITY);
    nft_rule(n, "from-ipvs");
    match_change_mark(n, VIRTUAL_MARK, false);
    nft_rule_end(n);
}

/* ---- one service ---- */

static bool concerns(const struct family *f, const struct rules_service *s)
{
    return s->ipvs && rules_family(s) == f->number;
}

static struct str key_of(const struct family *f, enum rules_protocol protocol,
                         const struct net_addr *at, uint8_t key[MATCH_TARGET_BYTES])
{
    return str_make(key, match_target_key(f, protocol, at, false, key));
}

/* A backend that is no longer wanted keeps its connections: it stays, with the weight 0, until a
 * later change of its service finds it idle. */
static int retire(struct ipvs *v, const struct ipvs_service *s, const struct ipvs_server *server,
                  struct err *err)
{
    if (s->protocol == RULES_UDP || (!server->weight && !server->connections))
        return ipvs_server_remove(v, s, &server->at, err);
    return server->weight ? ipvs_server_put(v, s, &server->at, 0, err) : 0;
}

static int apply_service(struct ipvs *v, const struct family *f, const struct rules_service *rule,
                         const char *scheduler, struct err *err)
{
    const struct ipvs_service s = {(uint8_t)rule->protocol, rule->vip, scheduler, rule->affinity_s};
    struct buf list CLEANUP_BUF = {0};
    struct map unwanted = {0};
    uint8_t key[MATCH_TARGET_BYTES];
    const struct net_addr *refused = NULL; /* the other backends are applied all the same */
    struct err why = {0};
    char text[NET_ADDR_TEXT];
    buf_init(&list, LIST_BYTES);
    int rc = ipvs_service_put(v, &s, &list, err);
    struct ipvs_server *servers = (void *)list.data;
    const size_t count = buf_len(&list) / sizeof *servers;
    for (size_t i = 0; i < count && rc == 0; i++)
        if (map_set(&unwanted, key_of(f, rule->protocol, &servers[i].at, key), &servers[i], NULL) <
            0)
            rc = err_set(err, E_NOMEM, "IPVS: out of memory");
    for (size_t i = 0; i < rule->backend_count && rc == 0; i++) {
        const struct ipvs_server *had =
            map_remove(&unwanted, key_of(f, rule->protocol, &rule->backends[i], key));
        if ((!had || !had->weight) && ipvs_server_put(v, &s, &rule->backends[i], 1, &why) < 0)
            refused = &rule->backends[i];
    }
    for (size_t i = 0; i < count && rc == 0; i++)
        if (map_has(&unwanted, key_of(f, rule->protocol, &servers[i].at, key)))
            rc = retire(v, &s, &servers[i], err);
    map_done(&unwanted, NULL);
    if (rc == 0 && refused)
        rc = err_set(err, E_INVALID, "IPVS: endpoint %s: %s", net_addr_format(refused, true, text),
                     why.text);
    return rc;
}

/* ---- all ---- */

struct round {
    const struct family *f;
    const struct rules_table *t;
    struct ipvs ipvs;
    struct map wanted; /* target -> struct rules_service */
    struct err *err;
};

static int note_wanted(struct round *r)
{
    uint8_t key[MATCH_TARGET_BYTES];
    for (size_t i = 0; i < r->t->service_count; i++) {
        const struct rules_service *s = &r->t->services[i];
        if (concerns(r->f, s) && map_set(&r->wanted, key_of(r->f, s->protocol, &s->vip, key),
                                         (void *)(uintptr_t)s, NULL) < 0)
            return err_set(r->err, E_NOMEM, "IPVS: out of memory");
    }
    return 0;
}

static int remove_unless_wanted(struct round *r, const struct ipvs_service *s)
{
    uint8_t key[MATCH_TARGET_BYTES];
    if (s->at.family != r->f->number || map_has(&r->wanted, key_of(r->f, s->protocol, &s->at, key)))
        return 0;
    return ipvs_service_remove(&r->ipvs, s, r->err);
}

static int remove_unwanted(struct round *r)
{
    struct buf list CLEANUP_BUF = {0};
    buf_init(&list, LIST_BYTES);
    int rc = note_wanted(r);
    for (size_t i = 0; i < r->t->former_count && rc == 0; i++) {
        const struct rules_service *s = &r->t->former[i];
        if (s->ipvs)
            rc = remove_unless_wanted(
                r, &(struct ipvs_service){.protocol = (uint8_t)s->protocol, .at = s->vip});
    }
    if (rc == 0 && !r->t->partial)
        rc = ipvs_service_list(&r->ipvs, &list, r->err);
    const struct ipvs_service *there = (const void *)list.data;
    for (size_t i = 0; i < buf_len(&list) / sizeof *there && rc == 0; i++)
        rc = remove_unless_wanted(r, &there[i]);
    return rc;
}

/* The key is a target for which nftables has chosen the backends so far. */
static int take_over(void *ctx, const struct nft_element *e)
{
    struct round *r = ctx;
    const struct rules_service *s = map_remove(&r->wanted, e->key);
    struct err why = {0};
    const int rc = s ? apply_service(&r->ipvs, r->f, s, r->t->scheduler, &why) : 0;
    /* ipvs_services_apply meets any other failure again, and reports it. */
    return rc == -E_UNSUPPORTED ? err_set(r->err, E_UNSUPPORTED, "%s", why.text) : 0;
}

static int round_end(struct round *r, int rc)
{
    map_done(&r->wanted, NULL);
    ipvs_close(&r->ipvs);
    return rc == -E_UNSUPPORTED && !r->t->scheduler[0] ? 0 : rc;
}

int ipvs_services_prepare(const char *table, const struct family *f, const struct rules_table *t,
                          bool rebuild, struct err *err)
{
    struct round r = {.f = f, .t = t, .err = err};
    if (!t->scheduler[0])
        return 0;
    int rc = rebuild ? ipvs_set_up(f->number, VIRTUAL_MARK, VIRTUAL_ROUTING_TABLE, err) : 0;
    if (rc == 0)
        rc = remove_unwanted(&r);
    if (rc == 0 && !t->partial)
        rc = nft_element_each(f->number, table, lb_chains_lists[0], take_over, &r, err);
    return round_end(&r, rc);
}

int ipvs_services_apply(const struct family *f, const struct rules_table *t,
                        const struct rejections *rejected, struct err *err)
{
    struct round r = {.f = f, .t = t, .err = err};
    int rc = 0;
    for (size_t i = 0; i < t->service_count && rc == 0; i++) {
        struct err why = {0};
        const int one = concerns(f, &t->services[i])
                            ? apply_service(&r.ipvs, f, &t->services[i], t->scheduler, &why)
                            : 0;
        if (one == -E_UNSUPPORTED || (one < 0 && !rejected))
            rc = err_set(err, -one, "%s", why.text);
        else if (one < 0)
            rejected->report(rejected->ctx, i, why.text);
    }
    if (!t->scheduler[0] && !t->partial && ipvs_present()) {
        rc = remove_unwanted(&r);
        ipvs_tear_down(f->number, VIRTUAL_MARK, VIRTUAL_ROUTING_TABLE);
    }
    return round_end(&r, rc);
}

/* ---- the checksum ---- */

static uint64_t hash_entry(enum rules_protocol protocol, const struct net_addr *vip,
                           const struct net_addr *backend)
{
    const struct family *f = &match_families[vip->family == 6];
    uint8_t key[2 * MATCH_TARGET_BYTES];
    size_t size = match_target_key(f, protocol, vip, false, key);
    if (backend)
        size += match_target_key(f, protocol, backend, false, key + size);
    return str_hash(str_make(key, size));
}

static uint64_t sum_services(const struct rules_service *services, size_t count)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < count; i++) {
        const struct rules_service *s = &services[i];
        for (size_t k = 0; s->ipvs && k <= s->backend_count; k++)
            sum += hash_entry(s->protocol, &s->vip, k ? &s->backends[k - 1] : NULL);
    }
    return sum;
}

uint64_t ipvs_services_checksum_change(const struct rules_table *t)
{
    return sum_services(t->services, t->service_count) - sum_services(t->former, t->former_count);
}

int ipvs_services_checksum(uint64_t *ret_sum, struct err *err)
{
    struct buf services CLEANUP_BUF = {0}, list CLEANUP_BUF = {0};
    struct ipvs v = {0};
    uint64_t sum = 0;
    buf_init(&services, LIST_BYTES);
    buf_init(&list, LIST_BYTES);
    int rc = ipvs_service_list(&v, &services, err);
    for (size_t i = 0; i < buf_len(&services) / sizeof(struct ipvs_service) && rc == 0; i++) {
        const struct ipvs_service *s = (const struct ipvs_service *)(const void *)services.data + i;
        buf_clear(&list);
        rc = ipvs_server_list(&v, s, &list, err);
        const struct ipvs_server *servers = (const void *)list.data;
        sum += hash_entry(s->protocol, &s->at, NULL);
        for (size_t k = 0; k < buf_len(&list) / sizeof *servers; k++)
            sum += servers[k].weight ? hash_entry(s->protocol, &s->at, &servers[k].at) : 0;
    }
    ipvs_close(&v);
    if (rc < 0)
        return rc;
    *ret_sum = sum;
    return (int)(buf_len(&services) / sizeof(struct ipvs_service));
}
