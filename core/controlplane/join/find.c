/*
 * See find.h.
 *
 *   join.endpoints --resolver--> servers; none --known, or multicast DNS--> servers
 *   with a token, every other round is by multicast DNS for a node that knew the cluster: it may have moved
 *   servers --without a token--> found
 *   servers --cluster-info of the first, signed with the token--> found
 *                                  |refused: the next one; after the last, from the beginning
 */
#include "controlplane/join/find.h"

#include <stdarg.h>
#include <stdio.h>

#include "lib/base/assert.h"
#include "lib/base/backoff.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "controlplane/join/discover.h"
#include "controlplane/join/join_info.h"
#include "controlplane/join/lookup.h"

#define CLUSTER_INFO "/api/v1/namespaces/kube-public/configmaps/cluster-info"

enum { RETRY_FIRST_MS = 2000, RETRY_LONGEST_MS = 60 * 1000, MOVED_SEARCH_MS = 5000, CA_MOST = 64 * 1024 };

struct join_find {
    struct join_find_options o;
    struct client_server known[CLIENT_SERVERS];
    struct client_server servers[CLIENT_SERVERS];
    size_t known_count, count, at; /* at: which is tried */
    struct buf ca_pem;
    bool believed;
    bool discovered; /* nobody but the LAN has named them */
    bool moved; /* this round is for the LAN, whatever is configured or known */
    struct loop_timer next;
    struct backoff backoff;
    struct lookup *lookup;
    struct discover *discover;
    struct tls_context *tls;
    struct client http;
    struct client_call *call;
};

static void have_servers(struct join_find *f);

void join_servers_add(struct client_server list[CLIENT_SERVERS], size_t *count, const struct client_server *server)
{
    for (size_t i = 0; i < *count; i++)
        if (net_addr_same_ip(&list[i].addr, &server->addr) && list[i].addr.port == server->addr.port)
            return;
    if (*count < CLIENT_SERVERS)
        list[(*count)++] = *server;
}

static void hang_up(struct join_find *f)
{
    if (f->call)
        client_cancel(&f->http, f->call);
    f->call = NULL;
    client_https_free(&f->http);
    if (f->tls)
        tls_context_free(f->tls);
    f->tls = NULL;
}

static void again(struct join_find *f, const char *fmt, ...) PRINTF_LIKE(2, 3);
static void again(struct join_find *f, const char *fmt, ...)
{
    char text[640];
    va_list ap;
    va_start(ap, fmt);
    str_shorten_vformat(text, sizeof text, fmt, ap);
    va_end(ap);
    const int64_t delay_ms = backoff_next(&f->backoff, RETRY_FIRST_MS, RETRY_LONGEST_MS);
    log_warn("%s; retrying in %d s", text, (int)((delay_ms + 500) / 1000));
    f->o.site.say(f->o.site.ctx, text);
    loop_timer_set(f->o.site.loop, &f->next, delay_ms);
}

/* ---- servers ---- */

static void resolved(void *ctx, const struct client_server *server)
{
    struct join_find *f = ctx;
    join_servers_add(f->servers, &f->count, server);
}

static void discovered(void *ctx, const struct client_server *servers, size_t count)
{
    struct join_find *f = ctx;
    ASSERT(count <= CLIENT_SERVERS);
    memcpy(f->servers, servers, count * sizeof servers[0]);
    for (size_t i = 0; i < count; i++)
        STR_MUST_COPY(f->servers[i].name, CLIENT_SERVER_NAME, STR(JOIN_API_NAME));
    f->count = count;
    f->discovered = true;
    discover_free(f->discover);
    f->discover = NULL;
    loop_timer_cancel(f->o.site.loop, &f->next);
    log_info("found on the LAN: %zu API server%s", count, count == 1 ? "" : "s");
    have_servers(f);
}

static void all_resolved(void *ctx)
{
    struct join_find *f = ctx;
    lookup_free(f->lookup);
    f->lookup = NULL;
    for (size_t i = 0; i < f->known_count; i++)
        join_servers_add(f->servers, &f->count, &f->known[i]);
    if (f->count)
        have_servers(f);
    else if (f->o.site.join->endpoints[0])
        again(f, "none of the API servers of join.endpoints (%s) has an address", f->o.site.join->endpoints);
    else if (discover_new(&f->o.site, discovered, f, &f->discover) < 0)
        again(f, "looking for a cluster on the LAN: out of memory");
}

/* ---- belief ---- */

/* Nobody vouches for a server yet: the next one may be a better one. After the last it begins anew. */
static void refuse_server(struct join_find *f, const char *why)
{
    char addr[NET_ADDR_TEXT];
    ASSERT(f->at < f->count);
    net_addr_format(&f->servers[f->at].addr, true, addr);
    if (++f->at == f->count)
        f->at = f->count = 0;
    if (f->discovered && f->count) {
        log_info("%s does not belong to this token's cluster: %s", addr, why);
        loop_timer_set(f->o.site.loop, &f->next, 0);
        return;
    }
    again(f, "cannot join the cluster of %s: %s", addr, why);
}

