/*
 * See join_member.h.
 *
 *   keys: what is wanted? -> the cluster is found and believed (find.h)
 *     -> its CIDRs are this node's (cluster_learn.h) -> create the Member -> look at it until status.keys is there -> keys adopts
 * If the state does not follow within STATE_MS, the same is done without a key.
 * Any failure is told on the console and begins again after RETRY_MS.
 */
#include "controlplane/join/join_member.h"

#include <stdio.h>

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "kube/client/https.h"
#include "lib/codec/json.h"
#include "lib/codec/json_format.h"
#include "controlplane/join/cluster_learn.h"
#include "controlplane/join/find.h"
#include "controlplane/join/join_files.h"
#include "controlplane/join/join_info.h"
#include "controlplane/keys/clock_floor.h"
#include "lib/port/file.h"

enum { RETRY_MS = 2000, STATE_MS = 15000, LOOK_MS = 500, MEMORY_MOST = 1024 * 1024, DER_MOST = 512, SEALED_MOST = 48 * 1024 };

struct join_member {
    struct join_member_options o;
    struct loop_timer timer;
    void (*next)(struct join_member *j); /* when the timer fires */
    struct join_find *find;
    struct client_server servers[CLIENT_SERVERS]; /* the first is the one that was believed */
    size_t server_count;
    char token[JOIN_TOKEN + 1];
    struct tls_context *tls;
    struct client client;
    bool has_client;
    struct client_call *call;
    bool has_keys, finished;
    struct buf public_der, ca_pem;
    char said[START_ENDPOINT + 300]; /* what was told last */
};

static void begin(struct join_member *j);
static void look(struct join_member *j);

static void wait(struct join_member *j, int ms, void (*next)(struct join_member *j))
{
    j->next = next;
    loop_timer_set(j->o.env->loop, &j->timer, ms);
}

static void fired(void *ctx)
{
    struct join_member *j = ctx;
    j->next(j);
}

static void hang_up(struct join_member *j)
{
    if (j->call)
        client_cancel(&j->client, j->call);
    j->call = NULL;
    if (j->has_client)
        j->client.ops->close(j->client.self);
    j->has_client = false;
    tls_context_free(j->tls);
    j->tls = NULL;
}

static void say(struct join_member *j, const char *text)
{
    if (cstr_eq(text, j->said))
        return;
    str_shorten_format(j->said, sizeof j->said, "%s", text);
    log_info("joining: %s", text);
    role_env_status(j->o.env, "joining: %s", text);
}

static void failed(struct join_member *j, const char *why)
{
    char text[START_ENDPOINT + 300], addr[NET_ADDR_TEXT] = "keys";
    if (j->server_count)
        net_addr_format(&j->servers[0].addr, true, addr);
    str_shorten_format(text, sizeof text, "%s: %.250s", addr, why);
    say(j, text);
    wait(j, RETRY_MS, begin);
}

/* ---- the connection ---- */

static int dial(struct join_member *j)
{
    struct err err = {0};
    struct tls_config c = {.library = TLS_MBEDTLS, .peer = TLS_PEER_REQUIRED, .trust_pem = buf_str(&j->ca_pem)};
    struct client_https_options o = {
        .loop = j->o.env->loop,
        .net = j->o.env->net,
        .server = j->servers[0].addr,
        .bearer_token = j->token,
        .user_agent = "keelson",
    };
    if (!str_copy(j->token, sizeof j->token, j->o.token))
        j->token[0] = 0;
    hang_up(j);
    clock_floor_report(j->o.env, c.trust_pem);
    int rc = tls_context_new(&c, &j->tls, &err);
    o.tls = j->tls;
    if (rc == 0)
        rc = client_https_new(&o, &j->client);
    j->has_client = rc == 0;
    if (rc == 0)
        client_https_set_servers(&j->client, j->servers, j->server_count);
    return rc;
}

static void request(struct join_member *j, const char *method, const char *path, struct str body,
                    client_reply_fn *done)
{
    struct client_request r = {.method = method, .path = path, .body = body};
    int rc = client_do(&j->client, &r, done, j, &j->call);
    if (rc < 0)
        failed(j, err_text(rc));
}

/* ---- keys ---- */

