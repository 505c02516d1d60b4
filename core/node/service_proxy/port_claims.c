/* See port_claims.h. */
#include "node/service_proxy/port_claims.h"

#include "kube/client/node_writer.h"
#include "kube/machine_api/port_conflicts.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/time.h"
#include "lib/ipc/disable.h"
#include "node/service_proxy/listening.h"
#include "node/service_proxy/port_holders.h"

/* JSON: for each kind of user, the port list of those that it holds. */
#define RECORD_FILE "port-holders"

enum { GATHER_MS = 200, CONTESTED_POLL_MS = 2000, POLL_MS = 20 * 1000 };
enum { KEY_BYTES = 512, RECORD_BYTES = 4 * 1024 * 1024 };

struct entry { /* of a Service with claims; all are port lists */
    char *balanced, *node_ports;
    char *open, *lost_node_ports; /* what its rules were made from */
};

struct port_claims {
    const struct proxy_options *o;
    void (*stale)(void *ctx, const char *key);
    void *ctx;
    struct cache_listener *listener;
    struct listening listening;
    struct port_holders holders;
    struct map by_service;
    struct buf host_ports; /* struct rules_host_port */
    uint64_t saved_hash, told_hash;
    bool host_ports_unclaimed, host_rules_stale;
    bool excluded;       /* the Node, from load balancers */
    bool node_changed;   /* that, or its addresses */
    bool claims_current; /* no round is incomplete */
    bool save_failed, poll_is_soon;
    struct loop_timer poll;
    struct node_writer writer;
};

static int64_t now_ms(const struct port_claims *all)
{
    return loop_now_ms(all->o->client->loop);
}

static void poll_soon(struct port_claims *all)
{
    if (!all->poll_is_soon)
        loop_timer_set(all->o->client->loop, &all->poll, GATHER_MS);
    all->poll_is_soon = true;
}

static bool listens(void *ctx, struct str port, const struct net_addr *at)
{
    return listening_has(&((struct port_claims *)ctx)->listening, port, at);
}

static void scan(struct port_claims *all)
{
    listening_scan(&all->listening);
    all->holders.sockets_unknown = all->listening.failed;
}

static const struct json *own_node(const struct port_claims *all, struct arena *a)
{
    const struct object *node =
        all->o->self ? cache_get(all->o->self, "", all->o->node_name) : NULL;
    return node ? object_read(node, a) : NULL;
}

static struct str annotation(const struct json *object, const char *name)
{
    return json_str(json_get(json_path(object, "metadata.annotations"), name));
}

/* ---- Services ---- */

/* A host's sshd may be stopped, or not started yet. */
static bool is_for_ssh(const struct port_claims *all, enum port_user user, struct str port)
{
    return user == PORT_BALANCER && !all->o->appliance && str_is(port, "TCP/22");
}

/* Adds those of the ports that the user holds, or those that it does not. A port that a load
 * balancer shares is in neither list: it needs no rules, and is not lost. */
static void add_ports(struct port_claims *all, const char *ports, enum port_user user, bool held,
                      struct buf *list)
{
    struct str rest = str_of(ports), port;
    while (port_list_next(&rest, &port))
        if ((port_holders_get(&all->holders, port, now_ms(all)) == user) == held &&
            !(user == PORT_BALANCER && port_holders_is_shared(&all->holders, port)))
            port_list_add(list, port);
}

static void withdraw(struct port_claims *all, struct str ports, enum port_user user)
{
    struct str port;
    while (port_list_next(&ports, &port))
        if (!is_for_ssh(all, user, port))
            port_holders_withdraw(&all->holders, port, user);
}

static void entry_free(void *value)
{
    struct entry *e = value;
    mem_free(e->balanced);
    mem_free(e->node_ports);
    mem_free(e->open);
    mem_free(e->lost_node_ports);
    mem_free(e);
}

static void remove_entry(struct port_claims *all, struct str key)
{
    struct entry *e = map_remove(&all->by_service, key);
    if (!e)
        return;
    withdraw(all, str_of(e->balanced), PORT_BALANCER);
    withdraw(all, str_of(e->node_ports), PORT_NODE_PORT);
    entry_free(e);
    poll_soon(all);
}

