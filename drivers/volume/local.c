/* See local.h. */
#include "drivers/volume/local.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "lib/base/str_buffer.h"
#include "drivers/volume/data_disk_dir.h"
#include "drivers/volume/deleted.h"
#include "drivers/volume/encryption.h"
#include "drivers/volume/existing_disk_path.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/quota.h"
#include "lib/port/repair.h"
#include "lib/port/replica.h"

#define CLAIM_ATTRIBUTE "trusted.keelson.claim" /* pods and archives do not see it */

enum { MODE_UNFINISHED = S_ISVTX | 0700 }; /* until it has its project and its key */
/* One block, so that only empty files and links reach the limit of inodes before that of bytes. */
enum { BYTES_PER_INODE = 4096 };

bool local_volume_is_own(const struct local_volumes *own, const char *path)
{
    const size_t n = strlen(own->path);
    return strncmp(path, own->path, n) == 0 && path[n] == '/' && path[n + 1] &&
           path[n + 1] != '.' && !strchr(path + n + 1, '/');
}

static bool is_for_claim(const struct local_volumes *own, const char *path)
{
    return local_volume_is_own(own, path) || data_disk_id_of_volume(str_of(path)).n;
}

static const char *name_of(const char *path)
{
    return strrchr(path, '/') + 1;
}

int local_volume_open_parent(const struct local_volumes *own, const char *path, int *ret_fd,
                             struct err *err)
{
    char parent[PATH_MAX];
    struct err why = {0};
    if (local_volume_is_own(own, path))
        return path_open_plain(own->fd, ".", O_RDONLY | O_DIRECTORY, true, ret_fd) < 0
                   ? err_set_errno(err, "%s", own->path)
                   : 0;
    if (!is_for_claim(own, path) ||
        !str_copy(parent, sizeof parent, str_make(path, (size_t)(name_of(path) - 1 - path))))
        return err_set(err, E_INVALID, "%s: volumes are created below %s and on data disks only",
                       path, own->path);
    const int rc = data_disk_dir_open(parent, ret_fd, &why);
    if (rc < 0 && strstr(parent, "/" REPLICA_MOUNTS "/pvc-"))
        return err_set(err, -rc, "the replicated volume is not mounted for writing on this node; see "
                                 "kubectl describe replicatedvolume %s", name_of(path));
    return rc < 0 ? err_set(err, -rc, "%s; see status.dataDisks of the node's NodeMachine", why.text)
                  : 0;
}

static int create(int parent_fd, const struct runtime_volume *v, struct err *err)
{
    CLEANUP_FD int fd = -1;
    const char *name = name_of(v->path);
    struct stat st;
    const bool created = mkdirat(parent_fd, name, MODE_UNFINISHED) == 0;
    if ((!created && errno != EEXIST) ||
        path_open_plain(parent_fd, name, O_RDONLY | O_DIRECTORY, false, &fd) < 0 ||
        fstat(fd, &st) < 0)
        return err_set_errno(err, "cannot create %s", v->path);
    if (created || (st.st_mode & (S_ISVTX | 0777)) == MODE_UNFINISHED) {
        const int rc = v->encryption ? volume_encryption_apply(parent_fd, fd, v->path, err) : 0;
        if (rc < 0) {
            (void)unlinkat(parent_fd, name, AT_REMOVEDIR);
            return rc;
        }
        (void)!quota_tree_begin(fd); /* without project quotas, its size is only counted */
        if (fchmod(fd, 0777) < 0)
            return err_set_errno(err, "cannot create %s", v->path);
    }
    return fsync(fd) < 0 || fsync(parent_fd) < 0 ? err_set_errno(err, "cannot create %s", v->path) : 0;
}

static int check_encryption(int fd, const struct runtime_volume *v, struct err *err)
{
    if (v->encryption == RUNTIME_ENCRYPT_REQUIRED && !path_is_encrypted(fd))
        return err_set(err, E_CONFLICT,
                       "%s should be encrypted, but is in clear text: export the volume and import it again", v->path);
    return volume_encryption_check_unlocked(fd, v->path, err);
}

