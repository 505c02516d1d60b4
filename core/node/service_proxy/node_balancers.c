/* See node_balancers.h. */
#include "node/service_proxy/node_balancers.h"

#include "kube/client/node_writer.h"
#include "kube/machine_api/node_balancer.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/map.h"
#include "lib/ipc/start_msg.h"

enum { POLL_MS = 2000, KEY_BYTES = 512 };

struct entry {  /* of a Service with reserved ports */
    char *open; /* the port list that its rules were made from */
    char reserved[];
};

struct node_balancers {
    const struct proxy_options *o;
    void (*stale)(void *ctx, const char *key);
    void *ctx;
    struct cache_listener *listener;
    struct map by_service;
    struct map host_ports, listening; /* names of ports */
    struct buf addrs;                 /* struct net_addr: the Node's, and secondary ones */
    struct buf reported;              /* the Node's NODE_PORTS_IN_USE */
    int64_t scanned_ms;
    bool scan_failed; /* then every port counts as in use */
    bool addrs_changed, services_known;
    struct loop_timer poll;
    struct node_writer writer;
};

static const char *protocol_name(enum rules_protocol protocol)
{
    return protocol == RULES_UDP ? "UDP" : protocol == RULES_SCTP ? "SCTP" : "TCP";
}

static const struct net_addr *own_addrs(const struct node_balancers *all, size_t *ret_count)
{
    *ret_count = buf_len(&all->addrs) / sizeof(struct net_addr);
    return (const struct net_addr *)all->addrs.data;
}

static bool is_own(const struct node_balancers *all, const struct net_addr *addr)
{
    size_t count;
    const struct net_addr *own = own_addrs(all, &count);
    for (size_t i = 0; i < count; i++)
        if (net_addr_same_ip(&own[i], addr))
            return true;
    return false;
}

/* ---- ports in use ---- */

static void note_listener(void *ctx, enum rules_protocol protocol, const struct net_addr *at)
{
    struct node_balancers *all = ctx;
    char name[PORT_NAME_BYTES];
    if (net_addr_same_ip(at, &(struct net_addr){.family = at->family}) || is_own(all, at))
        all->scan_failed |=
            map_set(&all->listening, str_of(port_name(protocol_name(protocol), at->port, name)),
                    NULL, NULL) < 0;
}

static void scan(struct node_balancers *all)
{
    const bool failed_before = all->scan_failed;
    struct err err = {0};
    map_done(&all->listening, NULL);
    map_init(&all->listening);
    all->scan_failed = false;
    all->scanned_ms = loop_now_ms(all->o->client->loop);
    const int rc = all->o->listeners(note_listener, all, &err);
    all->scan_failed |= rc < 0;
    if (all->scan_failed && !failed_before)
        log_err("LoadBalancer Services are not served at this node's address, since its listening "
                "sockets are unknown: %s",
                rc < 0 ? err.text : err_text(-E_NOMEM));
}

/* A host's sshd may be stopped, or not started yet. */
static bool is_in_use(const struct node_balancers *all, struct str port)
{
    return all->scan_failed || map_has(&all->listening, port) || map_has(&all->host_ports, port) ||
           (!all->o->appliance && str_is(port, "TCP/22"));
}

static void add_ports(const struct node_balancers *all, const struct entry *e, bool in_use,
                      struct buf *list)
{
    struct str rest = str_of(e->reserved), port;
    while (port_list_next(&rest, &port))
        if (is_in_use(all, port) == in_use)
            port_list_add(list, port);
}

/* ---- reporting ---- */

/* False also when memory runs out. */
static bool has_all(struct str list, struct str wanted)
{
    struct map set = {0};
    struct str port;
    bool all = port_list_index(list, &set) == 0;
    while (all && port_list_next(&wanted, &port))
        all = map_has(&set, port);
    map_done(&set, NULL);
    return all;
}

