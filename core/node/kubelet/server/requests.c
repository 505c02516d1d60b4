/* Logs, exec, attach and port-forward behind their HTTP requests. See server_int.h. */
#include "lib/base/limits.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/context.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/sandbox.h"
#include "node/kubelet/server/server_int.h"
#include "lib/port/fd.h"
#include "lib/net/http/websocket.h"

enum { UPGRADE_OUT_BYTES = 8 * 1024 * 1024 };

/* false: the request has been refused. */
static bool admit(struct request *q, struct pool_slot *slot)
{
    char text[CLIENT_POOL_MESSAGE_BYTES];
    const int rc = server_take_stream(q->server, q->pod, slot);
    if (rc == -E_TOO_MANY)
        request_fail(q, 429, "%s", client_pool_refusal(&q->server->streams, holder_of_namespace(str_of(q->pod->namespace)).text, text));
    else if (rc < 0)
        request_fail(q, 500, "out of memory");
    return rc == 0;
}

/* ---- logs ---- */

static void log_revoked(void *ctx)
{
    struct request *q = ctx;
    if (q->http)
        http_reply_abort(q->http);
    q->http = NULL;
    request_free(q);
}

static bool log_data(void *ctx, struct str bytes)
{
    struct request *q = ctx;
    if (q->log_socket)
        return log_socket_data(q->log_socket, bytes);
    http_reply_write(q->http, bytes);
    return http_reply_unsent(q->http) <= CONN_HIGH;
}

static void log_end(void *ctx)
{
    struct request *q = ctx;
    if (q->log_socket) {
        log_socket_end(q->log_socket);
        return;
    }
    http_reply_end(q->http);
    q->http = NULL;
    request_free(q);
}

static bool log_alive(void *ctx)
{
    const struct request *q = ctx;
    const struct container *c = q->container;
    return c->now.attempt == q->attempt && !c->now.exited && c->pod->state < POD_REMOVING;
}

void requests_logs_drained(struct request *q)
{
    if (q->logread)
        logread_resume(q->logread);
}

static struct logread_options log_options(struct request *q)
{
    const struct pod_log_options *wanted = &q->log_options;
    struct logread_options o = {.follow = wanted->follow, .timestamps = wanted->timestamps,
                                .tail_lines = wanted->tail_lines, .limit_bytes = wanted->limit_bytes,
                                .since_us = wanted->since_time_us};
    int64_t now_us = loop_realtime_ns(q->server->node->loop) / 1000;
    if (wanted->since_seconds > 0 && wanted->since_seconds < now_us / 1000000)
        o.since_us = now_us - wanted->since_seconds * 1000000;
    return o;
}

static void log_opened(void *ctx, const struct runtime_result *r, const struct runtime_streams *s)
{
    static const struct logread_handlers handlers = {log_data, log_end, log_alive};
    static const struct http_header plain = {{"content-type", 12}, {"text/plain; charset=utf-8", 25}};
    struct request *q = ctx;
    int fd = r->rc == 0 ? s->out : -1;
    q->busy = false;
    if (!q->http) {
        fd_close(fd);
        request_free(q);
        return;
    }
    if (fd < 0) {
        request_fail(q, r->rc == -E_NOT_FOUND ? 404 : 500, "unable to open the log of container %s: %s",
                     q->container->name, r->message);
        return;
    }
    struct logread_options o = log_options(q);
    const char *path = container_log_path(&q->arena, q->container, q->attempt);
    if (!path || logread_new(q->server->node, fd, path, &o, &handlers, q, &q->logread) < 0) {
        fd_close(fd);
        request_fail(q, 500, "out of memory");
        return;
    }
    if (!q->websocket)
        http_reply(q->http, 200, &plain, 1, -1);
    else
        (void)!log_socket_new(q);
}

/* Which run's log is meant; false: answered with why there is none. */
static bool choose_attempt(struct request *q)
{
    const struct container *c = q->container;
    bool waiting = container_waiting(c) || c->state == CONTAINER_CREATING;
    const struct instance *current = waiting && !c->now.exited ? &c->last : &c->now;
    const struct instance *previous = waiting ? current : &c->last;
    if (q->log_options.previous) {
        if (!previous->id[0] || !previous->exited) {
            request_fail(q, 400, "previous terminated container \"%s\" in pod \"%s\" not found", c->name, c->pod->name);
            return false;
        }
        q->attempt = previous->attempt;
        return true;
    }
    if (!current->id[0]) {
        request_fail(q, 400, "container \"%s\" in pod \"%s\" is waiting to start: %s", c->name, c->pod->name,
                     c->waiting_reason ? c->waiting_reason : "ContainerCreating");
        return false;
    }
    q->attempt = current->attempt;
    return true;
}

