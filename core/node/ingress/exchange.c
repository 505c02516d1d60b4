/*
 * Proxies one HTTP request and its response. Bodies are streamed in both directions, with
 * back-pressure.
 *
 *   head --> decided --+--> local response
 *                      +--> attempt --sent--> waiting --head--> responding --> finished
 *                              ^__________________| failed
 *
 * External authentication (external_auth.c) precedes the first attempt. A failed attempt is retried
 * at another endpoint if nothing was sent or the method is idempotent (RFC 9110, section 9.2.2),
 * and the whole body so far is still buffered. An endpoint that got the request and then timed out
 * or responded never gets it again.
 */
#include "lib/net/url.h"
#include "node/ingress/ingress_int.h"
#include "node/ingress/target.h"

enum { EXCHANGE_BYTES = 2 * 1024 * 1024, CLIENT_LEFT = 499, LAST_WRITES_MS = 100 };
enum { MIN_PAUSE_MS = 60 * 1000 }; /* allowed to a client even if the backend gets less */
enum { INTERIM_BYTES = 256 };      /* counted for each 1xx beside its headers */

static void proceed(struct exchange *x);

static void drop_attempt(struct exchange *x)
{
    if (x->upstream)
        x->upstream->drop(x);
    x->upstream = NULL;
    x->call = NULL;
    x->backend_conn = NULL;
    x->sent = x->reused = x->has_input = false;
}

static void exchange_free(struct exchange *x)
{
    struct ingress *g = x->ingress;
    drop_attempt(x);
    loop_timer_cancel(g->loop, &x->timer);
    pool_slot_release(&x->slot);
    endpoint_unref(x->endpoint);
    client_limits_release(x->usage);
    route_set_unref(x->route ? x->route->set : NULL);
    buf_done(&x->kept);
    arena_done(&x->arena);
    mem_free(x);
    if (--g->exchanges == 0 && g->stopping)
        loop_timer_set(g->loop, &g->stop, LAST_WRITES_MS);
}

static void finish(struct exchange *x)
{
    telemetry_record(x);
    if (x->mirror.next)
        mirrors_abort(x);
    if (x->external_auth)
        exchange_free(x->external_auth);
    exchange_free(x);
}

/* The end of an external auth request. Without a response nobody passes. */
static void conclude(struct exchange *q)
{
    struct exchange *x = q->parent;
    x->status = q->responding ? q->status : 500;
    if (!q->responding && q->reason)
        x->reason = arena_printf(&x->arena, "external authentication: %s", q->reason);
    x->external_auth = NULL;
    exchange_free(q);
    proceed(x);
}

/* Our own response; where the backend's has begun, the client sees that break off. */
static void answer(struct exchange *x, int status)
{
    if (x->mirror.to) {
        mirror_end(x);
        return;
    }
    if (x->parent) {
        conclude(x);
        return;
    }
    if (x->responding) {
        http_reply_abort(x->request);
        finish(x);
        return;
    }
    struct str body =
        x->own_body.n
            ? x->own_body
            : str_of(arena_printf(&x->arena, "%d %s\n", status, http_status_text(status)));
    x->status = status;
    struct fields headers = forward_response(x, NULL);
    if (x->grpc || status == 204) {
        http_request_head_only(x->request);
        body.n = 0;
    }
    http_reply(x->request, x->grpc ? 200 : status, headers.at, headers.count, (int64_t)body.n);
    http_reply_write(x->request, body);
    http_reply_end(x->request);
    x->sent_bytes = (int64_t)body.n;
    finish(x);
}

static int64_t min_deadline(const struct exchange *x, int64_t wait_ms, int64_t since_ms,
                            int64_t limit_ms)
{
    int64_t left_ms = limit_ms ? since_ms + limit_ms - loop_now_ms(x->ingress->loop) : wait_ms;
    return left_ms < wait_ms ? left_ms : wait_ms;
}

/* For how long nothing may move. */
static int64_t silence_limit_ms(const struct exchange *x)
{
    const struct route *r = x->route;
    if (!x->sent)
        return r->connect_ms;
    if (x->responding && x->request)
        return x->held && r->idle_ms < MIN_PAUSE_MS ? MIN_PAUSE_MS : r->idle_ms;
    return x->complete || x->responding ? r->read_ms : r->send_ms;
}

