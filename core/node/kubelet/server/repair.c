/*
 * POST /repair/ACTION (lib/port/repair.h). An operation does the work, and this process passes its
 * output on. The response's head waits for the first byte, so that an early failure gets its status
 * and message. A later one aborts the response, and is logged.
 */
#include "lib/port/repair.h"

#include "lib/base/log.h"
#include "lib/codec/json_format.h"
#include "lib/port/fd.h"
#include "node/kubelet/context.h"
#include "node/kubelet/server/repair_int.h"
#include "node/kubelet/volumes/deleted.h"
#include "node/kubelet/volumes/volume_copy.h"

enum { ARENA_MAX_BYTES = 1024 * 1024, FIRST_MAX_BYTES = 8 * 1024 * 1024 };

#define LINES "application/jsonl"
#define BYTES "application/octet-stream"

static void follow_log(struct repair *r);
static void request_power(struct repair *r);

static const struct repair_action {
    const char *name;
    const char *parameters; /* with spaces between them */
    const char *content_type;
    void (*start)(struct repair *r);
    enum machine_operation operation;
    bool waits; /* counts toward REPAIRS_WAITING_MAX */
} actions[] = {
    {"diskusage", "", LINES, repair_disk_usage, OPERATION_DISK_USAGE, false},
    {"listfiles", "path", LINES, repair_stream, OPERATION_LIST_FILES, false},
    {"readfiles", "path consistent administrator", BYTES, repair_read_files, OPERATION_READ_FILES,
     false},
    {"removefiles", "path mode", LINES, repair_remove_files, OPERATION_REMOVE_FILES, false},
    {"listimages", "", LINES, repair_list_images, OPERATION_NONE, false},
    {"removeimage", "image", LINES, repair_remove_image, OPERATION_NONE, false},
    {"importvolume",
     "volume path sizeBytes namespace claim allowIncomplete stripComponents encrypted", LINES,
     repair_import_volume, OPERATION_NONE, false},
    {"followlog", "query tailLines sinceTime pattern", "text/plain; charset=utf-8", follow_log,
     OPERATION_FOLLOW_LOG, true},
    {"pcap", "interface host port seconds maxBytes packetBytes", "application/vnd.tcpdump.pcap",
     repair_stream, OPERATION_CAPTURE, true},
    {"reboot", "force", "application/json", request_power, OPERATION_REBOOT, false},
    {"shutdown", "force", "application/json", request_power, OPERATION_SHUTDOWN, false},
};

static void repair_free(struct repair *r)
{
    list_remove(&r->link);
    if (loop_timer_armed(&r->key_timer))
        fd_close(r->archive_fd);
    loop_timer_cancel(r->server->node->loop, &r->key_timer);
    volume_copy_release(r->copy);
    body_pipe_close(&r->pipe);
    buf_done(&r->first);
    arena_done(&r->arena);
    mem_free(r);
}

/* ---- the response ---- */

static void begin_response(struct repair *r)
{
    const struct http_header headers[] = {{STR("content-type"), str_of(r->action->content_type)},
                                          {STR("warning"), str_of(r->warning)}};
    if (r->responding)
        return;
    r->responding = true;
    http_reply(r->request->http, 200, headers, r->warning ? 2 : 1, -1);
    if (buf_len(&r->first))
        http_reply_write(r->request->http, buf_str(&r->first));
}

static void end_response(struct repair *r)
{
    struct request *q = r->request;
    q->repair = NULL;
    if (r->failure.code && !r->responding) {
        request_fail(q, err_http_status(r->failure.code), "%s", r->failure.text);
        return;
    }
    http_request_set_ctx(q->http, NULL); /* its body may still come */
    if (r->failure.code) {
        log_warn("%s has failed: %s", r->action->name, r->failure.text);
        http_reply_abort(q->http);
    } else {
        begin_response(r);
        http_reply_end(q->http);
    }
    q->http = NULL;
    request_free(q);
}

