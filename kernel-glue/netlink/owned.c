/* See owned.h. */
#include "kernel-glue/netlink/owned.h"

#include <errno.h>
#include <linux/fib_rules.h>
#include <linux/rtnetlink.h>
#include <string.h>
#include <sys/socket.h>

#include "kernel-glue/netlink/netlink.h"

enum { REQUEST_BYTES = 1024, PROTOCOL = OWNED_PROTOCOL, METRIC = OWNED_METRIC, LEARNED_METRIC = OWNED_LEARNED_METRIC };
enum { ACK = NLM_F_REQUEST | NLM_F_ACK };
enum { PIN_TABLE = 7108, PIN_RULE_PRIORITY = 91 };

static size_t bytes_of(uint8_t family)
{
    return family == 6 ? 16 : 4;
}

static unsigned char domain_of(uint8_t family)
{
    return family == 6 ? AF_INET6 : AF_INET;
}

static int set_route(int fd, int index, struct route_ip to, struct route_ip gateway, bool on_link, uint32_t metric,
                     uint32_t table, struct err *err)
{
    struct buf out;
    struct rtmsg info = {.rtm_family = domain_of(to.family),
                         .rtm_dst_len = to.prefix,
                         .rtm_protocol = PROTOCOL,
                         .rtm_scope = RT_SCOPE_UNIVERSE,
                         .rtm_flags = on_link ? RTNH_F_ONLINK : 0,
                         .rtm_type = RTN_UNICAST};
    buf_init(&out, REQUEST_BYTES);
    size_t at = netlink_begin(&out, RTM_NEWROUTE, ACK | NLM_F_CREATE | NLM_F_REPLACE, 1, &info, sizeof info);
    netlink_put(&out, RTA_DST, to.ip, bytes_of(to.family));
    if (gateway.family)
        netlink_put(&out, RTA_GATEWAY, gateway.ip, bytes_of(to.family));
    netlink_put_u32(&out, RTA_OIF, (uint32_t)index);
    netlink_put_u32(&out, RTA_PRIORITY, metric);
    netlink_put_u32(&out, RTA_TABLE, table);
    int rc = netlink_finish(fd, &out, at, err);
    return rc < 0 ? err_wrap(err, rc, "route to pods") : 0;
}

int owned_route_set(int fd, int index, struct route_ip to, struct route_ip gateway, bool on_link, struct err *err)
{
    return set_route(fd, index, to, gateway, on_link, METRIC, RT_TABLE_MAIN, err);
}

static int delete_route(int fd, struct route_ip to, uint32_t metric, uint32_t table, struct err *err)
{
    struct buf out;
    struct rtmsg info = {.rtm_family = domain_of(to.family),
                         .rtm_dst_len = to.prefix,
                         .rtm_protocol = PROTOCOL,
                         .rtm_scope = RT_SCOPE_NOWHERE};
    buf_init(&out, REQUEST_BYTES);
    size_t at = netlink_begin(&out, RTM_DELROUTE, ACK, 1, &info, sizeof info);
    netlink_put(&out, RTA_DST, to.ip, bytes_of(to.family));
    netlink_put_u32(&out, RTA_PRIORITY, metric);
    netlink_put_u32(&out, RTA_TABLE, table);
    int rc = netlink_finish(fd, &out, at, err);
    return rc < 0 && errno != ESRCH ? err_wrap(err, rc, "old route to pods") : 0;
}

int owned_route_delete(int fd, struct route_ip to, struct err *err)
{
    return delete_route(fd, to, METRIC, RT_TABLE_MAIN, err);
}

int owned_learned_delete(int fd, struct route_ip to, struct err *err)
{
    return delete_route(fd, to, LEARNED_METRIC, RT_TABLE_MAIN, err);
}

/* ---- what there is ---- */

struct each {
    int (*fn)(void *ctx, const struct owned_route *r);
    void *ctx;
    uint8_t domain;
    uint32_t table;
};