void requests_logs(struct request *q)
{
    struct runtime *rt = q->server->node->runtime;
    struct err err = {0};
    if (pod_log_options_decode(&q->query, &q->log_options, &err) < 0) {
        request_fail(q, err_http_status(err.code), "%s", err.text);
        return;
    }
    pool_slot_init(&q->slot, log_revoked, q);
    if (!choose_attempt(q) || !admit(q, &q->slot))
        return;
    const char *path = container_log_path(&q->arena, q->container, q->attempt);
    if (!path) {
        request_fail(q, 500, "out of memory");
        return;
    }
    if (q->attempt == q->container->now.attempt && !q->log_options.follow)
        q->container->now.log_read = true;
    q->busy = true;
    rt->ops->log_open(rt->self, path, log_opened, q);
}

/* ---- streams ---- */

struct upgrade { /* an upgraded connection */
    struct list link;
    struct server *server;
    struct conn *conn;
    struct stream *stream;
    struct buf out;
    bool finishing, closed;
    struct loop_task free_task;
    struct pool_slot slot;
};

static void upgrade_free(void *ctx)
{
    struct upgrade *u = ctx;
    loop_task_cancel(&u->free_task);
    pool_slot_release(&u->slot);
    list_remove(&u->link);
    stream_free(u->stream);
    conn_free(u->conn);
    buf_done(&u->out);
    mem_free(u);
}

void upgrades_free(struct server *s)
{
    struct upgrade *u, *next;
    LIST_EACH_SAFE (u, next, &s->upgrades, link)
        upgrade_free(u);
}

void server_exec_exited(struct server *s, uint64_t session, const struct runtime_exit *e)
{
    struct upgrade *u, *next;
    if (!s)
        return;
    LIST_EACH_SAFE (u, next, &s->upgrades, link)
        if (u->stream && stream_exec_exited(u->stream, session, e))
            return;
}

static void flush(void *ctx)
{
    struct upgrade *u = ctx;
    struct str all = buf_str(&u->out);
    if (all.n && conn_write(u->conn, all) == 0)
        buf_clear(&u->out);
}

static size_t unsent(void *ctx)
{
    struct upgrade *u = ctx;
    return conn_unsent(u->conn);
}

static void pause_input(void *ctx, bool paused)
{
    struct upgrade *u = ctx;
    conn_pause(u->conn, paused);
}

static void finish(void *ctx)
{
    struct upgrade *u = ctx;
    flush(u);
    if (!u->finishing)
        conn_finish(u->conn);
    u->finishing = true;
    if (u->closed)
        loop_defer(u->server->node->loop, &u->free_task);
}

static void conn_data(void *ctx, struct str bytes)
{
    struct upgrade *u = ctx;
    if (u->stream && !u->finishing && stream_feed(u->stream, bytes) < 0)
        finish(u);
}

static void conn_drained(void *ctx)
{
    struct upgrade *u = ctx;
    flush(u);
    if (u->stream && !u->finishing)
        stream_drained(u->stream);
}

static void conn_closed(void *ctx, int rc, const char *message)
{
    struct upgrade *u = ctx;
    (void)rc, (void)message;
    u->closed = true;
    if (!u->stream || !stream_hang_up(u->stream))
        upgrade_free(u);
}

/* NULL: there is no command. */
static const char **arguments(struct request *q, const struct json *command)
{
    size_t count = 0;
    const char **args = command ? arena_zalloc(&q->arena, (json_count(command) + 1) * sizeof *args) : NULL;
    for (const struct json *word = json_first(command); word && args; word = word->next)
        args[count++] = json_cstr(word);
    return args;
}

/* false: answered with what is wrong with them. */
static bool ports(struct request *q, const struct json *wanted, struct stream_options *o)
{
    uint16_t *list = arena_zalloc(&q->arena, STREAM_PORTS * sizeof *list);
    if (!list)
        request_fail(q, 500, "out of memory");
    else if (!json_count(wanted))
        request_fail(q, 400, "query parameter \"port\" is required");
    else if (json_count(wanted) > STREAM_PORTS)
        request_fail(q, 400, "at most %d ports can be forwarded over one connection", STREAM_PORTS);
    else {
        for (const struct json *port = json_first(wanted); port; port = port->next)
            list[o->port_count++] = (uint16_t)json_i64(port, 0);
        o->ports = list;
        return true;
    }
    return false;
}

/* Does the container's input outlive a client that attaches to it? */
static bool input_stays(struct request *q)
{
    const struct json *spec =
        container_spec(json_get(pod_tree(q->pod, &q->arena), "spec"), q->container);
    return json_path_bool(spec, "stdin", false) &&
           (!json_path_bool(spec, "stdinOnce", false) || json_path_bool(spec, "tty", false));
}

