/* See space.h. */
#include "drivers/image/space.h"

#include <stdbool.h>
#include <sys/statvfs.h>

enum { RESERVE_PERCENT = 3 };

int image_space_check(int fd, uint64_t bytes, struct err *err)
{
    struct statvfs fs;
    if (fstatvfs(fd, &fs) < 0 || !fs.f_blocks || !fs.f_frsize)
        return 0; /* it names no size: a write will tell */
    bool blocks = fs.f_bavail < fs.f_blocks / 100 * RESERVE_PERCENT + bytes / fs.f_frsize;
    if (!blocks && fs.f_favail >= fs.f_files / 100 * RESERVE_PERCENT)
        return 0;
    return err_set(err, E_NO_SPACE,
                   "the image would leave less than %d %% of the disk's %s: make room on the node",
                   RESERVE_PERCENT, blocks ? "space" : "inodes");
}
