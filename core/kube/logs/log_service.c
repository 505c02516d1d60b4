/* See log_service.h. */
#include "kube/logs/log_service.h"

#include "kube/logs/log_query.h"
#include "lib/net/http/http_status.h"
#include "lib/port/fd.h"

#define LOGS "/logs"

enum { PIECE_BYTES = 16 * 1024, ARENA_MAX_BYTES = 16 * 1024 * 1024 };
enum response_state { WAITING, RUNNING, SENDING };

struct log_response {
    struct list link;
    struct log_service *service;
    enum response_state state;
    struct http_request *http; /* NULL: abandoned while it was running */
    void (*finished)(void *ctx);
    void *ctx;
    enum machine_operation operation;
    struct arena arena;
    struct json *arguments;
    const char *content_type;
    int fd;
    off_t sent_bytes, size_bytes;
};

enum log_route log_service_route(struct str path)
{
    if (str_is(path, LOGS) || str_starts(path, STR(LOGS "/")))
        return LOG_ROUTE_LOGS;
    return str_is(path, "/support-bundle") ? LOG_ROUTE_BUNDLE : LOG_ROUTE_NONE;
}

static void response_free(struct log_response *r)
{
    list_remove(&r->link);
    fd_close(r->fd);
    arena_done(&r->arena);
    mem_free(r);
}

static void finish(struct log_response *r)
{
    void (*finished)(void *ctx) = r->finished;
    void *ctx = r->ctx;
    response_free(r);
    finished(ctx);
}

static void fail(struct log_response *r, int rc, const char *message)
{
    http_reply_status(r->http, err_http_status(rc), message);
    finish(r);
}

static void send_more(struct log_response *r)
{
    char piece[PIECE_BYTES];
    while (r->sent_bytes < r->size_bytes) {
        if (http_reply_unsent(r->http) > CONN_LOW)
            return;
        ssize_t n = fd_read_at(r->fd, r->sent_bytes, piece, sizeof piece);
        if (n <= 0) {
            http_reply_abort(r->http);
            finish(r);
            return;
        }
        http_reply_write(r->http, str_make(piece, (size_t)n));
        r->sent_bytes += n;
    }
    http_reply_end(r->http);
    finish(r);
}

static void operation_done(void *ctx, const struct operation_result *result)
{
    struct log_response *r = ctx;
    r->fd = result->fd;
    r->state = SENDING;
    loop_defer(r->service->loop, &r->service->dispatch);
    if (!r->http) {
        response_free(r);
    } else if (result->rc < 0) {
        fail(r, result->rc, result->message);
    } else if ((r->size_bytes = fd_size(r->fd)) < 0) {
        fail(r, -E_INTERNAL, "the operation returned no file");
    } else {
        const struct http_header headers[] = {{STR("content-type"), str_of(r->content_type)},
                                              {STR("x-content-type-options"), STR("nosniff")}};
        http_reply(r->http, 200, headers, sizeof headers / sizeof headers[0], r->size_bytes);
        send_more(r);
    }
}

static unsigned count_in(struct log_service *s, enum response_state state)
{
    struct log_response *r;
    unsigned count = 0;
    LIST_EACH (r, &s->responses, link)
        count += r->state == state;
    return count;
}

static struct log_response *first_waiting(struct log_service *s)
{
    struct log_response *r;
    LIST_EACH (r, &s->responses, link)
        if (r->state == WAITING)
            return r;
    return NULL;
}

static void dispatch(void *ctx)
{
    struct log_service *s = ctx;
    struct log_response *r;
    while (count_in(s, RUNNING) < LOG_RESPONSES_RUNNING_MAX && (r = first_waiting(s))) {
        int rc = s->operations.request(s->operations.self, r->operation, r->arguments, -1,
                                       operation_done, r);
        r->state = RUNNING;
        arena_clear(&r->arena);
        if (rc < 0)
            fail(r, rc, rc == -E_BUSY ? "the node is busy: try again" : err_text(rc));
    }
}

static int prepare_logs(struct log_response *r, const struct log_request *request, struct err *err)
{
    CLEANUP_ARENA struct arena scratch;
    struct str path = str_make(request->path.p + strlen(LOGS), request->path.n - strlen(LOGS));
    struct log_query query;
    arena_init(&scratch, ARENA_MAX_BYTES);
    int rc = log_query_parse(&scratch, path, request->query, &query, err);
    if (rc < 0)
        return rc;
    r->operation = OPERATION_READ_LOG;
    r->content_type = query.name_count ? "text/plain; charset=utf-8" : "text/html; charset=utf-8";
    r->arguments = json_new(&r->arena, JSON_OBJECT);
    json_set_i64(&r->arena, r->arguments, "boot", query.boot);
    json_set_str(&r->arena, r->arguments, "path", path);
    json_set_str(&r->arena, r->arguments, "query", request->query);
    return 0;
}

static void prepare_bundle(struct log_response *r, const struct log_request *request)
{
    r->operation = OPERATION_SUPPORT_BUNDLE;
    r->content_type = "application/gzip";
    r->arguments = request->state ? json_clone(&r->arena, request->state) : NULL;
}

int log_response_start(struct log_service *s, const struct log_request *request,
                       struct log_response **ret_response, struct err *err)
{
    if (count_in(s, WAITING) + count_in(s, RUNNING) + count_in(s, SENDING) >= LOG_RESPONSES_MAX)
        return err_set(err, E_TOO_MANY, "%d requests for logs are in progress: try again",
                       LOG_RESPONSES_MAX);
    struct log_response *r = mem_alloc(sizeof *r);
    if (!r)
        return err_set(err, E_NOMEM, "out of memory");
    *r = (struct log_response){.service = s,
                               .http = request->http,
                               .finished = request->finished,
                               .ctx = request->ctx,
                               .fd = -1};
    arena_init(&r->arena, ARENA_MAX_BYTES);
    list_push_back(&s->responses, &r->link);
    int rc = 0;
    if (log_service_route(request->path) == LOG_ROUTE_LOGS)
        rc = prepare_logs(r, request, err);
    else
        prepare_bundle(r, request);
    if (rc == 0 && r->arena.failed)
        rc = err_set(err, E_NOMEM, "out of memory");
    if (rc < 0) {
        response_free(r);
        return rc;
    }
    loop_defer(s->loop, &s->dispatch);
    *ret_response = r;
    return 0;
}

void log_response_drained(struct log_response *r)
{
    if (r->state == SENDING)
        send_more(r);
}

void log_response_abandon(struct log_response *r)
{
    if (r && r->state == RUNNING)
        r->http = NULL; /* it counts until its process has ended */
    else if (r)
        response_free(r);
}

void log_service_init(struct log_service *s, struct loop *loop,
                      struct machine_operations operations)
{
    *s = (struct log_service){.loop = loop, .operations = operations};
    list_init(&s->responses);
    loop_task_init(&s->dispatch, dispatch, s);
}

void log_service_done(struct log_service *s)
{
    struct log_response *r, *next;
    loop_task_cancel(&s->dispatch);
    LIST_EACH_SAFE (r, next, &s->responses, link) {
        s->operations.cancel(s->operations.self, r);
        response_free(r);
    }
}
