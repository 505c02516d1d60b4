/* See repair.h. */
#include "cmd/cli/repair.h"

#include <inttypes.h>
#include <stdlib.h>

#include "lib/codec/archive/tar_write.h"
#include "lib/net/url.h"
#include "lib/port/volume_archive.h"
#include "lib/port/workstation.h"

enum { SORTED_ROWS = 10000, BUFFER_MAX_BYTES = 16 * 1024 * 1024 };

const char *repair_path(struct session *s, const char *node, const char *action,
                        const char *const *parameters)
{
    CLEANUP_BUF struct buf rest;
    buf_init(&rest, BUFFER_MAX_BYTES);
    buf_printf(&rest, "/%s", action);
    for (; parameters && parameters[0]; parameters += 2)
        if (parameters[1])
            url_query_append(&rest, parameters[0], str_of(parameters[1]));
    return rest.failed ? NULL
                       : session_path(s, MACHINE_API "/nodemachines/", node, buf_cstr(&rest));
}

struct sink {
    const struct session_request *r;
    bool failed;
};

static int pass_on(void *ctx, struct str bytes, struct err *err)
{
    struct sink *sink = ctx;
    if (!bytes.n)
        return 0;
    const int rc = sink->r->sink(sink->r->ctx, bytes, err);
    sink->failed = rc < 0;
    return rc;
}

int repair_send(struct session *s, const char *node, struct session_request r, struct err *err)
{
    const int64_t timeout_ms = s->request_timeout_ms;
    struct sink sink = {.r = &r};
    struct session_request post = r;
    post.method = "POST";
    post.sink = r.sink ? pass_on : NULL;
    post.ctx = &sink;
    s->request_timeout_ms = 0;
    const int rc = session_request(s, &post, NULL, err);
    s->request_timeout_ms = timeout_ms;
    if (rc == 0 || sink.failed)
        return rc;
    if (s->status == 200)
        return err_wrap(err, rc, "the response was cut short (keelson logs %s node may say why)",
                        node);
    if (s->status == 404 && cstr_eq(err->text, "404 page not found"))
        return err_set(err, E_UNSUPPORTED, "node %s runs a release without this: upgrade it", node);
    return err_wrap(err, rc, "node %s", node);
}

/* ---- tables ---- */

struct rows {
    const struct repair_table *table;
    struct buf pending; /* the beginning of a line */
    struct arena arena;
    const struct json *at[SORTED_ROWS];
    size_t count;
    bool printed;
    struct arena *lasting;
    struct json *items; /* NULL without --output */
};

static int print_rows(struct rows *r, struct err *err)
{
    qsort(r->at, r->count, sizeof r->at[0], r->table->compare);
    for (size_t i = 0; r->items && i < r->count; i++) {
        struct json *item = json_append(r->lasting, r->items, json_clone(r->lasting, r->at[i]));
        if (r->table->complete)
            r->table->complete(r->table->ctx, r->lasting, item);
    }
    const int rc = r->items ? 0 : r->table->print(r->table->ctx, &r->arena, r->at, r->count, err);
    arena_clear(&r->arena);
    r->count = 0;
    r->printed = true;
    return rc;
}

static int add_rows(void *ctx, struct str bytes, struct err *err)
{
    struct rows *r = ctx;
    buf_append_str(&r->pending, bytes);
    if (r->pending.failed)
        return err_set(err, E_TOO_LARGE, "a line of the response is too long");
    for (ptrdiff_t n; (n = str_find_byte(buf_str(&r->pending), '\n')) >= 0;) {
        const struct str line = arena_str(&r->arena, str_make(buf_str(&r->pending).p, (size_t)n));
        struct json *row;
        int rc = json_parse(&r->arena, line, NULL, &row, err);
        if (rc < 0)
            return err_wrap(err, rc, "a line of the response is not JSON");
        buf_consume(&r->pending, (size_t)n + 1);
        r->at[r->count++] = row;
        if (r->count == SORTED_ROWS && (rc = print_rows(r, err)) < 0)
            return rc;
    }
    return 0;
}

int repair_print(struct session *s, const char *node, const char *path,
                 const struct repair_table *table, struct err *err)
{
    CLEANUP_FREE struct rows *r = mem_zalloc(sizeof *r);
    if (!r)
        return err_set(err, E_NOMEM, "out of memory");
    r->table = table;
    r->lasting = s->arena;
    r->items = s->output ? json_new(s->arena, JSON_ARRAY) : NULL;
    buf_init(&r->pending, BUFFER_MAX_BYTES);
    arena_init(&r->arena, SESSION_ARENA_BYTES);
    int rc = repair_send(s, node,
                         (struct session_request){.path = path, .sink = add_rows, .ctx = r}, err);
    if (r->count || (rc == 0 && !r->printed)) {
        const int printed = print_rows(r, rc < 0 ? NULL : err);
        rc = rc < 0 ? rc : printed;
    }
    buf_done(&r->pending);
    arena_done(&r->arena);
    return rc == 0 && s->output ? terminal_print_items(s->output, s->arena, r->items, err) : rc;
}

