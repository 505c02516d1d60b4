/* See nfs_mount.h. */
#include "node/kubelet/volumes/nfs_mount.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "lib/base/str_buffer.h"
#include "lib/net/dial.h"
#include "lib/port/file.h"
#include "lib/port/volume_dir.h"
#include "node/kubelet/context.h"
#include "node/kubelet/volumes/nfs_options.h"

enum { CONNECT_MS = 10 * 1000, MOUNT_MS = 30 * 1000 };
enum { SERVER_MAX_BYTES = 253, EXPORT_MAX_BYTES = 1024, MESSAGE_BYTES = 1024 };

struct nfs_mount {
    struct node *node;
    struct nfs_mount_request request; /* without its JSON */
    char server[SERVER_MAX_BYTES + 1], source[SERVER_MAX_BYTES + EXPORT_MAX_BYTES + 4];
    bool read_only, no_lock;
    struct nfs_options options;
    struct dial *dial;
    struct net_addr address;
    enum nfs_version version;
    int version4_error; /* the errno that says most about why version 4 failed; 0: none */
};

void nfs_mount_free(struct nfs_mount *m)
{
    if (m)
        dial_free(m->dial);
    mem_free(m);
}

static void call(struct nfs_mount *m, struct volume_dir_call c, runtime_streams_fn *done)
{
    c.path = m->request.path;
    m->node->runtime->ops->volume_dir(m->node->runtime->self, &c, done, m);
}

static void fail(struct nfs_mount *m, int rc, const char *why)
{
    char text[MESSAGE_BYTES];
    char source[300];
    str_shorten(source, sizeof source, str_of(m->source));
    str_shorten_format(text, sizeof text, "cannot mount %s: %s", source, why);
    m->request.done(m->request.ctx, &(struct runtime_result){.rc = rc, .message = text}, false);
}

/* Without rpc.statd the kernel cannot lock on an NFSv3 server. */
static bool statd_is_running(void)
{
    char text[32], path[64];
    uint64_t pid;
    size_t n;
    if (file_read(FILE_HERE, "/run/rpc.statd.pid", text, sizeof text, &n, NULL) < 0 ||
        str_to_u64(str_trim(str_make(text, n)), &pid) < 0)
        return false;
    snprintf(path, sizeof path, "/proc/%llu/comm", (unsigned long long)pid);
    return file_read(FILE_HERE, path, text, sizeof text, &n, NULL) == 0 &&
           cstr_eq(text, "rpc.statd\n");
}

static const char *explain(const struct nfs_mount *m, enum nfs_version version, int error)
{
    /* The kernel's lock manager cannot register. The errno depends on the kernel's version. */
    if (version == NFS_3 && m->options.locks == NFS_LOCKS_SERVER && !statd_is_running() &&
        (error == EIO || error == ECONNREFUSED))
        return "the option lock needs rpcbind and rpc.statd on this node";
    switch (error) {
    case ENOENT:
        return "the server has no such export or directory";
    case ENOTDIR:
        return "the path is not a directory";
    case EACCES:
    case EPERM:
        return "access denied: check that the server exports this path to the node's address";
    case EPROTONOSUPPORT:
        return "the server or this node's kernel does not support this version";
    case EINVAL:
        return "the kernel rejects the mount options";
    case ENODEV:
        return "this node's kernel has no NFS client: install the module nfs";
    case ETIMEDOUT:
        return "the server does not respond";
    case ECONNREFUSED:
        return version == NFS_3 ? "connection refused: the server must run rpcbind and mountd"
                                : "the server refuses the connection";
    default:
        return NULL;
    }
}

static void report(struct nfs_mount *m, int rc, int error, const char *detail)
{
    char text[MESSAGE_BYTES] = "";
    const char *why = explain(m, m->version, rc == -E_TIMEOUT ? ETIMEDOUT : error);
    if (m->version == NFS_3 && m->version4_error && m->version4_error != error)
        str_shorten_format(text, sizeof text, "NFS 4: %s; ",
                           explain(m, NFS_4_0, m->version4_error));
    str_shorten_append(text, sizeof text, "NFS %s: %s (%s)", nfs_version_text(m->version),
                       why ? why : "the mount has failed", detail);
    fail(m, rc, text);
}

static void mounted(void *ctx, const struct runtime_result *r, const struct runtime_streams *s);

static void try_version(struct nfs_mount *m)
{
    char options[NFS_KERNEL_OPTIONS_BYTES];
    m->no_lock =
        m->version == NFS_3 && m->options.locks == NFS_LOCKS_DEFAULT && !statd_is_running();
    nfs_options_format(&m->options, m->version, &m->address, m->no_lock, options);
    call(m,
         (struct volume_dir_call){.action = VOLUME_DIR_MOUNT,
                                  .timeout_ms = MOUNT_MS,
                                  .read_only = m->read_only,
                                  .type = "nfs",
                                  .source = m->source,
                                  .options = options},
         mounted);
}

