/*
 * Requests between a client and control. See front.h.
 *
 *   begin -> REQUEST, body -> BODY*, complete -> BODY_END   and back   HEAD, DATA*, END | PROXY
 *
 * A request that control may send on to a kubelet (exec, attach, port-forward, proxy) keeps its
 * body here: control decides on the head alone, and the body streams past it.
 */
#include <stdio.h>

#include "controlplane/api/api.h"
#include "lib/base/log.h"
#include "kube/machine_api/node_certificates.h"
#include "lib/base/map.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json.h"
#include "lib/codec/json_format.h"
#include "controlplane/frontend/front_int.h"
#include "controlplane/frontend/socket_token.h"
#include "lib/ipc/imsg_tail.h"
#include "lib/net/http/http_upgrade.h"

static struct str id_key(const uint32_t *id)
{
    return str_make(id, sizeof *id);
}

void front_call_free(struct front_call *c)
{
    if (c->guarded)
        front_cancel(c);
    share_release(&c->backends);
    share_release(&c->queued);
    front_proxy_stop(c);
    front_gather_free(c->gather);
    front_gzip_stop(c);
    front_socket_free(c->socket);
    map_remove(&c->front->streams, id_key(&c->id));
    list_remove(&c->link);
    buf_done(&c->head);
    buf_done(&c->early);
    mem_free(c->method);
    mem_free(c->host);
    mem_free(c->target);
    mem_free(c->prefix);
    mem_free(c->from);
    mem_free(c->uri);
    mem_free(c->socket_protocol);
    if (c->page)
        page_done(c->page);
    mem_free(c->page);
    mem_free(c);
}

/* ---- refusing ---- */

static void status_body(struct buf *b, int status, const char *reason, const char *message)
{
    buf_puts(b, "{\"kind\":\"Status\",\"apiVersion\":\"v1\",\"metadata\":{},\"status\":\"Failure\","
                "\"message\":");
    json_write_string(b, str_of(message));
    json_format(b, ",\"reason\":\"%s\",\"code\":%d}\n", reason, status);
}

static void refuse(struct front_call *c, int status, const char *reason, const char *message, bool again)
{
    static const struct http_header headers[] = {{{"Content-Type", 12}, {"application/json", 16}},
                                                 {{"Cache-Control", 13}, {"no-store", 8}},
                                                 {{"Retry-After", 11}, {"1", 1}}};
    struct http_request *r = c->request;
    struct buf b CLEANUP_BUF;
    c->request = NULL;
    buf_init(&b, 8192);
    status_body(&b, status, reason, message);
    if (!r)
        ;
    else if (c->answered)
        http_reply_abort(r);
    else {
        http_reply(r, status, headers, again ? 3 : 2, (int64_t)buf_len(&b));
        http_reply_write(r, buf_str(&b));
        http_reply_end(r);
    }
    front_call_free(c);
}

void front_refuse(struct front_call *c, int status, const char *reason, const char *message)
{
    refuse(c, status, reason, message, false);
}

void front_put_off(struct front_call *c, int status, const char *reason, const char *message)
{
    refuse(c, status, reason, message, true);
}

/* ---- towards control ---- */

static void send_simple(struct front_call *c, uint16_t type)
{
    struct imsg_out m;
    imsg_begin(&m, c->front->buffer, LIMIT_IMSG_BYTES, type, c->id);
    if (c->front->control)
        (void)!role_link_send(c->front->control, &m);
}

void front_cancel(struct front_call *c)
{
    if (map_has(&c->front->streams, id_key(&c->id)))
        send_simple(c, FRONT_CANCEL);
}

/* Headers that are between the client and us, or that nobody behind us reads. */
static bool own_header(struct str name)
{
    return str_is(name, "host") || str_is(name, "connection") || str_is(name, "content-length") ||
           str_is(name, "transfer-encoding") || str_is(name, "keep-alive") || str_is(name, "te") ||
           str_is(name, "trailer") || str_is(name, "expect") || str_is(name, "proxy-authorization");
}

