/* See zone_dir.h. Files are read when they are needed: they are small, and the kernel keeps them. */
#include "lib/port/zone_dir.h"

#include <unistd.h>

#include "lib/port/file.h"

static int read_file(void *ctx, struct str name, struct buf *out)
{
    char path[256], bytes[ZONE_FILE_BYTES];
    int dir, fd;
    size_t n;
    (void)ctx;
    if (!str_copy(path, sizeof path, name))
        return -E_NOT_FOUND;
    if (file_open_dir(FILE_HERE, "/usr/share/zoneinfo", &dir, NULL) < 0)
        return -E_UNSUPPORTED;
    /* zone_find has checked the name. Links are the host's, and may be absolute. */
    int rc = file_open_nonblocking(dir, path, &fd, NULL);
    close(dir);
    if (rc < 0)
        return -E_NOT_FOUND;
    rc = file_read_fd(fd, bytes, sizeof bytes, &n, NULL);
    close(fd);
    if (rc < 0)
        return -E_NOT_FOUND; /* a directory, or nothing of this kind */
    buf_append_str(out, str_make(bytes, n));
    return 0;
}

bool zone_dir_is_installed(void)
{
    return file_exists(FILE_HERE, "/usr/share/zoneinfo/Etc/UTC");
}

const struct zone_files zone_dir = {.read = read_file};
