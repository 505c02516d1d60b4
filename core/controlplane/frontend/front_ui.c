/*
 * Serves the web console's files under /ui/. They are the same for everybody, so this needs neither
 * credentials nor `control`.
 */
#include "controlplane/frontend/front_int.h"
#include "controlplane/frontend/ui_files.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/archive/decompress.h"

#define ROOT "/ui/"

/* Both policies apply: the first restricts the origin, and the second the path, because 'self'
 * includes what pods serve. One policy would have to name the host, which cannot be an IPv6
 * address. */
#define FILES       "*:*" ROOT
#define PATH_POLICY "script-src " FILES "; style-src " FILES "; img-src " FILES "; font-src " FILES

enum { PLAIN_MAX_BYTES = 4 * 1024 * 1024 };

static struct str path_of(const struct http_head *head)
{
    const ptrdiff_t query = str_find_byte(head->target, '?');
    return query < 0 ? head->target : str_make(head->target.p, (size_t)query);
}

bool front_ui_requested(const struct http_head *head)
{
    return str_starts(head->target, STR(ROOT)) || str_is(path_of(head), "/ui");
}

static const struct ui_file *find_file(struct str path)
{
    const struct str name = str_make(path.p + strlen(ROOT), path.n - strlen(ROOT));
    for (size_t i = 0; i < ui_file_count; i++)
        if (str_is(name.n ? name : STR("index.html"), ui_files[i].name))
            return &ui_files[i];
    return NULL;
}

void front_ui_begin(struct front_call *c, const struct http_head *head)
{
    const struct str path = path_of(head), cached = http_header_get(head, "if-none-match");
    if (!c->front->web_console)
        front_refuse(c, 404, "NotFound", "the web console is disabled by api.web_console");
    else if (head->has_body || !(cstr_eq(head->method, "GET") || cstr_eq(head->method, "HEAD")))
        front_refuse(c, 405, "MethodNotAllowed", "only GET and HEAD without a body are allowed");
    else if (c->delegated)
        front_refuse(
            c, 403, "Forbidden",
            "the web console is not served through kubectl proxy or another proxy that adds "
            "credentials: open the link that `keelson ui` prints");
    else if (!str_starts(path, STR(ROOT)))
        c->ui_status = 302;
    else if (!(c->ui_file = find_file(path)))
        front_refuse(c, 404, "NotFound", "the web console has no such file: reload the page");
    else
        c->ui_status = cached.n && str_find(cached, str_of(c->ui_file->etag)) >= 0 ? 304 : 200;
}

static int append_plain(void *ctx, struct str plain, struct err *err)
{
    struct buf *out = ctx;
    buf_append_str(out, plain);
    return out->failed ? err_set(err, E_NOMEM, "out of memory") : 0;
}

static int gunzip(struct str gzip, struct buf *out, struct err *err)
{
    struct decompress *d;
    if (decompress_new(PLAIN_MAX_BYTES, append_plain, out, &d) < 0)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = decompress_feed(d, gzip, err);
    if (rc == 0)
        rc = decompress_finish(d, err);
    decompress_free(d);
    return rc;
}

static void reply(struct front_call *c, const struct http_header *headers, size_t count,
                  struct str body)
{
    struct http_request *r = c->request;
    const int status = c->ui_status;
    c->request = NULL;
    front_call_free(c);
    http_reply(r, status, headers, count, status == 304 ? -1 : (int64_t)body.n);
    http_reply_write(r, body);
    http_reply_end(r);
}

static void reply_file(struct front_call *c, struct str body)
{
    char etag[128]; /* weak, because both encodings have it */
    STR_MUST_FORMAT(etag, sizeof etag, "W/%s", c->ui_file->etag);
    const struct http_header headers[] = {
        {STR("content-type"), str_of(c->ui_file->content_type)},
        {STR("etag"), str_of(etag)},
        {STR("cache-control"), STR("no-cache")},
        {STR("vary"), STR("Accept-Encoding")},
        {STR("content-security-policy"), STR(UI_ORIGIN_POLICY)},
        {STR("content-security-policy"), STR(PATH_POLICY)},
        {STR("x-content-type-options"), STR("nosniff")},
        {STR("cross-origin-opener-policy"), STR("same-origin")},
        {STR("cross-origin-resource-policy"), STR("same-origin")},
        {STR("referrer-policy"), STR("no-referrer")},
        {STR("content-encoding"), STR("gzip")}, /* last, to be left out */
    };
    const size_t count = sizeof headers / sizeof headers[0];
    front_pools_count_sent(c->front, body.n);
    reply(c, headers, c->takes_gzip && body.n ? count : count - 1, body);
}

void front_ui_complete(struct front_call *c)
{
    CLEANUP_BUF struct buf plain = {0};
    struct err err = {0};
    if (!c->ui_file) {
        reply(c, &(struct http_header){STR("location"), STR(ROOT)}, 1, STR(""));
        return;
    }
    const struct str gzip = str_make(c->ui_file->gzip, c->ui_file->gzip_size);
    buf_init(&plain, PLAIN_MAX_BYTES);
    if (c->ui_status == 304)
        reply_file(c, STR(""));
    else if (!conn_is_open(http_request_conn(c->request))) /* evicted for what it has not read */
        front_refuse(c, 429, "TooManyRequests", "too many unread responses");
    else if (c->takes_gzip)
        reply_file(c, gzip);
    else if (gunzip(gzip, &plain, &err) < 0)
        front_refuse(c, 503, "ServiceUnavailable", err.text);
    else
        reply_file(c, buf_str(&plain));
}
