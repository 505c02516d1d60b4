/* See volume_key.h. */
#include "controlplane/keys/volume_key.h"

#include <stddef.h>

#include "lib/port/file.h"
#include "lib/port/key_wrap.h"

#define MAGIC "keelson-volume-key-1\n"

enum { WRAPPED_BYTES = WRAP_OVERHEAD_BYTES + VOLUME_KEY_BYTES, COPIES = 2 };

static const char *const names[COPIES] = {VOLUME_KEY_FILE, VOLUME_KEY_COPY};
static const char *const temporary[COPIES] = {VOLUME_KEY_FILE ".new", VOLUME_KEY_COPY ".new"};

struct stored {
    char magic[sizeof MAGIC - 1];
    uint8_t by_node[WRAPPED_BYTES];
    uint8_t record[DISK_PASSPHRASE_RECORD_BYTES];
    uint8_t by_record[WRAPPED_BYTES];
    uint8_t digest[SHA256_BYTES];
};
_Static_assert(_Alignof(struct stored) == 1, "it has no padding, and is stored as it is");

static void digest_of(const struct stored *s, uint8_t ret_digest[SHA256_BYTES])
{
    sha256_of(str_make(s, offsetof(struct stored, digest)), ret_digest);
}

static int read_copy(int dir_fd, const char *name, struct stored *ret_stored, struct err *err)
{
    struct {
        struct stored s;
        char more[2];
    } file = {0};
    uint8_t digest[SHA256_BYTES];
    size_t n = 0;
    const int rc = file_read(dir_fd, name, (char *)&file, sizeof file, &n, err);
    if (rc < 0 && rc != -E_TOO_LARGE)
        return rc;
    digest_of(&file.s, digest);
    if (rc < 0 || n != sizeof file.s || memcmp(file.s.magic, MAGIC, sizeof file.s.magic) != 0 ||
        memcmp(digest, file.s.digest, sizeof digest) != 0)
        return err_set(err, E_CORRUPT, "%s is damaged", name);
    *ret_stored = file.s;
    return 0;
}

/* Returns how many different ones are intact, or else the most telling failure. */
static int read_copies(int dir_fd, struct stored ret_copies[COPIES], struct err *err)
{
    struct err worst = {0};
    int count = 0;
    for (size_t i = 0; i < COPIES; i++) {
        struct err why = {0};
        const int rc = read_copy(dir_fd, names[i], &ret_copies[count], &why);
        if (rc == 0)
            count += !count || memcmp(&ret_copies[0], &ret_copies[1], sizeof *ret_copies) != 0;
        else if (!worst.code || worst.code == E_NOT_FOUND)
            worst = why;
    }
    return count ? count : err_set(err, worst.code, "%s", worst.text);
}

static bool unwrap(const uint8_t *with, const uint8_t wrapped[WRAPPED_BYTES],
                   uint8_t ret_key[VOLUME_KEY_BYTES])
{
    uint8_t derived[SHA256_BYTES];
    const bool opened =
        with && hmac_sha256(str_make(with, DISK_KEY_BYTES), STR(MAGIC), derived) == 0 &&
        crypto_unwrap(derived, STR(MAGIC), str_make(wrapped, WRAPPED_BYTES), ret_key) == 0;
    mem_wipe(derived, sizeof derived);
    return opened;
}

static bool unwrap_by_passphrase(const struct stored *s, struct str passphrase,
                                 uint8_t ret_key[VOLUME_KEY_BYTES])
{
    uint8_t with[DISK_KEY_BYTES];
    const bool opened = passphrase.n &&
                        disk_passphrase_unlock_record(s->record, passphrase, with, NULL) == 0 &&
                        unwrap(with, s->by_record, ret_key);
    mem_wipe(with, sizeof with);
    return opened;
}

int volume_key_open(int dir_fd, const struct volume_key_secrets *secrets,
                    uint8_t ret_key[VOLUME_KEY_BYTES], struct err *err)
{
    enum { KEYS = sizeof secrets->node_keys / sizeof secrets->node_keys[0] };
    enum { PASSPHRASES = sizeof secrets->passphrases / sizeof secrets->passphrases[0] };
    struct stored copies[COPIES] = {0};
    bool has_passphrase = false;
    const int count = read_copies(dir_fd, copies, err);
    if (count < 0)
        return count;
    for (const struct stored *s = copies; s < copies + count; s++)
        for (size_t i = 0; i < KEYS; i++)
            if (unwrap(secrets->node_keys[i], s->by_node, ret_key))
                return 0;
    for (const struct stored *s = copies; s < copies + count; s++) {
        has_passphrase |= s->record[0] != 0;
        for (size_t i = 0; i < PASSPHRASES; i++)
            if (unwrap_by_passphrase(s, secrets->passphrases[i], ret_key))
                return 0;
    }
    return has_passphrase
               ? err_set(
                     err, E_FORBIDDEN,
                     "the key needs the recovery passphrase of the node that last had this disk")
               : err_set(err, E_PERM,
                         "only the node that last had this disk can open the key, since it had no "
                         "recovery passphrase");
}

/* A field that is right stays, because each wrapping differs. */
static int wrap(const uint8_t *with, const uint8_t key[VOLUME_KEY_BYTES],
                uint8_t wrapped[WRAPPED_BYTES])
{
    uint8_t stored[VOLUME_KEY_BYTES], derived[SHA256_BYTES];
    const bool is_right = unwrap(with, wrapped, stored) && crypto_equal(stored, key, sizeof stored);
    mem_wipe(stored, sizeof stored);
    if (is_right)
        return 0;
    int rc = hmac_sha256(str_make(with, DISK_KEY_BYTES), STR(MAGIC), derived);
    if (rc == 0)
        rc = crypto_wrap(derived, STR(MAGIC), str_make(key, VOLUME_KEY_BYTES), wrapped);
    mem_wipe(derived, sizeof derived);
    return rc;
}

int volume_key_store(int dir_fd, const uint8_t key[VOLUME_KEY_BYTES],
                     const struct volume_key_owner *owner, struct err *err)
{
    struct stored copies[COPIES] = {0}, *s = &copies[0];
    bool changed = false;
    int rc = owner->is_new ? 0 : read_copies(dir_fd, copies, err);
    if (rc < 0)
        return rc;
    memcpy(s->magic, MAGIC, sizeof s->magic);
    if (owner->record)
        memcpy(s->record, owner->record, sizeof s->record);
    if ((rc = wrap(owner->node_key, key, s->by_node)) < 0 ||
        (owner->record && (rc = wrap(owner->node_key, key, s->by_record)) < 0))
        return err_set(err, -rc, "%s", err_text(rc));
    digest_of(s, s->digest);
    for (size_t i = 0; rc == 0 && i < COPIES; i++) {
        struct stored old;
        if (read_copy(dir_fd, names[i], &old, NULL) < 0 || memcmp(&old, s, sizeof old) != 0) {
            rc = file_replace_secret(dir_fd, names[i], str_make(s, sizeof *s), 0600, err);
            changed = true;
        } else if (file_exists(dir_fd, temporary[i])) { /* with the previous passphrase */
            rc = file_erase(dir_fd, temporary[i], err);
        }
    }
    return rc < 0 ? rc : changed;
}
