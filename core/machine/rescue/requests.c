/* See requests.h. */
#include "controlplane/frontend/ui_files.h"
#include "controlplane/keys/secret_buf.h"
#include "lib/base/identities.h"
#include "lib/base/log.h"
#include "lib/base/version.h"
#include "lib/net/http/http_status.h"
#include "lib/net/url.h"
#include "lib/port/credentials.h"
#include "lib/port/secret_file.h"
#include "machine/config/config.h"
#include "machine/rescue/requests_int.h"

enum { ARENA_MAX_BYTES = 64 * 1024 * 1024, ANYONE = 0 };
enum { CERTIFICATE_RIGHTS = RESCUE_DIAGNOSE | RESCUE_DATA | RESCUE_SECRETS | RESCUE_CONFIGURE };

struct rescue_route {
    const char *method, *path;
    rescue_serve_fn *serve;
    unsigned needs;     /* enum rescue_right */
    int64_t body_bytes; /* the body must be smaller; 0: there is none */
};

void rescue_request_free(void *ctx)
{
    struct rescue_request *q = ctx;
    q->server->operations.cancel(q->server->operations.self, q);
    rescue_transfer_done(q);
    buf_done_secret(&q->body);
    arena_done(&q->arena);
    mem_free(q);
}

/* The rest of the body is not read. */
void rescue_fail(struct rescue_request *q, int rc, const char *message)
{
    http_request_set_ctx(q->http, NULL);
    http_request_close_after(q->http);
    http_reply_status(q->http, err_http_status(rc), message);
    rescue_request_free(q);
}

void rescue_reply_head(struct rescue_request *q, int status, const char *content_type,
                       const struct http_header *extra, int64_t length)
{
    /* The page loads its downloads in frames, so only they may be in one. */
    const struct str policy =
        q->download ? STR("default-src 'none'") : STR(UI_ORIGIN_POLICY "; frame-src 'self'");
    const struct http_header headers[] = {
        {STR("content-type"), str_of(content_type)},
        {STR("cache-control"), STR("no-store")},
        {STR("content-security-policy"), policy},
        {STR("x-content-type-options"), STR("nosniff")},
        {STR("referrer-policy"), STR("no-referrer")},
        extra ? *extra : (struct http_header){STR(""), STR("")},
    };
    http_reply(q->http, status, headers, sizeof headers / sizeof headers[0] - !extra, length);
}

void rescue_reply(struct rescue_request *q, const char *content_type, struct str body)
{
    rescue_reply_head(q, 200, content_type, NULL, (int64_t)body.n);
    http_reply_write(q->http, body);
    http_reply_end(q->http);
    rescue_request_free(q);
}

void rescue_reply_json(struct rescue_request *q, const struct json *body)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, ARENA_MAX_BYTES);
    json_write(&text, body);
    if (text.failed || q->arena.failed)
        rescue_fail(q, -E_NOMEM, "out of memory");
    else
        rescue_reply(q, "application/json", buf_str(&text));
}

/* There is no audit log without the API. */
void rescue_log(const struct rescue_request *q, const char *what)
{
    char address[NET_ADDR_TEXT];
    log_warn("%s by %s from %s", what, q->user,
             net_addr_format(http_request_peer(q->http), false, address));
}

struct json *rescue_arguments(struct rescue_request *q)
{
    struct json *arguments = json_new(&q->arena, JSON_OBJECT);
    if (q->rights & RESCUE_SESSION)
        json_set_cstr(&q->arena, arguments, "passphrase", q->server->session.passphrase);
    return arguments;
}

void rescue_operate(struct rescue_request *q, enum machine_operation operation,
                    struct json *arguments, int input_fd, operation_done_fn *done)
{
    struct machine_operations *operations = &q->server->operations;
    const char *what = arena_printf(&q->arena, "%s %s", q->route->method, q->route->path);
    if (what && !q->dry_run && !q->quiet)
        rescue_log(q, what);
    int rc = q->arena.failed
                 ? -E_NOMEM
                 : operations->request(operations->self, operation, arguments, input_fd, done, q);
    if (rc < 0)
        rescue_fail(q, rc, err_text(rc));
}

/* ---- routes ---- */

static void redirect_to_page(struct rescue_request *q)
{
    rescue_reply_head(q, 302, "text/plain", &(struct http_header){STR("location"), STR("/ui/")}, 0);
    http_reply_end(q->http);
    rescue_request_free(q);
}

static void serve_logs(struct rescue_request *q)
{
    struct err err = {0};
    struct json *state = json_new(&q->arena, JSON_OBJECT);
    struct log_request request = {.http = q->http,
                                  .path = q->path,
                                  .query = q->query,
                                  .state = state,
                                  .finished = rescue_request_free,
                                  .ctx = q};
    json_set_cstr(&q->arena, state, "name", q->server->env->start.node_name);
    json_set(&q->arena, state, "settings", json_clone(&q->arena, q->server->env->settings));
    int rc = log_response_start(&q->server->logs, &request, &q->log, &err);
    if (rc < 0)
        rescue_fail(q, rc, err.text);
}

static rescue_serve_fn serve_index;

