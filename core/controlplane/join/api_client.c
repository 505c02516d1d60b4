/* See api_client.h. */
#include "controlplane/join/api_client.h"

#include "lib/base/log.h"
#include "kube/client/cache.h"
#include "kube/machine_api/silent_nodes.h"
#include "controlplane/join/api_search.h"
#include "controlplane/join/cluster_learn.h"
#include "controlplane/join/find.h"
#include "controlplane/join/loopback_api.h"
#include "controlplane/join/name_claim.h"
#include "controlplane/join/reverse_tunnel.h"
#include "lib/ipc/role_exit.h"
#include "lib/port/fd.h"
#include "lib/port/tls.h"

#define SLICES "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"

enum { KUBELET_PORT = 10250 };

struct api_client {
    struct role_env *env;
    struct identity identity;
    struct tls_context *tls;
    struct tls_context *tunnel_tls; /* without HTTP/2, since a tunnel upgrades its connection; or NULL */
    struct tls_config credentials;
    struct arena pem; /* of those */
    struct client client, local;
    bool open;
    const char *user_agent;
    struct cache *slices; /* of the API servers */
    struct cache_listener *listener;
    struct client_server known[CLIENT_SERVERS];
    size_t known_count;
    struct reverse_tunnel *reverse_tunnel;
    void (*nat_known)(void *ctx);
    void *nat_ctx;
    struct loopback_api *loopback;
    struct api_search *search; /* NULL: this node has its own API server */
    struct loop_task learning;
    bool relearn; /* once the server that was found responds: the endpoints may not have changed */
    struct name_claim *claim;
    int claim_dir_fd; /* -1: the name needs no claim */
    struct cluster_learner learner;
    bool learns_cluster;
    unsigned awaited; /* of the name and the cluster's CIDRs: how many `connected` still waits for */
    void (*connected)(void *ctx, struct client *client);
    void *ctx;
};

/* ---- the cluster's API servers ---- */

struct learning {
    const struct machine_net *own;
    struct client_server list[CLIENT_SERVERS];
    size_t count;
};

/* This node's own API is known, by a shorter way. */
static bool is_own(const struct learning *l, const struct net_addr *a)
{
    for (size_t i = 0; i < l->own->addr_count; i++)
        if (net_addr_same_ip(&l->own->addrs[i], a))
            return true;
    return false;
}

static void learn_slice(struct learning *l, const struct json *slice)
{
    int64_t port = json_i64(json_get(json_first(json_get(slice, "ports")), "port"), 0);
    for (const struct json *e = json_first(json_get(slice, "endpoints")); e; e = e->next) {
        if (!json_path_bool(e, "conditions.ready", true) || port < 1 || port > 65535)
            continue;
        for (const struct json *a = json_first(json_get(e, "addresses")); a; a = a->next) {
            struct client_server server = {.name = JOIN_API_NAME};
            if (net_addr_parse(json_str(a), false, &server.addr) < 0 || net_addr_is_local(&server.addr) ||
                is_own(l, &server.addr))
                continue;
            server.addr.port = (uint16_t)port;
            join_servers_add(l->list, &l->count, &server);
        }
    }
}

static bool learn_object(void *ctx, struct object *o)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *tree = object_json(o, &a);
    if (tree)
        learn_slice(ctx, tree);
    return true;
}

/* A control-plane node has its own API. Workers begin at different ones, each always at the same. */
static void spread(const struct role_env *env, struct client_server *list, size_t count)
{
    struct client_server turned[CLIENT_SERVERS];
    uint8_t digest[SHA256_BYTES];
    if (env->start.join.role != JOIN_WORKER || !count)
        return;
    sha256_of(str_of(env->start.node_name), digest);
    for (size_t i = 0; i < count; i++)
        turned[i] = list[(i + digest[0]) % count];
    memcpy(list, turned, count * sizeof *list);
}

static size_t all_servers(struct api_client *c, struct client_server all[CLIENT_SERVERS])
{
    size_t count = identity_servers(&c->identity, all);
    for (size_t i = 0; i < c->known_count; i++)
        join_servers_add(all, &count, &c->known[i]);
    return count;
}

/* Creates the context, or updates it with a renewed certificate. */
static int set_context(struct api_client *c, const char *const *alpn, struct tls_context **context, struct err *err)
{
    struct tls_config config = c->credentials;
    config.resume = config.updatable = true;
    config.alpn = alpn;
    return *context ? tls_context_update(*context, &config, err) : tls_context_new(&config, context, err);
}