static void report(struct node_balancers *all, struct str in_use)
{
    struct arena a CLEANUP_ARENA = {0};
    const struct str reported = buf_str(&all->reported);
    if (!all->o->self || (has_all(reported, in_use) && has_all(in_use, reported)))
        return;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    node_writer_sync(&all->writer, &a,
                     object_read(cache_get(all->o->self, "", all->o->node_name), &a),
                     node_annotation_patch(&a, NODE_PORTS_IN_USE, in_use), NULL);
}

static void on_poll(void *ctx)
{
    struct node_balancers *all = ctx;
    struct buf in_use CLEANUP_BUF = {0};
    char text[KEY_BYTES];
    struct map_iter it;
    struct str key;
    void *value;
    buf_init(&in_use, LIMIT_BODY_BYTES);
    if (all->by_service.count)
        scan(all);
    for (map_iter_init(&all->by_service, &it);
         map_iter_next(&all->by_service, &it, &key, &value);) {
        const struct entry *e = value;
        struct buf open CLEANUP_BUF = {0};
        buf_init(&open, LIMIT_BODY_BYTES);
        add_ports(all, e, false, &open);
        add_ports(all, e, true, &in_use);
        if ((all->addrs_changed || !cstr_eq(buf_cstr(&open), e->open)) &&
            str_copy(text, sizeof text, key))
            all->stale(all->ctx, text);
    }
    all->addrs_changed = false;
    if (all->services_known && !in_use.failed)
        report(all, buf_str(&in_use));
    if (all->by_service.count || buf_len(&all->reported))
        loop_timer_set(all->o->client->loop, &all->poll, POLL_MS);
}

static void poll_now(struct node_balancers *all)
{
    loop_timer_set(all->o->client->loop, &all->poll, 0);
}

/* ---- inputs ---- */

static void add_address(struct buf *addrs, const struct net_addr *addr)
{
    const struct net_addr *known = (const void *)addrs->data;
    for (size_t i = 0; i < buf_len(addrs) / sizeof *addr; i++)
        if (net_addr_same_ip(&known[i], addr))
            return;
    buf_append(addrs, addr, sizeof *addr);
}

static void self_changed(void *ctx, struct object *old, struct object *new)
{
    struct node_balancers *all = ctx;
    struct arena a CLEANUP_ARENA = {0};
    struct buf addrs CLEANUP_BUF = {0};
    (void)old;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    buf_init(&addrs, LIMIT_BODY_BYTES);
    const struct json *node = new ? object_read(new, &a) : NULL;
    for (const struct json *e = json_first(json_path(node, "status.addresses")); e; e = e->next) {
        struct net_addr addr;
        if (net_addr_parse(json_path_str(e, "address"), false, &addr) == 0)
            add_address(&addrs, &addr);
    }
    const struct machine_net *machine = all->o->machine;
    for (size_t i = machine ? machine->secondary_count : 0; i; i--)
        add_address(&addrs, &machine->addrs[machine->addr_count - i]);
    if (!str_eq(buf_str(&addrs), buf_str(&all->addrs))) {
        const struct buf former = all->addrs;
        all->addrs = addrs;
        addrs = former;
        all->addrs_changed = all->by_service.count;
        all->scanned_ms = -1;
    }
    buf_done(&all->reported);
    buf_init(&all->reported, LIMIT_BODY_BYTES);
    buf_append_str(&all->reported,
                   json_str(json_get(json_path(node, "metadata.annotations"), NODE_PORTS_IN_USE)));
    if (all->addrs_changed || (buf_len(&all->reported) && !loop_timer_armed(&all->poll)))
        poll_now(all);
}

void node_balancers_addresses_changed(struct node_balancers *all)
{
    if (all->o->self)
        self_changed(all, NULL, cache_get(all->o->self, "", all->o->node_name));
}