/* Replaces the claims of *claimed, which after a failure is NULL. */
static int replace_claims(struct port_claims *all, char **claimed, struct str ports,
                          const struct port_claim *claim)
{
    struct str rest = ports, port;
    if (*claimed && str_is(ports, *claimed))
        return 0;
    withdraw(all, str_of(*claimed), claim->user);
    mem_free(*claimed);
    if (!(*claimed = mem_strndup(ports.n ? ports.p : "", ports.n)))
        return -E_NOMEM;
    while (port_list_next(&rest, &port)) {
        if (is_for_ssh(all, claim->user, port) ||
            port_holders_claim(&all->holders, port, claim) == 0)
            continue;
        withdraw(all, str_make(ports.p, (size_t)(port.p - ports.p)), claim->user);
        mem_free(*claimed);
        *claimed = NULL;
        return -E_NOMEM;
    }
    scan(all);
    poll_soon(all);
    return 0;
}

static bool is_own(const struct port_claims *all, struct str address)
{
    struct net_addr addr;
    return net_addr_parse(address, false, &addr) == 0 && listening_is_own(&all->listening, &addr);
}

static bool is_listed(const struct port_claims *all, const struct json *service)
{
    for (const struct json *e = json_first(json_path(service, "status.loadBalancer.ingress")); e;
         e = e->next)
        if (is_own(all, json_path_str(e, "ip")))
            return true;
    return false;
}

/* A load balancer also keeps its ports while the node is not Ready, or lacks its pods. */
static bool may_be_listed(const struct port_claims *all, const struct json *service)
{
    struct str requested = json_path_str(service, "spec.loadBalancerIP"), address;
    for (const struct json *m = json_first(json_path(service, "metadata.annotations"));
         m && !requested.n; m = m->next)
        if (str_ends(m->key, STR("/loadBalancerIPs")) || str_ends(m->key, STR("cilium.io/ips")))
            requested = json_str(m);
    bool here = !requested.n;
    while (!here && port_list_next(&requested, &address))
        here = is_own(all, address);
    return here && !all->excluded;
}

static struct str balanced_ports(const struct port_claims *all, const struct json *service)
{
    const struct str reserved = port_list_reserved(service);
    const bool here = reserved.n && !disable_has(all->o->disabled, PART_LOAD_BALANCERS) &&
                      str_is(json_path_str(service, "spec.type"), "LoadBalancer") &&
                      (is_listed(all, service) || may_be_listed(all, service));
    return here ? reserved : STR("");
}

static bool is_held_by_another_kind(struct port_claims *all, struct str port)
{
    const enum port_user holder = port_holders_get(&all->holders, port, now_ms(all));
    return holder && holder != PORT_BALANCER && holder != PORT_NODE_PORT;
}

/* One that is also a port of its load balancer has no claim of its own, except to lose. */
static int list_node_ports(struct port_claims *all, const struct json *service, struct str balanced,
                           struct buf *list)
{
    struct map seen = {0};
    char name[PORT_NAME_BYTES];
    if (disable_has(all->o->disabled, PART_SERVICE_PROXY) ||
        json_get(json_path(service, "metadata.labels"), "service.kubernetes.io/service-proxy-name"))
        return 0;
    const int rc = port_list_index(balanced, &seen);
    for (const struct json *p = json_first(json_path(service, "spec.ports")); p; p = p->next) {
        const int64_t number = json_path_i64(p, "nodePort", 0);
        const struct str port = str_of(port_name(json_path_cstr(p, "protocol"), number, name));
        if (number && (!map_has(&seen, port) || is_held_by_another_kind(all, port)))
            port_list_add(list, port);
    }
    map_done(&seen, NULL);
    return list->failed ? -E_NOMEM : rc;
}

static int keep_ports(struct port_claims *all, const char *ports, enum port_user user, bool held,
                      char **kept)
{
    CLEANUP_BUF struct buf list = {.max_bytes = LIMIT_BODY_BYTES};
    add_ports(all, ports, user, held, &list);
    mem_free(*kept);
    *kept = mem_strdup(buf_cstr(&list));
    return *kept && !list.failed ? 0 : -E_NOMEM;
}

static bool has_own_address(const struct port_claims *all, const struct json *slice)
{
    for (const struct json *e = json_first(json_get(slice, "endpoints")); e; e = e->next)
        if (is_own(all, json_str(json_first(json_get(e, "addresses")))))
            return true;
    return false;
}

