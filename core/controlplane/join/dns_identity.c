/*
 * See dns_identity.h. reconcile() starts an attempt when the stored certificate is outdated or
 * temporary:
 *
 *   access review --allowed--> request for dns --issued--> stored
 *        |                          | not approved in time, and no certificate is valid
 *        | denied, and outdated     v
 *        +-----------------> temporary request --issued--> stored
 *
 * A release that approves the request also grants what the review asks for. Approval is still
 * missing while a control plane node of 0.1.0 is the leader.
 */
#include "controlplane/join/dns_identity.h"

#include "controlplane/join/identity_share.h"
#include "controlplane/join/join_files.h"
#include "controlplane/join/join_request.h"
#include "lib/base/backoff.h"
#include "lib/base/identities.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"

#define FILE_NAME "dns.pem"

enum { APPROVAL_MS = 20 * 1000, CHECK_MS = 60 * 60 * 1000 };
enum { RETRY_FIRST_MS = 1000, RETRY_MAX_MS = 60 * 1000 };
enum { DAY_S = 24 * 3600, RENEW_AT_PERCENT = 95 /* the node renews its own earlier */ };

struct dns_identity {
    struct role_env *env;
    int dir_fd;
    struct identity_giver giver;
    struct buf node_cert_pem, node_key_pem, ca_pem;
    char node_digest[SHA256_HEX]; /* of node_cert_pem */
    struct client_server servers[CLIENT_SERVERS];
    size_t server_count;
    struct join_pair pair; /* names: the node_digest that it was requested with */
    bool loaded;
    struct loop_timer timer, approval;
    struct backoff backoff;

    /* The attempt under way */
    struct tls_context *tls;
    struct client http;
    struct client_call *review;
    struct crypto_key *key;
    struct join_request *request;
};

static int64_t now_s(const struct dns_identity *d)
{
    return loop_realtime_ns(d->env->loop) / 1000000000;
}

static bool is_temporary(const struct dns_identity *d)
{
    struct cert_info info;
    return cert_parse(buf_str(&d->pair.cert_pem), &info, NULL) < 0 ||
           !str_starts(str_of(info.common_name), STR(IDENTITY_DNS_PREFIX));
}

/* By this node's clock alone, which need not agree with the issuer's. */
static bool is_older_than(const struct dns_identity *d, int percent_of_life)
{
    const struct join_pair *p = &d->pair;
    const int64_t age_s = now_s(d) - p->obtained_s;
    return !join_pair_there(p) || age_s < -DAY_S ||
           age_s >= (p->until_s - p->from_s) / 100 * percent_of_life;
}

static bool is_outdated(const struct dns_identity *d)
{
    return is_older_than(d, RENEW_AT_PERCENT) || !str_is(buf_str(&d->pair.names), d->node_digest);
}

/* Even an expired certificate lets `dns` start, and forward queries. */
static void give(struct dns_identity *d)
{
    const struct keys_identity id = {buf_str(&d->pair.cert_pem), buf_str(&d->pair.key_pem),
                                     buf_str(&d->ca_pem)};
    if (join_pair_there(&d->pair))
        identity_giver_set(&d->giver, &id, d->servers, d->server_count);
}

/* ---- an attempt ---- */

static void end_request(struct dns_identity *d)
{
    loop_timer_cancel(d->env->loop, &d->approval);
    join_request_free(d->request);
    d->request = NULL;
    crypto_key_free(d->key);
    d->key = NULL;
}

static void end_attempt(struct dns_identity *d)
{
    end_request(d);
    if (d->review)
        client_cancel(&d->http, d->review);
    d->review = NULL;
    client_https_free(&d->http);
    if (d->tls)
        tls_context_free(d->tls);
    d->tls = NULL;
}

static void retry_later(struct dns_identity *d)
{
    loop_timer_cancel(d->env->loop, &d->approval);
    loop_timer_set(d->env->loop, &d->timer,
                   backoff_next(&d->backoff, RETRY_FIRST_MS, RETRY_MAX_MS));
}

