/* See s3.h. */
#include "controlplane/backup/s3.h"

#include <ctype.h>

#include "controlplane/backup/s3_xml.h"
#include "kube/machine_api/secret_credential.h"
#include "lib/base/limits.h"
#include "lib/base/mem.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/time.h"

#define ALGORITHM      "AWS4-HMAC-SHA256"
#define CONTENT_SHA256 "x-amz-content-sha256"

enum {
    CREDENTIAL_BYTES = 16 * 1024,
    ARENA_BYTES = 1024 * 1024,
    DATE_DIGITS = 8,
    MESSAGE_BYTES = 200,
    MAX_HEADERS = 5,
};

enum credential { KEY_ID, SECRET_KEY, SESSION_TOKEN, CREDENTIALS };

struct s3_bucket {
    struct loop *loop;
    struct url_client *urls;
    struct url_tls *tls; /* NULL: the default roots */
    struct arena arena;
    const char *scheme, *host, *path, *region; /* path: of the bucket, without a final slash */
    char *credentials[CREDENTIALS];
};

/* ---- settings ---- */

static int take_credential(struct s3_bucket *b, const struct json *secret, enum credential which,
                           struct err *err)
{
    static const char *const keys[CREDENTIALS] = {[KEY_ID] = "AWS_ACCESS_KEY_ID",
                                                  [SECRET_KEY] = "AWS_SECRET_ACCESS_KEY",
                                                  [SESSION_TOKEN] = "AWS_SESSION_TOKEN"};
    CLEANUP_ARENA struct arena a = {0};
    struct str value;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const int rc = secret_credential_read(&a, secret, keys[which], &value, err);
    if (rc < 0)
        return rc;
    bool valid = value.n <= CREDENTIAL_BYTES / 4 * 3;
    for (size_t i = 0; i < value.n; i++)
        valid = valid && isgraph((unsigned char)value.p[i]);
    b->credentials[which] = arena_strndup(&b->arena, value.p, value.n);
    mem_wipe((char *)value.p, value.n);
    if (valid && (value.n || which == SESSION_TOKEN))
        return 0;
    return err_set(err, E_INVALID, "the key %s of the Secret kube-system/%s %s", keys[which],
                   json_path_cstr(secret, "metadata.name"),
                   valid ? "is missing" : "must be one word of at most 12 KiB");
}

static int take_endpoint(struct s3_bucket *b, const struct json *spec, struct err *err)
{
    const bool virtual_host = str_is(json_path_str(spec, "addressing"), "VirtualHost");
    const char *bucket = json_path_cstr(spec, "bucket");
    char host[HTTP_HOST_BYTES + 16];
    struct http_url url;
    const int rc = http_url_parse(json_path_str(spec, "endpoint"), &url, err);
    if (rc < 0)
        return rc;
    struct str path = str_of(url.target);
    path.n -= str_ends(path, STR("/"));
    http_url_host(&url, host);
    b->scheme = url.https ? "https" : "http";
    b->host = virtual_host ? arena_printf(&b->arena, "%s.%s", bucket, host)
                           : arena_strdup(&b->arena, host);
    b->path = virtual_host ? arena_str(&b->arena, path).p
                           : arena_printf(&b->arena, STR_FMT "/%s", STR_ARG(path), bucket);
    b->region = arena_strdup(&b->arena, json_path_cstr(spec, "region"));
    return 0;
}

int s3_bucket_new(struct loop *loop, struct url_client *urls, const struct json *spec,
                  const struct json *secret, struct s3_bucket **ret_bucket, struct err *err)
{
    const struct url_tls_options tls = {.ca_pem = json_path_str(spec, "ca")};
    struct s3_bucket *b = mem_zalloc(sizeof *b);
    if (!b)
        return err_set(err, E_NOMEM, "out of memory");
    b->loop = loop;
    b->urls = urls;
    arena_init(&b->arena, ARENA_BYTES);
    int rc = take_endpoint(b, spec, err);
    for (enum credential i = 0; rc == 0 && i < CREDENTIALS; i++)
        rc = take_credential(b, secret, i, err);
    if (rc == 0 && b->arena.failed)
        rc = err_set(err, E_NOMEM, "out of memory");
    if (rc == 0 && tls.ca_pem.n && (rc = url_tls_new(urls, &tls, &b->tls, err)) < 0)
        err_wrap(err, rc, "spec.s3.ca");
    if (rc < 0)
        s3_bucket_free(b);
    else
        *ret_bucket = b;
    return rc;
}

