/* One request of a session: its headers, its bodies, and what its status means. See session.h. */
#include <errno.h>
#include <time.h>
#include <unistd.h>

#include "cmd/cli/input.h"
#include "cmd/cli/names.h"
#include "cmd/cli/session.h"
#include "lib/codec/credential_text.h"
#include "lib/net/revocation_list.h"
#include "lib/port/dev_cluster.h"

enum {
    CHUNK_BYTES = 64 * 1024,
    TOKEN_MAX_BYTES = LIMIT_HEADER_BYTES,
    MESSAGE_MAX_BYTES = 480,
    UPLOAD_STALL_MS = 10 * 60 * 1000, /* a node neither reads nor responds while it unpacks */
    DOWNLOAD_STALL_MS = 2 * 60 * 1000,
};

struct exchange {
    struct session *session;
    const struct session_request *r;
    struct url_request *request; /* NULL once it has ended */
    struct http_header headers[LIMIT_HEADER_COUNT];
    size_t header_count;       /* may exceed the array */
    bool uploading, announced; /* announced: that the response is late */
    uint64_t done_bytes, total_bytes;
    struct err failure;
};

/* ---- headers ---- */

static void add_header(struct exchange *x, const char *name, const char *value)
{
    if (x->header_count < LIMIT_HEADER_COUNT)
        x->headers[x->header_count] = (struct http_header){str_of(name), str_of(value)};
    x->header_count++;
}

static int add_authorization(struct exchange *x, struct err *err)
{
    struct arena *a = x->session->arena;
    const struct kubeconfig *c = &x->session->config;
    struct str token = c->exec ? x->session->credential.token : str_of(c->token);
    const int rc =
        c->token_file[0] ? input_read(a, c->token_file, TOKEN_MAX_BYTES, &token, err) : 0;
    if (rc < 0)
        return err_wrap(err, -E_UNAUTHORIZED, "tokenFile");
    if (credential_is_utf16(token))
        return err_set(err, E_UNAUTHORIZED, "tokenFile: %s " CREDENTIAL_UTF16, c->token_file);
    token = str_trim(credential_unmarked(token));
    if (token.n) {
        add_header(x, "authorization", arena_printf(a, "Bearer " STR_FMT, STR_ARG(token)));
    } else if (c->username[0]) {
        const struct str pair =
            str_of(arena_printf(a, "%s:%s", credential_unmarked(str_of(c->username)).p,
                                credential_unmarked(str_of(c->password)).p));
        char *encoded = arena_alloc(a, base64_encoded_size(pair.n));
        if (encoded && base64_encode(encoded, pair.p, pair.n))
            add_header(x, "authorization", arena_printf(a, "Basic %s", encoded));
    }
    return 0;
}

static void add_impersonation(struct exchange *x)
{
    const struct kubeconfig *c = &x->session->config;
    if (c->as[0])
        add_header(x, "impersonate-user", c->as);
    if (c->as_uid[0])
        add_header(x, "impersonate-uid", c->as_uid);
    for (const struct json *group = json_first(c->as_groups); group; group = group->next)
        add_header(x, "impersonate-group", json_cstr(group));
    for (const struct json *m = json_first(c->as_extra); m; m = m->next)
        for (const struct json *value = json_first(m); value; value = value->next)
            add_header(x, session_path(x->session, "impersonate-extra-", m->key.p, ""),
                       json_cstr(value));
}

static int add_headers(struct exchange *x, struct str url, struct err *err)
{
    const struct session_request *r = x->r;
    add_header(x, "accept", "application/json, */*");
    if (r->object)
        add_header(x, "content-type",
                   cstr_eq(r->method, "PATCH") ? "application/merge-patch+json"
                                               : "application/json");
    if (x->session->rescue)
        return 0;
    add_impersonation(x);
    /* Like kubectl, send no credentials in clear text. */
    const int rc = str_starts(url, STR("https://")) ? add_authorization(x, err) : 0;
    if (rc == 0 && x->header_count > LIMIT_HEADER_COUNT)
        return err_set(err, E_LIMIT, "the kubeconfig impersonates too many groups");
    return rc;
}

/* ---- the transfer ---- */

static bool succeeded(int status)
{
    return status >= 200 && status <= 299;
}

static void count_bytes(struct exchange *x, size_t n)
{
    x->done_bytes += n;
    if (x->r->progress)
        progress_bytes(&x->session->progress, x->r->progress, x->done_bytes, x->total_bytes);
}

static void print_warning(struct session *s, struct str value)
{
    if (str_starts(value, STR("299 - \"")) && value.n > 7 && str_ends(value, STR("\"")))
        value = str_make(value.p + 7, value.n - 8);
    s->warnings = s->warnings ? s->warnings : json_new(&s->memory, JSON_OBJECT);
    if (json_get_str(s->warnings, value))
        return;
    json_set_key(&s->memory, s->warnings, value, json_new(&s->memory, JSON_NULL));
    progress_clear(&s->progress);
    terminal_line(stderr, "Warning: " STR_FMT, STR_ARG(value));
}

