/* See fscrypt.h. */
#include "kernel-glue/abi/fscrypt.h"

#include <errno.h>
#include <linux/fscrypt.h>
#include <string.h>
#include <sys/fsuid.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "lib/base/mem.h"

_Static_assert(sizeof(struct fscrypt_key_id) == FSCRYPT_KEY_IDENTIFIER_SIZE, "fscrypt.h");

/* The requests do not fit the `int` of musl's ioctl. */
static int request(int fd, unsigned long code, void *argument)
{
    if (syscall(SYS_ioctl, fd, code, argument) == 0)
        return 0;
    return errno == ENOTTY || errno == EOPNOTSUPP ? -E_UNSUPPORTED : -err_from_errno(errno);
}

int fscrypt_add_key(int fd, const uint8_t key[FSCRYPT_MASTER_KEY_BYTES], uid_t owner,
                    struct fscrypt_key_id *ret_id)
{
    union {
        struct fscrypt_add_key_arg head;
        uint8_t bytes[sizeof(struct fscrypt_add_key_arg) + FSCRYPT_MASTER_KEY_BYTES];
    } argument = {.head = {.key_spec.type = FSCRYPT_KEY_SPEC_TYPE_IDENTIFIER,
                           .raw_size = FSCRYPT_MASTER_KEY_BYTES}};
    memcpy(argument.bytes + sizeof argument.head, key, FSCRYPT_MASTER_KEY_BYTES);
    const uid_t before = (uid_t)setfsuid(owner);
    const int rc = request(fd, FS_IOC_ADD_ENCRYPTION_KEY, &argument);
    setfsuid(before);
    if (rc == 0)
        memcpy(ret_id->bytes, argument.head.key_spec.u.identifier, sizeof ret_id->bytes);
    mem_wipe(&argument, sizeof argument);
    return rc;
}

bool fscrypt_has_key(int fd, const struct fscrypt_key_id *id)
{
    struct fscrypt_get_key_status_arg argument = {.key_spec.type =
                                                      FSCRYPT_KEY_SPEC_TYPE_IDENTIFIER};
    memcpy(argument.key_spec.u.identifier, id->bytes, sizeof id->bytes);
    return request(fd, FS_IOC_GET_ENCRYPTION_KEY_STATUS, &argument) == 0 &&
           argument.status == FSCRYPT_KEY_STATUS_PRESENT;
}

int fscrypt_set_policy(int dir_fd, const struct fscrypt_key_id *id)
{
    struct fscrypt_policy_v2 policy = {.version = FSCRYPT_POLICY_V2,
                                       .contents_encryption_mode = FSCRYPT_MODE_AES_256_XTS,
                                       .filenames_encryption_mode = FSCRYPT_MODE_AES_256_CTS,
                                       .flags = FSCRYPT_POLICY_FLAGS_PAD_32};
    memcpy(policy.master_key_identifier, id->bytes, sizeof id->bytes);
    return request(dir_fd, FS_IOC_SET_ENCRYPTION_POLICY, &policy);
}

int fscrypt_get_policy(int fd, struct fscrypt_key_id *ret_id)
{
    struct fscrypt_get_policy_ex_arg argument = {.policy_size = sizeof argument.policy};
    const int rc = request(fd, FS_IOC_GET_ENCRYPTION_POLICY_EX, &argument);
    if (rc < 0)
        return rc == -E_UNSUPPORTED || errno == ENODATA ? -E_NOT_FOUND : rc;
    if (argument.policy.version != FSCRYPT_POLICY_V2)
        return -E_NOT_FOUND;
    memcpy(ret_id->bytes, argument.policy.v2.master_key_identifier, sizeof ret_id->bytes);
    return 0;
}