static void fail(struct dns_identity *d, const char *message)
{
    retry_later(d);
    log_warn("certificate of dns: %s; retrying", message);
}

static void issued(void *ctx, int rc, struct str pem, const char *message)
{
    struct dns_identity *d = ctx;
    struct err err = {0};
    if (rc < 0) {
        fail(d, message);
        return;
    }
    rc = join_pair_set(&d->pair, str_of(d->node_digest), pem, d->key, now_s(d), &err);
    d->key = NULL;
    if (rc < 0) {
        fail(d, err.text);
        return;
    }
    d->pair.obtained_s = now_s(d);
    if (join_files_write_pair(d->dir_fd, FILE_NAME, &d->pair, &err) < 0)
        log_warn("cannot store the certificate of dns: %s", err.text);
    if (is_temporary(d))
        log_warn("dns has a temporary certificate with this node's rights, because the control "
                 "plane does not approve a read-only one: upgrade all control plane nodes");
    else
        log_info("dns has a new read-only certificate");
    give(d);
    backoff_reset(&d->backoff);
    retry_later(d);
}

static void request(struct dns_identity *d, bool temporary)
{
    char user[START_NAME + sizeof IDENTITY_DNS_PREFIX];
    struct err err = {0};
    const struct cert_profile profile = {.common_name = user,
                                         .orgs = {temporary ? "system:nodes" : IDENTITY_DNS_GROUP},
                                         .org_count = 1};
    const struct join_request_options o = {
        .client = &d->http,
        .signer = temporary ? "kubernetes.io/kube-apiserver-client-kubelet"
                            : "kubernetes.io/kube-apiserver-client",
        .usages = "[\"digital signature\",\"client auth\"]",
        .prefix = "dns-",
        .profile = &profile,
        .expiration_s = temporary ? DAY_S : 0,
        .done = issued,
        .ctx = d};
    STR_MUST_FORMAT(user, sizeof user, "%s%s", temporary ? "system:node:" : IDENTITY_DNS_PREFIX,
                    d->env->start.node_name);
    end_request(d);
    if (crypto_key_generate(&d->key, &err) < 0 ||
        join_request_new(&o, d->key, &d->request, &err) < 0)
        fail(d, err.text);
    else if (!temporary && is_older_than(d, 100))
        loop_timer_set(d->env->loop, &d->approval, APPROVAL_MS);
}

static void not_approved(void *ctx)
{
    request(ctx, true);
}

static void reviewed(void *ctx, const struct client_reply *reply)
{
    struct dns_identity *d = ctx;
    CLEANUP_ARENA struct arena a;
    struct json *review;
    arena_init(&a, JOIN_PEM_MOST);
    d->review = NULL;
    if (reply->rc < 0)
        fail(d, reply->message);
    else if (json_parse(&a, reply->body, NULL, &review, NULL) < 0)
        fail(d, "the response is not a SelfSubjectAccessReview");
    else if (json_path_bool(review, "status.allowed", false))
        request(d, false);
    else if (is_outdated(d))
        request(d, true);
    else
        retry_later(d);
}

