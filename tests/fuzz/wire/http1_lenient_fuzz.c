/* The proxy's parser settings. A message means the same however it is split, and the same as to the
 * strict parser if both accept it. Nothing in a head could end a line or a word when it is written
 * again. First byte: requests or responses, and the size of the pieces. */
#include <stdlib.h>

#include "lib/net/http/http1.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct reading {
    struct buf meaning;
    size_t complete_bytes; /* of `meaning`, up to the end of the last message */
};

static void put_checked(struct reading *r, struct str text, const char *forbidden)
{
    for (size_t i = 0; i < text.n; i++)
        if (strchr(forbidden, text.p[i]))
            abort();
    buf_append_str(&r->meaning, text);
    buf_putc(&r->meaning, '\n');
}

static void on_head(void *ctx, const struct http_head *h)
{
    struct reading *r = ctx;
    buf_printf(&r->meaning, "%d %d %lld\n", h->minor, h->status, (long long)h->content_length);
    if (h->is_request) {
        put_checked(r, str_of(h->method), "\r\n\t /");
        put_checked(r, h->target, "\r\n\t ");
    }
    for (size_t i = 0; i < h->header_count; i++) {
        put_checked(r, h->headers[i].name, "\r\n\t :");
        put_checked(r, h->headers[i].value, "\r\n");
    }
}

static void on_body(void *ctx, struct str bytes)
{
    buf_append_str(&((struct reading *)ctx)->meaning, bytes);
}

static void on_end(void *ctx)
{
    struct reading *r = ctx;
    buf_puts(&r->meaning, "end\n");
    r->complete_bytes = buf_len(&r->meaning);
}

static struct buf meaning_of(struct str rest, bool requests, bool lenient, size_t step)
{
    static const struct http1_handlers handlers = {on_head, on_body, on_end};
    struct reading r = {.meaning.max_bytes = LIMIT_REQUEST_ARENA};
    struct http1 *parser;
    bool upgraded = false;
    if (http1_new(requests, &handlers, &r, &parser) < 0)
        abort();
    if (lenient)
        http1_set_lenient(parser);
    for (int rc = 0; rest.n && rc == 0 && !upgraded;) {
        size_t taken, n = rest.n < step ? rest.n : step;
        rc = http1_feed(parser, str_make(rest.p, n), &taken, &upgraded, NULL);
        if (taken > n)
            abort();
        rest = str_make(rest.p + taken, rest.n - taken);
    }
    http1_free(parser);
    buf_truncate(&r.meaning, r.complete_bytes);
    return r.meaning;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (!size)
        return 0;
    const struct str input = str_make(data + 1, size - 1);
    const bool requests = data[0] & 1;
    CLEANUP_BUF struct buf whole = meaning_of(input, requests, true, size);
    CLEANUP_BUF struct buf split = meaning_of(input, requests, true, data[0] / 2 + 1);
    CLEANUP_BUF struct buf strict = meaning_of(input, requests, false, size);
    if (!str_eq(buf_str(&whole), buf_str(&split)) ||
        !(str_starts(buf_str(&whole), buf_str(&strict)) ||
          str_starts(buf_str(&strict), buf_str(&whole))))
        abort();
    return 0;
}
