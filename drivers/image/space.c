/* See space.h. */
#include "drivers/image/space.h"

#include <stdbool.h>
#include <sys/statvfs.h>

/* Both below the thresholds of eviction, so that the node has made room before a pull fails. */
enum { RESERVE_PERCENT = 3, RESERVE_MAX_BYTES = 1 << 30 };

int image_space_check(int fd, uint64_t bytes, struct err *err)
{
    struct statvfs fs;
    if (fstatvfs(fd, &fs) < 0 || !fs.f_blocks || !fs.f_frsize)
        return 0; /* it names no size: a write will tell */
    uint64_t share = fs.f_blocks / 100 * RESERVE_PERCENT, most = RESERVE_MAX_BYTES / fs.f_frsize;
    bool blocks = fs.f_bavail < (share < most ? share : most) + bytes / fs.f_frsize;
    if (!blocks && fs.f_favail >= fs.f_files / 100 * RESERVE_PERCENT)
        return 0;
    return err_set(
        err, E_NO_SPACE,
        "the image would leave less than %d %% of the disk's %s: free up space on the node",
        RESERVE_PERCENT, blocks ? "space" : "inodes");
}
