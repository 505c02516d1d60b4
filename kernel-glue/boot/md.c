/* See md.h. */
#include "kernel-glue/boot/md.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/major.h>
#include <linux/raid/md_p.h>
#include <linux/raid/md_u.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "kernel-glue/abi/path.h"

enum { BUSY_TRIES = 50, BUSY_PAUSE_US = 100 * 1000 };

/* The array's thread, or a process that reads its state, holds it only for a moment. */
static int request(const char *array, unsigned long code, uintptr_t argument, struct err *err)
{
    CLEANUP_FD const int fd = open(array, O_RDONLY | O_CLOEXEC);
    for (int left = BUSY_TRIES; fd >= 0; usleep(BUSY_PAUSE_US)) {
        if (ioctl(fd, (int)code, argument) == 0)
            return 0;
        if (errno != EBUSY)
            break;
        if (!left--)
            return err_set(err, E_BUSY, "%s or its member is in use", array);
    }
    return err_set_errno(err, "%s", array);
}

int md_add(const char *array, const char *member, struct err *err)
{
    struct stat st;
    if (stat(member, &st) < 0)
        return err_set_errno(err, "%s", member);
    mdu_disk_info_t disk = {.major = (int)major(st.st_rdev), .minor = (int)minor(st.st_rdev)};
    const int rc = request(array, ADD_NEW_DISK, (uintptr_t)&disk, err);
    return rc < 0 ? err_wrap(err, rc, "cannot add %s", member) : 0;
}

int md_create(const char *array, int *ret_fd, struct err *err)
{
    mdu_array_info_t version = {.major_version = 1, .minor_version = 2};
    const char *name = strrchr(array, '/') + 1;
    CLEANUP_FD const int fd = open("/sys/module/md_mod/parameters/new_array", O_WRONLY | O_CLOEXEC);
    if (fd < 0 || (write(fd, name, strlen(name)) < 0 && errno != EEXIST))
        return err_set_errno(err, "cannot create %s", array);
    const int array_fd = open(array, O_RDONLY | O_CLOEXEC);
    if (array_fd < 0)
        return err_set(err, E_BUSY, "%s is still being removed", array);
    const int rc = request(array, SET_ARRAY_INFO, (uintptr_t)&version, err);
    if (rc < 0)
        close(array_fd);
    else
        *ret_fd = array_fd;
    return rc;
}

int md_run(const char *array, struct err *err)
{
    return request(array, RUN_ARRAY, 0, err);
}

int md_stop(const char *array, struct err *err)
{
    return access(array, F_OK) < 0 ? 0 : request(array, STOP_ARRAY, 0, err);
}

int md_remove(const char *array, dev_t member, struct err *err)
{
    const int rc = request(array, SET_DISK_FAULTY, member, err);
    return rc < 0 ? rc : request(array, HOT_REMOVE_DISK, member, err);
}

int md_get_member(const char *array, int number, struct md_member *ret_member, struct err *err)
{
    mdu_disk_info_t disk = {.number = number};
    const int rc = request(array, GET_DISK_INFO, (uintptr_t)&disk, err);
    if (rc == 0)
        *ret_member =
            (struct md_member){makedev((unsigned)disk.major, (unsigned)disk.minor),
                               disk.state >> MD_DISK_SYNC & 1, disk.state >> MD_DISK_FAULTY & 1};
    return rc;
}
