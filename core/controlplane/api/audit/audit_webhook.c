/* See audit_webhook.h. Either the timer is armed or a request is in flight. */
#include "controlplane/api/audit/audit_webhook.h"

#include "controlplane/api/authorization_header.h"
#include "controlplane/api/problems.h"
#include "controlplane/api/server.h"
#include "lib/base/backoff.h"
#include "lib/net/http/url_client.h"

#define PROBLEM "audit-webhook"
#define LIST_START \
    "{\"kind\":\"EventList\",\"apiVersion\":\"audit.k8s.io/v1\",\"metadata\":{},\"items\":["

enum { BATCH_WAIT_MS = 1000, MAX_BACKOFF_MS = 30 * 1000, DEADLINE_MS = 30 * 1000 };
enum { READ_BYTES = 16 * 1024, BODY_BYTES = 2 * (AUDIT_BATCH_BYTES + AUDIT_EVENT_BYTES) };

/* A rejected event is dropped only if the receiver accepts an empty list and then rejects the event
 * again. A receiver that rejects everything is misconfigured. */
enum phase { SENDING, PROBING, CONFIRMING };

struct batch {
    size_t events, bytes;
    struct audit_cursor first, last;
    bool full;
};

struct audit_webhook {
    struct api *api;
    struct audit_log *log;
    struct arena arena;
    const struct json *settings;
    const char *authorization; /* or NULL */
    struct url_tls *tls;
    struct url_request *request;
    struct loop_timer timer;
    struct backoff backoff;
    uint64_t position, next_sequence; /* of the first unsent event; next_sequence 0: unknown */
    bool overrun;                     /* the log has rotated past unsent events, not yet counted */
    struct batch batch;
    size_t max_events; /* lowered to isolate an event that the receiver rejects */
    enum phase phase;
    uint64_t lost;
    const char *cause;
};

static void retry_later(struct audit_webhook *h, const char *why, int64_t retry_after_ms)
{
    api_problem_set(h->api, PROBLEM, API_WARNING,
                    "audit events are not being delivered: %s; check the receiver and "
                    "api.audit_webhook",
                    why);
    const int64_t delay_ms = backoff_next(&h->backoff, BATCH_WAIT_MS, MAX_BACKOFF_MS);
    if (retry_after_ms > MAX_BACKOFF_MS)
        retry_after_ms = MAX_BACKOFF_MS;
    loop_timer_set(h->api->loop, &h->timer, retry_after_ms > delay_ms ? retry_after_ms : delay_ms);
}

static void advance(struct audit_webhook *h)
{
    h->position += h->batch.bytes;
    if (h->batch.last.sequence) {
        h->next_sequence = h->batch.last.sequence + 1;
        audit_log_set_sent(h->log, h->batch.last);
    }
    loop_timer_set(h->api->loop, &h->timer, h->batch.full ? 0 : BATCH_WAIT_MS);
}

static void on_end(void *ctx, const struct url_result *result)
{
    struct audit_webhook *h = ctx;
    const int status = result->status;
    const enum phase phase = h->phase;
    h->request = NULL;
    h->phase = SENDING;
    if (status / 100 == 2 && phase == PROBING) {
        h->phase = CONFIRMING;
        h->max_events = 1;
        loop_timer_set(h->api->loop, &h->timer, 0);
    } else if (status / 100 == 2) {
        api_problem_clear(h->api, PROBLEM);
        backoff_reset(&h->backoff);
        h->max_events =
            2 * h->max_events < AUDIT_BATCH_EVENTS ? 2 * h->max_events : AUDIT_BATCH_EVENTS;
        advance(h);
    } else if (phase == PROBING || (status != 400 && status != 413 && status != 422)) {
        retry_later(h, result->message, result->retry_after_ms);
    } else if (h->batch.events > 1) {
        h->max_events = h->batch.events / 2;
        loop_timer_set(h->api->loop, &h->timer, 0);
    } else if (phase == CONFIRMING) {
        h->lost++;
        h->cause = status == 413 ? "the receiver responded with HTTP 413; raise its body size limit"
                                 : "the receiver rejected them as invalid; see its log";
        advance(h);
    } else {
        h->phase = PROBING;
        loop_timer_set(h->api->loop, &h->timer, 0);
    }
}

