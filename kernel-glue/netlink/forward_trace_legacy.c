/* Legacy iptables, and the xtables matches that iptables-nft uses too. See forward_trace.h. */
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <linux/netfilter/xt_conntrack.h>
#include <linux/netfilter_ipv4/ip_tables.h>
#include <linux/netfilter_ipv6/ip6_tables.h>

#include "kernel-glue/netlink/forward_trace.h"
#include "lib/base/mem.h"
#include "lib/port/file.h"

uint32_t forward_trace_state(const struct trace_packet *p)
{
    return XT_CONNTRACK_STATE_BIT(p->reply ? IP_CT_ESTABLISHED : IP_CT_NEW);
}

bool forward_trace_match(const struct trace_packet *p, const char *name, struct str data)
{
    struct xt_conntrack_mtinfo2 conntrack; /* revision 3 begins the same */
    uint32_t states;
    if (cstr_eq(name, "state") && data.n >= sizeof states) {
        memcpy(&states, data.p, sizeof states);
        return states & forward_trace_state(p);
    }
    if (!cstr_eq(name, "conntrack") || data.n < sizeof conntrack)
        return cstr_eq(name, "comment");
    memcpy(&conntrack, data.p, sizeof conntrack);
    return conntrack.match_flags ==
               (conntrack.match_flags & (XT_CONNTRACK_STATE | XT_CONNTRACK_STATE_ALIAS)) &&
           !(conntrack.state_mask & forward_trace_state(p)) ==
               !!(conntrack.invert_flags & XT_CONNTRACK_STATE);
}

bool forward_trace_has_legacy(uint8_t family)
{
    char names[256];
    size_t n;
    return file_read(FILE_HERE,
                     family == 6 ? "/proc/net/ip6_tables_names" : "/proc/net/ip_tables_names",
                     names, sizeof names, &n, NULL) == 0 &&
           strstr(names, "filter\n");
}

struct entry { /* what both families have */
    bool matches, is_goto;
    size_t matches_at, target_at, size;
};

static bool masked_equal(const void *a, const void *b, const void *mask, size_t n)
{
    for (size_t i = 0; i < n; i++)
        if ((((const uint8_t *)a)[i] ^ ((const uint8_t *)b)[i]) & ((const uint8_t *)mask)[i])
            return false;
    return true;
}

/* The inversion flags of both families have the same values. */
#define HEADER_MATCHES(h, p)                                              \
    (masked_equal((p)->from.ip, &(h).src, &(h).smsk, sizeof(h).src) ==    \
         !((h).invflags & IPT_INV_SRCIP) &&                               \
     masked_equal((p)->to.ip, &(h).dst, &(h).dmsk, sizeof(h).dst) ==      \
         !((h).invflags & IPT_INV_DSTIP) &&                               \
     masked_equal((p)->in, (h).iniface, (h).iniface_mask, IFNAMSIZ) ==    \
         !((h).invflags & IPT_INV_VIA_IN) &&                              \
     masked_equal((p)->out, (h).outiface, (h).outiface_mask, IFNAMSIZ) == \
         !((h).invflags & IPT_INV_VIA_OUT) &&                             \
     (!(h).proto || ((h).proto == IPPROTO_TCP) == !((h).invflags & IPT_INV_PROTO)))

static bool read_entry(const struct trace_packet *p, struct str rest, struct entry *e)
{
    struct ipt_entry four;
    struct ip6t_entry six;
    if (p->from.family == 6 && rest.n >= sizeof six) {
        memcpy(&six, rest.p, sizeof six);
        *e = (struct entry){HEADER_MATCHES(six.ipv6, p), six.ipv6.flags & IP6T_F_GOTO, sizeof six,
                            six.target_offset, six.next_offset};
    } else if (p->from.family == 4 && rest.n >= sizeof four) {
        memcpy(&four, rest.p, sizeof four);
        *e = (struct entry){HEADER_MATCHES(four.ip, p) && !(four.ip.flags & IPT_F_FRAG),
                            four.ip.flags & IPT_F_GOTO, sizeof four, four.target_offset,
                            four.next_offset};
    } else {
        return false;
    }
    if (e->size > rest.n || e->target_at + sizeof(struct xt_entry_target) > e->size)
        return false;
    struct xt_entry_match m;
    for (size_t at = e->matches_at; e->matches && at < e->target_at; at += m.u.match_size) {
        memcpy(&m, rest.p + at, sizeof m);
        if (m.u.match_size < sizeof m || at + m.u.match_size > e->target_at)
            return false;
        e->matches = forward_trace_match(
            p, m.u.user.name, str_make(rest.p + at + sizeof m, m.u.match_size - sizeof m));
    }
    return true;
}

static bool drops(const struct trace_packet *p, const struct ipt_getinfo *info, const char *table)
{
    size_t at = info->hook_entry[NF_INET_FORWARD], returns[TRACE_JUMPS], depth = 0;
    struct entry e;
    for (int steps = 0; steps < TRACE_STEPS && at < info->size; steps++) {
        struct xt_standard_target t = {0};
        if (!read_entry(p, str_make(table + at, info->size - at), &e))
            break;
        memcpy(&t, table + at + e.target_at,
               e.size - e.target_at < sizeof t ? e.size - e.target_at : sizeof t);
        at += e.size;
        if (e.matches && cstr_eq(t.target.u.user.name, "REJECT"))
            return true;
        if (!e.matches || t.target.u.user.name[0])
            continue;
        if (t.verdict == XT_RETURN) {
            at = depth ? returns[--depth] : info->underflow[NF_INET_FORWARD];
        } else if (t.verdict < 0 || depth == TRACE_JUMPS) {
            return t.verdict == -NF_DROP - 1;
        } else {
            if (!e.is_goto && (size_t)t.verdict != at)
                returns[depth++] = at;
            at = (size_t)t.verdict;
        }
    }
    return false;
}

/* The requests of both families have the same numbers and layouts. */
int forward_trace_legacy(const struct trace_packet *p, bool *ret_dropped, struct err *err)
{
    const bool six = p->from.family == 6;
    const int level = six ? IPPROTO_IPV6 : IPPROTO_IP;
    struct ipt_getinfo info = {.name = "filter"};
    CLEANUP_FREE struct ipt_get_entries *table = NULL;
    socklen_t size = sizeof info;
    const int fd = socket(six ? AF_INET6 : AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    int rc = fd < 0 ? -1 : getsockopt(fd, level, IPT_SO_GET_INFO, &info, &size);
    size = (socklen_t)(sizeof *table + info.size);
    if (rc == 0 && (table = mem_zalloc(size))) {
        memcpy(table->name, info.name, sizeof table->name);
        table->size = info.size;
        rc = getsockopt(fd, level, IPT_SO_GET_ENTRIES, table, &size);
    }
    rc = rc < 0 || !table ? err_set_errno(err, "legacy iptables") : 0;
    if (fd >= 0)
        close(fd);
    if (rc == 0 && table)
        *ret_dropped = drops(p, &info, (const char *)table->entrytable);
    return rc;
}