static void finish_if_done(struct repair *r)
{
    if (!r->ended || body_pipe_is_open(&r->pipe))
        return;
    if (r->request)
        end_response(r);
    repair_free(r);
}

void repair_end(struct repair *r, int rc, const char *message)
{
    r->ended = true;
    if (rc < 0 && !r->failure.code)
        err_set(&r->failure, -rc, "%s", message);
    else if (r->first.failed || r->arena.failed)
        err_set(&r->failure, E_NOMEM, "out of memory");
    if (rc == -E_TIMEOUT) /* its process may be stuck with the other end */
        body_pipe_close(&r->pipe);
    finish_if_done(r);
}

static void on_output(void *ctx, struct str bytes)
{
    struct repair *r = ctx;
    if (!bytes.n) {
        finish_if_done(r);
        return;
    }
    begin_response(r);
    http_reply_write(r->request->http, bytes);
}

/* ---- operations ---- */

void repair_request(struct repair *r, enum machine_operation operation, int fd,
                    operation_done_fn *done)
{
    const struct machine_operations *o = &r->server->node->o.operations;
    const int rc = r->arena.failed || r->first.failed
                       ? -E_NOMEM
                       : o->request(o->self, operation, r->arguments, fd, done, r);
    fd_close(fd);
    if (rc < 0)
        done(r, &(struct operation_result){.rc = rc,
                                           .message = rc == -E_BUSY ? "the node is busy: try again"
                                                                    : err_text(rc),
                                           .fd = -1});
}

static void streamed(void *ctx, const struct operation_result *result)
{
    struct repair *r = ctx;
    if (r->action->operation == OPERATION_REMOVE_FILES)
        deleted_volumes_changed(r->server->node->deleted_volumes,
                                json_path_cstr(r->arguments, "path"));
    repair_end(r, result->rc, result->message);
}

void repair_stream(struct repair *r)
{
    int fd;
    const int rc = r->request
                       ? body_pipe_open_download(&r->pipe, r->request->http, on_output, r, &fd)
                       : -E_CLOSED;
    if (rc < 0)
        repair_end(r, rc, "cannot create a pipe");
    else
        repair_request(r, r->action->operation, fd, streamed);
}

static void follow_log(struct repair *r)
{
    json_set_str(&r->arena, r->arguments, "query", r->request->query.text);
    repair_stream(r);
}

/* The API server passes these on if it has no quorum to store them. */
static void request_power(struct repair *r)
{
    const struct node_options *o = &r->server->node->o;
    const bool reboot = r->action->operation == OPERATION_REBOOT;
    struct err err = {0};
    const int rc = o->request_power
                       ? o->request_power(o->ctx, reboot, json_get(r->arguments, "force"), &err)
                       : err_set(&err, E_UNSUPPORTED, "this node has no machine agent");
    json_format(&r->first,
                "{\"kind\":\"Status\",\"apiVersion\":\"v1\",\"status\":\"Success\",\"code\":200,"
                "\"message\":\"%s is %s. Without quorum, the request was not stored\"}",
                o->node_name, reboot ? "rebooting" : "shutting down");
    repair_end(r, rc, err.text);
}

/* ---- requests ---- */

static bool takes(const struct repair_action *action, struct str name)
{
    for (struct str rest = str_of(action->parameters), word; str_split(&rest, ' ', &word);)
        if (word.n && str_eq(word, name))
            return true;
    return false;
}

