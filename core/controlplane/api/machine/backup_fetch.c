/* See backup_fetch.h. */
#include "controlplane/api/machine/backup_fetch.h"

#include "controlplane/api/machine/backup_transfer.h"
#include "controlplane/api/machine/machine.h"
#include "controlplane/api/server.h"
#include "lib/ipc/cluster_net.h"
#include "lib/net/http/url_client.h"
#include "lib/net/url.h"

enum {
    CONNECT_MS = 5000,
    RESPONSE_MS = 10000,
    VERIFIED_BYTES_PER_MS = 10000, /* a holder reads the whole file before it responds */
};

struct backup_fetch {
    struct api *api;
    const struct backup_fetch_handlers *handlers;
    void *ctx;
    struct arena arena;
    const char *target;
    int64_t response_ms;
    const struct json *file, *members;
    const struct json *member; /* that is being tried */
    bool over_link;
    struct backup_transfer *transfer;
    struct url_tls *tls;
    struct url_request *request;
    bool receiving;
};

static int request_next(struct backup_fetch *f, struct err *err);

static void on_head(void *ctx, const struct http_head *head, const struct url_result *result)
{
    struct backup_fetch *f = ctx;
    (void)head;
    f->receiving = result->status == 200;
}

static void on_body(void *ctx, struct str bytes)
{
    struct backup_fetch *f = ctx;
    if (f->receiving)
        f->handlers->data(f->ctx, bytes);
}

/* why: NULL if the file is complete. */
static void attempt_ended(struct backup_fetch *f, const char *why)
{
    struct err err = {0};
    int rc = 0;
    if (why)
        rc =
            err_set(&err, E_UNAVAILABLE,
                    "cannot download it from node %s at %s: %s. Check that node's health, and that "
                    "this node reaches that port",
                    json_path_cstr(f->member, "name"),
                    f->over_link ? "its peer port" : json_path_cstr(f->member, "address"), why);
    f->member = f->member->next;
    if (!f->member && !f->over_link && f->api->backups.files->transfers) {
        f->over_link = true;
        f->member = json_first(f->members);
    }
    if (!why || f->receiving || !f->member || (rc = request_next(f, &err)) < 0)
        f->handlers->end(f->ctx, rc, &err);
}

static void on_end(void *ctx, const struct url_result *result)
{
    struct backup_fetch *f = ctx;
    f->request = NULL;
    attempt_ended(f, result->rc < 0 || !f->receiving ? result->message : NULL);
}

static void on_piece(void *ctx, struct str bytes)
{
    struct backup_fetch *f = ctx;
    f->receiving = true;
    f->handlers->data(f->ctx, bytes);
}

static void on_transfer_end(void *ctx, int rc, const struct err *err)
{
    struct backup_fetch *f = ctx;
    backup_transfer_free(f->transfer);
    f->transfer = NULL;
    attempt_ended(f, rc < 0 ? err->text : NULL);
}

static int request_over_link(struct backup_fetch *f, struct err *err)
{
    static const struct backup_fetch_handlers handlers = {on_piece, on_transfer_end};
    const int rc = backup_transfer_start(f->api->backups.files->transfers,
                                         (uint64_t)json_path_i64(f->member, "id", 0), f->file,
                                         &handlers, f, &f->transfer);
    return rc < 0 ? err_set(err, -rc, "%s", err_text(rc)) : 0;
}

static int request_next(struct backup_fetch *f, struct err *err)
{
    if (f->over_link)
        return request_over_link(f, err);
    const char *url = arena_printf(&f->arena, "https://%s/", json_path_cstr(f->member, "address"));
    if (!url)
        return err_set(err, E_NOMEM, "out of memory");
    const struct url_request_options o = {.url = str_of(url),
                                          .target = f->target,
                                          .tls = f->tls,
                                          .server_name = CLUSTER_API_NAME,
                                          .direct = true,
                                          .connect_ms = CONNECT_MS,
                                          .response_ms = f->response_ms,
                                          .on_head = on_head,
                                          .on_body = on_body,
                                          .end = on_end,
                                          .ctx = f};
    return url_request_start(f->api->http, &o, &f->request, err);
}

