/*
 * See resolve.h.
 *
 *   literal, hosts file -> for each candidate name: for each round and resolver: UDP [-> TCP]
 *
 * A record type that has its final response is not queried again for the same name.
 */
#include "lib/net/resolve.h"

#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "lib/net/conn.h"
#include "lib/net/dns.h"
#include "lib/net/octets.h"
#include "lib/port/crypto.h"

enum {
    EARLY_TRY_MS = 2000, /* before the last round, so that a dead resolver delays little */
    MAX_ALIASES = 8,
    DATAGRAMS_PER_TURN = 8,
    MAX_LABEL = 63,
    TCP_BYTES = 2 * 65536,
};
enum { V4, V6, FAMILIES };

static const uint16_t types[FAMILIES] = {DNS_A, DNS_AAAA};

struct family {
    struct buf query;
    bool pending; /* the current resolver has not responded to it yet */
    bool settled;
    struct net_addr addrs[RESOLVE_MAX_ADDRS];
    size_t count;
};

struct resolve {
    struct resolve_options o;
    struct resolve_config config;
    char host[DNS_NAME_TEXT];
    uint16_t port;
    bool started;
    unsigned candidates, aliases, tries;
    char name[DNS_NAME_TEXT];  /* being queried */
    char alias[DNS_NAME_TEXT]; /* where its CNAMEs lead, or "" */
    struct net_addr resolver;
    struct loop_fd udp;
    struct conn *tcp;
    struct buf tcp_input;
    bool truncated;
    struct loop_timer timer;
    struct family families[FAMILIES];
    struct err failure; /* of the last resolver that failed */
    bool responded;     /* some resolver did, for this name */
    bool incomplete;    /* an earlier candidate got no final response */
};

static void disconnect(struct resolve *r)
{
    int fd = r->udp.fd;
    loop_fd_remove(r->o.loop, &r->udp);
    if (fd >= 0)
        r->o.net.ops->close(r->o.net.ctx, fd);
    conn_free(r->tcp);
    r->tcp = NULL;
    buf_done(&r->tcp_input);
    r->truncated = false;
}

void resolve_cancel(struct resolve *r)
{
    if (!r)
        return;
    disconnect(r);
    loop_timer_cancel(r->o.loop, &r->timer);
    for (int i = 0; i < FAMILIES; i++)
        buf_done(&r->families[i].query);
    resolve_config_done(&r->config);
    mem_free(r);
}

static size_t min_size(size_t a, size_t b)
{
    return a < b ? a : b;
}

/* Succeeds if there is any address, else reports r->failure. */
static void finish(struct resolve *r)
{
    struct resolve_options o = r->o;
    struct net_addr all[RESOLVE_MAX_ADDRS];
    const size_t max = min_size(o.max_addrs ? o.max_addrs : RESOLVE_ADDRS, RESOLVE_MAX_ADDRS);
    const size_t limits[FAMILIES] = {max - min_size(r->families[V6].count, max / 2), max};
    size_t n = 0;
    for (int i = 0; i < FAMILIES; i++)
        for (size_t k = 0; k < r->families[i].count && n < limits[i]; k++) {
            all[n] = r->families[i].addrs[k];
            all[n++].port = r->port;
        }
    int rc = n ? 0 : err_set(o.err, r->failure.code, "%s", r->failure.text);
    resolve_cancel(r);
    o.done(o.ctx, rc, all, n);
}

static void add_addr(struct resolve *r, const struct net_addr *a)
{
    struct family *f = &r->families[a->family == 4 ? V4 : V6];
    for (size_t i = 0; i < f->count; i++)
        if (net_addr_same_ip(&f->addrs[i], a))
            return;
    if (f->count < RESOLVE_MAX_ADDRS)
        f->addrs[f->count++] = *a;
}

static bool has_addrs(const struct resolve *r)
{
    return r->families[V4].count || r->families[V6].count;
}

static void resolver_failed(struct resolve *r, int code, const char *what)
{
    char text[NET_ADDR_TEXT];
    err_set(&r->failure, code, "DNS server %s %s", net_addr_format(&r->resolver, true, text), what);
}

/* ---- responses ---- */

/* Takes addresses under any name: the chain that leads to them is the resolver's business. */
static void take_records(struct resolve *r, int family, struct str response)
{
    struct dns_reader in;
    struct dns_entry e;
    char target[DNS_NAME_TEXT];
    if (dns_reader_open(response, &in) < 0)
        return;
    while (in.questions || in.answers) {
        const bool question = in.questions > 0;
        struct net_addr a = {.family = family == V4 ? 4 : 6};
        if (dns_reader_next(&in, &e) <= 0)
            return;
        if (question)
            continue;
        if (e.type == types[family] && e.data.n == (family == V4 ? 4u : 16u)) {
            memcpy(a.ip, e.data.p, e.data.n);
            add_addr(r, &a);
        } else if (e.type == DNS_CNAME && dns_name_read(response, &e.data_at, target) == 0) {
            STR_MUST_COPY(r->alias, sizeof r->alias, str_of(target));
        }
    }
}