static const struct rescue_route routes[] = {
    {"GET", "/", serve_index, RESCUE_DIAGNOSE, 0},
    {"GET", "/status", rescue_serve_status, RESCUE_DIAGNOSE, 0},
    {"GET", "/logs/", serve_logs, RESCUE_DIAGNOSE, 0},
    {"GET", "/support-bundle", serve_logs, RESCUE_DIAGNOSE, 0},
    {"PUT", "/configuration", rescue_replace_configuration, RESCUE_CONFIGURE, CONFIG_FILE_MOST},
    {"DELETE", "/configuration/api", rescue_discard_configuration, RESCUE_CONFIGURE,
     CONFIG_FILE_MOST},
    {"POST", "/unlock", rescue_unlock, RESCUE_DATA, CONFIG_FILE_MOST},
    {"POST", "/restore", rescue_restore, RESCUE_DATA, SECRET_FILE_MAX_BYTES},
    {"GET", "/backups", rescue_list_backups, RESCUE_DATA, 0},
    {"GET", "/backups/content", rescue_read_backup, RESCUE_SECRETS, 0},
    {"GET", "/volumes", rescue_list_volumes, RESCUE_DATA, 0},
    {"GET", "/files", rescue_list_files, RESCUE_DATA, 0},
    {"GET", "/files/content", rescue_read_files, RESCUE_DATA, 0},

    {"GET", "/ui/", rescue_serve_page, ANYONE, 0},
    {"POST", "/session", rescue_log_in, ANYONE, CONFIG_PASSPHRASE},
    {"DELETE", "/session", rescue_log_out, RESCUE_SESSION, 0},
    {"POST", "/kubeconfig", rescue_issue_kubeconfig, RESCUE_SESSION | RESCUE_SECRETS, 0},
    {"POST", "/downloads", rescue_prepare_download, RESCUE_SESSION | RESCUE_DATA, 0},
    {"GET", "/downloads", rescue_downloads, RESCUE_SESSION, 0},
    {"GET", "/download", rescue_download, ANYONE, 0},
    {"GET", "/reinstall", rescue_describe_reinstall, RESCUE_SESSION, 0},
    {"POST", "/reinstall", rescue_reinstall, RESCUE_SESSION, CONFIG_FILE_MOST},
    {"POST", "/boot", rescue_boot, RESCUE_SESSION, 0},
};
#define ROUTES_END (routes + sizeof routes / sizeof routes[0])

static void serve_index(struct rescue_request *q)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, LIMIT_BODY_BYTES);
    buf_printf(&text, "Keelson %s on %s\n\n", keelson_version, q->server->env->start.node_name);
    for (const struct rescue_route *r = routes + 1; r < ROUTES_END; r++)
        if (r->needs && !(r->needs & ~q->rights))
            buf_printf(&text, "%-6s %s\n", r->method, r->path);
    rescue_reply(q, "text/plain; charset=utf-8", buf_str(&text));
}

static int find_route(struct rescue_request *q, const char *method, struct err *err)
{
    static const struct rescue_route browser = {"GET", "/", redirect_to_page, ANYONE, 0};
    const struct rescue_route *other = NULL;
    struct str path = q->path;
    if (log_service_route(path) == LOG_ROUTE_LOGS)
        path = STR("/logs/");
    else if (str_starts(path, STR("/ui/")))
        path = STR("/ui/");
    for (const struct rescue_route *r = routes; r < ROUTES_END; r++) {
        if (!str_is(path, r->path))
            continue;
        other = r;
        if (cstr_eq(method, r->method)) {
            q->route = r->serve == serve_index && q->wants_html ? &browser : r;
            return 0;
        }
    }
    return other ? err_set(err, E_METHOD, "%s takes only %s", other->path, other->method)
                 : err_set(err, E_NOT_FOUND, "no such path; GET / lists them");
}

/* ---- authorization ---- */

