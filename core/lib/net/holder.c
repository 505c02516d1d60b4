/* See holder.h. */
#include "lib/net/holder.h"

#include "lib/base/identities.h"
#include "lib/base/share.h"
#include "lib/base/str_buffer.h"
#include "lib/port/crypto.h"
#include "lib/port/net.h"

#define ADDRESS       "address "
#define NAMESPACE     "namespace "
#define NODE          "node "
#define ADMINISTRATOR "administrator "

enum { HASH_BYTES = sizeof "#0123456789abcdef" };

static struct holder_name join(struct str kind, struct str name)
{
    struct holder_name h = {0};
    size_t n = 0;
    memcpy(h.text, kind.p, kind.n);
    char *to = h.text + kind.n;
    for (; n < name.n && kind.n + n < HOLDER_BYTES - HASH_BYTES; n++)
        to[n] = (char)(name.p[n] >= ' ' && name.p[n] <= '~' ? name.p[n] : '?');
    if (!str_eq(str_make(to, n), name))
        STR_MUST_FORMAT(to + n, HASH_BYTES, "#%016llx", (unsigned long long)str_hash_stable(name));
    return h;
}

/* A host on the Internet can use any address of its /64. In private ranges, a /64 is a LAN or the
 * pods of a node, whose clients must stay apart. */
struct holder_name holder_of_address(const struct net_addr *address)
{
    char text[NET_ADDR_TEXT];
    const bool is_global_ipv6 = address->family == 6 && (address->ip[0] & 0xe0) == 0x20;
    if (!is_global_ipv6)
        return join(STR(ADDRESS), str_of(net_addr_format(address, false, text)));
    struct net_addr network = {.family = 6};
    struct holder_name h = {0};
    memcpy(network.ip, address->ip, sizeof network.ip / 2);
    STR_MUST_FORMAT(h.text, sizeof h.text, ADDRESS "%s/64", net_addr_format(&network, false, text));
    return h;
}

struct holder_name holder_of_endpoint(struct str endpoint)
{
    struct net_addr address;
    if (str_starts(endpoint, STR("[")) && net_addr_parse(endpoint, true, &address) == 0)
        return holder_of_address(&address);
    const ptrdiff_t end = endpoint.n ? str_find_byte(endpoint, ':') : -1;
    return join(STR(ADDRESS), end < 0 ? endpoint : str_make(endpoint.p, (size_t)end));
}

struct holder_name holder_of_namespace(struct str name)
{
    return join(STR(NAMESPACE), name);
}

static bool remove_prefix(struct str *s, struct str prefix)
{
    if (!str_starts(*s, prefix))
        return false;
    *s = str_make(s->p + prefix.n, s->n - prefix.n);
    return true;
}

struct holder_name holder_of_user(const char *name, const char *const *groups, size_t group_count)
{
    struct str rest = str_of(name), ns;
    if (remove_prefix(&rest, STR("system:serviceaccount:")) && str_split(&rest, ':', &ns))
        return holder_of_namespace(ns);
    for (size_t i = 0; i < group_count; i++) {
        if (cstr_eq(groups[i], "system:masters"))
            return join(STR(ADMINISTRATOR), rest);
        if (!identity_is_worker_group(groups[i]))
            continue;
        if (!remove_prefix(&rest, STR(IDENTITY_NODE_PREFIX)))
            remove_prefix(&rest, STR(IDENTITY_DNS_PREFIX));
        return join(STR(NODE), rest);
    }
    return join(STR("user "), rest);
}

struct holder_name holder_of_certificate(const struct cert_info *cert)
{
    const char *groups[CERT_MAX_ORGS] = {0};
    if (identity_is_api_server(cert->common_name))
        return (struct holder_name){HOLDER_CONTROL_PLANE};
    for (size_t i = 0; i < cert->org_count; i++)
        groups[i] = cert->orgs[i];
    return holder_of_user(cert->common_name, groups, cert->org_count);
}

bool holder_is_address(const char *holder)
{
    return str_starts(str_of(holder), STR(ADDRESS));
}

bool holder_is_namespace(const char *holder)
{
    return str_starts(str_of(holder), STR(NAMESPACE));
}

uint64_t holder_reserve(const char *holder, uint64_t capacity, uint64_t held)
{
    const struct str name = str_of(holder);
    if (held >= capacity / (SHARE_FACTOR + 1))
        return 0;
    if (str_starts(name, STR(ADMINISTRATOR)) || str_is(name, HOLDER_CONTROL_PLANE))
        return capacity / 4;
    return str_starts(name, STR(NODE)) ? capacity / 8 : 0;
}

bool holder_allows(const char *holder, uint64_t capacity, uint64_t used, uint64_t held,
                   uint64_t amount)
{
    if (share_allows(capacity, used, held, amount))
        return true;
    const uint64_t reserve = holder_reserve(holder, capacity, held);
    return reserve && used + amount <= capacity + reserve;
}
