/* Reserves ports of the nodes' addresses for LoadBalancer Services. The first to request a port
 * keeps it, also while it has no address. What else listens on a node, only that node knows. */
#include "controlplane/controllers/services/load_balancer_int.h"
#include "lib/base/limits.h"
#include "lib/codec/json_index.h"

enum { PORTS_MAX = 2048 /* their list fits into a condition's message */, EXPLAINED_MAX = 8 };

/* Also where nothing listens yet: a worker may join the control plane, or change its tunnel. */
static const struct {
    const char *name, *user;
} system_ports[] = {
    {"TCP/6443", "the API server"},   {"TCP/2380", "store replication"},
    {"TCP/10250", "the kubelet"},     {"TCP/10256", "the service proxy"},
    {"TCP/10270", "the rescue port"}, {"TCP/179", "BGP"},
    {"UDP/4789", "the VXLAN tunnel"}, {"UDP/51871", "the WireGuard tunnel"},
    {"UDP/8285", "the UDP tunnel"},   {"UDP/5353", "multicast DNS"},
    {"UDP/68", "the DHCP client"},    {"UDP/546", "the DHCP client"},
    {"TCP/10253", "cluster DNS"},     {"UDP/10253", "cluster DNS"},
};

static void emit_taken(const struct json *service, const char *reserved_prefix,
                       const char *node_port_prefix, void (*emit)(void *, const char *), void *arg)
{
    char name[PORT_NAME_BYTES], token[LB_TOKEN_BYTES];
    struct str rest = port_list_reserved(service), one;
    while (port_list_next(&rest, &one))
        if (one.n < PORT_NAME_BYTES) /* anything can be written to a status */
            emit(arg, balancer_token(reserved_prefix, one, token));
    for (const struct json *p = json_first(json_path(service, "spec.ports")); p; p = p->next) {
        const int64_t number = json_path_i64(p, "nodePort", 0);
        if (!number)
            continue;
        port_name(json_path_cstr(p, "protocol"), number, name);
        emit(arg, balancer_token(node_port_prefix, str_of(name), token));
    }
}

void node_ports_index(const struct json *service, void (*emit)(void *, const char *), void *arg)
{
    char name[PORT_NAME_BYTES], token[LB_TOKEN_BYTES];
    emit_taken(service, LB_HAS_PORT, LB_HAS_NODEPORT, emit, arg);
    if (!cstr_eq(json_path_cstr(service, "spec.type"), "LoadBalancer") ||
        balancer_condition_holds(service, ADDRESS_POOL_CONDITION))
        return;
    for (const struct json *p = json_first(json_path(service, "spec.ports")); p; p = p->next)
        emit(arg, balancer_token(LB_WANTS_PORT, str_of(port_name_of(p, name)), token));
}

static void wake(void *unit, const char *index_value)
{
    balancer_enqueue(unit, index_value);
}

void node_ports_changed(struct balancers *u, const struct json *old, const struct json *new)
{
    if (str_eq(port_list_reserved(old), port_list_reserved(new)) &&
        json_equal(json_path(old, "spec.ports"), json_path(new, "spec.ports")))
        return;
    emit_taken(old, LB_WANTS_PORT, LB_WANTS_PORT, wake, u);
    emit_taken(new, LB_WANTS_PORT, LB_WANTS_PORT, wake, u);
}

struct search {
    const struct object *own, *other;
    bool keeping;
};

/* After a change of leader two can have one port. It stays with the one that was written first. */
static bool find_other(void *ctx, struct object *o)
{
    struct search *s = ctx;
    if (o != s->own && (!s->keeping || o->resource_version < s->own->resource_version))
        s->other = o;
    return !s->other;
}

static const struct object *other_user(const struct balancer_job *j, const char *prefix,
                                       const char *name, bool keeping)
{
    struct search s = {.own = j->object, .keeping = keeping};
    char token[LB_TOKEN_BYTES];
    cache_index_each(j->u->services, LB_INDEX, balancer_token(prefix, str_of(name), token),
                     find_other, &s);
    return s.other;
}

/* Returns why the Service cannot have the port, or NULL. */
static const char *reserve(struct balancer_job *j, struct json_index *promises, const char *name,
                           bool keeping)
{
    const struct object *other;
    char token[LB_TOKEN_BYTES];
    for (size_t i = 0; i < sizeof system_ports / sizeof system_ports[0]; i++)
        if (cstr_eq(name, system_ports[i].name))
            return arena_printf(j->a, "is reserved for %s", system_ports[i].user);
    if (!keeping && (other = other_user(j, LB_HAS_NODEPORT, name, false)))
        return arena_printf(j->a, "is a node port of Service %s/%s", other->namespace, other->name);
    if ((other = other_user(j, LB_HAS_PORT, name, keeping)))
        return arena_printf(j->a, "is in use by Service %s/%s", other->namespace, other->name);
    balancer_token(LB_HAS_PORT, str_of(name), token);
    if (!keeping && !balancer_await(j, token))
        json_index_set(promises, j->a, str_of(token), json_new_bool(j->a, true));
    return NULL;
}

struct str node_ports_reserve(struct balancer_job *j, struct buf *problems)
{
    const struct json *ports = json_path(j->service, "spec.ports");
    struct buf list CLEANUP_BUF = {0};
    char name[PORT_NAME_BYTES];
    unsigned refused = 0;
    if (json_count(ports) > PORTS_MAX) {
        buf_printf(problems, "The nodes open at most %d ports for a Service. ", PORTS_MAX);
        return STR("");
    }
    buf_init(&list, LIMIT_BODY_BYTES);
    CLEANUP_JSON_INDEX struct json_index promises = json_index_of(j->promises);
    struct map kept = {0};
    j->a->failed |= port_list_index(port_list_reserved(j->service), &kept) < 0;
    for (const struct json *p = json_first(ports); p; p = p->next) {
        port_name_of(p, name);
        const char *why = reserve(j, &promises, name, map_has(&kept, str_of(name)));
        if (!why)
            port_list_add(&list, str_of(name));
        else if (++refused <= EXPLAINED_MAX)
            buf_printf(problems, "Port %s %s. ", name, why);
    }
    map_done(&kept, NULL);
    if (refused > EXPLAINED_MAX)
        buf_printf(problems, "%u more ports are unavailable. ", refused - EXPLAINED_MAX);
    j->a->failed |= list.failed;
    return arena_str(j->a, str_of(buf_cstr(&list)));
}
