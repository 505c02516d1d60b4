/* See serving.h. */
#include "controlplane/controllers/objects/serving.h"

#include "kube/machine_api/node_configuration.h"
#include "lib/codec/names.h"
#include "lib/port/net_prefix.h"

#define NODE_USER "system:node:"

#define INDEX "address"

struct search { /* for another node that has an address */
    struct arena *a;
    struct str node; /* who asks */
    const struct net_addr *at;
    const char *other;
};

static void emit_address(struct str text, void (*emit)(void *, const char *), void *arg)
{
    char key[NET_ADDR_TEXT];
    struct net_addr at;
    if (net_addr_parse(text, false, &at) == 0)
        emit(arg, net_addr_format(&at, false, key));
}

static void index_node(const struct json *node, void (*emit)(void *, const char *), void *arg)
{
    for (const struct json *e = json_first(json_path(node, "status.addresses")); e; e = e->next)
        emit_address(json_path_str(e, "address"), emit, arg);
}

/* A node on the machine of an API server has its certificate from there, and asks for none. */
static void index_slice(const struct json *slice, void (*emit)(void *, const char *), void *arg)
{
    if (!str_is(json_path_str(slice, "metadata.namespace"), "default") ||
        !str_is(json_str(json_get(json_path(slice, "metadata.labels"), "kubernetes.io/service-name")), "kubernetes"))
        return;
    for (const struct json *e = json_first(json_get(slice, "endpoints")); e; e = e->next)
        for (const struct json *t = json_first(json_get(e, "addresses")); t; t = t->next)
            emit_address(json_str(t), emit, arg);
}

int serving_index(struct cache *nodes, struct cache *slices)
{
    int rc = cache_index_add(nodes, INDEX, index_node);
    return rc < 0 ? rc : cache_index_add(slices, INDEX, index_slice);
}

static bool look_at_node(void *ctx, struct object *o)
{
    struct search *s = ctx;
    const struct json *node = object_read(o, s->a);
    const bool silent = str_is(json_path_str(ctl_condition(node, "Ready"), "status"), "Unknown");
    if (!str_is(s->node, o->name) && (!silent || node_configuration_is_for_control_plane(node)))
        s->other = o->name;
    return !s->other;
}

static bool look_at_member(void *ctx, struct object *o)
{
    struct search *s = ctx;
    struct net_addr at;
    if (net_addr_parse(json_path_str(object_read(o, s->a), "spec.address"), true, &at) == 0 &&
        net_addr_same_ip(&at, s->at))
        s->other = o->name;
    return !s->other;
}

/* What no machine has as its own: loopback, unspecified, link-local, IPv4-mapped. */
static bool is_special(const struct net_addr *at)
{
    static const char *const ranges[] = {"127.0.0.0/8", "0.0.0.0/8", "169.254.0.0/16", "::/127", "fe80::/10"};
    static const uint8_t mapped[12] = {[10] = 0xff, 0xff};
    struct net_prefix p;
    for (size_t i = 0; i < sizeof ranges / sizeof ranges[0]; i++)
        if (net_prefix_parse(str_of(ranges[i]), &p) == 0 && net_prefix_contains(&p, at))
            return true;
    return at->family == 6 && memcmp(at->ip, mapped, sizeof mapped) == 0;
}

static bool is_api(const struct serving_request *r, const struct net_addr *at)
{
    for (int i = 0; i < CTL_API_ADDRS; i++)
        if (r->api_addrs[i].family && net_addr_same_ip(&r->api_addrs[i], at))
            return true;
    return false;
}

static const char *check_address(struct search *s, const struct serving_request *r, const struct net_addr *at)
{
    char key[NET_ADDR_TEXT];
    if (is_special(at))
        return "it has an IP address that is not a valid node address";
    if (net_prefix_contains(&r->cluster->services, at) || net_prefix_contains(&r->cluster->services6, at))
        return "it has an IP address in the Service CIDR, which is not a valid node address";
    if (is_api(r, at))
        return "it has an IP address of the API server";
    s->at = at;
    cache_index_each(r->nodes, INDEX, net_addr_format(at, false, key), look_at_node, s);
    if (!s->other)
        cache_each(r->members, look_at_member, s);
    if (s->other)
        return arena_printf(s->a, "%s is an address of node %s", key, s->other);
    return cache_index_count(r->slices, INDEX, key) ? arena_printf(s->a, "%s is an address of the API server", key) : NULL;
}

/* Whoever has a token chooses the node's name. Clients match wildcards and ignore case, and some compare an
 * address with the DNS names too. */
static const char *check_name(struct search *s, const struct serving_request *r, const char *name)
{
    struct net_addr at;
    if (!str_is(s->node, name))
        return arena_printf(s->a, "%s is not the node's name", name);
    if (names_dns1123_subdomain(s->node))
        return "its name is not a valid node name";
    if (str_is(s->node, "localhost") || str_is(s->node, "kubernetes") || str_starts(s->node, STR("kubernetes.default")))
        return "it has a name of the API server";
    const char *services = arena_printf(s->a, ".svc.%s", r->cluster->domain);
    if (!services || str_ends(s->node, STR(".svc")) || str_ends(s->node, str_of(services)))
        return "it has the name of a Service";
    return net_addr_parse(s->node, false, &at) == 0 ? check_address(s, r, &at) : NULL;
}

const char *serving_refused(struct arena *a, const struct serving_request *r)
{
    const struct csr_info *info = r->info;
    struct search s = {.a = a};
    const char *why = NULL;
    if (!str_starts(r->user, STR(NODE_USER)) || !str_is(r->user, info->common_name))
        return "it was not requested by the node itself";
    s.node = str_make(r->user.p + strlen(NODE_USER), r->user.n - strlen(NODE_USER));
    if (info->org_count != 1 || !cstr_eq(info->orgs[0], "system:nodes") || info->other_names || info->other_attributes)
        return "its subject is not a node, or it has unsupported subject alternative names";
    if (!(r->usages & CTL_USAGE_SERVER) || (r->usages & (CTL_USAGE_CLIENT | CTL_USAGE_OTHER)))
        return "its usages are not those of a serving certificate";
    for (size_t i = 0; i < info->dns_count && !why; i++)
        why = check_name(&s, r, info->dns[i]);
    for (size_t i = 0; i < info->ip_count && !why; i++)
        why = check_address(&s, r, &info->ips[i]);
    return a->failed ? "out of memory" : why;
}
