/* See page_requests.h. */
#include "machine/install/page/page_requests.h"

#include "controlplane/frontend/ui_files.h"
#include "controlplane/keys/secret_buf.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/base/version.h"
#include "lib/net/http/http_status.h"
#include "lib/net/url.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"
#include "machine/config/config.h"
#include "machine/install/page/page_bucket.h"

#define TEXT_TYPE "text/plain; charset=utf-8"
#define INSTALLED "Keelson is installed, and the machine restarts.\n"

enum { ARENA_BYTES = 16 << 20, BACKUP_MEMORY_DIVISOR = 4 };
#define TIME_MAX_S INT64_C(100000000000)

enum body { BODY_NONE, BODY_CONFIG, BODY_BUCKET, BODY_BACKUP };

struct page_request {
    struct page_server *server;
    struct http_request *http;
    const struct route *route;
    struct arena arena;
    struct str path, query, host, token;
    bool takes_gzip;
    struct buf body;
    int backup_fd; /* or -1 */
    int64_t body_bytes;
    struct page_bucket *bucket; /* or NULL */
};

struct route {
    const char *method, *path;
    /* Responds, or arranges that, unless it fails. */
    int (*serve)(struct page_request *q, struct err *err);
    int argument;
    enum body body;
    bool anonymous;
};

static void replace_fd(int *fd, int new_fd)
{
    fd_close(*fd);
    *fd = new_fd;
}

static void request_free(struct page_request *q)
{
    q->server->operations.cancel(q->server->operations.self, q);
    if (q->server->waiting == q)
        q->server->waiting = NULL;
    page_bucket_free(q->bucket);
    replace_fd(&q->backup_fd, -1);
    buf_done_secret(&q->body);
    arena_done(&q->arena);
    mem_free(q);
}

/* The rest of the body is not read. */
static void fail(struct page_request *q, int rc, const char *message)
{
    http_request_set_ctx(q->http, NULL);
    http_request_close_after(q->http);
    http_reply_status(q->http, err_http_status(rc), message);
    request_free(q);
}

static int reply_encoded(struct page_request *q, const char *type, struct str body, bool gzip)
{
    const struct http_header headers[] = {
        {STR("content-type"), str_of(type)},
        {STR("cache-control"), STR("no-store")},
        {STR("content-security-policy"), STR(UI_ORIGIN_POLICY)},
        {STR("x-content-type-options"), STR("nosniff")},
        {STR("referrer-policy"), STR("no-referrer")},
        {STR("content-encoding"), STR("gzip")}, /* last, to be left out */
    };
    http_reply(q->http, 200, headers, sizeof headers / sizeof headers[0] - !gzip, (int64_t)body.n);
    http_reply_write(q->http, body);
    http_reply_end(q->http);
    request_free(q);
    return 0;
}

static int reply_text(struct page_request *q, struct str text)
{
    return reply_encoded(q, TEXT_TYPE, text, false);
}

static int reply_json(struct page_request *q, const struct json *body, struct err *err)
{
    CLEANUP_SECRET_BUF struct buf text;
    buf_init(&text, ARENA_BYTES);
    json_write_pretty(&text, body);
    buf_putc(&text, '\n');
    return text.failed || q->arena.failed
               ? err_set(err, E_NOMEM, "out of memory")
               : reply_encoded(q, "application/json", buf_str(&text), false);
}

static void log_client(const struct page_request *q, const char *what)
{
    char address[NET_ADDR_TEXT];
    log_info("%s from %s", what, net_addr_format(http_request_peer(q->http), false, address));
}

/* Before the body and again after each wait: another client may have logged in meanwhile. */
static int admit(const struct page_request *q, struct err *err)
{
    const struct page_server *s = q->server;
    if (!q->route->anonymous && page_access_check(&s->access, q->token, err) < 0)
        return -E_UNAUTHORIZED;
    if (s->installing && !cstr_eq(q->route->method, "GET"))
        return err_set(err, E_CONFLICT, "the installation is running");
    return 0;
}

/* ---- routes ---- */