/* Appends the events before `end` that fit one batch, with commas in place of line breaks. */
static int read_batch(struct audit_webhook *h, uint64_t end, struct buf *body)
{
    struct batch *b = &h->batch;
    const size_t start = buf_len(body);
    *b = (struct batch){0};
    for (size_t scanned = start; !b->full && h->position + b->bytes < end;) {
        char *newline = memchr(body->data + scanned, '\n', buf_len(body) - scanned);
        if (!newline) {
            scanned = buf_len(body);
            int rc = audit_log_read(h->log, h->position + scanned - start, READ_BYTES, body);
            if (rc < 0)
                return rc;
            continue;
        }
        scanned = (size_t)(newline + 1 - body->data);
        b->last = audit_cursor_of(str_make(body->data, scanned));
        if (!b->events++)
            b->first = b->last;
        b->bytes = scanned - start;
        b->full = b->events >= h->max_events || b->bytes >= AUDIT_BATCH_BYTES;
        *newline = ',';
    }
    buf_truncate(body, start + b->bytes - 1);
    buf_puts(body, "]}");
    return body->failed ? -E_NOMEM : 0;
}

static void count_overrun(struct audit_webhook *h)
{
    const uint64_t first = h->batch.first.sequence;
    const uint64_t expected = h->next_sequence ? h->next_sequence : 1;
    if (h->overrun && first > expected) {
        h->lost += first - expected;
        h->cause = "the log was rotated before the receiver took them; check the receiver, or "
                   "raise api.audit_log_file_size";
    }
    h->overrun = false;
    h->next_sequence = first;
}

static int post(struct audit_webhook *h, struct str body, struct err *err)
{
    const struct url_tls_options tls = {.ca_pem = json_path_str(h->settings, "ca"),
                                        .cert_chain_pem = json_path_str(h->settings, "cert"),
                                        .key_pem = json_path_str(h->settings, "key")};
    const struct http_header headers[] = {{STR("Content-Type"), STR("application/json")},
                                          {STR("Authorization"), str_of(h->authorization)}};
    int rc = h->tls ? 0 : url_tls_new(h->api->http, &tls, &h->tls, err);
    const struct url_request_options o = {.method = "POST",
                                          .url = json_path_str(h->settings, "url"),
                                          .headers = headers,
                                          .header_count = h->authorization ? 2 : 1,
                                          .body = body,
                                          .tls = h->tls,
                                          .idempotent = true,
                                          .deadline_ms = DEADLINE_MS,
                                          .end = on_end,
                                          .ctx = h};
    return rc < 0 ? rc : url_request_start(h->api->http, &o, &h->request, err);
}

static void send_batch(void *ctx)
{
    struct audit_webhook *h = ctx;
    const struct audit_log_state log = audit_log_state(h->log);
    CLEANUP_BUF struct buf body = {.max_bytes = BODY_BYTES};
    struct err err = {0};
    if (h->phase == PROBING) {
        if (post(h, STR(LIST_START "]}"), &err) < 0)
            retry_later(h, err.text, 0);
        return;
    }
    if (h->position < log.begin) {
        h->position = log.begin;
        h->overrun = true;
    }
    if (h->position == log.end) {
        loop_timer_set(h->api->loop, &h->timer, BATCH_WAIT_MS);
        return;
    }
    buf_puts(&body, LIST_START);
    int rc = body.failed ? -E_NOMEM : read_batch(h, log.end, &body);
    if (rc < 0) {
        err_set(&err, -rc, "reading audit.log: %s", err_text(rc));
    } else {
        count_overrun(h);
        rc = post(h, buf_str(&body), &err);
    }
    if (rc < 0)
        retry_later(h, err.text, 0);
}

int audit_webhook_new(struct api *api, struct audit_log *log, const struct json *settings,
                      struct audit_webhook **ret_webhook)
{
    const struct audit_cursor sent = audit_log_sent(log);
    struct audit_webhook *h = mem_alloc(sizeof *h);
    if (!h)
        return -E_NOMEM;
    *h = (struct audit_webhook){.api = api, .log = log, .max_events = AUDIT_BATCH_EVENTS};
    arena_init(&h->arena, LIMIT_REQUEST_ARENA);
    loop_timer_init(&h->timer, send_batch, h);
    h->settings = json_clone(&h->arena, settings);
    h->authorization = authorization_header_of(&h->arena, settings);
    if (h->arena.failed) {
        audit_webhook_free(h);
        return -E_NOMEM;
    }
    if (sent.sequence) {
        h->next_sequence = sent.sequence + 1;
        h->overrun = audit_log_find(log, sent, &h->position) < 0;
    }
    loop_timer_set(api->loop, &h->timer, 0);
    *ret_webhook = h;
    return 0;
}

void audit_webhook_free(struct audit_webhook *h)
{
    if (!h)
        return;
    loop_timer_cancel(h->api->loop, &h->timer);
    url_request_cancel(h->request);
    url_tls_free(h->tls);
    arena_done(&h->arena);
    mem_free(h);
}

struct audit_webhook_state audit_webhook_state(const struct audit_webhook *h)
{
    return (struct audit_webhook_state){h->lost, h->cause,
                                        audit_log_state(h->log).end - h->position};
}
