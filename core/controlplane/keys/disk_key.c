/* See disk_key.h. */
#include "controlplane/keys/disk_key.h"

#include "controlplane/keys/disk_passphrase.h"
#include "lib/base/log.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"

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
    file_reserve_spare(fd, (uid_t)-1);
    fd_close(fd);
    rc = fd_sync(data_fd, err);
    return rc < 0 ? err_wrap(err, rc, DISK_KEY_DIR) : 0;
}

/* What is stored has been through the TPM, so that it is known to come back. */
static int seal(int data_fd, struct tpm tpm, const uint8_t key[DISK_KEY_BYTES], struct err *err)
{
    CLEANUP_BUF struct buf sealed;
    uint8_t unsealed[DISK_KEY_BYTES];
    buf_init(&sealed, TPM_SEALED_MOST);
    int rc = tpm.ops->seal(tpm.ctx, str_make(key, DISK_KEY_BYTES), &sealed, err);
    if (rc == 0 && (rc = unseal(tpm, buf_str(&sealed), unsealed, err)) == 0 &&
        !crypto_equal(unsealed, key, sizeof unsealed))
        rc = err_set(err, E_IO, "the TPM unsealed another key than it had sealed");
    mem_wipe(unsealed, sizeof unsealed);
    if (rc < 0 || (rc = make_directory(data_fd, err)) < 0)
        return rc;
    return store(data_fd, buf_str(&sealed), err);
}

/* ---- with sealing turned off ---- */

bool disk_key_load_plain(int data_fd, uint8_t ret_key[DISK_KEY_BYTES])
{
    char text[DISK_KEY_BYTES + SHA256_BYTES + 2] = "";
    uint8_t digest[SHA256_BYTES];
    size_t n = 0;
    bool intact = file_read(data_fd, DISK_KEY_PLAIN_FILE, text, sizeof text, &n, NULL) == 0;
    sha256_of(str_make(text, DISK_KEY_BYTES), digest);
    intact = intact && crypto_equal(digest, text + DISK_KEY_BYTES, sizeof digest);
    if (intact)
        memcpy(ret_key, text, DISK_KEY_BYTES);
    mem_wipe(text, sizeof text);
    return intact;
}

static void store_plain(int data_fd, const uint8_t key[DISK_KEY_BYTES])
{
    uint8_t bytes[DISK_KEY_BYTES + SHA256_BYTES];
    struct err err = {0};
    memcpy(bytes, key, DISK_KEY_BYTES);
    sha256_of(str_make(key, DISK_KEY_BYTES), bytes + DISK_KEY_BYTES);
    if (file_replace_secret(data_fd, DISK_KEY_PLAIN_FILE, str_make(bytes, sizeof bytes), 0600,
                            &err) < 0)
        log_err("encryption.tpm is false, but this node still needs its TPM: %s", err.text);
    else
        log_warn("encryption.tpm is false: the disk key is now stored in clear text");
    mem_wipe(bytes, sizeof bytes);
}

/* ---- opening ---- */

static void erase(int data_fd, const char *path)
{
    struct err err = {0};
    if (secret_file_remove(data_fd, path, &err) < 0)
        log_err("%s", err.text);
}

static void record_problem(int data_fd, const char *why)
{
    struct err err = {0};
    if (make_directory(data_fd, &err) < 0 ||
        file_write_atomic(data_fd, DISK_KEY_PROBLEM_FILE, str_of(why), 0600, &err) < 0)
        log_warn("%s", err.text);
}

static void rely_on_tpm(int data_fd)
{
    erase(data_fd, DISK_KEY_PROBLEM_FILE);
    erase(data_fd, DISK_KEY_PLAIN_FILE);
}

/* recovery_rc: of recover. */
static int refuse(int rc, const char *why, int recovery_rc, struct err *err)
{
    const bool lasting = rc == -E_INVALID || rc == -E_NOT_FOUND;
    const char *remedy = lasting ? "Enable the TPM, or put the disk back into its machine."
                                 : "If this lasts, power the machine off and on.";
    const char *otherwise = "Or give the recovery passphrase: run keelson rescue unlock, or set "
                            "encryption.recovery_passphrase in keelson.yaml and restart";
    if (recovery_rc == -E_NOT_FOUND)
        otherwise = lasting ? "There is no recovery passphrase: if the TPM was cleared or "
                              "replaced, erase the node and join again, or restore a backup"
                            : "Check the TPM in its firmware";
    return err_set(err, -rc,
                   "this node's keys are sealed by the TPM of the machine that made them: %.160s. "
                   "The node waits and changes nothing. %s %s%s",
                   why, remedy, otherwise,
                   recovery_rc == -E_FORBIDDEN ? ". The one that it has is wrong" : "");
}