void s3_bucket_free(struct s3_bucket *b)
{
    if (!b)
        return;
    for (enum credential i = 0; i < CREDENTIALS; i++)
        if (b->credentials[i])
            mem_wipe(b->credentials[i], strlen(b->credentials[i]));
    url_tls_free(b->tls);
    arena_done(&b->arena);
    mem_free(b);
}

/* ---- signing ---- */

void s3_query_escape(struct buf *out, struct str value)
{
    for (size_t i = 0; i < value.n; i++) {
        const unsigned char c = (unsigned char)value.p[i];
        if (isalnum(c) || (c && strchr("-._~", c)))
            buf_putc(out, (char)c);
        else
            buf_printf(out, "%%%02X", c);
    }
}

void s3_list_query(struct buf *out, struct str token, struct str prefix)
{
    struct buf plain CLEANUP_BUF;
    buf_init(&plain, HTTP_URL_BYTES);
    if (token.n) {
        s3_xml_unescape(&plain, token);
        buf_puts(out, "continuation-token=");
        s3_query_escape(out, buf_str(&plain));
        buf_putc(out, '&');
    }
    buf_puts(out, "list-type=2&prefix=");
    s3_query_escape(out, prefix);
    out->failed |= plain.failed;
}

/* 20261218T013000Z */
static void format_now(const struct s3_bucket *b, char ret_text[TIME_TEXT])
{
    size_t n = 0;
    time_format(loop_realtime_ns(b->loop) / 1000, ret_text);
    for (const char *p = ret_text; *p; p++)
        if (*p != '-' && *p != ':')
            ret_text[n++] = *p;
    ret_text[n] = 0;
}

/* The key is derived from the secret by each part of the scope in turn. */
static int sign(const struct s3_bucket *b, struct str scope, struct str text,
                char ret_signature[SHA256_HEX])
{
    char first[CREDENTIAL_BYTES];
    uint8_t key[SHA256_BYTES], next[SHA256_BYTES];
    int rc = 0;
    if (!str_format(first, sizeof first, "AWS4%s", b->credentials[SECRET_KEY]))
        return -E_LIMIT;
    struct str current = str_of(first);
    for (struct str part; rc == 0 && str_split(&scope, '/', &part);) {
        rc = hmac_sha256(current, part, next);
        memcpy(key, next, sizeof key);
        current = str_make(key, sizeof key);
    }
    if (rc == 0 && (rc = hmac_sha256(current, text, next)) == 0)
        hex_encode(ret_signature, next, sizeof next);
    mem_wipe(first, sizeof first);
    mem_wipe(key, sizeof key);
    return rc;
}

/* o: the request, whose headers are sorted by name. NULL: out of memory. */
static const char *authorization(const struct s3_bucket *b, struct arena *a,
                                 const struct url_request_options *o, const char *path,
                                 const char *query, const char *now, const char *body_hex)
{
    const char *names = "", *lines = "";
    const char *scope = arena_printf(a, "%.*s/%s/s3/aws4_request", DATE_DIGITS, now, b->region);
    char hex[SHA256_HEX];
    uint8_t digest[SHA256_BYTES];
    for (const struct http_header *h = o->headers; h < o->headers + o->header_count && !a->failed;
         h++) {
        if (str_is(h->name, CONTENT_SHA256)) { /* the client adds Host, which sorts here */
            names = arena_printf(a, "%s;host", names);
            lines = arena_printf(a, "%shost:%s\n", lines, b->host);
        }
        names = arena_printf(a, "%s;%s", names, h->name.p);
        lines = arena_printf(a, "%s%s:%s\n", lines, h->name.p, h->value.p);
    }
    if (a->failed)
        return NULL;
    names += strspn(names, ";");
    sha256_of(str_of(arena_printf(a, "%s\n%s\n%s\n%s\n%s\n%s", o->method, path, query, lines, names,
                                  body_hex)),
              digest);
    hex_encode(hex, digest, sizeof digest);
    const char *text = arena_printf(a, ALGORITHM "\n%s\n%s\n%s", now, scope, hex);
    if (a->failed || sign(b, str_of(scope), str_of(text), hex) < 0)
        return NULL;
    return arena_printf(a, ALGORITHM " Credential=%s/%s, SignedHeaders=%s, Signature=%s",
                        b->credentials[KEY_ID], scope, names, hex);
}

