/*
 * The nftables table for NetworkPolicies. All pod traffic is routed, so it passes the forward
 * hook, after Service DNAT.
 *
 *   egress, ingress (forward)   established: accept; the pod's address -> policy_chains.c
 *   ipvs-egress, ipvs-ingress   the same for what IPVS forwards, which passes the output hook
 *   proxy-egress (input)        egress again, for what goes to this node's ingress proxy
 *   members, member-ports       the addresses of all groups: what changes with other nodes' pods
 *
 * A change is made in place. Whole tables take turns under two names, and the new one is there
 * before the old one goes: a packet that is under way while its table is deleted finds empty maps,
 * and would pass.
 */
#include "drivers/rules/policy.h"

#include "drivers/rules/conntrack.h"
#include "drivers/rules/elements.h"
#include "drivers/rules/ingress_tag.h"
#include "drivers/rules/ipvs_services.h"
#include "drivers/rules/policy_chains.h"
#include "drivers/rules/tables.h"
#include "lib/base/limits.h"

static const char *const tables[] = {RULES_POLICY_TABLES};

static void put_hook(struct nft *n, const struct family *f, enum policy_kind direction, bool ipvs,
                     bool stateful)
{
    static const char *const ipvs_hooks[] = {
        [POLICY_INGRESS] = "ipvs-ingress", [POLICY_EGRESS] = "ipvs-egress"};
    const char *name = ipvs ? ipvs_hooks[direction] : policy_directions[direction];
    nft_base_chain(n, name, "filter", ipvs ? NFT_HOOK_OUTPUT : NFT_HOOK_FORWARD,
                   ipvs ? VIRTUAL_UNMARK_PRIORITY - 1 : 1);
    if (stateful) {
        nft_rule(n, name);
        nft_established(n, REG_KEY);
        nft_accept(n);
        nft_rule_end(n);
    }
    nft_rule(n, name);
    if (ipvs) {
        match_mark(n, VIRTUAL_MARK);
        match_foreign_source(n);
    }
    nft_load_network(n, REG_KEY, direction == POLICY_EGRESS ? f->source : f->destination, f->n);
    nft_lookup(n, policy_directions[direction], REG_KEY, NFT_VERDICT);
    nft_rule_end(n);
}

/* After IPVS, which may choose the proxy as a backend. */
static void put_proxy_hook(struct nft *n, const struct family *f)
{
    enum { AFTER_IPVS = 110 };
    nft_base_chain(n, "proxy-egress", "filter", NFT_HOOK_INPUT, AFTER_IPVS);
    nft_rule(n, "proxy-egress");
    nft_established(n, REG_KEY);
    nft_accept(n);
    nft_rule_end(n);
    nft_rule(n, "proxy-egress");
    ingress_tag_match_listener(n);
    nft_load_network(n, REG_KEY, f->source, f->n);
    nft_lookup(n, policy_directions[POLICY_EGRESS], REG_KEY, NFT_VERDICT);
    nft_rule_end(n);
}

static void put_frame(struct nft *n, const struct family *f, bool stateful)
{
    nft_table(n);
    nft_set(n, "members", f->type << TYPE_BITS | TYPE_MARK, f->n + 4, 0, 0);
    nft_set(n, "member-ports", (f->type << TYPE_BITS | TYPE_SERVICE) << TYPE_BITS | TYPE_MARK,
            f->n + 8, 0, 0);
    for (enum policy_kind direction = POLICY_INGRESS; direction <= POLICY_EGRESS; direction++) {
        nft_set(n, policy_directions[direction], f->type, f->n, 0, -1);
        put_hook(n, f, direction, false, stateful);
        put_hook(n, f, direction, true, stateful);
    }
}

static void put_member(struct elements *to, const struct family *f, const struct policy_entry *e)
{
    const uint32_t number = (uint32_t)e->number;
    const size_t number_at = f->n + (e->first.port ? 4 : 0);
    uint8_t key[ELEMENT_BYTES] = {0};
    if (e->kind != POLICY_MEMBER || e->first.family != f->number)
        return;
    memcpy(key, e->first.ip, f->n);
    key[f->n] = (uint8_t)(e->first.port >> 8);
    key[f->n + 1] = (uint8_t)e->first.port;
    memcpy(key + number_at, &number, sizeof number);
    elements_put(to, e->first.port ? "member-ports" : "members",
                 str_make(key, number_at + sizeof number), STR(""));
}

enum send_mode { SEND_COMMIT, SEND_CHECK, SEND_STATELESS };

static int send_batch(const struct family *f, const char *name, const struct policy_table *t,
                      enum send_mode mode, bool proxy_hook, struct err *err)
{
    struct nft n;
    struct elements members = {.n = &n, .former = true};
    nft_begin(&n, f->number, name);
    if (!t->partial)
        put_frame(&n, f, mode != SEND_STATELESS);
    if (proxy_hook)
        put_proxy_hook(&n, f);
    policy_chains_put(&n, f, t);
    for (size_t i = 0; i < t->former_count; i++)
        put_member(&members, f, &t->former[i]);
    members.former = false;
    for (size_t i = 0; i < t->count; i++)
        put_member(&members, f, &t->at[i]);
    elements_finish(&members);
    int rc = mode == SEND_CHECK ? nft_check(&n, err) : nft_commit(&n, err);
    nft_done(&n);
    return rc;
}

