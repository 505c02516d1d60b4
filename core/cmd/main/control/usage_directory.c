/* See usage_directory.h. */
#include "cmd/main/control/usage_directory.h"

#include <unistd.h>

#include "lib/port/disk_dir.h"
#include "lib/port/file.h"

int usage_directory_open(void *store_fd, struct disk *ret_disk, struct err *err)
{
    int fd;
    int rc = file_make_dir(*(const int *)store_fd, "usage", 0700, (uid_t)-1, &fd, err);
    if (rc < 0)
        return rc;
    rc = disk_dir_open(fd, ret_disk);
    close(fd);
    return rc;
}