/* Sets the timer for the next sample of progress. Returns false if a timeout has expired. */
static bool set_timer(struct exchange *x)
{
    const struct route *r = x->route;
    int64_t ms = silence_limit_ms(x);
    ms = min_deadline(x, ms ? ms / CONN_SAMPLES + 1 : 0, x->moved_ms, ms);
    ms = min_deadline(x, min_deadline(x, ms, x->began_ms, r->total_ms), x->attempt_began_ms,
                      r->attempt_ms);
    loop_timer_set(x->ingress->loop, &x->timer, ms);
    return ms > 0;
}

/* Something has moved: the time of silence begins again. */
static void moved(struct exchange *x)
{
    pool_slot_touch(&x->slot);
    x->moved_ms = loop_now_ms(x->ingress->loop);
    x->client_sample.backlog = x->backend_sample.backlog = false;
    x->reply_unsent = 0;
    (void)set_timer(x);
}

/* Is the client or the backend reading what is queued for it? No event says so until much of it
 * has left. */
static bool queues_advanced(struct exchange *x)
{
    bool advanced = x->backend_conn && conn_output_advanced(x->backend_conn, &x->backend_sample);
    if (!x->held)
        return advanced;
    const size_t before = x->reply_unsent;
    x->reply_unsent = http_reply_unsent(x->request);
    return http_reply_advanced(x->request, &x->client_sample) || x->reply_unsent < before ||
           advanced;
}

/* status: of the response if there is no endpoint to try. */
static void attempt(struct exchange *x, const struct endpoint *failed, int status)
{
    struct endpoint *e =
        endpoint_pick(x->ingress, x->route, x->backend, x->sticky, failed, x->excluded);
    if (!e) {
        answer(x, status);
        return;
    }
    x->reason = NULL;
    endpoint_unref(x->endpoint);
    x->endpoint = e;
    x->attempts++;
    x->attempt_began_ms = loop_now_ms(x->ingress->loop);
    x->upstream = x->backend->http2 && !x->upgrade ? &upstream_http2 : &upstream_http1;
    int rc = x->upstream->start(x);
    if (rc < 0)
        exchange_ended(x, rc, NULL);
    else if (!x->sent)
        moved(x);
}

static bool is_idempotent(const char *method)
{
    static const char *const methods[] = {"GET", "HEAD", "OPTIONS", "TRACE", "PUT", "DELETE"};
    for (size_t i = 0; i < sizeof methods / sizeof methods[0]; i++)
        if (cstr_eq(method, methods[i]))
            return true;
    return false;
}

static void exclude_endpoint(struct exchange *x)
{
    struct endpoint_exclusion *e = arena_alloc(&x->arena, sizeof *e);
    if (!e)
        return;
    e->next = x->excluded;
    memcpy(e->id, x->endpoint->id, sizeof e->id);
    x->excluded = e;
}

void exchange_ended(struct exchange *x, int rc, const char *message)
{
    if (rc == 0 && x->mirror.to) {
        mirror_end(x);
        return;
    }
    if (rc == 0 && x->parent) {
        conclude(x);
        return;
    }
    if (rc == 0) {
        http_reply_end(x->request);
        finish(x);
        return;
    }
    const int status = rc == -E_TIMEOUT ? 504 : 502;
    const bool received = x->sent && (x->has_input || rc == -E_SYNTAX || rc == -E_TIMEOUT);
    /* That a kept connection was closed meanwhile says nothing of the endpoint. */
    const bool stale = x->reused && !received && x->attempts == 1;
    const bool harmless = !x->sent || is_idempotent(x->method);
    if (!x->sent && !x->reused && rc != -E_BAD_REQUEST && rc != -E_TOO_LARGE)
        endpoint_mark_failed(x->endpoint);
    if (received)
        exclude_endpoint(x);
    x->reason = arena_strdup(&x->arena, message && *message ? message : err_text(rc));
    x->failures += !stale;
    drop_attempt(x);
    if (harmless && !x->spent && !x->arena.failed && x->failures < x->route->tries &&
        (stale || min_deadline(x, 1, x->began_ms, x->route->retry_ms) > 0) &&
        min_deadline(x, 1, x->began_ms, x->route->total_ms) > 0)
        attempt(x, stale ? NULL : x->endpoint, status);
    else
        answer(x, status);
}

static void on_timer(void *ctx)
{
    struct exchange *x = ctx;
    if (queues_advanced(x))
        x->moved_ms = loop_now_ms(x->ingress->loop);
    if (!set_timer(x))
        exchange_ended(x, -E_TIMEOUT,
                       x->held   ? "timed out waiting for the client"
                       : x->sent ? "timed out"
                                 : "timed out connecting");
}

