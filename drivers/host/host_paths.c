/* See host_paths.h. Pods write below STATE/host, so paths in there are resolved by path.h. */
#include "drivers/host/host_paths.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/stat.h>
#include <unistd.h>

#include "kernel-glue/abi/mount.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/str_buffer.h"

/* image/rootfs/root-files creates these mount points. */
static const char *const directories[] = {
    "/etc",  "/var",  "/mnt",   "/opt",       "/srv",
    "/data", "/home", "/media", "/usr/local", "/usr/libexec",
};

static bool same_file(int a_fd, int b_fd)
{
    struct stat a, b;
    return fstat(a_fd, &a) == 0 && fstat(b_fd, &b) == 0 && a.st_dev == b.st_dev &&
           a.st_ino == b.st_ino;
}

/* The new mount leaves its source's peer group, or everything mounted below it would appear below
 * STATE/host as well. Attaching it to a shared mount makes it shared again, in a new group. */
static int bind_mount(int source_fd, int target_fd, unsigned set, unsigned clear)
{
    CLEANUP_FD int mount_fd = -1;
    int rc = mount_clone(source_fd, false, &mount_fd);
    if (rc == 0)
        rc = mount_set(mount_fd, set, clear, MOUNT_PRIVATE, false);
    return rc < 0 ? rc : mount_attach(mount_fd, target_fd);
}

struct etc {
    int image_fd; /* the image's /etc, which the mount covers */
    int disk_fd;  /* the mounted one */
    int run_fd;
};

static int mount_etc_file(const struct etc *etc, const char *path)
{
    CLEANUP_FD int source_fd = -1, target_fd = -1;
    int rc = path_open_in(etc->run_fd, path, O_PATH, 0, &source_fd);
    if (rc == -E_NOT_FOUND)
        rc = path_open_in(etc->image_fd, path, O_PATH, 0, &source_fd);
    if (rc == 0)
        rc = path_make_file(etc->disk_fd, path, 0644, &target_fd);
    return rc < 0 ? rc : bind_mount(source_fd, target_fd, MOUNT_READ_ONLY, 0);
}

/* NOLINTNEXTLINE(misc-no-recursion): as deep as the image's own /etc */
static int mount_etc_files(const struct etc *etc, const char *dir_path, struct err *err)
{
    int fd, rc = path_open_in(etc->image_fd, dir_path, O_RDONLY | O_DIRECTORY, 0, &fd);
    DIR *dir = rc == 0 ? fdopendir(fd) : NULL;
    if (!dir) {
        if (rc == 0)
            close(fd);
        return err_set_errno(err, "/etc%s", dir_path);
    }
    for (const struct dirent *e; (e = readdir(dir));) {
        char path[PATH_MAX];
        int one = 0;
        if (e->d_name[0] == '.')
            continue;
        STR_MUST_FORMAT(path, sizeof path, "%s%s%s", dir_path, e->d_name,
                        e->d_type == DT_DIR ? "/" : "");
        if (e->d_type == DT_DIR)
            one = mount_etc_files(etc, path, err);
        else if (mount_etc_file(etc, path) < 0)
            one = err_set_errno(err, "/etc%s", path);
        rc = one < 0 ? one : rc;
    }
    closedir(dir);
    return rc;
}

static int populate_etc(int image_fd, struct err *err)
{
    CLEANUP_FD int disk_fd = open("/etc", O_PATH | O_DIRECTORY | O_CLOEXEC);
    CLEANUP_FD int run_fd = open(HOST_RUN_DIR, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (disk_fd < 0 || run_fd < 0)
        return err_set_errno(err, "/etc");
    const struct etc etc = {.image_fd = image_fd, .disk_fd = disk_fd, .run_fd = run_fd};
    return mount_etc_files(&etc, "/", err);
}

static int link_var_run(int var_fd, struct err *err)
{
    if (symlinkat("../run", var_fd, "run") < 0 && errno != EEXIST)
        return err_set_errno(err, "/var/run");
    return 0;
}

static int mount_directory(int state_fd, const char *path, struct err *err)
{
    char source[32];
    CLEANUP_FD int source_fd = -1, target_fd = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
    STR_MUST_FORMAT(source, sizeof source, HOST_STATE_DIR "%s", path);
    if (target_fd < 0 || path_make_dirs(state_fd, source, 0755, 0, 0, &source_fd) < 0)
        return err_set_errno(err, "%s", path);
    if (same_file(source_fd, target_fd))
        return 0;
    bool is_var = cstr_eq(path, "/var");
    if (is_var && link_var_run(source_fd, err) < 0)
        return -(int)err->code;
    /* Storage drivers create device nodes below /var/lib. */
    if (bind_mount(source_fd, target_fd, 0, is_var ? MOUNT_NO_DEV : 0) < 0)
        return err_set_errno(err, "%s", path);
    if (!cstr_eq(path, "/etc"))
        return 0;
    int rc = populate_etc(target_fd, err);
    if (rc < 0) /* the image's /etc is better than one without CA certificates */
        (void)!mount_detach("/etc");
    return rc;
}

int host_paths_mount(const char *state_dir, struct err *err)
{
    CLEANUP_FD int state_fd = open(state_dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
    int first = 0;
    if (state_fd < 0)
        return err_set_errno(err, "%s", state_dir);
    for (size_t i = 0; i < sizeof directories / sizeof directories[0]; i++) {
        struct err later = {0};
        int rc = mount_directory(state_fd, directories[i], first ? &later : err);
        first = first ? first : rc;
    }
    return first;
}

int host_paths_set_resolv_conf(struct str text, struct err *err)
{
    mkdir(HOST_RUN_DIR, 0755);
    CLEANUP_FD int fd = open(HOST_RUN_DIR "/resolv.conf", O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
    if (fd < 0 || write(fd, text.p, text.n) != (ssize_t)text.n || ftruncate(fd, (off_t)text.n) < 0)
        return err_set_errno(err, "cannot write /etc/resolv.conf");
    return 0;
}
