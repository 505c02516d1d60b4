/* Proxies sd_notify(3) from a container. As in runc, only READY=1 is forwarded, with our own
 * MAINPID, because other messages could name host processes. */
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "drivers/standalone/standalone_int.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

#define SOCKET "notify/notify.sock"

enum { MESSAGE_BYTES = 4096, BARRIER_MS = 30000 };

int standalone_notify_dir(struct standalone *c, int *ret_fd, struct err *err)
{
    if (mkdirat(c->dir, "notify", 0755) < 0 || fchmodat(c->dir, "notify", 0755, 0) < 0)
        return err_set_errno(err, "directory for NOTIFY_SOCKET in %s", c->root);
    return file_open_dir(c->dir, "notify", ret_fd, err);
}

int standalone_notify_listen(struct standalone *c, struct err *err)
{
    struct sockaddr_un at = {.sun_family = AF_UNIX};
    char dir[PATH_FD_TEXT];
    if (!c->supervisor || !file_exists(c->dir, "notify"))
        return 0;
    STR_MUST_FORMAT(at.sun_path, sizeof at.sun_path, "%s/" SOCKET, path_of_fd(c->dir, dir));
    mode_t mask = umask(0); /* for whoever the container's user is */
    c->notify = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    int rc = c->notify < 0 ? -1 : bind(c->notify, (struct sockaddr *)&at, sizeof at);
    umask(mask);
    return rc < 0 ? err_set_errno(err, "socket for NOTIFY_SOCKET in %s", c->root) : 0;
}

/* systemd finds a message's unit by its sender, who must live until it is read. */
static void await_reading(int fd)
{
    _Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(int))] = {0};
    char text[] = "BARRIER=1";
    struct msghdr m = {.msg_iov = &(struct iovec){text, strlen(text)},
                       .msg_iovlen = 1,
                       .msg_control = control,
                       .msg_controllen = sizeof control};
    struct cmsghdr *rights = CMSG_FIRSTHDR(&m);
    int ends[2];
    if (pipe2(ends, O_CLOEXEC) < 0)
        return;
    *rights = (struct cmsghdr){
        .cmsg_len = CMSG_LEN(sizeof(int)), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS};
    memcpy(CMSG_DATA(rights), &ends[1], sizeof(int));
    sendmsg(fd, &m, MSG_NOSIGNAL);
    close(ends[1]);
    poll(&(struct pollfd){ends[0], POLLIN, 0}, 1, BARRIER_MS);
    close(ends[0]);
}

static void notify_ready(const struct standalone *c, pid_t main_pid)
{
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    struct err err;
    char text[64];
    size_t n = (size_t)snprintf(text, sizeof text, "MAINPID=%d\nREADY=1\n", main_pid);
    size_t size = offsetof(struct sockaddr_un, sun_path) + strlen(c->supervisor);
    if (!str_copy(to.sun_path, sizeof to.sun_path, str_of(c->supervisor)))
        size = 0; /* which connect refuses */
    if (to.sun_path[0] == '@')
        to.sun_path[0] = 0;
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0 || connect(fd, (struct sockaddr *)&to, (socklen_t)size) < 0 ||
        send(fd, text, n, MSG_NOSIGNAL) < 0) {
        err_set_errno(&err, "NOTIFY_SOCKET %s", c->supervisor);
        c->warn(c->warn_ctx, err.text);
    } else if (main_pid != getpid()) {
        await_reading(fd);
    }
    if (fd >= 0)
        close(fd);
}

bool standalone_notify_pass(struct standalone *c, pid_t main_pid)
{
    char text[MESSAGE_BYTES];
    ssize_t n = recv(c->notify, text, sizeof text, 0);
    for (struct str rest = str_make(text, n > 0 ? (size_t)n : 0), line;
         str_split(&rest, '\n', &line);)
        if (str_is(line, "READY=1")) {
            notify_ready(c, main_pid);
            return true;
        }
    return false;
}

void standalone_await_ready(struct standalone *c)
{
    struct pollfd fds[] = {{c->notify, POLLIN, 0}, {c->pidfd, POLLIN, 0}};
    while (c->notify >= 0 && poll(fds, 2, -1) > 0 && fds[0].revents)
        if (standalone_notify_pass(c, c->pid))
            return;
}
