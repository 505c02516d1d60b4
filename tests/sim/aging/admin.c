/* The administrator's workstation: a kubeconfig that is kept for nine years, and requests over TLS.
 */
#include <stdarg.h>
#include <stdio.h>

#include "aging.h"

enum { TEXT_BYTES = 8192, PEM_BYTES = 64 * 1024, POLL_MS = 250, REQUEST_MS = 12 * 1000 };

static struct {
    struct tls_context *tls, *anonymous_tls;
    struct client clients[PLANES];
    int64_t until_s;
} admin;

int admin_run(struct role_env *env, struct err *err)
{
    return role_env_loop(env, err);
}

const char *text(const char *format, ...)
{
    char bytes[TEXT_BYTES];
    va_list args;
    va_start(args, format);
    vsnprintf(bytes, sizeof bytes, format, args);
    va_end(args);
    return arena_strdup(&world.arena, bytes);
}

static struct str kubeconfig_field(const char *name)
{
    const char *at = strstr(buf_cstr(&world.kubeconfig), name);
    char *pem = arena_alloc(&world.arena, PEM_BYTES);
    size_t n;
    at = at ? at + strlen(name) : "";
    if (!pem || base64_decode(pem, &n, str_make(at, strcspn(at, "\n"))) < 0 || !n)
        fail("admin.kubeconfig has no %s", name);
    return str_make(pem, n);
}

static void open_client(const struct machine *plane, struct tls_context *tls, const char *token,
                        struct client *ret_client)
{
    const struct role_env *env = &world.workstation.processes[0].env;
    const struct client_https_options o = {.loop = env->loop,
                                           .net = env->net,
                                           .tls = tls,
                                           .server = streams_address(plane->host, API_PORT),
                                           .bearer_token = token,
                                           .user_agent = "admin"};
    if (client_https_new(&o, ret_client) < 0)
        fail("cannot create a client");
}

void admin_renew_kubeconfig(void)
{
    struct cert_info info;
    struct err err = {0};
    if (now_s() + YEAR_S < admin.until_s)
        return;
    struct tls_config config = {.trust_pem = kubeconfig_field("certificate-authority-data: "),
                                .peer = TLS_PEER_REQUIRED};
    for (int i = 0; i < PLANES; i++)
        client_https_free(&admin.clients[i]);
    tls_context_release(admin.tls);
    tls_context_release(admin.anonymous_tls);
    int rc = tls_context_new(&config, &admin.anonymous_tls, &err);
    config.cert_chain_pem = kubeconfig_field("client-certificate-data: ");
    config.key_pem = kubeconfig_field("client-key-data: ");
    if (rc < 0 || tls_context_new(&config, &admin.tls, &err) < 0 ||
        cert_parse(config.cert_chain_pem, &info, &err) < 0)
        fail("admin.kubeconfig: %s", err.text);
    admin.until_s = info.not_after_s;
    for (int i = 0; i < PLANES; i++)
        open_client(&world.machines[i], admin.tls, NULL, &admin.clients[i]);
}

struct client *admin_at(const struct machine *plane)
{
    return &admin.clients[plane->host];
}

struct machine *any_plane(void)
{
    size_t i = prng_below(&world.entropy, PLANES);
    while (!world.machines[i].on)
        i = (i + 1) % PLANES;
    return &world.machines[i];
}

static void responded(void *ctx, const struct client_reply *r)
{
    struct response *response = ctx;
    struct json *body = NULL;
    (void)!json_parse(&world.arena, arena_str(&world.arena, r->body), NULL, &body, NULL);
    *response = (struct response){r->status, arena_strdup(&world.arena, r->message), body};
}

static struct process *owner_of(const struct client *c)
{
    for (struct machine *m = world.machines; m < world.machines + MACHINES; m++)
        if (m->kubelet == c)
            return &m->processes[0];
    return &world.workstation.processes[0];
}

struct response request(struct client *c, const char *method, const char *path, const char *body)
{
    const struct client_request r = {
        .method = method, .path = path, .body = str_of(body), .timeout_ms = REQUEST_MS};
    struct process *owner = owner_of(c);
    const uint64_t restarts = owner->restarts;
    struct response response = {0};
    world.current = owner->machine;
    owner->wake_ns = world.now_ns;
    if (client_do(c, &r, responded, &response, NULL) < 0)
        fail("cannot send %s %s", method, path);
    while (!response.message && owner->running && owner->restarts == restarts)
        run_for(2 * MS);
    return response.message ? response : (struct response){.message = "the client has exited"};
}

const struct json *admin_do(const struct machine *plane, const char *method, const char *path,
                            const char *body)
{
    const struct response r = request(admin_at(plane), method, path, body);
    if (r.status < 200 || r.status > 299)
        fail("%s: %s %s: %d %s", plane->name, method, path, r.status, r.message);
    return r.body;
}

int bearer_get(const struct machine *plane, const char *token, const char *path)
{
    struct client client;
    open_client(plane, admin.anonymous_tls, token, &client);
    const int status = request(&client, "GET", path, "").status;
    client_https_free(&client);
    return status;
}

void await(int seconds, const char *(*why_not)(void *ctx), void *ctx)
{
    const int64_t until_ns = world.now_ns + seconds * SECOND;
    for (const char *why; (why = why_not(ctx)); run_for(POLL_MS * MS))
        if (world.now_ns > until_ns)
            fail("after %d s: %s", seconds, why);
}
