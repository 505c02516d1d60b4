/* A node's first process. Its root is a directory of the cluster, so that neither it nor a hostPath
 * volume writes to the host. Of the host it sees programs, read-only, and harmless devices. */
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "drivers/dev/dev_int.h"
#include "kernel-glue/abi/mount.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/process.h"
#include "kernel-glue/abi/subprocess.h"
#include "lib/base/str_buffer.h"

#define COUNT(array)  (sizeof(array) / sizeof(array)[0])
#define NO_PRIVILEGES (MOUNT_NO_SUID | MOUNT_NO_DEV | MOUNT_NO_EXEC)

enum { ENVIRONMENT_MAX = 16 };

static const struct file_system {
    const char *path, *type, *options[3];
    unsigned attributes;
} file_systems[] = {
    {"/proc", "proc", {NULL}, NO_PRIVILEGES},
    {"/sys", "sysfs", {NULL}, NO_PRIVILEGES | MOUNT_READ_ONLY},
    {"/sys/fs/cgroup", "cgroup2", {NULL}, NO_PRIVILEGES},
    {"/run", "tmpfs", {"mode=755"}, MOUNT_NO_SUID | MOUNT_NO_DEV},
    {"/dev", "tmpfs", {"mode=755"}, MOUNT_NO_SUID},
    {"/dev/pts", "devpts", {"mode=620", "ptmxmode=666"}, MOUNT_NO_SUID | MOUNT_NO_EXEC},
    {"/dev/shm", "tmpfs", {"mode=1777"}, MOUNT_NO_SUID | MOUNT_NO_DEV},
    {"/dev/mqueue", "mqueue", {NULL}, NO_PRIVILEGES},
};

/* Those that the host lacks are left out. */
static const char *const read_only[] = {"/usr", "/bin", "/sbin", "/lib", "/lib64"};
static const char *const devices[] = {"/dev/null",    "/dev/zero", "/dev/full", "/dev/random",
                                      "/dev/urandom", "/dev/tty",  "/dev/fuse", "/dev/net/tun"};

static const struct {
    const char *dir, *name, *target;
} links[] = {
    {"/dev", "ptmx", "pts/ptmx"}, {"/dev", "fd", "/proc/self/fd"}, {"/var", "run", "/run"}};

static int attach(int root, const char *path, int mount_fd)
{
    CLEANUP_FD int target = -1;
    struct stat st;
    const int rc = fstat(mount_fd, &st) == 0 && S_ISDIR(st.st_mode)
                       ? path_make_dirs(root, path, 0755, 0, 0, &target)
                       : path_make_file(root, path, 0644, &target);
    return rc < 0 ? rc : mount_attach(mount_fd, target);
}

static int show(int root, const char *source, const char *path, unsigned attributes,
                struct err *err)
{
    CLEANUP_FD int fd = open(source, O_PATH | O_CLOEXEC), copy = -1;
    if (fd < 0 || mount_clone(fd, true, &copy) < 0 ||
        (attributes && mount_set(copy, attributes, 0, MOUNT_KEEP, true) < 0) ||
        attach(root, path, copy) < 0)
        return err_set_errno(err, "cannot mount %s at %s", source, path);
    return 0;
}