/* Equal for a port of a Service and one of its slice if the port is its own target. */
static struct str target_key(const struct json *port, char ret_key[KEY_BYTES])
{
    char name[PORT_NAME_BYTES];
    str_shorten_format(ret_key, KEY_BYTES, "%s %s", port_name_of(port, name),
                       json_path_cstr(port, "name"));
    return str_of(ret_key);
}

/* Endpoints that are not ready count too: rules would keep their probes from them. Source ranges
 * need rules, so a Service with those shares no port. */
static int find_own_endpoints(struct port_claims *all, const struct json *service,
                              const struct json *const *slices, size_t slice_count,
                              struct str balanced)
{
    struct map targets = {0}, claimed = {0};
    char key[KEY_BYTES], name[PORT_NAME_BYTES];
    if (!balanced.n)
        return 0;
    int rc = port_list_index(balanced, &claimed);
    for (size_t i = 0; i < slice_count && !table_has_source_ranges(service); i++) {
        if (!has_own_address(all, slices[i]))
            continue;
        for (const struct json *p = json_first(json_get(slices[i], "ports")); p && rc == 0;
             p = p->next)
            rc = map_set(&targets, target_key(p, key), NULL, NULL);
    }
    for (const struct json *p = json_first(json_path(service, "spec.ports")); p && rc == 0;
         p = p->next) {
        const struct str port = str_of(port_name_of(p, name));
        const bool has_one = map_has(&targets, target_key(p, key));
        if (map_has(&claimed, port) && port_holders_set_own_endpoint(&all->holders, port, has_one))
            poll_soon(all);
    }
    map_done(&targets, NULL);
    map_done(&claimed, NULL);
    return rc;
}

static int claim_service(struct port_claims *all, struct str key, const struct json *service,
                         struct entry *e, struct str balanced, struct str node_ports)
{
    char name[KEY_BYTES];
    str_shorten_format(name, sizeof name, "Service " STR_FMT, STR_ARG(key));
    struct port_claim claim = {
        .user = PORT_BALANCER,
        .name = name,
        .created_ms = time_text_ms(json_path_str(service, "metadata.creationTimestamp"), 0)};
    int rc = replace_claims(all, &e->balanced, balanced, &claim);
    claim.user = PORT_NODE_PORT;
    return rc < 0 ? rc : replace_claims(all, &e->node_ports, node_ports, &claim);
}

int port_claims_set_service(struct port_claims *all, struct str key, const struct json *service,
                            const struct json *const *slices, size_t slice_count,
                            struct table_input *in)
{
    CLEANUP_BUF struct buf node_ports = {.max_bytes = LIMIT_BODY_BYTES};
    const struct str balanced = balanced_ports(all, service);
    if (list_node_ports(all, service, balanced, &node_ports) < 0)
        return -E_NOMEM;
    if (!port_list_reserved(service).n && !buf_len(&node_ports)) {
        remove_entry(all, key);
        return 0;
    }
    struct entry *e = map_get(&all->by_service, key);
    if (!e && (!(e = mem_zalloc(sizeof *e)) || map_set(&all->by_service, key, e, NULL) < 0)) {
        mem_free(e);
        return -E_NOMEM;
    }
    if (claim_service(all, key, service, e, balanced, buf_str(&node_ports)) < 0 ||
        find_own_endpoints(all, service, slices, slice_count, balanced) < 0 ||
        keep_ports(all, e->balanced, PORT_BALANCER, true, &e->open) < 0 ||
        keep_ports(all, e->node_ports, PORT_NODE_PORT, false, &e->lost_node_ports) < 0)
        return -E_NOMEM;
    in->lost_node_ports = str_of(e->lost_node_ports);
    if (balanced.n && is_listed(all, service)) {
        in->at_node.addrs = listening_addrs(&all->listening, &in->at_node.addr_count);
        in->at_node.ports = str_of(e->open);
    }
    return 0;
}

static bool has_other_ports(struct port_claims *all, const struct entry *e)
{
    CLEANUP_BUF struct buf open = {.max_bytes = LIMIT_BODY_BYTES};
    CLEANUP_BUF struct buf lost = {.max_bytes = LIMIT_BODY_BYTES};
    add_ports(all, e->balanced, PORT_BALANCER, true, &open);
    add_ports(all, e->node_ports, PORT_NODE_PORT, false, &lost);
    return !cstr_eq(buf_cstr(&open), e->open) || !cstr_eq(buf_cstr(&lost), e->lost_node_ports);
}

/* ---- hostPorts ---- */