/* The files are stored compressed, which every browser accepts. */
static int serve_page(struct page_request *q, struct err *err)
{
    const struct str name =
        q->path.n > 1 ? str_make(q->path.p + 1, q->path.n - 1) : STR("index.html");
    for (const struct ui_file *f = setup_files; f < setup_files + setup_file_count; f++)
        if (q->takes_gzip && str_is(name, f->name))
            return reply_encoded(q, f->content_type, str_make(f->gzip, f->gzip_size), true);
    return err_set(err, E_UNAVAILABLE,
                   "Keelson is not installed on this machine yet. Open / in a browser, or see "
                   "\"Install with a browser\" in the manual for curl");
}

static int log_in(struct page_request *q, struct err *err)
{
    struct page_server *s = q->server;
    const int rc = page_access_log_in(&s->access, http_request_peer(q->http), q->token,
                                      loop_now_ms(s->env->loop), err);
    if (rc == -E_UNAUTHORIZED)
        log_client(q, "wrong code");
    if (rc < 0)
        return rc;
    log_client(q, "login");
    s->code_changed(s);
    page_plan_done(&s->plan);
    replace_fd(&s->backup_fd, -1);
    return reply_text(q, str_of(s->access.token));
}

int page_server_set_machine(struct page_server *s, const struct json *machine)
{
    const struct machine_net *net = &s->env->start.net;
    struct arena *a = &s->arena;
    char text[NET_ADDR_TEXT];
    arena_done(a);
    arena_init(a, ARENA_BYTES);
    s->machine = json_clone(a, machine);
    json_set_cstr(a, s->machine, "version", keelson_version);
    struct json *addresses = json_array_at(a, s->machine, "addresses");
    for (size_t i = 0; i < net->addr_count; i++)
        json_append(a, addresses, json_new_cstr(a, net_addr_format(&net->addrs[i], false, text)));
    if (a->failed)
        s->machine = NULL;
    return a->failed ? -E_NOMEM : 0;
}

static void machine_listed(void *ctx, const struct operation_result *result)
{
    struct page_request *q = ctx;
    struct err err = {0};
    if (result->rc < 0)
        fail(q, result->rc, result->message);
    else if (page_server_set_machine(q->server, result->body) < 0 ||
             reply_json(q, q->server->machine, &err) < 0)
        fail(q, -E_NOMEM, "out of memory");
}

static int list_machine(struct page_request *q, struct err *err)
{
    const struct machine_operations *o = &q->server->operations;
    const int rc = o->request(o->self, OPERATION_INSTALL_HARDWARE, NULL, -1, machine_listed, q);
    return rc < 0 ? err_set(err, -rc, "cannot list the hardware: %s", err_text(rc)) : 0;
}

/* A plan that was made for the previous one has not verified it. */
static int keep_backup(struct page_request *q, struct err *err)
{
    if (!q->body_bytes)
        return err_set(err, E_BAD_REQUEST, "the backup is empty");
    page_plan_done(&q->server->plan);
    replace_fd(&q->server->backup_fd, q->backup_fd);
    q->backup_fd = -1;
    q->server->backup_source = q->bucket ? "from the bucket" : "from the upload";
    return reply_text(q, q->bucket ? STR("The backup is downloaded.\n")
                                   : STR("The backup is uploaded.\n"));
}

static int check_backup_size(const struct page_request *q, int64_t bytes, struct err *err)
{
    const int64_t max =
        json_path_i64(q->server->machine, "hardware.memoryBytes", 0) / BACKUP_MEMORY_DIVISOR;
    if (bytes <= max)
        return 0;
    return err_set(err, E_TOO_LARGE,
                   "the backup exceeds %lld MiB, a quarter of this machine's memory: put it into "
                   "the ISO with keelson restore --image",
                   (long long)(max >> 20));
}

static int append_backup(void *ctx, struct str bytes, struct err *err)
{
    struct page_request *q = ctx;
    q->body_bytes += (int64_t)bytes.n;
    const int rc = check_backup_size(q, q->body_bytes, err);
    if (rc == 0 && fd_write_all(q->backup_fd, bytes, NULL) < 0)
        return err_set(err, E_NO_SPACE, "the backup does not fit into this machine's memory");
    return rc;
}

