/* See upload.h. */
#include "controlplane/backup/upload.h"

#include <stdlib.h>

#include "controlplane/backup/s3_xml.h"
#include "lib/base/mem.h"
#include "lib/base/str_buffer.h"

enum {
    PIECE_BYTES = 256 * 1024,
    KEY_BYTES = 1024,
    MAX_PUT_GIB = 5,
    MAX_PAGES = 10 * 1000, /* ten million objects: the server is going in circles */
    LIST_BODY_BYTES = 8 * 1024 * 1024,
    REQUEST_MS = 120 * 1000,
};

struct upload {
    struct upload_options o;
    char directory[KEY_BYTES];
    struct disk_file *file;
    char *piece;
    uint64_t at;
    struct sha256 hash;
    struct md5 md5;
    struct loop_timer timer;
    struct url_request *request;
    bool sending, probing;
    unsigned pages;
    int64_t *times_s; /* of this Backup's objects; newest first once all are listed */
    size_t count, capacity, locked;
    bool listed; /* the new object is among them */
};

static void finish(struct upload *u, int rc, const char *doing, struct err *err)
{
    url_request_cancel(u->request);
    u->request = NULL;
    loop_timer_cancel(u->o.loop, &u->timer);
    if (rc < 0)
        err_wrap(err, rc, "%s", doing);
    u->o.done(u->o.ctx, &(struct upload_result){rc, u->o.stored, u->locked, *err});
}

/* False if the upload has ended because of this result. */
static bool accept_result(struct upload *u, const struct url_result *result, const char *doing)
{
    struct err err = {0};
    const int rc = s3_result_check(u->o.bucket, result, &err);
    u->request = NULL;
    if (rc < 0)
        finish(u, rc, doing, &err);
    return rc == 0;
}

static void send_request(struct upload *u, struct s3_request *q, const char *doing)
{
    struct err err = {0};
    q->http.ctx = u;
    const int rc = s3_request_start(u->o.bucket, q, &u->request, &err);
    if (rc < 0)
        finish(u, rc, doing, &err);
}

/* ---- retention ---- */

static const char deleting[] = "the backup is in the bucket, but deleting an old one failed";
static const char listing[] = "the backup is in the bucket, but listing the old ones failed";

static const char probing[] = "cannot list the bucket";

static void delete_next(struct upload *u);

static void deleted(void *ctx, const struct url_result *result)
{
    struct upload *u = ctx;
    if (s3_result_is_locked(result)) {
        u->request = NULL;
        u->locked++;
    } else if (!accept_result(u, result, deleting)) {
        return;
    }
    delete_next(u);
}

/* The new object stays even if a wrong clock has dated others after it. */
static void delete_next(struct upload *u)
{
    char name[BACKUP_FILE_NAME], key[KEY_BYTES + BACKUP_FILE_NAME];
    if (u->count > u->o.keep && u->times_s[u->count - 1] == u->o.file.time_s)
        u->count--;
    if (u->count <= u->o.keep) {
        finish(u, 0, NULL, &(struct err){0});
        return;
    }
    backup_file_name(name, backup_file_owner(u->o.file.name), u->times_s[--u->count]);
    STR_MUST_FORMAT(key, sizeof key, "%s%s", u->directory, name);
    struct s3_request q = {.key = key,
                           .http = {.method = "DELETE", .deadline_ms = REQUEST_MS, .end = deleted}};
    send_request(u, &q, deleting);
}

static int note_object(struct upload *u, struct str key)
{
    const struct str directory = str_of(u->directory);
    char name[BACKUP_FILE_NAME];
    int64_t time_s = 0;
    if (!str_starts(key, directory) ||
        !str_copy(name, sizeof name, str_make(key.p + directory.n, key.n - directory.n)) ||
        !backup_file_time(name, &time_s) ||
        !str_eq(backup_file_owner(name), backup_file_owner(u->o.file.name)))
        return 0;
    if (u->count == u->capacity) {
        const size_t capacity = u->capacity ? 2 * u->capacity : 64;
        int64_t *more = mem_realloc(u->times_s, capacity * sizeof *more);
        if (!more)
            return -E_NOMEM;
        u->times_s = more;
        u->capacity = capacity;
    }
    u->times_s[u->count++] = time_s;
    u->listed |= time_s == u->o.file.time_s;
    return 0;
}