/* It may still request a new one: see take_expired_node in the API's authenticate.c. */
static bool has_expired_node_cert(struct http_request *r, struct cert_info *cert)
{
    return http_request_peer_expired_cert(r, cert) && cert->org_count == 1 && cstr_eq(cert->orgs[0], "system:nodes");
}

static void put_peer(struct imsg_out *m, struct http_request *r, bool has_token, int64_t now_s)
{
    NOT_ZEROED struct cert_info cert; /* read only after it was filled */
    struct err err = {0};
    char addr[NET_ADDR_TEXT], print[SHA256_HEX];
    int rc = http_request_peer_cert(r, &cert, &err);
    bool expired_node = rc < 0 && has_expired_node_cert(r, &cert);
    /* Only a handshake verifies the certificate, and the clock or the CAs may have changed since. */
    if (expired_node ? cert.not_after_s > now_s : rc == -E_UNAUTHORIZED && !has_token)
        http_request_reconnect(r);
    if (expired_node) {
        imsg_put_cstr(m, FRONT_TAG_GROUP, EXPIRED_NODES_GROUP);
        rc = 0;
    }
    if (rc == 0 && !(cert.use & CERT_USE_CLIENT))
        imsg_put_cstr(m, FRONT_TAG_PROBLEM, "the certificate is not valid for client authentication");
    else if (rc == 0 && !expired_node && cert.not_after_s < now_s) { /* since the handshake */
        imsg_put_cstr(m, FRONT_TAG_PROBLEM, "the certificate has expired");
        http_request_reconnect(r); /* the client may have renewed it */
    } else if (rc == 0) {
        imsg_put(m, FRONT_TAG_PUBLIC_HASH, str_make(cert.public_hash, sizeof cert.public_hash));
        imsg_put_u64(m, FRONT_TAG_ISSUED, (uint64_t)cert.issued_s);
        hex_encode(print, cert.fingerprint, sizeof cert.fingerprint);
        imsg_put_cstr(m, FRONT_TAG_USER, cert.common_name);
        if (cert.uid[0])
            imsg_put_cstr(m, FRONT_TAG_UID, cert.uid);
        imsg_put_cstr(m, FRONT_TAG_FINGERPRINT, print);
        imsg_put_u64(m, FRONT_TAG_ISSUER, cert.issuer_id);
        imsg_put_u64(m, FRONT_TAG_NOT_BEFORE, (uint64_t)cert.not_before_s);
        imsg_put_u64(m, FRONT_TAG_NOT_AFTER, (uint64_t)cert.not_after_s);
        for (size_t i = 0; i < cert.org_count; i++)
            imsg_put_cstr(m, FRONT_TAG_GROUP, cert.orgs[i]);
    } else if (rc != -E_NOT_FOUND) {
        imsg_put_cstr(m, FRONT_TAG_PROBLEM, err.code ? err.text : err_text(rc));
    }
    imsg_put_cstr(m, FRONT_TAG_ADDRESS, net_addr_format(http_request_peer(r), true, addr));
    imsg_put_u64(m, FRONT_TAG_CONNECTED, (uint64_t)http_request_connected_ms(r));
}

static int send_request(struct front_call *c, const struct http_head *head)
{
    struct imsg_out m;
    imsg_begin(&m, c->front->buffer, LIMIT_IMSG_BYTES, FRONT_REQUEST, c->id);
    imsg_put_cstr(&m, FRONT_TAG_HOLDER, c->holder.text);
    imsg_put_u64(&m, FRONT_TAG_HAS_BODY, head->has_body && !c->held);
    imsg_put_cstr(&m, FRONT_TAG_METHOD, head->method);
    imsg_put(&m, FRONT_TAG_TARGET, head->target);
    for (size_t i = 0; i < head->header_count && i < FRONT_HEADERS; i++) {
        const struct str name = head->headers[i].name;
        if ((own_header(name) && !str_is(name, "host") && !str_is(name, "connection")) ||
            str_is(name, "cookie") || (str_is(name, "upgrade") && !head->upgrade))
            continue;
        imsg_put(&m, FRONT_TAG_HEADER_NAME, name);
        imsg_put(&m, FRONT_TAG_HEADER_VALUE, str_is(name, "upgrade") ? http_upgrade_protocol(head) : head->headers[i].value);
    }
    put_peer(&m, c->request, http_header_get(head, "authorization").n > 0, loop_realtime_ns(c->front->loop) / 1000000000);
    front_pools_count_queued(c, m.n);
    return role_link_send(c->front->control, &m);
}