static void mounted(void *ctx, const struct runtime_result *r, const struct runtime_streams *s)
{
    struct nfs_mount *m = ctx;
    (void)s;
    if (r->rc == 0) {
        m->request.done(m->request.ctx, r, m->no_lock);
        return;
    }
    char *text;
    const int error = (int)strtol(r->message, &text, 10); /* 0: it is not the kernel's refusal */
    if (!nfs_version_next(&m->options, error, &m->version)) {
        report(m, r->rc, error, text + (*text == ' '));
        return;
    }
    if (!m->version4_error || m->version4_error == EPROTONOSUPPORT)
        m->version4_error = error;
    try_version(m);
}

static void connected(void *ctx, int fd, const struct net_addr *peer)
{
    struct nfs_mount *m = ctx;
    const struct net net = m->node->o.net;
    net.ops->close(net.ctx, fd);
    if (!m->options.family || m->options.family == peer->family) {
        m->address = *peer;
        try_version(m);
    } else if (!dial_next(m->dial)) {
        fail(m, -E_INVALID,
             peer->family == 6 ? "the server has only IPv6, but the option proto selects IPv4"
                               : "the server has only IPv4, but the option proto selects IPv6");
    }
}

static void not_connected(void *ctx, const struct err *err)
{
    struct nfs_mount *m = ctx;
    char text[MESSAGE_BYTES];
    str_shorten_format(
        text, sizeof text, "%s%s", err->text,
        dial_resolved(m->dial)
            ? ""
            : " (the node uses its own DNS servers; for a Service, give its cluster IP)");
    fail(m, -(int)err->code, text);
}

static void located(void *ctx, const struct runtime_result *r, const struct runtime_streams *s)
{
    struct nfs_mount *m = ctx;
    (void)s;
    m->request.done(m->request.ctx, r, false);
}

static void checked(void *ctx, const struct runtime_result *r, const struct runtime_streams *s)
{
    struct nfs_mount *m = ctx;
    const struct dial_options dial = {.loop = m->node->loop,
                                      .net = m->node->o.net,
                                      .names = m->node->o.names,
                                      .host = m->server,
                                      .port = m->options.probe_port,
                                      .timeout_ms = CONNECT_MS,
                                      .connected = connected,
                                      .failed = not_connected,
                                      .ctx = m};
    int rc;
    (void)s;
    if (r->rc < 0)
        fail(m, r->rc, r->message);
    else if (cstr_eq(r->message, VOLUME_DIR_MOUNTED))
        call(m, (struct volume_dir_call){.action = VOLUME_DIR_CREATE}, located);
    else if ((rc = dial_start(&dial, &m->dial)) < 0)
        fail(m, rc, err_text(rc));
}

static int set_source(struct nfs_mount *m, const struct json *source, struct err *err)
{
    struct str server = json_path_str(source, "server"), export = json_path_str(source, "path");
    if (str_starts(server, STR("[")) && str_ends(server, STR("]")))
        server = str_make(server.p + 1, server.n - 2);
    if (!server.n || server.n > SERVER_MAX_BYTES || memchr(server.p, 0, server.n))
        return err_set(err, E_INVALID,
                       "nfs.server must be an IP address or a name of up to %d bytes",
                       SERVER_MAX_BYTES);
    const ssize_t colon = str_find_byte(server, ':');
    if (colon >= 0 && !memchr(server.p + colon + 1, ':', server.n - (size_t)colon - 1))
        return err_set(err, E_INVALID,
                       "nfs.server must be only a name or an IP address; a port goes into the "
                       "mount option port");
    if (export.n > EXPORT_MAX_BYTES || memchr(export.p, 0, export.n))
        return err_set(err, E_INVALID, "nfs.path must be a path of up to %d bytes",
                       EXPORT_MAX_BYTES);
    STR_MUST_COPY(m->server, sizeof m->server, server);
    STR_MUST_FORMAT(m->source, sizeof m->source,
                    strchr(m->server, ':') ? "[%s]:" STR_FMT : "%s:" STR_FMT, m->server,
                    STR_ARG(export));
    m->read_only = json_path_bool(source, "readOnly", false);
    return 0;
}

int nfs_mount_start(struct node *n, const struct nfs_mount_request *request,
                    struct nfs_mount **ret_mount, struct err *err)
{
    struct nfs_mount *m = mem_zalloc(sizeof *m);
    if (!m)
        return err_set(err, E_NOMEM, "out of memory");
    m->node = n;
    m->request = *request;
    int rc = set_source(m, request->source, err);
    if (rc < 0 || (rc = nfs_options_parse(request->mount_options, &m->options, err)) < 0) {
        mem_free(m);
        return rc;
    }
    m->version = m->options.first;
    *ret_mount = m;
    call(m, (struct volume_dir_call){.action = VOLUME_DIR_IS_MOUNTED}, checked);
    return 0;
}