static int check_certificate(const struct rescue_server *s, struct http_request *http,
                             struct cert_info *peer, struct err *err)
{
    if (!s->has_trust)
        return err_set(err, E_UNAUTHORIZED,
                       "this node knows no cluster CA, so it refuses all certificates; correct "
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

/* A browser that has a certificate sends it with the requests of any site. */
static int admit_certificate(struct rescue_request *q, const struct http_head *head,
                             struct err *err)
{
    const struct str site = http_header_get(head, "sec-fetch-site");
    struct cert_info peer;
    const int rc = check_certificate(q->server, q->http, &peer, err);
    if (rc < 0)
        return rc;
    if (site.n && !str_is(site, "none") && !str_is(site, "same-origin"))
        return err_set(err, E_FORBIDDEN, "requests from other sites are refused");
    q->user = arena_strdup(&q->arena, peer.common_name);
    q->rights = CERTIFICATE_RIGHTS;
    return 0;
}

static int check_rights(const struct rescue_request *q, struct err *err)
{
    const unsigned missing = q->route->needs & ~q->rights;
    if (missing & RESCUE_CONFIGURE)
        return err_set(err, E_FORBIDDEN, "this needs an administrator's client certificate");
    if (missing & RESCUE_SESSION)
        return err_set(err, E_FORBIDDEN, "this is only for the rescue page");
    if (missing && !(q->rights & RESCUE_DATA))
        return err_set(err, E_FORBIDDEN,
                       "the state partition was not mounted when you logged in: log in again");
    return missing ? err_set(err, E_FORBIDDEN, "this node has no recovery passphrase") : 0;
}

/* Only a client that is admitted learns that a path or method does not exist. A client with a
 * certificate may also send its kubeconfig's token. */
static int authorize(struct rescue_request *q, const struct http_head *head, struct err *err)
{
    struct err no_route = {0};
    const int routed = find_route(q, head->method, &no_route);
    if (routed == 0 && q->route->needs == ANYONE)
        return 0;
    int rc = rescue_session_admit(q, NULL) == 0 ? 0 : admit_certificate(q, head, err);
    if (rc == 0 && routed < 0)
        rc = err_set(err, -routed, "%s", no_route.text);
    return rc < 0 ? rc : check_rights(q, err);
}

/* ---- from the HTTP server ---- */

static int check_size(const struct rescue_request *q, int64_t bytes, struct err *err)
{
    const int64_t max_bytes = q->route->body_bytes;
    if (bytes <= 0 || bytes < max_bytes)
        return 0;
    if (!max_bytes)
        return err_set(err, E_BAD_REQUEST, "this request takes no body");
    return err_set(
        err, E_TOO_LARGE, "%s",
        q->route->serve == rescue_restore ? "a batch of values must be smaller than 2 MiB"
        : q->route->serve == rescue_replace_configuration || q->route->serve == rescue_reinstall
            ? "keelson.yaml must be smaller than 768 KiB"
            : "a passphrase has up to 255 bytes");
}

static int read_head(struct rescue_request *q, const struct http_head *head, struct err *err)
{
    const struct str scheme = STR("Bearer "), credential = http_header_get(head, "authorization");
    struct str path, query;
    url_split(head->target, &path, &query);
    int rc = url_path_decode(&q->arena, path, &q->path, err);
    if (rc < 0)
        return rc;
    if (credential.n > scheme.n && str_eq_nocase(str_make(credential.p, scheme.n), scheme))
        q->token = arena_str(&q->arena, str_make(credential.p + scheme.n, credential.n - scheme.n));
    q->query = arena_str(&q->arena, query);
    q->wants_html = str_find(http_header_get(head, "accept"), STR("text/html")) >= 0;
    if ((rc = authorize(q, head, err)) < 0)
        return rc;
    return q->arena.failed ? err_set(err, E_NOMEM, "out of memory")
                           : check_size(q, head->content_length, err);
}

static void on_begin(void *server_ctx, struct http_request *http, const struct http_head *head)
{
    struct rescue_server *s = server_ctx;
    struct rescue_request *q = mem_alloc(sizeof *q);
    struct err err = {0};
    s->request_count++;
    http_request_set_ctx(http, q);
    if (!q) {
        http_reply_abort(http);
        return;
    }
    *q = (struct rescue_request){.server = s, .http = http};
    arena_init(&q->arena, ARENA_MAX_BYTES);
    buf_init(&q->body, SECRET_FILE_MAX_BYTES);
    list_init(&q->link);
    body_pipe_init(&q->pipe, s->env->loop);
    const int rc = read_head(q, head, &err);
    if (rc < 0)
        rescue_fail(q, rc, err.text);
}

static void on_body(void *ctx, struct http_request *http, struct str bytes)
{
    struct rescue_request *q = ctx;
    struct err err = {0};
    (void)http;
    if (!q)
        return;
    const int rc = check_size(q, (int64_t)(buf_len(&q->body) + bytes.n), &err);
    if (rc == 0)
        buf_append_str(&q->body, bytes);
    if (rc < 0 || q->body.failed)
        rescue_fail(q, rc < 0 ? rc : -E_NOMEM, rc < 0 ? err.text : "out of memory");
}

/* The session may have ended while the body arrived. */
static void on_complete(void *ctx, struct http_request *http)
{
    struct rescue_request *q = ctx;
    struct err err = {0};
    (void)http;
    if (!q)
        return;
    const int rc = q->rights & RESCUE_SESSION ? rescue_session_admit(q, &err) : 0;
    if (rc < 0)
        rescue_fail(q, rc, err.text);
    else
        q->route->serve(q);
}

static void on_aborted(void *ctx, struct http_request *http)
{
    struct rescue_request *q = ctx;
    (void)http;
    if (!q)
        return;
    log_response_abandon(q->log);
    rescue_request_free(q);
}

static void on_drained(void *ctx, struct http_request *http)
{
    struct rescue_request *q = ctx;
    (void)http;
    if (q && q->log)
        log_response_drained(q->log);
    else if (q && body_pipe_is_open(&q->pipe))
        body_pipe_drained(&q->pipe);
}

const struct http_server_handlers rescue_handlers = {.begin = on_begin,
                                                     .body = on_body,
                                                     .complete = on_complete,
                                                     .aborted = on_aborted,
                                                     .drained = on_drained};
