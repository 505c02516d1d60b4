/*
 * One request of the HTTP client. See url_client.h.
 *
 *   step --> pool, or url_connect --> exchange --> end
 *    ^------ redirect, Retry-After, stale connection ---'
 *
 * Each exchange begins from the timer `step`, so that no handler runs inside a caller's function.
 */
#include <inttypes.h>
#include <stdio.h>

#include "lib/base/str_buffer.h"
#include "lib/net/http/http_client.h"
#include "lib/net/http/retry_after.h"
#include "lib/net/http/url_client_int.h"
#include "lib/net/http/url_proxy.h"

enum {
    MAX_HEAD_BYTES = 64 * 1024,
    MAX_DISCARDED_BYTES = 64 * 1024, /* of a redirect's body, to keep the connection */
    SAMPLE_MS = 1000,
    SECOND_LOOK_MS = 10,
};

enum outcome { AWAITED, DELIVERED, REPEATED }; /* of an exchange's response */

struct url_request {
    struct url_client *client;
    struct loop *loop;
    struct arena arena;
    struct url_request_options o; /* copies; method, body and headers change with redirects */
    struct http_header *headers;  /* with room for Proxy-Authorization */
    struct http_url first, url;
    bool first_local;
    unsigned redirects, retries;
    struct loop_timer step, deadline, stall;
    int64_t started_ms;

    struct url_route route;
    struct url_connect *connect;
    struct http_call *call;
    struct conn *conn; /* the call's */
    bool local, reused, avoid_pool;
    enum outcome outcome;
    int64_t wait_ms; /* before a repeated request */
    size_t discarded_bytes;
    int64_t progress_ms;
    struct conn_sample sample;
    bool overdue;

    bool writing; /* a streamed body is incomplete */
    int64_t written_bytes;
    bool paused;
    struct buf body;
    struct url_result result;
    struct err failure; /* found inside a caller's function, and reported by `step` */
    bool in_handler, ended;
};

const char *url_status_text(int status, char out[URL_STATUS_TEXT])
{
    const char *text = http_status_text(status);
    STR_MUST_FORMAT(out, URL_STATUS_TEXT,
                    cstr_eq(text, http_status_text(0)) ? "HTTP %d" : "HTTP %d %s", status, text);
    return out;
}

/* ---- ending ---- */

static void disconnect(struct url_request *r)
{
    loop_timer_cancel(r->loop, &r->stall);
    url_connect_free(r->connect);
    http_call_free(r->call);
    r->connect = NULL;
    r->call = NULL;
    r->conn = NULL;
}

static void stop(struct url_request *r)
{
    r->ended = true;
    disconnect(r);
    loop_timer_cancel(r->loop, &r->step);
    loop_timer_cancel(r->loop, &r->deadline);
}

static void destroy(struct url_request *r)
{
    url_tls_unref(r->o.tls);
    buf_done(&r->body);
    arena_done(&r->arena);
    mem_free(r);
}

void url_request_cancel(struct url_request *r)
{
    if (!r)
        return;
    stop(r);
    if (!r->in_handler)
        destroy(r);
}

/* After a caller's handler. False: the request is gone. */
static bool leave(struct url_request *r)
{
    r->in_handler = false;
    if (!r->ended)
        return true;
    destroy(r);
    return false;
}

static void end(struct url_request *r, int rc, const char *message)
{
    r->result.rc = rc;
    r->result.message = message;
    r->result.body = rc == 0 ? buf_str(&r->body) : STR("");
    if (r->connect)
        r->result.stage = url_connect_stage(r->connect);
    /* If the server has vanished, each of its idle connections would cost another timeout. */
    if (rc == -E_TIMEOUT && r->reused && r->outcome == AWAITED)
        url_pool_clear(r->client, &r->route);
    stop(r);
    r->in_handler = true;
    r->o.end(r->o.ctx, &r->result);
    destroy(r);
}

/* Ends it with "HOST: ...". */
PRINTF_LIKE(3, 4) static void fail(struct url_request *r, int rc, const char *format, ...)
{
    char host[HTTP_HOST_BYTES + 16], text[sizeof r->failure.text];
    va_list ap;
    va_start(ap, format);
    str_shorten_vformat(text, sizeof text, format, ap);
    va_end(ap);
    http_url_host(&r->url, host);
    err_set(&r->failure, -rc, "%s: %s", host, text);
    end(r, rc, r->failure.text);
}