/* What a kubelet or a pod may see of the request: never the client's credentials, nor what is
 * between the client and us. */
static bool named_in_connection(const struct http_head *head, struct str name)
{
    for (size_t i = 0; i < head->header_count; i++) {
        struct str rest = head->headers[i].value, part;
        while (str_is(head->headers[i].name, "connection") && str_split(&rest, ',', &part))
            if (str_eq_nocase(str_trim(part), name))
                return true;
    }
    return false;
}

static void keep_head(struct front_call *c, const struct http_head *head)
{
    buf_init(&c->head, LIMIT_HEADER_BYTES * 2);
    for (size_t i = 0; i < head->header_count; i++) {
        struct str name = head->headers[i].name;
        if (own_header(name) || str_is(name, "authorization") ||
            str_starts(name, STR("impersonate-")) ||
            (!str_is(name, "upgrade") && named_in_connection(head, name)))
            continue;
        buf_append_str(&c->head, name);
        buf_putc(&c->head, 0);
        buf_append_str(&c->head, head->headers[i].value);
        buf_putc(&c->head, 0);
    }
    c->upgrade = head->upgrade;
    c->has_body = head->has_body;
    c->body_length = head->content_length;
}

static void pass_to_control(struct front_call *c, const struct http_head *head)
{
    struct front *f = c->front;
    if (!f->control) {
        front_put_off(c, 503, "ServiceUnavailable", "the control plane is starting; if this lasts, read the node's log");
        return;
    }
    if (!front_pools_admit_queued(c))
        return;
    if (head->content_length > LIMIT_BODY_BYTES && !c->held) {
        front_refuse(c, 413, "RequestEntityTooLarge", "Request entity too large: limit is 3145728");
        return;
    }
    if (c->held)
        keep_head(c, head);
    c->method = mem_strdup(head->method);
    int rc =
        c->method && !c->head.failed ? map_set(&f->streams, id_key(&c->id), c, NULL) : -E_NOMEM;
    if (rc == 0 && !c->held)
        rc = front_socket_ask(c, head);
    if (rc == 0)
        rc = send_request(c, head);
    if (rc < 0) {
        front_refuse(c, rc == -E_TOO_LARGE ? 431 : 503, "ServiceUnavailable", err_text(rc));
        return;
    }
    if (c->held) {
        send_simple(c, FRONT_BODY_END);
        http_request_pause(c->request, true);
    }
}

static void begin_api_request(struct front_call *c, const struct http_head *head)
{
    struct arena a CLEANUP_ARENA;
    struct err err = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    int rc = socket_token_extract(&a, head, &head, &err);
    if (rc < 0)
        front_refuse(c, err_http_status(rc), err_reason(rc), err.text);
    else
        pass_to_control(c, head);
}

static void on_begin(void *server_ctx, struct http_request *r, const struct http_head *head)
{
    struct front *f = server_ctx;
    struct front_call *c = mem_zalloc(sizeof *c);
    if (!c) {
        http_reply_whole(r, 503, "text/plain", STR("out of memory\n"));
        return;
    }
    c->front = f;
    c->request = r;
    STR_MUST_COPY(c->holder.text, sizeof c->holder.text, str_of(conn_holder(http_request_conn(r))));
    do /* after 2^32 requests, an old watch may still have the ID */
        c->id = ++f->next_id;
    while (!c->id || map_has(&f->streams, id_key(&c->id)));
    c->held = api_target_connects(head->target);
    c->takes_gzip = front_gzip_accepted(head);
    c->delegated = front_isolation_is_delegated(r, head);
    buf_init(&c->head, 0);
    buf_init(&c->early, CONN_HIGH);
    list_push_back(&f->calls, &c->link);
    http_request_set_ctx(r, c);
    if (f->reverse_tunnels && (c->way = reverse_tunnel_requested(r, head)))
        return;
    if (front_ui_requested(head))
        front_ui_begin(c, head);
    else
        begin_api_request(c, head);
}

