/*
 * Cluster addresses and node ports. Each one in use is a key of the store, written and deleted by
 * the very command that writes or deletes its Service, on the condition that it was free. So no two
 * Services can have the same, a restart has nothing to rebuild, and nothing leaks.
 *
 *   /alloc/clusterips/10.96.12.7       "NAMESPACE/NAME"
 *   /alloc/nodeports/TCP/30080         "NAMESPACE/NAME"
 *
 * service_ranges.h says which addresses there are. One that an IPAddress object names is not free.
 */
#include "controlplane/api/kinds/network/service.h"
#include "controlplane/api/kinds/network/service_ports.h"
#include "controlplane/api/kinds/network/service_ranges.h"
#include "controlplane/api/kinds/network/service_shares.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "lib/base/str_buffer.h"
#include "controlplane/store/format.h"

#include <stdlib.h>

#define IP_ADDRESS_KEYS "/networking.k8s.io/ipaddresses/"
#define PORT_KEY PORT_KEYS STR_FMT "/%lld"

/* One command must be able to release all of a Service's keys, or take them and charge quotas. */
enum { NODE_PORTS_MAX = 1000, NODE_PORTS_ETCD_MAX = 100 };
/* Version 0.1.0 releases no more keys than these. */
enum { OLD_KEYS_MAX = 60 };

static struct str ip_key(struct write *w, struct str ip)
{
    char text[NET_ADDR_TEXT];
    struct net_addr addr;
    if (net_addr_parse(ip, false, &addr) == 0 && addr.family == 6) /* which has many spellings */
        ip = str_of(net_addr_format(&addr, false, text));
    return str_of(arena_printf(w->a, IP_KEYS STR_FMT, STR_ARG(ip)));
}

static struct str port_key(struct write *w, struct str protocol, int64_t port)
{
    return str_of(arena_printf(w->a, PORT_KEY, STR_ARG(protocol), (long long)port));
}

static void add(struct reservations *all, struct str key)
{
    if (key.p)
        all->keys[all->count++] = key;
}

static int compare_keys(const void *a, const void *b)
{
    return str_cmp(*(const struct str *)a, *(const struct str *)b);
}

static bool has(const struct reservations *all, struct str key)
{
    return key.p && all->count && bsearch(&key, all->keys, all->count, sizeof key, compare_keys);
}

static void held_by(struct write *w, const struct json *service, struct reservations *ret)
{
    struct str ip = json_path_str(service, "spec.clusterIP");
    *ret = (struct reservations){0};
    if (!service || service_external(service))
        return;
    const size_t room = json_count(json_path(service, "spec.ports")) + 3;
    if (!(ret->keys = arena_alloc(w->a, room * sizeof *ret->keys)))
        return;
    if (ip.n && !service_headless(service))
        add(ret, ip_key(w, ip));
    if (json_count(json_path(service, "spec.clusterIPs")) == 2)
        add(ret, ip_key(w, json_str(json_at(json_path(service, "spec.clusterIPs"), 1))));
    for (const struct json *p = json_first(json_path(service, "spec.ports")); p; p = p->next)
        if (json_path_i64(p, "nodePort", 0))
            add(ret, port_key(w, json_path_str(p, "protocol"), json_path_i64(p, "nodePort", 0)));
    int64_t check = json_path_i64(service, "spec.healthCheckNodePort", 0);
    if (check)
        add(ret, port_key(w, STR("TCP"), check));
    qsort(ret->keys, ret->count, sizeof *ret->keys, compare_keys);
}

static bool is_free(struct write *w, struct str key)
{
    return key.p && !store_get(w->api->store, key);
}

/* ---- addresses ---- */

