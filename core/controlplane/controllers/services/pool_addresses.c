/* Assigns a Service an address for each IP family from an AddressPool. */
#include "controlplane/controllers/services/load_balancer_int.h"
#include "lib/base/limits.h"
#include "lib/codec/condition.h"

/* The condition's reasons. A release that ignored MetalLB's annotations wrote the former ones. */
#define ASSIGNED          "PoolAddressAssigned"
#define UNASSIGNED        "NoPoolAddress"
#define FORMER_ASSIGNED   "AddressAssigned"
#define FORMER_UNASSIGNED "NoAddress"
#define OPT_IN            "machine.keelson.dev/metallb-annotations"

enum { LOW_ADDRESSES = 32, API_VIRTUAL_IP = 1 /* in ctl.api_addrs */ };

struct choice { /* of one family's address */
    struct balancer_job *job;
    uint8_t family;
    const char *only; /* the one address to try; "": any that is free */
    bool keeping;     /* the Service has it already */
    bool named;       /* it may come from a pool that is onRequest */
    bool taken;
    bool overrules_all;         /* no request keeps it from an address */
    const char *conflict;       /* with whom and why, for `only` */
    const char *withheld;       /* a sentence on the first address that is not for Services */
    const char *over_share;     /* a pool that withheld an address from this namespace */
    const char *requester;      /* another namespace, for whose request an address was skipped */
    const char *overruled;      /* a namespace that requests more than its share */
    struct json *tried;         /* addresses of Services with the same sharing key */
    const char *pool, *address; /* found so far */
};

/* "": none. */
static const char *address_of(const struct json *service, uint8_t family)
{
    for (const struct json *e = json_first(balancer_ingress(service)); e; e = e->next)
        if ((strchr(json_path_cstr(e, "ip"), ':') != NULL) == (family == 6))
            return json_path_cstr(e, "ip");
    return "";
}

/* Two Services can be in conflict at one address after an edit or a change of leader. The address
 * stays with the one that was written first. */
static bool find_conflict(void *ctx, struct object *o)
{
    struct choice *c = ctx;
    const struct balancer_job *j = c->job;
    struct arena a CLEANUP_ARENA = {0};
    if (o == j->object || (c->keeping && o->resource_version > j->object->resource_version))
        return true;
    if (!*c->only) {
        c->taken = true;
        return false;
    }
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *other = object_json(o, &a);
    const char *why = balancer_condition_holds(other, ADDRESS_POOL_CONDITION)
                          ? address_request_conflict(j->service, other)
                          : "it did not get it from an AddressPool";
    j->a->failed |= a.failed;
    if (!why && (*j->request.sharing_key || c->keeping))
        return true;
    c->taken = true;
    c->conflict = arena_printf(j->a, "Service %s/%s%s%s", o->namespace, o->name, why ? ": " : "",
                               why ? why : "");
    return false;
}

/* Other nodes would announce such an address, and a Service there would capture the machine's
 * ports. A Service that has one keeps it, since that works on a single node. */
static bool is_a_machines(struct choice *c, const struct net_addr *addr, const char *text)
{
    const struct object *node = node_addresses_owner(c->job, text);
    if (!node && !net_addr_same_ip(addr, &c->job->u->unit.ctl->api_addrs[API_VIRTUAL_IP]))
        return false;
    if (!c->withheld)
        c->withheld =
            arena_printf(c->job->a, "%s is the %s%s: remove it from the AddressPool", text,
                         node ? "address of node " : "API's virtual IP", node ? node->name : "");
    return true;
}

struct holders {
    const struct object *own, *other;
    bool own_too;
};

static bool note_holder(void *ctx, struct object *o)
{
    struct holders *h = ctx;
    if (o == h->own)
        h->own_too = true;
    else
        h->other = o;
    return true;
}

/* Whether it is a cluster IP or external IP of only other Services, or one requests it. Those that
 * request the same address compete for it as usual. */
static bool is_claimed(struct choice *c, const char *text)
{
    const struct cache *services = c->job->u->services;
    struct holders h = {.own = c->job->object};
    char token[LB_TOKEN_BYTES];
    cache_index_each(services, LB_INDEX, balancer_token(LB_HOLDS, str_of(text), token), note_holder,
                     &h);
    if (!*c->only && !h.other && !c->overrules_all) {
        cache_index_each(services, LB_INDEX, balancer_token(LB_REQUESTS, str_of(text), token),
                         note_holder, &h);
        if (h.other && c->overruled && cstr_eq(h.other->namespace, c->overruled))
            return false;
        if (h.other && !cstr_eq(h.other->namespace, h.own->namespace))
            c->requester = h.other->namespace;
    }
    if (!h.other || h.own_too)
        return false;
    if (*c->only)
        c->conflict = arena_printf(c->job->a, "Service %s/%s, as a cluster IP or external IP",
                                   h.other->namespace, h.other->name);
    return true;
}