bool api_client_behind_nat(const struct api_client *c)
{
    return reverse_tunnel_is_needed(c->reverse_tunnel);
}

void api_client_on_nat_known(struct api_client *c, void (*known)(void *ctx), void *ctx)
{
    c->nat_known = known;
    c->nat_ctx = ctx;
}

static void nat_decided(void *ctx)
{
    const struct api_client *c = ctx;
    if (c->nat_known)
        c->nat_known(c->nat_ctx);
}

/* Unless it is known to be needed, it does not hold up the node's start. */
void api_client_keep_reverse_tunnel(struct api_client *c, bool node_ready)
{
    const struct role_env *env = c->env;
    const struct json *said = json_path(env->settings, "network.reverse_tunnel");
    struct client_server all[CLIENT_SERVERS];
    struct reverse_tunnel_options o = {.loop = env->loop, .net = env->net, .decided = nat_decided, .ctx = c,
                                 .kubelet = env->start.net.addrs[0], .always = json_bool(said, false)};
    o.kubelet.port = KUBELET_PORT;
    if (node_ready && (env->start.join.role != JOIN_WORKER || json_bool(said, false) == json_bool(said, true)))
        nat_decided(c); /* by the role or the setting */
    if (c->reverse_tunnel || env->start.join.role != JOIN_WORKER || !json_bool(said, node_ready))
        return;
    struct err err = {0};
    int rc = set_context(c, NULL, &c->tunnel_tls, &err);
    o.tls = c->tunnel_tls;
    if (rc == 0 && reverse_tunnel_new(&o, &c->reverse_tunnel) == 0)
        reverse_tunnel_set_servers(c->reverse_tunnel, all, all_servers(c, all));
    else
        log_err("cannot open the reverse tunnel to the API servers: %s", rc < 0 ? err.text : "out of memory");
}

/* The client has already moved away from servers that fail. */
static size_t relay_targets(void *ctx, struct net_addr targets[CLIENT_SERVERS])
{
    struct api_client *c = ctx;
    struct client_server all[CLIENT_SERVERS];
    const size_t known = all_servers(c, all);
    size_t count = 1;
    targets[0] = *client_https_server(&c->client);
    for (size_t i = 0; i < known && count < CLIENT_SERVERS; i++)
        if (!net_addr_same_ip(&all[i].addr, targets) || all[i].addr.port != targets[0].port)
            targets[count++] = all[i].addr;
    return count;
}

int api_client_serve_loopback(struct api_client *c, struct pool_notes *notes)
{
    const struct loopback_api_options o = {
        .loop = c->env->loop, .net = c->env->net, .servers = relay_targets, .ctx = c, .pool_notes = notes,
        .port = (uint16_t)json_path_i64(c->env->settings, "network.loopback_api_port", 0)};
    return o.port && !c->loopback ? loopback_api_new(&o, &c->loopback) : 0;
}

/* first: to be tried before all others, or NULL. */
static void use_servers(struct api_client *c, const struct learning *l, const struct client_server *first)
{
    struct client_server all[CLIENT_SERVERS];
    memcpy(c->known, l->list, sizeof c->known);
    c->known_count = l->count;
    identity_learned(&c->identity, l->list, l->count);
    size_t count = all_servers(c, all);
    if (c->reverse_tunnel)
        reverse_tunnel_set_servers(c->reverse_tunnel, all, count);
    spread(c->env, all, count);
    if (first)
        client_https_set_servers(&c->client, first, 1);
    client_https_set_servers(&c->client, all, count);
}

static void learn(struct api_client *c)
{
    struct learning l = {.own = &c->env->start.net};
    struct client_server all[CLIENT_SERVERS];
    const struct net_addr *used = client_https_server(&c->client);
    if (!c->slices || !cache_synced(c->slices))
        return;
    cache_each(c->slices, learn_object, &l);
    /* One that was found by searching may be the only way: behind NAT, or by IPv6. */
    for (size_t i = 0, count = c->search && l.count ? all_servers(c, all) : 0; i < count; i++)
        if (net_addr_same_ip(&all[i].addr, used) && cstr_eq(all[i].name, JOIN_API_NAME))
            join_servers_add(l.list, &l.count, &all[i]);
    if (l.count && (l.count != c->known_count || memcmp(l.list, c->known, l.count * sizeof l.list[0]) != 0))
        use_servers(c, &l, NULL);
}

