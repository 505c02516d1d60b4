/*
 * gzip for large responses. Compression is twenty times slower than encryption and blocks the
 * frontend's other clients, so it has a CPU budget: a single list over a slow link is compressed, a
 * burst of lists mostly is not.
 */
#include "codec/archive/deflate.h"
#include "front/front_int.h"

enum {
    BYTES_A_US = 8,         /* about a twentieth of a core */
    BURST_US = 1000 * 1000, /* of that budget may be spent ahead */
    STREAMS_MAX = 8,        /* each holds 256 KB */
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

bool front_gzip_begin(struct front_call *c)
{
    struct front *f = c->front;
    int64_t now_us = loop_now_ms(f->loop) * 1000;
    if (f->gzip_paid_us < now_us)
        f->gzip_paid_us = now_us;
    if (!c->takes_gzip || f->gzip_paid_us > now_us + BURST_US || f->gzip_streams == STREAMS_MAX ||
        deflate_new_gzip(&c->gzip) < 0)
        return false;
    f->gzip_streams++;
    return true;
}

int front_gzip_write(struct front_call *c, struct str bytes)
{
    struct buf out CLEANUP_BUF;
    buf_init(&out, 2 * (size_t)LIMIT_IMSG_BYTES);
    c->front->gzip_paid_us += (int64_t)(bytes.n / BYTES_A_US);
    int rc = bytes.n ? deflate_piece(c->gzip, bytes, &out) : deflate_end(c->gzip, &out);
    if (rc == 0)
        http_reply_write(c->request, buf_str(&out));
    return rc;
}

void front_gzip_stop(struct front_call *c)
{
    if (c->gzip)
        c->front->gzip_streams--;
    deflate_free(c->gzip);
    c->gzip = NULL;
}
