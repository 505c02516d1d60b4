/*
 * See rescue.h.
 *
 *   start --identity--> serving --two ticks without a client or a session--> exit
 *                         `--a tick with one, or new addresses: identity again
 */
#include "machine/rescue/rescue.h"

#include "lib/base/log.h"
#include "lib/ipc/operation.h"
#include "lib/port/credentials.h"
#include "machine/rescue/identity.h"
#include "machine/rescue/requests.h"

enum { TICK_MS = 5000, IDLE_TICKS = 2, PEM_MAX_BYTES = 4096 };

struct rescue {
    struct rescue_server server; /* first: see show */
    struct role_env *env;
    struct operation_client operations;
    struct crypto_key *key;
    struct rescue_identity identity;
    struct http_server *http;
    struct conn_group connections;
    struct loop_timer tick;
    bool identifying;
    uint64_t requests_seen;
    unsigned idle_ticks;
    struct err failure;
};

/* The supervisor keeps it for the console. */
static void show(struct rescue_server *s)
{
    const struct rescue *r = (const struct rescue *)s;
    unsigned char buffer[2 * RESCUE_NOTICE_BYTES];
    struct imsg_out m;
    imsg_begin(&m, buffer, sizeof buffer, MSG_RESCUE, 0);
    imsg_put_cstr(&m, TAG_TEXT, r->identity.notice);
    imsg_put_cstr(&m, TAG_VALUE, s->memory.access.code);
    imsg_put_cstr(&m, TAG_FLAGS, r->identity.fingerprint);
    role_env_send(r->env, &m);
}

static int listen_with(struct rescue *r, struct tls_context *tls, struct err *err)
{
    struct http_server_options o = {.loop = r->env->loop,
                                    .net = r->env->net,
                                    .tls = tls,
                                    .listen_fd = role_env_socket(r->env, ROLE_SOCKET_RESCUE),
                                    .group = &r->connections,
                                    .handlers = &rescue_handlers,
                                    .ctx = &r->server};
    int rc = http_server_new(&o, &r->http);
    if (rc < 0)
        return err_set(err, -rc, "HTTP server: %s", err_text(rc));
    role_env_ready(r->env);
    return 0;
}

static int use_identity(struct rescue *r, const struct json *found, struct err *err)
{
    struct rescue_memory *memory = &r->server.memory;
    struct rescue_identity_options o = {.found = found,
                                        .key = r->key,
                                        .tls = r->identity.tls,
                                        .kept = &memory->certificate,
                                        .node_name = r->env->start.node_name,
                                        .ca_hash = r->env->start.join.ca_hash,
                                        .now_s = loop_realtime_ns(r->env->loop) / 1000000000};
    struct err why = {0};
    int rc = rescue_identity_init(&o, &r->identity, err);
    if (rc < 0)
        return rc;
    if (r->identity.is_new && rescue_memory_store(r->env, memory, &why) < 0)
        log_warn("the next process will have another certificate: %s", why.text);
    r->server.has_trust = r->identity.has_trust;
    show(&r->server);
    return r->http ? 0 : listen_with(r, r->identity.tls, err);
}

static void use_revocations(struct rescue *r, const struct json *found)
{
    int rc = revocation_list_load(&r->server.revocations, json_path_str(found, "revocations"));
    if (rc < 0)
        log_err("revoked certificates may be accepted: node/%s: %s", REVOCATIONS_FILE,
                err_text(rc));
    revocation_list_enforce(&r->server.revocations, &r->connections);
}

/* If the data directory hangs or is unusable, join.ca_hash can still admit an administrator. */
static void identified(void *ctx, const struct operation_result *result)
{
    struct rescue *r = ctx;
    struct err err = {0};
    r->identifying = false;
    if (result->rc == -E_UNAVAILABLE) /* the node is shutting down */
        return;
    if (result->rc == 0)
        use_revocations(r, result->body);
    int rc = result->rc < 0 ? err_set(&err, -result->rc, "%s", result->message)
                            : use_identity(r, result->body, &err);
    if (rc == 0)
        return;
    log_warn("cannot use the node's certificates: %s", err.text);
    if (!r->http && use_identity(r, NULL, &r->failure) < 0)
        loop_stop(r->env->loop);
}

static void identify(void *ctx)
{
    struct rescue *r = ctx;
    const struct machine_operations *operations = &r->server.operations;
    CLEANUP_ARENA struct arena a;
    CLEANUP_BUF struct buf pem;
    arena_init(&a, (size_t)16 * PEM_MAX_BYTES);
    buf_init(&pem, PEM_MAX_BYTES);
    if (r->identifying)
        return;
    struct json *arguments = json_new(&a, JSON_OBJECT);
    int rc = crypto_key_public_pem(r->key, &pem);
    json_set_cstr(&a, arguments, "name", r->env->start.node_name);
    json_set_bool(&a, arguments, "worker", r->env->start.join.role == JOIN_WORKER);
    json_set_str(&a, arguments, "publicKey", buf_str(&pem));
    if (rc == 0)
        rc = a.failed ? -E_NOMEM
                      : operations->request(operations->self, OPERATION_RESCUE_IDENTITY, arguments,
                                            -1, identified, r);
    r->identifying = rc == 0;
    if (rc < 0)
        log_warn("cannot request the node's certificates: %s", err_text(rc));
}

static void tick(void *ctx)
{
    struct rescue *r = ctx;
    bool active = !r->http || http_server_connections(r->http) > 0 ||
                  r->server.request_count != r->requests_seen;
    r->requests_seen = r->server.request_count;
    r->idle_ticks = rescue_session_is_open(&r->server) || active ? 0 : r->idle_ticks + 1;
    if (r->idle_ticks == IDLE_TICKS) {
        loop_stop(r->env->loop);
        return;
    }
    loop_timer_set(r->env->loop, &r->tick, TICK_MS);
    if (active) /* the node may have learned its CA since */
        identify(r);
}

static void received(void *ctx, struct imsg_in *m)
{
    struct rescue *r = ctx;
    operation_client_receive(&r->operations, m);
}

static void reported(void *ctx, const struct machine_report *report)
{
    struct rescue_server *s = ctx;
    (void)report; /* it is valid only during this call */
    machine_report_get(&(struct imsg_in){.fields = buf_str(&s->watch.last)}, &s->report);
}

int rescue_role_run(struct role_env *env, struct err *err)
{
    struct rescue r = {.env = env, .server = {.env = env, .code_changed = show}};
    r.server.operations = operation_client_init(&r.operations, env);
    log_service_init(&r.server.logs, env->loop, r.server.operations);
    conn_group_init(&r.connections);
    loop_timer_init(&r.tick, tick, &r);
    role_env_on_message(env, received, &r);
    role_env_on_addrs(env, identify, &r);
    list_init(&r.server.streams);
    machine_report_watch(&r.server.watch, env, reported, &r.server);
    int rc = rescue_memory_load(env, &r.server.memory, err);
    if (rc == 0 && (rc = crypto_key_parse(str_of(r.server.memory.key_pem), &r.key, err)) == 0) {
        tick(&r);
        rc = role_env_loop(env, err);
    }
    if (rc == 0 && r.failure.code)
        rc = err_set(err, r.failure.code, "%s", r.failure.text);
    loop_timer_cancel(env->loop, &r.tick);
    if (r.http)
        http_server_free(r.http);
    rescue_session_end(&r.server);
    machine_report_unwatch(&r.server.watch);
    log_service_done(&r.server.logs);
    revocation_list_done(&r.server.revocations);
    tls_context_release(r.identity.tls);
    crypto_key_free(r.key);
    return rc;
}