static int begin_attempt(struct dns_identity *d, struct err *err)
{
    const struct client_request review = {
        .method = "POST",
        .path = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews",
        .body =
            STR("{\"apiVersion\":\"authorization.k8s.io/v1\","
                "\"kind\":\"SelfSubjectAccessReview\",\"spec\":{\"resourceAttributes\":{"
                "\"verb\":\"create\",\"group\":\"certificates.k8s.io\","
                "\"resource\":\"certificatesigningrequests\",\"subresource\":\"dnsclient\"}}}")};
    const struct tls_config config = {.library = TLS_MBEDTLS,
                                      .peer = TLS_PEER_REQUIRED,
                                      .cert_chain_pem = buf_str(&d->node_cert_pem),
                                      .key_pem = buf_str(&d->node_key_pem),
                                      .trust_pem = buf_str(&d->ca_pem)};
    int rc = tls_context_new(&config, &d->tls, err);
    if (rc < 0)
        return rc;
    const struct client_https_options o = {.loop = d->env->loop,
                                           .net = d->env->net,
                                           .tls = d->tls,
                                           .server = d->servers[0].addr,
                                           .user_agent = "keelson-join"};
    if ((rc = client_https_new(&o, &d->http)) == 0) {
        client_https_set_servers(&d->http, d->servers, d->server_count);
        rc = client_do(&d->http, &review, reviewed, d, &d->review);
    }
    return rc < 0 ? err_set(err, -rc, "%s", err_text(rc)) : 0;
}

static void reconcile(void *ctx)
{
    struct dns_identity *d = ctx;
    struct err err = {0};
    end_attempt(d);
    if (!d->loaded) {
        d->loaded = true;
        join_files_read_pair(d->dir_fd, FILE_NAME, &d->pair);
        give(d);
    }
    if (!is_outdated(d) && !is_temporary(d))
        loop_timer_set(d->env->loop, &d->timer, CHECK_MS);
    else if (begin_attempt(d, &err) < 0)
        fail(d, err.text);
}

/* ---- the interface ---- */

static void replace(struct buf *b, struct str text)
{
    if (b->data)
        mem_wipe(b->data, b->cap);
    buf_clear(b);
    buf_append_str(b, text);
}

void dns_identity_set(struct dns_identity *d, const struct keys_identity *node,
                      const struct client_server *servers, size_t server_count)
{
    uint8_t digest[SHA256_BYTES];
    const bool renewed = !str_eq(buf_str(&d->node_cert_pem), node->cert_pem);
    if (!renewed && str_eq(buf_str(&d->ca_pem), node->ca_pem) && server_count == d->server_count &&
        memcmp(servers, d->servers, server_count * sizeof *servers) == 0)
        return;
    replace(&d->node_cert_pem, node->cert_pem);
    replace(&d->node_key_pem, node->key_pem);
    replace(&d->ca_pem, node->ca_pem);
    memcpy(d->servers, servers, server_count * sizeof *servers);
    d->server_count = server_count;
    give(d);
    if (!renewed)
        return;
    sha256_of(node->cert_pem, digest);
    hex_encode(d->node_digest, digest, sizeof digest);
    end_attempt(d);
    backoff_reset(&d->backoff);
    loop_timer_set(d->env->loop, &d->timer, 0);
}

int dns_identity_new(struct role_env *env, int dir_fd, struct dns_identity **ret_identity,
                     struct err *err)
{
    struct dns_identity *d = mem_zalloc(sizeof *d);
    if (!d)
        return err_set(err, E_NOMEM, "out of memory");
    d->env = env;
    d->dir_fd = dir_fd;
    buf_init(&d->node_cert_pem, JOIN_PEM_MOST);
    buf_init(&d->node_key_pem, JOIN_PEM_MOST);
    buf_init(&d->ca_pem, JOIN_PEM_MOST);
    join_pair_init(&d->pair);
    loop_timer_init(&d->timer, reconcile, d);
    loop_timer_init(&d->approval, not_approved, d);
    identity_giver_init(&d->giver, env);
    *ret_identity = d;
    return 0;
}

void dns_identity_free(struct dns_identity *d)
{
    if (!d)
        return;
    end_attempt(d);
    loop_timer_cancel(d->env->loop, &d->timer);
    identity_giver_done(&d->giver);
    join_pair_done(&d->pair);
    replace(&d->node_key_pem, STR(""));
    buf_done(&d->node_cert_pem);
    buf_done(&d->node_key_pem);
    buf_done(&d->ca_pem);
    mem_free(d);
}