static int newest_first(const void *a, const void *b)
{
    const int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;
    return (x < y) - (x > y);
}

/* Pages may overlap. */
static void sort_times(struct upload *u)
{
    size_t distinct = 0;
    qsort(u->times_s, u->count, sizeof *u->times_s, newest_first);
    for (size_t i = 0; i < u->count; i++)
        if (!distinct || u->times_s[i] != u->times_s[distinct - 1])
            u->times_s[distinct++] = u->times_s[i];
    u->count = distinct;
}

static void list_page(struct upload *u, struct str token);

static void page_listed(void *ctx, const struct url_result *result)
{
    struct upload *u = ctx;
    struct err err = {0};
    int rc = 0;
    if (!accept_result(u, result, listing))
        return;
    for (struct str rest = result->body, key; rc == 0 && s3_xml_next(&rest, "Key", &key);)
        rc = note_object(u, key);
    const bool more = str_is(s3_xml_first(result->body, "IsTruncated"), "true");
    const struct str token = s3_xml_first(result->body, "NextContinuationToken");
    if (rc < 0) {
        finish(u, err_set(&err, E_NOMEM, "out of memory"), listing, &err);
    } else if (more && (!token.n || ++u->pages > MAX_PAGES)) {
        finish(u, err_set(&err, E_SYNTAX, "the server does not support ListObjectsV2"), listing,
               &err);
    } else if (more) {
        list_page(u, token);
    } else if (!u->listed) {
        u->o.stored = false;
        finish(u, err_set(&err, E_NOT_FOUND, "check that spec.s3.endpoint is an S3 API"),
               "the server accepted the backup, but does not list it", &err);
    } else {
        sort_times(u);
        delete_next(u);
    }
}

static void probed(void *ctx, const struct url_result *result)
{
    if (accept_result(ctx, result, probing))
        finish(ctx, 0, NULL, &(struct err){0});
}

/* token: as it is in the XML; empty for the first page. */
static void list_page(struct upload *u, struct str token)
{
    struct buf query CLEANUP_BUF;
    struct err err = {0};
    buf_init(&query, HTTP_URL_BYTES);
    s3_list_query(&query, token, str_of(u->directory));
    s3_query_escape(&query, backup_file_owner(u->o.file.name));
    struct s3_request q = {.query = buf_cstr(&query),
                           .http = {.method = "GET",
                                    .deadline_ms = REQUEST_MS,
                                    .max_body_bytes = LIST_BODY_BYTES,
                                    .end = u->probing ? probed : page_listed}};
    if (query.failed)
        finish(u, err_set(&err, E_TOO_LARGE, "the continuation token is too long"), listing, &err);
    else
        send_request(u, &q, u->probing ? probing : listing);
}

static void retain(struct upload *u)
{
    if (u->o.keep || u->probing)
        list_page(u, STR(""));
    else
        finish(u, 0, NULL, &(struct err){0});
}

/* ---- the file ---- */

static const char uploading[] = "cannot upload the backup";

static void put_ended(void *ctx, const struct url_result *result)
{
    struct upload *u = ctx;
    loop_timer_cancel(u->o.loop, &u->timer);
    if (!accept_result(u, result, uploading))
        return;
    u->o.stored = true;
    retain(u);
}

static void writable(void *ctx)
{
    struct upload *u = ctx;
    if (u->at < u->o.file.size_bytes)
        loop_timer_set(u->o.loop, &u->timer, 0);
}

static void put(struct upload *u)
{
    char key[KEY_BYTES + BACKUP_FILE_NAME];
    uint8_t digest[SHA256_BYTES], md5[MD5_BYTES];
    STR_MUST_FORMAT(key, sizeof key, "%s%s", u->directory, u->o.file.name);
    sha256_final(&u->hash, digest);
    md5_final(&u->md5, md5);
    u->at = 0;
    u->sending = true;
    struct s3_request q = {.key = key,
                           .body_digest = digest,
                           .body_md5 = md5,
                           .http = {.method = "PUT",
                                    .streamed = true,
                                    .stream_length = (int64_t)u->o.file.size_bytes,
                                    .response_ms = REQUEST_MS,
                                    .writable = writable,
                                    .end = put_ended}};
    send_request(u, &q, uploading);
}

