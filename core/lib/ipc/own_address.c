/* See own_address.h. */
#include "lib/ipc/own_address.h"

#include <string.h>

#include "lib/base/str_buffer.h"

bool own_address_is_wildcard(const struct net_addr *listen)
{
    static const uint8_t any[16] = {0};
    return memcmp(listen->ip, any, listen->family == 6 ? 16 : 4) == 0;
}

bool own_address_is_endpoint(const struct net_addr *listen)
{
    return listen->family == 4 && !net_addr_is_local(listen);
}

const char *own_address_primary(const struct role_env *env, char text[NET_ADDR_TEXT])
{
    static const struct net_addr loopback = {.family = 4, .ip = {127, 0, 0, 1}};
    const struct machine_net *n = &env->start.net;
    return net_addr_format(n->addr_count ? &n->addrs[0] : &loopback, false, text);
}

void own_address_for_peers(const struct role_env *env, char text[NET_ADDR_TEXT])
{
    const struct machine_net *n = &env->start.net;
    struct net_addr at = env->start.peers;
    text[0] = 0;
    if (!at.family)
        return;
    if (own_address_is_wildcard(&at)) {
        if (!n->addr_count)
            return;
        at = n->addrs[0];
        at.port = env->start.peers.port;
    }
    net_addr_format(&at, true, text);
}

const char *own_address_for_members(const struct role_env *env, char text[NET_ADDR_TEXT])
{
    const struct role_start *s = &env->start;
    struct net_addr at = s->listen;
    if (own_address_is_wildcard(&at) && s->peers.family && !own_address_is_wildcard(&s->peers))
        at = s->peers;
    else if (own_address_is_wildcard(&at) && s->net.addr_count)
        at = s->net.addrs[0];
    at.port = s->listen.port;
    return net_addr_format(&at, true, text);
}

struct own_api own_address_of_api(const struct role_env *env, const char *primary)
{
    const struct net_addr *listen = &env->start.listen;
    struct own_api own;
    char text[NET_ADDR_TEXT];
    STR_MUST_COPY(own.address, sizeof own.address, str_of(primary));
    STR_MUST_COPY(own.endpoint, sizeof own.endpoint, str_of(env->start.endpoint));
    if (own_address_is_wildcard(listen))
        return own;
    net_addr_format(listen, true, text);
    if (own_address_is_endpoint(listen))
        net_addr_format(listen, false, own.address);
    if (!own.endpoint[0])
        STR_MUST_COPY(own.endpoint, sizeof own.endpoint, str_of(text));
    return own;
}
