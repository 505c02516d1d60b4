/* See container.h. */
#include "machine/init/container.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "kernel-glue/abi/caps.h"
#include "kernel-glue/abi/mount.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/process.h"
#include "lib/base/buf.h"
#include "lib/base/log.h"
#include "lib/port/container_image.h"
#include "lib/port/file.h"
#include "machine/init/supervisor.h"

#define WORK_DIR        "/work"
#define WORK_KUBECONFIG "keelson.kubeconfig"
#define PREPARED_FILE   "/run/keelson-prepared" /* a new configuration executes the program again */

static int require_image(struct err *err)
{
    return file_exists(FILE_HERE, CONTAINER_IMAGE_FILE)
               ? 0
               : err_set(err, E_UNSUPPORTED,
                         "this command is only for Keelson's container image; use keelson run");
}

static int cover(const char *path, const char *type, const char *const *options, struct err *err)
{
    CLEANUP_FD int fd = -1, target = -1;
    int rc = file_open_dir(FILE_HERE, path, &target, err);
    if (rc < 0 || (rc = mount_new(type, type, options, MOUNT_NO_SUID | MOUNT_NO_DEV, &fd, err)) < 0)
        return err_wrap(err, rc, "cannot mount %s", path);
    return mount_attach(fd, target) < 0 ? err_set_errno(err, "cannot mount %s", path) : 0;
}

/* An engine may show the machine's cgroups, and pods must stay within the container's. */
static int enter_own_cgroup(struct err *err)
{
    if (process_unshare(PROCESS_NEW_CGROUP) < 0)
        return err_set_errno(err, "cannot create a cgroup namespace");
    const int rc = cover("/sys/fs/cgroup", "cgroup2", NULL, err);
    if (rc == 0 && access("/sys/fs/cgroup/cgroup.subtree_control", W_OK) < 0)
        return err_set(err, E_PERM,
                       "the container's cgroup is not writable: a rootless engine needs cgroup v2 "
                       "and a systemd user session; otherwise run the engine as root");
    return rc;
}

static int prepare_data_dir(struct err *err)
{
    CLEANUP_FD int fd = -1;
    const int rc = file_open_dir(FILE_HERE, CONTAINER_IMAGE_DATA_DIR, &fd, err);
    if (rc == 0 && mount_magic(fd) == MOUNT_MAGIC_OVERLAY)
        return err_set(
            err, E_UNSUPPORTED,
            CONTAINER_IMAGE_DATA_DIR
            " is on overlayfs, where no pod can start: add -v NAME:" CONTAINER_IMAGE_DATA_DIR);
    /* Podman sets these on volumes. If they have to stay, the host check reports them. */
    if (rc == 0)
        (void)!mount_set(fd, 0, MOUNT_NO_SUID | MOUNT_NO_DEV, MOUNT_KEEP, false);
    return rc;
}

int container_prepare(struct err *err)
{
    int rc = require_image(err);
    if (rc < 0 || file_exists(FILE_HERE, PREPARED_FILE))
        return rc;
    if (geteuid() != 0)
        return err_set(err, E_PERM, "a cluster needs the container's root: remove --user");
    if (!caps_has(caps_number(STR("SYS_ADMIN"))) || !caps_has(caps_number(STR("NET_ADMIN"))) ||
        access("/proc/sys/net/ipv4/ip_forward", W_OK) < 0)
        return err_set(err, E_PERM,
                       "a cluster creates containers of its own: run this one with --privileged");
    /* The engine keeps /run over a restart, but its files stand for mounts and processes. */
    if ((rc = prepare_data_dir(err)) < 0 || (rc = enter_own_cgroup(err)) < 0 ||
        (rc = cover("/run", "tmpfs", (const char *const[]){"mode=755", NULL}, err)) < 0)
        return rc;
    return mount_set_root_propagation(MOUNT_SHARED) < 0
               ? err_set_errno(err, "cannot make the mounts shared")
               : file_write_atomic(FILE_HERE, PREPARED_FILE, STR(""), 0644, err);
}

/* It gets the directory's owner, because the user of a rootful engine could not read root's. */
static int copy_to_work_dir(const char *kubeconfig, struct err *err)
{
    CLEANUP_FD int dir_fd = -1;
    char text[32 * 1024];
    size_t n;
    struct stat st;
    int rc = file_open_dir(FILE_HERE, WORK_DIR, &dir_fd, err);
    if (rc < 0 || !path_is_mount_root(dir_fd))
        return rc;
    if ((rc = file_read(FILE_HERE, kubeconfig, text, sizeof text, &n, err)) < 0 ||
        (rc = file_write_atomic(dir_fd, WORK_KUBECONFIG, str_make(text, n), 0600, err)) < 0)
        return rc;
    if (fstat(dir_fd, &st) < 0 || (st.st_uid && fchownat(dir_fd, WORK_KUBECONFIG, st.st_uid,
                                                         st.st_gid, AT_SYMLINK_NOFOLLOW) < 0))
        return err_set_errno(err, "set its owner");
    log_info(WORK_DIR "/" WORK_KUBECONFIG " is written");
    return 0;
}

int container_deliver_kubeconfig(const char *kubeconfig, struct err *err)
{
    const int rc = copy_to_work_dir(kubeconfig, err);
    return rc < 0 ? err_wrap(err, rc, "cannot write " WORK_DIR "/" WORK_KUBECONFIG)
                  : file_write_atomic(FILE_HERE, CONTAINER_IMAGE_STARTED_FILE, STR(""), 0644, err);
}

void container_record_failures(const struct supervisor *s)
{
    CLEANUP_BUF struct buf text = {0};
    struct err err = {0};
    bool has_just_failed = false;
    buf_init(&text, CONTAINER_IMAGE_FAILURES_BYTES);
    for (const struct supervised *r = s->roles; r < s->roles + ROLE__COUNT; r++) {
        has_just_failed |= r->state == ROLE_WAITING && !r->planned;
        if (r->last_error[0])
            buf_printf(&text, "the process %s failed: %s\n", role_get(r->id)->name, r->last_error);
    }
    if (has_just_failed &&
        file_write_atomic(FILE_HERE, CONTAINER_IMAGE_FAILURES_FILE, buf_str(&text), 0644, &err) < 0)
        log_warn("%s", err.text);
}

/* As an init does at a shutdown: when PID 1 exits, the kernel kills all that is left. The engine
 * limits the time, and another signal ends it. */
void container_terminate_pods(void)
{
    static const int watched[] = {SIGCHLD, SIGINT, SIGTERM, SIGPWR};
    sigset_t set;
    if (getpid() != 1)
        return;
    sigemptyset(&set);
    for (size_t i = 0; i < sizeof watched / sizeof watched[0]; i++)
        sigaddset(&set, watched[i]);
    sigprocmask(SIG_BLOCK, &set, NULL);
    kill(-1, SIGTERM);
    for (pid_t pid; (pid = waitpid(-1, NULL, WNOHANG)) >= 0;) {
        const int number = pid ? SIGCHLD : sigwaitinfo(&set, NULL);
        if (number > 0 && number != SIGCHLD)
            return;
    }
}
