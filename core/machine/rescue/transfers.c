/*
 * Volumes, files and backups. An operation writes each response into a pipe. The head waits for
 * the first byte, so that an early failure gets its status and message; a later one aborts the
 * response, or ends a listing with a line {error}. See requests_int.h.
 *
 * A browser streams a file to its disk only from a URL, which cannot have a header. The page
 * therefore asks for a ticket, which is the URL's only credential, and afterwards for the outcome.
 */
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json_format.h"
#include "lib/net/url.h"
#include "lib/port/fd.h"
#include "machine/rescue/requests_int.h"

#define LINES "application/jsonl"
#define BYTES "application/octet-stream"

enum { RESCUE_STREAMS_MAX = 4, RESCUE_READS_MAX = 2, TICKET_MS = 60 * 1000 };

struct rescue_download {
    struct arena arena;
    struct json *status; /* {id, source, state, bytes, error}, and the operation's result */
    enum machine_operation operation;
    const char *parameter;
    char ticket[SHA256_HEX]; /* "": it has been used */
    int64_t expires_ms, sent_bytes;
    bool running;
};

static void end_download(struct rescue_download *d, const char *error)
{
    d->running = false;
    d->ticket[0] = 0;
    json_set_cstr(&d->arena, d->status, "state", error ? "Failed" : "Done");
    if (error)
        json_set_cstr(&d->arena, d->status, "error", error);
}

void rescue_transfer_done(struct rescue_request *q)
{
    list_remove(&q->link);
    body_pipe_close(&q->pipe);
    if (q->download && q->download->running)
        end_download(q->download, "the transfer was interrupted");
}

/* ---- responses from a pipe ---- */

static struct str parameter_of(struct rescue_request *q, const char *name)
{
    return url_query_find(&q->arena, q->query, name);
}

/* A browser saves the response under the parameter `name` (RFC 6266). */
static void begin_response(struct rescue_request *q)
{
    if (q->responding)
        return;
    const struct str name = parameter_of(q, "name");
    CLEANUP_BUF struct buf named;
    buf_init(&named, LIMIT_BODY_BYTES);
    buf_puts(&named, "attachment; filename*=UTF-8''");
    url_encode(&named, name);
    const struct http_header attachment = {
        STR("content-disposition"), name.n && !named.failed ? buf_str(&named) : STR("attachment")};
    rescue_reply_head(q, 200, q->content_type, &attachment, -1);
    q->responding = true;
}

static void finish_if_done(struct rescue_request *q)
{
    if (!q->ended || body_pipe_is_open(&q->pipe))
        return;
    if (q->download)
        end_download(q->download, q->failure.code ? q->failure.text : NULL);
    if (q->failure.code && !q->responding) {
        rescue_fail(q, -q->failure.code, q->failure.text);
        return;
    }
    if (q->failure.code && cstr_eq(q->content_type, LINES)) {
        const char *line = json_format_arena(&q->arena, "{\"error\":\"%s\"}\n", q->failure.text);
        if (line) {
            http_reply_write(q->http, str_of(line));
            q->failure.code = 0;
        }
    }
    if (q->failure.code) {
        log_warn("a transfer from the rescue port has failed: %s", q->failure.text);
        http_reply_abort(q->http);
    } else {
        begin_response(q);
        http_reply_end(q->http);
    }
    rescue_request_free(q);
}

static void on_output(void *ctx, struct str bytes)
{
    struct rescue_request *q = ctx;
    if (!bytes.n) {
        finish_if_done(q);
        return;
    }
    begin_response(q);
    http_reply_write(q->http, bytes);
    if (q->download)
        q->download->sent_bytes += (int64_t)bytes.n;
}

static void on_result(void *ctx, const struct operation_result *result)
{
    struct rescue_request *q = ctx;
    struct rescue_download *d = q->download;
    q->ended = true;
    if (result->rc < 0)
        err_set(&q->failure, -result->rc, "%s", result->message);
    else if (d)
        json_set(&d->arena, d->status, "result", json_clone(&d->arena, result->body));
    if (result->rc == -E_TIMEOUT) /* its process may be stuck with the other end */
        body_pipe_close(&q->pipe);
    finish_if_done(q);
}