static void take_response(struct resolve *r, struct str response)
{
    for (int i = 0; i < FAMILIES; i++) {
        struct family *f = &r->families[i];
        struct dns_summary s;
        if (!f->pending || !dns_answers(response, buf_str(&f->query)))
            continue;
        r->responded = true;
        if (!r->tcp && (octets_get16(response.p + 2) & DNS_TRUNCATED)) {
            r->truncated = true;
            return;
        }
        f->pending = false;
        if (dns_summary(response, &s) < 0)
            resolver_failed(r, E_UNAVAILABLE, "sent a malformed response");
        else if (s.rcode == DNS_REFUSED)
            resolver_failed(r, E_UNAVAILABLE, "refused the query");
        else if (s.rcode != DNS_NOERROR && s.rcode != DNS_NXDOMAIN)
            resolver_failed(r, E_UNAVAILABLE, "reported a failure");
        else
            f->settled = true;
        if (f->settled && s.rcode == DNS_NOERROR)
            take_records(r, i, response);
    }
}

static struct family *first_pending(struct resolve *r)
{
    return r->families[V4].pending   ? &r->families[V4]
           : r->families[V6].pending ? &r->families[V6]
                                     : NULL;
}

static void end_try(struct resolve *r);
static int send_tcp(struct resolve *r);

/* After input: waits on, continues over TCP, or is done with this resolver. */
static void proceed(struct resolve *r, bool over_tcp)
{
    if (!first_pending(r) || (over_tcp && send_tcp(r) < 0))
        end_try(r);
}

/* ---- transports ---- */

static void on_udp(void *ctx, unsigned events)
{
    struct resolve *r = ctx;
    char bytes[LIMIT_DNS_MESSAGE];
    struct net_addr from;
    (void)events;
    for (int i = 0; i < DATAGRAMS_PER_TURN; i++) {
        ssize_t n = r->o.net.ops->recv_from(r->o.net.ctx, r->udp.fd, bytes, sizeof bytes, &from);
        if (n == -E_AGAIN)
            break;
        if (n < 0) {
            resolver_failed(r, E_UNAVAILABLE, "is unreachable");
            end_try(r);
            return;
        }
        if (net_addr_same_ip(&from, &r->resolver) && from.port == r->resolver.port)
            take_response(r, str_make(bytes, (size_t)n));
    }
    proceed(r, r->truncated);
}

static int send_udp(struct resolve *r)
{
    const struct net *net = &r->o.net;
    struct net_addr any = {.family = r->resolver.family};
    int fd, rc = net->ops->udp_open(net->ctx, &any, &fd);
    if (rc == 0 && (rc = loop_fd_add(r->o.loop, &r->udp, fd, POLL_IN)) < 0)
        net->ops->close(net->ctx, fd);
    for (int i = 0; i < FAMILIES && rc == 0; i++) {
        struct str q = buf_str(&r->families[i].query);
        if (r->families[i].pending && net->ops->send_to(net->ctx, fd, q.p, q.n, &r->resolver) < 0)
            rc = -E_UNAVAILABLE;
    }
    if (rc < 0)
        resolver_failed(r, E_UNAVAILABLE, "is unreachable");
    return rc;
}

static void on_tcp_closed(void *ctx, int rc, const char *message)
{
    struct resolve *r = ctx;
    (void)rc, (void)message;
    resolver_failed(r, E_UNAVAILABLE, "sent no valid response over TCP");
    end_try(r);
}

static void on_tcp_data(void *ctx, struct str bytes)
{
    struct resolve *r = ctx;
    const struct family *asked = first_pending(r);
    buf_append_str(&r->tcp_input, bytes);
    struct str in = buf_str(&r->tcp_input);
    if (in.n < 2 || in.n - 2 < octets_get16(in.p))
        return;
    take_response(r, str_make(in.p + 2, octets_get16(in.p)));
    if (asked->pending)
        on_tcp_closed(r, -E_SYNTAX, "");
    else
        proceed(r, true);
}

/* One query per connection, since some servers close it after the first response. */
static int send_tcp(struct resolve *r)
{
    static const struct conn_handlers handlers = {.data = on_tcp_data, .closed = on_tcp_closed};
    const struct conn_options o = {
        .loop = r->o.loop, .net = r->o.net, .handlers = &handlers, .ctx = r};
    struct str q = buf_str(&first_pending(r)->query);
    const uint8_t length[2] = {(uint8_t)(q.n >> 8), (uint8_t)q.n};
    disconnect(r);
    loop_timer_set(r->o.loop, &r->timer, r->config.timeout_ms);
    int rc = conn_connect(&o, &r->resolver, &r->tcp);
    if (rc == 0)
        rc = conn_write(r->tcp, str_make(length, sizeof length));
    if (rc == 0)
        rc = conn_write(r->tcp, q);
    if (rc < 0)
        resolver_failed(r, E_UNAVAILABLE, "is unreachable over TCP");
    return rc;
}