static bool take(struct choice *c, const struct net_addr *addr)
{
    const struct balancers *u = c->job->u;
    char text[NET_ADDR_TEXT];
    if (is_a_machines(c, addr, net_addr_format(addr, false, text)) && !c->keeping)
        return false;
    if (!c->keeping && !cache_index_count(u->services, LB_INDEX, text) && is_claimed(c, text))
        return false;
    c->taken = !c->keeping && map_has(&u->promised, str_of(text));
    if (c->taken)
        c->conflict = "another Service";
    cache_index_each(u->services, LB_INDEX, text, find_conflict, c);
    if (!c->taken)
        c->address = arena_strdup(c->job->a, text);
    return !c->taken;
}

bool pool_addresses_excluded(const struct net_addr *a)
{
    static const uint8_t zeros[8];
    return a->family == 6 ? memcmp(a->ip + 8, zeros, sizeof zeros) == 0
                          : a->ip[3] == 0 || a->ip[3] == 255;
}

/* Of the first so many; the range then begins with the one that was taken. */
static bool take_first(struct choice *c, struct address_range *r, size_t max)
{
    do {
        if (!pool_addresses_excluded(&r->first) && take(c, &r->first))
            return true;
    } while (--max && address_range_shift(r));
    return false;
}

/* Goes on where the last search ended, and round, so that it does not pass all that are given. */
static bool take_next(struct choice *c, struct address_range whole)
{
    struct map *all = &c->job->u->reached;
    char text[NET_ADDR_TEXT];
    struct str key = str_of(net_addr_format(&whole.first, false, text));
    CLEANUP_FREE struct net_addr *reached = map_remove(all, key);
    struct address_range rest = whole;
    if (reached && address_range_contains(&whole, reached))
        rest.first = *reached;
    if (!take_first(c, &rest, SIZE_MAX)) {
        rest = whole;
        if (!reached || !take_first(c, &rest, SIZE_MAX))
            return false;
    }
    struct net_addr *now = mem_dup(&rest.first, sizeof rest.first);
    if (now && map_set(all, key, now, NULL) < 0)
        mem_free(now);
    return true;
}

/* A range is left out as a whole: a search would never get past an IPv6 pod CIDR. */
static bool reaches_pods(struct choice *c, const struct address_range *r)
{
    const struct ctl *ctl = c->job->u->unit.ctl;
    const struct net_prefix *pods = c->family == 6 ? &ctl->pod_range6 : &ctl->pod_range;
    char text[NET_PREFIX_TEXT];
    if (!pods->addr.family ||
        (!net_prefix_contains(pods, &r->first) && !address_range_contains(r, &pods->addr)))
        return false;
    if (!c->withheld)
        c->withheld =
            arena_printf(c->job->a, "%s is the pod CIDR: remove its addresses from the AddressPool",
                         net_prefix_format(pods, text));
    return true;
}

static bool take_of_range(struct choice *c, struct address_range r)
{
    struct net_addr only;
    if (*c->only)
        return net_addr_parse(str_of(c->only), false, &only) == 0 &&
               address_range_contains(&r, &only) &&
               (!reaches_pods(c, &(struct address_range){only, only}) || c->keeping) &&
               take(c, &only);
    if (reaches_pods(c, &r))
        return false;
    struct address_range low = r;
    return take_first(c, &low, LOW_ADDRESSES) || take_next(c, r);
}

static bool take_of_ranges(struct choice *c, const struct json *ranges)
{
    struct address_range r;
    for (const struct json *e = json_first(ranges); e; e = e->next)
        if (address_range_parse(json_str(e), &r) == 0 && r.first.family == c->family &&
            take_of_range(c, r))
            return true;
    return false;
}

/* Keeping or sharing an address takes no more of a pool. */
static bool takes_more(const struct choice *c)
{
    const struct balancer_job *j = c->job;
    return c->address && !cache_index_count(j->u->services, LB_INDEX, c->address);
}

