/* The steps of joining, each from a connection to its outcome. See join_int.h. */
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/time.h"
#include "controlplane/join/join_int.h"

enum { CHECK_TIMEOUT_MS = 10 * 1000, NAME_TAKEN_DOUBLINGS = 2 };

static void failed(struct join *j, const char *what, const struct err *err)
{
    join_again(j, "%s: %s", what, err->text);
}

/* ---- the cluster ---- */

static void say(void *ctx, const char *text)
{
    role_env_status(ctx, "%s", text);
}

static void found(void *ctx, const struct join_found *found)
{
    struct join *j = ctx;
    memcpy(j->servers, found->servers, found->count * sizeof found->servers[0]);
    j->server_count = found->count;
    if (j->finding_again) {
        buf_clear(&j->ca_pem);
        j->fallback = JOIN_FALLBACK_REQUEST;
    }
    buf_append_str(&j->ca_pem, found->ca_pem);
    join_files_write_discovered_ca(j->dir_fd, found->ca_pem);
    if (j->ca_pem.failed)
        join_again(j, "the cluster's CA: out of memory");
    else
        join_found_cluster(j);
}

void join_find_cluster(struct join *j)
{
    bool believed = buf_len(&j->ca_pem) > 0 && !j->finding_again;
    struct join_find_options o = {
        .site = {j->env->loop, j->env->net, &j->env->start.net, &j->env->start.join, say, j->env},
        .token = believed ? STR("") : str_of(j->token),
        .known = j->known,
        .known_count = j->known_count,
        .found = found,
        .ctx = j};
    if (join_find_new(&o, &j->find) < 0)
        join_again(j, "finding the cluster: out of memory");
}

/* ---- certificates ---- */

static bool renews_expired(const struct join *j)
{
    return !j->by_token && join_pair_there(&j->client) && join_pair_expired(j, &j->client);
}

static void say_expired(struct join *j, const char *remedy, const char *name)
{
    char when[TIME_TEXT];
    time_format(j->client.until_s * 1000000, when);
    log_warn("this node's certificate expired at %s: %s%s", when, remedy, name);
    role_env_status(j->env, "certificate expired at %s: %s%s", when, remedy, name);
}

static void waits(void *ctx, const char *name)
{
    struct join *j = ctx;
    if (!renews_expired(j)) {
        log_warn("the certificate request %s is waiting for approval", name);
        role_env_status(j->env, "the certificate request %s is waiting for approval", name);
    } else if (j->token[0] && !j->token_tried) {
        j->fallback = JOIN_FALLBACK_FIND;
        join_next(j);
    } else {
        say_expired(j, "run kubectl certificate approve ", name);
    }
}

static void client_refused(struct join *j, const char *message)
{
    j->fallback = JOIN_FALLBACK_FIND;
    join_again(j, "this node's certificate %s and cannot be renewed (%s): put a new bootstrap token in "
               "join.token, with its join.ca_hash", renews_expired(j) ? "has expired" : "is not accepted", message);
}

static void client_checked(void *ctx, const struct client_reply *reply)
{
    struct join *j = ctx;
    j->call = NULL;
    if (reply->rc == -E_UNAUTHORIZED) {
        client_refused(j, reply->message);
    } else if (!reply->status || reply->status >= 500 || reply->status == 429) {
        join_again(j, "checking the node's certificate: %s", reply->message);
    } else {
        j->client_accepted = true;
        if (j->backoff.failures)
            role_env_status(j->env, "%s", "");
        join_next(j);
    }
}

void join_check_client(struct join *j)
{
    const struct client_request request = {.method = "GET", .path = "/api", .timeout_ms = CHECK_TIMEOUT_MS};
    struct err err = {0};
    int rc = join_connect(j, JOIN_AS_NODE, &j->client, &err);
    if (rc == 0)
        rc = client_do(&j->http, &request, client_checked, j, &j->call);
    if (rc < 0)
        join_again(j, "checking the node's certificate: %s", err.code ? err.text : err_text(rc));
}

/* The holder may be this machine before it was wiped, or one that it replaces: the delay stays short. */
static void name_taken(struct join *j, const char *message)
{
    if (j->backoff.failures > NAME_TAKEN_DOUBLINGS)
        j->backoff.failures = NAME_TAKEN_DOUBLINGS;
    if (join_pair_there(&j->client))
        j->fallback = JOIN_FALLBACK_REQUEST;
    join_again(j, "%s", message);
}

