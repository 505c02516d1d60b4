/* AES-256-GCM by OpenSSL. See lib/port/crypto.h. */
#include <limits.h>

#include "drivers/crypto/openssl_util.h"
#include "lib/base/assert.h"
#include "lib/base/mem.h"
#include "lib/port/crypto.h"

struct crypto_aead {
    EVP_CIPHER_CTX *cipher;
};

int crypto_aead_new(const uint8_t key[AEAD_KEY_BYTES], struct crypto_aead **ret_aead)
{
    struct crypto_aead *a = mem_zalloc(sizeof *a);
    if (!a)
        return -E_NOMEM;
    a->cipher = EVP_CIPHER_CTX_new();
    if (!a->cipher || !EVP_EncryptInit_ex2(a->cipher, EVP_aes_256_gcm(), key, NULL, NULL)) {
        ERR_clear_error();
        crypto_aead_free(a);
        return -E_NOMEM;
    }
    *ret_aead = a;
    return 0;
}

void crypto_aead_free(struct crypto_aead *a)
{
    if (!a)
        return;
    EVP_CIPHER_CTX_free(a->cipher);
    mem_free(a);
}

/* In place. Once the key is set, OpenSSL allocates nothing, and fails only on misuse. */
static void transform(struct crypto_aead *a, bool encrypt, const uint8_t nonce[AEAD_NONCE_BYTES],
                      struct str extra, void *p, size_t n)
{
    int written = 0;
    ASSERT(n <= INT_MAX && extra.n <= INT_MAX);
    const bool ok =
        EVP_CipherInit_ex2(a->cipher, NULL, NULL, nonce, encrypt, NULL) &&
        (!extra.n || EVP_CipherUpdate(a->cipher, NULL, &written, bytes_of(extra), (int)extra.n)) &&
        (!n || EVP_CipherUpdate(a->cipher, p, &written, p, (int)n));
    ASSERT(ok);
}

void crypto_aead_seal_at(struct crypto_aead *a, const uint8_t nonce[AEAD_NONCE_BYTES],
                         struct str extra, void *p, size_t n, uint8_t ret_tag[AEAD_TAG_BYTES])
{
    unsigned char none[1];
    int written = 0;
    transform(a, true, nonce, extra, p, n);
    const bool ok = EVP_CipherFinal_ex(a->cipher, none, &written) &&
                    EVP_CIPHER_CTX_ctrl(a->cipher, EVP_CTRL_AEAD_GET_TAG, AEAD_TAG_BYTES, ret_tag);
    ASSERT(ok);
}

int crypto_aead_open_at(struct crypto_aead *a, const uint8_t nonce[AEAD_NONCE_BYTES],
                        struct str extra, void *p, size_t n, const uint8_t tag[AEAD_TAG_BYTES])
{
    unsigned char none[1];
    int written = 0;
    transform(a, false, nonce, extra, p, n);
    if (EVP_CIPHER_CTX_ctrl(a->cipher, EVP_CTRL_AEAD_SET_TAG, AEAD_TAG_BYTES, (void *)tag) == 1 &&
        EVP_CipherFinal_ex(a->cipher, none, &written) == 1)
        return 0;
    ERR_clear_error();
    mem_wipe(p, n);
    return -E_CORRUPT;
}

int crypto_aead_seal(struct crypto_aead *a, const uint8_t nonce[AEAD_NONCE_BYTES], struct str extra,
                     struct str plain, struct buf *out)
{
    unsigned char *p = (void *)buf_reserve(out, plain.n + AEAD_TAG_BYTES);
    if (!p)
        return -E_NOMEM;
    if (plain.n)
        memcpy(p, plain.p, plain.n);
    crypto_aead_seal_at(a, nonce, extra, p, plain.n, p + plain.n);
    buf_commit(out, plain.n + AEAD_TAG_BYTES);
    return 0;
}

int crypto_aead_open(struct crypto_aead *a, const uint8_t nonce[AEAD_NONCE_BYTES], struct str extra,
                     struct str sealed, struct buf *out)
{
    if (sealed.n < AEAD_TAG_BYTES)
        return -E_CORRUPT;
    size_t n = sealed.n - AEAD_TAG_BYTES;
    unsigned char *p = (void *)buf_reserve(out, n);
    if (!p)
        return -E_NOMEM;
    if (n)
        memcpy(p, sealed.p, n);
    int rc = crypto_aead_open_at(a, nonce, extra, p, n, bytes_of(sealed) + n);
    if (rc == 0)
        buf_commit(out, n);
    return rc;
}