int node_balancers_set_host_ports(struct node_balancers *all, const struct rules_host_port *ports,
                                  size_t count)
{
    char name[PORT_NAME_BYTES];
    int rc = 0;
    map_done(&all->host_ports, NULL);
    map_init(&all->host_ports);
    for (const struct rules_host_port *p = ports; count && rc == 0; p++, count--)
        if (!p->at.family || !net_addr_is_local(&p->at))
            rc = map_set(&all->host_ports,
                         str_of(port_name(protocol_name(p->protocol), p->at.port, name)), NULL,
                         NULL);
    if (all->by_service.count)
        poll_now(all);
    return rc;
}

static void entry_free(void *value)
{
    struct entry *e = value;
    if (e)
        mem_free(e->open);
    mem_free(e);
}

/* NULL: out of memory. */
static struct entry *entry_for(struct node_balancers *all, struct str key, struct str reserved)
{
    struct entry *e = map_get(&all->by_service, key);
    if (e && str_is(reserved, e->reserved))
        return e;
    entry_free(map_remove(&all->by_service, key));
    e = mem_zalloc(sizeof *e + reserved.n + 1);
    if (!e || map_set(&all->by_service, key, e, NULL) < 0) {
        mem_free(e);
        return NULL;
    }
    memcpy(e->reserved, reserved.p, reserved.n);
    if (all->scanned_ms != loop_now_ms(all->o->client->loop))
        scan(all);
    poll_now(all);
    return e;
}

static bool is_listed(const struct node_balancers *all, const struct json *service)
{
    struct net_addr addr;
    for (const struct json *e = json_first(json_path(service, "status.loadBalancer.ingress")); e;
         e = e->next)
        if (net_addr_parse(json_path_str(e, "ip"), false, &addr) == 0 && is_own(all, &addr))
            return true;
    return false;
}

int node_balancers_set(struct node_balancers *all, struct str key, const struct json *service,
                       struct table_input *in)
{
    const struct str reserved = port_list_reserved(service);
    struct buf open CLEANUP_BUF = {0};
    all->services_known = true;
    if (!reserved.n || !cstr_eq(json_path_cstr(service, "spec.type"), "LoadBalancer")) {
        entry_free(map_remove(&all->by_service, key));
        return 0;
    }
    struct entry *e = entry_for(all, key, reserved);
    if (!e)
        return -E_NOMEM;
    buf_init(&open, LIMIT_BODY_BYTES);
    add_ports(all, e, false, &open);
    mem_free(e->open);
    if (!(e->open = mem_strdup(buf_cstr(&open))) || open.failed)
        return -E_NOMEM;
    if (is_listed(all, service)) {
        in->at_node.addrs = own_addrs(all, &in->at_node.addr_count);
        in->at_node.ports = str_of(e->open);
    }
    return 0;
}

int node_balancers_new(const struct proxy_options *o, void (*stale)(void *ctx, const char *key),
                       void *ctx, struct node_balancers **ret_all)
{
    static const struct cache_handlers handlers = {.changed = self_changed};
    struct node_balancers *all = mem_alloc(sizeof *all);
    if (!all)
        return -E_NOMEM;
    *all = (struct node_balancers){.o = o, .stale = stale, .ctx = ctx, .scanned_ms = -1};
    loop_timer_init(&all->poll, on_poll, all);
    node_writer_init(&all->writer, &(struct node_writer_options){.client = o->client,
                                                                 .node_name = o->node_name,
                                                                 .subject = "list of ports in use",
                                                                 .ready = on_poll,
                                                                 .ctx = all});
    const int rc = o->self ? cache_listen(o->self, &handlers, all, &all->listener) : 0;
    if (rc < 0) {
        mem_free(all);
        return rc;
    }
    *ret_all = all;
    return 0;
}

void node_balancers_free(struct node_balancers *all)
{
    if (!all)
        return;
    loop_timer_cancel(all->o->client->loop, &all->poll);
    if (all->listener)
        cache_unlisten(all->listener);
    node_writer_done(&all->writer);
    map_done(&all->by_service, entry_free);
    map_done(&all->host_ports, NULL);
    map_done(&all->listening, NULL);
    buf_done(&all->addrs);
    buf_done(&all->reported);
    mem_free(all);
}
