/* See report.h. */
#include "drivers/launch/report.h"

#include <errno.h>
#include <sys/socket.h>
#include <unistd.h>

#include "kernel-glue/abi/subprocess.h"

enum { FAILED_HEAD = 3 };

union control {
    struct cmsghdr head;
    char space[CMSG_SPACE(sizeof(int))];
};

int launch_report_send_bytes(int sock, struct str bytes, int fd)
{
    union control control = {.space = {0}};
    struct iovec iov = {(void *)(uintptr_t)bytes.p, bytes.n};
    struct msghdr h = {.msg_iov = &iov,
                       .msg_iovlen = 1,
                       .msg_control = &control,
                       .msg_controllen = sizeof control};
    if (fd < 0) /* a seccomp profile is likelier to allow this */
        return write(sock, bytes.p, bytes.n) < 0 ? -1 : 0;
    control.head.cmsg_level = SOL_SOCKET;
    control.head.cmsg_type = SCM_RIGHTS;
    control.head.cmsg_len = CMSG_LEN(sizeof fd);
    memcpy(CMSG_DATA(&control.head), &fd, sizeof fd);
    return sendmsg(sock, &h, MSG_NOSIGNAL) < 0 ? -1 : 0;
}

int launch_report_send(int sock, enum report_kind kind, int fd)
{
    char byte = (char)kind;
    return launch_report_send_bytes(sock, str_make(&byte, 1), fd);
}

void launch_report_fail(int to, int exit_code, const struct err *err)
{
    char text[FAILED_HEAD + sizeof err->text] = {REPORT_FAILED, (char)err->code, (char)exit_code};
    size_t n = strlen(err->text);
    memcpy(text + FAILED_HEAD, err->text, n);
    ssize_t sent = write(to, text, FAILED_HEAD + n);
    (void)sent; /* there is nobody else to tell */
    _exit(exit_code);
}

void launch_report_receive(int from, struct launch_report *ret_report)
{
    unsigned char text[FAILED_HEAD + sizeof ret_report->err.text];
    union control control = {.space = {0}};
    struct iovec iov = {text, sizeof text};
    struct msghdr h = {.msg_iov = &iov,
                       .msg_iovlen = 1,
                       .msg_control = &control,
                       .msg_controllen = CMSG_LEN(sizeof(int))};
    ssize_t n;
    do {
        n = recvmsg(from, &h, MSG_CMSG_CLOEXEC);
        if (n < 0 && errno == ENOTSOCK)
            n = read(from, text, sizeof text);
    } while (n < 0 && errno == EINTR);
    *ret_report = (struct launch_report){.kind = n > 0 ? text[0] : REPORT_CLOSED, .fd = -1};
    if (n > 0 && control.head.cmsg_type == SCM_RIGHTS)
        memcpy(&ret_report->fd, CMSG_DATA(&control.head), sizeof(int));
    if (n >= FAILED_HEAD && text[0] == REPORT_FAILED) {
        ret_report->exit_code = text[2];
        err_set(&ret_report->err, text[1] ? text[1] : E_INTERNAL, "%.*s", (int)n - FAILED_HEAD,
                text + FAILED_HEAD);
    }
}

struct child_work {
    launch_work_fn *work;
    void *ctx;
    int report_fd;
};

static int work_and_report(const void *ctx)
{
    const struct child_work *w = ctx;
    struct err err = {0};
    int fd = -1;
    if (w->work(w->ctx, &fd, &err) < 0)
        launch_report_fail(w->report_fd, 1, &err);
    return launch_report_send(w->report_fd, REPORT_READY, fd) < 0;
}

int launch_apart(launch_work_fn *work, void *ctx, int *ret_fd, struct err *err)
{
    struct launch_report r = {.fd = -1};
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) < 0)
        return err_set_errno(err, "socket");
    pid_t pid;
    const int rc = subprocess_fork(work_and_report, &(struct child_work){work, ctx, ends[1]}, &pid);
    close(ends[1]);
    launch_report_receive(ends[0], &r);
    close(ends[0]);
    if (rc == 0)
        subprocess_reap(pid);
    if (r.kind != REPORT_READY)
        return r.err.code
                   ? err_set(err, r.err.code, "%s", r.err.text)
                   : err_set(err, E_IO, "the child process could not be created, or was killed");
    *ret_fd = r.fd;
    return 0;
}