static void client_granted(void *ctx, int rc, struct str pem, const char *message)
{
    struct join *j = ctx;
    struct err err = {0};
    if (rc == -E_UNAUTHORIZED && j->by_token) {
        join_again(j, "the token %.6s is refused, it may have expired or not be for authentication: make a new one, and put "
                   "it in join.token", j->token);
    } else if (rc == -E_FORBIDDEN && j->by_token) {
        join_again(j, "the token %.6s may not join nodes, it needs the group "
                   "system:bootstrappers:kubeadm:default-node-token: %s", j->token, message);
    } else if (rc == -E_CONFLICT && j->by_token) {
        name_taken(j, message);
    } else if (rc == -E_UNAUTHORIZED) {
        client_refused(j, message);
    } else if (rc < 0) {
        if (!join_pair_there(&j->client)) { /* the server may have moved since it was found */
            j->server_count = 0;
            buf_clear(&j->ca_pem);
        }
        join_again(j, "certificate of the node%s: %s", renews_expired(j) ? ", which has expired" : "", message);
    } else if (join_pair_set(&j->fresh, STR(""), pem, j->key, join_now_s(j), &err) < 0) {
        j->key = NULL;
        failed(j, "certificate of the node", &err);
    } else {
        j->key = NULL;
        join_have_client(j);
    }
}

void join_request_client(struct join *j, enum join_as as)
{
    char user[START_NAME + 16];
    struct err err = {0};
    struct cert_profile profile = {.common_name = user, .orgs = {"system:nodes"}, .org_count = 1};
    struct join_request_options o = {.client = &j->http,
                                     .signer = "kubernetes.io/kube-apiserver-client-kubelet",
                                     .usages = "[\"digital signature\",\"client auth\"]",
                                     .prefix = "csr-",
                                     .profile = &profile,
                                     .done = client_granted,
                                     .waiting = waits,
                                     .ctx = j};
    STR_MUST_FORMAT(user, sizeof user, "system:node:%s", j->env->start.node_name);
    j->by_token = as == JOIN_AS_TOKEN;
    int rc = join_connect(j, as, &j->client, &err);
    if (rc == 0 && renews_expired(j)) { /* the Node names this key, which gets the request approved */
        say_expired(j, "requesting a new one", "");
        rc = crypto_key_parse(buf_str(&j->client.key_pem), &j->key, &err);
    } else if (rc == 0) {
        rc = crypto_key_generate(&j->key, &err);
    }
    if (rc == 0)
        rc = join_request_new(&o, j->key, &j->request, &err);
    if (rc < 0)
        failed(j, "certificate of the node", &err);
}

static void fill_serving(const struct join *j, struct cert_profile *p)
{
    p->dns[p->dns_count++] = j->env->start.node_name;
    p->ip_count = join_serving_addrs(j, p->ips);
}

/* A BMC's link or a VPN client can have one address on every machine. That must not keep the kubelet from starting. */
static void serving_waits(void *ctx, const char *name)
{
    enum { NODE_IPS_ONLY_MS = 10 * 60 * 1000 };
    struct join *j = ctx;
    char names[JOIN_NAMES];
    j->node_ips_only_until_ms = loop_now_ms(j->env->loop) + NODE_IPS_ONLY_MS;
    join_serving_names(j, names);
    if (cstr_eq(names, j->names)) {
        waits(j, name);
        return;
    }
    log_warn("the kubelet's certificate gets only the node IPs for now: the request %s for %s is not approved, and "
             "the log of the leading control plane node says why", name, j->names);
    join_next(j);
}

static void serving_granted(void *ctx, int rc, struct str pem, const char *message)
{
    struct join *j = ctx;
    struct err err = {0};
    if (rc < 0) {
        join_again(j, "certificate of the kubelet's port: %s", message);
        return;
    }
    rc = join_pair_set(&j->serving, str_of(j->names), pem, j->key, join_now_s(j), &err);
    j->key = NULL;
    if (rc < 0)
        failed(j, "certificate of the kubelet's port", &err);
    else
        join_have_serving(j);
}

void join_request_serving(struct join *j)
{
    char user[START_NAME + 16];
    struct err err = {0};
    struct cert_profile profile = {.common_name = user, .orgs = {"system:nodes"}, .org_count = 1};
    struct join_request_options o = {.client = &j->http,
                                     .signer = "kubernetes.io/kubelet-serving",
                                     .usages = "[\"digital signature\",\"server auth\"]",
                                     .prefix = "csr-",
                                     .profile = &profile,
                                     .done = serving_granted,
                                     .waiting = serving_waits,
                                     .ctx = j};
    STR_MUST_FORMAT(user, sizeof user, "system:node:%s", j->env->start.node_name);
    fill_serving(j, &profile);
    join_serving_names(j, j->names);
    int rc = join_connect(j, JOIN_AS_NODE, &j->client, &err);
    if (rc == 0)
        rc = crypto_key_generate(&j->key, &err);
    if (rc == 0)
        rc = join_request_new(&o, j->key, &j->request, &err);
    if (rc < 0)
        failed(j, "certificate of the kubelet's port", &err);
}