static bool is_silent(const void *silent, const struct net_addr *server)
{
    return silent_nodes_have_endpoint(silent, NULL, server);
}

void api_client_avoid(struct api_client *c, const struct silent_nodes *silent)
{
    client_https_avoid(&c->client, is_silent, silent);
}

/* None of the known ones responds, so they are forgotten: this one names the others. */
static void server_found(void *ctx, const struct client_server *server)
{
    struct api_client *c = ctx;
    const struct learning l = {.list = {*server}, .count = 1};
    use_servers(c, &l, server);
    c->relearn = true;
}

static void health(void *ctx, bool responded)
{
    struct api_client *c = ctx;
    api_search_report(c->search, responded);
    if (responded && c->relearn)
        loop_defer(c->env->loop, &c->learning);
    c->relearn &= !responded;
}

static void slice_changed(void *ctx, struct object *old, struct object *new)
{
    (void)old;
    (void)new;
    learn(ctx);
}

static void slices_synced(void *ctx)
{
    learn(ctx);
}

static int watch_servers(struct api_client *c)
{
    static const struct cache_handlers handlers = {slice_changed, slices_synced};
    int rc = cache_new(&c->client, SLICES, NULL, "kubernetes.io/service-name=kubernetes", &c->slices);
    return rc < 0 ? rc : cache_listen(c->slices, &handlers, c, &c->listener);
}

/* ---- the node's name ---- */

/* The console then says that, which is why the API does not respond. */
static bool is_expired(const struct api_client *c)
{
    struct cert_info cert;
    return cert_parse(c->credentials.cert_chain_pem, &cert, NULL) == 0 &&
           cert.not_after_s <= loop_realtime_ns(c->env->loop) / 1000000000;
}

static void count_down(struct api_client *c)
{
    if (--c->awaited == 0)
        c->connected(c->ctx, &c->client);
}

static void name_granted(void *ctx)
{
    struct api_client *c = ctx;
    if (!is_expired(c))
        role_env_status(c->env, "%s", "");
    count_down(c);
}

static void name_lost(void *ctx)
{
    struct api_client *c = ctx;
    role_exit_restart(c->env, "another machine has the node's name"); /* the next start waits for the name */
}

static void name_status(void *ctx, const char *text)
{
    struct api_client *c = ctx;
    if (!is_expired(c))
        role_env_status(c->env, "%s", text);
}

static void claim_name(struct api_client *c)
{
    const struct name_claim_options o = {.client = &c->client, .node_name = c->env->start.node_name,
                                         .dir_fd = c->claim_dir_fd, .granted = name_granted, .lost = name_lost,
                                         .status = name_status, .ctx = c};
    if (name_claim_new(&o, &c->claim) < 0)
        role_exit_fail(c->env, "claiming the node's name: out of memory");
}

/* ---- the cluster's CIDRs ---- */

/* Such a node starts without an API server too: it has the values, or has no way to join. */
static bool may_assume_cluster(const struct api_client *c)
{
    return c->env->start.cluster_known || c->env->start.join.role == JOIN_NONE;
}

/* A new node claims its name only now, since it may have been refused or restarted. */
static void cluster_learned(void *ctx)
{
    struct api_client *c = ctx;
    if (c->claim_dir_fd >= 0 && !may_assume_cluster(c))
        claim_name(c);
    count_down(c);
}

/* ---- the client ---- */

static int open_client(struct api_client *c)
{
    struct role_env *env = c->env;
    struct client_server servers[CLIENT_SERVERS];
    size_t count = identity_servers(&c->identity, servers);
    if (!count)
        return -E_NOT_FOUND;
    spread(env, servers, count);
    struct client_https_options o = {
        .loop = env->loop, .net = env->net, .tls = c->tls, .server = servers[0].addr, .user_agent = c->user_agent};
    const struct api_search_options search = {.env = env, .tls = &c->tls, .found = server_found, .ctx = c};
    int rc = env->start.join.role == JOIN_WORKER ? api_search_new(&search, servers, count, &c->search) : 0;
    o.health = c->search ? health : NULL;
    o.ctx = c;
    if (rc == 0)
        rc = client_https_new(&o, &c->client);
    if (rc == 0)
        client_https_set_servers(&c->client, servers, count);
    return rc;
}

