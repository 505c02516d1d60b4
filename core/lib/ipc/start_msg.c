/* See start_msg.h. An address is family, port (2, little endian), scope (4), 4 or 16 bytes. */
#include "lib/ipc/start_msg.h"

enum { FLAG_APPLIANCE = 1, FLAG_ROOT = 2, FLAG_NODE = 4, FLAG_CONTROL = 8, FLAG_CLUSTER_KNOWN = 16, FLAG_WEB_CONSOLE = 32 };

void start_msg_put_addr(struct imsg_out *m, uint8_t tag, const struct net_addr *a)
{
    unsigned char b[23] = {a->family, (unsigned char)a->port, (unsigned char)(a->port >> 8)};
    size_t n = a->family == 6 ? 16 : 4;
    for (int i = 0; i < 4; i++)
        b[3 + i] = (unsigned char)(a->scope >> (8 * i));
    memcpy(b + 7, a->ip, n);
    imsg_put(m, tag, str_make(b, 7 + n));
}

bool start_msg_get_addr(struct str s, struct net_addr *ret_addr)
{
    const unsigned char *b = (const unsigned char *)s.p;
    if (s.n < 7 || !((b[0] == 6 && s.n == 23) || ((b[0] == 4 || b[0] == 0) && s.n == 11)))
        return false;
    *ret_addr = (struct net_addr){.family = b[0], .port = (uint16_t)(b[1] | b[2] << 8)};
    for (int i = 0; i < 4; i++)
        ret_addr->scope |= (uint32_t)b[3 + i] << (8 * i);
    memcpy(ret_addr->ip, b + 7, s.n - 7);
    return true;
}

static bool same_addrs(const struct net_addr *a, const struct net_addr *b, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (!net_addr_same_ip(&a[i], &b[i]) || a[i].port != b[i].port || a[i].scope != b[i].scope)
            return false;
    return true;
}

bool machine_net_equal(const struct machine_net *a, const struct machine_net *b)
{
    return a->addr_count == b->addr_count && same_addrs(a->addrs, b->addrs, a->addr_count) &&
           a->secondary_count == b->secondary_count &&
           a->resolver_count == b->resolver_count && same_addrs(a->resolvers, b->resolvers, a->resolver_count) &&
           cstr_eq(a->search, b->search);
}

void machine_net_put(struct imsg_out *m, const struct machine_net *n)
{
    for (size_t i = 0; i < n->addr_count; i++)
        start_msg_put_addr(m, TAG_ADDR, &n->addrs[i]);
    for (size_t i = 0; i < n->resolver_count; i++)
        start_msg_put_addr(m, TAG_RESOLVER, &n->resolvers[i]);
    imsg_put_u64(m, TAG_SECONDARY_ADDRS, n->secondary_count);
    imsg_put_cstr(m, TAG_SEARCH, n->search);
    imsg_put_cstr(m, TAG_HOST_NAME, n->host_name);
}

int machine_net_get(const struct imsg_in *m, struct machine_net *ret_net)
{
    struct machine_net n = {0};
    struct imsg_cursor at = {0};
    uint8_t tag;
    struct str bytes;
    while (imsg_next(m, &at, &tag, &bytes)) {
        bool ok = true;
        if (tag == TAG_ADDR)
            ok = n.addr_count < MACHINE_MAX_ADDRS && start_msg_get_addr(bytes, &n.addrs[n.addr_count++]);
        else if (tag == TAG_RESOLVER)
            ok = n.resolver_count < MACHINE_MAX_RESOLVERS &&
                 start_msg_get_addr(bytes, &n.resolvers[n.resolver_count++]);
        else if (tag == TAG_SEARCH)
            ok = str_copy(n.search, sizeof n.search, bytes);
        else if (tag == TAG_HOST_NAME)
            ok = str_copy(n.host_name, sizeof n.host_name, bytes);
        if (!ok)
            return -E_SYNTAX;
    }
    uint64_t secondary = 0;
    if (imsg_get_u64(m, TAG_SECONDARY_ADDRS, &secondary) && secondary && secondary >= n.addr_count)
        return -E_SYNTAX;
    n.secondary_count = secondary;
    *ret_net = n;
    return 0;
}

void config_network_put(struct imsg_out *m, const struct config_network *n)
{
    if (n->mdns_off)
        imsg_put(m, TAG_MDNS_OFF, STR(""));
    if (n->dns_off)
        imsg_put(m, TAG_DNS_OFF, STR(""));
    if (n->virtual_addr.family)
        start_msg_put_addr(m, TAG_VIRTUAL, &n->virtual_addr);
}

int config_network_get(const struct imsg_in *m, struct config_network *ret_network)
{
    struct str bytes;
    struct config_network n = {.mdns_off = imsg_get(m, TAG_MDNS_OFF, &bytes),
                               .dns_off = imsg_get(m, TAG_DNS_OFF, &bytes)};
    if (imsg_get(m, TAG_VIRTUAL, &bytes) && !start_msg_get_addr(bytes, &n.virtual_addr))
        return -E_SYNTAX;
    *ret_network = n;
    return 0;
}

void start_join_put(struct imsg_out *m, const struct start_join *j)
{
    imsg_put_u64(m, TAG_JOIN_ROLE, j->role);
    imsg_put_cstr(m, TAG_JOIN_ENDPOINTS, j->endpoints);
    imsg_put_cstr(m, TAG_JOIN_CA_HASH, j->ca_hash);
}