static void spend(struct exchange *x)
{
    x->spent = true;
    buf_done(&x->kept);
}

static void pace_client(struct exchange *x)
{
    if (x->sent && buf_len(&x->kept) > BACKLOG_BYTES)
        spend(x);
    if (x->request)
        http_request_pause(x->request,
                           (x->sent ? x->upstream->unsent(x) : buf_len(&x->kept)) > BACKLOG_BYTES);
}

void exchange_sent(struct exchange *x)
{
    x->sent = true;
    if (x->has_body) {
        x->upstream->write(x, buf_str(&x->kept), x->complete);
        pace_client(x);
    }
    moved(x);
}

void exchange_drained(void *exchange)
{
    pace_client(exchange);
    moved(exchange);
}

/* The server has sent 100 Continue itself. The others have no back-pressure, so they are bounded.
 */
void exchange_interim(void *exchange, const struct http_head *head)
{
    struct exchange *x = exchange;
    if (!x->request || head->status <= 100)
        return;
    moved(x);
    if (x->interim_bytes > LIMIT_HEADER_BYTES)
        return;
    const struct fields headers = forward_response(x, head);
    x->interim_bytes += INTERIM_BYTES + head->header_count * sizeof *headers.at;
    for (size_t i = 0; i < headers.count; i++)
        x->interim_bytes += headers.at[i].name.n + headers.at[i].value.n;
    buffer_limit_account(x->ingress, x->interim_bytes);
    http_reply_interim(x->request, head->status, headers.at, headers.count);
}

void exchange_head(struct exchange *x, const struct http_head *head, bool whole)
{
    if (x->mirror.to) {
        x->responding = x->spent = true;
        return;
    }
    if (x->parent) { /* the body is awaited, for the connection's sake */
        x->status = external_auth_verdict(x->parent, head);
        x->responding = x->spent = true;
        return;
    }
    struct fields headers = forward_response(x, head);
    if (x->arena.failed) {
        answer(x, 503);
        return;
    }
    x->status = head->status;
    x->responding = true;
    spend(x);
    if (whole)
        http_request_head_only(x->request);
    http_reply(x->request, head->status, headers.at, headers.count, head->content_length);
    moved(x);
}

void exchange_body(void *exchange, struct str bytes)
{
    struct exchange *x = exchange;
    if (!x->request)
        return;
    x->sent_bytes += (int64_t)bytes.n;
    buffer_limit_account(x->ingress, bytes.n);
    http_reply_write(x->request, bytes);
    if (!x->held && http_reply_unsent(x->request) > BACKLOG_BYTES) {
        x->held = true;
        x->upstream->pause(x, true);
    }
    moved(x);
}

void exchange_trailers(struct exchange *x, const struct http_head *trailers)
{
    if (!x->request)
        return;
    const struct fields f = forward_trailers(x, trailers);
    if (x->arena.failed)
        answer(x, 503);
    else
        http_reply_trailers(x->request, f.at, f.count);
}

void exchange_upgraded(struct exchange *x, const struct http_head *head, struct conn *backend)
{
    struct fields headers = forward_response(x, head);
    x->status = head->status;
    pool_slot_release(&x->slot); /* for the tunnel */
    tunnel_join(x, http_request_upgrade(x->request, headers.at, headers.count, NULL, NULL),
                backend);
    finish(x);
}

static bool too_large(const struct exchange *x, int64_t bytes)
{
    return x->route->body_bytes > 0 && bytes > x->route->body_bytes;
}

int exchange_bad_request(struct exchange *x, const char *reason)
{
    x->reason = reason;
    x->own_body = str_of(arena_printf(&x->arena, "400 Bad Request: %s\n", reason));
    return 400;
}

