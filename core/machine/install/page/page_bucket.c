/* See page_bucket.h. */
#include "machine/install/page/page_bucket.h"

#include <stdlib.h>

#include "controlplane/backup/s3.h"
#include "controlplane/backup/s3_xml.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/time.h"
#include "lib/net/http/retry_after.h"
#include "machine/config/config.h"
#include "machine/install/page/bucket_listing.h"

enum {
    ARENA_BYTES = 16 << 20,
    MAX_PAGES = 1000,
    LIST_BODY_BYTES = 8 << 20,
    LIST_MS = 120 * 1000,
    ERROR_BODY_BYTES = 64 * 1024,
    MAX_SKEW_S = 5 * 60, /* S3 allows 15 minutes, and some servers less */
};

struct page_bucket {
    struct page_bucket_options o;
    struct arena arena;
    struct json *settings;
    struct s3_bucket *bucket;
    struct url_request *request;
    int64_t client_skew_s, server_skew_s; /* how far this machine's clock is ahead of theirs */
    bool has_server_time;
    bool is_object;                 /* the response is the backup, and not an error */
    struct buf error_body;          /* of a download */
    struct bucket_listing *listing; /* NULL: it is a download */
    const char *prefix;
    unsigned pages;
};

static int64_t now_s(const struct page_bucket *b)
{
    return loop_realtime_ns(b->o.loop) / 1000000000;
}

static void finish(struct page_bucket *b, struct page_bucket_result *result)
{
    url_request_cancel(b->request);
    b->request = NULL;
    if (result->rc < 0)
        err_wrap(&result->err, result->rc,
                 b->listing ? "cannot list the bucket" : "cannot download the backup");
    b->o.done(b->o.ctx, result);
}

/* ---- responses ---- */

static void on_head(void *ctx, const struct http_head *head, const struct url_result *result)
{
    struct page_bucket *b = ctx;
    int64_t server_s = 0;
    b->is_object = result->status == 200;
    b->has_server_time = http_date_parse(http_header_get(head, "date"), &server_s);
    b->server_skew_s = now_s(b) - server_s;
}

static bool blames_clock(const struct page_bucket *b, const struct url_result *result)
{
    if (result->rc < 0)
        return result->stage == URL_STAGE_TLS && llabs(b->client_skew_s) > MAX_SKEW_S;
    return b->has_server_time && llabs(b->server_skew_s) > MAX_SKEW_S &&
           (result->status == 400 || result->status == 403);
}

static const char *remedy(struct page_bucket *b, const struct url_result *result)
{
    char time[TIME_TEXT];
    time_format(now_s(b) * 1000000, time);
    if (blames_clock(b, result))
        return arena_printf(
            &b->arena,
            "This machine's clock shows %s, which is %lld minutes from %s. If it is wrong, set it "
            "to UTC in the firmware, or let DHCP name an NTP server",
            time, llabs(result->rc < 0 ? b->client_skew_s : b->server_skew_s) / 60,
            result->rc < 0 ? "your computer's" : "the server's");
    if (result->rc < 0 && result->stage == URL_STAGE_TLS)
        return "If the server has a private CA, enter its certificate";
    if (result->rc < 0)
        return b->is_object ? "The transfer was interrupted: try again"
                            : "Check the endpoint, and that this machine can reach it";
    if (result->status == 401 || result->status == 403)
        return b->listing ? "Check the access key ID and the secret key, which need s3:ListBucket"
                          : "Check the access key ID and the secret key, which need s3:GetObject";
    return "Check the endpoint, the bucket and the region";
}

/* False if the request has ended because of this result. */
static bool accept_result(struct page_bucket *b, const struct url_result *result)
{
    struct page_bucket_result r = {0};
    struct err cause = {0};
    b->request = NULL;
    if (s3_result_check(b->bucket, result, &cause) == 0)
        return true;
    const char *advice = remedy(b, result);
    r.rc = err_set(&r.err, E_UNAVAILABLE, "%.280s%s %s", cause.text,
                   str_ends(str_of(cause.text), STR(".")) ? "" : ".", advice ? advice : "");
    finish(b, &r);
    return false;
}

/* ---- listing ---- */

static int list_page(struct page_bucket *b, struct str token, struct err *err);

