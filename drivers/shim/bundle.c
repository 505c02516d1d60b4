/* See bundle.h. It turns the kubelet's specification (lib/port/runtime.h) into a standard one. */
#include "drivers/shim/bundle.h"

#include <fcntl.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include "drivers/launch/users.h"
#include "kernel-glue/abi/caps.h"
#include "kernel-glue/abi/mount.h"
#include "kernel-glue/abi/path.h"
#include "lib/codec/json.h"

#define CONFIG "config.json"
#define ROOT   "rootfs"

enum { FILE_BYTES = 4 * 1024 * 1024, RESTRICTED = MOUNT_NO_SUID | MOUNT_NO_DEV | MOUNT_NO_EXEC };

struct str bundle_read(struct arena *a, const char *name)
{
    CLEANUP_FD const int fd = open(name, O_RDONLY | O_CLOEXEC);
    const off_t size = fd < 0 ? 0 : lseek(fd, 0, SEEK_END);
    char *text = size > 0 && size <= FILE_BYTES ? arena_alloc(a, (size_t)size) : NULL;
    return text && pread(fd, text, (size_t)size, 0) == size ? str_make(text, (size_t)size)
                                                            : STR("");
}

static int write_document(struct arena *a, const char *name, const struct json *j, struct err *err)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, FILE_BYTES);
    json_write(&text, j);
    if (a->failed || text.failed)
        return err_set(err, E_TOO_LARGE, "the container's specification is too large");
    CLEANUP_FD const int fd = open(name, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0 || write(fd, buf_str(&text).p, buf_len(&text)) != (ssize_t)buf_len(&text))
        return err_set_errno(err, "write %s", name);
    return 0;
}

/* ---- mounts ---- */

static int attach(int mount_fd, const char *path, struct err *err)
{
    CLEANUP_FD const int target = open(path, O_PATH | O_CLOEXEC);
    return target < 0 || mount_attach(mount_fd, target) < 0 ? err_set_errno(err, "mount %s", path)
                                                            : 0;
}

static int mount_at(const char *type, const char *option, const char *path, struct err *err)
{
    CLEANUP_FD int fd = -1;
    const int rc = mount_new(type, type, (const char *[]){option, NULL}, RESTRICTED, &fd, err);
    return rc < 0 ? rc : attach(fd, path, err);
}

/* The runtime sees the pod's PIDs, and the container's cgroup as the root. */
static int make_view(const char *bundle, struct err *err)
{
    if (mount_set_root_propagation(MOUNT_SLAVE) < 0)
        return err_set_errno(err, "mount propagation");
    int rc = mount_at("proc", NULL, "/proc", err);
    if (rc == 0) /* a file system cannot be mounted on its own root */
        rc = mount_at("tmpfs", NULL, "/sys/fs/cgroup", err);
    if (rc == 0)
        rc = mount_at("cgroup2", NULL, "/sys/fs/cgroup", err);
    if (rc == 0)
        rc = mount_at("tmpfs", "mode=0700", bundle, err);
    return rc == 0 && chdir(bundle) < 0 ? err_set_errno(err, "enter %s", bundle) : rc;
}

static int place(int mount_fd, const char *name, bool is_dir, struct err *err)
{
    if ((is_dir ? mkdir(name, 0700) : mknod(name, S_IFREG | 0600, 0)) < 0)
        return err_set_errno(err, "create %s", name);
    return attach(mount_fd, name, err);
}

/* What the image declares as a volume keeps its contents, and is writable in a read-only root. */
static int place_image_volume(const struct launch *l, const struct plan_mount *m, const char *name,
                              struct err *err)
{
    CLEANUP_FD int dir = -1, copy = -1;
    if (path_make_dirs(l->root_fd, m->destination, 0755, 0, 0, &dir) < 0 ||
        mount_clone(dir, false, &copy) < 0)
        return err_set_errno(err, "volume %s of the image", m->destination);
    return place(copy, name, true, err);
}

/* The plan has the mounts of the specification, in the same order. */
static int place_mounts(const struct launch *l, const char *bundle, struct json *config,
                        struct err *err)
{
    struct json *entry = json_first(json_get(config, "mounts"));
    int rc = 0;
    for (size_t i = 0; rc == 0 && entry && i < l->plan->mount_count; i++, entry = entry->next) {
        const struct plan_mount *m = &l->plan->mounts[i];
        if (cstr_eq(m->type, "cgroup2"))
            json_set_cstr(l->a, entry, "type", "cgroup");
        if (m->fd < 0)
            continue;
        const char *source = arena_printf(l->a, "%s/mount-%zu", bundle, i);
        if (!source || (unsigned)m->fd >= l->mount_fd_count)
            return err_set(err, E_INTERNAL, "the source of %s is missing", m->destination);
        json_set_cstr(l->a, entry, "source", source);
        rc = m->of_image ? place_image_volume(l, m, source, err)
                         : place(l->mount_fds[m->fd], source, m->is_dir, err);
    }
    return rc;
}

static int install_pause(struct err *err)
{
    CLEANUP_FD const int from = open("/proc/self/exe", O_RDONLY | O_CLOEXEC);
    CLEANUP_FD const int to = open(ROOT BUNDLE_PAUSE_PROGRAM, O_WRONLY | O_CREAT | O_CLOEXEC, 0);
    ssize_t n;
    do
        n = sendfile(to, from, NULL, FILE_BYTES);
    while (n > 0);
    return n < 0 || fchmod(to, 0555) < 0 ? err_set_errno(err, "copy the sandbox's program") : 0;
}