/* ---- resolvers and names in turn ---- */

static int write_queries(struct resolve *r)
{
    for (int i = 0; i < FAMILIES; i++) {
        struct family *f = &r->families[i];
        uint16_t id;
        crypto_random(&id, sizeof id);
        buf_done(&f->query);
        f->pending = !f->settled;
        if (dns_query_write(&f->query, id, r->name, types[i]) < 0)
            return err_set(&r->failure, E_NOMEM, "out of memory");
    }
    return 0;
}

/* False: no resolver is left for this name. */
static bool next_try(struct resolve *r)
{
    const struct resolve_config *c = &r->config;
    while (r->tries < c->attempts * c->resolver_count) {
        const bool last_round = r->tries / c->resolver_count + 1 == c->attempts;
        disconnect(r);
        r->resolver = c->resolvers[r->tries++ % c->resolver_count];
        if (!r->resolver.port)
            r->resolver.port = 53;
        loop_timer_set(r->o.loop, &r->timer,
                       last_round || c->timeout_ms < EARLY_TRY_MS ? c->timeout_ms : EARLY_TRY_MS);
        if (write_queries(r) == 0 && (c->use_tcp ? send_tcp(r) : send_udp(r)) == 0)
            return true;
    }
    return false;
}

static bool is_valid_name(const char *name)
{
    for (struct str rest = str_of(name), label; str_split(&rest, '.', &label);)
        if (!label.n || label.n > MAX_LABEL)
            return false;
    return true;
}

/* Queries the alias if there is one, else the next candidate. */
static void next_name(struct resolve *r)
{
    do {
        if (r->alias[0] && r->aliases++ < MAX_ALIASES) {
            memcpy(r->name, r->alias, sizeof r->name);
        } else if (!resolve_config_candidate(&r->config, str_of(r->host), r->candidates++, r->name,
                                             sizeof r->name)) {
            if (!r->incomplete)
                err_set(&r->failure, E_NOT_FOUND, "no such host");
            finish(r);
            return;
        }
        r->alias[0] = 0;
    } while (!is_valid_name(r->name));
    r->tries = 0;
    r->responded = r->families[V4].settled = r->families[V6].settled = false;
    if (!next_try(r))
        finish(r);
}

/* IPv4 addresses are enough, since some resolvers never respond to AAAA. */
static void end_try(struct resolve *r)
{
    const bool settled = r->families[V4].settled && r->families[V6].settled;
    if (!settled && !r->families[V4].count && next_try(r))
        return;
    r->incomplete |= !settled;
    if (has_addrs(r) || !r->responded)
        finish(r);
    else
        next_name(r);
}

static void begin(struct resolve *r)
{
    static const struct net_addr loopback = {.family = 4, .ip = {127, 0, 0, 1}};
    const struct resolve_source *source = &r->o.source;
    struct str name = str_of(r->host);
    struct net_addr a;
    int rc = 0;
    name.n -= str_ends(name, STR("."));
    if (net_addr_parse(name, false, &a) == 0)
        add_addr(r, &a);
    else if (source->load)
        rc = source->load(source->ctx, &r->config, &r->failure);
    for (struct str rest = buf_str(&r->config.hosts); resolve_hosts_next(&rest, name, &a);)
        add_addr(r, &a);
    buf_done(&r->config.hosts);
    if (!has_addrs(r) && str_eq_nocase(name, STR("localhost")))
        add_addr(r, &loopback);
    if (rc == 0 && !r->config.resolver_count)
        rc = err_set(&r->failure, E_UNAVAILABLE, "no DNS server is configured");
    if (rc < 0 || has_addrs(r))
        finish(r);
    else
        next_name(r);
}

static void on_timer(void *ctx)
{
    struct resolve *r = ctx;
    if (r->started) {
        resolver_failed(r, E_TIMEOUT, "did not respond");
        end_try(r);
    } else {
        r->started = true;
        begin(r);
    }
}

int resolve_start(const struct resolve_options *o, const char *host, uint16_t port,
                  struct resolve **ret_resolve)
{
    if (strlen(host) > DNS_NAME_BYTES)
        return -E_INVALID;
    struct resolve *r = mem_zalloc(sizeof *r);
    if (!r)
        return -E_NOMEM;
    r->o = *o;
    r->port = port;
    STR_MUST_COPY(r->host, sizeof r->host, str_of(host));
    resolve_config_init(&r->config);
    if (!o->source.load) {
        memcpy(r->config.resolvers, o->resolvers, sizeof o->resolvers);
        r->config.resolver_count = o->resolver_count;
        r->config.timeout_ms = EARLY_TRY_MS;
    }
    loop_fd_init(&r->udp, on_udp, r);
    loop_timer_init(&r->timer, on_timer, r);
    buf_init(&r->tcp_input, TCP_BYTES);
    for (int i = 0; i < FAMILIES; i++)
        buf_init(&r->families[i].query, DNS_UDP_PLAIN);
    loop_timer_set(o->loop, &r->timer, 0);
    *ret_resolve = r;
    return 0;
}
