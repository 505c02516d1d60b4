/*
 * See api_search.h.
 *
 *   idle --failure--> waiting --timer--> searching --a probe succeeds--> idle
 *     ^------------ response ----------------'
 *
 * Candidates are probed in parallel, so one that never responds delays no other. Each address is
 * probed once in PROBE_AGAIN_MS, which bounds the handshakes that other clusters on the LAN see.
 */
#include "controlplane/join/api_search.h"

#include "controlplane/join/candidates.h"
#include "controlplane/join/find.h"
#include "lib/base/log.h"
#include "lib/base/mem.h"

enum {
    START_MS = 2000, /* a failover to another known server needs no search */
    PROBE_MS = 5000,
    PROBE_AGAIN_MS = 7000,
    PROBES_MAX = 256, /* further candidates are offered again in the next round */
};

struct probe {
    struct list link;
    struct api_search *search;
    struct client_server server;
    struct client client;
    struct client_call *call;
    struct loop_timer expiry;
};

struct api_search {
    struct api_search_options o;
    bool lan;
    struct loop_timer start;
    struct loop_task finish;
    struct candidates *candidates; /* NULL: not searching */
    struct list probes;
    size_t probe_count;
    struct client_server found; /* family 0: none */
};

static void probe_free(void *ctx)
{
    struct probe *p = ctx;
    loop_timer_cancel(p->search->o.env->loop, &p->expiry);
    if (p->call)
        client_cancel(&p->client, p->call);
    client_https_free(&p->client);
    list_remove(&p->link);
    p->search->probe_count--;
    mem_free(p);
}

static void stop(struct api_search *s)
{
    struct probe *p, *next;
    loop_timer_cancel(s->o.env->loop, &s->start);
    candidates_free(s->candidates);
    s->candidates = NULL;
    LIST_EACH_SAFE (p, next, &s->probes, link)
        probe_free(p);
}

static void finish(void *ctx)
{
    struct api_search *s = ctx;
    const struct client_server found = s->found;
    char text[NET_ADDR_TEXT];
    s->found.addr.family = 0;
    stop(s);
    role_env_status(s->o.env, "%s", "");
    if (!found.addr.family)
        return;
    log_info("found an API server of this cluster at %s", net_addr_format(&found.addr, true, text));
    s->o.found(s->o.ctx, &found);
}

static void probed(void *ctx, const struct client_reply *reply)
{
    struct probe *p = ctx;
    struct api_search *s = p->search;
    p->call = NULL;
    if (reply->rc < 0)
        return;
    s->found = p->server;
    loop_defer(s->o.env->loop, &s->finish);
}

static bool is_probed(const struct api_search *s, const struct net_addr *at)
{
    const struct probe *p;
    LIST_EACH (p, &s->probes, link)
        if (net_addr_same_ip(&p->server.addr, at) && p->server.addr.port == at->port)
            return true;
    return false;
}

static void probe(void *ctx, const struct net_addr *at, const struct mdns_service *service)
{
    struct api_search *s = ctx;
    const struct client_request ready = {
        .method = "GET", .path = "/readyz", .timeout_ms = PROBE_MS};
    const struct client_https_options o = {.loop = s->o.env->loop,
                                           .net = s->o.env->net,
                                           .tls = *s->o.tls,
                                           .server = *at,
                                           .server_name = JOIN_API_NAME};
    struct probe *p =
        s->probe_count < PROBES_MAX && !is_probed(s, at) ? mem_alloc(sizeof *p) : NULL;
    (void)service;
    if (!p)
        return;
    *p = (struct probe){.search = s, .server = {.addr = *at, .name = JOIN_API_NAME}};
    list_push_back(&s->probes, &p->link);
    s->probe_count++;
    loop_timer_init(&p->expiry, probe_free, p);
    loop_timer_set(o.loop, &p->expiry, PROBE_AGAIN_MS);
    if (client_https_new(&o, &p->client) < 0 ||
        client_do(&p->client, &ready, probed, p, &p->call) < 0)
        probe_free(p);
}

static void start(void *ctx)
{
    static const char text[] = "no API server responds: searching for one. If the control plane "
                               "has moved, let this host's firewall accept UDP from port 5353, or "
                               "set join.endpoints";
    struct api_search *s = ctx;
    struct role_env *env = s->o.env;
    const struct candidates_options o = {
        .env = env, .names = env->start.join.endpoints, .lan = s->lan, .found = probe, .ctx = s};
    if (candidates_new(&o, &s->candidates) < 0) {
        loop_timer_set(env->loop, &s->start, START_MS);
        return;
    }
    log_warn("%s", text);
    role_env_status(env, "%s", text);
}

void api_search_report(struct api_search *s, bool responded)
{
    struct loop *loop = s->o.env->loop;
    if (responded && s->candidates)
        loop_defer(loop, &s->finish);
    else if (responded)
        loop_timer_cancel(loop, &s->start);
    else if (!s->candidates && !loop_timer_armed(&s->start))
        loop_timer_set(loop, &s->start, START_MS);
}

int api_search_new(const struct api_search_options *o, const struct client_server *known,
                   size_t known_count, struct api_search **ret_search)
{
    struct api_search *s = mem_alloc(sizeof *s);
    if (!s)
        return -E_NOMEM;
    *s = (struct api_search){.o = *o};
    for (size_t i = 0; i < known_count; i++)
        s->lan |= !net_addr_is_local(&known[i].addr);
    list_init(&s->probes);
    loop_timer_init(&s->start, start, s);
    loop_task_init(&s->finish, finish, s);
    *ret_search = s;
    return 0;
}

void api_search_free(struct api_search *s)
{
    if (!s)
        return;
    loop_task_cancel(&s->finish);
    stop(s);
    mem_free(s);
}
