/* See requests.h. */
#include "rescue/requests.h"

#include "base/identities.h"
#include "base/log.h"
#include "base/str_buffer.h"
#include "base/version.h"
#include "codec/json_format.h"
#include "codec/utf8.h"
#include "config/config.h"
#include "port/credentials.h"
#include "port/fd.h"
#include "port/file.h"
#include "port/secret_file.h"
#include "wire/http/http_status.h"
#include "wire/url.h"

enum { ARENA_MAX_BYTES = 16 * CONFIG_FILE_MOST, TEXT_BYTES = 512 };

struct request {
    struct rescue_server *server;
    struct http_request *http;
    struct arena arena;
    struct str path, query;
    const struct route *route;
    const char *user;
    struct buf body;
    struct log_response *log;
    bool dry_run, quiet;
};

struct route {
    const char *method, *path;
    void (*serve)(struct request *q);
};

static void request_free(void *ctx)
{
    struct request *q = ctx;
    q->server->operations.cancel(q->server->operations.self, q);
    if (q->body.data)
        mem_wipe(q->body.data, q->body.cap);
    buf_done(&q->body);
    arena_done(&q->arena);
    mem_free(q);
}

/* The rest of the body is not read. */
static void refuse(struct http_request *http, const struct err *err)
{
    http_request_set_ctx(http, NULL);
    http_request_close_after(http);
    http_reply_status(http, err_http_status(err->code), err->text);
}

static void fail(struct request *q, int rc, const char *message)
{
    struct err err = {0};
    err_set(&err, -rc, "%s", message);
    refuse(q->http, &err);
    request_free(q);
}

static void reply(struct request *q, const char *content_type, const char *text)
{
    http_reply_whole(q->http, 200, content_type, str_of(text));
    request_free(q);
}

/* ---- routes ---- */

static void succeed(struct request *q, const char *outcome)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, LIMIT_BODY_BYTES);
    json_format(&text,
                "{\"kind\":\"Status\",\"apiVersion\":\"v1\",\"metadata\":{},\"status\":\"Success\","
                "\"message\":\"%s\",\"code\":200}\n",
                outcome);
    reply(q, "application/json", buf_cstr(&text));
}

static void operate(struct request *q, enum machine_operation operation, struct json *arguments,
                    int input_fd, operation_done_fn *done)
{
    struct machine_operations *operations = &q->server->operations;
    char address[NET_ADDR_TEXT];
    if (!q->dry_run && !q->quiet) /* there is no audit log without the API */
        log_warn("%s %s by %s from %s", q->route->method, q->route->path, q->user,
                 net_addr_format(http_request_peer(q->http), false, address));
    int rc = q->arena.failed
                 ? -E_NOMEM
                 : operations->request(operations->self, operation, arguments, input_fd, done, q);
    if (rc < 0)
        fail(q, rc, err_text(rc));
}

static void serve_index(struct request *q)
{
    char text[TEXT_BYTES];
    str_shorten_format(text, sizeof text,
                       "Keelson %s on %s\n\n"
                       "GET    /logs/\n"
                       "GET    /support-bundle\n"
                       "PUT    /configuration\n"
                       "DELETE /configuration/api\n"
                       "POST   /unlock\n"
                       "POST   /restore\n",
                       keelson_version, q->server->node_name);
    reply(q, "text/plain; charset=utf-8", text);
}

static void serve_logs(struct request *q)
{
    struct err err = {0};
    struct json *state = json_new(&q->arena, JSON_OBJECT);
    struct log_request request = {.http = q->http,
                                  .path = q->path,
                                  .query = q->query,
                                  .state = state,
                                  .finished = request_free,
                                  .ctx = q};
    json_set_cstr(&q->arena, state, "name", q->server->node_name);
    json_set(&q->arena, state, "settings", json_clone(&q->arena, q->server->settings));
    int rc = log_response_start(&q->server->logs, &request, &q->log, &err);
    if (rc < 0)
        fail(q, rc, err.text);
}

static void configured(void *ctx, const struct operation_result *result)
{
    struct request *q = ctx;
    if (result->rc < 0) {
        if (!q->dry_run)
            log_warn("the configuration is unchanged: %s", result->message);
        fail(q, result->rc, result->message);
        return;
    }
    const char *outcome = "the configuration is stored; Keelson restarts to apply it";
    if (q->dry_run)
        outcome = "the configuration is valid; nothing was changed";
    else if (q->server->appliance)
        outcome = "the configuration is stored; the node reboots to apply it";
    succeed(q, outcome);
}