static int open_directory(const char *path, int *ret_fd, struct err *err)
{
    CLEANUP_FD int root = open("/", O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (root < 0)
        return err_set_errno(err, "/");
    if (path_open_in(root, path, O_RDONLY | O_DIRECTORY, 0, ret_fd) == 0)
        return 0;
    if (errno == ENOTDIR)
        return err_set(err, E_INVALID, "%s is not a directory; use a data disk, or mount the device on the host",
                       path);
    return errno == ENOENT ? err_set(err, E_NOT_FOUND, "path \"%s\" does not exist", path)
                           : err_set_errno(err, "%s", path);
}

bool local_volume_claim(int fd, char ret_claim[LOCAL_VOLUME_CLAIM_BYTES])
{
    const ssize_t n = fgetxattr(fd, CLAIM_ATTRIBUTE, ret_claim, LOCAL_VOLUME_CLAIM_BYTES - 1);
    ret_claim[n > 0 ? n : 0] = 0;
    return n > 0;
}

/* It is only a hint, which not every file system can store. */
static void record_claim(int fd, const char *claim)
{
    char recorded[LOCAL_VOLUME_CLAIM_BYTES];
    if (!local_volume_claim(fd, recorded) || strcmp(recorded, claim) != 0)
        (void)!fsetxattr(fd, CLAIM_ATTRIBUTE, claim, strlen(claim), 0);
}

int local_volume_open(const struct local_volumes *own, const struct runtime_volume *v, int *ret_fd,
                      struct err *err)
{
    CLEANUP_FD int parent_fd = -1;
    const bool for_claim = is_for_claim(own, v->path);
    struct err why = {0};
    int fd = -1, rc;
    if (v->path[0] != '/')
        return err_set(err, E_INVALID, "%s is not an absolute path", v->path);
    if ((rc = existing_disk_path_check(v->path, -1, err)) < 0)
        return rc;
    if ((for_claim || v->make) && (rc = local_volume_open_parent(own, v->path, &parent_fd, err)) < 0)
        return rc;
    if (for_claim && str_ends(str_of(v->path), STR(DELETED_VOLUME_SUFFIX)))
        return err_set(err, E_INVALID, "%s is going to be purged; use keelson volume undelete", v->path);
    if (for_claim && (rc = deleted_volume_restore(parent_fd, name_of(v->path), &why)) < 0 && rc != -E_EXISTS)
        return err_set(err, -rc, "%s", why.text);
    if (for_claim && v->pod_uid && v->pod_uid[0])
        deleted_volume_abandon_staging(parent_fd, name_of(v->path));
    if ((v->make && (rc = create(parent_fd, v, err)) < 0) || (rc = open_directory(v->path, &fd, err)) < 0)
        return rc;
    if ((rc = existing_disk_path_check(v->path, fd, err)) < 0 || (rc = check_encryption(fd, v, err)) < 0) {
        close(fd);
        return rc;
    }
    if (for_claim && v->claim && v->claim[0])
        record_claim(fd, v->claim);
    const int64_t bytes = for_claim ? v->size_limit_bytes : 0;
    if (bytes > 0)
        rc = quota_tree_limit(fd, (struct quota_amount){bytes, (bytes - 1) / BYTES_PER_INODE + 1});
    if (rc < 0 && rc != -E_UNSUPPORTED) {
        close(fd);
        return err_set(err, -rc, "cannot limit the size of %s: %s", v->path, err_text(rc));
    }
    *ret_fd = fd;
    return 0;
}

int local_volume_open_staging(const struct local_volumes *own, const struct runtime_volume *v, int *ret_fd,
                              struct err *err)
{
    CLEANUP_FD int parent_fd = -1, fd = -1;
    char path[PATH_MAX];
    if (!str_format(path, sizeof path, "%s" REPAIR_IMPORT_SUFFIX, v->path))
        return err_set(err, E_LIMIT, "%.300s...: the path is too long", v->path);
    int rc = local_volume_open_parent(own, v->path, &parent_fd, err);
    if (rc < 0)
        return rc;
    rc = path_open_plain(parent_fd, name_of(v->path), O_PATH | O_DIRECTORY, false, &fd);
    if (rc < 0 && errno != ENOENT && errno != ENOTDIR)
        return err_set_errno(err, "%s", v->path);
    const bool encrypts = v->encryption || (fd >= 0 && path_is_encrypted(fd));
    const struct runtime_volume staging = {.kind = RUNTIME_VOLUME_PATH, .path = path, .make = true,
                                           .size_limit_bytes = v->size_limit_bytes,
                                           .encryption = encrypts ? RUNTIME_ENCRYPT_REQUIRED : 0};
    rc = local_volume_remove(own, path, err);
    return rc < 0 ? rc : local_volume_open(own, &staging, ret_fd, err);
}

int local_volume_remove(const struct local_volumes *own, const char *path, struct err *err)
{
    CLEANUP_FD int parent_fd = -1;
    int rc = local_volume_open_parent(own, path, &parent_fd, err);
    if (rc < 0)
        return rc;
    if ((rc = path_remove_tree(parent_fd, name_of(path))) == 0 && fsync(parent_fd) < 0)
        rc = -err_from_errno(errno);
    return rc < 0 ? err_set(err, -rc, "cannot remove %s: %s", path, err_text(rc)) : 0;
}