/* A parameter that is misspelled or repeated is an error: the audit log must show what was done. */
static int read_parameters(struct repair *r, const struct url_query *query, struct err *err)
{
    if (query->dropped)
        return err_set(err, E_BAD_REQUEST, URL_QUERY_DROPPED);
    for (const struct url_param *p = query->params; p && p < query->params + query->count; p++) {
        if (str_is(p->name, REPAIR_CLIENT_TIMEOUT))
            continue;
        if (!takes(r->action, p->name))
            return err_set(err, E_BAD_REQUEST, "%s has no parameter \"%.100s\"", r->action->name,
                           p->name.p);
        if (str_find_byte(p->value, 0) >= 0 ||
            (json_get_str(r->arguments, p->name) && !str_is(p->name, "query")))
            return err_set(err, E_BAD_REQUEST, "%s is repeated or has a NUL", p->name.p);
        json_set_key(&r->arena, r->arguments, arena_str(&r->arena, p->name),
                     json_new_str(&r->arena, p->value));
        if (r->arena.failed)
            return err_set(err, E_NOMEM, "out of memory");
    }
    repair_locate_path(r);
    return r->arena.failed ? err_set(err, E_NOMEM, "out of memory") : 0;
}

static int check_room(struct server *s, const struct repair_action *action, struct err *err)
{
    unsigned all = 0, waiting = 0;
    struct repair *r;
    LIST_EACH (r, &s->repairs, link) {
        all++;
        waiting += r->action->waits;
    }
    if (action->waits && waiting >= REPAIRS_WAITING_MAX)
        return err_set(err, E_TOO_MANY, "%d clients follow the log or capture packets: end one",
                       REPAIRS_WAITING_MAX);
    if (all >= REPAIRS_MAX)
        return err_set(err, E_TOO_MANY, "%d repair requests are in progress: try again",
                       REPAIRS_MAX);
    return 0;
}

static int find_action(struct request *q, const struct http_head *head,
                       const struct repair_action **ret_action, struct err *err)
{
    /* The API server of every release adds this header to what it passes on for nodes/proxy. */
    if (http_header_get(head, "x-forwarded-uri").n)
        return err_set(err, E_FORBIDDEN,
                       "nodes/proxy does not allow repair: use the subresources of nodemachines");
    if (!cstr_eq(q->method, "POST"))
        return err_set(err, E_METHOD, "%s takes only POST", q->path);
    for (size_t i = 0; i < sizeof actions / sizeof actions[0]; i++)
        if (cstr_eq(q->path + strlen(REPAIR_KUBELET_PATH), actions[i].name)) {
            *ret_action = &actions[i];
            return check_room(q->server, &actions[i], err);
        }
    return err_set(err, E_NOT_FOUND, "404 page not found");
}

void repair_respond(struct request *q, const struct http_head *head)
{
    const struct repair_action *action = NULL;
    struct err err = {0};
    int rc = find_action(q, head, &action, &err);
    struct repair *r = rc == 0 ? mem_alloc(sizeof *r) : NULL;
    if (!r) {
        request_fail(q, rc ? err_http_status(rc) : 500, "%s", rc ? err.text : "out of memory");
        return;
    }
    *r = (struct repair){.server = q->server, .request = q, .action = action};
    q->repair = r;
    list_push_back(&q->server->repairs, &r->link);
    arena_init(&r->arena, ARENA_MAX_BYTES);
    buf_init(&r->first, FIRST_MAX_BYTES);
    body_pipe_init(&r->pipe, q->server->node->loop);
    r->arguments = json_new(&r->arena, JSON_OBJECT);
    if ((rc = read_parameters(r, &q->query, &err)) < 0)
        repair_end(r, rc, err.text);
    else
        action->start(r);
}

struct body_pipe *repair_pipe(struct repair *r)
{
    return &r->pipe;
}

void repair_forget(struct repair *r)
{
    if (!r)
        return;
    r->request = NULL;
    r->ended |= r->awaits_copy;
    body_pipe_close(&r->pipe);
    finish_if_done(r);
}

void repairs_free(struct server *s)
{
    struct repair *r, *next;
    LIST_EACH_SAFE (r, next, &s->repairs, link) {
        s->node->o.operations.cancel(s->node->o.operations.self, r);
        repair_free(r);
    }
}