/* A misspelled option must not turn a dry run into a change. */
static void configure(struct request *q, struct json *arguments)
{
    q->dry_run = str_is(q->query, "dryRun=All");
    if (q->query.n && !q->dry_run) {
        fail(q, -E_BAD_REQUEST, "the only option is dryRun=All");
        return;
    }
    json_set_bool(&q->arena, arguments, "dryRun", q->dry_run);
    operate(q, OPERATION_CONFIGURATION_REPLACE, arguments, -1, configured);
}

static void replace_file(struct request *q)
{
    struct json *arguments = json_new(&q->arena, JSON_OBJECT);
    struct str text = buf_str(&q->body);
    if (!str_trim(text).n) {
        fail(q, -E_BAD_REQUEST,
             "the body is empty; send the whole keelson.yaml, or {} for defaults");
    } else if (!utf8_valid(text)) {
        fail(q, -E_BAD_REQUEST, "keelson.yaml must be sent as UTF-8");
    } else {
        json_set_str(&q->arena, arguments, "file", text);
        configure(q, arguments);
    }
}

static void discard_stored(struct request *q)
{
    struct json *arguments = json_new(&q->arena, JSON_OBJECT);
    json_set_bool(&q->arena, arguments, "dropStored", true);
    configure(q, arguments);
}

static void unlocked(void *ctx, const struct operation_result *result)
{
    struct request *q = ctx;
    if (result->rc < 0) {
        log_warn("cannot unlock the disk: %s", result->message);
        fail(q, result->rc, result->message);
    } else {
        succeed(q, "the disk is unlocked; the node starts");
    }
}

static void unlock(struct request *q)
{
    struct json *arguments = json_new(&q->arena, JSON_OBJECT);
    const struct str text = str_trim(buf_str(&q->body));
    if (q->query.n) {
        fail(q, -E_BAD_REQUEST, "/unlock has no options");
    } else if (!text.n || text.n >= CONFIG_PASSPHRASE || !utf8_valid(text)) {
        fail(q, -E_BAD_REQUEST, "send only the recovery passphrase: up to 255 bytes of UTF-8");
    } else {
        json_set_str(&q->arena, arguments, "passphrase", text);
        operate(q, OPERATION_UNLOCK, arguments, -1, unlocked);
    }
}

static void restored(void *ctx, const struct operation_result *result)
{
    struct request *q = ctx;
    if (result->rc < 0) {
        fail(q, result->rc, result->message);
        return;
    }
    CLEANUP_BUF struct buf text;
    buf_init(&text, OPERATION_JSON_MAX_BYTES + 1);
    json_write(&text, result->body);
    if (text.failed)
        fail(q, -E_NOMEM, "out of memory");
    else
        reply(q, "application/json", buf_cstr(&text));
}

static void restore(struct request *q)
{
    static const char *const names[] = {"name", "step", "cluster", "revision", "onlyMember"};
    struct json *arguments = json_new(&q->arena, JSON_OBJECT);
    struct url_query query;
    struct err err = {0};
    int fd = -1, rc = url_query_parse(&q->arena, q->query, &query, &err);
    if (rc < 0 || (rc = file_memory("batch", buf_str(&q->body), &fd, &err)) < 0) {
        fail(q, rc, err.text);
        return;
    }
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        json_set_str(&q->arena, arguments, names[i], url_query_get(&query, names[i]));
    q->quiet = !str_is(url_query_get(&query, "step"), "commit");
    operate(q, OPERATION_RESTORE, arguments, fd, restored);
    fd_close(fd);
}

static int find_route(const char *method, struct str path, const struct route **ret_route,
                      struct err *err)
{
    static const struct route routes[] = {{"GET", "/", serve_index},
                                          {"GET", "/logs/", serve_logs},
                                          {"GET", "/support-bundle", serve_logs},
                                          {"PUT", "/configuration", replace_file},
                                          {"DELETE", "/configuration/api", discard_stored},
                                          {"POST", "/unlock", unlock},
                                          {"POST", "/restore", restore}};
    if (log_service_route(path) == LOG_ROUTE_LOGS)
        path = STR("/logs/");
    for (size_t i = 0; i < sizeof routes / sizeof routes[0]; i++) {
        if (!str_is(path, routes[i].path))
            continue;
        if (!cstr_eq(method, routes[i].method))
            return err_set(err, E_METHOD, "%s takes only %s", routes[i].path, routes[i].method);
        *ret_route = &routes[i];
        return 0;
    }
    return err_set(err, E_NOT_FOUND, "no such path; GET / lists them");
}

