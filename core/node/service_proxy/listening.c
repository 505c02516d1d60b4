/* See listening.h. A socket is in the set under its port's name, and under that with its address.
 */
#include "node/service_proxy/listening.h"

#include "kube/machine_api/node_balancer.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/ipc/start_msg.h"

enum { KEY_BYTES = PORT_NAME_BYTES + NET_ADDR_TEXT };

struct str listening_port_name(enum rules_protocol protocol, uint16_t number, char *ret_name)
{
    if (protocol == RULES_SCTP)
        return str_of(port_name("SCTP", number, ret_name));
    return str_of(port_name(protocol == RULES_UDP ? "UDP" : "TCP", number, ret_name));
}

const struct net_addr *listening_addrs(const struct listening *l, size_t *ret_count)
{
    *ret_count = buf_len(&l->addrs) / sizeof(struct net_addr);
    return (const struct net_addr *)l->addrs.data;
}

static bool has_address(const struct buf *addrs, const struct net_addr *addr)
{
    const struct net_addr *known = (const void *)addrs->data;
    for (size_t i = 0; i < buf_len(addrs) / sizeof *addr; i++)
        if (net_addr_same_ip(&known[i], addr))
            return true;
    return false;
}

bool listening_is_own(const struct listening *l, const struct net_addr *addr)
{
    return has_address(&l->addrs, addr);
}

static void add_address(struct buf *addrs, const struct net_addr *addr)
{
    if (!has_address(addrs, addr))
        buf_append(addrs, addr, sizeof *addr);
}

bool listening_set_node(struct listening *l, const struct json *node)
{
    CLEANUP_BUF struct buf addrs = {.max_bytes = LIMIT_BODY_BYTES};
    for (const struct json *e = json_first(json_path(node, "status.addresses")); e; e = e->next) {
        struct net_addr addr;
        if (net_addr_parse(json_path_str(e, "address"), false, &addr) == 0)
            add_address(&addrs, &addr);
    }
    const struct machine_net *machine = l->o->machine;
    for (size_t i = machine ? machine->secondary_count : 0; i; i--)
        add_address(&addrs, &machine->addrs[machine->addr_count - i]);
    if (str_eq(buf_str(&addrs), buf_str(&l->addrs)))
        return false;
    const struct buf former = l->addrs;
    l->addrs = addrs;
    addrs = former;
    l->scanned = false;
    return true;
}

/* at NULL: the wildcard. */
static struct str key_of(struct str port, const struct net_addr *at, char ret_key[KEY_BYTES])
{
    char text[NET_ADDR_TEXT];
    STR_MUST_FORMAT(ret_key, KEY_BYTES, STR_FMT "@%s", STR_ARG(port),
                    at ? net_addr_format(at, false, text) : "");
    return str_of(ret_key);
}

static void note_socket(void *ctx, enum rules_protocol protocol, const struct net_addr *at)
{
    struct listening *l = ctx;
    char name[PORT_NAME_BYTES], key[KEY_BYTES];
    const struct str port = listening_port_name(protocol, at->port, name);
    const bool wildcard = net_addr_same_ip(at, &(struct net_addr){.family = at->family});
    if (wildcard || listening_is_own(l, at))
        l->failed |= map_set(&l->sockets, port, NULL, NULL) < 0 ||
                     map_set(&l->sockets, key_of(port, wildcard ? NULL : at, key), NULL, NULL) < 0;
}

void listening_scan(struct listening *l)
{
    const int64_t now_ms = loop_now_ms(l->o->client->loop);
    const bool failed_before = l->failed;
    struct err err = {0};
    if (!l->o->listeners || (l->scanned && l->scanned_ms == now_ms))
        return;
    map_done(&l->sockets, NULL);
    map_init(&l->sockets);
    l->failed = false;
    l->scanned = true;
    l->scanned_ms = now_ms;
    const int rc = l->o->listeners(note_socket, l, &err);
    l->failed |= rc < 0;
    if (l->failed && !failed_before)
        log_err("no further LoadBalancer Service is served at this node's address, since its "
                "listening sockets are unknown: %s",
                rc < 0 ? err.text : err_text(-E_NOMEM));
}

bool listening_has(const struct listening *l, struct str port, const struct net_addr *at)
{
    char key[KEY_BYTES];
    if (!at->family)
        return map_has(&l->sockets, port);
    return map_has(&l->sockets, key_of(port, NULL, key)) ||
           map_has(&l->sockets, key_of(port, at, key));
}

void listening_done(struct listening *l)
{
    map_done(&l->sockets, NULL);
    buf_done(&l->addrs);
}
