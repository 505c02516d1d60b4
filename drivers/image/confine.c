/* See confine.h. */
#include "lib/port/image_confine.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/str_buffer.h"
#include "kernel-glue/abi/mount.h"
#include "kernel-glue/abi/own_users.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/process.h"
#include "kernel-glue/boot/confine.h"

enum { ROLE_SOCKET_FD = 3 };

static void run_role(const char *role, int sock)
{
    char name[64];
    char *argv[] = {name, NULL};
    char *envp[] = {NULL};
    STR_MUST_FORMAT(name, sizeof name, "keelson: %s", role);
    process_die_with_parent();
    if (sock == ROLE_SOCKET_FD)
        fcntl(sock, F_SETFD, 0);
    else if (dup2(sock, ROLE_SOCKET_FD) < 0)
        _exit(127);
    if (process_close_from(ROLE_SOCKET_FD + 1, false) == 0)
        execve("/proc/self/exe", argv, envp);
    _exit(127);
}

int image_role_spawn(const char *role, int *ret_sock, pid_t *ret_pid, int *ret_pidfd, struct err *err)
{
    int pair[2], pidfd;
    pid_t pid;
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) < 0)
        return err_set_errno(err, "cannot start the %s process", role);
    int rc = process_clone(0, -1, &pid, &pidfd);
    if (rc == 0 && pid == 0)
        run_role(role, pair[1]);
    close(pair[1]);
    if (rc < 0) {
        close(pair[0]);
        return err_set(err, -rc, "cannot start the %s process: %s", role, err_text(rc));
    }
    fcntl(pair[0], F_SETFL, O_NONBLOCK);
    *ret_sock = pair[0];
    *ret_pid = pid;
    *ret_pidfd = pidfd;
    return 0;
}

static int enter(int dir_fd, struct err *err)
{
    if (fchdir(dir_fd) < 0 || chroot(".") < 0)
        return err_set_errno(err, "cannot confine the process to its directory");
    return 0;
}

int image_confine_network(int empty_dir_fd, const struct confine *rights, struct err *err)
{
    struct confine local = *rights;
    local.uid = own_users_translate(rights->uid); /* while /proc is in reach */
    int rc = geteuid() == 0 && empty_dir_fd >= 0 ? enter(empty_dir_fd, err) : 0;
    return rc < 0 ? rc : confine_apply(&local, -1, err);
}

/* A layer may hold device nodes, so the process can create them. It must not open them. */
static int replace_with_nodev_mount(int dir_fd, struct err *err)
{
    int mount_fd, fd = -1;
    if (mount_clone(dir_fd, false, &mount_fd) < 0)
        return err_set_errno(err, "cannot bind-mount the directory");
    int rc = mount_set(mount_fd, MOUNT_NO_DEV | MOUNT_NO_EXEC, 0, MOUNT_PRIVATE, false);
    if (rc == 0)
        rc = path_open_in(mount_fd, ".", O_RDONLY | O_DIRECTORY, 0, &fd);
    if (rc < 0 || dup3(fd, dir_fd, O_CLOEXEC) < 0)
        rc = err_set_errno(err, "cannot mount the directory with nodev");
    if (fd >= 0)
        close(fd);
    return rc; /* mount_fd stays open: closing it would unmount */
}

int image_confine_files(int root_fd, const struct confine *rights, struct err *err)
{
    umask(0);
    if (geteuid() == 0) {
        int rc = replace_with_nodev_mount(root_fd, err);
        if (rc < 0 || (rc = enter(root_fd, err)) < 0)
            return rc;
        if ((rc = process_unshare(PROCESS_NEW_NET)) < 0)
            return err_set(err, -rc, "cannot leave the host's network: %s", err_text(rc));
    }
    return confine_apply(rights, root_fd, err);
}

int image_role_kill(int pidfd)
{
    return process_signal(pidfd, SIGKILL);
}

bool image_role_reap(int pidfd, int *ret_status, int *ret_signal)
{
    return process_reap(pidfd, ret_status, ret_signal) != PROCESS_RUNNING;
}

int image_file_open(int dir_fd, const char *path, int *ret_fd)
{
    struct stat st;
    int fd;
    int rc = path_open_in(dir_fd, path, O_RDONLY | O_NONBLOCK, 0, &fd);
    if (rc < 0)
        return rc;
    if (fstat(fd, &st) < 0 || !S_ISREG(st.st_mode)) {
        close(fd);
        return -E_NOT_FOUND;
    }
    *ret_fd = fd;
    return 0;
}
