/* See config_image.h. */
#include "cmd/cli/config_image.h"

#include <fcntl.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "lib/port/disk_dir.h"
#include "lib/port/file.h"
#include "machine/config/config.h"
#include "machine/config/disk_image/esp.h"

#define BACKUP_FILE "cluster.backup"

struct access {
    int (*run)(struct fat_place *place, const struct access *access, struct err *err);
    const char *name;
    struct str content;
    struct buf *out;
    const struct backup_partition_source *backup;
    const char **ret_name;
};

static int put_file(struct fat_place *place, const struct access *access, struct err *err)
{
    return fat_put(place, access->name, access->content, (int64_t)time(NULL), err);
}

/* With its first keelson.yaml an image becomes a machine of its own. */
static int put_config(struct fat_place *place, const struct access *access, struct err *err)
{
    CLEANUP_BUF struct buf former;
    buf_init(&former, CONFIG_FILE_MOST);
    int rc = fat_get(place, access->name, &former, NULL) == -E_NOT_FOUND
                 ? esp_renew_guids(place, err)
                 : 0;
    if (former.data)
        mem_wipe(former.data, former.cap);
    return rc < 0 ? rc : put_file(place, access, err);
}

static int get_file(struct fat_place *place, const struct access *access, struct err *err)
{
    const int rc = fat_get(place, access->name, access->out, err);
    return rc == -E_NOT_FOUND || rc > 0 ? 0 : rc;
}

static int check_unused(struct fat_place *place, const struct access *access, struct err *err)
{
    (void)access;
    return esp_check_unused(place, err);
}

static int is_iso(struct fat_place *place, const struct access *access, struct err *err)
{
    (void)access;
    return esp_is_of_iso(place, err);
}

static int put_backup_file(struct fat_place *place, const struct backup_partition_source *backup,
                           struct err *err)
{
    const size_t n = (size_t)backup->size_bytes;
    CLEANUP_FREE char *content = mem_alloc(n);
    const int rc = content ? backup->read(backup->ctx, backup->at, content, n) : -E_NOMEM;
    if (rc < 0)
        return err_set(err, -rc, "cannot read the backup: %s", err_text(rc));
    return fat_put(place, BACKUP_FILE, str_make(content, n), (int64_t)time(NULL), err);
}

/* The node needs room for new versions of keelson.yaml, and for admin.kubeconfig. */
static int put_backup(struct fat_place *place, const struct access *access, struct err *err)
{
    enum { SPARE_BYTES = 1 << 20 };
    uint64_t free_bytes = 0;
    const int iso = esp_is_of_iso(place, err);
    const int rc = iso < 0 ? iso : fat_free_bytes(place, &free_bytes, err);
    if (rc < 0)
        return rc;
    const bool fits = !iso && access->backup->size_bytes + SPARE_BYTES <= free_bytes;
    *access->ret_name = fits ? BACKUP_FILE : BACKUP_PARTITION;
    return fits ? put_backup_file(place, access->backup, err)
                : esp_append_backup(place, access->backup, err);
}

static int transfer(const struct disk *disk, const char *name, const struct access *access,
                    struct err *err)
{
    struct fat_place place = {.disk = disk};
    int rc = disk->ops->open(disk->ctx, name, false, &place.file);
    if (rc == -E_BAD_REQUEST)
        return err_set(
            err, E_BAD_REQUEST,
            "is not a regular file: configure the image first, then write it to the disk");
    if (rc < 0)
        return err_set(err, -rc, "cannot open it for writing: %s", err_text(rc));
    rc = esp_find(&place, err);
    if (rc == 0)
        rc = access->run(&place, access, err);
    disk->ops->close(disk->ctx, place.file);
    return rc;
}

static int transfer_at(const char *path, const struct access *access, struct err *err)
{
    char dir[START_PATH];
    const char *slash = strrchr(path, '/');
    struct disk disk;
    int fd = -1;
    if (!str_copy(dir, sizeof dir,
                  slash ? str_make(path, slash == path ? 1 : (size_t)(slash - path)) : STR(".")))
        return err_set(err, E_TOO_LARGE, "%s: path is too long", path);
    int rc = file_open_dir(FILE_HERE, dir, &fd, err);
    if (rc < 0)
        return rc;
    rc = disk_dir_open(fd, &disk);
    close(fd);
    if (rc < 0)
        return err_set(err, -rc, "%s: %s", dir, err_text(rc));
    rc = transfer(&disk, slash ? slash + 1 : path, access, err);
    disk.ops->done(disk.ctx);
    return rc < 0 ? err_wrap(err, rc, "%s", path) : rc;
}

/* A hypervisor locks the image of a running guest, whose kernel has the file system mounted. */
static int write_at(const char *path, const struct access *access, struct err *err)
{
    struct flock lock = {.l_type = F_WRLCK};
    bool locked = false;
    int fd;
    if (file_open_nonblocking(FILE_HERE, path, &fd, NULL) == 0) {
        locked = fcntl(fd, F_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
        close(fd);
    }
    return locked ? err_set(err, E_BUSY, "%s is in use: stop the machine that runs from it", path)
                  : transfer_at(path, access, err);
}

int config_image_put(const char *path, struct str yaml, struct err *err)
{
    return write_at(path, &(struct access){put_config, "keelson.yaml", .content = yaml}, err);
}

int config_image_get(const char *path, struct buf *out, struct err *err)
{
    return transfer_at(path, &(struct access){get_file, "keelson.yaml", .out = out}, err);
}

int config_image_put_file(const char *path, const char *name, struct str content, struct err *err)
{
    return write_at(path, &(struct access){put_file, name, .content = content}, err);
}

int config_image_put_backup(const char *path, const struct backup_partition_source *backup,
                            const char **ret_name, struct err *err)
{
    return write_at(path, &(struct access){put_backup, .backup = backup, .ret_name = ret_name},
                    err);
}

int config_image_is_iso(const char *path, struct err *err)
{
    return transfer_at(path, &(struct access){.run = is_iso}, err);
}

int config_image_check_unused(const char *path, struct err *err)
{
    return transfer_at(path, &(struct access){.run = check_unused}, err);
}