/* The client's time, which is the machine's unless the query has it. others: how many more options
 * the query may have. */
static int read_time(const struct page_request *q, const struct url_query *query, size_t others,
                     int64_t *ret_s, struct err *err)
{
    int64_t time_s = loop_realtime_ns(q->server->env->loop) / 1000000000;
    const int rc = url_query_int(query, "time", &time_s, err);
    if (rc < 0)
        return rc;
    if (query->count != (size_t)rc + others || time_s < 0 || time_s > TIME_MAX_S)
        return err_set(err, E_BAD_REQUEST,
                       "the only option is time, in seconds since 1970; restore also takes replace "
                       "and poweredOff");
    *ret_s = time_s;
    return 0;
}

static void bucket_done(void *ctx, const struct page_bucket_result *result)
{
    struct page_request *q = ctx;
    struct err err = result->err;
    int rc = result->rc;
    if (rc == 0 && (rc = admit(q, &err)) == 0)
        rc = result->listing ? reply_json(q, result->listing, &err) : keep_backup(q, &err);
    if (rc < 0)
        fail(q, rc, err.text);
}

static int use_bucket(struct page_request *q, struct err *err)
{
    struct role_env *env = q->server->env;
    struct page_bucket_options o = {.loop = env->loop,
                                    .settings = buf_str(&q->body),
                                    .write = q->route->argument ? append_backup : NULL,
                                    .done = bucket_done,
                                    .ctx = q};
    struct url_query query;
    q->body_bytes = 0;
    int rc = url_query_parse(&q->arena, q->query, &query, err);
    if (rc < 0 || (rc = read_time(q, &query, 0, &o.client_now_s, err)) < 0 ||
        (rc = role_env_url_client(env, &o.urls, err)) < 0 ||
        (o.write && (rc = file_memory("backup", STR(""), &q->backup_fd, err)) < 0))
        return rc;
    return page_bucket_start(&o, &q->bucket, err);
}

static int read_backup(void *ctx, uint64_t at, void *p, size_t n, size_t *ret_n)
{
    const struct page_server *s = ctx;
    const ssize_t got = fd_read_at(s->backup_fd, (int64_t)at, p, n);
    if (got < 0)
        return -E_IO;
    *ret_n = (size_t)got;
    return 0;
}

static int make_plan(struct page_request *q, struct err *err)
{
    struct page_server *s = q->server;
    const struct backup_source backup = {read_backup, s, s->backup_source};
    struct page_plan_input in = {.purpose = (enum page_purpose)q->route->argument,
                                 .config = buf_str(&q->body),
                                 .host = q->host,
                                 .net = &s->env->start.net,
                                 .machine = s->machine,
                                 .port = s->env->start.listen.port,
                                 .backup = s->backup_fd >= 0 ? &backup : NULL,
                                 .now_s = loop_realtime_ns(s->env->loop) / 1000000000};
    struct url_query query;
    int rc = url_query_parse(&q->arena, q->query, &query, err);
    if (rc < 0)
        return rc;
    if (in.purpose == PAGE_RESTORE)
        in.replaces = url_query_get(&query, "replace");
    if (in.replaces.n && !str_eq(in.replaces, url_query_get(&query, "poweredOff")))
        return err_set(err, E_CONFLICT,
                       "two machines must not run as one node. Power the old one off for good, and "
                       "add poweredOff=" STR_FMT,
                       STR_ARG(in.replaces));
    if ((rc = read_time(q, &query, in.replaces.n ? 2 : 0, &in.client_now_s, err)) < 0)
        return rc;
    rc = page_plan_make(&s->plan, &in, err);
    return rc < 0 ? rc : reply_json(q, s->plan.summary, err);
}

