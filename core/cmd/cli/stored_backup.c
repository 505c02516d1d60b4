/* See stored_backup.h. */
#include "cmd/cli/stored_backup.h"

#include <limits.h>
#include <unistd.h>

#include "controlplane/backup/sealed_backups.h"
#include "controlplane/keys/backup_key.h"
#include "lib/base/str_buffer.h"
#include "lib/port/disk_dir.h"
#include "lib/port/file.h"

bool stored_backup_is_one(const char *path)
{
    return str_ends(str_of(path), STR(".backup.sealed"));
}

static int read_at(void *ctx, uint64_t at, void *p, size_t n, size_t *ret_n)
{
    const struct stored_backup *b = ctx;
    return b->disk.ops->read(b->disk.ctx, b->file, at, p, n, ret_n);
}

static int take_key(struct stored_backup *b, int dir_fd, struct err *err)
{
    uint8_t key[SHA256_BYTES];
    int fd;
    if (!file_exists(dir_fd, "../../keys/" BACKUP_KEY_FILE))
        return err_set(err, E_NOT_FOUND,
                       "it needs keys/" BACKUP_KEY_FILE
                       " of its node: name the file in that node's data directory, as root");
    int rc = file_open_dir(dir_fd, "../../keys", &fd, err);
    if (rc < 0)
        return rc;
    if ((rc = backup_key_open(fd, key, err)) == 0)
        sealed_backups_set_key(&b->disk, key);
    close(fd);
    mem_wipe(key, sizeof key);
    return rc == -E_PERM ? err_set(err, E_PERM,
                                   "the node's TPM protects it: download it with keelson backup "
                                   "--from while the node runs")
                         : rc;
}

static int open_in(struct stored_backup *b, int dir_fd, const char *name, struct err *err)
{
    struct disk inner;
    int rc = disk_dir_open(dir_fd, &inner);
    if (rc < 0 || (rc = sealed_backups_open(inner, &b->disk)) < 0 ||
        (rc = b->disk.ops->open(b->disk.ctx, name, false, &b->file)) < 0)
        return err_set(err, -rc, "cannot open it for reading and writing: %s", err_text(rc));
    return take_key(b, dir_fd, err);
}

int stored_backup_open(struct stored_backup *b, const char *path, struct backup_source *ret_source,
                       struct err *err)
{
    char directory[PATH_MAX];
    const char *slash = strrchr(path, '/'), *name = slash ? slash + 1 : path;
    int fd;
    if (!str_format(directory, sizeof directory, "%.*s.", (int)(name - path), path))
        return err_set(err, E_TOO_LARGE, "%s: path is too long", path);
    int rc = file_open_dir(FILE_HERE, directory, &fd, err);
    if (rc < 0)
        return rc;
    rc = open_in(b, fd, name, err);
    close(fd);
    if (rc < 0)
        return err_wrap(err, rc, "%s", path);
    *ret_source = (struct backup_source){read_at, b, path};
    return 0;
}

void stored_backup_close(struct stored_backup *b)
{
    if (b->file)
        b->disk.ops->close(b->disk.ctx, b->file);
    if (b->disk.ops)
        b->disk.ops->done(b->disk.ctx);
    *b = (struct stored_backup){0};
}
