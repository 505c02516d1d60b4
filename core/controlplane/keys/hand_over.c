/* See hand_over.h. */
#include "controlplane/keys/hand_over.h"

#include <string.h>

enum { VERSION = 1, HEAD = 3, DER_MOST = 256 };

/* Bound to both public keys: an answer to another question opens nothing. */
static int derive(const struct crypto_key *own, const struct crypto_key *other, struct str fresh,
                  const struct crypto_key *receiver, struct crypto_aead **ret_aead)
{
    uint8_t secret[32], key[SHA256_BYTES];
    CLEANUP_BUF struct buf said;
    buf_init(&said, 4 * DER_MOST);
    buf_puts(&said, "keelson hand-over 1");
    buf_append_str(&said, fresh);
    int rc = crypto_key_public_der(receiver, &said);
    if (rc == 0)
        rc = said.failed ? -E_NOMEM : crypto_agree(own, other, secret);
    if (rc == 0)
        rc = hmac_sha256(str_make(secret, sizeof secret), buf_str(&said), key);
    if (rc == 0)
        rc = crypto_aead_new(key, ret_aead);
    mem_wipe(secret, sizeof secret);
    mem_wipe(key, sizeof key);
    return rc;
}

static void put_texts(struct buf *plain, const struct str texts[HAND_OVER_TEXTS])
{
    for (int i = 0; i < HAND_OVER_TEXTS; i++) {
        unsigned char n[4];
        for (int k = 0; k < 4; k++)
            n[k] = (unsigned char)(texts[i].n >> 8 * k);
        buf_append(plain, n, sizeof n);
        buf_append_str(plain, texts[i]);
    }
}

static bool get_texts(struct str plain, struct str ret_texts[HAND_OVER_TEXTS])
{
    for (int i = 0; i < HAND_OVER_TEXTS; i++) {
        size_t n = 0;
        if (plain.n < 4)
            return false;
        for (int k = 0; k < 4; k++)
            n |= (size_t)(unsigned char)plain.p[k] << 8 * k;
        if (n > plain.n - 4)
            return false;
        ret_texts[i] = str_make(plain.p + 4, n);
        plain = str_make(plain.p + 4 + n, plain.n - 4 - n);
    }
    return plain.n == 0;
}

static int seal_with(struct crypto_aead *aead, const struct str texts[HAND_OVER_TEXTS], struct buf *out)
{
    uint8_t nonce[AEAD_NONCE_BYTES];
    CLEANUP_BUF struct buf plain;
    buf_init(&plain, HAND_OVER_MOST);
    put_texts(&plain, texts);
    crypto_random(nonce, sizeof nonce);
    buf_append(out, nonce, sizeof nonce);
    int rc = plain.failed ? -E_TOO_LARGE : crypto_aead_seal(aead, nonce, STR(""), buf_str(&plain), out);
    if (plain.data)
        mem_wipe(plain.data, plain.cap);
    return rc;
}

int hand_over_seal(const struct crypto_key *to, const struct str texts[HAND_OVER_TEXTS], struct buf *out,
                   struct err *err)
{
    struct crypto_key *fresh = NULL;
    struct crypto_aead *aead = NULL;
    CLEANUP_BUF struct buf der;
    buf_init(&der, DER_MOST);
    int rc = crypto_key_generate(&fresh, err);
    if (rc == 0)
        rc = crypto_key_public_der(fresh, &der);
    if (rc == 0)
        rc = derive(fresh, to, buf_str(&der), to, &aead);
    if (rc == 0) {
        unsigned char head[HEAD] = {VERSION, (unsigned char)buf_len(&der), (unsigned char)(buf_len(&der) >> 8)};
        buf_append(out, head, sizeof head);
        buf_append_str(out, buf_str(&der));
        rc = seal_with(aead, texts, out);
    }
    crypto_aead_free(aead);
    crypto_key_free(fresh);
    return rc < 0 ? err_set(err, -rc, "encrypting the cluster's keys: %s", err_text(rc)) : 0;
}

static int open_with(const struct crypto_key *own, struct str der, struct str rest, struct buf *plain, struct err *err)
{
    struct crypto_key *fresh = NULL;
    struct crypto_aead *aead = NULL;
    int rc = crypto_key_public_parse_der(der, &fresh, err);
    if (rc == 0)
        rc = derive(own, fresh, der, own, &aead);
    if (rc == 0)
        rc = crypto_aead_open(aead, (const uint8_t *)rest.p, STR(""),
                              str_make(rest.p + AEAD_NONCE_BYTES, rest.n - AEAD_NONCE_BYTES), plain);
    crypto_aead_free(aead);
    crypto_key_free(fresh);
    return rc;
}

int hand_over_open(const struct crypto_key *own, struct str sealed, struct buf *plain,
                   struct str ret_texts[HAND_OVER_TEXTS], struct err *err)
{
    size_t n = sealed.n < HEAD ? 0 : (size_t)(unsigned char)sealed.p[1] | (size_t)(unsigned char)sealed.p[2] << 8;
    if (sealed.n < HEAD || sealed.p[0] != VERSION || !n || n > DER_MOST || sealed.n > HAND_OVER_SEALED_MAX ||
        sealed.n < HEAD + n + AEAD_NONCE_BYTES + AEAD_TAG_BYTES)
        return err_set(err, E_INVALID, "the cluster's keys: malformed");
    struct str der = str_make(sealed.p + HEAD, n), rest = str_make(der.p + n, sealed.n - HEAD - n);
    int rc = open_with(own, der, rest, plain, err);
    if (rc == 0 && !get_texts(buf_str(plain), ret_texts))
        rc = -E_INVALID;
    return rc < 0 ? err_set(err, -rc, "the cluster's keys were not encrypted for this node, or were modified in transit") : 0;
}