static int download(struct page_request *q, struct err *err)
{
    struct page_plan *p = &q->server->plan;
    const enum page_file file = (enum page_file)q->route->argument;
    if (!p->files[file].n)
        return err_set(err, E_NOT_FOUND, "there is no %s: %s", page_file_names[file],
                       !p->config ? "send keelson.yaml to create, join or restore first"
                       : p->purpose == PAGE_JOIN ? "a node that joins has none"
                                                 : "the cluster has a backup passphrase already");
    p->downloaded[file] = true;
    return reply_text(q, p->files[file]);
}

static int install(struct page_request *q, struct err *err)
{
    struct page_server *s = q->server;
    CLEANUP_SECRET_BUF struct buf config, settings;
    unsigned char buffer[CONFIG_INSTALL + 64];
    struct imsg_out m;
    int fd;
    buf_init(&config, CONFIG_FILE_MOST);
    buf_init(&settings, CONFIG_INSTALL);
    int rc = page_plan_install(&s->plan, json_get(s->machine, "disks"), q->query, &config,
                               &settings, err);
    if (rc < 0 || (rc = file_memory("keelson.yaml", buf_str(&config), &fd, err)) < 0)
        return rc;
    imsg_begin(&m, buffer, sizeof buffer, MSG_INSTALL, 0);
    imsg_put(&m, TAG_SETTINGS, buf_str(&settings));
    imsg_put_fd(&m, fd);
    if (s->plan.purpose == PAGE_RESTORE)
        imsg_put_fd(&m, s->backup_fd);
    rc = imsg_send(s->env->control_fd, &m);
    fd_close(fd);
    if (rc < 0)
        return err_set(err, -rc, "cannot start the installation: %s", err_text(rc));
    log_client(q, "installation requested");
    s->installing = true;
    s->waiting = q;
    return 0;
}

void page_server_installed(struct page_server *s, struct str failure)
{
    struct err err = {0};
    s->installing = false;
    if (!s->waiting)
        return;
    http_request_close_after(s->waiting->http);
    if (failure.n)
        fail(s->waiting, err_set(&err, E_CONFLICT, STR_FMT, STR_ARG(failure)), err.text);
    else if (page_plan_drops_backup_passphrase(&s->plan))
        reply_text(s->waiting, STR(INSTALLED "It has no backup passphrase, because "
                                             "backup-passphrase.txt was not downloaded.\n"));
    else
        reply_text(s->waiting, STR(INSTALLED));
}

void page_server_done(struct page_server *s)
{
    page_plan_done(&s->plan);
    arena_done(&s->arena);
    replace_fd(&s->backup_fd, -1);
}

static const struct route *find_route(struct str path)
{
    static const struct route page = {"GET", "", serve_page, .anonymous = true};
    static const struct route routes[] = {
        {"POST", "/setup/session", log_in, .anonymous = true},
        {"GET", "/setup/machine", list_machine, .body = BODY_NONE},
        {"PUT", "/setup/backup", keep_backup, .body = BODY_BACKUP},
        {"POST", "/setup/bucket", use_bucket, false, .body = BODY_BUCKET},
        {"POST", "/setup/download", use_bucket, true, .body = BODY_BUCKET},
        {"POST", "/setup/create", make_plan, PAGE_CREATE, .body = BODY_CONFIG},
        {"POST", "/setup/join", make_plan, PAGE_JOIN, .body = BODY_CONFIG},
        {"POST", "/setup/restore", make_plan, PAGE_RESTORE, .body = BODY_CONFIG},
        {"GET", "/setup/admin.kubeconfig", download, .argument = PAGE_KUBECONFIG},
        {"GET", "/setup/" PASSPHRASE_FILE, download, .argument = PAGE_PASSPHRASE},
        {"GET", "/setup/backup-passphrase.txt", download, .argument = PAGE_BACKUP_PASSPHRASE},
        {"POST", "/setup/install", install, .body = BODY_NONE},
    };
    for (size_t i = 0; i < sizeof routes / sizeof routes[0]; i++)
        if (str_is(path, routes[i].path))
            return &routes[i];
    return str_starts(path, STR("/setup/")) ? NULL : &page;
}

/* ---- from the HTTP server ---- */