int port_claims_set_host_ports(struct port_claims *all, const struct rules_host_port *ports,
                               size_t count)
{
    buf_done(&all->host_ports);
    buf_init(&all->host_ports, LIMIT_RECONCILE_ARENA);
    if (count)
        buf_append(&all->host_ports, ports, count * sizeof *ports);
    all->host_ports_unclaimed = true;
    return all->host_ports.failed ? -E_NOMEM : 0;
}

/* One for another address, such as loopback, needs no claim. */
static bool is_at_node(const struct port_claims *all, const struct rules_host_port *p)
{
    return !p->at.family || listening_is_own(&all->listening, &p->at);
}

static int claim_host_ports(struct port_claims *all)
{
    const struct rules_host_port *ports = (const void *)all->host_ports.data;
    char port[PORT_NAME_BYTES], name[KEY_BYTES] = "";
    struct net_addr pod = {0}; /* that `name` and `created_ms` are of */
    int64_t created_ms = INT64_MAX;
    int rc = 0;
    port_holders_withdraw_all(&all->holders, PORT_HOST_PORT);
    for (size_t i = 0; i < buf_len(&all->host_ports) / sizeof *ports && rc == 0; i++) {
        const struct rules_host_port *p = &ports[i];
        if (!is_at_node(all, p))
            continue;
        if (!net_addr_same_ip(&p->to, &pod)) {
            pod = p->to;
            STR_MUST_COPY(name, sizeof name, STR("a pod's hostPort"));
            created_ms = all->o->describe_pod
                             ? all->o->describe_pod(all->o->ctx, &pod, name, sizeof name)
                             : INT64_MAX;
        }
        const struct port_claim claim = {
            .user = PORT_HOST_PORT, .name = name, .created_ms = created_ms, .host_ip = p->at};
        rc = port_holders_claim(&all->holders, listening_port_name(p->protocol, p->at.port, port),
                                &claim);
    }
    if (buf_len(&all->host_ports))
        scan(all);
    all->host_ports_unclaimed = rc < 0;
    all->host_rules_stale = true;
    poll_soon(all);
    return rc;
}

static int add_host_port(struct port_claims *all, const struct rules_host_port *p,
                         struct table_input *in)
{
    char name[PORT_NAME_BYTES], message[KEY_BYTES];
    const struct str port = listening_port_name(p->protocol, p->at.port, name);
    if (!is_at_node(all, p) || port_holders_get(&all->holders, port, now_ms(all)) == PORT_HOST_PORT)
        return table_add_host_port(in, p);
    str_shorten_format(message, sizeof message, "The hostPort %s " PORT_CONFLICT_EVENT, name,
                       all->o->node_name);
    if (all->o->host_port_rejected)
        all->o->host_port_rejected(all->o->ctx, &p->to, message);
    return 0;
}

/* ---- rounds ---- */

int port_claims_begin(struct port_claims *all)
{
    all->claims_current = false;
    if (!all->holders.started) {
        CLEANUP_ARENA struct arena a;
        arena_init(&a, LIMIT_REQUEST_ARENA);
        /* An older release may have run since the record was written. */
        const struct str in_use = annotation(own_node(all, &a), NODE_PORTS_IN_USE);
        if (a.failed || port_holders_deny_balancers(&all->holders, in_use) < 0)
            return -E_NOMEM;
        port_holders_start(&all->holders, now_ms(all));
    }
    return all->host_ports_unclaimed ? claim_host_ports(all) : 0;
}

int port_claims_host_rules(struct port_claims *all, struct table_input *in, bool *ret_changed)
{
    const struct rules_host_port *ports = (const void *)all->host_ports.data;
    const size_t count = all->host_rules_stale ? buf_len(&all->host_ports) / sizeof *ports : 0;
    for (size_t i = 0; i < count; i++)
        if (add_host_port(all, &ports[i], in) < 0)
            return -E_NOMEM;
    *ret_changed = all->host_rules_stale;
    return 0;
}

void port_claims_end(struct port_claims *all)
{
    all->host_rules_stale = false;
    all->claims_current = true;
}

/* ---- the ingress proxy ---- */