static int mount_all(int root, const struct dev_plan *plan, struct err *err)
{
    int rc = 0;
    for (const struct file_system *f = file_systems;
         rc == 0 && f < file_systems + COUNT(file_systems); f++) {
        CLEANUP_FD int fd = -1;
        rc = mount_new(f->type, f->type, f->options, f->attributes, &fd, err);
        if (rc == 0 && attach(root, f->path, fd) < 0)
            rc = err_set_errno(err, "cannot mount %s", f->path);
    }
    for (size_t i = 0; rc == 0 && i < COUNT(read_only); i++)
        if (access(read_only[i], F_OK) == 0)
            rc = show(root, read_only[i], read_only[i], MOUNT_READ_ONLY, err);
    for (size_t i = 0; rc == 0 && i < COUNT(devices); i++)
        if (access(devices[i], F_OK) == 0)
            rc = show(root, devices[i], devices[i], 0, err);
    for (size_t i = 0; rc == 0 && i < COUNT(links); i++) {
        CLEANUP_FD int dir = -1;
        if (path_make_dirs(root, links[i].dir, 0755, 0, 0, &dir) < 0 ||
            (symlinkat(links[i].target, dir, links[i].name) < 0 && errno != EEXIST))
            rc = err_set_errno(err, "cannot create %s/%s", links[i].dir, links[i].name);
    }
    for (size_t i = 0; i < DEV_MOUNTS_MAX && rc == 0; i++)
        if (plan->mounts[i].source[0])
            rc = show(root, plan->mounts[i].source, plan->mounts[i].target, 0, err);
    return rc;
}

static int enter_root(const struct dev_plan *plan, unsigned index, const char *name,
                      struct err *err)
{
    CLEANUP_FD int cluster = open(plan->dir, O_PATH | O_CLOEXEC), dir = -1, root = -1;
    if (mount_set_root_propagation(MOUNT_SLAVE) < 0 ||
        path_make_dirs(cluster, name, 0755, 0, 0, &dir) < 0 || mount_clone(dir, false, &root) < 0 ||
        mount_attach(root, dir) < 0)
        return err_set_errno(err, "cannot mount %s/%s", plan->dir, name);
    int rc = dev_files_write(root, plan, index, err);
    if (rc < 0 || (rc = mount_all(root, plan, err)) < 0)
        return rc;
    /* Shared, as storage drivers need it. The mounts remain slaves of the host's. */
    if (mount_pivot(root) < 0 || mount_set_root_propagation(MOUNT_SHARED) < 0)
        return err_set_errno(err, "cannot change the root directory");
    return 0;
}

/* Pods with hostPID can read it, so it has none of the user's secrets but the proxy's. */
static void choose_environment(const char *ret_env[ENVIRONMENT_MAX + 1])
{
    size_t count = 0;
    for (char **e = environ; *e && count < ENVIRONMENT_MAX; e++) {
        const struct str name = str_make(*e, strcspn(*e, "="));
        if (str_eq_nocase(name, STR("http_proxy")) || str_eq_nocase(name, STR("https_proxy")) ||
            str_eq_nocase(name, STR("no_proxy")))
            ret_env[count++] = *e;
    }
    ret_env[count] = NULL;
}

int dev_node_exec(const struct dev_plan *plan, unsigned index, int network_fd, struct err *err)
{
    char name[16], listen[32];
    STR_MUST_FORMAT(name, sizeof name, "node%u", index + 1);
    STR_MUST_FORMAT(listen, sizeof listen, "--listen=0.0.0.0:%d", DEV_API_PORT);
    const char *const argv[] = {"keelson",
                                "run",
                                "--data",
                                DEV_DATA_DIR,
                                "--config",
                                DEV_CONFIG_FILE,
                                index ? NULL : listen,
                                NULL};
    if (process_enter(network_fd, PROCESS_NEW_NET) < 0 ||
        process_unshare(PROCESS_NEW_CGROUP | PROCESS_NEW_UTS | PROCESS_NEW_IPC) < 0 ||
        sethostname(name, strlen(name)) < 0)
        return err_set_errno(err, "cannot enter the node's namespaces");
    const int rc = enter_root(plan, index, name, err);
    if (rc < 0)
        return rc;
    const char *env[ENVIRONMENT_MAX + 1];
    choose_environment(env);
    subprocess_exec(&(struct subprocess){
        .path = "/proc/self/exe", .argv = argv, .env = env, .streams = {SUBPROCESS_NULL, 2, 2}});
    return err_set_errno(err, "cannot run keelson");
}
