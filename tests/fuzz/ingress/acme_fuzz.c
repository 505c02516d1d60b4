/* Fuzzes the ACME client with arbitrary CA responses. It must contact no other origin, and serve
 * challenges only for its own hosts and under the well-known path. The input is responses separated
 * by 0xfe: a digit for the status class (0: the request fails), the Location up to a line feed, and
 * the body. This file replaces fetch.c. */
#include <stdlib.h>

#include "ctl/ingress/acme.h"
#include "ctl/ingress/fetch.h"
#include "ctl/ingress/routing.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { TEXT_BYTES = 128 * 1024 };

static struct fetch *waiting;
static int64_t clock_ns;

void fetch_init(struct fetch *f)
{
    buf_init(&f->body, TEXT_BYTES);
}

void fetch_done(struct fetch *f)
{
    buf_done(&f->body);
    waiting = NULL;
}

void fetch_start(struct fetch *f, const struct http_url *url, const char *host, struct str body,
                 int limit_ms)
{
    (void)limit_ms;
    if (waiting || !str_eq_nocase(str_of(url->host), host ? STR("192.0.2.1") : STR("ca.test")) ||
        (host && body.n))
        abort();
    waiting = f;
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

static void answer(struct str text)
{
    struct fetch *f = waiting;
    struct str body = str_make(text.p + 1, text.n - 1), location;
    waiting = NULL;
    f->status = (text.p[0] & 7) * 100;
    str_split(&body, '\n', &location);
    str_copy(f->location, sizeof f->location, location);
    buf_done(&f->body);
    buf_append_str(&f->body, body);
    f->done(f->ctx, f->status ? NULL : "no answer");
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct poll_ops poll = {now_ns, now_ns, NULL, poll_wait, poll_close};
    struct str rest = str_make(data, size), one;
    struct arena a CLEANUP_ARENA = {0};
    struct acme *order;
    arena_init(&a, TEXT_BYTES);
    struct acme_options o = {.directory = STR("https://ca.test/"),
                             .account_key_pem = account_key(),
                             .hosts = ctl_tree(&a, "{\"a.test\":true}"),
                             .servers = ctl_tree(&a, "[\"192.0.2.1\"]"),
                             .port = 80,
                             .changed = changed,
                             .ctx = &order};
    if (loop_new((struct poll){&poll, &clock_ns}, &o.loop) < 0 || acme_new(&o, &order, NULL) < 0)
        abort();
    while (loop_turn(o.loop, 0) == 0 && waiting && str_split(&rest, (char)0xfe, &one) && one.n) {
        answer(one);
        clock_ns += 11LL * 1000000000;
    }
    if (!waiting == !acme_outcome(order)->failure) /* it goes on, or says why not */
        abort();
    acme_free(order);
    loop_free(o.loop);
    return 0;
}