/* Allocates nothing: a search may try every address of a CIDR. */
static bool address_is_free(struct write *w, const struct net_addr *addr)
{
    char key[sizeof IP_KEYS + NET_ADDR_TEXT] = IP_KEYS, object[sizeof IP_ADDRESS_KEYS + NET_ADDR_TEXT];
    net_addr_format(addr, false, key + strlen(IP_KEYS));
    if (!is_free(w, str_of(key)))
        return false;
    STR_MUST_FORMAT(object, sizeof object, IP_ADDRESS_KEYS "%s", key + strlen(IP_KEYS));
    return is_free(w, str_of(object));
}

int service_exclude_address(struct write *w)
{
    if (!w->is_create)
        return 0;
    const struct str key = ip_key(w, w->name);
    if (!key.p)
        return fail_memory(w->r);
    if (!is_free(w, key))
        return fail_exists(w->r, w->resource, w->name);
    write_compare(w, key, 0);
    w->chose = true;
    return 0;
}

static void choose_ip(struct write *w, bool six)
{
    const struct service_range *all = service_ranges(w, six);
    struct json *spec = json_get(w->object, "spec");
    char text[NET_ADDR_TEXT];
    struct net_addr addr;
    if (!all)
        return;
    if (!service_ranges_choose(w, all, address_is_free, &addr)) {
        field_invalid_str(&w->errors, FIELD(FIELD(NULL, "spec"), "clusterIPs"), STR(""),
                          "failed to allocate a serviceIP: range is full; add a ServiceCIDR");
        return;
    }
    net_addr_format(&addr, false, text);
    if (!json_path_str(spec, "clusterIP").n)
        json_set_cstr(w->a, spec, "clusterIP", text);
    json_append(w->a, json_array_at(w->a, spec, "clusterIPs"), json_new_cstr(w->a, text));
}

/* So that no Service appears in a ServiceCIDR whose deletion has begun, or at a new IPAddress. */
static void hold_ranges(struct write *w, const struct reservations *held)
{
    char text[NET_ADDR_TEXT];
    struct net_addr addr;
    for (const struct json *j = json_first(json_path(w->object, "spec.clusterIPs")); j; j = j->next) {
        if (net_addr_parse(json_str(j), false, &addr) < 0 || has(held, ip_key(w, json_str(j))))
            continue;
        const struct service_range *all = service_ranges(w, addr.family == 6);
        const struct service_range *range = service_ranges_find(all, &addr);
        if (all && !range) /* while admission was waiting */
            field_invalid(&w->errors, FIELD(FIELD(NULL, "spec"), "clusterIPs"), j, "its ServiceCIDR is no longer ready");
        service_range_hold(w, range);
        write_compare(w, str_of(arena_printf(w->a, IP_ADDRESS_KEYS "%s", net_addr_format(&addr, false, text))), 0);
    }
}

static void choose_ips(struct write *w)
{
    const struct json *families = json_path(w->object, "spec.ipFamilies");
    for (uint32_t i = json_count(json_path(w->object, "spec.clusterIPs")); i < json_count(families); i++)
        choose_ip(w, str_is(json_str(json_at(families, i)), "IPv6"));
}

void service_ip_check(struct write *w)
{
    const struct field *f = FIELD(FIELD(NULL, "spec"), "clusterIPs");
    const struct json *list = json_path(w->object, "spec.clusterIPs");
    struct reservations held;
    held_by(w, w->old, &held);
    /* Of one that is there already its address is, too: that it exists says more. */
    if (service_external(w->object) || service_headless(w->object) ||
        (w->is_create && !w->generated_name && store_get(w->api->store, w->key)))
        return;
    /* An update can only add an address: a changed one is rejected as immutable. */
    const uint32_t kept = json_count(json_path(w->old, "spec.clusterIPs"));
    for (const struct json *j = json_at(list, kept); j && !w->errors.count; j = j->next) {
        const char *ip = json_cstr(j);
        struct net_addr addr;
        if (has(&held, ip_key(w, json_str(j))))
            continue;
        const struct service_range *all = service_ranges(w, strchr(ip, ':'));
        if (!all)
            return;
        if (net_addr_parse(json_str(j), false, &addr) < 0 || !service_ranges_find(all, &addr))
            field_invalid(&w->errors, f, list,
                          arena_printf(w->a,
                                       "failed to allocate IP %s: the provided IP (%s) is not in the valid range. "
                                       "The range of valid IPs is %s",
                                       ip, ip, service_ranges_text(w->a, all)));
        else if (!address_is_free(w, &addr))
            field_invalid(&w->errors, f, list,
                          arena_printf(w->a, "failed to allocate IP %s: provided IP is already allocated", ip));
    }
}