static void informed(void *ctx, const struct client_reply *reply)
{
    struct join_find *f = ctx;
    struct arena a CLEANUP_ARENA;
    struct join_info info;
    struct err err = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    f->call = NULL;
    int rc = reply->rc < 0 ? err_set(&err, -reply->rc, "%s", reply->message)
                           : join_info_read(&a, reply->body, f->o.token, f->o.site.join->ca_hash, &info, &err);
    if (rc == 0) {
        buf_clear(&f->ca_pem);
        buf_append_str(&f->ca_pem, info.ca_pem);
        rc = f->ca_pem.failed ? err_set(&err, E_NOMEM, "the cluster's CA: out of memory") : 0;
    }
    if (rc < 0 && !reply->status && !f->discovered) {
        char why[sizeof err.text + sizeof DISCOVER_HOST_ADVICE + 2];
        STR_MUST_FORMAT(why, sizeof why, "%s. " DISCOVER_HOST_ADVICE, err.text);
        refuse_server(f, why);
        return;
    }
    if (rc < 0) {
        refuse_server(f, err.text);
        return;
    }
    if (!f->o.site.join->ca_hash[0])
        log_warn("trusting the cluster's CA because the token signs it; set join.ca_hash to pin it");
    f->believed = true;
    loop_timer_set(f->o.site.loop, &f->next, 0); /* not from within the connection that ends with it */
}

static void tell(struct join_find *f)
{
    struct client_server first = f->servers[f->at];
    ASSERT(f->at < f->count);
    f->servers[f->at] = f->servers[0];
    f->servers[0] = first;
    /* Of those that were discovered only this one has proven itself; the cluster names the others. */
    struct join_found found = {f->servers, f->believed && f->discovered ? 1 : f->count, buf_str(&f->ca_pem)};
    f->o.found(f->o.ctx, &found);
}

static int ask_info(struct join_find *f, struct err *err)
{
    struct tls_config config = {.library = TLS_MBEDTLS, .peer = TLS_PEER_NONE};
    struct client_request request = {.method = "GET", .path = CLUSTER_INFO};
    struct client_https_options o = {.loop = f->o.site.loop,
                                     .net = f->o.site.net,
                                     .server = f->servers[f->at].addr,
                                     .server_name = "",
                                     .user_agent = "keelson-join"};
    int rc = tls_context_new(&config, &f->tls, err);
    if (rc < 0)
        return rc;
    o.tls = f->tls;
    if ((rc = client_https_new(&o, &f->http)) == 0)
        rc = client_do(&f->http, &request, informed, f, &f->call);
    return rc < 0 ? err_set(err, -rc, "%s", err_text(rc)) : 0;
}

static void have_servers(struct join_find *f)
{
    struct err err = {0};
    char addr[NET_ADDR_TEXT];
    ASSERT(f->count > 0);
    if (!f->o.token.n) {
        tell(f);
        return;
    }
    log_info("joining the cluster of %s", net_addr_format(&f->servers[f->at].addr, true, addr));
    if (ask_info(f, &err) < 0)
        refuse_server(f, err.text);
}

/* ---- life ---- */

static void next(void *ctx)
{
    struct join_find *f = ctx;
    hang_up(f);
    if (f->believed) {
        tell(f);
        return;
    }
    if (f->count) {
        have_servers(f);
        return;
    }
    const struct lookup_options o = {
        .site = f->o.site, .names = f->o.site.join->endpoints, .found = resolved, .done = all_resolved, .ctx = f};
    discover_free(f->discover); /* of a round in which nobody responded */
    f->discover = NULL;
    f->discovered = false;
    int rc = f->moved ? discover_new(&f->o.site, discovered, f, &f->discover) : lookup_new(&o, &f->lookup);
    if (rc < 0)
        again(f, "finding the cluster: out of memory");
    else if (f->moved)
        loop_timer_set(f->o.site.loop, &f->next, MOVED_SEARCH_MS);
    f->moved = !f->moved && f->known_count && !net_addr_is_local(&f->known[0].addr);
}

int join_find_new(const struct join_find_options *o, struct join_find **ret_find)
{
    struct join_find *f = mem_zalloc(sizeof *f);
    if (!f)
        return -E_NOMEM;
    f->o = *o;
    for (size_t i = 0; i < o->known_count; i++)
        join_servers_add(f->known, &f->known_count, &o->known[i]);
    buf_init(&f->ca_pem, CA_MOST);
    loop_timer_init(&f->next, next, f);
    loop_timer_set(o->site.loop, &f->next, 0);
    *ret_find = f;
    return 0;
}

void join_find_free(struct join_find *f)
{
    if (!f)
        return;
    hang_up(f);
    lookup_free(f->lookup);
    discover_free(f->discover);
    loop_timer_cancel(f->o.site.loop, &f->next);
    buf_done(&f->ca_pem);
    mem_free(f);
}
