/* See plugin_host.h. Pods write to these directories, so symlinks in them are never followed
 * outside. */
#include "drivers/plugin/plugin_host.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/inotify.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "drivers/host/published_dir.h"
#include "drivers/plugin/device_directories.h"
#include "drivers/volume/kubelet_dir.h"
#include "kernel-glue/abi/mount.h"
#include "kernel-glue/abi/mount_table.h"
#include "kernel-glue/abi/mountinfo.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/field.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

enum {
    LISTING_BYTES = 16 * 1024 * 1024,
    SPEC_BYTES = 2 * 1024 * 1024,
    PATH_BYTES = 2 * PLUGIN_HOST_PATH
};

static int open_below(const char *dir, const char *path, int flags, int *ret_fd, struct err *err)
{
    CLEANUP_FD int root = open(dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (root < 0 || path_open_in(root, path, flags, 0, ret_fd) < 0)
        return err_set_errno(err, "%s/%s", dir, path);
    return 0;
}

struct entry {
    int dir_fd;
    const char *dir, *name;
    struct stat st;
};

/* Returns how many there are. fn may be NULL. */
static size_t each_entry(int at_fd, const char *dir,
                         void (*fn)(const struct entry *e, struct buf *out), struct buf *out)
{
    struct entry e = {.dir_fd = openat(at_fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC), .dir = dir};
    DIR *list = e.dir_fd < 0 ? NULL : fdopendir(e.dir_fd);
    size_t count = 0;
    if (!list) {
        path_close(&e.dir_fd);
        return 0;
    }
    for (const struct dirent *d; (d = readdir(list));) {
        e.name = d->d_name;
        if (e.name[0] == '.' || fstatat(e.dir_fd, e.name, &e.st, AT_SYMLINK_NOFOLLOW) < 0)
            continue;
        count++;
        if (fn)
            fn(&e, out);
    }
    closedir(list);
    return count;
}

/* ---- where plugins look ---- */

/* A kubelet always has its socket in the first. */
static const char *const names[] = {"device-plugins", "pod-resources", "plugins_registry",
                                    "plugins", "pods"};

/* Only its driver can unmount a CSI or NFS volume properly. The others are bind mounts. */
static bool has_driver_mounts(void)
{
    CLEANUP_ARENA struct arena a = {0};
    struct mountinfo_entry *e;
    char top[PATH_MAX];
    if (!realpath(RUNTIME_KUBELET_DIR, top))
        return false;
    arena_init(&a, LISTING_BYTES);
    if (mountinfo_read(&a, &e, NULL) < 0)
        return true;
    for (; e; e = e->next) {
        const char *below = path_below(top, e->point);
        const char *staged = below ? path_below("plugins", below) : NULL;
        const char *pod = below ? path_below("pods", below) : NULL;
        const char *in_pod = pod ? strchr(pod, '/') : NULL;
        if ((staged && staged[0]) || (in_pod && kubelet_dir_is_plugins(in_pod + 1)))
            return true;
    }
    return false;
}

static int show(const char *own_path, const char *shown_path, bool replace)
{
    CLEANUP_FD int root = open("/", O_PATH | O_DIRECTORY | O_CLOEXEC), own = -1;
    const int rc = path_make_dirs(root, own_path, 0750, 0, 0, &own);
    if (rc < 0)
        return rc;
    if (replace)
        published_dir_detach_stale(own, shown_path);
    return published_dir_mount(own, shown_path, false);
}

/* Drivers mount volumes and create device nodes there. A user namespace locks nodev. */
static bool share(const char *parent, const char *name)
{
    char path[PATH_BYTES];
    STR_MUST_FORMAT(path, sizeof path, "%s/%s", parent, name);
    CLEANUP_FD int fd = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (!path_is_mount_root(fd))
        return file_real_path(fd, path, sizeof path) && mount_table_is_shared(path);
    return mount_set(fd, 0, MOUNT_NO_DEV, MOUNT_SHARED, false) == 0 ||
           mount_set(fd, 0, 0, MOUNT_SHARED, false) == 0;
}

static const char *volume_parent(const struct plugin_host *h, const char *name, bool shown)
{
    const char *parent = shown ? RUNTIME_KUBELET_DIR : h->dir;
    if (!share(parent, name))
        log_warn(
            "CSI drivers will not work until %s/%s is on a shared mount (mount --make-rshared)",
            parent, name);
    return parent;
}

void plugin_host_init(struct plugin_host *h, struct loop *loop, const char *data_dir,
                      const char *run_dir, const struct json *settings)
{
    char own[PATH_BYTES], shown[PATH_BYTES];
    const bool replace = !has_driver_mounts();
    int rc = 0;
    *h = (struct plugin_host){.loop = loop, .settings = settings};
    STR_MUST_FORMAT(h->dir, sizeof h->dir, "%s/kubelet", data_dir);
    STR_MUST_COPY(h->run_dir, sizeof h->run_dir, str_of(run_dir));
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        STR_MUST_FORMAT(own, sizeof own, "%s/%s", h->dir, names[i]);
        STR_MUST_FORMAT(shown, sizeof shown, RUNTIME_KUBELET_DIR "/%s", names[i]);
        if (rc < 0)
            mkdir(own, 0750);
        else if ((rc = show(own, shown, replace)) < 0)
            log_warn("%s: %s; configure plugins with %s as the kubelet directory", shown,
                     rc == -E_BUSY ? "another kubelet or data directory has files there"
                                   : err_text(rc),
                     h->dir);
        else
            h->mounted_count++;
        if (cstr_eq(names[i], "plugins"))
            h->plugins_parent = volume_parent(h, names[i], rc == 0);
        if (cstr_eq(names[i], "pods"))
            h->pods_parent = volume_parent(h, names[i], rc == 0);
    }
}

