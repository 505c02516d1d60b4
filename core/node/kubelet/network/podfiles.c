/* /etc/hosts and /etc/resolv.conf of a pod (upstream's kubelet_pods.go and network/dns). */
#include "node/kubelet/context.h"
#include "node/kubelet/network/network.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/sandbox.h"
#include "node/kubelet/status/events.h"

#include "lib/base/limits.h"
#include "lib/base/map.h"

enum { MOST_NAMESERVERS = 3, MOST_SEARCHES = 32, SEARCH_BYTES = 2048 };

/* The files of a Linux host; the appliance has nothing to add. The caller frees *ret_config. */
static void load_host_files(struct pod *p, struct resolve_config *ret_config)
{
    const struct node_options *o = &p->node->o;
    struct err err = {0};
    resolve_config_init(ret_config);
    if (!o->appliance && o->names.load && o->names.load(o->names.ctx, ret_config, &err) < 0)
        events_pod(p, NULL, "Warning", "DNSConfigForming", "The node's name resolution settings are omitted: %s", err.text);
}

static void put_host_entries(struct pod *p, struct buf *out)
{
    enum { MAX_BYTES = 1024 * 1024 };
    struct resolve_config host;
    load_host_files(p, &host);
    struct str text = buf_str(&host.hosts);
    if (text.n > MAX_BYTES) {
        for (text.n = MAX_BYTES; text.n && text.p[text.n] != '\n';)
            text.n--;
        events_pod(p, NULL, "Warning", "DNSConfigForming",
                   "The pod gets only the first MiB of the node's /etc/hosts; mount it as a hostPath for the rest");
    }
    if (text.n)
        buf_printf(out, STR_FMT "\n", STR_ARG(text));
    resolve_config_done(&host);
}

void podfiles_hosts(struct step *s, const char *hostname, struct buf *out)
{
    const struct pod *p = s->pod;
    const struct node_options *o = &p->node->o;
    const struct net_addr *addrs = network_pod_ips(p).at;
    size_t count = network_pod_ips(p).count;
    const char *subdomain = json_path_str(s->spec, "hostnameOverride").n ? "" : json_path_cstr(s->spec, "subdomain");
    struct str name = str_of(hostname), domain = STR("");
    if (subdomain[0] && !network_is_host(p))
        domain = str_of(arena_printf(s->a, ".%s.%s.svc.%s", subdomain, p->namespace, o->cluster_domain));
    if (json_path_bool(s->spec, "setHostnameAsFQDN", false) && str_ends(name, domain))
        name.n -= domain.n;
    out->failed |= s->a->failed;
    char ip[NET_ADDR_TEXT];
    buf_puts(out, network_is_host(p) ? "# Kubernetes-managed hosts file (host network).\n" : "# Kubernetes-managed hosts file.\n");
    if (network_is_host(p))
        put_host_entries(s->pod, out);
    buf_puts(out, "127.0.0.1\tlocalhost\n"
                  "::1\tlocalhost ip6-localhost ip6-loopback\n"
                  "fe00::0\tip6-localnet\n"
                  "fe00::0\tip6-mcastprefix\n"
                  "fe00::1\tip6-allnodes\n"
                  "fe00::2\tip6-allrouters\n");
    for (size_t i = 0; i < count; i++) {
        buf_puts(out, net_addr_format(&addrs[i], false, ip));
        if (domain.n)
            buf_printf(out, "\t" STR_FMT STR_FMT, STR_ARG(name), STR_ARG(domain));
        buf_printf(out, "\t" STR_FMT "\n", STR_ARG(name));
    }
    const struct json *aliases = json_get(s->spec, "hostAliases");
    if (json_count(aliases) == 0)
        return;
    buf_puts(out, "\n# Entries added by HostAliases.\n");
    for (struct json *alias = json_first(aliases); alias; alias = alias->next) {
        buf_printf(out, "%s\t", json_path_cstr(alias, "ip"));
        for (struct json *j = json_first(json_get(alias, "hostnames")); j; j = j->next)
            buf_printf(out, "%s%s", json_cstr(j), j->next ? "\t" : "");
        buf_putc(out, '\n');
    }
}