/* Everything that can be refused is refused before the connection is upgraded. */
static bool stream_options(struct request *q, bool exec, bool port_forward, struct stream_options *ret_o)
{
    struct stream_options o = {.node = q->server->node, .pod = q->pod, .port_forward = port_forward,
                               .framing = q->websocket ? STREAM_WEBSOCKET : STREAM_SPDY};
    struct json *wanted;
    struct err err = {0};
    enum pod_stream stream = port_forward ? POD_PORT_FORWARD : exec ? POD_EXEC : POD_ATTACH;
    if (pod_stream_options_decode(&q->arena, &q->query, stream, POD_QUERY_KUBELET, &wanted, &err) < 0) {
        request_fail(q, err_http_status(err.code), "%s", err.text);
        return false;
    }
    if (!q->websocket && !q->spdy) {
        request_fail(q, 400, "unable to upgrade: missing upgrade headers in request");
        return false;
    }
    o.protocol = stream_choose(o.framing, port_forward, q->protocols);
    if (!o.protocol || (q->websocket && !q->websocket_key.n)) {
        request_fail(q, 403, "unable to upgrade: unable to negotiate protocol: client supports [" STR_FMT "]",
                     STR_ARG(q->protocols));
        return false;
    }
    if (port_forward) {
        *ret_o = o;
        return o.framing == STREAM_SPDY || cstr_eq(o.protocol, "SPDY/3.1+portforward.k8s.io") ||
               ports(q, json_get(wanted, "ports"), ret_o);
    }
    o.container_id = q->container->now.id;
    o.session = (struct session_options){.args = arguments(q, json_get(wanted, "command")),
                                         .tty = json_path_bool(wanted, "tty", false),
                                         .in = json_path_bool(wanted, "stdin", false),
                                         .out = json_path_bool(wanted, "stdout", false),
                                         .error = json_path_bool(wanted, "stderr", false),
                                         .stays = !exec && input_stays(q),
                                         .no_early_output = q->container->now.log_read};
    if (exec && !o.session.args)
        request_fail(q, 400, "you must specify at least 1 command");
    else if (!o.session.in && !o.session.out && !o.session.error)
        request_fail(q, 400, "you must specify at least 1 of stdin, stdout, stderr");
    else {
        *ret_o = o;
        return true;
    }
    return false;
}

struct conn *request_upgrade(struct request *q, const char *protocol, const struct conn_handlers *handlers, void *ctx)
{
    char accept[WEBSOCKET_ACCEPT_TEXT];
    struct http_header headers[4] = {{STR("connection"), STR("Upgrade")}, {STR("upgrade"), STR("SPDY/3.1")}};
    headers[2] = (struct http_header){STR("x-stream-protocol-version"), str_of(protocol)};
    size_t count = 3;
    if (q->websocket) {
        websocket_accept(q->websocket_key, accept);
        headers[1].value = STR("websocket");
        headers[2] = (struct http_header){STR("sec-websocket-accept"), str_of(accept)};
        if (protocol[0])
            headers[count++] = (struct http_header){STR("sec-websocket-protocol"), str_of(protocol)};
    }
    struct http_request *http = q->http;
    q->http = NULL;
    struct conn *conn = http_request_upgrade(http, headers, count, handlers, ctx);
    if (conn)
        conn_set_linger(conn, CONN_RELAYED_LINGER_MS);
    return conn;
}

/* After a restart, a container that the API knows as running is IDLE until the runtime's state has been read. */
static bool may_be_running(const struct container *c)
{
    if (c->state == CONTAINER_IDLE && !node_pod_recovered(c->pod->node, c->pod->uid))
        return c->now.id[0] && !c->now.exited;
    return container_running(c) || c->state == CONTAINER_PRE_STOP || c->state == CONTAINER_STOPPING;
}

void requests_stream(struct request *q, bool exec, bool port_forward)
{
    static const struct conn_handlers handlers = {NULL, conn_data, conn_drained, conn_closed};
    struct stream_options o;
    if (!port_forward && !may_be_running(q->container)) {
        request_fail(q, 404, "container not found (\"%s\")", q->container->name);
        return;
    }
    if (port_forward && !sandbox_is_running(q->pod)) {
        request_fail(q, 404, "pod %s is not running", q->pod->name);
        return;
    }
    if (!stream_options(q, exec, port_forward, &o))
        return;
    struct upgrade *u = mem_zalloc(sizeof *u);
    if (!u) {
        request_fail(q, 500, "out of memory");
        return;
    }
    pool_slot_init(&u->slot, upgrade_free, u);
    if (!admit(q, &u->slot)) {
        mem_free(u);
        return;
    }
    u->server = q->server;
    loop_task_init(&u->free_task, upgrade_free, u);
    buf_init(&u->out, UPGRADE_OUT_BYTES);
    list_push_back(&q->server->upgrades, &u->link);
    u->conn = request_upgrade(q, o.protocol, &handlers, u);
    struct stream_conn conn = {&u->out, flush, unsent, pause_input, finish, u};
    if (!u->conn || stream_new(&o, &conn, &u->stream) < 0)
        upgrade_free(u);
    request_free(q);
}
