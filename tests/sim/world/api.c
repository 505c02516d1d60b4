/* See api.h. One task runs the event loop of all clients. */
#include "api.h"

#include "kernel.h"
#include "kube/client/https.h"

enum { REQUEST_MS = 12 * 1000, BODY_BYTES = 1 << 28 };

struct world_api {
    struct client client;
    struct tls_context *tls;
    char *token;
    int references;
};

struct call {
    struct world_api *api;
    const struct client_request *request;
    bool (*event)(void *ctx, const char *type, const struct json *object);
    void *ctx;
    struct thread *waiter;
    struct loop_task start;
    struct client_call *pending;
    struct buf body;
    struct err failure;
    int status;
    bool finished;
};

static struct loop *loop;

/* ---- the loop ---- */

static int64_t monotonic_ns(void *ctx)
{
    (void)ctx;
    return sim.now_ns;
}

static int64_t realtime_ns(void *ctx)
{
    (void)ctx;
    return world_realtime_ns(WORKSTATION);
}

static int set_events(void *streams, int fd, unsigned events, void *tag)
{
    return streams_set(streams, WORKSTATION, fd, events, tag);
}

static int wait_events(void *streams, int timeout_ms, struct poll_event *ret_events, int max)
{
    const int64_t until_ns = timeout_ms < 0 ? NEVER : sim.now_ns + timeout_ms * MS;
    thread_wait(MIN(until_ns, streams_due(streams, WORKSTATION)));
    return streams_ready(streams, WORKSTATION, ret_events, max);
}

static void run_loop(void *ctx)
{
    (void)ctx;
    kernel.api_thread = kernel.current;
    sim_fail("the loop of the API clients has ended: %s", err_text(loop_run(loop)));
}

static struct loop *shared_loop(void)
{
    static const struct poll_ops ops = {.monotonic_ns = monotonic_ns,
                                        .realtime_ns = realtime_ns,
                                        .set = set_events,
                                        .wait = wait_events};
    if (loop)
        return loop;
    if (loop_new((struct poll){&ops, kernel.streams}, &loop) < 0)
        sim_fail("cannot create an event loop");
    task_start(run_loop, NULL);
    return loop;
}

void world_serve(uint16_t port, struct http_server_options options)
{
    struct http_server *server;
    options.loop = shared_loop();
    options.net = streams_net(kernel.streams, WORKSTATION);
    options.listen_fd = streams_listen(kernel.streams, WORKSTATION, port);
    if (http_server_new(&options, &server) < 0)
        sim_fail("cannot serve port %u", port);
}

/* ---- clients ---- */

struct kubeconfig world_kubeconfig(struct str text)
{
    struct json *merged = json_new(&sim.arena, JSON_OBJECT);
    struct kubeconfig k;
    struct err err = {0};
    const char *paths[3];
    if (kubeconfig_merge(&sim.arena, merged, "kubeconfig", text, &err) < 0 ||
        kubeconfig_select(&sim.arena, merged, &(struct kubeconfig_flags){0}, &k, paths, &err) < 0)
        sim_fail("the scenario's kubeconfig: %s", err.text);
    return k;
}

static struct tls_context *tls_of(struct str kubeconfig, bool with_certificate)
{
    const struct kubeconfig k = world_kubeconfig(kubeconfig);
    struct tls_context *tls;
    struct err err = {0};
    const struct tls_config config = {.library = TLS_OPENSSL,
                                      .trust_pem = k.ca_pem,
                                      .cert_chain_pem = with_certificate ? k.cert_pem : STR(""),
                                      .key_pem = with_certificate ? k.key_pem : STR(""),
                                      .peer = TLS_PEER_REQUIRED};
    if (tls_context_new(&config, &tls, &err) < 0)
        sim_fail("the scenario's kubeconfig: %s", err.text);
    return tls;
}

struct world_api *world_api_open(int machine, struct str kubeconfig, const char *token)
{
    struct world_api *api = kernel_alloc(sizeof *api);
    api->tls = tls_of(kubeconfig, !token);
    api->token = token && token[0] ? strdup(token) : NULL;
    api->references = 1;
    const struct client_https_options o = {.loop = shared_loop(),
                                           .net = streams_net(kernel.streams, WORKSTATION),
                                           .tls = api->tls,
                                           .server = world_address(machine, API_PORT),
                                           .bearer_token = api->token,
                                           .user_agent = "scenario"};
    if (client_https_new(&o, &api->client) < 0)
        sim_fail("cannot create an API client");
    return api;
}