static void fail_later(struct url_request *r, int code, const char *why)
{
    err_set(&r->failure, code, "%s", why);
    disconnect(r);
    loop_timer_set(r->loop, &r->step, 0);
}

static void succeed(struct url_request *r)
{
    char host[HTTP_HOST_BYTES + 16], status[URL_STATUS_TEXT], text[sizeof host + 100];
    http_url_host(&r->url, host);
    str_shorten_format(text, sizeof text, "%s responded with %s", host,
                       url_status_text(r->result.status, status));
    end(r, 0, text);
}

/* ---- timeouts ---- */

static const char *duration(int64_t ms, char out[32])
{
    STR_MUST_FORMAT(out, 32, "%" PRId64 " %s", ms % 1000 ? ms : ms / 1000, ms % 1000 ? "ms" : "s");
    return out;
}

static void on_deadline(void *ctx)
{
    static const char *const awaited[] = {[URL_STAGE_LOOKUP] = "the name lookup",
                                          [URL_STAGE_CONNECT] = "the connection",
                                          [URL_STAGE_PROXY] = "the proxy",
                                          [URL_STAGE_TLS] = "the TLS handshake",
                                          [URL_STAGE_RESPONSE] = "the response"};
    struct url_request *r = ctx;
    char text[32];
    r->result.deadline_exceeded = true;
    fail(r, -E_TIMEOUT, "timed out after %s, waiting for %s", duration(r->o.deadline_ms, text),
         awaited[r->connect ? url_connect_stage(r->connect) : r->result.stage]);
}

static void note_progress(struct url_request *r)
{
    r->progress_ms = loop_now_ms(r->loop);
    r->overdue = false;
}

static void repeat(struct url_request *r)
{
    disconnect(r);
    loop_timer_set(r->loop, &r->step, r->wait_ms);
}

/* Samples the upload, and fails the request if nothing has moved for too long. */
static void check_progress(void *ctx)
{
    struct url_request *r = ctx;
    char text[32];
    const bool advanced = conn_output_advanced(r->conn, &r->sample), sending = r->sample.backlog;
    if (advanced || (r->paused && r->outcome == DELIVERED) || (r->writing && !sending))
        note_progress(r);
    const bool awaiting = r->outcome == AWAITED && !sending && !r->writing;
    const int64_t limit_ms = awaiting ? r->o.response_ms : r->o.stall_ms;
    const int64_t left_ms = r->progress_ms + limit_ms - loop_now_ms(r->loop);
    if (limit_ms < 0) {
        if (sending || r->writing)
            loop_timer_set(r->loop, &r->stall, SAMPLE_MS);
    } else if (left_ms > 0) {
        const bool sample = (sending || r->writing) && left_ms > SAMPLE_MS;
        loop_timer_set(r->loop, &r->stall, sample ? SAMPLE_MS : left_ms);
    } else if (!r->overdue) {
        /* This process may have been the one that stood still: timers run before input is read. */
        r->overdue = true;
        loop_timer_set(r->loop, &r->stall, SECOND_LOOK_MS);
    } else if (r->outcome == REPEATED) {
        repeat(r);
    } else {
        fail(r, -E_TIMEOUT, "%s for %s",
             awaiting  ? "the server did not respond"
             : sending ? "the server stopped accepting data"
                       : "the server stopped sending",
             duration(limit_ms, text));
    }
}

/* The limit that applies has changed. */
static void restart_stall_timer(struct url_request *r)
{
    int64_t ms = SAMPLE_MS;
    if (r->o.stall_ms > 0 && r->o.stall_ms / CONN_SAMPLES < ms)
        ms = r->o.stall_ms / CONN_SAMPLES;
    if (r->o.response_ms > 0 && r->o.response_ms / CONN_SAMPLES < ms)
        ms = r->o.response_ms / CONN_SAMPLES;
    note_progress(r);
    loop_timer_set(r->loop, &r->stall, ms);
}

/* ---- redirects and retries ---- */

static bool is_one_of(struct str word, const char *const *words)
{
    while (*words && !str_eq_nocase(word, str_of(*words)))
        words++;
    return *words != NULL;
}

/* Keeps either only the named headers, or all others. */
static void filter_headers(struct url_request *r, const char *const *names, bool keep)
{
    size_t n = 0;
    for (size_t i = 0; i < r->o.header_count; i++)
        if (is_one_of(r->headers[i].name, names) == keep)
            r->headers[n++] = r->headers[i];
    r->o.header_count = n;
}

