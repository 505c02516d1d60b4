/* See silent_nodes.h. */
#include "kube/machine_api/silent_nodes.h"

static struct str key_of(const struct net_addr *addr)
{
    return str_make(addr->ip, addr->family == 6 ? 16 : 4);
}

int silent_nodes_add(struct silent_nodes *s, const struct json *node)
{
    struct net_addr addr;
    bool has_family[2] = {false, false};
    int rc = map_set(&s->names, json_path_str(node, "metadata.name"), s, NULL);
    for (const struct json *j = json_first(json_path(node, "status.addresses")); j; j = j->next) {
        if (rc < 0 || !str_is(json_path_str(j, "type"), "InternalIP") ||
            net_addr_parse(json_path_str(j, "address"), false, &addr) < 0 ||
            has_family[addr.family == 6])
            continue;
        has_family[addr.family == 6] = true;
        rc = map_set(&s->addresses, key_of(&addr), s, NULL);
    }
    return rc;
}

void silent_nodes_clear(struct silent_nodes *s)
{
    map_done(&s->names, NULL);
    map_done(&s->addresses, NULL);
    *s = (struct silent_nodes){0};
}

bool silent_nodes_have_endpoint(const struct silent_nodes *s, const struct json *endpoint,
                                const struct net_addr *addr)
{
    if (!s || !s->names.count)
        return false;
    const struct str node = json_path_str(endpoint, "nodeName");
    return node.n ? map_has(&s->names, node) : map_has(&s->addresses, key_of(addr));
}