/* Long transfers leave room for listings, and both for the machine's other operations. */
static int check_room(struct rescue_server *s, bool reads, struct err *err)
{
    struct rescue_request *q;
    unsigned all = 0, reading = 0;
    LIST_EACH (q, &s->streams, link) {
        all++;
        reading += cstr_eq(q->content_type, BYTES);
    }
    if (reads && reading >= RESCUE_READS_MAX)
        return err_set(err, E_TOO_MANY, "%u downloads are running: wait for one", reading);
    if (all >= RESCUE_STREAMS_MAX)
        return err_set(err, E_TOO_MANY, "%u requests are in progress: try again", all);
    return 0;
}

/* parameter: the name of the operation's one argument, or NULL. */
static void stream(struct rescue_request *q, enum machine_operation operation,
                   const char *parameter, struct str value)
{
    const bool reads = operation == OPERATION_READ_FILES || operation == OPERATION_READ_BACKUP;
    struct json *arguments = rescue_arguments(q);
    int fd = -1, rc = check_room(q->server, reads, &q->failure);
    if (rc == 0 && parameter && (!value.n || str_find_byte(value, 0) >= 0))
        rc = err_set(&q->failure, E_BAD_REQUEST, "the parameter %s is required", parameter);
    if (rc == 0 && (rc = body_pipe_open_download(&q->pipe, q->http, on_output, q, &fd)) < 0)
        err_set(&q->failure, -rc, "cannot create a pipe");
    if (rc < 0) {
        q->ended = true;
        finish_if_done(q);
        return;
    }
    if (parameter)
        json_set_str(&q->arena, arguments, parameter, value);
    const char *what = reads ? arena_printf(&q->arena, "download of %.300s", value.p) : NULL;
    if (what)
        rescue_log(q, what);
    q->quiet = true;
    q->content_type = reads ? BYTES : LINES;
    list_push_back(&q->server->streams, &q->link);
    rescue_operate(q, operation, arguments, fd, on_result);
    fd_close(fd);
}

void rescue_list_volumes(struct rescue_request *q)
{
    stream(q, OPERATION_LIST_VOLUMES, NULL, STR(""));
}

void rescue_list_files(struct rescue_request *q)
{
    stream(q, OPERATION_LIST_FILES, "path", parameter_of(q, "path"));
}

void rescue_read_files(struct rescue_request *q)
{
    stream(q, OPERATION_READ_FILES, "path", parameter_of(q, "path"));
}

void rescue_list_backups(struct rescue_request *q)
{
    stream(q, OPERATION_LIST_BACKUPS, NULL, STR(""));
}

void rescue_read_backup(struct rescue_request *q)
{
    stream(q, OPERATION_READ_BACKUP, "from", parameter_of(q, "from"));
}

/* ---- downloads of the page ---- */

static void forget(struct rescue_download **slot)
{
    if (*slot)
        arena_done(&(*slot)->arena);
    mem_free(*slot);
    *slot = NULL;
}

void rescue_transfers_end(struct rescue_server *s)
{
    struct rescue_request *q, *next;
    LIST_EACH_SAFE (q, next, &s->streams, link) {
        if (!(q->rights & RESCUE_SESSION))
            continue;
        http_reply_abort(q->http);
        rescue_request_free(q);
    }
    for (size_t i = 0; i < RESCUE_DOWNLOADS_MAX; i++)
        forget(&s->session.downloads[i]);
}