static int conclude_listing(struct page_bucket *b, struct page_bucket_result *r)
{
    if (!b->listing->count)
        return err_set(&r->err, E_NOT_FOUND,
                       "it has no backups%s%s, and %zu other objects. Check the bucket and the "
                       "prefix",
                       b->prefix[0] ? " below " : "", b->prefix, b->listing->objects);
    r->listing = bucket_listing_describe(b->listing, &b->arena);
    return b->arena.failed ? err_set(&r->err, E_NOMEM, "out of memory") : 0;
}

static void page_listed(void *ctx, const struct url_result *result)
{
    struct page_bucket *b = ctx;
    struct page_bucket_result r = {0};
    if (!accept_result(b, result))
        return;
    const bool more = str_is(s3_xml_first(result->body, "IsTruncated"), "true");
    const struct str token = s3_xml_first(result->body, "NextContinuationToken");
    bucket_listing_add_page(b->listing, result->body);
    if (str_find(result->body, STR("ListBucketResult")) < 0 || (more && !token.n))
        r.rc = err_set(&r.err, E_UNAVAILABLE, "the endpoint is not an S3 API with ListObjectsV2");
    else if (!more)
        r.rc = conclude_listing(b, &r);
    else if (++b->pages >= MAX_PAGES)
        r.rc = err_set(&r.err, E_TOO_LARGE,
                       "it has too many objects. Add the cluster's directory to the prefix");
    else if ((r.rc = list_page(b, token, &r.err)) == 0)
        return;
    finish(b, &r);
}

static int list_page(struct page_bucket *b, struct str token, struct err *err)
{
    CLEANUP_BUF struct buf query;
    buf_init(&query, HTTP_URL_BYTES);
    s3_list_query(&query, token, str_of(b->prefix));
    const struct s3_request q = {.query = buf_cstr(&query),
                                 .http = {.method = "GET",
                                          .deadline_ms = LIST_MS,
                                          .max_body_bytes = LIST_BODY_BYTES,
                                          .on_head = on_head,
                                          .end = page_listed,
                                          .ctx = b}};
    b->is_object = false;
    return query.failed ? err_set(err, E_TOO_LARGE, "the prefix or the server's token is too long")
                        : s3_request_start(b->bucket, &q, &b->request, err);
}

static int start_listing(struct page_bucket *b, struct err *err)
{
    const struct str prefix = json_path_str(b->settings, "prefix");
    b->prefix = arena_printf(&b->arena, STR_FMT "%s", STR_ARG(prefix),
                             prefix.n && !str_ends(prefix, STR("/")) ? "/" : "");
    b->listing = mem_zalloc(sizeof *b->listing);
    return b->prefix && b->listing ? list_page(b, STR(""), err)
                                   : err_set(err, E_NOMEM, "out of memory");
}

/* ---- downloading ---- */

static void on_body(void *ctx, struct str bytes)
{
    struct page_bucket *b = ctx;
    struct page_bucket_result r = {0};
    if (!b->is_object)
        buf_append_str(&b->error_body, bytes);
    else if ((r.rc = b->o.write(b->o.ctx, bytes, &r.err)) < 0)
        finish(b, &r);
}

static void downloaded(void *ctx, const struct url_result *result)
{
    struct page_bucket *b = ctx;
    struct url_result with_body = *result;
    with_body.body = buf_str(&b->error_body);
    if (accept_result(b, &with_body))
        finish(b, &(struct page_bucket_result){0});
}

static int start_download(struct page_bucket *b, struct err *err)
{
    CLEANUP_BUF struct buf key;
    buf_init(&key, HTTP_URL_BYTES);
    for (struct str rest = json_path_str(b->settings, "key"), part; str_split(&rest, '/', &part);) {
        s3_query_escape(&key, part);
        buf_puts(&key, rest.p ? "/" : "");
    }
    const struct s3_request q = {
        .key = buf_cstr(&key),
        .http = {
            .method = "GET", .on_head = on_head, .on_body = on_body, .end = downloaded, .ctx = b}};
    return key.failed || !buf_len(&key)
               ? err_set(err, E_INVALID, "key must be that of a backup in the bucket")
               : s3_request_start(b->bucket, &q, &b->request, err);
}

/* ---- settings ---- */