static int set_credentials(struct api_client *c, const struct keys_identity *id, struct err *err)
{
    static const char *const protocols[] = {"h2", "http/1.1", NULL};
    arena_done(&c->pem);
    arena_init(&c->pem, LIMIT_OBJECT_BYTES);
    c->credentials = (struct tls_config){.cert_chain_pem = arena_str(&c->pem, id->cert_pem), .key_pem = arena_str(&c->pem, id->key_pem),
                                         .trust_pem = arena_str(&c->pem, id->ca_pem), .peer = TLS_PEER_REQUIRED,
                                         .library = TLS_MBEDTLS};
    int rc = c->pem.failed ? -E_NOMEM : set_context(c, protocols, &c->tls, err);
    return rc == 0 && c->tunnel_tls ? set_context(c, NULL, &c->tunnel_tls, err) : rc;
}

static void identified(void *ctx, const struct keys_identity *id)
{
    struct api_client *c = ctx;
    struct role_env *env = c->env;
    struct err err = {0};
    int rc = set_credentials(c, id, &err);
    if (rc == 0 && c->learns_cluster) /* with each certificate, which may be another cluster's */
        cluster_learner_start(&c->learner, env, &c->client, may_assume_cluster(c), cluster_learned, c);
    if (rc == 0 && c->open)
        return;
    if (rc == 0)
        rc = open_client(c);
    if (rc < 0) {
        cluster_learner_done(&c->learner);
        role_exit_fail(env, "client of the API: %s", err.code ? err.text : err_text(rc));
        return;
    }
    c->open = true;
    rc = watch_servers(c);
    if (rc < 0)
        log_warn("cannot discover other API servers: %s", err_text(rc));
    c->awaited = (unsigned)c->learns_cluster + (c->claim_dir_fd >= 0);
    if (!c->awaited)
        c->connected(c->ctx, &c->client);
    else if (c->claim_dir_fd >= 0 && (!c->learns_cluster || may_assume_cluster(c)))
        claim_name(c);
}

int api_client_new(struct role_env *env, enum keys_profile profile, const char *user_agent,
                   void (*connected)(void *ctx, struct client *client), void *ctx, struct api_client **ret_client, struct err *err)
{
    struct api_client *c = mem_zalloc(sizeof *c);
    if (!c)
        return err_set(err, E_NOMEM, "out of memory");
    *c = (struct api_client){.env = env, .user_agent = user_agent, .connected = connected, .ctx = ctx};
    loop_task_init(&c->learning, slices_synced, c);
    c->learns_cluster = profile == KEYS_NODE_CLIENT && !env->start.with_control;
    bool claims = profile == KEYS_NODE_CLIENT && env->start.join.role != JOIN_NONE;
    c->claim_dir_fd = -1;
    int rc = claims ? fd_duplicate(env->sockets[ROLE_SOCKET_DIR], &c->claim_dir_fd) : 0;
    rc = rc < 0 ? err_set(err, -rc, "the node's directory: %s", err_text(rc)) : identity_open(env, &c->identity, err);
    if (rc == 0 && (rc = identity_ask(&c->identity, profile, identified, c)) < 0)
        rc = err_set(err, -rc, "%s", err_text(rc));
    if (rc < 0) {
        api_client_free(c);
        return rc;
    }
    *ret_client = c;
    return 0;
}

void api_client_free(struct api_client *c)
{
    if (!c)
        return;
    loop_task_cancel(&c->learning);
    loopback_api_free(c->loopback);
    api_search_free(c->search);
    cluster_learner_done(&c->learner);
    name_claim_free(c->claim);
    fd_close(c->claim_dir_fd);
    if (c->listener)
        cache_unlisten(c->listener);
    reverse_tunnel_free(c->reverse_tunnel);
    cache_free(c->slices);
    client_https_free(&c->client);
    client_https_free(&c->local);
    if (c->tls)
        tls_context_free(c->tls);
    if (c->tunnel_tls)
        tls_context_free(c->tunnel_tls);
    arena_done(&c->pem);
    identity_close(&c->identity);
    mem_free(c);
}

struct client *api_client_local(struct api_client *c)
{
    const struct client_https_options o = {
        .loop = c->env->loop, .net = c->env->net, .tls = c->tls, .server = c->env->start.api, .user_agent = c->user_agent};
    return c->local.ops || client_https_new(&o, &c->local) == 0 ? &c->local : NULL;
}

struct identity *api_client_identity(struct api_client *c)
{
    return &c->identity;
}

const struct tls_config *api_client_credentials(const struct api_client *c)
{
    return &c->credentials;
}