static void on_body(void *request_ctx, struct http_request *r, struct str bytes)
{
    struct front_call *c = request_ctx;
    if (c->held) {
        front_proxy_body(c, bytes);
        return;
    }
    c->body_bytes += (int64_t)bytes.n;
    if (c->body_bytes > LIMIT_BODY_BYTES) {
        front_cancel(c);
        front_refuse(c, 413, "RequestEntityTooLarge", "Request entity too large: limit is 3145728");
        return;
    }
    while (bytes.n && c->front->control) {
        struct imsg_out m;
        size_t n = bytes.n < FRONT_CHUNK_BYTES ? bytes.n : FRONT_CHUNK_BYTES;
        imsg_begin(&m, c->front->buffer, LIMIT_IMSG_BYTES, FRONT_BODY, c->id);
        imsg_put_tail_head(&m, FRONT_TAG_BYTES, n);
        (void)!role_link_send_with_tail(c->front->control, &m, str_make(bytes.p, n));
        front_pools_count_queued(c, n);
        bytes.p += n;
        bytes.n -= n;
    }
    if (c->front->control && role_link_queued(c->front->control) > FRONT_QUEUE_BODIES) {
        c->choked = c->front->choked = true;
        http_request_pause(r, true);
    }
}

static void on_complete(void *request_ctx, struct http_request *r)
{
    struct front_call *c = request_ctx;
    if (c->ui_status) {
        front_ui_complete(c);
        return;
    }
    if (c->way && front_revocations_match(c->front, r)) {
        front_refuse(c, 401, "Unauthorized", "Unauthorized: " REVOKED_MESSAGE);
        return;
    }
    if (c->way) {
        reverse_tunnels_accept(c->front->reverse_tunnels, r, c->way);
        front_call_free(c);
        return;
    }
    c->complete = true;
    if (c->held)
        front_proxy_complete(c);
    else
        send_simple(c, FRONT_BODY_END);
}

void front_call_gone(struct front_call *c)
{
    c->request = NULL;
    front_cancel(c);
    front_call_free(c);
}

static void on_aborted(void *request_ctx, struct http_request *r)
{
    (void)r;
    front_call_gone(request_ctx);
}

/* ---- answers ---- */

void front_pay(struct front_call *c)
{
    size_t unsent = c->socket ? front_socket_unsent(c) : http_reply_unsent(c->request);
    size_t taken = c->owed > unsent ? c->owed - unsent : 0;
    struct imsg_out m;
    if (taken < FRONT_WINDOW_BYTES / 8 && unsent)
        return;
    if (taken == 0 || !c->front->control)
        return;
    c->owed -= taken;
    imsg_begin(&m, c->front->buffer, LIMIT_IMSG_BYTES, FRONT_WINDOW, c->id);
    imsg_put_u64(&m, FRONT_TAG_VALUE, taken);
    (void)!role_link_send(c->front->control, &m);
}

static void on_drained(void *request_ctx, struct http_request *r)
{
    struct front_call *c = request_ctx;
    (void)r;
    if (c->fetch)
        front_proxy_drained(c);
    else if (c->request)
        front_pay(c);
}

const struct http_server_handlers front_handlers = {on_begin, on_body, on_complete, on_aborted,
                                                    on_drained};

/* A header that is for us is taken out; the others keep their order: warnings are read one after the other. */
static struct str take_header(struct http_header *headers, size_t *count, const char *name)
{
    const struct str wanted = str_of(name);
    struct str value = {0};
    for (size_t i = 0; i < *count; i++)
        if (str_eq_nocase(headers[i].name, wanted)) {
            value = headers[i].value;
            --*count;
            memmove(headers + i, headers + i + 1, (*count - i) * sizeof headers[0]);
            break;
        }
    return value;
}