static int send_table(const struct family *f, const char *name, const struct policy_table *t,
                      enum send_mode mode, struct err *err)
{
    const bool proxy_hook = !t->partial && mode == SEND_COMMIT;
    const int rc = send_batch(f, name, t, mode, proxy_hook, err);
    return rc < 0 && proxy_hook && ingress_tag_listener_unsupported(f)
               ? send_batch(f, name, t, mode, false, err)
               : rc;
}

/* ---- policies that the kernel rejects ---- */

struct subset {
    const struct family *f;
    const char *name;
    const struct policy_table *t;
    struct policy_entry *entries; /* room for all of t */
    bool stateless;
};

/* A policy that is not included keeps its pods and loses its rules. The members of groups are the
 * last element; without them a group matches nobody. */
static int send_subset(const struct bisect *b, bool commit, struct err *err)
{
    const struct subset *s = b->ctx;
    struct policy_table t = {.at = s->entries};
    const struct bisect_element *e = b->elements;
    for (size_t i = 0; i < s->t->count; i++) {
        if (e + 1 < b->elements + b->count && e[1].index == i)
            e++;
        if (e->included || s->t->at[i].kind <= POLICY_POD)
            s->entries[t.count++] = s->t->at[i];
    }
    return send_table(s->f, s->name, &t,
                      s->stateless ? SEND_STATELESS
                      : commit     ? SEND_COMMIT
                                   : SEND_CHECK,
                      err);
}

/* *ret_made: the table is there, also after a failure. */
static int put_accepted(struct subset *s, const struct rejections *rejected, bool *ret_made,
                        struct err *err)
{
    const struct policy_entry *at = s->t->at;
    struct bisect b = {mem_calloc(s->t->count, sizeof *b.elements), 0, send_subset, s};
    s->entries = mem_calloc(s->t->count, sizeof *s->entries);
    int rc = b.elements && s->entries ? 0 : err_set(err, E_NOMEM, "out of memory");
    for (size_t i = 0; i < s->t->count && rc == 0; i++)
        if (at[i].kind <= POLICY_EGRESS ||
            (i && at[i].kind >= POLICY_MEMBER && at[i - 1].kind < POLICY_MEMBER))
            b.elements[b.count++] = (struct bisect_element){.index = i, .shape = i};
    if (rc == 0)
        rc = bisect_commit(&b, rejected, err);
    *ret_made = rc == 0;
    if (rc < 0 && b.count) {
        for (size_t i = 0; i < b.count; i++)
            b.elements[i].included = false;
        s->stateless = true;
        *ret_made = send_subset(&b, true, &(struct err){0}) == 0;
        rc = err_wrap(err, rc,
                      *ret_made ? "all traffic of the selected pods is denied: the kernel rejects "
                                  "the policy table (it needs CONFIG_NFT_CT)"
                                : "policies are not enforced: the kernel rejects their table");
    }
    mem_free(b.elements);
    mem_free(s->entries);
    return rc;
}

/* ---- tables ---- */

static int remove_table(const struct family *f, const char *name, struct err *err)
{
    struct nft n;
    nft_begin(&n, f->number, name);
    nft_table_clear(&n, false);
    int rc = nft_commit(&n, err);
    nft_done(&n);
    return rc;
}

static int apply_family(const struct family *f, const struct policy_table *t,
                        const struct rejections *rejected, bool *found, struct err *err)
{
    const bool a = nft_chain_exists(f->number, tables[0], NULL);
    const bool b = nft_chain_exists(f->number, tables[1], NULL);
    const bool needed = policy_entries_isolate(t->at, t->count, f->number);
    *found |= a || b;
    if (t->partial)
        return a || b ? send_table(f, tables[b], t, SEND_COMMIT, err) : 0;
    int rc = a && b ? remove_table(f, tables[1], err) : 0; /* the last change was cut short */
    if (rc < 0)
        return rc;
    struct err why = {0};
    rc = needed ? send_table(f, tables[a], t, SEND_COMMIT, rejected ? &why : err) : 0;
    bool made = rc == 0;
    if (rc < 0 && rejected)
        rc =
            put_accepted(&(struct subset){.f = f, .name = tables[a], .t = t}, rejected, &made, err);
    const int removed = made && (a || b) ? remove_table(f, tables[!a], rc < 0 ? &why : err) : 0;
    return rc < 0 ? rc : removed;
}

/* What others have sent to the address while it was free would let answers past the policies. */
static int forget_inherited(const struct policy_table *t, struct err *err)
{
    struct buf addrs CLEANUP_BUF;
    buf_init(&addrs, LIMIT_RECONCILE_ARENA);
    for (size_t i = 0; i < t->count; i++)
        if (t->at[i].kind == POLICY_FRESH)
            buf_append(&addrs, &t->at[i].first, sizeof t->at[i].first);
    if (addrs.failed)
        return err_set(err, E_NOMEM, "out of memory");
    return conntrack_flush_pods((const void *)addrs.data, buf_len(&addrs) / sizeof(struct net_addr),
                                err);
}

int policy_apply(const struct policy_table *t, const struct rejections *rejected, struct err *err)
{
    bool found = false;
    struct err second = {0};
    int rc = apply_family(&match_families[0], t, rejected, &found, err);
    const int rc6 = apply_family(&match_families[1], t, rejected, &found, rc < 0 ? &second : err);
    if (rc == 0)
        rc = rc6;
    if (rc == 0)
        rc = forget_inherited(t, err);
    if (rc == 0 && t->partial && !found)
        return err_set(err, E_NOT_FOUND,
                       "another program has removed the policy table; it will be recreated");
    return rc;
}
