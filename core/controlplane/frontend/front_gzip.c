/*
 * gzip for large responses. Compression is twenty times slower than encryption and blocks the
 * frontend's other clients, so it has a CPU budget: a single list over a slow link is compressed, a
 * burst of lists mostly is not. A response that outruns the budget, or hardly shrinks, goes on in
 * stored blocks. A watch keeps no compressor between its pieces, and its small ones are stored.
 */
#include "controlplane/frontend/front_int.h"

enum {
    BYTES_A_US = 8,         /* about a twentieth of a core */
    BURST_US = 1000 * 1000, /* of that budget may be spent ahead */
    SAMPLE_BYTES = 16 * 1024,
    WATCH_PIECE_MIN_BYTES = 8 * 1024, /* worth setting up a compressor */
    SKIPPED_BYTES =
        2 * 1024 * 1024, /* after a sample that hardly shrank: such data is also the slowest */
    STREAMS_MAX = 2,     /* other responses wait for the window of each */
};

bool front_gzip_accepted(const struct http_head *head)
{
    for (size_t i = 0; i < head->header_count; i++) {
        struct str rest = head->headers[i].value, coding;
        while (str_is(head->headers[i].name, "accept-encoding") && str_split(&rest, ',', &coding))
            if (str_eq_nocase(str_trim(coding), STR("gzip")))
                return true;
    }
    return false;
}

static bool has_budget(struct front *f)
{
    int64_t now_us = loop_now_ms(f->loop) * 1000;
    if (f->gzip_paid_us < now_us)
        f->gzip_paid_us = now_us;
    return f->gzip_paid_us <= now_us + BURST_US;
}

bool front_gzip_begin(struct front_call *c, bool watch)
{
    struct front *f = c->front;
    if (!c->takes_gzip || !has_budget(f) || (!watch && f->gzip_streams == STREAMS_MAX))
        return false;
    f->gzip_streams += !watch;
    c->gzip = watch ? FRONT_GZIP_WATCH : FRONT_GZIP_RESPONSE;
    return true;
}

int front_gzip_write(struct front_call *c, struct str bytes)
{
    struct buf out CLEANUP_BUF;
    buf_init(&out, 2 * (size_t)LIMIT_IMSG_BYTES);
    const bool watch = c->gzip == FRONT_GZIP_WATCH;
    const bool compressing =
        !c->gzip_skip_bytes && (!watch || bytes.n >= WATCH_PIECE_MIN_BYTES) && has_budget(c->front);
    const int rc = bytes.n ? gzip_stream_write(&c->gzip_stream, bytes, compressing, &out)
                           : gzip_stream_end(&c->gzip_stream, &out);
    if (watch)
        gzip_stream_release(&c->gzip_stream);
    c->gzip_skip_bytes -= bytes.n < c->gzip_skip_bytes ? bytes.n : c->gzip_skip_bytes;
    if (compressing)
        c->front->gzip_paid_us += (int64_t)(bytes.n / BYTES_A_US);
    if (compressing && bytes.n >= SAMPLE_BYTES && buf_len(&out) > bytes.n / 10 * 7)
        c->gzip_skip_bytes = SKIPPED_BYTES;
    if (rc == 0)
        http_reply_write(c->request, buf_str(&out));
    return rc;
}

void front_gzip_stop(struct front_call *c)
{
    if (c->gzip == FRONT_GZIP_RESPONSE)
        c->front->gzip_streams--;
    gzip_stream_release(&c->gzip_stream);
    c->gzip = FRONT_GZIP_OFF;
}