static void on_head(struct front_call *c, struct imsg_in *m)
{
    NOT_ZEROED struct http_header headers[FRONT_HEADERS + 2];
    size_t count = 0;
    uint64_t status = 500;
    int64_t length = -1;
    struct imsg_cursor at = {0};
    struct str bytes;
    uint8_t tag;

    while (imsg_next(m, &at, &tag, &bytes)) {
        if (tag == FRONT_TAG_HEADER_NAME && count < FRONT_HEADERS)
            headers[count++] = (struct http_header){bytes, {"", 0}};
        else if (tag == FRONT_TAG_HEADER_VALUE && count)
            headers[count - 1].value = bytes;
    }
    (void)imsg_get_u64(m, FRONT_TAG_VALUE, &status);
    struct str size = take_header(headers, &count, "content-length");
    struct str framing = take_header(headers, &count, API_HEADER_WATCH);
    bool aggregated = take_header(headers, &count, API_HEADER_AGGREGATED).n;
    if (!size.n || str_to_i64(size, &length) < 0)
        length = -1;
    const bool websocket = framing.n && c->socket_accept[0];
    if (take_header(headers, &count, API_HEADER_LARGE).n && !websocket && front_gzip_begin(c, framing.n)) {
        headers[count++] = (struct http_header){STR("content-encoding"), STR("gzip")};
        headers[count++] = (struct http_header){STR("vary"), STR("Accept-Encoding")};
        length = -1;
    }
    c->answered = true;
    if (websocket)
        front_socket_open(c, framing);
    else if (aggregated)
        front_isolation_reply(c, (int)status, headers, count, length);
    else
        http_reply(c->request, (int)status, headers, count, length);
}

/* Also of a call that has gone: others may be sent the same again. */
static struct str data_of(struct front *f, const struct imsg_in *m)
{
    struct str bytes = STR("");
    if (m->type == FRONT_DATA_AGAIN)
        return str_make(f->last, f->last_size);
    if (m->type == FRONT_DATA_SLOT)
        return front_slots_read(&f->slots, m);
    if (m->type == FRONT_DATA)
        (void)imsg_get(m, FRONT_TAG_BYTES, &bytes);
    if (m->type == FRONT_DATA_KEPT && imsg_get(m, FRONT_TAG_BYTES, &bytes) && bytes.n <= sizeof f->last) {
        memcpy(f->last, bytes.p, bytes.n);
        f->last_size = bytes.n;
    }
    return bytes;
}

static void on_data(struct front_call *c, struct str bytes)
{
    c->owed += bytes.n;
    front_pools_count_sent(c->front, bytes.n);
    if (c->socket) {
        front_socket_data(c, bytes);
        return;
    }
    if (!c->gzip) {
        http_reply_write(c->request, bytes);
    } else if (front_gzip_write(c, bytes) < 0) {
        front_cancel(c);
        front_refuse(c, 500, "InternalError", "out of memory");
        return;
    }
    front_pay(c);
}

/* The headers go to c->head. False: the backend is no aggregated API server. */
static bool read_aggregated(struct front_call *c, const struct imsg_in *m, struct front_aggregated *to)
{
    struct imsg_cursor at = {0};
    struct str bytes;
    uint8_t tag;
    if (!imsg_get(m, FRONT_TAG_CA, &to->ca_pem) || !imsg_get(m, FRONT_TAG_CERT, &to->cert_pem) ||
        !imsg_get(m, FRONT_TAG_KEY, &to->key_pem))
        return false;
    buf_done(&c->head);
    buf_init(&c->head, LIMIT_IMSG_BYTES);
    while (imsg_next(m, &at, &tag, &bytes))
        if (tag == FRONT_TAG_HEADER_NAME || tag == FRONT_TAG_HEADER_VALUE) {
            c->head.failed |= str_find_byte(bytes, 0) >= 0;
            buf_append_str(&c->head, bytes);
            buf_putc(&c->head, 0);
        }
    c->upgrade = true;
    return true;
}

