/* See disk_users.h. Source: proc(5), statx(2). */
#include "kernel-glue/boot/disk_users.h"

#include <dirent.h>
#include <fcntl.h>
#include <linux/stat.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <unistd.h>

static bool read_status(int at_fd, const char *name, int flags, struct statx *st)
{
    return syscall(SYS_statx, at_fd, name, flags | AT_STATX_DONT_SYNC, STATX_TYPE, st) == 0;
}

/* 0 for any other file. */
static dev_t block_device_of(const struct statx *st)
{
    return (st->stx_mode & S_IFMT) == S_IFBLK ? makedev(st->stx_rdev_major, st->stx_rdev_minor) : 0;
}

static bool refers_to(int at_fd, const char *name, dev_t device, bool or_its_files)
{
    struct statx st;
    return read_status(at_fd, name, 0, &st) &&
           (block_device_of(&st) == device ||
            (or_its_files && makedev(st.stx_dev_major, st.stx_dev_minor) == device));
}

static bool has_open(int pid, dev_t device, bool or_its_files)
{
    char path[32];
    snprintf(path, sizeof path, "/proc/%d/fd", pid);
    DIR *fds = opendir(path);
    if (!fds)
        return false;
    bool found = or_its_files && (refers_to(dirfd(fds), "../cwd", device, true) ||
                                  refers_to(dirfd(fds), "../root", device, true));
    for (const struct dirent *e; !found && (e = readdir(fds));)
        found = refers_to(dirfd(fds), e->d_name, device, or_its_files);
    closedir(fds);
    return found;
}

/* A line is "ADDRESSES MODE OFFSET MAJOR:MINOR INODE PATH". */
static bool has_mapped(int pid, dev_t device)
{
    char path[32], wanted[24], line[8192];
    bool found = false;
    snprintf(path, sizeof path, "/proc/%d/maps", pid);
    snprintf(wanted, sizeof wanted, " %02x:%02x ", major(device), minor(device));
    FILE *maps = fopen(path, "re");
    if (!maps)
        return false;
    while (!found && fgets(line, sizeof line, maps)) {
        const char *at = strstr(line, wanted);
        found = at && at < strchrnul(line, '/');
    }
    fclose(maps);
    return found;
}

bool disk_users_include(dev_t device, int pid)
{
    return has_open(pid, device, true) || has_mapped(pid, device);
}

int disk_users_find(int fd)
{
    struct statx st;
    int user = 0;
    const dev_t device = read_status(fd, "", AT_EMPTY_PATH, &st) ? block_device_of(&st) : 0;
    DIR *proc = device ? opendir("/proc") : NULL;
    if (!proc)
        return 0;
    for (const struct dirent *e; !user && (e = readdir(proc));) {
        const int pid = (int)strtol(e->d_name, NULL, 10);
        if (pid > 0 && pid != getpid() && has_open(pid, device, false))
            user = pid;
    }
    closedir(proc);
    return user;
}