int plugin_host_check_path(const struct plugin_host *h, const char *path, struct err *err)
{
    char own[PATH_BYTES], shown[PATH_BYTES];
    struct stat x, y;
    for (size_t i = 0; i < h->mounted_count; i++) {
        STR_MUST_FORMAT(own, sizeof own, "%s/%s", h->dir, names[i]);
        STR_MUST_FORMAT(shown, sizeof shown, RUNTIME_KUBELET_DIR "/%s", names[i]);
        if (path_below(shown, path) && (stat(own, &x) < 0 || stat(shown, &y) < 0 ||
                                        x.st_dev != y.st_dev || x.st_ino != y.st_ino))
            return err_set(
                err, E_CONFLICT,
                "%s was unmounted or removed while the node ran; restart keelson to mount it again",
                shown);
    }
    return 0;
}

/* ---- sockets, named through descriptors: their paths may be too long for an address ---- */

static void remove_socket(const struct entry *e, struct buf *out)
{
    (void)out;
    if (S_ISSOCK(e->st.st_mode))
        unlinkat(e->dir_fd, e->name, 0);
}

static int listen_at(const char *dir, const char *below, const char *name, bool alone, int *ret_fd,
                     struct err *err)
{
    CLEANUP_FD int at = -1, fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    struct sockaddr_un a = {.sun_family = AF_UNIX};
    char text[PATH_FD_TEXT];
    int rc = open_below(dir, below, O_PATH | O_DIRECTORY, &at, err);
    if (rc < 0)
        return rc;
    if (alone)
        each_entry(at, dir, remove_socket, NULL);
    unlinkat(at, name, 0);
    if (!str_format(a.sun_path, sizeof a.sun_path, "%s/%s", path_of_fd(at, text), name))
        return err_set(err, E_LIMIT, "the socket's name is too long: %s", name);
    if (fd < 0 || fchmod(fd, 0600) < 0 || bind(fd, (struct sockaddr *)&a, sizeof a) < 0 ||
        listen(fd, SOMAXCONN) < 0)
        return err_set_errno(err, "cannot listen on %s/%s/%s", dir, below, name);
    *ret_fd = fd;
    fd = -1;
    return 0;
}

static int connect_to(const struct plugin_host *h, const char *path, int *ret_fd, struct err *err)
{
    CLEANUP_FD int at = -1, fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    struct sockaddr_un a = {.sun_family = AF_UNIX};
    struct str dir =
        str_starts(str_of(path), str_of(h->dir)) ? str_of(h->dir) : STR(RUNTIME_KUBELET_DIR);
    if (!str_starts(str_of(path), dir) || path[dir.n] != '/')
        return err_set(err, E_FORBIDDEN,
                       "%.200s: a plugin's socket must be under " RUNTIME_KUBELET_DIR, path);
    int rc = open_below(h->dir, path + dir.n + 1, O_PATH, &at, err);
    if (rc < 0)
        return rc;
    path_of_fd(at, a.sun_path);
    if (fd < 0 || connect(fd, (struct sockaddr *)&a, sizeof a) < 0)
        return err_set_errno(err, "cannot connect to %.200s", path);
    *ret_fd = fd;
    fd = -1;
    return 0;
}

static int watch_registry(const struct plugin_host *h, int *ret_fd, struct err *err)
{
    CLEANUP_FD int fd = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
    char path[PATH_BYTES];
    STR_MUST_FORMAT(path, sizeof path, "%s/plugins_registry", h->dir);
    if (fd < 0 || inotify_add_watch(fd, path, IN_CREATE | IN_DELETE | IN_MOVE) < 0)
        return err_set_errno(err, "cannot watch %s", path);
    *ret_fd = fd;
    fd = -1;
    return 0;
}

/* ---- listings ---- */