int s3_request_start(struct s3_bucket *b, const struct s3_request *q,
                     struct url_request **ret_request, struct err *err)
{
    struct arena a CLEANUP_ARENA;
    struct http_header headers[MAX_HEADERS];
    struct url_request_options o = q->http;
    char now[TIME_TEXT], body_hex[SHA256_HEX], md5_text[2 * MD5_BYTES];
    uint8_t empty[SHA256_BYTES];
    arena_init(&a, ARENA_BYTES);
    format_now(b, now);
    sha256_of(STR(""), empty);
    hex_encode(body_hex, q->body_digest ? q->body_digest : empty, SHA256_BYTES);
    o.headers = headers;
    if (q->body_md5) {
        base64_encode(md5_text, q->body_md5, MD5_BYTES);
        headers[o.header_count++] = (struct http_header){STR("content-md5"), str_of(md5_text)};
    }
    headers[o.header_count++] = (struct http_header){STR(CONTENT_SHA256), str_of(body_hex)};
    headers[o.header_count++] = (struct http_header){STR("x-amz-date"), str_of(now)};
    if (b->credentials[SESSION_TOKEN][0])
        headers[o.header_count++] = (struct http_header){STR("x-amz-security-token"),
                                                         str_of(b->credentials[SESSION_TOKEN])};
    const char *query = q->query ? q->query : "";
    const char *path = q->key       ? arena_printf(&a, "%s/%s", b->path, q->key)
                       : b->path[0] ? b->path
                                    : "/";
    const char *value = path ? authorization(b, &a, &o, path, query, now, body_hex) : NULL;
    if (!value)
        return err_set(err, E_NOMEM, "out of memory");
    headers[o.header_count++] = (struct http_header){STR("authorization"), str_of(value)};
    o.url = str_of(
        arena_printf(&a, "%s://%s%s%s%s", b->scheme, b->host, path, query[0] ? "?" : "", query));
    o.tls = b->tls;
    return a.failed ? err_set(err, E_NOMEM, "out of memory")
                    : url_request_start(b->urls, &o, ret_request, err);
}

/* ---- responses ---- */

/* Some servers quote the request in their message. */
static void put_element(const struct s3_bucket *b, struct buf *out, const char *before,
                        struct str document, const char *name)
{
    struct buf text CLEANUP_BUF;
    buf_init(&text, URL_BODY_BYTES);
    s3_xml_unescape(&text, s3_xml_first(document, name));
    struct str s = buf_str(&text);
    for (enum credential i = 0; i < CREDENTIALS; i++)
        if (!s.n || (b->credentials[i][0] && str_find(s, str_of(b->credentials[i])) >= 0))
            return;
    buf_append_str(out, str_of(before));
    for (size_t i = 0; i < s.n && i < MESSAGE_BYTES; i++)
        buf_putc(out, (char)(isprint((unsigned char)s.p[i]) ? s.p[i] : '?'));
}

static bool mentions(struct str text, const char *word)
{
    const size_t n = strlen(word);
    for (size_t i = 0; i + n <= text.n; i++)
        if (str_eq_nocase(str_make(text.p + i, n), str_make(word, n)))
            return true;
    return false;
}

/* The API has no error code for this, so each server words it differently. */
bool s3_result_is_locked(const struct url_result *result)
{
    static const char *const words[] = {"ObjectLock", "object lock", "WORM", "retention",
                                        "legal hold"};
    if (result->rc < 0 || result->status / 100 != 4)
        return false;
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++)
        if (mentions(s3_xml_first(result->body, "Code"), words[i]) ||
            mentions(s3_xml_first(result->body, "Message"), words[i]))
            return true;
    return false;
}

int s3_result_check(const struct s3_bucket *b, const struct url_result *result, struct err *err)
{
    struct buf details CLEANUP_BUF;
    buf_init(&details, URL_BODY_BYTES);
    if (result->rc == 0 && result->status / 100 == 2)
        return 0;
    put_element(b, &details, ": ", result->body, "Code");
    put_element(b, &details, ": ", result->body, "Message");
    put_element(b, &details, " Set spec.s3.region to ", result->body, "Region");
    put_element(b, &details, " The bucket is at ", result->body, "Endpoint");
    return err_set(err, result->rc < 0 ? -result->rc : E_UNAVAILABLE, "%s" STR_FMT, result->message,
                   STR_ARG(buf_str(&details)));
}