static int check_size(const struct page_request *q, int64_t bytes, struct err *err)
{
    if (q->route->body == BODY_NONE && bytes > 0)
        return err_set(err, E_BAD_REQUEST, "this request takes no body");
    if (q->route->body == BODY_CONFIG && bytes >= CONFIG_FILE_MOST)
        return err_set(err, E_TOO_LARGE, "keelson.yaml must be smaller than %d KiB",
                       CONFIG_FILE_MOST >> 10);
    if (q->route->body == BODY_BUCKET && bytes >= CONFIG_FILE_MOST)
        return err_set(err, E_TOO_LARGE, "the bucket's settings are too large");
    return q->route->body == BODY_BACKUP ? check_backup_size(q, bytes, err) : 0;
}

static int read_head(struct page_request *q, const struct http_head *head, struct err *err)
{
    const struct str scheme = STR("Bearer "), credential = http_header_get(head, "authorization");
    struct str path, query;
    url_split(head->target, &path, &query);
    int rc = url_path_decode(&q->arena, path, &q->path, err);
    if (rc < 0)
        return rc;
    if (!(q->route = find_route(q->path)))
        return err_set(err, E_NOT_FOUND, "no such path");
    if (!cstr_eq(head->method, q->route->method))
        return err_set(err, E_METHOD, "this path takes only %s", q->route->method);
    if (credential.n > scheme.n && str_eq_nocase(str_make(credential.p, scheme.n), scheme))
        q->token = arena_str(&q->arena, str_make(credential.p + scheme.n, credential.n - scheme.n));
    else if (q->route->serve != serve_page) /* no guess: other sites can make a browser send it */
        return err_set(err, E_UNAUTHORIZED, "the header Authorization: Bearer is missing");
    q->query = arena_str(&q->arena, query);
    q->host = arena_str(&q->arena, http_header_get(head, "host"));
    q->takes_gzip = http_header_has(head, "accept-encoding", "gzip");
    if (q->arena.failed)
        return err_set(err, E_NOMEM, "out of memory");
    if ((rc = admit(q, err)) < 0 || (rc = check_size(q, head->content_length, err)) < 0)
        return rc;
    return q->route->body == BODY_BACKUP ? file_memory("backup", STR(""), &q->backup_fd, err) : 0;
}

static void on_begin(void *server_ctx, struct http_request *http, const struct http_head *head)
{
    struct page_request *q = mem_alloc(sizeof *q);
    struct err err = {0};
    http_request_set_ctx(http, q);
    if (!q) {
        http_reply_abort(http);
        return;
    }
    *q = (struct page_request){.server = server_ctx, .http = http, .backup_fd = -1};
    arena_init(&q->arena, ARENA_BYTES);
    buf_init(&q->body, CONFIG_FILE_MOST);
    const int rc = read_head(q, head, &err);
    if (rc < 0)
        fail(q, rc, err.text);
}

static int append_body(struct page_request *q, struct str bytes, struct err *err)
{
    if (q->route->body == BODY_BACKUP)
        return append_backup(q, bytes, err);
    q->body_bytes += (int64_t)bytes.n;
    const int rc = check_size(q, q->body_bytes, err);
    if (rc < 0)
        return rc;
    buf_append_str(&q->body, bytes);
    return q->body.failed ? err_set(err, E_NOMEM, "out of memory") : 0;
}

static void on_body(void *ctx, struct http_request *http, struct str bytes)
{
    struct err err = {0};
    (void)http;
    const int rc = ctx ? append_body(ctx, bytes, &err) : 0;
    if (rc < 0)
        fail(ctx, rc, err.text);
}

static void on_complete(void *ctx, struct http_request *http)
{
    struct page_request *q = ctx;
    struct err err = {0};
    (void)http;
    if (!q)
        return;
    int rc = admit(q, &err);
    if (rc < 0 || (rc = q->route->serve(q, &err)) < 0)
        fail(q, rc, err.text);
}

static void on_aborted(void *ctx, struct http_request *http)
{
    (void)http;
    if (ctx)
        request_free(ctx);
}

const struct http_server_handlers page_handlers = {
    .begin = on_begin, .body = on_body, .complete = on_complete, .aborted = on_aborted};