/* Of the pools that have an address to give, the first by name. */
static bool try_pool(void *ctx, struct object *o)
{
    struct choice *c = ctx;
    const char *wanted = c->job->request.pool;
    if ((c->pool && strcmp(c->pool, o->name) < 0) || (*wanted && !cstr_eq(wanted, o->name)))
        return true;
    const struct json *spec = json_get(object_json(o, c->job->a), "spec");
    if (json_path_bool(spec, "onRequest", false) && !*wanted && !c->named)
        return true;
    const struct json *ranges = json_get(spec, "addresses");
    const char *former = c->address;
    c->requester = c->overruled = NULL;
    bool found = take_of_ranges(c, ranges);
    if (!found && c->requester &&
        !pool_shares_cover_requests(c->job, c->requester, ranges, c->family)) {
        c->overruled = c->requester;
        found = take_of_ranges(c, ranges);
    }
    if (!found && c->requester && pool_shares_reserved_for(c->job, ranges, c->family)) {
        c->overrules_all = true; /* several namespaces can request all, each within its share */
        found = take_of_ranges(c, ranges);
        c->overrules_all = false;
    }
    if (found && takes_more(c) && !pool_shares_allow(c->job, ranges, c->family)) {
        c->over_share = o->name;
        c->address = former;
    } else if (found) {
        c->pool = o->name;
    }
    return true;
}

static bool try_pools(struct choice *c, const char *only, bool named)
{
    c->only = only;
    c->named = named;
    c->conflict = c->withheld = NULL;
    cache_each(c->job->u->pools, try_pool, c);
    return c->pool;
}

static bool try_sharing(void *ctx, struct object *o)
{
    struct choice *c = ctx;
    struct arena *a = c->job->a;
    struct arena scratch CLEANUP_ARENA = {0};
    arena_init(&scratch, LIMIT_REQUEST_ARENA);
    const char *address = arena_strdup(a, address_of(object_json(o, &scratch), c->family));
    a->failed |= scratch.failed;
    if (!address || !*address || json_get(c->tried, address))
        return true;
    json_set_bool(a, c->tried, address, true);
    return !try_pools(c, address, false);
}

static void choose(struct choice *c)
{
    const struct balancer_job *j = c->job;
    const char *wanted = j->request.address[c->family == 6];
    const char *present = address_of(j->service, c->family);
    char token[LB_TOKEN_BYTES];
    c->keeping = *present && balancer_condition_holds(j->service, ADDRESS_POOL_CONDITION) &&
                 (!*wanted || cstr_eq(wanted, present));
    if ((c->keeping && try_pools(c, present, true)) || j->request.error)
        return;
    c->keeping = false;
    if (!*wanted && *j->request.sharing_key) {
        c->tried = json_new(j->a, JSON_OBJECT);
        cache_index_each(j->u->services, LB_INDEX,
                         address_request_sharing_token(j->request.sharing_key, token), try_sharing,
                         c);
    }
    if (!c->pool)
        try_pools(c, wanted, *wanted);
}

static const char *outcome(const struct choice *c)
{
    struct arena *a = c->job->a;
    const struct address_request *r = &c->job->request;
    const char *wanted = r->address[c->family == 6];
    if (r->error)
        return r->error;
    if (c->keeping && c->withheld)
        return arena_printf(a, "Assigned %s from AddressPool %s, but %s", c->address, c->pool,
                            c->withheld);
    if (c->pool)
        return arena_printf(a, "Assigned %s from AddressPool %s", c->address, c->pool);
    if (*r->pool && !cache_get(c->job->u->pools, "", r->pool))
        return arena_printf(a, "The annotation %s does not name an AddressPool", r->pool_source);
    if (c->over_share)
        return arena_printf(a,
                            "Namespace %s " ADDRESS_POOL_OVER_SHARE
                            " %s: delete unneeded Services, or add IPv%d addresses to it",
                            c->job->object->namespace, c->over_share, c->family);
    if (c->withheld)
        return arena_printf(a, "No AddressPool for this Service has a free IPv%d address, and %s",
                            c->family, c->withheld);
    if (*wanted && c->conflict)
        return arena_printf(a, "%s requests %s, which is in use by %s", r->address_source, wanted,
                            c->conflict);
    if (*wanted)
        return arena_printf(a, "%s requests %.64s, which is in no AddressPool for this Service",
                            r->address_source, wanted);
    return arena_printf(
        a, "No AddressPool for this Service has a free IPv%d address: add addresses to one",
        c->family);
}

struct assignment {
    const char *address[2]; /* by position in spec.ipFamilies; "": none */
    const char *message;
    bool unchanged, complete;
    bool contested; /* it keeps a machine's or pod's address */
};