/* Before stored format 4 no holders are recorded, so any member may be one. */
static bool may_hold(const struct json *file, struct str member)
{
    for (const struct json *h = json_first(json_get(file, "holders")); h; h = h->next)
        if (str_eq(json_str(h), member))
            return true;
    return !json_get(file, "sha256");
}

static void select_members(struct backup_fetch *f, const struct json *file)
{
    const struct api_backup_files *files = f->api->backups.files;
    const struct json *all = files ? files->members(f->api, &f->arena) : NULL;
    struct json *selected = json_new(&f->arena, JSON_ARRAY);
    for (const struct json *m = json_first(all); m; m = m->next) {
        const struct str name = json_path_str(m, "name");
        if (!str_is(name, f->api->node_name) && json_path_bool(m, "running", false) &&
            json_path_str(m, "address").n && may_hold(file, name))
            json_append(&f->arena, selected, json_clone(&f->arena, m));
    }
    f->members = selected;
    f->member = json_first(selected);
}

static int prepare(struct backup_fetch *f, struct str backup, const struct json *file,
                   struct err *err)
{
    const struct api_backup_files *files = f->api->backups.files;
    CLEANUP_BUF struct buf target;
    buf_init(&target, LIMIT_HEADER_BYTES);
    buf_printf(&target,
               "/apis/" MACHINE_GROUP "/v1alpha1/backups/" STR_FMT
               "/content?plain=true&local=true&file=",
               STR_ARG(backup));
    url_encode(&target, json_path_str(file, "name"));
    f->target = arena_strdup(&f->arena, buf_cstr(&target));
    const int64_t size_bytes = json_path_i64(file, "sizeBytes", 0);
    f->response_ms = RESPONSE_MS + (size_bytes > 0 ? size_bytes / VERIFIED_BYTES_PER_MS : 0);
    f->file = json_clone(&f->arena, file);
    select_members(f, file);
    if (target.failed || f->arena.failed)
        return err_set(err, E_NOMEM, "out of memory");
    if (!f->member)
        return err_set(err, E_UNAVAILABLE,
                       "no running control plane node of this release has the file: the Backup's "
                       "status says which node to start, or to download it from");
    if (!files || !files->cert_pem.n || !f->api->http)
        return err_set(err, E_UNAVAILABLE, "this node has no certificate to download it with yet");
    const struct url_tls_options tls = {
        .ca_pem = files->ca_pem, .cert_chain_pem = files->cert_pem, .key_pem = files->key_pem};
    return url_tls_new(f->api->http, &tls, &f->tls, err);
}

int backup_fetch_start(struct api *api, struct str backup, const struct json *file,
                       const struct backup_fetch_handlers *h, void *ctx,
                       struct backup_fetch **ret_fetch, struct err *err)
{
    struct backup_fetch *f = mem_alloc(sizeof *f);
    if (!f)
        return err_set(err, E_NOMEM, "out of memory");
    *f = (struct backup_fetch){.api = api, .handlers = h, .ctx = ctx};
    arena_init(&f->arena, LIMIT_REQUEST_ARENA);
    int rc = prepare(f, backup, file, err);
    if (rc < 0 || (rc = request_next(f, err)) < 0)
        backup_fetch_free(f);
    else
        *ret_fetch = f;
    return rc;
}

void backup_fetch_pause(struct backup_fetch *f, bool paused)
{
    if (f->request)
        url_request_pause(f->request, paused);
    if (f->transfer)
        backup_transfer_pause(f->transfer, paused);
}

void backup_fetch_free(struct backup_fetch *f)
{
    if (!f)
        return;
    url_request_cancel(f->request);
    backup_transfer_free(f->transfer);
    url_tls_free(f->tls);
    arena_done(&f->arena);
    mem_free(f);
}
