/* Keys of a sealed backup. See backup.h. */
#include <string.h>

#include "controlplane/store/backup/backup_int.h"
#include "controlplane/store/disk/format.h"

int backup_derive(const uint8_t master[SHA256_BYTES], const char *purpose,
                  const uint8_t id[BACKUP_SALT], uint8_t ret_key[SHA256_BYTES])
{
    char message[64 + BACKUP_SALT];
    size_t n = strlen(purpose);
    memcpy(message, purpose, n);
    memcpy(message + n, id, BACKUP_SALT);
    return hmac_sha256(str_make(master, SHA256_BYTES), str_make(message, n + BACKUP_SALT), ret_key);
}

void backup_nonce(uint64_t number, uint8_t ret_nonce[AEAD_NONCE_BYTES])
{
    memset(ret_nonce, 0, AEAD_NONCE_BYTES);
    put_u64(ret_nonce, number);
}

int backup_seal_new(const uint8_t master[SHA256_BYTES], const uint8_t salt[BACKUP_SALT],
                    uint32_t rounds, struct backup_seal *ret_seal)
{
    struct backup_seal s = {.rounds = rounds};
    memcpy(s.salt, salt, BACKUP_SALT);
    crypto_random(s.id, sizeof s.id);
    int rc = backup_derive(master, "check", s.id, s.check);
    if (rc == 0)
        rc = backup_derive(master, "values", s.id, s.values_key);
    if (rc == 0)
        *ret_seal = s;
    mem_wipe(&s, sizeof s);
    return rc;
}

int backup_keys_seal(const uint8_t master[SHA256_BYTES], const struct backup_seal *seal,
                     struct str pem, struct buf *out)
{
    uint8_t key[AEAD_KEY_BYTES], nonce[AEAD_NONCE_BYTES];
    struct crypto_aead *a;
    int rc = backup_derive(master, "keys", seal->id, key);
    if (rc == 0)
        rc = crypto_aead_new(key, &a);
    mem_wipe(key, sizeof key);
    if (rc < 0)
        return rc;
    backup_nonce(0, nonce);
    rc = crypto_aead_seal(a, nonce, STR(""), pem, out);
    crypto_aead_free(a);
    return rc;
}

int backup_keys_open(const uint8_t master[SHA256_BYTES], const uint8_t id[BACKUP_SALT],
                     struct str sealed, struct buf *out)
{
    uint8_t key[AEAD_KEY_BYTES], nonce[AEAD_NONCE_BYTES];
    struct crypto_aead *a;
    int rc = backup_derive(master, "keys", id, key);
    if (rc == 0)
        rc = crypto_aead_new(key, &a);
    mem_wipe(key, sizeof key);
    if (rc < 0)
        return rc;
    backup_nonce(0, nonce);
    rc = crypto_aead_open(a, nonce, STR(""), sealed, out);
    crypto_aead_free(a);
    return rc;
}