/* ---- resolv.conf ---- */

struct resolv {
    struct str servers[MOST_NAMESERVERS], searches[MOST_SEARCHES];
    size_t server_count, search_count;
    bool servers_omitted, searches_omitted;
    struct str *options;
    size_t option_count;
    struct map option_by_name; /* to an element of options */
};

/* False: it is new, and the list is full. */
static bool add(struct str *list, size_t *count, size_t most, struct str s)
{
    for (size_t i = 0; i < *count; i++)
        if (str_eq(list[i], s))
            return true;
    if (s.n && *count == most)
        return false;
    if (s.n)
        list[(*count)++] = s;
    return true;
}

static void add_nameserver(struct resolv *r, struct str ip)
{
    r->servers_omitted |= !add(r->servers, &r->server_count, MOST_NAMESERVERS, ip);
}

static void add_search(struct resolv *r, struct str domain)
{
    r->searches_omitted |= !add(r->searches, &r->search_count, MOST_SEARCHES, domain);
}

static void add_server(struct resolv *r, struct arena *a, const struct net_addr *at)
{
    char ip[NET_ADDR_TEXT];
    add_nameserver(r, arena_str(a, str_of(net_addr_format(at, false, ip))));
}

void node_set_resolvers(struct node *n, const struct net_addr *resolvers, size_t count, const char *search)
{
    n->o.resolver_count = count < NODE_MAX_RESOLVERS ? count : NODE_MAX_RESOLVERS;
    memcpy(n->o.resolvers, resolvers, n->o.resolver_count * sizeof *resolvers);
    n->o.search = search;
}

/* Loopback and IPv6 link-local addresses mean something else in a pod. Clouds have their name servers
 * in 169.254.0.0/16, which is routed. */
static bool reachable_from_pods(const struct net_addr *a)
{
    return !net_addr_is_local(a) || (a->family == 4 && a->ip[0] == 169);
}

/* If the pod can reach none of them, cluster DNS forwards its queries. */
static void add_machine_servers(struct resolv *r, struct step *s)
{
    const struct node_options *o = &s->pod->node->o;
    for (size_t i = 0; i < o->resolver_count; i++)
        if (network_is_host(s->pod) || reachable_from_pods(&o->resolvers[i]))
            add_server(r, s->a, &o->resolvers[i]);
    if (o->resolver_count && !r->server_count && o->cluster_dns.family)
        add_server(r, s->a, &o->cluster_dns);
}

static void add_machine(struct resolv *r, struct step *s, bool servers)
{
    struct str rest = str_of(s->pod->node->o.search), part;
    if (servers)
        add_machine_servers(r, s);
    while (str_split(&rest, ' ', &part))
        if (!str_is(part, ".")) /* systemd-resolved writes it for an empty list */
            add_search(r, part);
}

static void add_cluster(struct resolv *r, struct step *s)
{
    const struct node_options *o = &s->pod->node->o;
    const char *domain = o->cluster_domain;
    add_server(r, s->a, &o->cluster_dns);
    add_search(r, str_of(arena_printf(s->a, "%s.svc.%s", s->pod->namespace, domain)));
    add_search(r, str_of(arena_printf(s->a, "svc.%s", domain)));
    add_search(r, str_of(domain));
    add_machine(r, s, false);
}

/* A later option replaces an earlier one of that name. False: out of memory. */
static bool set_option(struct resolv *r, struct str name, struct str text)
{
    struct str *option = map_get(&r->option_by_name, name);
    if (!option) {
        option = &r->options[r->option_count++];
        if (map_set(&r->option_by_name, name, option, NULL) < 0)
            return false;
    }
    *option = text;
    return true;
}

/* Those of a stub, such as trust-ad, are not meant for the servers that the pod gets. */
static struct str host_options(struct step *s)
{
    struct resolve_config host;
    load_host_files(s->pod, &host);
    const struct str options = resolve_config_is_stub(&host) ? STR("") : arena_str(s->a, str_of(host.options));
    resolve_config_done(&host);
    return options;
}

