/*
 * See join.h. One thing is under way at a time; plan() looks at what there is and begins the next:
 *
 *   nothing --find.h--> servers and CA
 *   CA --request by token--> client
 *   client --request as node--> serving
 *   now and then, or when the control plane says so --join_trust.c--> the current trust bundle
 *   client or serving near its end or of a previous CA, other addresses --request as node--> renewed
 *   client expired --request as node, with the same key--> renewed
 *   client, once after a start --request as node--> accepted, or not if it was revoked
 *   client not accepted --find.h, request by token--> renewed
 *
 * Whatever fails is said (log and console) and tried again, later and later.
 */
#include "controlplane/join/join.h"

#include <stdarg.h>
#include <stdio.h>

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "controlplane/join/join_info.h"
#include "controlplane/join/join_int.h"
#include "controlplane/keys/clock_floor.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"

enum { RETRY_FIRST_MS = 2000, RETRY_LONGEST_MS = 60 * 1000, DAY_S = 24 * 3600 };
enum {
    LOOK_MS = 10 * 1000, /* also how soon a step of the clock is noticed */
    FIRST_TRUST_MS = 10 * 1000,
    FIND_AGAIN_MS = 20 * 1000,
    HOLD_FIRST_MS = 2000,
    HOLD_MAX_MS = 10 * 60 * 1000,
};

static const char client_file[] = "client.pem", serving_file[] = "serving.pem";

/* ---- what there is ---- */

int64_t join_now_s(const struct join *j)
{
    return loop_realtime_ns(j->env->loop) / 1000000000;
}

bool join_pair_expired(const struct join *j, const struct join_pair *p)
{
    return p->until_s <= join_now_s(j);
}

static bool usable(const struct join *j, const struct join_pair *p)
{
    return join_pair_there(p) && !join_pair_expired(j, p);
}

/* When it is to be renewed: with 10 to 30 of 100 parts of its life left, so that nodes which joined
 * together do not ask together. Its age also counts by this node's clock, in case either clock was
 * wrong when it was issued; and at once if that clock has gone back since. */
static int64_t due_s(const struct join *j, const struct join_pair *p)
{
    int64_t life_s = p->until_s - p->from_s, from_s = p->obtained_s < p->from_s ? p->obtained_s : p->from_s;
    if (p->obtained_s > join_now_s(j) + DAY_S)
        return 0;
    return from_s + life_s - life_s * j->share / 100;
}

static bool is_due(const struct join *j, const struct join_pair *p)
{
    return loop_now_ms(j->env->loop) >= j->held_until_ms &&
           (due_s(j, p) <= join_now_s(j) || (j->signer_id && p->issuer_id != j->signer_id));
}

/* A new certificate is due at once if its CA is about to expire, or has just been replaced. */
static void hold_if_due(struct join *j, const struct join_pair *p)
{
    j->held_until_ms = 0;
    if (!is_due(j, p)) {
        j->hold_ms = 0;
        return;
    }
    j->hold_ms = !j->hold_ms ? HOLD_FIRST_MS : j->hold_ms < HOLD_MAX_MS ? 2 * j->hold_ms : j->hold_ms;
    j->held_until_ms = loop_now_ms(j->env->loop) + j->hold_ms;
    j->trust_due_ms = 0;
}

size_t join_serving_addrs(const struct join *j, struct net_addr ret_addrs[MACHINE_MAX_ADDRS])
{
    const struct machine_net *net = &j->env->start.net;
    const bool all = loop_now_ms(j->env->loop) >= j->node_ips_only_until_ms;
    size_t count = 0;
    for (size_t i = 0; i < net->addr_count - net->secondary_count; i++)
        if (all || !count || (count == 1 && net->addrs[i].family != ret_addrs[0].family))
            ret_addrs[count++] = net->addrs[i];
    return count;
}

void join_serving_names(const struct join *j, char text[JOIN_NAMES])
{
    struct net_addr addrs[MACHINE_MAX_ADDRS];
    const size_t count = join_serving_addrs(j, addrs);
    char addr[NET_ADDR_TEXT];
    STR_MUST_FORMAT(text, JOIN_NAMES, "%s", count ? j->env->start.node_name : "");
    for (size_t i = 0; i < count; i++)
        STR_MUST_FIT(str_append(text, JOIN_NAMES, " %s", net_addr_format(&addrs[i], false, addr)));
}

static bool serving_wanted(const struct join *j)
{
    char names[JOIN_NAMES];
    join_serving_names(j, names);
    return j->asks[KEYS_KUBELET_SERVING].fn && names[0] &&
           (!join_pair_there(&j->serving) || !str_is(buf_str(&j->serving.names), names) || is_due(j, &j->serving));
}

