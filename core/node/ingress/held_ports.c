/* The proxy's side of node/service_proxy/port_holders.h, by which `node` decides who has a port. */
#include "kube/machine_api/node_balancer.h"
#include "lib/ipc/role_exit.h"
#include "node/ingress/ingress_int.h"

static const char *name_of(const struct listener *l, char ret_name[PORT_NAME_BYTES])
{
    return port_name(l->udp ? "UDP" : "TCP", l->bound_port, ret_name);
}

void held_ports_done(struct ingress *g)
{
    map_done(&g->held.by_port, NULL);
    arena_done(&g->held.arena);
}

int held_ports_set(struct ingress *g, struct str text)
{
    struct json *all = NULL;
    held_ports_done(g);
    map_init(&g->held.by_port);
    arena_init(&g->held.arena, LIMIT_RECONCILE_ARENA);
    const struct str copy = arena_str(&g->held.arena, text);
    int rc = copy.p ? json_parse(&g->held.arena, copy, NULL, &all, NULL) : -E_NOMEM;
    for (struct json *e = json_first(all); e && rc == 0; e = e->next)
        rc = map_set(&g->held.by_port, json_path_str(e, "port"), e, NULL);
    if (g->complete)
        loop_defer(g->loop, &g->settle);
    return rc;
}

const struct json *held_ports_find(const struct listener *l)
{
    char name[PORT_NAME_BYTES];
    return map_get(&l->ingress->held.by_port, str_of(name_of(l, name)));
}

void held_ports_tell(struct ingress *g)
{
    CLEANUP_BUF struct buf text = {.max_bytes = FEED_TEXT_BYTES};
    CLEANUP_ARENA struct arena a;
    char name[PORT_NAME_BYTES];
    const struct listener *l;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    if (!g->link || !g->complete || g->asking || g->stopping)
        return;
    struct json *all = json_new(&a, JSON_ARRAY);
    LIST_EACH (l, &g->listeners, link) {
        struct json *entry = json_append(&a, all, json_new(&a, JSON_OBJECT));
        struct str owner = str_of(l->owner_order), created = STR("");
        str_split(&owner, ' ', &created);
        json_set_cstr(&a, entry, "port", name_of(l, name));
        json_set_str(&a, entry, "owner", owner);
        json_set_str(&a, entry, "created", created);
        json_set_bool(&a, entry, "listens", l->listen_sockets[0].fd.fd >= 0);
    }
    json_write(&text, all);
    if (str_hash(buf_str(&text)) == g->held.told_hash)
        return;
    g->held.told_hash = str_hash(buf_str(&text));
    if (a.failed || text.failed ||
        feed_text_send(g->link, FEED_PORTS, STR(""), buf_str(&text)) == -E_NOMEM)
        role_exit_fail(g->env, "out of memory for the list of its ports");
}