/* ---- node ports ---- */

/* A wide range includes the ports between nodes, which a Service would take over on every node. */
static bool is_nodes_port(struct str protocol, int64_t number)
{
    if (str_is(protocol, "UDP"))
        return number == 4789 || number == 8285 || number == 10253 || number == 51871;
    return str_is(protocol, "TCP") &&
           (number == 6443 || number == 2380 || number == 10250 || number == 10253 || number == 10256 ||
            number == 10270);
}

/* NULL: a Service may ask for it. */
static const char *port_refused(struct write *w, struct str protocol, int64_t number)
{
    const struct cluster_net *c = &w->api->cluster;
    if (number >= c->node_port_first && number <= c->node_port_last)
        return is_nodes_port(protocol, number) ? "provided port is used by the nodes themselves" : NULL;
    const char *text = arena_printf(w->a, "provided port is not in the valid range. The range of valid ports is %u-%u",
                                    c->node_port_first, c->node_port_last);
    return text ? text : "provided port is not in the valid range";
}

/* The store key of the healthCheckNodePort that an update keeps. Empty if a stored port shares it. */
static struct str exclusive_check_port(struct write *w)
{
    const int64_t number = json_path_i64(w->old, "spec.healthCheckNodePort", 0);
    for (const struct json *p = json_first(json_path(w->old, "spec.ports")); p; p = p->next)
        if (json_path_i64(p, "nodePort", 0) == number)
            return STR("");
    return service_health_checked(json_get(w->object, "spec")) ? port_key(w, STR("TCP"), number) : STR("");
}

static void check_node_ports(struct write *w)
{
    const struct str check = exclusive_check_port(w);
    struct reservations held;
    struct map seen = {0};
    int64_t i = 0;
    held_by(w, w->old, &held);
    for (struct json *p = json_first(json_path(w->object, "spec.ports")); p && !w->errors.count; p = p->next, i++) {
        const int64_t number = json_path_i64(p, "nodePort", 0);
        if (!number)
            continue;
        const struct str protocol = json_path_str(p, "protocol"), key = port_key(w, protocol, number);
        const struct json *other = service_ports_add(&seen, w->a, key, p);
        const char *refused = has(&held, key) ? NULL : port_refused(w, protocol, number);
        if (!refused && ((!has(&held, key) && !is_free(w, key)) || str_eq(key, check) ||
                         (other && w->is_create && !json_equal(json_get(other, "port"), json_get(p, "port")))))
            refused = "provided port is already allocated";
        if (refused)
            field_invalid_int(&w->errors, FIELD(FIELD_AT(FIELD(NULL, "spec.ports"), i), "nodePort"), number, refused);
    }
    map_done(&seen, NULL);
}

void service_node_port_check(struct write *w)
{
    const struct str type = json_path_str(w->object, "spec.type");
    const bool exists = w->is_create && !w->generated_name && !is_free(w, w->key); /* it gets 409 */
    if ((str_is(type, "NodePort") || str_is(type, "LoadBalancer")) && !exists)
        check_node_ports(w);
}

/* The ports of the Service that is being written. */
struct own_ports {
    struct map by_node_port; /* store key -> the port that has it */
    struct map by_number;    /* the bytes of `port` -> struct sibling */
};

/* Ports with one number, in their order. Validation allows one for each protocol. */
struct sibling {
    const struct json *port;
    struct sibling *next;
};