/* ---- who is told ---- */

/* Also an expired certificate: the kubelet needs one to start, and then runs its static pods. */
static void tell_one(struct join *j, enum keys_profile profile, const struct join_pair *p)
{
    struct keys_identity id = {buf_str(&p->cert_pem), buf_str(&p->key_pem), buf_str(&j->ca_pem)};
    if (!j->asks[profile].fn || j->asks[profile].told || !join_pair_there(p))
        return;
    j->asks[profile].told = true;
    j->asks[profile].fn(j->asks[profile].ctx, &id);
}

static void tell(struct join *j)
{
    struct keys_identity id = {buf_str(&j->client.cert_pem), buf_str(&j->client.key_pem), buf_str(&j->ca_pem)};
    if (!join_pair_there(&j->client) || !j->server_count)
        return;
    if (usable(j, &j->client))
        dns_identity_set(j->dns, &id, j->servers, j->server_count);
    tell_one(j, KEYS_NODE_CLIENT, &j->client);
    tell_one(j, KEYS_KUBELET_SERVING, &j->serving);
}

/* ---- for the steps ---- */

void join_tell_again(struct join *j)
{
    j->asks[KEYS_NODE_CLIENT].told = j->asks[KEYS_KUBELET_SERVING].told = false;
    tell(j);
}

void join_next(struct join *j)
{
    backoff_reset(&j->backoff);
    loop_timer_set(j->env->loop, &j->next, 0);
}

void join_found_cluster(struct join *j)
{
    clock_floor_report(j->env, buf_str(&j->ca_pem));
    tell(j);
    loop_timer_set(j->env->loop, &j->next, 0); /* a delay that has grown stays: it may be the same as before */
}

void join_again(struct join *j, const char *fmt, ...)
{
    char text[640];
    va_list ap;
    va_start(ap, fmt);
    str_shorten_vformat(text, sizeof text, fmt, ap);
    va_end(ap);
    const int64_t delay_ms = backoff_next(&j->backoff, RETRY_FIRST_MS, RETRY_LONGEST_MS);
    log_warn("%s; retrying in %d s", text, (int)((delay_ms + 500) / 1000));
    role_env_status(j->env, "%s", text);
    loop_timer_set(j->env->loop, &j->next, delay_ms);
}

static void end_step(struct join *j)
{
    if (j->call)
        client_cancel(&j->http, j->call);
    j->call = NULL;
    j->finding_again = false;
    join_request_free(j->request);
    j->request = NULL;
    join_find_free(j->find);
    j->find = NULL;
    crypto_key_free(j->key);
    j->key = NULL;
    client_https_free(&j->http);
    if (j->tls)
        tls_context_free(j->tls);
    j->tls = NULL;
}

int join_connect(struct join *j, enum join_as as, const struct join_pair *pair, struct err *err)
{
    struct tls_config config = {.library = TLS_MBEDTLS, .peer = as == JOIN_AS_NOBODY ? TLS_PEER_NONE : TLS_PEER_REQUIRED};
    struct client_https_options o = {.loop = j->env->loop,
                                     .net = j->env->net,
                                     .server = j->servers[0].addr,
                                     .server_name = as == JOIN_AS_NOBODY ? "" : NULL,
                                     .bearer_token = as == JOIN_AS_TOKEN ? j->token : NULL,
                                     .user_agent = "keelson-join"};
    if (as != JOIN_AS_NOBODY)
        config.trust_pem = buf_str(&j->ca_pem);
    if (as == JOIN_AS_NODE) {
        config.cert_chain_pem = buf_str(&pair->cert_pem);
        config.key_pem = buf_str(&pair->key_pem);
    }
    int rc = tls_context_new(&config, &j->tls, err);
    if (rc < 0)
        return rc;
    o.tls = j->tls;
    rc = client_https_new(&o, &j->http);
    if (rc < 0)
        return err_set(err, -rc, "%s", err_text(rc));
    client_https_set_servers(&j->http, j->servers, j->server_count);
    return 0;
}

/* ---- what was obtained ---- */