static void adopted(void *arg, int rc, struct str nothing, struct str why)
{
    struct join_member *j = arg;
    char text[200];
    (void)nothing;
    if (rc == -E_CLOSED || j->finished)
        return;
    if (rc < 0) {
        str_shorten(text, sizeof text, why.n < sizeof text ? why : str_make(why.p, sizeof text - 1));
        failed(j, text);
        return;
    }
    role_env_status(j->o.env, "%s", "");
    log_info("joined: receiving the state from the leader");
    hang_up(j);
    j->said[0] = 0;
    j->has_keys = true;
    wait(j, STATE_MS, begin);
}

static void adopt(struct join_member *j, struct str base64)
{
    char sealed[SEALED_MOST];
    size_t n;
    if (base64.n > SEALED_MOST || base64_decode(sealed, &n, base64) < 0) {
        failed(j, "status.keys of this node's Member is malformed");
        return;
    }
    int rc = keys_client_adopt(j->o.keys, str_make(sealed, n), buf_str(&j->ca_pem), adopted, j);
    if (rc < 0)
        failed(j, err_text(rc));
}

/* ---- the Member ---- */

static char *member_path(struct join_member *j, struct arena *a)
{
    return client_path(a, "machine.keelson.dev", "v1alpha1", NULL, "members", j->o.env->start.node_name, NULL);
}

static void looked(void *ctx, const struct client_reply *r)
{
    struct join_member *j = ctx;
    struct json *member;
    char id[17], text[300], key[2 * DER_MOST];
    CLEANUP_ARENA struct arena a;
    arena_init(&a, MEMORY_MOST);
    j->call = NULL;
    if (r->rc < 0 || json_parse(&a, r->body, NULL, &member, NULL) < 0) {
        failed(j, r->rc < 0 ? r->message : "malformed response");
        return;
    }
    snprintf(id, sizeof id, "%016llx", (unsigned long long)j->o.id);
    struct str keys = json_path_str(member, "status.keys");
    if (!cstr_eq(json_path_cstr(member, "spec.id"), id)) {
        str_shorten_format(text, sizeof text,
                           "the name is taken by another member (%.16s): set another name, or `kubectl delete member %s` if it is gone",
                           json_path_cstr(member, "spec.id"), j->o.env->start.node_name);
        failed(j, text);
    } else if (j->has_keys) {
        str_shorten_format(text, sizeof text, "waits for the state from the leader, which must reach this node at %s%s",
                           j->o.address, str_is(json_path_str(member, "spec.address"), j->o.address)
                                             ? "" : ": set that as spec.address of its Member");
        say(j, text);
        wait(j, RETRY_MS, look);
    } else if (!str_eq(json_path_str(member, "spec.key"),
                       str_make(key, base64_encode(key, buf_str(&j->public_der).p, buf_len(&j->public_der))))) {
        failed(j, "this node has lost the key that its Member names: delete that Member with kubectl");
    } else if (keys.n) {
        adopt(j, keys);
    } else {
        say(j, "waits for the leader to seal the cluster's keys. A leader on a Linux host needs --peer-listen 0.0.0.0:2380");
        wait(j, LOOK_MS, look);
    }
}

static void look(struct join_member *j)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, MEMORY_MOST);
    char *path = member_path(j, &a);
    if (path)
        request(j, "GET", path, STR(""), looked);
    else
        failed(j, err_text(-E_NOMEM));
}

static void created(void *ctx, const struct client_reply *r)
{
    struct join_member *j = ctx;
    j->call = NULL;
    if (r->rc < 0 && r->rc != -E_EXISTS)
        failed(j, r->message);
    else
        look(j);
}

static void create(struct join_member *j)
{
    char id[17], key[2 * DER_MOST];
    CLEANUP_BUF struct buf body;
    buf_init(&body, 8192);
    snprintf(id, sizeof id, "%016llx", (unsigned long long)j->o.id);
    size_t n = base64_encode(key, buf_str(&j->public_der).p, buf_len(&j->public_der));
    json_format(&body,
                "{\"apiVersion\":\"machine.keelson.dev/v1alpha1\",\"kind\":\"Member\",\"metadata\":{\"name\":\"%s\"},"
                "\"spec\":{\"id\":\"%s\",\"address\":\"%s\",\"key\":\"%.*s\"}}",
                j->o.env->start.node_name, id, j->o.address, (int)n, key);
    if (body.failed)
        failed(j, err_text(-E_NOMEM));
    else
        request(j, "POST", "/apis/machine.keelson.dev/v1alpha1/members", buf_str(&body), created);
}