/* In place of the oldest that is not running. NULL: out of memory. */
static struct rescue_download *add_download(struct rescue_session *session)
{
    struct rescue_download **slot;
    do
        slot = &session->downloads[session->download_count++ % RESCUE_DOWNLOADS_MAX];
    while (*slot && (*slot)->running);
    forget(slot);
    if (!(*slot = mem_zalloc(sizeof **slot)))
        return NULL;
    struct rescue_download *d = *slot;
    arena_init(&d->arena, (size_t)4 * OPERATION_JSON_MAX_BYTES);
    d->status = json_new(&d->arena, JSON_OBJECT);
    json_set_i64(&d->arena, d->status, "id", (int64_t)session->download_count);
    json_set_cstr(&d->arena, d->status, "state", "Waiting");
    return d;
}

static int prepare(struct rescue_request *q, struct rescue_download **ret_download, struct err *err)
{
    struct rescue_server *s = q->server;
    const struct str path = parameter_of(q, "path"), from = parameter_of(q, "from");
    uint8_t random[SHA256_BYTES];
    if (!path.n == !from.n)
        return err_set(err, E_BAD_REQUEST, "give either path, or from for a backup");
    if (from.n && !(q->rights & RESCUE_SECRETS))
        return err_set(err, E_FORBIDDEN,
                       "a backup has the cluster's Secrets, and this node has no recovery "
                       "passphrase to protect them");
    const int rc = check_room(s, true, err);
    if (rc < 0)
        return rc;
    struct rescue_download *d = add_download(&s->session);
    if (d)
        json_set_str(&d->arena, d->status, "source", arena_str(&d->arena, from.n ? from : path));
    if (!d || d->arena.failed)
        return err_set(err, E_NOMEM, "out of memory");
    d->operation = from.n ? OPERATION_READ_BACKUP : OPERATION_READ_FILES;
    d->parameter = from.n ? "from" : "path";
    d->expires_ms = loop_now_ms(s->env->loop) + TICKET_MS;
    crypto_random(random, sizeof random);
    hex_encode(d->ticket, random, sizeof random);
    *ret_download = d;
    return 0;
}

void rescue_prepare_download(struct rescue_request *q)
{
    struct rescue_download *d = NULL;
    struct err err = {0};
    const int rc = prepare(q, &d, &err);
    if (!d)
        rescue_fail(q, rc, err.text);
    else
        rescue_reply(q, "text/plain; charset=utf-8", str_of(d->ticket));
}

static bool is_waiting(struct rescue_download *d, int64_t now_ms)
{
    if (d && d->ticket[0] && now_ms > d->expires_ms)
        end_download(d, "the browser has not started it");
    return d && d->ticket[0];
}

void rescue_download(struct rescue_request *q)
{
    struct rescue_server *s = q->server;
    const struct str ticket = parameter_of(q, "ticket");
    for (size_t i = 0; i < RESCUE_DOWNLOADS_MAX; i++) {
        struct rescue_download *d = s->session.downloads[i];
        if (!is_waiting(d, loop_now_ms(s->env->loop)) || ticket.n != strlen(d->ticket) ||
            !crypto_equal(ticket.p, d->ticket, ticket.n))
            continue;
        d->ticket[0] = 0;
        d->running = true;
        json_set_cstr(&d->arena, d->status, "state", "Running");
        q->download = d;
        q->rights = s->session.rights;
        q->user = "the rescue page";
        stream(q, d->operation, d->parameter, json_path_str(d->status, "source"));
        return;
    }
    rescue_fail(q, -E_UNAUTHORIZED, "this link works once: start the download again");
}

void rescue_downloads(struct rescue_request *q)
{
    struct json *all = json_new(&q->arena, JSON_ARRAY);
    for (size_t i = 0; i < RESCUE_DOWNLOADS_MAX; i++) {
        struct rescue_download *d = q->server->session.downloads[i];
        if (!d)
            continue;
        is_waiting(d, loop_now_ms(q->server->env->loop));
        struct json *status = json_clone(&q->arena, d->status);
        json_set_i64(&q->arena, status, "bytes", d->sent_bytes);
        json_append(&q->arena, all, status);
    }
    rescue_reply_json(q, all);
}