void join_have_client(struct join *j)
{
    struct err err = {0};
    bool renewed = join_pair_there(&j->client);
    int rc = join_files_write_ca(j->dir_fd, buf_str(&j->ca_pem), &err);
    if (rc == 0)
        rc = join_files_write_pair(j->dir_fd, client_file, &j->fresh, &err);
    if (rc < 0) { /* without it the next restart would need the token again */
        join_again(j, "the node's certificate cannot be kept: %s", err.text);
        return;
    }
    join_pair_done(&j->client);
    j->client = j->fresh;
    join_pair_init(&j->fresh);
    role_env_status(j->env, "%s", "");
    if (renewed)
        log_info("the node's certificate is renewed");
    else
        log_info("this machine has joined the cluster as node %s", j->env->start.node_name);
    if (j->by_token) { /* it may be another cluster */
        buf_clear(&j->serving.names);
        j->signer_id = 0;
    }
    j->token_tried = false;
    j->client_accepted = true;
    hold_if_due(j, &j->client);
    join_tell_again(j);
    join_next(j);
}

void join_have_serving(struct join *j)
{
    struct err err = {0};
    int rc = join_files_write_pair(j->dir_fd, serving_file, &j->serving, &err);
    role_env_status(j->env, "%s", "");
    if (rc < 0)
        log_warn("cannot store the kubelet's certificate: %s", err.text);
    hold_if_due(j, &j->serving);
    j->asks[KEYS_KUBELET_SERVING].told = false;
    tell(j);
    join_next(j);
}

/* ---- the plan ---- */

static void join_first(struct join *j)
{
    if (!j->token[0]) {
        join_again(j, "this machine is no node of the cluster yet: give join.token (kubeadm and kubectl make such tokens)");
        return;
    }
    if (!buf_len(&j->ca_pem))
        join_find_cluster(j);
    else
        join_request_client(j, JOIN_AS_TOKEN);
}

static void rest(struct join *j)
{
    int64_t held_ms = j->held_until_ms - loop_now_ms(j->env->loop);
    loop_timer_set(j->env->loop, &j->next, held_ms > 0 && held_ms < LOOK_MS ? held_ms : LOOK_MS);
}

/* The token may have expired long ago, so the search is given up after a while. */
static void fall_back(struct join *j)
{
    enum join_fallback step = j->fallback;
    j->fallback = JOIN_FALLBACK_NONE;
    j->token_tried = true;
    if (step == JOIN_FALLBACK_REQUEST) {
        join_request_client(j, JOIN_AS_TOKEN);
        return;
    }
    j->finding_again = true;
    loop_timer_set(j->env->loop, &j->next, FIND_AGAIN_MS);
    join_find_cluster(j);
}

static void plan(void *ctx)
{
    struct join *j = ctx;
    end_step(j);
    if (!j->server_count && (j->token[0] || join_pair_there(&j->client)))
        join_find_cluster(j);
    else if (join_pair_there(&j->fresh))
        join_have_client(j);
    else if (!join_pair_there(&j->client))
        join_first(j);
    else if (j->fallback && j->token[0])
        fall_back(j);
    else if (loop_now_ms(j->env->loop) >= j->trust_due_ms)
        join_fetch_trust(j);
    else if (is_due(j, &j->client))
        join_request_client(j, JOIN_AS_NODE);
    else if (usable(j, &j->client) && j->signer_id && !j->client_accepted) /* the API has responded */
        join_check_client(j);
    else if (usable(j, &j->client) && serving_wanted(j))
        join_request_serving(j);
    else
        rest(j);
}

/* ---- as an identity ---- */

static int ask(void *self, enum keys_profile profile, identity_fn *fn, void *ctx)
{
    struct join *j = self;
    j->asks[profile].fn = fn;
    j->asks[profile].ctx = ctx;
    loop_timer_set(j->env->loop, &j->begin, 0);
    return 0;
}

static void begin(void *ctx)
{
    struct join *j = ctx;
    tell(j);
    join_next(j);
}

static size_t servers(void *self, struct client_server ret_servers[CLIENT_SERVERS])
{
    struct join *j = self;
    memcpy(ret_servers, j->servers, j->server_count * sizeof j->servers[0]);
    return j->server_count;
}

static void learned(void *self, const struct client_server *list, size_t count)
{
    struct join *j = self;
    size_t kept = 0;
    for (size_t i = 0; i < j->server_count; i++) /* the configured ones stay */
        if (!cstr_eq(j->servers[i].name, JOIN_API_NAME))
            j->servers[kept++] = j->servers[i];
    j->server_count = kept;
    for (size_t i = 0; i < count; i++)
        join_servers_add(j->servers, &j->server_count, &list[i]);
    if (j->backoff.failures && loop_timer_armed(&j->next)) /* what has failed may succeed there */
        join_next(j);
    join_files_write_servers(j->dir_fd, list, count);
    tell(j);
}

static void addresses_changed(void *self)
{
    struct join *j = self;
    j->node_ips_only_until_ms = 0;
    if (usable(j, &j->client) && !j->request)
        join_next(j);
}