static void put_entry(const struct entry *e, struct str value, struct buf *out)
{
    char path[PATH_BYTES];
    if (!str_format(path, sizeof path, "%s/%s", e->dir, e->name))
        return;
    field_put_cstr(out, 1, path);
    field_put(out, 2, value);
}

static void put_socket(const struct entry *e, struct buf *out)
{
    char identity[80];
    snprintf(identity, sizeof identity, "%020lld.%09ld-%llu", (long long)e->st.st_mtim.tv_sec,
             e->st.st_mtim.tv_nsec, (unsigned long long)e->st.st_ino);
    if (S_ISSOCK(e->st.st_mode))
        put_entry(e, str_of(identity), out);
}

static void put_spec(const struct entry *e, struct buf *out)
{
    if (!str_ends(str_of(e->name), STR(".json")) && !str_ends(str_of(e->name), STR(".yaml")))
        return;
    CLEANUP_FREE char *text = mem_alloc(SPEC_BYTES);
    CLEANUP_FD int fd = -1;
    size_t n = 0;
    int rc = text ? path_open_in(e->dir_fd, e->name, O_RDONLY | O_NONBLOCK, 0, &fd) : -E_NOMEM;
    if (rc == 0)
        rc = file_read_fd(fd, text, SPEC_BYTES, &n, NULL);
    if (rc == 0)
        put_entry(e, str_make(text, n), out);
    else
        log_warn("the CDI specification %s/%s is skipped: %s", e->dir, e->name, err_text(rc));
}

static int hand_over(const struct buf *listing, int *ret_fd, struct err *err)
{
    if (listing->failed)
        return err_set(err, E_TOO_LARGE, "the files exceed %d bytes in total", LISTING_BYTES);
    return file_memory("listing", buf_str(listing), ret_fd, err);
}

static int list_registry(const struct plugin_host *h, int *ret_fd, struct err *err)
{
    struct buf out CLEANUP_BUF = {0};
    CLEANUP_FD int fd = -1;
    buf_init(&out, LISTING_BYTES);
    int rc = open_below(h->dir, "plugins_registry", O_PATH | O_DIRECTORY, &fd, err);
    if (rc < 0)
        return rc;
    each_entry(fd, RUNTIME_KUBELET_DIR "/plugins_registry", put_socket, &out);
    return hand_over(&out, ret_fd, err);
}

static int list_specs(const struct plugin_host *h, int *ret_fd, struct err *err)
{
    struct buf out CLEANUP_BUF = {0};
    buf_init(&out, LISTING_BYTES);
    for (const struct json *d = json_first(json_path(h->settings, "pods.cdi_spec_dirs")); d;
         d = d->next) {
        CLEANUP_FD int fd = open(json_cstr(d), O_PATH | O_DIRECTORY | O_CLOEXEC);
        if (fd >= 0)
            each_entry(fd, json_cstr(d), put_spec, &out);
    }
    return hand_over(&out, ret_fd, err);
}

static int open_file(const struct plugin_host *h, enum runtime_plugin_file what, const char *name,
                     struct str input, int *ret_fd, struct err *err)
{
    switch (what) {
    case RUNTIME_LISTEN_DEVICE_PLUGINS:
        return listen_at(h->dir, "device-plugins", "kubelet.sock", true, ret_fd, err);
    case RUNTIME_LISTEN_POD_RESOURCES:
        return listen_at(h->dir, "pod-resources", "kubelet.sock", false, ret_fd, err);
    case RUNTIME_LISTEN_CRI:
        return listen_at(h->run_dir, ".", "cri.sock", false, ret_fd, err);
    case RUNTIME_PLUGINS_WATCH:
        return watch_registry(h, ret_fd, err);
    case RUNTIME_PLUGINS_LIST:
        return list_registry(h, ret_fd, err);
    case RUNTIME_PLUGIN_CONNECT:
        return connect_to(h, name, ret_fd, err);
    case RUNTIME_CDI_SPECS:
        return list_specs(h, ret_fd, err);
    case RUNTIME_DEVICE_DIRECTORIES:
        return device_directories_list(input, ret_fd, err);
    default:
        return err_set(err, E_UNSUPPORTED, "unknown plugin file type %d", what);
    }
}

void plugin_host_open(const struct plugin_host *h, enum runtime_plugin_file what, const char *name,
                      struct str input, runtime_streams_fn *done, void *ctx)
{
    struct runtime_streams s = {0, -1, -1, -1};
    struct err err = {0};
    int rc = what == RUNTIME_PROVIDER_RUN ? provider_run(h, name, input, done, ctx, &err)
                                          : open_file(h, what, name, input, &s.out, &err);
    if (rc < 0 || s.out >= 0)
        done(ctx, &(struct runtime_result){rc, err.text}, &s);
}