static int check_redirect(const struct url_request *r, const struct http_url *next, bool with_body,
                          struct err *err)
{
    char host[HTTP_HOST_BYTES + 16];
    const char *why = NULL;
    if (r->redirects == URL_MAX_REDIRECTS)
        return err_set(err, E_LIMIT, "more than %d redirects", URL_MAX_REDIRECTS);
    if (http_url_same_origin(&r->url, next))
        return 0;
    if (r->url.https && !next->https && !r->o.redirect_to_http)
        why = "it leads from https to http";
    else if (r->o.redirects == URL_REDIRECTS_SAME_ORIGIN)
        why = "it leads to another server";
    else if (with_body)
        why = "another server would receive the request's body";
    else if (url_tls_has_identity(r->o.tls))
        why = "another server would receive the client certificate";
    http_url_host(next, host);
    return why ? err_set(err, E_FORBIDDEN, "refused to follow the redirect to %s://%s: %s",
                         next->https ? "https" : "http", host, why)
               : 0;
}

static int redirect(struct url_request *r, int status, struct str location, struct err *err)
{
    static const char *const harmless[] = {"accept", "accept-encoding", "range", "user-agent",
                                           NULL};
    static const char *const of_body[] = {"content-type", "content-encoding", NULL};
    const bool to_get = status <= 303 && !cstr_eq(r->o.method, "HEAD");
    struct http_url next;
    int rc = http_url_resolve(&r->url, location, &next, err);
    if (rc < 0)
        return err_wrap(err, rc, "redirect");
    if ((rc = check_redirect(r, &next, !to_get && r->o.body.n, err)) < 0)
        return rc;
    if (to_get) {
        r->o.method = "GET";
        r->o.body = STR("");
        filter_headers(r, of_body, false);
    }
    if (!http_url_same_origin(&r->url, &next))
        filter_headers(r, harmless, true);
    r->redirects++;
    r->url = next;
    return 0;
}

static bool follows(const struct url_request *r, int status)
{
    return r->o.redirects != URL_REDIRECTS_NONE && !r->o.streamed &&
           ((status >= 301 && status <= 303) || status == 307 || status == 308);
}

static bool waits(const struct url_request *r, int status, int64_t wait_ms)
{
    return (status == 429 || status >= 500) && !r->o.streamed && r->retries < r->o.max_retries &&
           wait_ms >= 0 && wait_ms <= URL_MAX_RETRY_AFTER_MS &&
           (!r->o.deadline_ms || loop_now_ms(r->loop) + wait_ms < r->started_ms + r->o.deadline_ms);
}

/* The server may have closed a pooled connection just as the request was sent. */
static bool was_stale(const struct url_request *r)
{
    static const char *const safe[] = {"GET", "HEAD", "OPTIONS", "PUT", "DELETE", NULL};
    return r->reused && r->outcome == AWAITED &&
           (r->o.idempotent || is_one_of(str_of(r->o.method), safe));
}

/* ---- an exchange ---- */

static void deliver_head(struct url_request *r, const struct http_head *head, int64_t wait_ms)
{
    r->outcome = DELIVERED;
    r->result.status = head->status;
    r->result.retry_after_ms = wait_ms;
    http_call_pause(r->call, r->paused);
    if (!r->o.on_head)
        return;
    r->in_handler = true;
    r->o.on_head(r->o.ctx, head, &r->result);
    leave(r);
}

static void on_head(void *ctx, const struct http_head *head)
{
    struct url_request *r = ctx;
    const struct http_proxy *proxy = r->route.proxy;
    const struct str location = http_header_get(head, "location");
    const int64_t wait_ms =
        retry_after_ms(http_header_get(head, "retry-after"), http_header_get(head, "date"),
                       loop_realtime_ns(r->loop) / 1000000000);
    struct err err = {0};
    restart_stall_timer(r);
    if (head->status == 101) {
        fail(r, -E_SYNTAX, "the server switched protocols without being asked to");
    } else if (head->status == 407 && proxy && !r->route.https) {
        r->result.stage = URL_STAGE_PROXY;
        int rc = url_proxy_refusal(proxy, head->status, &err);
        fail(r, rc, "the proxy %s:%u: %s", proxy->host, proxy->port, err.text);
    } else if (follows(r, head->status) && location.n) {
        int rc = redirect(r, head->status, location, &err);
        r->outcome = REPEATED;
        if (rc < 0) {
            r->result.status = head->status;
            fail(r, rc, "%s", err.text);
        }
    } else if (waits(r, head->status, wait_ms)) {
        r->outcome = REPEATED;
        r->retries++;
        r->wait_ms = wait_ms;
    } else {
        deliver_head(r, head, wait_ms);
    }
}

