/* See machine.h. */
#include "kernel-glue/boot/machine.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/random.h>
#include <linux/watchdog.h>
#include <net/if.h>
#include <net/if_arp.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "lib/base/log.h"
#include "lib/base/str.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

enum { WATCHDOGS_MAX = 8 };

/* The software watchdog is the one without a parent device. */
static int open_watchdog_of_kind(enum watchdog_kind kind)
{
    char path[64];
    int fd = -1;
    for (int n = 0; n < WATCHDOGS_MAX && fd < 0; n++) {
        snprintf(path, sizeof path, "/sys/class/watchdog/watchdog%d/device", n);
        if (file_exists(FILE_HERE, path) != (kind == WATCHDOG_HARDWARE))
            continue;
        snprintf(path, sizeof path, "/dev/watchdog%d", n);
        fd = open(path, O_WRONLY | O_CLOEXEC);
    }
    return fd;
}

int machine_watchdog_open(enum watchdog_kind kind, int timeout_s)
{
    int fd = kind == WATCHDOG_FIRST ? open("/dev/watchdog", O_WRONLY | O_CLOEXEC) : open_watchdog_of_kind(kind);
    if (fd >= 0)
        ioctl(fd, WDIOC_SETTIMEOUT, &timeout_s);
    return fd;
}

int machine_tpm_open(const char *path)
{
    struct sockaddr_un at = {.sun_family = AF_UNIX};
    int fd = open(path, O_RDWR | O_NONBLOCK | O_CLOEXEC);
    if (fd >= 0 || errno != ENXIO || !str_copy(at.sun_path, sizeof at.sun_path, str_of(path)))
        return fd;
    fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0 || connect(fd, (struct sockaddr *)&at, sizeof at) == 0)
        return fd;
    int why = errno;
    close(fd);
    errno = why;
    return -1;
}

void machine_watchdog_feed(int fd)
{
    if (fd >= 0 && write(fd, "k", 1) != 1)
        log_debug("watchdog: %s", strerror(errno));
}

void machine_watchdog_extend(int fd, int max_s)
{
    int timeout_s = max_s;
    while (fd >= 0 && timeout_s > 0 && ioctl(fd, WDIOC_SETTIMEOUT, &(int){timeout_s}) < 0 && errno == EINVAL)
        timeout_s--;
    machine_watchdog_feed(fd);
}

void machine_watchdog_disarm(int fd)
{
    if (fd < 0)
        return;
    if (write(fd, "V", 1) != 1) /* the magic letter of a close on purpose */
        log_debug("watchdog: %s", strerror(errno));
    close(fd);
}

int machine_entropy_add(const void *p, unsigned n, struct err *err)
{
    struct {
        int bits, bytes;
        unsigned char data[512];
    } add = {.bits = (int)n * 8, .bytes = (int)n};
    if (n > sizeof add.data)
        return err_set(err, E_LIMIT, "a seed of %u bytes", n);
    memcpy(add.data, p, n);
    int fd = open("/dev/urandom", O_WRONLY | O_CLOEXEC);
    int rc = fd < 0 || ioctl(fd, RNDADDENTROPY, &add) < 0 ? err_set_errno(err, "seed of the random pool") : 0;
    if (fd >= 0)
        close(fd);
    explicit_bzero(&add, sizeof add);
    return rc;
}

/* ---- network cards ---- */

static bool is_wired(int fd, const char *name)
{
    struct ifreq r = {0};
    char path[80];
    STR_MUST_FORMAT(r.ifr_name, sizeof r.ifr_name, "%s", name);
    STR_MUST_FORMAT(path, sizeof path, "/sys/class/net/%s/device", name);
    if (!file_exists(FILE_HERE, path))
        return false; /* bridges, pods' links, tunnels */
    STR_MUST_FORMAT(path, sizeof path, "/sys/class/net/%s/wireless", name);
    return !file_exists(FILE_HERE, path) && ioctl(fd, SIOCGIFHWADDR, &r) == 0 &&
           r.ifr_hwaddr.sa_family == ARPHRD_ETHER;
}

void machine_cards_up(void)
{
    struct if_nameindex *list = if_nameindex();
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    for (struct if_nameindex *i = list; i && i->if_name; i++) {
        struct ifreq r = {0};
        if (!is_wired(fd, i->if_name))
            continue;
        STR_MUST_FORMAT(r.ifr_name, sizeof r.ifr_name, "%s", i->if_name);
        if (ioctl(fd, SIOCGIFFLAGS, &r) < 0 || (r.ifr_flags & IFF_UP))
            continue;
        r.ifr_flags |= IFF_UP;
        if (ioctl(fd, SIOCSIFFLAGS, &r) < 0)
            log_warn("%s cannot be brought up: %s", i->if_name, strerror(errno));
    }
    if (list)
        if_freenameindex(list);
    if (fd >= 0)
        close(fd);
}
