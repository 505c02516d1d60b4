/* See disk_passphrase.h. */
#include "controlplane/keys/disk_passphrase.h"

#include <stddef.h>

#include "controlplane/store/disk/format.h"
#include "lib/base/log.h"
#include "lib/codec/passphrase_text.h"
#include "lib/port/file.h"
#include "lib/port/key_wrap.h"

#define MAGIC "keelson-recovery-1\n"

enum { SALT_BYTES = 16, ROUNDS_MAX = 10 * 1000 * 1000 };

struct record {
    char magic[sizeof MAGIC - 1];
    uint8_t is_fallback;
    uint8_t rounds[4];
    uint8_t salt[SALT_BYTES];
    uint8_t wrapped[KEY_WRAP_BYTES];
    uint8_t passphrase_mac[SHA256_BYTES];
    uint8_t mac[SHA256_BYTES];
};
_Static_assert(_Alignof(struct record) == 1, "it has no padding, and is stored as it is");
_Static_assert(sizeof(struct record) == DISK_PASSPHRASE_RECORD_BYTES, "disk_passphrase.h");

#define FIELDS_BEFORE(r, member) str_make((r), offsetof(struct record, member))

static int parse_record(struct str text, struct record *ret_record, struct err *err)
{
    const uint32_t rounds =
        text.n == sizeof *ret_record ? get_u32(text.p + offsetof(struct record, rounds)) : 0;
    if (!rounds || rounds > ROUNDS_MAX || !str_starts(text, STR(MAGIC)))
        return err_set(err, E_CORRUPT, DISK_PASSPHRASE_FILE " is damaged");
    memcpy(ret_record, text.p, text.n);
    return 0;
}

static int read_record(int data_fd, struct record *ret_record, struct err *err)
{
    char text[sizeof *ret_record + 2];
    size_t n = 0;
    if (!file_exists(data_fd, DISK_PASSPHRASE_FILE))
        return err_set(err, E_NOT_FOUND, "this node has no recovery passphrase");
    const int rc = file_read(data_fd, DISK_PASSPHRASE_FILE, text, sizeof text, &n, err);
    if (rc < 0 && rc != -E_TOO_LARGE)
        return rc;
    return parse_record(str_make(text, rc == 0 ? n : 0), ret_record, err);
}

static int record_mac(const struct record *r, const uint8_t key[DISK_KEY_BYTES],
                      uint8_t ret_mac[SHA256_BYTES])
{
    return hmac_sha256(str_make(key, DISK_KEY_BYTES), FIELDS_BEFORE(r, mac), ret_mac);
}

static int passphrase_mac(const struct record *r, const uint8_t key[DISK_KEY_BYTES],
                          struct str passphrase, uint8_t ret_mac[SHA256_BYTES])
{
    uint8_t mac_key[SHA256_BYTES];
    int rc = hmac_sha256(str_make(key, DISK_KEY_BYTES), FIELDS_BEFORE(r, passphrase_mac), mac_key);
    if (rc == 0)
        rc = hmac_sha256(str_make(mac_key, sizeof mac_key), str_trim(passphrase), ret_mac);
    mem_wipe(mac_key, sizeof mac_key);
    return rc;
}

static int derive(const struct record *r, struct str passphrase, uint8_t ret_key[SHA256_BYTES])
{
    return crypto_pbkdf2(str_trim(passphrase), str_make(r->salt, sizeof r->salt),
                         get_u32(r->rounds), ret_key);
}

/* False unless the file is intact and holds this key. */
static bool read_own(int data_fd, const uint8_t key[DISK_KEY_BYTES], struct record *r)
{
    uint8_t mac[SHA256_BYTES];
    return read_record(data_fd, r, NULL) == 0 && record_mac(r, key, mac) == 0 &&
           crypto_equal(mac, r->mac, sizeof mac);
}

static bool matches(const struct record *r, const uint8_t key[DISK_KEY_BYTES],
                    struct str passphrase)
{
    uint8_t mac[SHA256_BYTES];
    return passphrase.n && passphrase_mac(r, key, passphrase, mac) == 0 &&
           crypto_equal(mac, r->passphrase_mac, sizeof mac);
}

bool disk_passphrase_is_set(int data_fd, const uint8_t key[DISK_KEY_BYTES])
{
    struct record r = {0};
    return read_own(data_fd, key, &r);
}

bool disk_passphrase_matches(int data_fd, const uint8_t key[DISK_KEY_BYTES], struct str passphrase)
{
    struct record r = {0};
    return read_own(data_fd, key, &r) && matches(&r, key, passphrase);
}