/* ---- who is the cluster? ---- */

/* Before it is a member: one that then does not serve could cost the cluster its quorum. */
static void cluster_read(void *ctx, const struct client_reply *r)
{
    struct join_member *j = ctx;
    struct err err = {0};
    j->call = NULL;
    const int rc = cluster_adopt_response(j->o.env, r, &err);
    if (rc == 0) {
        create(j);
    } else if (rc == -E_UNAVAILABLE) {
        failed(j, r->rc < 0 ? r->message : err.text);
    } else {
        say(j, err.text);
        wait(j, RETRY_MS, begin);
    }
}

static void say_finding(void *ctx, const char *text)
{
    role_env_status(ctx, "%s", text);
}

static void found(void *ctx, const struct join_found *found)
{
    struct join_member *j = ctx;
    memcpy(j->servers, found->servers, found->count * sizeof found->servers[0]);
    j->server_count = found->count;
    buf_clear(&j->ca_pem);
    buf_append_str(&j->ca_pem, found->ca_pem);
    join_files_write_discovered_ca(j->o.dir_fd, found->ca_pem);
    join_find_free(j->find);
    j->find = NULL;
    const int rc = j->ca_pem.failed ? -E_NOMEM : dial(j);
    if (rc < 0)
        failed(j, err_text(rc));
    else
        request(j, "GET", CLUSTER_NET_PATH, STR(""), cluster_read);
}

static void wanted(void *arg, int rc, struct str der, struct str why)
{
    struct join_member *j = arg;
    struct role_env *env = j->o.env;
    struct join_find_options o = {.site = {env->loop, env->net, &env->start.net, &env->start.join, say_finding, env},
                                  .token = j->o.token,
                                  .found = found,
                                  .ctx = j};
    (void)why;
    if (rc == -E_CLOSED || j->finished)
        return;
    if (rc == 0 && !der.n && !j->has_keys) {
        j->has_keys = true;
        wait(j, STATE_MS, begin);
        return;
    }
    buf_clear(&j->public_der);
    buf_append_str(&j->public_der, der);
    if (rc < 0 || j->public_der.failed || (rc = join_find_new(&o, &j->find)) < 0)
        failed(j, err_text(rc < 0 ? rc : -E_NOMEM));
}

static void begin(struct join_member *j)
{
    hang_up(j);
    j->server_count = 0;
    int rc = keys_client_wanted(j->o.keys, wanted, j);
    if (rc < 0)
        wait(j, RETRY_MS, begin);
}

int join_member_new(const struct join_member_options *o, struct join_member **ret_join)
{
    struct join_member *j = mem_zalloc(sizeof *j);
    if (!j)
        return -E_NOMEM;
    j->o = *o;
    loop_timer_init(&j->timer, fired, j);
    buf_init(&j->public_der, DER_MOST);
    buf_init(&j->ca_pem, 64 * 1024);
    begin(j);
    *ret_join = j;
    return 0;
}

void join_member_finish(struct join_member *j)
{
    if (!j || j->finished)
        return;
    j->finished = true;
    hang_up(j);
    join_find_free(j->find);
    j->find = NULL;
    loop_timer_cancel(j->o.env->loop, &j->timer);
    mem_wipe(j->token, sizeof j->token);
    role_env_status(j->o.env, "%s", "");
}

bool join_member_is_ignored(const struct start_join *join, int dir_fd, struct str ca_pem, bool alone)
{
    /* One that has joined may still name a CA that was revoked since. */
    return join->role == JOIN_CONTROL_PLANE &&
           (join->ca_hash[0] ? join_info_check_ca(ca_pem, join->ca_hash, NULL) < 0 : alone) &&
           !file_exists(dir_fd, JOIN_DISCOVERED_CA);
}

void join_member_free(struct join_member *j)
{
    if (!j)
        return;
    hang_up(j);
    join_find_free(j->find);
    loop_timer_cancel(j->o.env->loop, &j->timer);
    buf_done(&j->public_der);
    buf_done(&j->ca_pem);
    mem_wipe(j->token, sizeof j->token);
    mem_free(j);
}
