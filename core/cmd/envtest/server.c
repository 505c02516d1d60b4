/* See server.h. The steps are in reverse order. */
#include "cmd/envtest/server.h"

#include "cmd/envtest/etcd.h"
#include "controlplane/api/audit/backends.h"
#include "controlplane/frontend/control_front.h"
#include "controlplane/store/format.h"
#include "lib/base/log.h"
#include "lib/base/mem_cache.h"
#include "lib/ipc/disable.h"
#include "lib/ipc/outbound_client.h"
#include "lib/port/disk_dir.h"
#include "lib/port/file.h"
#include "lib/port/zone_dir.h"

enum { BACKLOG = 1024, ETCD_TIMEOUT_MS = 10 * 1000 };
enum { HISTORY_AGE_MS = 5 * 60 * 1000, HISTORY_BYTES = 16 * 1024 * 1024 };

static void fail(void *ctx, int code, const char *message)
{
    struct envtest_server *s = ctx;
    err_set(s->o.failure, code, "%s", message);
    loop_stop(s->o.loop);
}

static void serve(void *ctx)
{
    struct envtest_server *s = ctx;
    struct control_front *control;
    char text[NET_ADDR_TEXT];
    if (control_front_new(s->o.loop, s->o.net, s->api, fail, s, &control) < 0 ||
        front_listen(&s->front, s->listen_fd) < 0) {
        fail(s, E_NOMEM, "out of memory");
        return;
    }
    front_link_control(&s->front, s->o.link_fds[0]);
    control_front_link(control, s->o.link_fds[1]);
    if (s->o.start_controllers && s->o.start_controllers(s->o.ctx, s->api, s->o.failure) < 0) {
        loop_stop(s->o.loop);
        return;
    }
    mem_cache_release();
    log_info("serving on https://%s", net_addr_format(&s->settings.listen, true, text));
}

static void bootstrap(void *ctx)
{
    struct envtest_server *s = ctx;
    if (store_format_init(s->store) < 0 || api_bootstrap(s->api, serve, s) < 0)
        fail(s, E_NOMEM, "cannot create the default objects");
}

static int start_api(struct envtest_server *s, struct err *err)
{
    const struct envtest_settings *settings = &s->settings;
    struct arena *a = s->o.arena;
    char address[NET_ADDR_TEXT];
    struct json *disabled = json_new(a, JSON_ARRAY); /* for ComponentStatuses */
    json_append(a, disabled, json_new_cstr(a, PART_CONTROLLERS));
    json_append(a, disabled, json_new_cstr(a, PART_SCHEDULER));
    const struct api_options o = {.loop = s->o.loop,
                                  .store = s->store,
                                  .node_name = "envtest",
                                  .node_addr =
                                      net_addr_format(&settings->advertised, false, address),
                                  .port = settings->listen.port,
                                  .ca_pem = settings->tls.trust_pem,
                                  .cluster = &settings->cluster,
                                  .settings = settings->api_settings,
                                  .http = s->http,
                                  .dual_stack = settings->dual_stack,
                                  .disabled = disabled,
                                  .zones = zone_dir,
                                  .envtest = &settings->api};
    const int rc = api_new(&o, &s->api, err);
    if (rc < 0 || !settings->audit_policy)
        return rc;
    return audit_open_stream(s->api, settings->audit_policy, settings->audit_fd, err);
}

static void store_failed(void *ctx, const char *message)
{
    fail(ctx, E_IO, message);
}

static void leading_changed(void *ctx, bool leading)
{
    struct envtest_server *s = ctx;
    if (leading)
        loop_defer(s->o.loop, &s->bootstrap);
}

/* Without fsync, there is nothing for a disk thread to wait for. */
static int open_store(struct envtest_server *s, const char *directory, bool sync, struct err *err)
{
    struct store_options o = {.loop = s->o.loop,
                              .on_fatal = store_failed,
                              .on_leading = leading_changed,
                              .ctx = s,
                              .attach_free = api_attached_free,
                              .history_age_ms = HISTORY_AGE_MS,
                              .history_bytes = HISTORY_BYTES,
                              .synchronous = !sync};
    int fd, rc = file_open_dir(FILE_HERE, directory, &fd, err);
    if (rc < 0 || (rc = s->o.claim_directory(s->o.ctx, directory, fd, err)) < 0)
        return rc;
    if ((rc = disk_dir_open(fd, &o.disk)) < 0)
        return err_set(err, -rc, "%s: %s", directory, err_text(rc));
    if (!sync)
        envtest_disable_sync(&o.disk, &s->unsynced);
    crypto_random(&o.seed, sizeof o.seed);
    loop_task_init(&s->bootstrap, bootstrap, s);
    return store_open(&o, &s->store, err);
}

static void etcd_responded(void *ctx, const struct url_result *r)
{
    struct envtest_server *s = ctx;
    struct err *err = s->o.failure;
    struct json *storage = NULL;
    int rc;
    if (r->rc < 0 || r->status != 200 ||
        json_parse(s->o.arena, arena_str(s->o.arena, r->body), NULL, &storage, NULL) < 0)
        rc = err_set(err, E_UNAVAILABLE,
                     "--etcd-servers must name the etcd of `keelson envtest`: %s", r->message);
    else
        rc = open_store(s, json_path_cstr(storage, "directory"),
                        json_path_bool(storage, "sync", true), err);
    if (rc < 0 || start_api(s, err) < 0)
        loop_stop(s->o.loop);
}

static int ask_etcd(struct envtest_server *s, struct err *err)
{
    struct outbound_client *outbound;
    struct url_request *request;
    char text[NET_ADDR_TEXT];
    const char *url = arena_printf(s->o.arena, "http://%s" ENVTEST_ETCD_PATH,
                                   net_addr_format(&s->settings.etcd, true, text));
    const struct url_request_options o = {
        .url = str_of(url), .deadline_ms = ETCD_TIMEOUT_MS, .end = etcd_responded, .ctx = s};
    const int rc = outbound_client_of_child(s->o.loop, s->o.net, STR("{\"resolv_conf\":true}"),
                                            &outbound, err);
    if (rc < 0)
        return rc;
    s->http = outbound_client_urls(outbound);
    return url_request_start(s->http, &o, &request, err);
}

int envtest_server_start(struct envtest_server *s, const struct envtest_server_options *o,
                         const struct json *flags, struct err *err)
{
    static const struct tls_config unverified = {.peer = TLS_PEER_NONE,
                                                 .lazy = true}; /* upstream's default */
    const struct net_addr *at = &s->settings.listen;
    char text[NET_ADDR_TEXT];
    s->o = *o;
    int rc = envtest_settings_read(o->arena, flags, &s->settings, err);
    if (rc < 0)
        return rc;
    if ((rc = o->net.ops->listen(o->net.ctx, at, BACKLOG, &s->listen_fd)) < 0 ||
        (rc = front_init(&s->front, o->loop, o->net)) < 0)
        return err_set(err, -rc, "--secure-port: cannot listen on %s: %s",
                       net_addr_format(at, true, text), err_text(rc));
    if ((rc = tls_context_new(&s->settings.tls, &s->front.serving, err)) < 0)
        return err_wrap(err, rc, "the serving certificate, its key or --client-ca-file");
    rc = tls_context_new(&unverified, &s->front.kubelet_client, err);
    return rc ? rc : ask_etcd(s, err);
}