bool disk_passphrase_is_current(int data_fd, const uint8_t key[DISK_KEY_BYTES],
                                struct disk_passphrase p)
{
    struct record r = {0};
    if (!p.text.n)
        return true;
    if (!read_own(data_fd, key, &r))
        return false;
    return r.is_fallback ? p.is_fallback && matches(&r, key, p.text)
                         : p.is_fallback || matches(&r, key, p.text);
}

static int make_record(const uint8_t key[DISK_KEY_BYTES], struct disk_passphrase p, uint32_t rounds,
                       struct record *r)
{
    uint8_t derived[SHA256_BYTES];
    memcpy(r->magic, MAGIC, sizeof r->magic);
    r->is_fallback = p.is_fallback;
    put_u32(r->rounds, rounds);
    crypto_random(r->salt, sizeof r->salt);
    int rc = derive(r, p.text, derived);
    if (rc == 0)
        rc = crypto_key_wrap(derived, FIELDS_BEFORE(r, wrapped), key, r->wrapped);
    mem_wipe(derived, sizeof derived);
    if (rc == 0)
        rc = passphrase_mac(r, key, p.text, r->passphrase_mac);
    return rc < 0 ? rc : record_mac(r, key, r->mac);
}

int disk_passphrase_store(int data_fd, const uint8_t key[DISK_KEY_BYTES], struct disk_passphrase p,
                          uint32_t rounds, struct err *err)
{
    struct record r = {0};
    if (disk_passphrase_is_current(data_fd, key, p)) /* a power cut can leave the previous file */
        return file_erase(data_fd, DISK_PASSPHRASE_FILE ".new", err);
    int rc = make_record(key, p, rounds, &r);
    if (rc < 0)
        return err_set(err, -rc, "%s", err_text(rc));
    rc = file_replace_secret(data_fd, DISK_PASSPHRASE_FILE, str_make(&r, sizeof r), 0600, err);
    if (rc == 0)
        log_info("%s now unlocks this disk without the TPM",
                 p.is_fallback ? "backup.passphrase" : "encryption.recovery_passphrase");
    return rc;
}

static int unwrap(const struct record *r, struct str passphrase, uint8_t ret_key[DISK_KEY_BYTES])
{
    uint8_t derived[SHA256_BYTES], key[DISK_KEY_BYTES];
    int rc = derive(r, passphrase, derived);
    if (rc == 0)
        rc = crypto_key_unwrap(derived, FIELDS_BEFORE(r, wrapped), r->wrapped, key);
    if (rc == 0)
        memcpy(ret_key, key, sizeof key);
    mem_wipe(derived, sizeof derived);
    mem_wipe(key, sizeof key);
    return rc;
}

int disk_passphrase_unlock_record(const uint8_t record[DISK_PASSPHRASE_RECORD_BYTES],
                                  struct str passphrase, uint8_t ret_key[DISK_KEY_BYTES],
                                  struct err *err)
{
    const struct str trimmed = passphrase_trim(passphrase);
    struct record r = {0};
    int rc = parse_record(str_make(record, sizeof r), &r, err);
    if (rc < 0)
        return rc;
    rc = unwrap(&r, trimmed, ret_key);
    /* In 0.3.0, `keelson config new` made a file's byte order mark part of the passphrase. */
    if (rc == -E_CORRUPT && trimmed.n != str_trim(passphrase).n)
        rc = unwrap(&r, passphrase, ret_key);
    if (rc == -E_CORRUPT)
        return err_set(err, E_FORBIDDEN,
                       "wrong passphrase: this disk needs the last %s of its node",
                       r.is_fallback ? "backup.passphrase" : "encryption.recovery_passphrase");
    return rc < 0 ? err_set(err, -rc, "%s", err_text(rc)) : 0;
}

int disk_passphrase_unlock(int data_fd, struct str passphrase, uint8_t ret_key[DISK_KEY_BYTES],
                           struct err *err)
{
    struct record r = {0};
    const int rc = read_record(data_fd, &r, err);
    return rc < 0 ? rc
                  : disk_passphrase_unlock_record((const uint8_t *)&r, passphrase, ret_key, err);
}

bool disk_passphrase_read_record(int data_fd, const uint8_t key[DISK_KEY_BYTES],
                                 uint8_t ret_record[DISK_PASSPHRASE_RECORD_BYTES])
{
    struct record r = {0};
    if (!read_own(data_fd, key, &r))
        return false;
    memcpy(ret_record, &r, sizeof r);
    return true;
}