/* ---- authorization ---- */

static int authorize(const struct rescue_server *s, struct http_request *http,
                     struct cert_info *peer, struct err *err)
{
    if (!s->has_trust)
        return err_set(err, E_UNAUTHORIZED,
                       "this node knows no cluster CA, so it refuses all clients; correct "
                       "keelson.yaml on its disk");
    int rc = http_request_peer_cert(http, peer, err);
    if (rc == -E_NOT_FOUND)
        return err_set(err, E_UNAUTHORIZED, "a client certificate of the cluster's CA is required");
    if (rc < 0)
        return rc;
    if (revocation_list_has_cert(&s->revocations, peer))
        return err_set(err, E_UNAUTHORIZED, REVOKED_MESSAGE);
    /* In 0.1.0, the certificate that the API server shows to kubelets was in that group. */
    bool is_api_server = cstr_eq(peer->common_name, IDENTITY_KUBELET_CLIENT);
    for (size_t i = 0; i < peer->org_count && !is_api_server; i++)
        if ((cstr_eq(peer->orgs[i], "system:masters") || cstr_eq(peer->orgs[i], ADMIN_GROUP)) &&
            (peer->use & CERT_USE_CLIENT))
            return 0;
    return err_set(err, E_FORBIDDEN,
                   "%.100s is not an administrator in the group system:masters or " ADMIN_GROUP,
                   peer->common_name);
}

/* ---- from the HTTP server ---- */

static void fail_too_large(struct request *q)
{
    fail(q, -E_TOO_LARGE,
         q->route->serve == restore ? "a batch of values must be smaller than 2 MiB"
                                    : "keelson.yaml must be smaller than 768 KiB");
}

static void on_begin(void *server_ctx, struct http_request *http, const struct http_head *head)
{
    struct rescue_server *s = server_ctx;
    const struct route *route = NULL;
    struct cert_info peer;
    struct err err = {0};
    struct str path, query;
    s->request_count++;
    url_split(head->target, &path, &query);
    struct request *q = NULL;
    CLEANUP_ARENA struct arena scratch = {0};
    arena_init(&scratch, ARENA_MAX_BYTES);
    if (authorize(s, http, &peer, &err) == 0 && url_path_decode(&scratch, path, &path, &err) == 0 &&
        find_route(head->method, path, &route, &err) == 0 && !(q = mem_alloc(sizeof *q)))
        err_set(&err, E_NOMEM, "out of memory");
    if (!q) {
        refuse(http, &err);
        return;
    }
    *q = (struct request){.server = s, .http = http, .route = route};
    arena_init(&q->arena, ARENA_MAX_BYTES);
    const int64_t max_bytes = route->serve == restore ? SECRET_FILE_MAX_BYTES : CONFIG_FILE_MOST;
    buf_init(&q->body, (size_t)max_bytes);
    q->path = arena_str(&q->arena, path);
    q->query = arena_str(&q->arena, query);
    q->user = arena_strdup(&q->arena, peer.common_name);
    http_request_set_ctx(http, q);
    if (q->arena.failed)
        fail(q, -E_NOMEM, "out of memory");
    else if (head->content_length >= max_bytes)
        fail_too_large(q);
}

static void on_body(void *ctx, struct http_request *http, struct str bytes)
{
    struct request *q = ctx;
    (void)http;
    if (!q)
        return;
    buf_append_str(&q->body, bytes);
    if (q->body.failed)
        fail_too_large(q);
}

static void on_complete(void *ctx, struct http_request *http)
{
    struct request *q = ctx;
    (void)http;
    if (q)
        q->route->serve(q);
}

static void on_aborted(void *ctx, struct http_request *http)
{
    struct request *q = ctx;
    (void)http;
    if (!q)
        return;
    log_response_abandon(q->log);
    request_free(q);
}

static void on_drained(void *ctx, struct http_request *http)
{
    struct request *q = ctx;
    (void)http;
    if (q && q->log)
        log_response_drained(q->log);
}

const struct http_server_handlers rescue_handlers = {.begin = on_begin,
                                                     .body = on_body,
                                                     .complete = on_complete,
                                                     .aborted = on_aborted,
                                                     .drained = on_drained};