/* This and `decide` return 0 for a request that goes on, else the status of our own response. */
static int find_route(struct exchange *x, const struct http_head *head)
{
    struct str raw;
    url_split(x->target, &raw, &x->query);
    if (target_host(&x->arena, x->authority, &x->host) < 0)
        return exchange_bad_request(x, "the host is not a valid ASCII name or IP address");
    const int rc = target_path(&x->arena, raw, &x->path, &x->dots);
    if (rc == -E_INVALID)
        return exchange_bad_request(x, "the path leads above the root");
    if (rc < 0)
        return exchange_bad_request(x, "the path has an invalid %-escape, %00, # or no leading /");
    int status = isolation_check_host(x);
    if (status)
        return status;
    struct route_query q = {.layer = x->layer,
                            .port = x->listener->port,
                            .scope = x->scope,
                            .host = x->host,
                            .path = x->path,
                            .query = x->query,
                            .head = head,
                            .arena = &x->arena};
    struct route *r = route_table_find(&x->ingress->table, &q);
    if (q.failed || !r)
        return q.failed ? exchange_bad_request(
                              x, "matching the request against the routes exceeds a limit")
                        : 404;
    x->route = r;
    r->set->refs++;
    if ((status = isolation_check_route(x)) || (status = access_check_path(x, &q)))
        return status;
    const struct backend *chosen = r->has_choices ? route_next_backend(r) : NULL;
    if (chosen)
        x->route = chosen->choice;
    return 0;
}

/* A group such as that of "/api(.*)" can make a segment ".." of what was none. */
static bool has_dot_segments(struct exchange *x)
{
    struct str path, query;
    bool dots;
    url_split(str_of(x->next_target ? x->next_target : ""), &path, &query);
    return target_path(&x->arena, path, &path, &dots) < 0 || dots ||
           target_loose(&x->arena, path, &path) < 0;
}

static void exchange_init(struct exchange *x)
{
    x->ingress->exchanges++;
    x->began_ms = loop_now_ms(x->ingress->loop);
    arena_init(&x->arena, EXCHANGE_BYTES);
    buf_init(&x->kept, EXCHANGE_BYTES);
    loop_timer_init(&x->timer, on_timer, x);
}

static bool add_external_auth(struct exchange *x, const struct http_head *head)
{
    if (!(x->external_auth = mem_alloc(sizeof *x)))
        return false;
    *x->external_auth =
        (struct exchange){.ingress = x->ingress, .parent = x, .route = x->route, .complete = true};
    x->route->set->refs++;
    exchange_init(x->external_auth);
    return external_auth_prepare(x->external_auth, head);
}

static int check_limits(struct exchange *x)
{
    return client_limits_admit_request(&x->ingress->client_limits, x->route, &x->client,
                                       &x->usage) < 0
               ? 503
               : 0;
}

static int over_share(struct exchange *x)
{
    x->own_body = STR("503 Service Unavailable: this site has too many requests in progress\n");
    return 503;
}

static void revoked(void *exchange)
{
    answer(exchange, over_share(exchange));
}

static int decide(struct exchange *x, const struct http_head *head)
{
    /* Each side gets its own framing, so another coding would reach the backend unannounced. */
    const struct str coding = x->has_body ? http_header_get(head, "transfer-encoding") : STR("");
    int status = coding.n && !str_eq_nocase(coding, STR("chunked")) ? 501 : find_route(x, head);
    if (status || (status = access_check_method(x)) ||
        (status = access_check_address(x->route, &x->client)) || (status = forward_to_https(x)) ||
        (x->route->limits && (status = check_limits(x))) ||
        (x->route->cors && (status = cors_decide(x, head))) ||
        (status = access_check_password(x, head)) || (status = forward_redirect(x)))
        return status;
    if (too_large(x, x->length))
        return 413;
    if (forward_is_loop(head))
        return 508;
    x->backend = route_next_backend(x->route);
    if (!x->backend || x->backend->status)
        return x->backend ? x->backend->status : 500;
    pool_slot_init(&x->slot, revoked, x);
    if (ingress_pools_admit(x->ingress, x->route, http_request_conn(x->request), &x->slot) < 0)
        return over_share(x);
    if (x->backend->http2)
        http_request_unhurried(x->request);
    forward_request(x, head);
    isolation_forward_certificate(x);
    if (x->route->target.n && has_dot_segments(x))
        return exchange_bad_request(x, "the rewritten path is invalid or has a dot segment");
    return x->route->external_auth && !add_external_auth(x, head) ? 500 : 0;
}

struct exchange *exchange_fork(const struct exchange *x)
{
    struct exchange *copy = mem_alloc(sizeof *copy);
    if (!copy)
        return NULL;
    *copy = (struct exchange){.ingress = x->ingress, .route = x->route};
    x->route->set->refs++;
    exchange_init(copy);
    return copy;
}

void exchange_start(struct exchange *x)
{
    attempt(x, NULL, 503);
}