/* ---- files ---- */

struct download {
    struct workstation_output out;
    struct volume_archive_check check;
    bool is_archive;
    struct buf unwritten;
    struct tar *tar;
    bool in_errors;
    struct buf errors; /* the content of the last entry, if that is VOLUME_ARCHIVE_ERRORS */
};

static int on_entry(void *ctx, const struct tar_entry *e, struct err *err)
{
    struct download *d = ctx;
    (void)err;
    d->in_errors = cstr_eq(e->path, "./" VOLUME_ARCHIVE_ERRORS) &&
                   e->size_bytes <= VOLUME_ARCHIVE_ERRORS_MAX_BYTES;
    buf_clear(&d->errors);
    return 0;
}

static int on_data(void *ctx, uint64_t offset, struct str bytes, struct err *err)
{
    struct download *d = ctx;
    (void)offset, (void)err;
    if (d->in_errors)
        buf_append_str(&d->errors, bytes);
    return 0;
}

static int on_end(void *ctx, struct err *err)
{
    (void)ctx, (void)err;
    return 0;
}

/* tar exits when it has read the end mark, so that and the trailer must reach a pipe together. */
static int write_piece(void *ctx, struct str bytes, struct err *err)
{
    struct download *d = ctx;
    d->is_archive = d->is_archive && volume_archive_check_feed(&d->check, bytes, NULL) == 0;
    if (d->is_archive && tar_feed(d->tar, bytes, &(struct err){0}) < 0)
        buf_clear(&d->errors); /* the checksum decides whether the archive is whole */
    buf_append_str(&d->unwritten, bytes);
    if (d->unwritten.failed)
        return err_set(err, E_NOMEM, "out of memory");
    const size_t kept = bytes.n ? tar_end_mark().n + VOLUME_ARCHIVE_TRAILER_BYTES : 0;
    struct str ready = buf_str(&d->unwritten);
    ready.n = ready.n > kept ? ready.n - kept : 0;
    const int rc = workstation_output_write(&d->out, ready, err);
    buf_consume(&d->unwritten, ready.n);
    return rc;
}

static void warn(uint64_t count, const char *what)
{
    if (count)
        terminal_line(stderr, "Warning: %s: %" PRIu64, what, count);
}

static int check_archive(struct download *d, bool required, uint64_t *ret_errors, struct err *err)
{
    struct volume_archive_notes notes;
    const int rc = volume_archive_check_finish(&d->check, &notes, err);
    if (rc < 0)
        return required ? rc : 0;
    warn(notes.changed, "files that changed while they were read");
    warn(notes.omitted, "sockets and mount points that are left out");
    warn(notes.unlinked, "files whose hard links are stored as copies");
    for (struct str rest = buf_str(&d->errors), line;
         notes.errors && rest.n && str_split(&rest, '\n', &line);)
        terminal_line(stderr, STR_FMT, STR_ARG(line));
    *ret_errors = notes.errors;
    return 0;
}

int repair_download(struct session *s, const char *node, const char *path, const char *file,
                    enum download_kind kind, struct err *err)
{
    static const struct tar_sink sink = {on_entry, on_data, on_end};
    const char *const parameters[] = {"path", path, "consistent",
                                      kind == DOWNLOAD_CONSISTENT_VOLUME ? "true" : NULL, NULL};
    struct download d = {.is_archive = true};
    uint64_t errors = 0;
    int rc = workstation_output_open(&d.out, file, err);
    if (rc < 0)
        return rc;
    volume_archive_check_init(&d.check);
    d.check.allow_incomplete = true;
    buf_init(&d.errors, VOLUME_ARCHIVE_ERRORS_MAX_BYTES);
    buf_init(&d.unwritten, BUFFER_MAX_BYTES);
    const struct session_request r = {.path = repair_path(s, node, "readfiles", parameters),
                                      .sink = write_piece,
                                      .ctx = &d,
                                      .progress = node};
    if (tar_new(&sink, &d, &d.tar) < 0)
        rc = err_set(err, E_NOMEM, "out of memory");
    else if (workstation_terminal_columns(d.out.fd))
        rc = err_set(err, E_INVALID, "it may not be text: write it to a file or a pipe");
    if (rc == 0 && (rc = repair_send(s, node, r, err)) == 0 &&
        (rc = check_archive(&d, kind != DOWNLOAD_ANY, &errors, err)) == 0 &&
        (rc = write_piece(&d, STR(""), err)) == 0)
        rc = workstation_output_commit(&d.out, err);
    if (rc == 0 && !d.out.direct)
        terminal_line(stdout, "Wrote %s.", file);
    if (rc == 0 && errors)
        rc = err_set(err, E_IO,
                     "the archive is incomplete: it has all that could be read, and "
                     "its " VOLUME_ARCHIVE_ERRORS " lists the rest (errors: %" PRIu64 ")",
                     errors);
    workstation_output_close(&d.out);
    tar_free(d.tar);
    buf_done(&d.errors);
    buf_done(&d.unwritten);
    return rc;
}