static void take_bytes(uint8_t to[16], struct str value)
{
    memcpy(to, value.p, value.n < 16 ? value.n : 16);
}

static int take_route(void *ctx, uint16_t type, struct str payload)
{
    const struct each *e = ctx;
    struct owned_route r = {.prefix = 0};
    struct rtmsg info;
    struct str attributes, value;
    if (type != RTM_NEWROUTE || payload.n < sizeof info)
        return 0;
    memcpy(&info, payload.p, sizeof info);
    if (info.rtm_protocol != PROTOCOL || info.rtm_family != e->domain ||
        !str_eq(netlink_attribute(payload, sizeof info, RTA_TABLE), str_make(&e->table, sizeof e->table)))
        return 0;
    r.prefix = info.rtm_dst_len;
    attributes = str_make(payload.p + sizeof info, payload.n - sizeof info);
    while (netlink_next_attribute(&attributes, &type, &value)) {
        if (type == RTA_DST)
            take_bytes(r.ip, value);
        else if (type == RTA_GATEWAY)
            take_bytes(r.gateway, value);
        else if (type == RTA_PRIORITY)
            r.learned = str_eq(value, str_make(&(uint32_t){LEARNED_METRIC}, sizeof(uint32_t)));
        else if (type == RTA_OIF && value.n == sizeof r.index)
            memcpy(&r.index, value.p, sizeof r.index);
    }
    return e->fn(e->ctx, &r);
}

static int each_route(int fd, struct each e, struct err *err)
{
    struct buf out;
    struct rtmsg info = {.rtm_family = e.domain};
    buf_init(&out, REQUEST_BYTES);
    size_t at = netlink_begin(&out, RTM_GETROUTE, NLM_F_REQUEST | NLM_F_DUMP, 1, &info, sizeof info);
    netlink_end(&out, at);
    int rc = netlink_dump(fd, &out, take_route, &e, err);
    buf_done(&out);
    return rc < 0 ? err_wrap(err, rc, "routes to pods") : 0;
}

int owned_route_each(int fd, uint8_t family, int (*fn)(void *ctx, const struct owned_route *r), void *ctx,
                     struct err *err)
{
    return each_route(fd, (struct each){fn, ctx, domain_of(family), RT_TABLE_MAIN}, err);
}

/* ---- pinned routes ---- */

/* Without from.ip, it deletes one. */
static int change_rule(int fd, struct route_ip from, struct err *err)
{
    const struct fib_rule_hdr h = {.family = domain_of(from.family), .src_len = from.prefix, .action = FR_ACT_TO_TBL};
    struct buf out;
    buf_init(&out, REQUEST_BYTES);
    size_t at = netlink_begin(&out, from.ip ? RTM_NEWRULE : RTM_DELRULE, ACK | (from.ip ? NLM_F_CREATE | NLM_F_EXCL : 0),
                              1, &h, sizeof h);
    if (from.ip)
        netlink_put(&out, FRA_SRC, from.ip, bytes_of(from.family));
    netlink_put_u32(&out, FRA_PRIORITY, PIN_RULE_PRIORITY);
    netlink_put_u32(&out, FRA_TABLE, PIN_TABLE);
    return netlink_finish(fd, &out, at, err);
}

int owned_pin_set(int fd, int index, struct route_ip from, struct route_ip to, struct route_ip gateway, struct err *err)
{
    const int rc = change_rule(fd, from, err);
    if (rc < 0 && errno != EEXIST)
        return err_wrap(err, rc, "routing rule for table %d", PIN_TABLE);
    return set_route(fd, index, to, gateway, false, METRIC, PIN_TABLE, err);
}

int owned_pin_delete(int fd, struct route_ip to, struct err *err)
{
    return delete_route(fd, to, METRIC, PIN_TABLE, err);
}

int owned_pin_each(int fd, uint8_t family, int (*fn)(void *ctx, const struct owned_route *r), void *ctx, struct err *err)
{
    return each_route(fd, (struct each){fn, ctx, domain_of(family), PIN_TABLE}, err);
}