int port_claims_set_ingress(struct port_claims *all, const struct json *ports)
{
    char name[KEY_BYTES];
    int rc = 0;
    port_holders_withdraw_all(&all->holders, PORT_INGRESS);
    for (const struct json *p = json_first(ports); p && rc == 0; p = p->next) {
        const struct port_claim claim = {.user = PORT_INGRESS,
                                         .name = name,
                                         .created_ms = time_text_ms(json_path_str(p, "created"), 0),
                                         .listens = json_path_bool(p, "listens", false)};
        str_shorten_format(name, sizeof name, "the ingress proxy (%s)", json_path_cstr(p, "owner"));
        rc = port_holders_claim(&all->holders, json_path_str(p, "port"), &claim);
    }
    all->holders.ingress_known = rc == 0;
    all->holders.changed = true; /* its sockets decide which ports are shared */
    poll_soon(all);
    return rc;
}

/* False: it is what *hash stands for, or memory has run out. */
static bool write_if_new(struct arena *a, const struct json *tree, uint64_t *hash, struct buf *text)
{
    json_write(text, tree);
    if (a->failed || text->failed || str_hash(buf_str(text)) == *hash)
        return false;
    *hash = str_hash(buf_str(text));
    return true;
}

static void tell_ingress(struct port_claims *all, struct arena *a)
{
    CLEANUP_BUF struct buf text = {.max_bytes = RECORD_BYTES};
    if (all->o->ingress.holders &&
        write_if_new(a, port_holders_for_ingress(&all->holders, a), &all->told_hash, &text))
        all->o->ingress.holders(all->o->ingress.ctx, buf_str(&text));
}

/* ---- the record ---- */

static void save(struct port_claims *all, struct arena *a)
{
    CLEANUP_BUF struct buf text = {.max_bytes = RECORD_BYTES};
    struct err err = {0};
    if (!all->o->data.write ||
        !write_if_new(a, port_holders_record(&all->holders, a), &all->saved_hash, &text))
        return;
    const int rc = all->o->data.write(all->o->data.dir_fd, RECORD_FILE, buf_str(&text), 0600, &err);
    if (rc < 0 && !all->save_failed)
        log_warn("cannot store who holds the node's ports, so a restart may change that: %s",
                 err.text);
    all->save_failed = rc < 0;
    if (rc < 0)
        all->saved_hash = 0;
}

static int read_record(struct port_claims *all, struct arena *a, struct json **ret_record,
                       struct err *err)
{
    int rc = -E_TOO_LARGE;
    size_t n = 0;
    char *text = NULL;
    for (size_t size = RECORD_BYTES / 256; size <= RECORD_BYTES && rc == -E_TOO_LARGE; size *= 16)
        rc = (text = arena_alloc(a, size))
                 ? all->o->data.read(all->o->data.dir_fd, RECORD_FILE, text, size, &n, err)
                 : -E_NOMEM;
    if (rc < 0)
        return rc;
    all->saved_hash = str_hash(str_make(text, n));
    return json_parse(a, str_make(text, n), NULL, ret_record, err);
}

static int load(struct port_claims *all)
{
    CLEANUP_ARENA struct arena a;
    struct json *record = NULL;
    struct err err = {0};
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const int rc = all->o->data.read ? read_record(all, &a, &record, &err) : -E_NOT_FOUND;
    if (rc == -E_NOMEM)
        return rc;
    if (rc < 0 && rc != -E_NOT_FOUND)
        log_warn("ignoring " RECORD_FILE ", so contested ports are assigned again: %s", err.text);
    if (rc < 0 && all->o->data.ran_before)
        all->holders.adopts_before_ms = loop_realtime_ns(all->o->client->loop) / 1000000;
    return rc < 0 ? 0 : port_holders_load(&all->holders, record);
}

/* ---- polling ---- */

static void list_in_use(struct port_claims *all, struct buf *list)
{
    struct map_iter it;
    void *e;
    for (map_iter_init(&all->by_service, &it); map_iter_next(&all->by_service, &it, NULL, &e);)
        add_ports(all, ((struct entry *)e)->balanced, PORT_BALANCER, false, list);
}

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

static void report(struct port_claims *all, struct arena *a)
{
    CLEANUP_BUF struct buf in_use = {.max_bytes = LIMIT_BODY_BYTES};
    const struct json *node = own_node(all, a);
    const struct str reported = annotation(node, NODE_PORTS_IN_USE);
    list_in_use(all, &in_use);
    a->failed |= in_use.failed;
    const bool same = has_all(reported, buf_str(&in_use)) && has_all(buf_str(&in_use), reported);
    struct json *patch =
        node_annotation_patch(a, NODE_PORTS_IN_USE, same ? reported : buf_str(&in_use));
    port_conflicts_put(a, patch, node, port_holders_conflicts(&all->holders, a));
    node_writer_sync(&all->writer, a, node, patch, NULL);
}

