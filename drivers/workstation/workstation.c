/* See lib/port/workstation.h. */
#include "lib/port/workstation.h"
#include "kernel-glue/abi/subprocess.h"

#include <stdlib.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "drivers/loop/epoll.h"
#include "drivers/net/socket/socket.h"

enum { DEFAULT_COLUMNS = 80 };

int workstation_poll_open(struct poll *ret_poll)
{
    return poll_epoll_open(ret_poll);
}

struct net workstation_net(void)
{
    return net_socket();
}

unsigned workstation_terminal_columns(int fd)
{
    struct winsize size;
    if (!isatty(fd))
        return 0;
    return ioctl(fd, TIOCGWINSZ, &size) == 0 && size.ws_col ? size.ws_col : DEFAULT_COLUMNS;
}

static bool extend_environment(const void *additions)
{
    for (char *const *e = additions; e && *e; e++)
        if (putenv(*e) != 0)
            return false;
    return true;
}

int workstation_run(const struct workstation_program *p, struct buf *out, struct err *err)
{
    const struct subprocess s = {
        .argv = p->argv,
        .streams = {p->interactive ? 0 : SUBPROCESS_NULL, SUBPROCESS_CAPTURE, 2},
        .inherit_fds = true,
        .stop_when_full = true,
        .prepare = extend_environment,
        .ctx = p->env};
    struct err why = {0};
    const int status = subprocess_run(&s, out, &why);
    return status ? err_set(err, why.code == E_IO ? E_INVALID : why.code, "%s", why.text) : 0;
}

int workstation_run_into(const char *const *argv, int fd, struct err *err)
{
    const struct subprocess s = {
        .argv = argv,
        .streams = {SUBPROCESS_NULL, fd < 0 ? SUBPROCESS_NULL : fd, fd < 0 ? SUBPROCESS_NULL : 2}};
    pid_t pid;
    const int status = subprocess_start(&s, &pid, err) ?: subprocess_wait(pid, argv[0], 0, err);
    return status > 0 ? -E_IO : status;
}