static void on_proxy(struct front_call *c, struct imsg_in *m)
{
    char host[300], server_name[300], target[LIMIT_HEADER_BYTES], prefix[2048];
    struct str h = {0}, name = {0}, t = {0}, under = {0};
    struct front_aggregated aggregated = {0};
    uint64_t port = 0;
    c->guarded = m->type == FRONT_PROXY_GUARDED;
    if (!c->guarded)
        map_remove(&c->front->streams, id_key(&c->id)); /* control has let it go */
    bool named = imsg_get(m, FRONT_TAG_SERVER_NAME, &name);
    bool proxied = imsg_get(m, FRONT_TAG_PREFIX, &under);
    if (!imsg_get(m, FRONT_TAG_HOST, &h) || !imsg_get(m, FRONT_TAG_TARGET, &t) ||
        !imsg_get_u64(m, FRONT_TAG_VALUE, &port) || port == 0 || port > 65535 ||
        !str_copy(host, sizeof host, h) || !str_copy(target, sizeof target, t) ||
        (named && !str_copy(server_name, sizeof server_name, name)) ||
        (proxied && !str_copy(prefix, sizeof prefix, under))) {
        front_refuse(c, 502, "InternalError", "the backend address is malformed, or the request's URL and headers are too large");
        return;
    }
    if (!front_pools_admit_backend(c))
        return;
    if (!c->held) { /* the body has gone to control already: only a GET can be sent on */
        buf_init(&c->head, LIMIT_HEADER_BYTES);
        c->held = true;
    }
    front_proxy(c, &(struct front_place){host, (uint16_t)port, named ? server_name : NULL, target,
                                         proxied ? prefix : NULL, read_aggregated(c, m, &aggregated) ? &aggregated : NULL});
}

static void on_call_message(struct front *f, struct imsg_in *m)
{
    struct front_call *c = map_get(&f->streams, id_key(&m->id));
    struct http_request *r;
    struct str data = data_of(f, m);
    if (!c || (!c->request && !c->socket && !c->tunnel))
        return;
    switch (m->type) {
    case FRONT_HOLDER:
        front_pools_identify(c, m);
        break;
    case FRONT_HEAD:
        on_head(c, m);
        break;
    case FRONT_DATA:
    case FRONT_DATA_KEPT:
    case FRONT_DATA_AGAIN:
    case FRONT_DATA_SLOT:
        on_data(c, data);
        break;
    case FRONT_PROXY:
    case FRONT_PROXY_GUARDED:
        on_proxy(c, m);
        break;
    case FRONT_GATHER:
        front_gather(c, m);
        break;
    case FRONT_END:
        if (c->socket) {
            front_socket_end(c);
            break;
        }
        if (c->gzip && front_gzip_write(c, STR("")) < 0) {
            front_refuse(c, 500, "InternalError", "out of memory");
            break;
        }
        r = c->request;
        c->request = NULL;
        front_call_free(c);
        http_reply_end(r);
        break;
    case FRONT_ABORT:
        r = c->request;
        c->request = NULL;
        front_call_free(c);
        if (r)
            http_reply_abort(r);
        break;
    default:
        log_warn("control sent a message of unknown type %u", m->type);
        break;
    }
}

void front_control_message(struct front *f, struct imsg_in *m)
{
    if (m->type == FRONT_REVOCATIONS)
        front_revocations_receive(f, m);
    else if (m->type == FRONT_SLOTS_OFFER)
        front_slots_accept(&f->slots, f->control, m);
    else
        on_call_message(f, m);
    if (m->type == FRONT_DATA_SLOT)
        front_slots_return(f->control, m);
}

void front_control_drained(struct front *f)
{
    struct front_call *c;
    client_pool_clear(&f->queue);
    if (!f->choked)
        return;
    f->choked = false;
    LIST_EACH(c, &f->calls, link)
    if (c->choked && c->request) {
        c->choked = false;
        http_request_pause(c->request, false);
    }
}

/* Control begins when it has the whole request; what only reads may begin twice. */
static bool may_repeat(const struct front_call *c)
{
    return !c->complete || cstr_eq(c->method, "GET") || cstr_eq(c->method, "HEAD");
}

/* Requests that control was answering cannot be completed; those at a kubelet go on, unless guarded. */
void front_control_gone(struct front *f)
{
    struct front_call *c, *next;
    front_revocations_discard_parts(f);
    shared_memory_close(&f->slots);
    LIST_EACH_SAFE(c, next, &f->calls, link)
    if (c->guarded || (!c->fetch && !c->kubelet))
        (may_repeat(c) ? front_put_off : front_refuse)(c, 503, "ServiceUnavailable", "the control plane has restarted");
}
