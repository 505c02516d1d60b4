/* See etcd.h. */
#include "cmd/envtest/etcd.h"

#include <limits.h>

#include "lib/base/limits.h"
#include "lib/net/http/http_server.h"
#include "lib/net/http/http_url.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"

enum { BACKLOG = 64 };

const struct flag envtest_etcd_flags[] = {
    {"data-dir", FLAG_TEXT, "where kube-apiserver keeps its objects", NULL},
    {"listen-client-urls", FLAG_LIST, "one http URL on loopback", NULL},
    {"unsafe-no-fsync", FLAG_BOOL, "do not wait for the disk", NULL},
    {"advertise-client-urls", FLAG_TEXT, FLAG_IGNORED, NULL},
    {"initial-advertise-peer-urls", FLAG_TEXT, FLAG_IGNORED, NULL},
    {"listen-peer-urls", FLAG_TEXT, FLAG_IGNORED, NULL},
    {"log-level", FLAG_TEXT, FLAG_IGNORED, NULL},
    {"log-outputs", FLAG_TEXT, FLAG_IGNORED, NULL},
    {"logger", FLAG_TEXT, FLAG_IGNORED, NULL},
    {"name", FLAG_TEXT, FLAG_IGNORED, NULL},
    {"quota-backend-bytes", FLAG_TEXT, FLAG_IGNORED, NULL},
    {"snapshot-count", FLAG_TEXT, FLAG_IGNORED, NULL},
    {0},
};

int envtest_etcd_address(const struct json *flags, const char *flag, struct net_addr *ret_addr,
                         struct err *err)
{
    const struct json *urls = json_get(flags, flag);
    struct http_url url;
    struct net_addr at;
    if (json_count(urls) != 1 || http_url_parse(json_str(json_first(urls)), &url, err) < 0 ||
        url.https ||
        net_addr_parse(str_of(cstr_eq(url.host, "localhost") ? "127.0.0.1" : url.host), false,
                       &at) < 0 ||
        !(at.family == 4 ? at.ip[0] == 127 : cstr_eq(url.host, "::1")))
        return err_set(err, E_INVALID,
                       "--%s: Keelson needs one http URL on loopback, like http://127.0.0.1:2379",
                       flag);
    at.port = url.port;
    *ret_addr = at;
    return 0;
}

static void on_begin(void *ctx, struct http_request *r, const struct http_head *head)
{
    struct str target = head->target, path;
    str_split(&target, '?', &path);
    if (str_is(path, "/health"))
        http_reply_whole(r, 200, "application/json", STR("{\"health\":\"true\",\"reason\":\"\"}"));
    else if (str_is(path, ENVTEST_ETCD_PATH))
        http_reply_whole(r, 200, "application/json", str_of(ctx));
    else
        http_reply_whole(r, 501, "text/plain", STR("Keelson's etcd for envtest has no etcd API\n"));
}

static void ignore_body(void *ctx, struct http_request *r, struct str bytes)
{
    (void)ctx;
    (void)r;
    (void)bytes;
}

static void ignore(void *ctx, struct http_request *r)
{
    (void)ctx;
    (void)r;
}

static int describe_storage(struct arena *a, const struct json *flags, char **ret_text,
                            struct err *err)
{
    const char *directory = json_path_cstr(flags, "data-dir");
    char path[PATH_MAX];
    int fd;
    if (!directory[0])
        return err_set(err, E_INVALID, "--data-dir is required");
    int rc = file_make_dir(FILE_HERE, directory, 0700, (uid_t)-1, &fd, err);
    if (rc < 0)
        return err_wrap(err, rc, "--data-dir");
    const bool is_etcds = file_exists(fd, "member"), fits = file_real_path(fd, path, sizeof path);
    fd_close(fd);
    if (is_etcds)
        return err_set(err, E_INVALID,
                       "--data-dir: %s has the data of a real etcd, which Keelson cannot read",
                       directory);
    if (!fits)
        return err_set(err, E_INVALID,
                       "--data-dir: cannot find the absolute path of %s; mount /proc", directory);
    CLEANUP_BUF struct buf text;
    buf_init(&text, LIMIT_BODY_BYTES);
    struct json *storage = json_new(a, JSON_OBJECT);
    json_set_cstr(a, storage, "directory", path);
    json_set_bool(a, storage, "sync", !json_path_bool(flags, "unsafe-no-fsync", false));
    json_write(&text, storage);
    *ret_text = arena_strdup(a, buf_cstr(&text));
    return a->failed || text.failed ? err_set(err, E_NOMEM, "out of memory") : 0;
}

int envtest_etcd_start(struct arena *a, const struct json *flags, struct loop *loop, struct net net,
                       struct err *err)
{
    static const struct http_server_handlers handlers = {on_begin, ignore_body, ignore, ignore,
                                                         NULL};
    struct http_server_options o = {.loop = loop, .net = net, .handlers = &handlers};
    struct http_server *server;
    struct net_addr at;
    char *storage = NULL, text[NET_ADDR_TEXT];
    int rc = envtest_etcd_address(flags, "listen-client-urls", &at, err);
    if (rc < 0 || (rc = describe_storage(a, flags, &storage, err)) < 0)
        return rc;
    o.ctx = storage;
    if ((rc = net.ops->listen(net.ctx, &at, BACKLOG, &o.listen_fd)) < 0 ||
        (rc = http_server_new(&o, &server)) < 0)
        return err_set(err, -rc, "--listen-client-urls: cannot listen on %s: %s",
                       net_addr_format(&at, true, text), err_text(rc));
    return 0;
}

static int skip_sync(void *ctx, struct disk_file *f)
{
    (void)ctx;
    (void)f;
    return 0;
}

static int skip_sync_dir(void *ctx)
{
    (void)ctx;
    return 0;
}

void envtest_disable_sync(struct disk *disk, struct disk_ops *ops)
{
    *ops = *disk->ops;
    ops->sync = skip_sync;
    ops->sync_dir = skip_sync_dir;
    disk->ops = ops;
}