static void on_body(void *ctx, struct str bytes)
{
    struct url_request *r = ctx;
    note_progress(r);
    if (r->outcome == REPEATED) {
        if ((r->discarded_bytes += bytes.n) > MAX_DISCARDED_BYTES)
            repeat(r);
    } else if (r->o.on_body) {
        r->in_handler = true;
        r->o.on_body(r->o.ctx, bytes);
        leave(r);
    } else if (bytes.n > r->o.max_body_bytes - buf_len(&r->body)) {
        fail(r, -E_TOO_LARGE, "the response is larger than %zu bytes", r->o.max_body_bytes);
    } else {
        buf_append_str(&r->body, bytes);
        if (r->body.failed)
            fail(r, -E_NOMEM, "out of memory for the response");
    }
}

static void exchange_failed(struct url_request *r, int rc, const char *message)
{
    if (was_stale(r)) {
        r->avoid_pool = true;
        repeat(r);
    } else if (cstr_eq(message, err_text(E_CLOSED))) {
        fail(r, rc, "the server closed the connection unexpectedly");
    } else {
        fail(r, rc, "%s", message);
    }
}

static void on_end(void *ctx, int rc, const char *message)
{
    struct url_request *r = ctx;
    /* A response can come before the server has read the whole request. */
    struct conn *conn = rc == 0 && !http_call_unsent(r->call) ? http_call_take_conn(r->call) : NULL;
    if (conn)
        url_pool_put(r->client, &r->route, conn, r->local);
    if (r->outcome == REPEATED)
        repeat(r);
    else if (rc == 0)
        succeed(r);
    else
        exchange_failed(r, rc, message);
}

static void on_drained(void *ctx)
{
    struct url_request *r = ctx;
    if (!r->writing)
        return;
    r->in_handler = true;
    r->o.writable(r->o.ctx);
    leave(r);
}

static void exchange(void *ctx, struct conn *conn, bool local)
{
    static const struct http_call_handlers handlers = {on_head, on_body, on_end, on_drained};
    struct url_request *r = ctx;
    const bool first = http_url_same_origin(&r->url, &r->first);
    const struct http_proxy *forwarder = r->route.https ? NULL : r->route.proxy;
    const char *target = r->o.target && !r->redirects ? r->o.target : r->url.target;
    char host[HTTP_HOST_BYTES + 16];
    http_url_host(&r->url, host);
    if (forwarder)
        target = arena_printf(&r->arena, "http://%s%s", host, target);
    struct http_call_options o = {.loop = r->loop,
                                  .method = r->o.method,
                                  .target = target,
                                  .host = first && r->o.host ? r->o.host : host,
                                  .headers = r->headers,
                                  .header_count = r->o.header_count,
                                  .body = r->o.body,
                                  .streamed = r->o.streamed,
                                  .stream_length = r->o.stream_length,
                                  .bare_lf = true,
                                  .handlers = &handlers,
                                  .ctx = r};
    if (forwarder && forwarder->authorization[0])
        r->headers[o.header_count++] =
            (struct http_header){STR("Proxy-Authorization"), str_of(forwarder->authorization)};
    disconnect(r);
    r->result.stage = URL_STAGE_RESPONSE;
    r->local = local;
    r->first_local |= first && local;
    int rc = target ? http_call_new(&o, conn, &r->call) : -E_NOMEM;
    if (rc < 0) {
        conn_free(conn);
        exchange_failed(r, rc, rc == -E_TOO_LARGE ? "the request is too large" : err_text(rc));
        return;
    }
    r->conn = conn;
    r->sample = (struct conn_sample){0};
    r->writing = r->o.streamed;
    restart_stall_timer(r);
    on_drained(r);
}

/* ---- finding a connection ---- */

static bool allow_local(void *ctx)
{
    struct url_request *r = ctx;
    if (r->o.allow_local)
        return r->o.allow_local(r->o.ctx, &r->url);
    return r->first_local || http_url_same_origin(&r->url, &r->first);
}

static void on_connect_failed(void *ctx, const struct err *err)
{
    end(ctx, -err->code, err->text);
}