/* -E_NOT_FOUND: no passphrase can help. -E_AGAIN: none was given. -E_FORBIDDEN: it is wrong. */
static int recover(int data_fd, const struct disk_key_options *o, uint8_t ret_key[DISK_KEY_BYTES])
{
    int rc = file_exists(data_fd, DISK_PASSPHRASE_FILE) ? -E_AGAIN : -E_NOT_FOUND;
    if (o->unlocked) {
        memcpy(ret_key, o->unlocked, DISK_KEY_BYTES);
        return 0;
    }
    for (size_t i = 0; rc < 0 && i < sizeof o->passphrases / sizeof o->passphrases[0]; i++)
        if (o->passphrases[i].n)
            rc = disk_passphrase_unlock(data_fd, o->passphrases[i], ret_key, NULL);
    return rc == -E_CORRUPT ? -E_NOT_FOUND : rc;
}

static int load_sealed(int data_fd, const struct disk_key_options *o,
                       uint8_t ret_key[DISK_KEY_BYTES], struct err *err)
{
    return o->tpm.ops ? load(data_fd, o->tpm, ret_key, err)
                      : err_set(err, E_NOT_FOUND, "%s", o->absent);
}

/* After any failure but a timeout, since TPMs differ in how they refuse another one's key. */
static void seal_again(int data_fd, const struct disk_key_options *o,
                       const uint8_t key[DISK_KEY_BYTES], int rc, struct err *why)
{
    if (rc < 0 && o->tpm.ops && rc != -E_TIMEOUT && (rc = seal(data_fd, o->tpm, key, why)) == 0)
        log_warn("this machine's TPM now seals the disk key");
    if (rc == 0) {
        rely_on_tpm(data_fd);
        return;
    }
    log_warn("the TPM is not used: %s", why->text);
    record_problem(data_fd, why->text);
}

static int open_in_use(int data_fd, const struct disk_key_options *o, struct disk_key *key,
                       struct err *err)
{
    struct err why = {0};
    const bool is_plain = disk_key_load_plain(data_fd, key->bytes);
    const int rc = is_plain && o->sealing_off ? 0 : load_sealed(data_fd, o, key->bytes, &why);
    if (rc < 0 && !is_plain) {
        const int recovery_rc = recover(data_fd, o, key->bytes);
        if (recovery_rc < 0)
            return refuse(rc, why.text, recovery_rc, err);
        log_warn("the recovery passphrase has unlocked the disk, because: %s", why.text);
    }
    key->present = true;
    if (!o->sealing_off) {
        seal_again(data_fd, o, key->bytes, rc, &why);
        return 0;
    }
    if (!is_plain)
        store_plain(data_fd, key->bytes);
    erase(data_fd, DISK_KEY_PROBLEM_FILE);
    return 0;
}

/* The passphrase of an earlier key must not be taken for this one's. */
static int create(int data_fd, struct tpm tpm, uint8_t key[DISK_KEY_BYTES], struct err *err)
{
    crypto_random(key, DISK_KEY_BYTES);
    int rc = secret_file_remove(data_fd, DISK_PASSPHRASE_FILE, err);
    if (rc == 0 && (rc = seal(data_fd, tpm, key, err)) == 0)
        log_info("created the disk key, sealed by the TPM");
    return rc;
}

/* A node that has never relied on its TPM works without it. */
static int open_unused(int data_fd, const struct disk_key_options *o, struct disk_key *key,
                       struct err *err)
{
    struct err why = {0};
    if (o->sealing_off) {
        erase(data_fd, DISK_KEY_PROBLEM_FILE);
        return 0;
    }
    int rc = load_sealed(data_fd, o, key->bytes, &why);
    if (rc < 0 && rc != -E_INVALID && rc != -E_NOT_FOUND && rc != -E_PERM)
        return refuse(rc, why.text, -E_NOT_FOUND, err);
    if (rc == -E_INVALID)
        rc = create(data_fd, o->tpm, key->bytes, &why);
    key->present = rc == 0;
    if (key->present) {
        rely_on_tpm(data_fd);
        return 0;
    }
    log_err("the TPM is not used, so keys are stored in clear text: %s", why.text);
    record_problem(data_fd, why.text);
    return 0;
}

int disk_key_open(int data_fd, const struct disk_key_options *o, struct disk_key *ret_key,
                  struct err *err)
{
    struct disk_key key = {0};
    int rc = find_encrypted(data_fd, &key.in_use, err);
    if (rc == 0)
        rc = key.in_use ? open_in_use(data_fd, o, &key, err) : open_unused(data_fd, o, &key, err);
    if (rc == 0)
        *ret_key = key;
    mem_wipe(&key, sizeof key);
    return rc;
}
