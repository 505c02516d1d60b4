/* See disk_key.h. */
#include "keys/disk_key.h"

#include <unistd.h>

#include "base/log.h"
#include "port/file.h"

static const char *const copies[] = {DISK_KEY_DIR "/sealed", DISK_KEY_DIR "/copy"};
enum { COPIES = sizeof copies / sizeof copies[0] };

static void note_encrypted(void *ctx, const char *name, bool encrypted)
{
    (void)name;
    *(bool *)ctx |= encrypted;
}

static int find_encrypted(int data_fd, bool *found, struct err *err)
{
    static const char *const directories[] = {"keys", "node", "configuration"};
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < sizeof directories / sizeof directories[0]; i++)
        rc = secret_file_list(data_fd, directories[i], NULL, note_encrypted, found, err);
    return rc;
}

static int unseal(struct tpm tpm, struct str sealed, uint8_t ret_key[DISK_KEY_BYTES],
                  struct err *err)
{
    CLEANUP_BUF struct buf secret;
    buf_init(&secret, TPM_SECRET_MOST);
    int rc = tpm.ops->unseal(tpm.ctx, sealed, &secret, err);
    if (rc == 0 && buf_len(&secret) != DISK_KEY_BYTES)
        rc = err_set(err, E_INVALID, "the TPM unsealed something that is not a key");
    if (rc == 0)
        memcpy(ret_key, buf_str(&secret).p, buf_len(&secret));
    if (secret.data)
        mem_wipe(secret.data, secret.cap);
    return rc;
}

/* Writes the copies that differ. */
static int store(int data_fd, struct str sealed, struct err *err)
{
    char stored[TPM_SEALED_MOST + 1];
    size_t n;
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < COPIES; i++)
        if (file_read(data_fd, copies[i], stored, sizeof stored, &n, NULL) < 0 ||
            !str_eq(str_make(stored, n), sealed))
            rc = file_write_atomic(data_fd, copies[i], sealed, 0600, err);
    return rc;
}

/* -E_INVALID: no copy is of any use with this TPM. Other errors may pass. */
static int load(int data_fd, struct tpm tpm, uint8_t ret_key[DISK_KEY_BYTES], struct err *err)
{
    char sealed[TPM_SEALED_MOST + 1];
    struct err why = {0};
    int first_rc = 0;
    size_t n;
    for (size_t i = 0; i < COPIES; i++) {
        int rc = file_read(data_fd, copies[i], sealed, sizeof sealed, &n, &why);
        if (rc == 0 && (rc = unseal(tpm, str_make(sealed, n), ret_key, &why)) == 0) {
            if (store(data_fd, str_make(sealed, n), &why) < 0)
                log_warn("cannot repair a copy of the disk key: %s", why.text);
            return 0;
        }
        if (rc == -E_NOT_FOUND || rc == -E_TOO_LARGE)
            rc = -E_INVALID;
        if (!first_rc || (first_rc == -E_INVALID && rc != -E_INVALID))
            first_rc = err_set(err, -rc, "%s", why.text);
        if (rc == -E_TIMEOUT) /* its response may still come, and be taken for the next one */
            break;
    }
    return first_rc;
}

static int make_directory(int data_fd, struct err *err)
{
    int fd, rc = file_make_dir(data_fd, DISK_KEY_DIR, 0700, (uid_t)-1, &fd, err);
    if (rc < 0)
        return rc;
    close(fd);
    return fsync(data_fd) < 0 ? err_set_errno(err, DISK_KEY_DIR ": sync") : 0;
}

/* The key that is returned has been through the TPM, so that it is known to come back. */
static int create(int data_fd, struct tpm tpm, uint8_t ret_key[DISK_KEY_BYTES], struct err *err)
{
    CLEANUP_BUF struct buf sealed;
    uint8_t key[DISK_KEY_BYTES];
    buf_init(&sealed, TPM_SEALED_MOST);
    crypto_random(key, sizeof key);
    int rc = tpm.ops->seal(tpm.ctx, str_make(key, sizeof key), &sealed, err);
    mem_wipe(key, sizeof key);
    if (rc < 0 || (rc = unseal(tpm, buf_str(&sealed), ret_key, err)) < 0 ||
        (rc = make_directory(data_fd, err)) < 0)
        return rc;
    return store(data_fd, buf_str(&sealed), err);
}

/* A node that has never relied on its TPM works without it. */
static void do_without(int data_fd, const char *why)
{
    struct err err = {0};
    log_err("the TPM is not used, so keys are stored in clear text: %s", why);
    if (make_directory(data_fd, &err) < 0 ||
        file_write_atomic(data_fd, DISK_KEY_PROBLEM_FILE, str_of(why), 0600, &err) < 0)
        log_warn("%s", err.text);
}

static int refuse(int rc, const char *why, struct err *err)
{
    const char *remedy =
        rc == -E_INVALID || rc == -E_NOT_FOUND
            ? "Enable the TPM, or put the disk back into its machine. If the TPM was cleared or "
              "replaced, erase the node and join again, or restore a backup"
            : "If this lasts, power the machine off and on, and check the TPM in its firmware";
    return err_set(err, -rc,
                   "this node's keys are sealed by the TPM of the machine that made them: %.190s. "
                   "The node waits and changes nothing. %s",
                   why, remedy);
}

int disk_key_open(int data_fd, struct tpm tpm, const char *absent, struct disk_key *ret_key,
                  struct err *err)
{
    struct disk_key key = {0};
    struct err why = {0};
    int rc = find_encrypted(data_fd, &key.in_use, err);
    if (rc < 0)
        return rc;
    rc = tpm.ops ? load(data_fd, tpm, key.bytes, &why) : err_set(&why, E_NOT_FOUND, "%s", absent);
    const bool lasting = rc == -E_INVALID || rc == -E_NOT_FOUND || rc == -E_PERM;
    if (rc < 0 && (key.in_use || !lasting))
        return refuse(rc, why.text, err);
    if (rc == -E_INVALID && (rc = create(data_fd, tpm, key.bytes, &why)) == 0)
        log_info("created the disk key, sealed by the TPM");
    if (rc < 0)
        do_without(data_fd, why.text);
    else if (file_erase(data_fd, DISK_KEY_PROBLEM_FILE, &why) < 0)
        log_warn("%s", why.text);
    key.present = rc == 0;
    *ret_key = key;
    mem_wipe(&key, sizeof key);
    return 0;
}