static void on_head(void *ctx, const struct http_head *head, const struct url_result *result)
{
    struct exchange *x = ctx;
    struct session *s = x->session;
    char date[64];
    struct tm tm = {0};
    s->status = result->status;
    if (x->announced)
        progress_clear(&s->progress);
    x->uploading = false;
    if (x->r->sink && head->content_length > 0)
        x->total_bytes = (uint64_t)head->content_length;
    for (size_t i = 0; i < head->header_count; i++)
        if (str_is(head->headers[i].name, "warning"))
            print_warning(s, head->headers[i].value);
        else if (str_is(head->headers[i].name, "date") &&
                 str_copy(date, sizeof date, head->headers[i].value) &&
                 strptime(date, "%a, %d %b %Y %H:%M:%S GMT", &tm))
            s->server_time_ms = (int64_t)timegm(&tm) * 1000;
}

static void on_body(void *ctx, struct str bytes)
{
    struct exchange *x = ctx;
    struct session *s = x->session;
    if (x->failure.code)
        return;
    if (x->r->sink && succeeded(s->status)) {
        if (x->r->sink(x->r->ctx, bytes, &x->failure) == 0)
            count_bytes(x, bytes.n);
        return;
    }
    buf_append_str(&s->body, bytes);
    if (s->body.failed)
        err_set(&x->failure, E_TOO_LARGE, "the response exceeds %zu bytes", s->body.max_bytes);
}

static void on_writable(void *ctx)
{
    struct exchange *x = ctx;
    char bytes[CHUNK_BYTES];
    while (x->uploading) {
        const ssize_t n = read(x->r->upload->fd, bytes, sizeof bytes);
        if (n < 0 && errno == EINTR)
            continue;
        x->uploading = n > 0;
        count_bytes(x, n > 0 ? (size_t)n : 0);
        if (n < 0)
            err_set_errno(&x->failure, "cannot read the file");
        else if (n == 0)
            url_request_write_end(x->request);
        else if (!url_request_write(x->request, str_make(bytes, (size_t)n)))
            return;
    }
}

static void on_end(void *ctx, const struct url_result *result)
{
    struct exchange *x = ctx;
    x->request = NULL;
    x->session->sent = result->rc == 0 || result->stage == URL_STAGE_RESPONSE;
    if (result->rc < 0 && !x->failure.code)
        err_set(&x->failure, -result->rc, "%s", result->message);
}

static void set_limits(const struct exchange *x, struct url_request_options *o)
{
    const int64_t timeout_ms = x->session->request_timeout_ms;
    const int64_t transfer_ms = x->r->upload ? UPLOAD_STALL_MS : DOWNLOAD_STALL_MS;
    if (!timeout_ms)
        o->stall_ms = -1;
    else if (x->r->upload || x->r->sink)
        o->stall_ms = timeout_ms > transfer_ms ? timeout_ms : transfer_ms;
    else
        o->stall_ms = o->deadline_ms = timeout_ms;
}

static int transfer(struct exchange *x, struct str body, struct err *err)
{
    struct session *s = x->session;
    const struct session_request *r = x->r;
    const char *name = s->config.tls_server_name;
    struct url_request_options o = {
        .method = r->method,
        .url = str_of(arena_printf(s->arena, "%s%s", s->config.server, r->path)),
        .headers = x->headers,
        .body = body,
        .streamed = r->upload,
        .stream_length = r->upload ? r->upload->size_bytes : 0,
        .tls = s->tls,
        .server_name = name[0] ? name : NULL,
        .proxy_local = s->config.proxy_url[0],
        .on_head = on_head,
        .on_body = on_body,
        .writable = on_writable,
        .end = on_end,
        .ctx = x};
    int rc = add_headers(x, o.url, err);
    if (rc < 0 || s->arena->failed)
        return rc < 0 ? rc : err_set(err, E_NOMEM, "out of memory");
    o.header_count = x->header_count;
    set_limits(x, &o);
    /* The loop's clock stood still while the command waited for its user. */
    rc = loop_turn(s->loop, 0);
    if (rc == 0 &&
        (rc = url_request_start(outbound_client_urls(s->outbound), &o, &x->request, err)) < 0)
        return rc;
    const int64_t began_ms = loop_now_ms(s->loop);
    while (rc == 0 && x->request && !x->failure.code) {
        /* Some requests have no time limit, since a node may work for long before it responds. */
        if (!s->status && !x->uploading && s->outage_limit_ms &&
            loop_now_ms(s->loop) - began_ms > s->outage_limit_ms) {
            progress_update(&s->progress, "still waiting for a response from %s", s->config.server);
            x->announced = true;
        }
        rc = loop_turn(s->loop, 1000);
    }
    s->outage_began_ms = session_is_unserved(s) ? s->outage_began_ms ?: began_ms : 0;
    url_request_cancel(x->request);
    if (rc < 0)
        return err_set(err, E_INTERNAL, "event loop: %s", err_text(rc));
    return x->failure.code ? err_set(err, x->failure.code, "%s", x->failure.text) : 0;
}

