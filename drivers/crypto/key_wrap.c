/* See lib/port/key_wrap.h. */
#include "lib/port/key_wrap.h"

#include <bearssl.h>

struct cipher {
    br_aes_gen_ctr_keys aes;
    br_gcm_context gcm;
};

static void cipher_wipe(struct cipher *c)
{
    mem_wipe(c, sizeof *c);
}
#define CLEANUP_CIPHER __attribute__((cleanup(cipher_wipe)))

static void begin(struct cipher *c, const uint8_t key[AEAD_KEY_BYTES], const uint8_t *nonce,
                  struct str extra)
{
    const br_block_ctr_class *aes = br_aes_x86ni_ctr_get_vtable();
    const br_ghash ghash = br_ghash_pclmul_get();
    (aes ? aes : &br_aes_ct64_ctr_vtable)->init(&c->aes.vtable, key, AEAD_KEY_BYTES);
    br_gcm_init(&c->gcm, &c->aes.vtable, ghash ? ghash : br_ghash_ctmul64);
    br_gcm_reset(&c->gcm, nonce, AEAD_NONCE_BYTES);
    br_gcm_aad_inject(&c->gcm, extra.p, extra.n);
    br_gcm_flip(&c->gcm);
}

int crypto_wrap(const uint8_t with[AEAD_KEY_BYTES], struct str extra, struct str plain,
                uint8_t *ret_wrapped)
{
    CLEANUP_CIPHER struct cipher c;
    uint8_t *body = ret_wrapped + AEAD_NONCE_BYTES;
    crypto_random(ret_wrapped, AEAD_NONCE_BYTES);
    begin(&c, with, ret_wrapped, extra);
    if (plain.n)
        memmove(body, plain.p, plain.n);
    br_gcm_run(&c.gcm, 1, body, plain.n);
    br_gcm_get_tag(&c.gcm, body + plain.n);
    return 0;
}

int crypto_unwrap(const uint8_t with[AEAD_KEY_BYTES], struct str extra, struct str wrapped,
                  uint8_t *ret_plain)
{
    if (wrapped.n < WRAP_OVERHEAD_BYTES)
        return -E_CORRUPT;
    CLEANUP_CIPHER struct cipher c;
    const uint8_t *nonce = (const uint8_t *)wrapped.p, *body = nonce + AEAD_NONCE_BYTES;
    const size_t n = wrapped.n - WRAP_OVERHEAD_BYTES;
    begin(&c, with, nonce, extra);
    if (n)
        memmove(ret_plain, body, n);
    br_gcm_run(&c.gcm, 0, ret_plain, n);
    if (br_gcm_check_tag(&c.gcm, body + n))
        return 0;
    if (n)
        mem_wipe(ret_plain, n);
    return -E_CORRUPT;
}

int crypto_key_wrap(const uint8_t with[AEAD_KEY_BYTES], struct str extra,
                    const uint8_t key[AEAD_KEY_BYTES], uint8_t ret_wrapped[KEY_WRAP_BYTES])
{
    return crypto_wrap(with, extra, str_make(key, AEAD_KEY_BYTES), ret_wrapped);
}

int crypto_key_unwrap(const uint8_t with[AEAD_KEY_BYTES], struct str extra,
                      const uint8_t wrapped[KEY_WRAP_BYTES], uint8_t ret_key[AEAD_KEY_BYTES])
{
    return crypto_unwrap(with, extra, str_make(wrapped, KEY_WRAP_BYTES), ret_key);
}