static void choose_route(struct url_request *r)
{
    const struct url_client *c = r->client;
    const bool first = http_url_same_origin(&r->url, &r->first);
    struct url_route *route = &r->route;
    struct str name = str_of(first && r->o.server_name ? r->o.server_name : r->url.host);
    name.n -= str_ends(name, STR("."));
    *route = (struct url_route){
        .https = r->url.https, .port = r->url.port, .tls = r->url.https ? r->o.tls : NULL};
    STR_MUST_COPY(route->host, sizeof route->host, str_of(r->url.host));
    STR_MUST_COPY(route->server_name, sizeof route->server_name, name);
    if (first)
        route->address = r->o.address;
    if (!r->o.direct && !route->address.family)
        route->proxy = r->o.proxy_local ? c->proxies[r->url.https] : url_proxy_of(c, &r->url);
}

static void connect_route(struct url_request *r)
{
    const struct url_connect_options o = {.client = r->client,
                                          .route = &r->route,
                                          .timeout_ms = r->o.connect_ms,
                                          .allow_local = allow_local,
                                          .opened = exchange,
                                          .failed = on_connect_failed,
                                          .ctx = r};
    struct net_addr literal;
    int rc;
    r->result.stage = URL_STAGE_CONNECT;
    if (r->route.proxy && net_addr_parse(str_of(r->url.host), false, &literal) == 0 &&
        net_addr_is_local(&literal) && !allow_local(r))
        fail(r, -E_FORBIDDEN, "refused to connect to a local address");
    else if ((rc = url_connect_start(&o, &r->connect)) < 0)
        fail(r, rc, "%s", err_text(rc));
}

static void on_step(void *ctx)
{
    struct url_request *r = ctx;
    bool local = false;
    if (r->failure.code) {
        fail(r, -r->failure.code, "%s", r->failure.text);
        return;
    }
    r->outcome = AWAITED;
    r->wait_ms = 0;
    r->discarded_bytes = 0;
    choose_route(r);
    struct conn *conn =
        r->avoid_pool || r->o.streamed ? NULL : url_pool_take(r->client, &r->route, &local);
    if (conn && local && !allow_local(r)) {
        url_pool_put(r->client, &r->route, conn, local);
        conn = NULL;
    }
    r->avoid_pool = false;
    r->reused = conn != NULL;
    if (conn)
        exchange(r, conn, local);
    else
        connect_route(r);
}

/* ---- the caller's functions ---- */

static bool is_token(struct str s)
{
    for (size_t i = 0; i < s.n; i++)
        if (s.p[i] <= ' ' || s.p[i] > '~' || strchr("\"(),/:;<=>?@[\\]{}", s.p[i]))
            return false;
    return s.n > 0;
}

static bool is_one_line(struct str s)
{
    return str_find_byte(s, '\r') < 0 && str_find_byte(s, '\n') < 0 && str_find_byte(s, 0) < 0;
}

static int check_options(const struct url_request_options *o, struct err *err)
{
    static const char *const reserved[] = {"host", "content-length", "transfer-encoding", NULL};
    size_t head_bytes = 0;
    if (o->method && !is_token(str_of(o->method)))
        return err_set(err, E_BAD_REQUEST, "invalid HTTP method");
    if (str_of(o->server_name).n >= HTTP_HOST_BYTES || (o->host && strpbrk(o->host, "\r\n ")))
        return err_set(err, E_BAD_REQUEST, "invalid host name");
    for (const struct http_header *h = o->headers; h && h < o->headers + o->header_count; h++) {
        if (!is_token(h->name) || is_one_of(h->name, reserved))
            return err_set(err, E_BAD_REQUEST, "invalid HTTP header name");
        if (!is_one_line(h->value))
            return err_set(err, E_BAD_REQUEST, "invalid value of the HTTP header " STR_FMT,
                           STR_ARG(h->name));
        head_bytes += h->name.n + h->value.n + 4;
    }
    if (head_bytes > MAX_HEAD_BYTES)
        return err_set(err, E_TOO_LARGE, "the request's headers exceed %d bytes", MAX_HEAD_BYTES);
    if (o->body.n >= CONN_OUTPUT_MAX)
        return err_set(err, E_TOO_LARGE, "the request's body exceeds %d bytes", CONN_OUTPUT_MAX);
    return 0;
}