static void check_trust(void *self)
{
    struct join *j = self;
    j->trust_due_ms = 0;
    if (!j->request && !j->find && !j->call)
        loop_timer_set(j->env->loop, &j->next, 0);
}

static void close_join(void *self)
{
    struct join *j = self;
    loop_timer_cancel(j->env->loop, &j->next);
    loop_timer_cancel(j->env->loop, &j->begin);
    end_step(j);
    dns_identity_free(j->dns);
    join_pair_done(&j->client);
    join_pair_done(&j->serving);
    join_pair_done(&j->fresh);
    buf_done(&j->ca_pem);
    fd_close(j->dir_fd);
    mem_wipe(j->token, sizeof j->token);
    mem_free(j);
}

/* ---- start ---- */

static int read_token(struct join *j, struct err *err)
{
    char text[256];
    size_t n = 0;
    int fd = role_env_socket(j->env, ROLE_SOCKET_TOKEN), rc = 0;
    if (fd < 0)
        return 0;
    rc = file_read_fd(fd, text, sizeof text, &n, err);
    fd_close(fd);
    if (rc == 0 && !str_copy(j->token, sizeof j->token, str_make(text, n)))
        rc = err_set(err, E_INVALID, "the token is too long");
    mem_wipe(text, sizeof text);
    return rc;
}

static bool is_for_this_name(const struct join *j)
{
    struct cert_info info;
    char user[START_NAME + 16];
    STR_MUST_FORMAT(user, sizeof user, "system:node:%s", j->env->start.node_name);
    return cert_parse(buf_str(&j->client.cert_pem), &info, NULL) == 0 && cstr_eq(info.common_name, user);
}

static bool matches_pin(const struct join *j)
{
    char pin[JOIN_CA_HASH + 1];
    size_t n;
    return join_info_check_ca(buf_str(&j->ca_pem), j->env->start.join.ca_hash, NULL) == 0 ||
           (file_read(j->dir_fd, JOIN_CA_PIN, pin, sizeof pin, &n, NULL) == 0 && n &&
            cstr_eq(pin, j->env->start.join.ca_hash));
}

/* What was kept counts if it is of the cluster that join.ca_hash means, and for this node's name. */
static void read_kept(struct join *j)
{
    join_files_read_ca(j->dir_fd, &j->ca_pem);
    join_files_read_pair(j->dir_fd, client_file, &j->client);
    join_files_read_pair(j->dir_fd, serving_file, &j->serving);
    bool whole = buf_len(&j->ca_pem) && join_pair_there(&j->client);
    bool ours = whole && matches_pin(j);
    if (whole && !ours)
        log_warn("ignoring the stored certificates: their CA does not match join.ca_hash");
    if (ours && !is_for_this_name(j)) {
        log_warn("the stored certificates are for another node name: joining again as %s", j->env->start.node_name);
        ours = false;
    }
    if (ours) {
        (void)!file_remove(j->dir_fd, JOIN_DISCOVERED_CA); /* it may be of a cluster that was never joined */
        return;
    }
    buf_clear(&j->ca_pem);
    join_pair_done(&j->client);
    join_pair_init(&j->client);
    join_pair_done(&j->serving);
    join_pair_init(&j->serving);
}

int join_open(struct role_env *env, struct identity *ret_identity, struct err *err)
{
    static const struct identity_ops ops = {ask, servers, learned, addresses_changed, close_join, check_trust};
    struct join *j = mem_zalloc(sizeof *j);
    uint8_t random;
    if (!j)
        return err_set(err, E_NOMEM, "out of memory");
    crypto_random(&random, 1);
    j->env = env;
    j->trust_due_ms = loop_now_ms(env->loop) + FIRST_TRUST_MS;
    j->share = 10 + random % 21;
    j->dir_fd = role_env_socket(env, ROLE_SOCKET_DIR);
    loop_timer_init(&j->next, plan, j);
    loop_timer_init(&j->begin, begin, j);
    join_pair_init(&j->client);
    join_pair_init(&j->serving);
    join_pair_init(&j->fresh);
    buf_init(&j->ca_pem, JOIN_PEM_MOST);
    int rc = j->dir_fd < 0 ? err_set(err, E_NOT_FOUND, "the role has no directory") : read_token(j, err);
    if (rc == 0)
        rc = dns_identity_new(env, j->dir_fd, &j->dns, err);
    if (rc < 0) {
        close_join(j);
        return rc;
    }
    j->known_count = join_files_read_servers(j->dir_fd, j->known, CLIENT_SERVERS);
    read_kept(j);
    clock_floor_report(env, buf_str(&j->ca_pem));
    *ret_identity = (struct identity){&ops, j};
    return 0;
}
