/* See virtual.h. */
#include "drivers/rules/virtual.h"

#include <stdio.h>

#include "base/map.h"
#include "kernel-glue/boot/modules.h"
#include "kernel-glue/netlink/ipvs.h"

enum {
    ROUTING_TABLE = 7107,
    BEFORE_IPVS = -99,
    AFTER_IPVS = 101,
    SERVERS_BYTES = 64 * 1024 * 1024
};

/* ---- the kernel's setup ---- */

static void begin_hook(struct nft *n, const struct family *f, const char *chain, enum nft_hook hook,
                       int priority)
{
    nft_base_chain(n, chain, hook == NFT_HOOK_OUTPUT ? "route" : "filter", hook, priority);
    nft_rule(n, chain);
    match_target_load(n, f, false);
    nft_lookup(n, VIRTUAL_SET, REG_KEY, NFT_MEMBER);
}

static void put_frame(struct nft *n, const struct family *f)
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

static int set_up(struct nft *n, const struct family *f, const char *scheduler, struct err *err)
{
    char module[sizeof "ip_vs_" + RULES_SCHEDULER_BYTES];
    snprintf(module, sizeof module, "ip_vs_%s", scheduler);
    modules_want(module);
    put_frame(n, f);
    return ipvs_set_up(f->number, VIRTUAL_MARK, ROUTING_TABLE, err);
}

/* ---- services that go ---- */

struct sweep {
    const struct family *f;
    struct ipvs ipvs;
    struct map staying; /* targets */
    struct err *err;
};

static int sweep_target(void *ctx, const struct nft_element *e)
{
    struct sweep *w = ctx;
    struct ipvs_service s = {0};
    if (map_has(&w->staying, e->key) || !match_target_read(w->f, e->key, &s.protocol, &s.at))
        return 0;
    int rc = ipvs_service_remove(&w->ipvs, &s, w->err);
    return rc == -E_UNSUPPORTED ? 0 : rc;
}

static bool concerns(const struct family *f, const struct rules_service *s)
{
    return s->ipvs && rules_family(s) == f->number;
}

static struct str key_of(const struct family *f, enum rules_protocol protocol,
                         const struct net_addr *at, uint8_t key[MATCH_TARGET_BYTES])
{
    return str_make(key, match_target_key(f, protocol, at, false, key));
}

int virtual_prepare(struct nft *n, const struct family *f, const struct rules_table *t, bool anew,
                    struct err *err)
{
    struct sweep w = {.f = f, .err = err};
    uint8_t key[MATCH_TARGET_BYTES];
    int rc = anew && t->scheduler[0] ? set_up(n, f, t->scheduler, err) : 0;
    for (size_t i = 0; i < t->service_count && rc == 0; i++) {
        const struct rules_service *s = &t->services[i];
        if (concerns(f, s) &&
            map_set(&w.staying, key_of(f, s->protocol, &s->vip, key), n, NULL) < 0)
            rc = err_set(err, E_NOMEM, "IPVS: out of memory");
    }
    for (size_t i = 0; i < t->former_count && rc == 0; i++) {
        const struct rules_service *s = &t->former[i];
        if (concerns(f, s))
            rc = sweep_target(&w,
                              &(struct nft_element){.key = key_of(f, s->protocol, &s->vip, key)});
    }
    if (rc == 0 && !t->partial)
        rc = nft_element_each(f->number, n->table, VIRTUAL_SET, sweep_target, &w, err);
    if (rc == 0 && w.ipvs.family_id && !t->scheduler[0])
        ipvs_tear_down(f->number, VIRTUAL_MARK, ROUTING_TABLE);
    map_done(&w.staying, NULL);
    ipvs_close(&w.ipvs);
    return rc;
}

/* ---- services that come or change ---- */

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
    buf_init(&list, SERVERS_BYTES);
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
        if (!had || !had->weight)
            rc = ipvs_server_put(v, &s, &rule->backends[i], 1, err);
    }
    for (size_t i = 0; i < count && rc == 0; i++)
        if (map_has(&unwanted, key_of(f, rule->protocol, &servers[i].at, key)))
            rc = retire(v, &s, &servers[i], err);
    map_done(&unwanted, NULL);
    return rc;
}

int virtual_apply(const struct family *f, const struct rules_table *t, struct err *err)
{
    struct ipvs v = {0};
    int rc = 0;
    for (size_t i = 0; i < t->service_count && rc == 0; i++)
        if (concerns(f, &t->services[i]))
            rc = apply_service(&v, f, &t->services[i], t->scheduler, err);
    ipvs_close(&v);
    return rc;
}