/* ---- documents ---- */

static void default_variable(struct arena *a, struct json *process, const char *prefix,
                             const char *value)
{
    struct json *env = json_array_at(a, process, "env");
    for (const struct json *j = json_first(env); j; j = j->next)
        if (str_starts(json_str(j), str_of(prefix)))
            return;
    json_append(a, env, json_new_cstr(a, arena_printf(a, "%s%s", prefix, value)));
}

static int resolve_user(struct launch *l, struct json *process, struct err *err)
{
    const char *home = NULL;
    int rc = launch_find_user(l, l->root_fd, err);
    const struct users_identity who = l->user;
    if (rc < 0 || (rc = users_home(l->a, l->root_fd, who.uid, &home, err)) < 0)
        return rc;
    struct json *user = json_set(l->a, process, "user", json_new(l->a, JSON_OBJECT));
    json_set_i64(l->a, user, "uid", who.uid);
    json_set_i64(l->a, user, "gid", who.gid);
    for (size_t i = 0; i < who.group_count; i++)
        json_append(l->a, json_array_at(l->a, user, "additionalGids"),
                    json_new_i64(l->a, who.groups[i]));
    default_variable(l->a, process, "HOME=", home);
    return 0;
}

/* The shim, PID 1, holds them. A runtime may not take an omitted one for the caller's. */
static void join_pod(const struct monitor_pod *pod, const struct launch *l, struct json *config)
{
    static const char *const shared[][2] = {
        {"network", "/proc/1/ns/net"}, {"ipc", "/proc/1/ns/ipc"}, {"uts", "/proc/1/ns/uts"}};
    struct arena *a = l->a;
    struct json *list = json_array_at(a, json_object_at(a, config, "linux"), "namespaces");
    for (size_t i = 0; i < sizeof shared / sizeof shared[0]; i++) {
        struct json *one = json_append(a, list, json_new(a, JSON_OBJECT));
        json_set_cstr(a, one, "type", shared[i][0]);
        json_set_cstr(a, one, "path", shared[i][1]);
    }
    struct json *notes = json_set(a, config, "annotations", json_new(a, JSON_OBJECT));
    json_set_cstr(a, notes, "io.kubernetes.cri.container-type",
                  l->plan->flags & PLAN_SANDBOX ? "sandbox" : "container");
    json_set_cstr(a, notes, "io.kubernetes.cri.sandbox-id", pod->id);
}

static void adapt(const struct launch *l, const char *bundle, struct json *config)
{
    struct arena *a = l->a;
    struct json *process = json_get(config, "process");
    json_set_cstr(a, config, "ociVersion", "1.0.2"); /* some runtimes refuse later ones */
    json_set_path(a, config, "root.path", json_new_cstr(a, arena_printf(a, "%s/" ROOT, bundle)));
    json_set_path(a, config, "root.readonly",
                  json_new_bool(a, l->plan->flags & PLAN_ROOT_READ_ONLY));
    json_set_bool(a, process, "terminal", l->plan->flags & PLAN_TERMINAL);
    json_remove(process, "apparmorProfile");
    /* The runtime inherits the limits from the monitor. */
    json_remove(json_get(config, "linux"), "resources");
    json_remove(process, "rlimits");
    if (l->plan->oom_adjust < 0 && !caps_has(caps_number(STR("SYS_RESOURCE"))))
        json_remove(process, "oomScoreAdj");
}

int bundle_make(const struct monitor_pod *pod, struct launch *l, struct err *err)
{
    const char *bundle = pod->sandbox.root_path;
    struct json *config = NULL;
    int rc = json_parse(l->a, l->plan->config, NULL, &config, err);
    if (rc == 0)
        rc = make_view(bundle, err);
    if (rc == 0)
        rc = place(l->root_fd, ROOT, true, err);
    if (rc == 0)
        rc = l->plan->flags & PLAN_SANDBOX ? install_pause(err)
                                           : resolve_user(l, json_get(config, "process"), err);
    if (rc == 0)
        rc = place_mounts(l, bundle, config, err);
    if (rc < 0)
        return rc;
    adapt(l, bundle, config);
    join_pod(pod, l, config);
    return write_document(l->a, CONFIG, config, err);
}

int bundle_write_process(const struct launch *l, const char *name, struct err *err)
{
    struct arena *a = l->a;
    struct json *config = NULL;
    const int rc = json_parse(a, bundle_read(a, CONFIG), NULL, &config, err);
    if (rc < 0)
        return err_wrap(err, rc, "the container's " CONFIG);
    struct json *process = json_get(config, "process");
    struct json *args = json_set(a, process, "args", json_new(a, JSON_ARRAY));
    for (size_t i = 0; i < l->plan->arg_count; i++)
        json_append(a, args, json_new_cstr(a, l->plan->args[i]));
    json_set_bool(a, process, "terminal", l->plan->flags & PLAN_TERMINAL);
    if (l->plan->flags & PLAN_TERMINAL)
        default_variable(a, process, "TERM=", "xterm");
    return write_document(a, name, process, err);
}