static struct str number_key(const int64_t *number)
{
    return str_make((const char *)number, sizeof *number);
}

static void note_node_port(struct write *w, struct own_ports *own, struct json *port)
{
    const int64_t number = json_path_i64(port, "nodePort", 0);
    if (number)
        service_ports_add(&own->by_node_port, w->a, port_key(w, json_path_str(port, "protocol"), number), port);
}

static void index_ports(struct write *w, struct own_ports *own)
{
    for (struct json *p = json_first(json_path(w->object, "spec.ports")); p; p = p->next) {
        const int64_t number = json_path_i64(p, "port", 0);
        struct sibling *self = arena_alloc(w->a, sizeof *self);
        if (!self)
            return;
        *self = (struct sibling){p, NULL};
        struct sibling *last = service_ports_add(&own->by_number, w->a, number_key(&number), self);
        while (last && last->next)
            last = last->next;
        if (last)
            last->next = self;
        note_node_port(w, own, p);
    }
}

static bool node_port_free(struct write *w, const struct own_ports *own, const struct json *self,
                           struct str protocol, int64_t number)
{
    char key[64]; /* not in the arena: a search may try every port */
    STR_MUST_FORMAT(key, sizeof key, PORT_KEY, STR_ARG(protocol), (long long)number);
    const struct json *holder = map_get(&own->by_node_port, str_of(key));
    return (!holder || holder == self) && !is_nodes_port(protocol, number) && is_free(w, str_of(key));
}

/* How many of the lowest ports are allocated last, so that manifests can name them (KEP-3668). */
static int64_t static_port_count(int64_t count)
{
    enum { MIN_PORTS = 16, MAX_PORTS = 128, DIVISOR = 32 };
    const int64_t share = count / DIVISOR;
    return count <= MIN_PORTS ? 0 : share < MIN_PORTS ? MIN_PORTS : share < MAX_PORTS ? share : MAX_PORTS;
}

/* One port of a service has the same under each protocol, if it can. 0: there is none left.
 * The search starts behind `previous`, so that it does not try a Service's own ports again and
 * again; with 0, anywhere. */
static int64_t free_node_port(struct write *w, const struct own_ports *own, const struct json *self,
                              struct str protocol, int64_t previous)
{
    const int64_t port = json_i64(json_get(self, "port"), 0);
    for (const struct sibling *s = self ? map_get(&own->by_number, number_key(&port)) : NULL; s; s = s->next) {
        const int64_t number = json_path_i64(s->port, "nodePort", 0);
        if (number && node_port_free(w, own, self, protocol, number))
            return number;
    }
    const int64_t first = w->api->cluster.node_port_first, count = w->api->cluster.node_port_last - first + 1;
    const int64_t dynamic = count - static_port_count(count), base = first + count - dynamic;
    int64_t start = previous >= base ? previous + 1 - base : (int64_t)prng_below(&w->api->prng, (uint64_t)dynamic);
    for (int64_t i = 0; i < count; i++) {
        int64_t number = i < dynamic ? base + (start + i) % dynamic : first + i - dynamic;
        if (node_port_free(w, own, self, protocol, number))
            return number;
    }
    return 0;
}

/* Where balancers ask whether this node has endpoints of the service. */
static void take_check_port(struct write *w, const struct own_ports *own, const struct reservations *held)
{
    struct json *spec = json_get(w->object, "spec");
    const struct field *f = FIELD(FIELD(NULL, "spec"), "healthCheckNodePort");
    int64_t number = json_path_i64(spec, "healthCheckNodePort", 0);
    const struct str key = port_key(w, STR("TCP"), number);
    const bool kept = number == json_path_i64(w->old, "spec.healthCheckNodePort", 0);
    if (!service_health_checked(spec) || (has(held, key) && (kept || !map_has(&own->by_node_port, key))))
        return;
    if (!number) {
        number = free_node_port(w, own, NULL, STR("TCP"), 0);
        json_set_i64(w->a, spec, "healthCheckNodePort", number);
        if (!number)
            field_invalid_int(&w->errors, f, 0, "failed to allocate a nodePort: range is full");
    } else if (port_refused(w, STR("TCP"), number)) {
        field_invalid_int(&w->errors, f, number, port_refused(w, STR("TCP"), number));
    } else if (!node_port_free(w, own, NULL, STR("TCP"), number)) {
        field_invalid_int(&w->errors, f, number, "provided port is already allocated");
    }
}