static void renew_rules(struct port_claims *all)
{
    char text[KEY_BYTES];
    struct map_iter it;
    struct str key;
    void *e;
    for (map_iter_init(&all->by_service, &it); map_iter_next(&all->by_service, &it, &key, &e);)
        if ((all->node_changed || has_other_ports(all, e)) && str_copy(text, sizeof text, key))
            all->stale(all->ctx, text);
    if (buf_len(&all->host_ports)) {
        all->host_ports_unclaimed |= all->node_changed;
        all->host_rules_stale = true;
        all->stale(all->ctx, NULL);
    }
    all->node_changed = all->holders.changed = false;
}

static void on_poll(void *ctx)
{
    struct port_claims *all = ctx;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    all->poll_is_soon = false;
    if (all->claims_current) {
        if (all->holders.ports.count)
            scan(all);
        port_holders_settle(&all->holders, now_ms(all));
        if (all->holders.changed || all->node_changed)
            renew_rules(all);
        save(all, &a);
    }
    const bool complete = port_holders_complete(&all->holders, now_ms(all));
    if (all->claims_current && complete)
        report(all, &a);
    tell_ingress(all, &a);
    if (!all->holders.started || all->poll_is_soon)
        return; /* the first round comes back here */
    if (all->holders.contested || !all->claims_current || !complete || a.failed)
        loop_timer_set(all->o->client->loop, &all->poll, CONTESTED_POLL_MS);
    else if (all->by_service.count || buf_len(&all->host_ports) || all->save_failed)
        loop_timer_set(all->o->client->loop, &all->poll, POLL_MS);
}

static void self_changed(void *ctx, struct object *old, struct object *new)
{
    struct port_claims *all = ctx;
    CLEANUP_ARENA struct arena a;
    (void)old, (void)new;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *node = own_node(all, &a);
    const bool excluded = json_get(json_path(node, "metadata.labels"), NODE_EXCLUDED_LABEL);
    if (a.failed)
        return;
    if (listening_set_node(&all->listening, node) || excluded != all->excluded)
        all->node_changed = all->holders.started;
    all->excluded = excluded;
    if (all->node_changed || annotation(node, NODE_PORTS_IN_USE).n ||
        annotation(node, NODE_PORT_CONFLICTS).n)
        poll_soon(all);
}

void port_claims_addresses_changed(struct port_claims *all)
{
    if (all->o->self)
        self_changed(all, NULL, NULL);
}

void port_claims_shut_down(struct port_claims *all)
{
    all->holders.stopping = true;
}

int port_claims_new(const struct proxy_options *o, void (*stale)(void *ctx, const char *key),
                    void *ctx, struct port_claims **ret_all)
{
    static const struct cache_handlers handlers = {.changed = self_changed};
    struct port_claims *all = mem_alloc(sizeof *all);
    if (!all)
        return -E_NOMEM;
    *all = (struct port_claims){.o = o,
                                .stale = stale,
                                .ctx = ctx,
                                .listening.o = o,
                                .holders = {.listens = listens, .ctx = all}};
    all->holders.ingress_known = !o->ingress.holders;
    loop_timer_init(&all->poll, on_poll, all);
    node_writer_init(&all->writer, &(struct node_writer_options){.client = o->client,
                                                                 .node_name = o->node_name,
                                                                 .subject = "list of ports in use",
                                                                 .ready = on_poll,
                                                                 .ctx = all});
    int rc = load(all);
    if (rc == 0 && o->self)
        rc = cache_listen(o->self, &handlers, all, &all->listener);
    if (rc < 0) {
        port_claims_free(all);
        return rc;
    }
    loop_timer_set(o->client->loop, &all->poll, 0); /* the ingress proxy hears before it binds */
    *ret_all = all;
    return 0;
}

void port_claims_free(struct port_claims *all)
{
    if (!all)
        return;
    loop_timer_cancel(all->o->client->loop, &all->poll);
    if (all->listener)
        cache_unlisten(all->listener);
    node_writer_done(&all->writer);
    map_done(&all->by_service, entry_free);
    port_holders_done(&all->holders);
    listening_done(&all->listening);
    buf_done(&all->host_ports);
    mem_free(all);
}