bool exchange_write(struct exchange *x, struct str bytes, bool last)
{
    x->received_bytes += (int64_t)bytes.n;
    x->complete = last;
    if (!x->spent)
        buf_append_str(&x->kept, bytes);
    if (x->kept.failed)
        return false;
    if (x->sent) {
        x->upstream->write(x, bytes, last);
        moved(x);
    }
    pace_client(x);
    return true;
}

void exchange_discard(struct exchange *x)
{
    exchange_free(x);
}

static void proceed(struct exchange *x)
{
    if (!x->arena.failed && !x->status && !x->external_auth && x->route->mirror_count)
        mirrors_start(x);
    if (x->arena.failed || x->status)
        answer(x, x->arena.failed ? 503 : x->status);
    else
        attempt(x->external_auth ? x->external_auth : x, NULL, 503);
}

static void on_begin(void *ctx, struct http_request *r, const struct http_head *head)
{
    const struct layer *layer = ctx;
    struct ingress *g = layer->listener->ingress;
    if (http_reply_unsent(r) > CONN_HIGH) /* it asks on and on, and does not read */
        http_request_close_after(r);
    if (layer->listener->metrics) {
        telemetry_serve(layer->listener, r, head->target);
        return;
    }
    struct exchange *x = mem_alloc(sizeof *x);
    if (!x) {
        http_reply_abort(r);
        return;
    }
    *x = (struct exchange){
        .ingress = g,
        .listener = layer->listener,
        .layer = layer->tls ? ROUTE_HTTPS : ROUTE_HTTP,
        .request = r,
        .secure = layer->tls,
        .has_body = head->has_body,
        .upgrade = head->upgrade,
        .grpc = str_starts(http_header_get(head, "content-type"), STR("application/grpc")),
        .length = head->content_length,
    };
    exchange_init(x);
    http_request_set_ctx(r, x);
    x->method = arena_strdup(&x->arena, head->method);
    x->target = target_copy(&x->arena, head->target);
    x->authority = arena_str(&x->arena, http_header_get(head, "host"));
    access_identify_client(x, head);
    if (!x->arena.failed)
        x->status = decide(x, head);
    buffer_limit_account(g, x->arena.used_bytes);
    if (x->has_body) /* else when it is complete: an earlier answer would close the connection */
        proceed(x);
}

static void on_body(void *ctx, struct http_request *r, struct str bytes)
{
    struct exchange *x = ctx;
    (void)r;
    x->received_bytes += (int64_t)bytes.n;
    buffer_limit_account(x->ingress, bytes.n);
    if (x->mirror.next)
        mirrors_write(x, bytes, false);
    if (!x->spent)
        buf_append_str(&x->kept, bytes);
    if (x->kept.failed || too_large(x, x->received_bytes)) {
        answer(x, x->kept.failed ? 503 : 413);
        return;
    }
    if (x->sent) {
        x->upstream->write(x, bytes, false);
        moved(x);
    }
    pace_client(x);
}

static void on_complete(void *ctx, struct http_request *r)
{
    struct exchange *x = ctx;
    (void)r;
    x->complete = true;
    if (x->mirror.next)
        mirrors_write(x, STR(""), true);
    if (!x->has_body) {
        proceed(x);
    } else if (x->sent) {
        x->upstream->write(x, STR(""), true);
        moved(x);
    }
}

static void on_aborted(void *ctx, struct http_request *r)
{
    struct exchange *x = ctx;
    (void)r;
    if (!x->responding && !x->status)
        x->status = CLIENT_LEFT;
    finish(x);
}

void exchange_refused(void *server_ctx, const struct http_refusal *refusal)
{
    const struct listener *l = ((const struct layer *)server_ctx)->listener;
    struct exchange *begun = refusal->request_ctx;
    if (l->metrics)
        return;
    if (begun) {
        if (!begun->responding)
            begun->status = refusal->status;
        begun->reason = arena_strdup(&begun->arena, refusal->reason);
        return;
    }
    struct exchange x = {.ingress = l->ingress,
                         .listener = l,
                         .began_ms = loop_now_ms(l->ingress->loop),
                         .status = refusal->status,
                         .reason = refusal->reason};
    net_addr_format(refusal->peer, false, x.client_text);
    telemetry_record(&x);
}

static void on_drained(void *ctx, struct http_request *r)
{
    struct exchange *x = ctx;
    (void)r;
    if (!x->held)
        return;
    x->held = false;
    x->upstream->pause(x, false);
    moved(x);
}

const struct http_server_handlers exchange_handlers = {on_begin, on_body, on_complete, on_aborted,
                                                       on_drained};
