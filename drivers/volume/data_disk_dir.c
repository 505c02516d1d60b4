/* See data_disk_dir.h. */
#include "drivers/volume/data_disk_dir.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "kernel-glue/abi/path.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

#define MARKER ".data-disk"

enum { NAME_BYTES = sizeof "/" DATA_DISK_DIRECTORY_PREFIX "/" MARKER + DATA_DISK_ID_BYTES };

static bool has_marker(int mount_fd, const char *id)
{
    char path[NAME_BYTES];
    STR_MUST_FORMAT(path, sizeof path, DATA_DISK_DIRECTORY_PREFIX "%.36s/" MARKER, id);
    return faccessat(mount_fd, path, F_OK, 0) == 0;
}

int data_disk_dir_find(const char *mount_point, char ret_id[DATA_DISK_ID_BYTES], struct err *err)
{
    char lowest[DATA_DISK_ID_BYTES] = "";
    DIR *dir = opendir(mount_point);
    const struct dirent *e;
    int error = 0;
    if (!dir)
        return err_set(err, E_IO, "cannot read %s: %s", mount_point, strerror(errno));
    while (!error && (errno = 0, e = readdir(dir))) {
        if (!str_starts(str_of(e->d_name), STR(DATA_DISK_DIRECTORY_PREFIX)))
            continue;
        const char *id = e->d_name + strlen(DATA_DISK_DIRECTORY_PREFIX);
        if (!data_disk_id_ok(str_of(id)) || (lowest[0] && strcmp(id, lowest) > 0))
            continue;
        if (has_marker(dirfd(dir), id))
            STR_MUST_COPY(lowest, sizeof lowest, str_of(id));
        else if (errno != ENOENT && errno != ENOTDIR)
            error = errno;
    }
    error = error ? error : errno;
    closedir(dir);
    if (error)
        return err_set(err, E_IO, "cannot read %s: %s", mount_point, strerror(error));
    if (!lowest[0])
        return err_set(err, E_NOT_FOUND, "%s has no directory for volumes", mount_point);
    memcpy(ret_id, lowest, sizeof lowest);
    return 0;
}

int data_disk_dir_create(const char *mount_point, const char *id, struct err *err)
{
    char name[NAME_BYTES];
    int mount_fd, fd, rc = file_open_dir(FILE_HERE, mount_point, &mount_fd, err);
    if (rc < 0)
        return rc;
    STR_MUST_FORMAT(name, sizeof name, DATA_DISK_DIRECTORY_PREFIX "%s", id);
    if ((rc = file_make_dir(mount_fd, name, 0700, (uid_t)-1, &fd, err)) == 0) {
        rc = file_write_atomic(fd, MARKER, STR("Keelson keeps local volumes here.\n"), 0600, err);
        close(fd);
    }
    if (rc == 0 && fsync(mount_fd) < 0)
        rc = err_set_errno(err, "fsync");
    close(mount_fd);
    return rc < 0 ? err_wrap(err, rc, "cannot write to %s", mount_point) : 0;
}

static int open_marked(const char *path, int *ret_fd)
{
    int fd, root = open("/", O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (root < 0)
        return errno;
    int error = path_open_in(root, path, O_RDONLY | O_DIRECTORY, 0, &fd) < 0 ? errno : 0;
    close(root);
    if (error)
        return error;
    struct statvfs fs;
    if (faccessat(fd, MARKER, F_OK, 0) < 0 || fstatvfs(fd, &fs) < 0)
        error = errno;
    else if (fs.f_flag & ST_RDONLY)
        error = EROFS;
    if (error)
        close(fd);
    else
        *ret_fd = fd;
    return error;
}

int data_disk_dir_open(const char *path, int *ret_fd, struct err *err)
{
    const struct str id = data_disk_id_of_directory(str_of(path));
    if (!id.n)
        return err_set(err, E_INVALID, "%s is not the directory of a data disk", path);
    const int error = open_marked(path, ret_fd);
    const int mount_point_bytes = (int)(id.p - path) - (int)sizeof DATA_DISK_DIRECTORY_PREFIX;
    if (error == ENOENT)
        return err_set(err, E_UNAVAILABLE, "data disk %s is not mounted on %.*s", id.p,
                       mount_point_bytes, path);
    return error ? err_set(err, E_UNAVAILABLE, "data disk %s on %.*s has failed: %s", id.p,
                           mount_point_bytes, path, strerror(error))
                 : 0;
}
