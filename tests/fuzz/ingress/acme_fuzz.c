/* Fuzzes the ACME client with arbitrary CA responses. An order must contact no other origin, and
 * serve challenges only for its own hosts and under the well-known path. The input is responses
 * separated by 0xfe: a byte whose low bits are the status class (0: the request fails), the
 * Location up to a line feed, and the body. This file replaces the HTTP client. */
#include <stdlib.h>

#include "controlplane/controllers/ingress/acme.h"
#include "controlplane/controllers/ingress/routing.h"
#include "lib/port/crypto.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { TEXT_BYTES = 128 * 1024 };
/* Bits of a response's first byte; the last two count in the first response only. */
enum { STATUS_CLASS = 7, RETRY_AFTER = 8, RESUME = 0x40, CHECK = 0x80 };

struct url_client {
    struct url_request_options request;
    bool waiting, checking;
};

struct url_request {
    struct url_client client;
};

static int64_t clock_ns;

int url_tls_new(struct url_client *c, const struct url_tls_options *o, struct url_tls **ret_tls,
                struct err *err)
{
    (void)c, (void)o, (void)ret_tls, (void)err;
    abort();
}

void url_tls_free(struct url_tls *t)
{
    (void)t;
}

int url_request_start(struct url_client *c, const struct url_request_options *o,
                      struct url_request **ret_request, struct err *err)
{
    struct http_url url;
    if (c->waiting || http_url_parse(o->url, &url, err) < 0 || url.https == o->direct ||
        ((o->direct || c->checking) && o->body.n) ||
        (!c->checking &&
         !str_eq_nocase(str_of(url.host), o->direct ? STR("192.0.2.1") : STR("ca.test"))))
        abort();
    c->request = *o;
    c->waiting = true;
    *ret_request = (struct url_request *)c;
    return 0;
}

void url_request_cancel(struct url_request *r)
{
    if (r)
        r->client.waiting = false;
}

static int64_t now_ns(void *ctx)
{
    return *(int64_t *)ctx;
}

static int poll_wait(void *ctx, int timeout_ms, struct poll_event *ret_events, int max)
{
    (void)ctx, (void)timeout_ms, (void)ret_events, (void)max;
    return 0;
}

static void poll_close(void *ctx)
{
    *(int64_t *)ctx = 0;
}

static void changed(void *order)
{
    JSON_EACH (c, acme_outcome(*(struct acme **)order)->challenges)
        if (!str_is(json_path_str(c, "host"), "a.test") ||
            strpbrk(json_path_cstr(c, "token"), "/.%?# "))
            abort();
}

static struct str account_key(void)
{
    static struct buf pem = {.max_bytes = TEXT_BYTES};
    struct crypto_key *key = NULL;
    if (!buf_len(&pem) &&
        (crypto_key_generate(&key, NULL) < 0 || crypto_key_private_pem(key, &pem) < 0))
        abort();
    crypto_key_free(key);
    return buf_str(&pem);
}

static void respond(struct url_client *c, struct str text)
{
    struct url_result result = {.status = (text.p[0] & STATUS_CLASS) * 100,
                                .message = "failed",
                                .retry_after_ms = text.p[0] & RETRY_AFTER ? 2000 : -1,
                                .body = str_make(text.p + 1, text.n - 1)};
    struct http_header location = {.name = STR("location")};
    const struct http_head head = {.header_count = 1, .headers = &location};
    c->waiting = false;
    result.rc = result.status ? 0 : -E_UNAVAILABLE;
    str_split(&result.body, '\n', &location.value);
    if (result.status)
        c->request.on_head(c->request.ctx, &head, &result);
    c->request.end(c->request.ctx, &result);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct poll_ops poll = {now_ns, now_ns, NULL, poll_wait, poll_close};
    struct str rest = str_make(data, size), one;
    struct arena a CLEANUP_ARENA = {0};
    struct url_client http = {.checking = size && data[0] & CHECK};
    struct acme *acme;
    arena_init(&a, TEXT_BYTES);
    struct acme_options o = {.http = &http,
                             .directory = STR("https://ca.test/"),
                             .cert_id = STR("key.serial"),
                             .account_key_pem = account_key(),
                             .order = size && data[0] & RESUME ? STR("https://ca.test/x") : STR(""),
                             .key_pem = account_key(),
                             .hosts = ctl_tree(&a, "{\"a.test\":true}"),
                             .servers = ctl_tree(&a, "[\"192.0.2.1\"]"),
                             .port = 80,
                             .changed = changed,
                             .ctx = &acme};
    if (loop_new((struct poll){&poll, &clock_ns}, &o.loop) < 0 ||
        (http.checking ? acme_check_new : acme_order_new)(&o, &acme, NULL) < 0)
        abort();
    while (loop_turn(o.loop, 0) == 0 && http.waiting && str_split(&rest, (char)0xfe, &one) &&
           one.n) {
        respond(&http, one);
        acme_order_stored(acme);
        clock_ns += 11LL * 1000000000;
    }
    if (http.waiting == acme_outcome(acme)->ended) /* it continues, or it has ended */
        abort();
    acme_free(acme);
    loop_free(o.loop);
    return 0;
}