static bool copy_options(struct url_request *r, const struct url_request_options *o)
{
    struct arena *a = &r->arena;
    bool has_agent = false;
    r->headers = arena_alloc(a, (o->header_count + 2) * sizeof *r->headers);
    if (!r->headers)
        return false;
    for (size_t i = 0; i < o->header_count; i++) {
        const struct http_header *h = &o->headers[i];
        r->headers[i] = (struct http_header){arena_str(a, h->name), arena_str(a, h->value)};
        has_agent |= str_eq_nocase(h->name, STR("user-agent"));
    }
    if (!has_agent)
        r->headers[r->o.header_count++] = (struct http_header){STR("User-Agent"), STR("keelson")};
    r->o.method = o->method ? arena_strdup(a, o->method) : "GET";
    r->o.body = o->body.n ? arena_str(a, o->body) : STR("");
    r->o.server_name = o->server_name ? arena_strdup(a, o->server_name) : NULL;
    r->o.host = o->host ? arena_strdup(a, o->host) : NULL;
    r->o.target = o->target ? arena_strdup(a, o->target) : NULL;
    return !a->failed;
}

static void set_defaults(struct url_request_options *o)
{
    o->connect_ms = o->connect_ms ? o->connect_ms : URL_CONNECT_MS;
    o->stall_ms = o->stall_ms ? o->stall_ms : URL_STALL_MS;
    o->response_ms = o->response_ms ? o->response_ms : o->deadline_ms ? -1 : o->stall_ms;
    o->max_body_bytes = o->max_body_bytes ? o->max_body_bytes : URL_BODY_BYTES;
}

int url_request_start(struct url_client *c, const struct url_request_options *o,
                      struct url_request **ret_request, struct err *err)
{
    int rc = check_options(o, err);
    if (rc < 0)
        return rc;
    struct url_request *r = mem_zalloc(sizeof *r);
    if (!r)
        return err_set(err, E_NOMEM, "out of memory");
    r->client = c;
    r->loop = c->o.loop;
    r->o = *o;
    r->o.tls = url_tls_ref(o->tls ? o->tls : c->default_tls);
    set_defaults(&r->o);
    arena_init(&r->arena, 2 * CONN_OUTPUT_MAX);
    buf_init(&r->body, r->o.max_body_bytes + 1);
    rc = copy_options(r, o) ? http_url_parse(o->url, &r->first, err)
                            : err_set(err, E_NOMEM, "out of memory");
    if (rc < 0) {
        destroy(r);
        return rc;
    }
    r->url = r->first;
    r->result = (struct url_result){.message = "", .retry_after_ms = -1, .url = &r->url};
    r->started_ms = loop_now_ms(r->loop);
    loop_timer_init(&r->step, on_step, r);
    loop_timer_init(&r->deadline, on_deadline, r);
    loop_timer_init(&r->stall, check_progress, r);
    loop_timer_set(r->loop, &r->step, 0);
    if (o->deadline_ms)
        loop_timer_set(r->loop, &r->deadline, o->deadline_ms);
    *ret_request = r;
    return 0;
}

void url_request_pause(struct url_request *r, bool paused)
{
    if (r->paused == paused)
        return;
    r->paused = paused;
    if (!r->call || r->outcome != DELIVERED)
        return;
    note_progress(r);
    http_call_pause(r->call, paused);
}

bool url_request_write(struct url_request *r, struct str bytes)
{
    if (r->ended || r->failure.code)
        return false;
    r->written_bytes += (int64_t)bytes.n;
    if (!r->writing || (r->o.stream_length >= 0 && r->written_bytes > r->o.stream_length)) {
        fail_later(r, E_BAD_REQUEST, "the request's body is longer than announced, or too early");
        return false;
    }
    if (!http_call_unsent(r->call) && !r->sample.backlog)
        note_progress(r);
    int rc = http_call_write(r->call, bytes);
    if (rc < 0 && rc != -E_CLOSED) /* else the connection reports its end, or a response */
        fail_later(r, -rc, "the request's body cannot be queued");
    return rc == 0 && http_call_unsent(r->call) < CONN_HIGH;
}

void url_request_write_end(struct url_request *r)
{
    if (r->ended || r->failure.code)
        return;
    int rc = r->writing && r->written_bytes >= r->o.stream_length ? http_call_write_end(r->call)
                                                                  : -E_BAD_REQUEST;
    r->writing = false;
    if (rc < 0 && rc != -E_CLOSED)
        fail_later(r, -rc, "the request's body is shorter than announced");
    else
        restart_stall_timer(r);
}
