/* See uevent.h. */
#include "kernel-glue/boot/uevent.h"

#include <errno.h>
#include <limits.h>
#include <linux/netlink.h>
#include <sys/inotify.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/str.h"
#include "lib/base/str_buffer.h"

enum { EVENTS_PER_CALL = 64 };

int uevent_open(void)
{
    struct sockaddr_nl at = {.nl_family = AF_NETLINK, .nl_groups = 1};
    int fd = socket(AF_NETLINK, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, NETLINK_KOBJECT_UEVENT);
    if (fd >= 0 && bind(fd, (struct sockaddr *)&at, sizeof at) < 0) {
        close(fd);
        return -1;
    }
    return fd;
}

static bool is_inventory(struct str field)
{
    static const char *const subsystems[] = {"SUBSYSTEM=block", "SUBSYSTEM=cpu", "SUBSYSTEM=hwmon",
                                             "SUBSYSTEM=memory", "SUBSYSTEM=net"};
    for (size_t i = 0; i < sizeof subsystems / sizeof subsystems[0]; i++)
        if (str_is(field, subsystems[i]))
            return true;
    return false;
}

static bool has_links_or_group(struct str field)
{
    static const char *const subsystems[] = {
        "SUBSYSTEM=block", "SUBSYSTEM=tty",   "SUBSYSTEM=drm",         "SUBSYSTEM=kfd",
        "SUBSYSTEM=accel", "SUBSYSTEM=sound", "SUBSYSTEM=video4linux", "SUBSYSTEM=virtio-ports"};
    for (size_t i = 0; i < sizeof subsystems / sizeof subsystems[0]; i++)
        if (str_is(field, subsystems[i]))
            return true;
    return str_is(field, "DEVNAME=kvm") || str_is(field, "DEVNAME=vsock");
}

static unsigned work_of(struct str event)
{
    struct str field;
    bool added = str_starts(event, STR("add@"));
    bool virtual = str_find(event, STR("@/devices/virtual/block/")) >= 0;
    bool virtual_interface = str_find(event, STR("@/devices/virtual/net/")) >= 0;
    unsigned work = 0;
    while (str_split(&event, 0, &field)) {
        if (added && str_starts(field, STR("MODALIAS=")))
            work |= UEVENT_MODULES;
        if (!virtual && has_links_or_group(field))
            work |= UEVENT_LINKS;
        /* The veths of pods have no type. */
        if (added && (virtual_interface ? str_starts(field, STR("DEVTYPE="))
                                        : str_is(field, "SUBSYSTEM=net")))
            work |= UEVENT_INTERFACES;
        if (!virtual && !virtual_interface && is_inventory(field))
            work |= UEVENT_INVENTORY;
    }
    return work;
}

unsigned uevent_read(int fd)
{
    unsigned work = 0;
    for (int i = 0; i < EVENTS_PER_CALL; i++) {
        char text[8192];
        struct sockaddr_nl from;
        socklen_t size = sizeof from;
        ssize_t n = recvfrom(fd, text, sizeof text, 0, (struct sockaddr *)&from, &size);
        if (n < 0)
            return errno == ENOBUFS
                       ? UEVENT_MODULES | UEVENT_LINKS | UEVENT_INVENTORY | UEVENT_INTERFACES
                       : work;
        if (from.nl_pid == 0)
            work |= work_of(str_make(text, (size_t)n));
    }
    return work;
}

int uevent_open_writes(void)
{
    int fd = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
    if (fd >= 0 && inotify_add_watch(fd, "/dev", IN_CLOSE_WRITE) < 0) {
        close(fd);
        return -1;
    }
    return fd;
}

static bool is_listed(const char *dir, const char *name)
{
    char path[PATH_MAX];
    return str_format(path, sizeof path, "%s/%s", dir, name) && access(path, F_OK) == 0;
}

bool uevent_read_writes(int fd)
{
    char events[4096];
    struct inotify_event e;
    const ssize_t n = read(fd, events, sizeof events);
    for (size_t at = 0; (ssize_t)(at + sizeof e) <= n; at += sizeof e + e.len) {
        const char *name = events + at + sizeof e;
        memcpy(&e, events + at, sizeof e);
        if ((e.mask & IN_Q_OVERFLOW) || (e.len && is_listed("/sys/class/block", name) &&
                                         !is_listed("/sys/devices/virtual/block", name)))
            return true;
    }
    return false;
}