/* Without white space. In a name, only what needs no escaping in a URL or a signature. */
static bool is_word(struct str text, bool is_name)
{
    for (size_t i = 0; i < text.n; i++) {
        const char c = text.p[i];
        const bool plain = (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') ||
                           (c >= 'A' && c <= 'Z') || c == '.' || c == '-' || c == '_';
        if (c <= ' ' || c > '~' || (is_name && !plain))
            return false;
    }
    return text.n > 0;
}

/* No message has a value, which may be a secret in the wrong field. */
static int check_settings(const struct json *settings, struct err *err)
{
    const char *const *names =
        CONFIG_CHOICES("endpoint", "bucket", "prefix", "region", "addressing", "ca", "accessKeyId",
                       "secretAccessKey", "sessionToken", "key");
    const struct str addressing = json_path_str(settings, "addressing");
    const struct str token = json_path_str(settings, "sessionToken");
    struct http_url url;
    for (const struct json *m = json_first(settings); m; m = m->next) {
        const char *name = config_choice(names, m->key);
        if (!name || !str_is(m->key, name) || !json_is(m, JSON_STRING))
            return err_set(err, E_INVALID, "%.40s is not a setting of a bucket, or not a string",
                           m->key.p);
    }
    if (http_url_parse(json_path_str(settings, "endpoint"), &url, NULL) < 0 ||
        strchr(url.target, '?'))
        return err_set(
            err, E_INVALID,
            "the endpoint must be a URL without the bucket, like https://s3.example.com");
    if (!is_word(json_path_str(settings, "bucket"), true) ||
        !is_word(json_path_str(settings, "region"), true))
        return err_set(err, E_INVALID,
                       "the bucket and the region must be letters, digits, '.', '-' and '_'");
    if (addressing.n && !str_is(addressing, "Path") && !str_is(addressing, "VirtualHost"))
        return err_set(err, E_INVALID, "addressing must be Path or VirtualHost");
    if (!is_word(json_path_str(settings, "accessKeyId"), false) ||
        !is_word(json_path_str(settings, "secretAccessKey"), false) ||
        (token.n && !is_word(token, false)))
        return err_set(err, E_INVALID,
                       "the access key ID and the secret key are required, without spaces");
    return 0;
}

/* As the Secret of a Backup would have it. */
static void put_credential(struct page_bucket *b, struct json *secret, const char *setting,
                           const char *key)
{
    const struct str value = json_path_str(b->settings, setting);
    char *text = arena_alloc(&b->arena, base64_encoded_size(value.n));
    if (!text)
        return;
    base64_encode(text, value.p, value.n);
    json_set_cstr(&b->arena, json_object_at(&b->arena, secret, "data"), key, text);
}

static int open_bucket(struct page_bucket *b, struct err *err)
{
    struct json *secret = json_new(&b->arena, JSON_OBJECT);
    if (json_parse(&b->arena, b->o.settings, NULL, &b->settings, NULL) < 0 ||
        !json_is(b->settings, JSON_OBJECT))
        return err_set(err, E_INVALID, "the body must be a JSON object with the bucket's settings");
    if (!json_path_str(b->settings, "region").n)
        json_set_cstr(&b->arena, b->settings, "region", "us-east-1");
    put_credential(b, secret, "accessKeyId", "AWS_ACCESS_KEY_ID");
    put_credential(b, secret, "secretAccessKey", "AWS_SECRET_ACCESS_KEY");
    put_credential(b, secret, "sessionToken", "AWS_SESSION_TOKEN");
    int rc =
        b->arena.failed ? err_set(err, E_NOMEM, "out of memory") : check_settings(b->settings, err);
    if (rc == 0 &&
        (rc = s3_bucket_new(b->o.loop, b->o.urls, b->settings, secret, &b->bucket, err)) < 0)
        rc = rc == -E_NOMEM ? rc : -(err->code = E_INVALID);
    return rc;
}

int page_bucket_start(const struct page_bucket_options *o, struct page_bucket **ret_request,
                      struct err *err)
{
    struct page_bucket *b = mem_zalloc(sizeof *b);
    if (!b)
        return err_set(err, E_NOMEM, "out of memory");
    b->o = *o;
    b->client_skew_s = now_s(b) - o->client_now_s;
    arena_init(&b->arena, ARENA_BYTES);
    buf_init(&b->error_body, ERROR_BODY_BYTES);
    int rc = open_bucket(b, err);
    if (rc == 0)
        rc = o->write ? start_download(b, err) : start_listing(b, err);
    if (rc < 0)
        page_bucket_free(b);
    else
        *ret_request = b;
    return rc;
}

void page_bucket_free(struct page_bucket *b)
{
    if (!b)
        return;
    url_request_cancel(b->request);
    s3_bucket_free(b->bucket);
    buf_done(&b->error_body);
    mem_free(b->listing);
    arena_done(&b->arena);
    mem_free(b);
}
