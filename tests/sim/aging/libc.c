/* What the simulation replaces in libc, also for the TLS libraries. */
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "aging.h"

time_t time(time_t *ret)
{
    const time_t now = world.current ? machine_realtime_ns(world.current) / SECOND : now_s();
    if (ret)
        *ret = now;
    return now;
}

ssize_t getrandom(void *p, size_t n, unsigned flags)
{
    (void)flags;
    prng_fill(&world.entropy, p, n);
    return (ssize_t)n;
}

/* Tells the scheduler that another process may have a message. musl pads what the kernel reads as
 * size_t, and imsg_send zeroes that padding. */
ssize_t sendmsg(int fd, const struct msghdr *message, int flags)
{
    world.sent = true;
    return syscall(SYS_sendmsg, fd, message, flags);
}

/* Gives a file the simulated time of its last change. No simulated power cut loses data. */
int fsync(int fd)
{
    const struct timespec now[2] = {{.tv_sec = time(NULL)}, {.tv_sec = time(NULL)}};
    return futimens(fd, now);
}