static struct assignment choose_all(struct balancer_job *j)
{
    struct assignment all = {{"", ""}, "", true, !j->request.error, false};
    for (uint32_t i = 0; i < balancer_family_count(j->service) && !j->a->failed; i++) {
        struct choice c = {.job = j, .family = balancer_family(j->service, i)};
        choose(&c);
        const char *said = j->a->failed ? NULL : outcome(&c);
        if (said && !cstr_eq(said, all.message))
            all.message = arena_printf(j->a, "%s%s%s", all.message, i ? ". " : "", said);
        all.address[i] = c.address ? c.address : "";
        all.unchanged &= cstr_eq(all.address[i], address_of(j->service, c.family));
        all.complete &= c.address != NULL;
        all.contested |= c.keeping && c.withheld;
    }
    return all;
}

/* Whether its addresses were chosen without regard to MetalLB's annotations, which an upgrade must
 * not change. */
static bool predates_metallb(const struct balancer_job *j)
{
    const struct str reason =
        json_path_str(condition_find(j->service, ADDRESS_POOL_CONDITION), "reason");
    return (str_is(reason, FORMER_ASSIGNED) || str_is(reason, FORMER_UNASSIGNED)) &&
           !str_is(json_str(json_get(json_path(j->service, "metadata.annotations"), OPT_IN)),
                   "true");
}

static bool uses_metallb(const struct address_request *with, const struct address_request *without)
{
    return *with->sharing_key || !cstr_eq(with->pool, without->pool) ||
           !cstr_eq(with->address_source, without->address_source);
}

static void record(struct balancer_job *j, const struct assignment *all, bool ignoring)
{
    const bool any = *all->address[0] || *all->address[1];
    const char *former_reason = any ? FORMER_ASSIGNED : FORMER_UNASSIGNED;
    const char *reason = any ? ASSIGNED : UNASSIGNED;
    const bool good = all->complete && !all->contested && !ignoring;
    char token[LB_TOKEN_BYTES];
    if (*j->request.sharing_key && !all->unchanged)
        json_set_bool(j->a, j->promises,
                      address_request_sharing_token(j->request.sharing_key, token), true);
    for (size_t i = 0; i < 2; i++) {
        if (*all->address[i])
            balancer_add_address(j, all->address[i], "VIP");
        if (*all->address[i] && !all->unchanged)
            json_set_bool(j->a, j->promises, all->address[i], true);
    }
    if (!cstr_eq(all->message,
                 json_path_cstr(condition_find(j->service, ADDRESS_POOL_CONDITION), "message")))
        plan_event(j->plan, j->service, good ? "Normal" : "Warning", former_reason, LB_COMPONENT,
                   all->message);
    balancer_condition_put(j, ADDRESS_POOL_CONDITION, any, ignoring ? former_reason : reason,
                           all->message);
}

void pool_addresses_assign(struct balancer_job *j)
{
    const struct address_request plain = address_request_read(j->a, j->service, false);
    char token[LB_TOKEN_BYTES];
    if (*j->request.sharing_key &&
        balancer_await(j, address_request_sharing_token(j->request.sharing_key, token)))
        return;
    struct assignment all = choose_all(j);
    const bool ignoring = predates_metallb(j) && uses_metallb(&j->request, &plain) &&
                          !(all.unchanged && all.complete);
    if (ignoring) {
        j->request = plain;
        all = choose_all(j);
    }
    if (ignoring && !j->a->failed)
        all.message = arena_printf(j->a,
                                   "%s. Its MetalLB annotations are ignored, as before the "
                                   "upgrade. To apply them, annotate it with " OPT_IN "=true",
                                   all.message);
    if (!j->a->failed)
        record(j, &all, ignoring);
}

bool pool_addresses_kept(struct balancer_job *j)
{
    bool kept = false;
    for (size_t i = 0; i < 2; i++)
        kept |= *j->request.address[i] &&
                cstr_eq(j->request.address[i], address_of(j->service, i ? 6 : 4));
    return balancer_condition_holds(j->service, ADDRESS_POOL_CONDITION) &&
           (kept || predates_metallb(j));
}

struct search {
    struct arena *a;
    bool found;
};

static bool find_open_pool(void *ctx, struct object *o)
{
    struct search *s = ctx;
    s->found = !json_path_bool(object_json(o, s->a), "spec.onRequest", false);
    return !s->found;
}

bool pool_addresses_offered(struct balancer_job *j)
{
    struct search s = {.a = j->a};
    cache_each(j->u->pools, find_open_pool, &s);
    return s.found;
}
