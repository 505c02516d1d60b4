/* See encryption.h. */
#include "drivers/volume/encryption.h"

#include <errno.h>
#include <fcntl.h>

#include "kernel-glue/abi/path.h"
#include "lib/codec/little_endian.h"
#include "lib/port/crypto.h"
#include "lib/port/file.h"

#define KEY_ID_FILE ".volume-key-id"
#define SEE_HEALTH  "; keelson health says why, if this lasts"

static bool read_key_id(int parent_fd, struct fscrypt_key_id *ret_id)
{
    char bytes[sizeof *ret_id + 2];
    size_t n = 0;
    if (file_read(parent_fd, KEY_ID_FILE, bytes, sizeof bytes, &n, NULL) < 0 || n != sizeof *ret_id)
        return false;
    memcpy(ret_id, bytes, n);
    return true;
}

/* A pod that ran as the key's owner could remove it, so that user is as secret as the key. */
int volume_encryption_add_key(int dir_fd, const uint8_t key[FSCRYPT_MASTER_KEY_BYTES],
                              struct fscrypt_key_id *ret_id, struct err *err)
{
    uint8_t digest[SHA256_BYTES];
    sha256_of(str_make(key, FSCRYPT_MASTER_KEY_BYTES), digest);
    const uid_t owner = (uid_t)INT32_MAX + 1 + (uid_t)(le_get(digest, 4) % INT32_MAX);
    const int rc = fscrypt_add_key(dir_fd, key, owner, ret_id);
    return rc < 0 ? err_set(err, -rc, "the kernel refuses the key: %s", strerror(errno)) : 0;
}

int volume_encryption_set_key(int parent_fd, const struct fscrypt_key_id *id, struct err *err)
{
    struct fscrypt_key_id stored;
    if (read_key_id(parent_fd, &stored) && memcmp(&stored, id, sizeof stored) == 0)
        return 0;
    return file_write_atomic(parent_fd, KEY_ID_FILE, str_make(id, sizeof *id), 0600, err);
}

int volume_encryption_apply(int parent_fd, int dir_fd, const char *name, struct err *err)
{
    CLEANUP_FD int probe_fd = -1;
    struct fscrypt_key_id id;
    if (path_is_encrypted(parent_fd)) /* by a Linux host's owner, which the directory inherits */
        return 0;
    if (!read_key_id(parent_fd, &id) || !fscrypt_has_key(dir_fd, &id))
        return err_set(err, E_PERM, "cannot encrypt %.300s: its disk has no open key" SEE_HEALTH,
                       name);
    if (fscrypt_set_policy(dir_fd, &id) < 0)
        return err_set_errno(err, "cannot encrypt %.300s", name);
    /* The kernel looks for the ciphers only when a file is created. */
    if (path_open_in(dir_fd, ".", O_TMPFILE | O_WRONLY, 0, &probe_fd) == 0)
        return 0;
    return errno == ENOPKG
               ? err_set(err, E_UNSUPPORTED,
                         "cannot encrypt %.300s: the kernel lacks the module xts or cts", name)
               : err_set_errno(err, "cannot create a file in %.300s", name);
}

int volume_encryption_check_unlocked(int fd, const char *name, struct err *err)
{
    CLEANUP_FD int dir_fd = -1;
    struct fscrypt_key_id id;
    if (!path_is_encrypted(fd))
        return 0;
    if (path_open_plain(fd, ".", O_RDONLY | O_DIRECTORY, true, &dir_fd) < 0)
        return errno == ENOTDIR ? 0 : err_set_errno(err, "%.300s", name);
    const int rc = fscrypt_get_policy(dir_fd, &id);
    if (rc < 0)
        return rc == -E_NOT_FOUND ? 0 : err_set_errno(err, "%.300s", name);
    return fscrypt_has_key(dir_fd, &id)
               ? 0
               : err_set(err, E_PERM, "%.300s is encrypted and locked" SEE_HEALTH, name);
}