static void choose_ports(struct write *w, struct own_ports *own)
{
    int64_t i = 0, previous = 0;
    for (struct json *p = json_first(json_path(w->object, "spec.ports")); p; p = p->next, i++) {
        if (json_path_i64(p, "nodePort", 0))
            continue;
        previous = free_node_port(w, own, p, json_path_str(p, "protocol"), previous);
        json_set_i64(w->a, p, "nodePort", previous);
        note_node_port(w, own, p);
        if (!previous) {
            field_invalid_int(&w->errors, FIELD(FIELD_AT(FIELD(NULL, "spec.ports"), i), "nodePort"), 0,
                              "failed to allocate a nodePort: range is full");
            return;
        }
    }
}

/* Before any is searched for. */
static bool check_port_count(struct write *w)
{
    const struct json *spec = json_get(w->object, "spec");
    const bool allocates = service_has_node_ports(w->object);
    size_t count = service_health_checked(spec), max = NODE_PORTS_MAX;
    const char *condition = "";
    for (const struct json *p = json_first(json_get(spec, "ports")); p; p = p->next)
        count += allocates || json_path_i64(p, "nodePort", 0);
    if (!format_allows(store_format(w->api->store), GATE_MANY_NODE_PORTS)) {
        max = OLD_KEYS_MAX - json_count(json_get(spec, "clusterIPs"));
        condition = " until the upgrade of all nodes is confirmed";
    } else if (store_max_ops(w->api->store) < NODE_PORTS_MAX) {
        max = NODE_PORTS_ETCD_MAX;
        condition = " with an external etcd";
    }
    if (count > max)
        field_forbidden(&w->errors, FIELD(FIELD(NULL, "spec"), "ports"),
                        arena_printf(w->a, "a service may reserve at most %zu node ports%s; split it into several", max,
                                     condition));
    return count <= max;
}

int service_allocate(struct write *w)
{
    struct reservations held, wanted;
    held_by(w, w->old, &held);
    if (!service_external(w->object) && !service_headless(w->object))
        choose_ips(w);
    if (service_external(w->object)) /* it reserves none, but controllers treat its node ports as taken */
        check_node_ports(w);
    if (!check_port_count(w))
        return 0;
    hold_ranges(w, &held);
    struct own_ports own = {0};
    index_ports(w, &own);
    if (service_has_node_ports(w->object))
        choose_ports(w, &own);
    take_check_port(w, &own, &held);
    map_done(&own.by_node_port, NULL);
    map_done(&own.by_number, NULL);
    if (w->errors.count)
        return 0;
    held_by(w, w->object, &wanted);
    service_shares_check(w, &held, &wanted);
    if (w->errors.count)
        return 0;
    const char *owner = arena_printf(w->a, STR_FMT "/" STR_FMT, STR_ARG(w->ns), STR_ARG(w->name));
    for (size_t i = 0; i < wanted.count; i++)
        if (!has(&held, wanted.keys[i])) {
            write_compare(w, wanted.keys[i], 0);
            write_put(w, wanted.keys[i], str_of(owner ? owner : "?"));
            w->chose = true;
        }
    for (size_t i = 0; i < held.count; i++)
        if (!has(&wanted, held.keys[i]))
            write_remove(w, held.keys[i]);
    return 0;
}

void service_release(struct write *w)
{
    struct reservations held;
    held_by(w, w->old, &held);
    for (size_t i = 0; i < held.count; i++)
        write_remove(w, held.keys[i]);
}
