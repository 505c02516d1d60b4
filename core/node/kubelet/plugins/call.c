/* One gRPC call to a plugin. Calls are rare, so each connects again: no connection can be stale. */
#include "lib/base/backoff.h"
#include "lib/net/http/grpc_client.h"
#include "lib/port/fd.h"
#include "node/kubelet/context.h"
#include "node/kubelet/plugins/plugins_int.h"

/* A plugin may make itself known a moment before it listens. */
enum { CONNECT_TRIES = 7, CONNECT_FIRST_MS = 50 };

struct plugin_call {
    struct list link;
    struct plugins *plugins;
    struct arena memory;
    struct plugin_request r;
    struct str message, reply;
    struct grpc_client *client;
    struct loop_timer timer; /* the next try, the deadline, or the end */
    unsigned tries;
    bool connecting, over;
    struct err failure;
    enum grpc_status status;
};

const char *plugin_status_name(enum grpc_status status)
{
    static const char *const names[] = {
        "OK",       "Canceled",       "Unknown",          "InvalidArgument",   "DeadlineExceeded",
        "NotFound", "AlreadyExists",  "PermissionDenied", "ResourceExhausted", "FailedPrecondition",
        "Aborted",  "OutOfRange",     "Unimplemented",    "Internal",          "Unavailable",
        "DataLoss", "Unauthenticated"};
    return (size_t)status < sizeof names / sizeof names[0] ? names[status] : "Unknown";
}

static void call_free(struct plugin_call *c)
{
    c->over = true;
    grpc_client_free(c->client);
    loop_timer_cancel(c->plugins->node->loop, &c->timer);
    list_remove(&c->link);
    arena_done(&c->memory);
    mem_free(c);
}

static void end(struct plugin_call *c, const char *failure)
{
    if (c->over)
        return;
    c->over = true;
    if (failure)
        err_set(&c->failure, E_UNAVAILABLE, "%s", failure);
    if (!c->connecting)
        loop_timer_set(c->plugins->node->loop, &c->timer, 0);
}

static void on_message(void *ctx, struct str bytes)
{
    struct plugin_call *c = ctx;
    if (c->over)
        return;
    if (!proto_well_formed(bytes))
        end(c, "the plugin's response is not a valid protobuf message");
    else if (c->r.each)
        c->r.each(c->plugins, c->r.key, bytes);
    else if (!(c->reply = arena_str(&c->memory, bytes)).p)
        end(c, "the plugin's response is too large");
}

static void on_end(void *ctx, enum grpc_status status, const char *message, bool lost)
{
    struct plugin_call *c = ctx;
    struct err text;
    if (!c->over)
        c->status = status;
    err_set(&text, E_UNAVAILABLE, "rpc error: code = %s desc = %s", plugin_status_name(status),
            message);
    end(c, status == GRPC_OK ? NULL : lost ? message : text.text);
}

static void on_closed(void *ctx, const char *message)
{
    end(ctx, message);
}

static int send_on(struct plugin_call *c, int fd)
{
    static const struct grpc_client_handlers handlers = {on_message, on_end};
    const struct node *n = c->plugins->node;
    const struct grpc_client_options o = {
        .loop = n->loop, .net = n->o.net, .authority = "localhost", .closed = on_closed, .ctx = c};
    const struct grpc_client_request q = {
        .path = c->r.method, .message = c->message, .timeout_s = c->r.timeout_s};
    struct grpc_client_call *call;
    int rc = grpc_client_adopt(&o, fd, &c->client);
    if (rc < 0) {
        fd_close(fd);
        return rc;
    }
    if (c->r.timeout_s)
        loop_timer_set(n->loop, &c->timer, (int64_t)c->r.timeout_s * 1000);
    return grpc_client_send(c->client, &q, &handlers, c, &call);
}

static void connected(void *ctx, const struct runtime_result *r, const struct runtime_streams *s)
{
    struct plugin_call *c = ctx;
    c->connecting = false;
    if (c->over) {
        if (r->rc == 0)
            fd_close(s->out);
        call_free(c);
    } else if (r->rc == 0) {
        int rc = send_on(c, s->out);
        if (rc < 0)
            end(c, err_text(rc));
    } else if (r->rc != -E_FORBIDDEN && c->tries < CONNECT_TRIES) {
        loop_timer_set(c->plugins->node->loop, &c->timer,
                       backoff_delay(CONNECT_FIRST_MS, INT64_MAX, c->tries++));
    } else {
        end(c, r->message);
    }
}

static void on_timer(void *ctx)
{
    struct plugin_call *c = ctx;
    struct runtime *rt = c->plugins->node->runtime;
    if (c->over) {
        const struct plugin_result r = {c->failure.code ? c->failure.text : NULL, c->status,
                                        c->client != NULL, c->reply};
        if (c->r.done)
            c->r.done(c->plugins, c->r.key, r.failure, r.reply);
        if (c->r.finished)
            c->r.finished(c->r.ctx, &r);
        call_free(c);
    } else if (c->client) {
        c->status = GRPC_DEADLINE_EXCEEDED;
        end(c, "the plugin timed out");
    } else {
        c->connecting = true;
        rt->ops->plugin_open(rt->self, RUNTIME_PLUGIN_CONNECT, c->r.socket, STR(""), connected, c);
    }
}

struct plugin_call *plugin_call(struct plugins *pl, const struct plugin_request *r)
{
    struct plugin_call *c = mem_alloc(sizeof *c);
    if (!c)
        return NULL;
    *c = (struct plugin_call){.plugins = pl, .r = *r, .reply = STR(""), .status = GRPC_UNAVAILABLE};
    list_push_back(&pl->calls, &c->link);
    loop_timer_init(&c->timer, on_timer, c);
    arena_init(&c->memory, 2 * GRPC_CLIENT_SENDING_MAX);
    c->r.socket = arena_strdup(&c->memory, r->socket);
    c->r.method = arena_strdup(&c->memory, r->method);
    c->r.key = arena_strdup(&c->memory, r->key);
    c->message = r->message ? arena_str(&c->memory, buf_str(r->message)) : STR("");
    if (c->memory.failed || (r->message && r->message->failed)) {
        call_free(c);
        return NULL;
    }
    loop_timer_set(pl->node->loop, &c->timer, 0);
    return c;
}

void plugin_call_cancel(struct plugin_call *c)
{
    if (!c)
        return;
    c->r.done = NULL;
    c->r.finished = NULL;
    end(c, NULL);
}

void plugin_calls_free(struct plugins *pl)
{
    while (!list_empty(&pl->calls))
        call_free(LIST_FIRST(&pl->calls, struct plugin_call, link));
}