void world_api_close(struct world_api *api)
{
    if (!api || --api->references)
        return;
    client_https_free(&api->client);
    tls_context_release(api->tls);
    free(api->token);
    free(api);
}

/* ---- requests ---- */

static void finish(struct call *c)
{
    c->finished = true;
    thread_wake(c->waiter, sim.now_ns);
}

static void got_head(void *ctx, int status)
{
    ((struct call *)ctx)->status = status;
}

static void deliver_event(struct call *c, struct str line)
{
    CLEANUP_ARENA struct arena arena;
    struct json *event;
    arena_init(&arena, BODY_BYTES);
    if (json_parse(&arena, line, NULL, &event, NULL) < 0)
        sim_fail("%s: an event is not JSON", c->request->path);
    if (!c->event(c->ctx, json_path_cstr(event, "type"), json_get(event, "object")))
        finish(c);
}

static void got_data(void *ctx, struct str bytes)
{
    struct call *c = ctx;
    buf_append_str(&c->body, bytes);
    while (c->event && c->status == 200 && !c->finished) {
        const char *line = buf_str(&c->body).p, *end = memchr(line, '\n', buf_len(&c->body));
        if (!end)
            break;
        deliver_event(c, str_make(line, (size_t)(end - line)));
        buf_consume(&c->body, (size_t)(end + 1 - line));
    }
}

static void got_end(void *ctx, int rc, const char *message)
{
    struct call *c = ctx;
    c->pending = NULL;
    if (rc < 0)
        err_set(&c->failure, -rc, "%s", message);
    finish(c);
}

/* On the loop, whose clock is current only there. */
static void start_call(void *ctx)
{
    static const struct client_handlers handlers = {
        .head = got_head, .data = got_data, .end = got_end};
    struct call *c = ctx;
    const struct client *client = &c->api->client;
    const int rc = client->ops->send(client->self, c->request, &handlers, c, &c->pending);
    if (rc < 0)
        got_end(c, rc, err_text(rc));
}

static struct str perform(struct call *c, int64_t until_ns)
{
    c->api->references++;
    c->waiter = kernel.current;
    buf_init(&c->body, BODY_BYTES);
    loop_task_init(&c->start, start_call, c);
    loop_defer(loop, &c->start);
    thread_wake(kernel.api_thread, sim.now_ns);
    while (!c->finished && sim.now_ns < until_ns)
        thread_wait(until_ns);
    loop_task_cancel(&c->start);
    if (c->pending)
        c->api->client.ops->cancel(c->api->client.self, c->pending);
    world_api_close(c->api);
    const struct str body = arena_str(&sim.arena, buf_str(&c->body));
    buf_done(&c->body);
    return body;
}

struct response world_send(struct world_api *api, const struct client_request *request)
{
    struct client_request bounded = *request;
    struct call c = {.api = api, .request = &bounded};
    if (!bounded.timeout_ms)
        bounded.timeout_ms = REQUEST_MS;
    struct response r = {.text = perform(&c, NEVER)};
    if (c.failure.code)
        return (struct response){.message = sim_text("%s", c.failure.text), .text = STR("")};
    r.status = c.status;
    (void)!json_parse(&sim.arena, r.text, NULL, &r.body, NULL);
    r.message = r.status < 300 ? "" : r.body ? json_path_cstr(r.body, "message") : r.text.p;
    return r;
}

struct response world_request(struct world_api *api, const char *method, const char *path,
                              const char *body)
{
    const struct client_request request = {
        .method = method,
        .path = path,
        .content_type = cstr_eq(method, "PATCH") ? "application/merge-patch+json" : NULL,
        .body = str_of(body ? body : "")};
    return world_send(api, &request);
}

int world_watch(struct world_api *api, const char *path, int seconds,
                bool (*event)(void *ctx, const char *type, const struct json *object), void *ctx)
{
    const struct client_request request = {.method = "GET", .path = path, .timeout_ms = -1};
    struct call c = {.api = api, .request = &request, .event = event, .ctx = ctx};
    perform(&c, sim.now_ns + seconds * SECOND);
    return c.status;
}
