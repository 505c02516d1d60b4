/* See config_cluster.h. */
#include "machine/config/config_cluster.h"

#include "lib/base/str_buffer.h"
#include "machine/config/config_check.h"

static const char *blame_fault(struct config_value *v, const struct cluster_fault *fault)
{
    const struct json *section = json_get(v->json, "cluster");
    v->json = json_absent(json_get(section, fault->key)) ? section : json_get(section, fault->key);
    str_shorten(v->scratch.text, sizeof v->scratch.text, str_of(fault->expected));
    return v->scratch.text;
}

const char *config_check_cluster_key(struct config_value *v)
{
    struct json *section = json_new(v->arena, JSON_OBJECT);
    struct cluster_fault fault;
    struct cluster_net c;
    json_set_key(v->arena, section, v->json->key, json_clone(v->arena, v->json));
    if (cluster_net_read(section, &c, &fault))
        return NULL;
    str_shorten(v->scratch.text, sizeof v->scratch.text, str_of(fault.expected));
    return v->scratch.text;
}

const char *config_take_cluster(struct config_value *v)
{
    struct cluster_fault fault;
    struct cluster_net c;
    if (!cluster_net_read(json_get(v->json, "cluster"), &c, &fault))
        return blame_fault(v, &fault);
    if (cluster_net_check(&c, &fault))
        v->config->cluster = c;
    else if (!v->config->join.role)
        return blame_fault(v, &fault);
    return NULL;
}

/* ---- other keys ---- */

/* text: an address or a CIDR. */
static const char *check_address(struct config_value *v, const struct cluster_net *c,
                                 struct str text, const struct json *culprit)
{
    struct str ip;
    struct net_addr a;
    char cidr[NET_PREFIX_TEXT];
    if (!str_split(&text, '/', &ip) || net_addr_parse(ip, false, &a) < 0)
        return NULL;
    const bool pods = net_prefix_contains(&c->pods, &a);
    if (!pods && !net_prefix_contains(&c->services, &a))
        return NULL;
    v->json = culprit;
    err_set(&v->scratch, E_INVALID,
            "an address outside the CIDR of %s (%s); a new cluster can have another cluster.%s",
            pods ? "pods" : "Services", net_prefix_format(pods ? &c->pods : &c->services, cidr),
            pods ? "pod_cidr" : "service_cidr");
    return v->scratch.text;
}

static const char *check_interface(struct config_value *v, const struct cluster_net *c,
                                   const struct json *interface)
{
    const struct json *list = json_get(interface, "addresses");
    const char *expected = NULL;
    for (const struct json *e = json_first(list); e && !expected; e = e->next)
        expected = check_address(v, c, json_str(e), list);
    return expected;
}

static const char *check_addresses(struct config_value *v, const struct cluster_net *c)
{
    const struct json *root = v->json, *vip = json_path(root, "network.virtual_ip"), *e;
    const char *expected = check_interface(v, c, json_get(root, "network"));
    for (e = json_first(json_path(root, "network.interfaces")); e && !expected; e = e->next)
        expected = check_interface(v, c, e);
    for (e = json_first(json_path(root, "pods.networks")); e && !expected; e = e->next)
        expected = check_address(v, c, json_path_str(e, "subnet"), json_get(e, "subnet"));
    return expected ? expected : check_address(v, c, json_str(vip), vip);
}

static const char *check_forwarded(struct config_value *v, const struct cluster_net *c)
{
    const struct str own = str_of(c->domain);
    for (const struct json *e = json_first(json_path(v->json, "dns.forward")); e; e = e->next) {
        const struct str domain = json_path_str(e, "domain");
        if (!own.n || !str_ends(domain, own) ||
            (domain.n > own.n && domain.p[domain.n - own.n - 1] != '.'))
            continue;
        v->json = json_get(e, "domain");
        err_set(&v->scratch, E_INVALID, "a domain outside %s, the cluster's own", c->domain);
        return v->scratch.text;
    }
    return NULL;
}

static const char *check_pods(struct config_value *v, const struct cluster_net *c)
{
    const unsigned bits = (unsigned)json_path_i64(v->json, "pods.node_cidr_mask_size", 0);
    char cidr[NET_PREFIX_TEXT];
    struct net_prefix six;
    if (bits && c->pods.addr.family && !cluster_net_mask_fits(&c->pods, bits)) {
        err_set(&v->scratch, E_INVALID, "1 to 16 bits more than the prefix of the pod CIDR %s",
                net_prefix_format(&c->pods, cidr));
        return config_blame(v, "pods.node_cidr_mask_size", v->scratch.text);
    }
    if (c->pods6.addr.family &&
        net_prefix_parse(json_path_str(v->json, "pods.cluster_cidr_ipv6"), &six) == 0 &&
        (six.bits != c->pods6.bits || !net_prefix_overlaps(&six, &c->pods6))) {
        err_set(&v->scratch, E_INVALID, "no such key, since cluster.pod_cidr_ipv6 is %s",
                net_prefix_format(&c->pods6, cidr));
        return config_blame(v, "pods.cluster_cidr_ipv6", v->scratch.text);
    }
    return NULL;
}

const char *config_cluster_conflict(struct config_value *v, const struct cluster_net *c)
{
    const char *expected = check_addresses(v, c);
    if (!expected)
        expected = check_forwarded(v, c);
    return expected ? expected : check_pods(v, c);
}

const char *config_check_file(struct config_value *v)
{
    const struct json *section = json_get(v->json, "cluster");
    const struct config *config = v->config;
    struct cluster_fault fault;
    struct cluster_net c;
    if (!cluster_net_read(section, &c, &fault))
        return blame_fault(v, &fault);
    if (config->join.role || config->restore[0] || config->datastore[0]) { /* it may exist */
        if (json_absent(json_get(section, "pod_cidr")))
            c.pods = (struct net_prefix){0};
        if (json_absent(json_get(section, "service_cidr")))
            c.services = (struct net_prefix){0};
        if (json_absent(json_get(section, "domain")))
            c.domain[0] = 0;
    }
    return config_cluster_conflict(v, &c);
}