/* defaults: separated by spaces. False: out of memory. */
static bool add_options(struct resolv *r, struct step *s, const struct json *options, struct str defaults)
{
    r->options = arena_alloc(s->a, (json_count(options) + defaults.n + 1) * sizeof *r->options);
    bool ok = r->options;
    for (struct str text, name; ok && defaults.n && str_split(&defaults, ' ', &text);) {
        struct str rest = text;
        ok = str_split(&rest, ':', &name) && set_option(r, name, text);
    }
    for (struct json *j = json_first(options); j && ok; j = j->next) {
        struct str name = json_path_str(j, "name");
        const char *value = json_path_cstr(j, "value");
        if (name.n)
            ok = set_option(r, name, value[0] ? str_of(arena_printf(s->a, STR_FMT ":%s", STR_ARG(name), value)) : name);
    }
    map_done(&r->option_by_name, NULL);
    return ok && !s->a->failed;
}

static void add_config(struct resolv *r, const struct json *config)
{
    for (struct json *j = json_first(json_get(config, "nameservers")); j; j = j->next)
        add_nameserver(r, json_str(j));
    for (struct json *j = json_first(json_get(config, "searches")); j; j = j->next)
        add_search(r, json_str(j));
}

static void report_omitted(struct pod *p, const char *what, const struct str *list, size_t count)
{
    events_pod(p, NULL, "Warning", "DNSConfigForming",
               "resolv.conf holds at most %zu %s, so those after " STR_FMT " are omitted; "
               "configure fewer for the pod or the node, or use dnsPolicy None",
               count, what, STR_ARG(list[count - 1]));
}

static void shorten_searches(struct pod *p, struct resolv *r)
{
    size_t count = 0;
    for (size_t bytes = 0; count < r->search_count && bytes + r->searches[count].n <= SEARCH_BYTES; count++)
        bytes += r->searches[count].n + 1;
    if (count < r->search_count)
        events_pod(p, NULL, "Warning", "DNSConfigForming",
                   "resolv.conf holds at most %d bytes of search domains, so those from " STR_FMT " on are omitted; "
                   "configure fewer for the pod or the node, or use dnsPolicy None",
                   SEARCH_BYTES, STR_ARG(r->searches[count]));
    r->search_count = count;
}

static void put_line(struct buf *out, const char *word, const struct str *list, size_t count)
{
    if (count == 0)
        return;
    buf_puts(out, word);
    for (size_t i = 0; i < count; i++)
        buf_printf(out, " " STR_FMT, STR_ARG(list[i]));
    buf_putc(out, '\n');
}

void podfiles_resolv_conf(struct step *s, struct buf *out)
{
    struct resolv r = {0};
    const char *policy = json_path_cstr(s->spec, "dnsPolicy");
    bool cluster = s->pod->node->o.cluster_dns.family != 0 &&
                   (cstr_eq(policy, "ClusterFirstWithHostNet") ||
                    (!network_is_host(s->pod) && (!policy[0] || cstr_eq(policy, "ClusterFirst"))));
    if (cluster)
        add_cluster(&r, s);
    else if (!cstr_eq(policy, "None"))
        add_machine(&r, s, true);
    add_config(&r, json_get(s->spec, "dnsConfig"));
    const struct str defaults = cluster ? STR("ndots:5") : cstr_eq(policy, "None") ? STR("") : host_options(s);
    if (!add_options(&r, s, json_path(s->spec, "dnsConfig.options"), defaults)) {
        out->failed = true;
        return;
    }
    if (r.servers_omitted)
        report_omitted(s->pod, "nameservers", r.servers, r.server_count);
    if (r.searches_omitted)
        report_omitted(s->pod, "search domains", r.searches, r.search_count);
    shorten_searches(s->pod, &r);
    put_line(out, "search", r.searches, r.search_count);
    for (size_t i = 0; i < r.server_count; i++)
        put_line(out, "nameserver", &r.servers[i], 1);
    put_line(out, "options", r.options, r.option_count);
}