static int read_piece(struct upload *u, struct str *ret_piece)
{
    const struct disk *d = u->o.disk;
    const uint64_t left = u->o.file.size_bytes - u->at;
    const size_t wanted = left < PIECE_BYTES ? (size_t)left : PIECE_BYTES;
    size_t n = 0;
    const int rc = d->ops->read(d->ctx, u->file, u->at, u->piece, wanted, &n);
    if (rc < 0 || n < wanted)
        return rc < 0 ? rc : -E_EOF;
    u->at += n;
    *ret_piece = str_make(u->piece, n);
    return 0;
}

static void step(void *ctx)
{
    struct upload *u = ctx;
    struct err err = {0};
    struct str piece = {0};
    if (u->o.stored || u->probing) {
        retain(u);
        return;
    }
    const int rc = read_piece(u, &piece);
    const bool last = u->at == u->o.file.size_bytes;
    if (rc < 0) {
        finish(u, err_set(&err, -rc, "%s: %s", u->o.file.name, err_text(rc)), uploading, &err);
    } else if (u->sending) {
        const bool has_room = url_request_write(u->request, piece);
        if (last)
            url_request_write_end(u->request);
        else if (has_room)
            loop_timer_set(u->o.loop, &u->timer, 0);
    } else {
        sha256_update(&u->hash, piece.p, piece.n);
        md5_update(&u->md5, piece.p, piece.n);
        if (last)
            put(u);
        else
            loop_timer_set(u->o.loop, &u->timer, 0);
    }
}

static int open_file(struct upload *u, struct err *err)
{
    const struct upload_options *o = &u->o;
    if (o->file.size_bytes > (uint64_t)MAX_PUT_GIB << 30)
        return err_set(err, E_TOO_LARGE,
                       "%s: it is larger than %d GiB. Download it with `keelson backup --from`",
                       uploading, MAX_PUT_GIB);
    u->piece = mem_alloc(PIECE_BYTES);
    sha256_init(&u->hash);
    md5_init(&u->md5);
    const int rc =
        u->piece ? o->disk->ops->open(o->disk->ctx, o->file.name, false, &u->file) : -E_NOMEM;
    return rc < 0 ? err_set(err, -rc, "%s: %s: %s", uploading, o->file.name, err_text(rc)) : 0;
}

static int start(const struct upload_options *o, bool probe, struct upload **ret_upload,
                 struct err *err)
{
    struct upload *u = mem_zalloc(sizeof *u);
    if (!u) {
        s3_bucket_free(o->bucket);
        return err_set(err, E_NOMEM, "out of memory");
    }
    u->o = *o;
    u->probing = probe;
    loop_timer_init(&u->timer, step, u);
    int rc = probe ? 0 : open_file(u, err);
    if (rc == 0 && !str_copy(u->directory, sizeof u->directory, str_of(o->directory)))
        rc = err_set(err, E_TOO_LARGE, "%s: spec.s3.prefix is too long", uploading);
    if (rc < 0) {
        upload_free(u);
        return rc;
    }
    loop_timer_set(o->loop, &u->timer, 0);
    *ret_upload = u;
    return 0;
}

int upload_start(const struct upload_options *o, struct upload **ret_upload, struct err *err)
{
    return start(o, false, ret_upload, err);
}

int upload_probe(const struct upload_options *o, struct upload **ret_upload, struct err *err)
{
    return start(o, true, ret_upload, err);
}

void upload_free(struct upload *u)
{
    if (!u)
        return;
    url_request_cancel(u->request);
    loop_timer_cancel(u->o.loop, &u->timer);
    if (u->file)
        u->o.disk->ops->close(u->o.disk->ctx, u->file);
    s3_bucket_free(u->o.bucket);
    mem_free(u->piece);
    mem_free(u->times_s);
    mem_free(u);
}