void start_cluster_put(struct imsg_out *m, const struct cluster_net *c)
{
    char packed[CLUSTER_NET_PACKED_BYTES];
    if (c->pods.addr.family)
        imsg_put(m, TAG_CLUSTER, cluster_net_pack(c, packed));
}

bool start_cluster_get(const struct imsg_in *m, struct cluster_net *ret_cluster)
{
    struct str packed;
    if (imsg_get(m, TAG_CLUSTER, &packed))
        return cluster_net_unpack(packed, ret_cluster);
    *ret_cluster = cluster_net_default;
    return true;
}

void start_msg_put(struct imsg_out *m, const struct role_start *s)
{
    imsg_put_cstr(m, TAG_NODE_NAME, s->node_name);
    imsg_put_cstr(m, TAG_DATA_DIR, s->data_dir);
    imsg_put_cstr(m, TAG_ENDPOINT, s->endpoint);
    start_msg_put_addr(m, TAG_LISTEN, &s->listen);
    start_msg_put_addr(m, TAG_PEERS, &s->peers);
    start_msg_put_addr(m, TAG_API, &s->api);
    imsg_put_u64(m, TAG_FLAGS,
                 (s->appliance ? FLAG_APPLIANCE : 0u) | (s->root ? FLAG_ROOT : 0u) |
                     (s->with_node ? FLAG_NODE : 0u) | (s->with_control ? FLAG_CONTROL : 0u) |
                     (s->web_console ? FLAG_WEB_CONSOLE : 0u) |
                     (s->cluster_known ? FLAG_CLUSTER_KNOWN : 0u));
    imsg_put_u64(m, TAG_RESTARTS, s->restarts);
    imsg_put_cstr(m, TAG_SETTINGS, s->settings);
    imsg_put_u64(m, TAG_QUOTA, s->store_quota_bytes);
    imsg_put_u64(m, TAG_FRONTS, s->fronts);
    imsg_put_u64(m, TAG_STORED_FORMAT, s->stored_format);
    start_join_put(m, &s->join);
    start_cluster_put(m, &s->cluster);
    machine_net_put(m, &s->net);
    config_network_put(m, &s->network);
}

/* A field that is not there is empty: so a message says only what there is to say. */
static bool get_text(const struct imsg_in *m, uint8_t tag, char *dst, size_t size)
{
    struct str s = STR("");
    (void)imsg_get(m, tag, &s);
    return memchr(s.p, 0, s.n) == NULL && str_copy(dst, size, s);
}

static bool get_addr(const struct imsg_in *m, uint8_t tag, struct net_addr *ret_addr)
{
    struct str s;
    if (imsg_get(m, tag, &s))
        return start_msg_get_addr(s, ret_addr);
    *ret_addr = (struct net_addr){0};
    return true;
}

bool start_join_get(const struct imsg_in *m, struct start_join *j)
{
    uint64_t role = JOIN_NONE;
    (void)imsg_get_u64(m, TAG_JOIN_ROLE, &role);
    if (role > JOIN_CONTROL_PLANE ||
        !get_text(m, TAG_JOIN_ENDPOINTS, j->endpoints, sizeof j->endpoints) ||
        !get_text(m, TAG_JOIN_CA_HASH, j->ca_hash, sizeof j->ca_hash))
        return false;
    j->role = (enum join_role)role;
    return true;
}

int start_msg_get(const struct imsg_in *m, struct role_start *s)
{
    uint64_t flags;
    if (!get_text(m, TAG_NODE_NAME, s->node_name, sizeof s->node_name) || !s->node_name[0] ||
        !get_text(m, TAG_DATA_DIR, s->data_dir, sizeof s->data_dir) ||
        !get_text(m, TAG_ENDPOINT, s->endpoint, sizeof s->endpoint) ||
        !get_text(m, TAG_SETTINGS, s->settings, sizeof s->settings) || !start_join_get(m, &s->join) ||
        !get_addr(m, TAG_LISTEN, &s->listen) || !get_addr(m, TAG_PEERS, &s->peers) ||
        !get_addr(m, TAG_API, &s->api) || !start_cluster_get(m, &s->cluster) ||
        !imsg_get_u64(m, TAG_FLAGS, &flags) || !imsg_get_u64(m, TAG_RESTARTS, &s->restarts))
        return -E_SYNTAX;
    s->store_quota_bytes = 0;
    (void)imsg_get_u64(m, TAG_QUOTA, &s->store_quota_bytes);
    s->stored_format = 0;
    (void)imsg_get_u64(m, TAG_STORED_FORMAT, &s->stored_format);
    s->fronts = 1;
    (void)imsg_get_u64(m, TAG_FRONTS, &s->fronts);
    s->appliance = flags & FLAG_APPLIANCE;
    s->web_console = flags & FLAG_WEB_CONSOLE;
    s->root = flags & FLAG_ROOT;
    s->with_node = flags & FLAG_NODE;
    s->with_control = flags & FLAG_CONTROL;
    s->cluster_known = flags & FLAG_CLUSTER_KNOWN;
    int rc = machine_net_get(m, &s->net);
    return rc < 0 ? rc : config_network_get(m, &s->network);
}