int owned_pin_rules_delete(int fd, uint8_t family, struct err *err)
{
    struct err why = {0};
    int rc = 0;
    while (rc == 0)
        rc = change_rule(fd, (struct route_ip){.family = family}, &why);
    if (rc != -E_NOMEM && (errno == ENOENT || errno == EAFNOSUPPORT || errno == EOPNOTSUPP))
        return 0;
    return err_set(err, -rc, "routing rule for table %d: %s", PIN_TABLE, why.text);
}

/* ---- where an address is ---- */

struct way {
    int index;
    bool gateway, unicast;
    uint8_t via[16];
};

static int take_way(void *ctx, uint16_t type, struct str payload)
{
    struct way *w = ctx;
    struct rtmsg info;
    struct str attributes, value;
    if (type != RTM_NEWROUTE || payload.n < sizeof info)
        return -E_EOF;
    memcpy(&info, payload.p, sizeof info);
    w->unicast = info.rtm_type == RTN_UNICAST;
    attributes = str_make(payload.p + sizeof info, payload.n - sizeof info);
    while (netlink_next_attribute(&attributes, &type, &value)) {
        if (type == RTA_GATEWAY)
            take_bytes(w->via, value);
        if (type == RTA_GATEWAY || type == RTA_VIA)
            w->gateway = true;
        else if (type == RTA_OIF && value.n == sizeof w->index)
            memcpy(&w->index, value.p, sizeof w->index);
    }
    return -E_EOF; /* the one answer is there */
}

static int find_way(int fd, const uint8_t *from, struct route_ip ip, struct way *ret_way, struct err *err)
{
    struct buf out;
    struct way w = {.index = 0};
    struct rtmsg info = {.rtm_family = domain_of(ip.family), .rtm_dst_len = (uint8_t)(8 * bytes_of(ip.family))};
    struct err ignored = {0};
    info.rtm_src_len = from ? info.rtm_dst_len : 0;
    buf_init(&out, REQUEST_BYTES);
    size_t at = netlink_begin(&out, RTM_GETROUTE, NLM_F_REQUEST, 1, &info, sizeof info);
    netlink_put(&out, RTA_DST, ip.ip, bytes_of(ip.family));
    if (from)
        netlink_put(&out, RTA_SRC, from, bytes_of(ip.family));
    netlink_end(&out, at);
    int rc = netlink_dump(fd, &out, take_way, &w, &ignored);
    buf_done(&out);
    if (w.unicast && w.index) {
        *ret_way = w;
        return 0;
    }
    if (rc < 0 && rc != -E_EOF && errno != ENETUNREACH && errno != EHOSTUNREACH)
        return err_wrap(err, rc, "%s", ignored.text);
    return err_set(err, E_NOT_FOUND, "this node has no route to the address, or it is its own");
}

int owned_way(int fd, struct route_ip ip, int *ret_index, bool *ret_direct, struct err *err)
{
    return owned_way_from(fd, NULL, ip, ret_index, ret_direct, err);
}

int owned_way_from(int fd, const uint8_t *from, struct route_ip ip, int *ret_index, bool *ret_direct, struct err *err)
{
    struct way w = {.index = 0};
    const int rc = find_way(fd, from, ip, &w, err);
    if (rc == 0) {
        *ret_direct = !w.gateway;
        *ret_index = w.index;
    }
    return rc;
}

int owned_learned_set(int fd, struct route_ip to, struct route_ip next_hop, struct err *err)
{
    struct way w = {.index = 0};
    const int rc = find_way(fd, NULL, next_hop, &w, err);
    if (w.gateway)
        next_hop.ip = w.via;
    return rc < 0 ? rc : set_route(fd, w.index, to, next_hop, w.gateway && to.family == 4, LEARNED_METRIC, RT_TABLE_MAIN, err);
}
