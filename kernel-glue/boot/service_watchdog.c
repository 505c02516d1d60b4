/* See service_watchdog.h. */
#include "kernel-glue/boot/service_watchdog.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"

void service_watchdog_feed(void)
{
    static const char text[] = "WATCHDOG=1";
    const char *path = getenv("NOTIFY_SOCKET"), *pid = getenv("WATCHDOG_PID");
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    if (!path || !getenv("WATCHDOG_USEC") || (pid && strtol(pid, NULL, 10) != getpid()))
        return;
    const size_t size =
        offsetof(struct sockaddr_un, sun_path) +
        (str_copy(to.sun_path, sizeof to.sun_path, str_of(path)) ? strlen(path) : 0);
    if (to.sun_path[0] == '@')
        to.sun_path[0] = 0;
    const int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0 ||
        sendto(fd, text, strlen(text), MSG_NOSIGNAL, (struct sockaddr *)&to, (socklen_t)size) < 0)
        log_warn("cannot notify systemd's watchdog at %s: %s; remove WatchdogSec from the service",
                 path, strerror(errno));
    if (fd >= 0)
        close(fd);
}