static int attempt(struct session *s, const struct session_request *r, struct str body,
                   struct err *err)
{
    struct exchange x = {.session = s, .r = r, .uploading = r->upload};
    if (r->upload && r->upload->size_bytes > 0)
        x.total_bytes = (uint64_t)r->upload->size_bytes;
    s->status = 0;
    s->sent = false;
    s->server_time_ms = loop_realtime_ns(s->loop) / 1000000;
    buf_clear(&s->body);
    const int rc = session_refresh_credential(s, err);
    return rc < 0 ? rc : transfer(&x, body, err);
}

/* ---- the response ---- */

static int code_of(int status)
{
    static const int codes[] = {E_BAD_REQUEST, E_UNAUTHORIZED, E_FORBIDDEN, E_NOT_FOUND,
                                E_METHOD,      E_CONFLICT,     E_TOO_LARGE, E_INVALID,
                                E_UNSUPPORTED, E_NO_SPACE};
    for (size_t i = 0; i < sizeof codes / sizeof codes[0]; i++)
        if (err_http_status(codes[i]) == status)
            return codes[i];
    return status == 429 || status >= 500 ? E_UNAVAILABLE : E_BAD_REQUEST;
}

static int explain_status(struct session *s, const char *path, struct err *err)
{
    struct json *tree = NULL;
    struct str message = str_trim(buf_str(&s->body));
    if (json_parse(s->arena, message, NULL, &tree, NULL) == 0 && json_path_str(tree, "message").n)
        message = json_path_str(tree, "message");
    message.n = message.n < MESSAGE_MAX_BYTES ? message.n : MESSAGE_MAX_BYTES;
    if (s->status == 401 && !s->rescue)
        return err_set(err, E_UNAUTHORIZED,
                       "the server does not accept the kubeconfig's credentials (HTTP 401)%s",
                       str_ends(message, STR(REVOKED_MESSAGE)) ? ": " REVOKED_MESSAGE : "");
    if (!json_path_str(tree, "message").n)
        return err_set(err, code_of(s->status), "HTTP %d: " STR_FMT, s->status,
                       STR_ARG(message.n ? message : str_of(http_status_text(s->status))));
    const int rc = err_set(err, code_of(s->status), STR_FMT, STR_ARG(message));
    if (err && (s->status == 400 || s->status == 404))
        names_explain(path, s->status == 404 ? json_path_str(tree, "details.name") : STR(""), err);
    return rc;
}

const char *session_dev_cluster(const struct session *s)
{
    const char *name = s->config.cluster.name;
    /* An entry with a dot was renamed, because it is another cluster's. */
    if (s->flags.server || !str_starts(str_of(name), STR(DEV_CONTEXT_PREFIX)) || strchr(name, '.'))
        return NULL;
    return name + strlen(DEV_CONTEXT_PREFIX);
}

static int explain_silence(const struct session *s, const char *path, int rc, struct err *err)
{
    const char *name = session_dev_cluster(s);
    const bool of_node = strstr(path, "/nodes/") || strstr(path, "/nodemachines/");
    if (!session_is_transient(rc) || !name || !err || (s->status && !(s->status >= 500 && of_node)))
        return rc;
    const struct err before = *err;
    return err_set(err, -rc, "%s; if the %s is stopped, run: keelson dev %s %s", before.text,
                   s->status ? "node" : "cluster", s->status ? "start" : "up", name);
}

int session_request(struct session *s, const struct session_request *r, struct json **ret_json,
                    struct err *err)
{
    CLEANUP_BUF struct buf object = {0};
    buf_init(&object, LIMIT_BODY_BYTES);
    if (r->object)
        json_write(&object, r->object);
    if (!r->path || object.failed || s->arena->failed)
        return err_set(err, E_NOMEM, "out of memory");
    const struct str body = r->object ? buf_str(&object) : r->text;
    const bool had_credential = s->tls;
    int rc = attempt(s, r, body, err);
    if (rc == 0 && s->status == 401 && s->config.exec && had_credential) {
        s->credential.expires_ms = 0; /* revoked, or expired without having said when */
        if (!r->upload)
            rc = attempt(s, r, body, err);
    }
    if (r->progress)
        progress_clear(&s->progress);
    if (rc == -E_UNAUTHORIZED && s->rescue && !s->pin.n && !s->sent && s->tls)
        return err_wrap(err, rc,
                        "use --pin with the value on the node's screen if it never joined");
    if (rc < 0 || !succeeded(s->status))
        return explain_silence(s, r->path, rc < 0 ? rc : explain_status(s, r->path, err), err);
    rc = ret_json ? json_parse(s->arena, buf_str(&s->body), &json_options_trusted, ret_json, err)
                  : 0;
    return rc < 0 ? err_wrap(err, rc, "the response of %s is not JSON", s->config.server) : 0;
}

int session_get(struct session *s, const char *path, struct json **ret_json, struct err *err)
{
    return session_request(s, &(struct session_request){.path = path}, ret_json, err);
}
