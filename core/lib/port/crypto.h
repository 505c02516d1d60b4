/*
 * Digests, random bytes, keys and X.509 certificates. Implemented by drivers/crypto; linked, not
 * called through a table, because there is nothing to simulate.
 *
 * mbedTLS makes the cluster's keys and certificates; OpenSSL parses. Its providers cost a process
 * memory for good. Functions marked "OpenSSL" start them, and so does reading a key that is not P-256.
 */
#ifndef PORT_CRYPTO_H
#define PORT_CRYPTO_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/port/net.h"

enum { SHA256_BYTES = 32, SHA256_HEX = 65 };

struct sha256 {
    _Alignas(8) unsigned char state[128]; /* opaque; no done needed */
};
void sha256_init(struct sha256 *h);
void sha256_update(struct sha256 *h, const void *p, size_t n);
void sha256_final(struct sha256 *h, uint8_t ret_digest[SHA256_BYTES]);
void sha256_of(struct str s, uint8_t ret_digest[SHA256_BYTES]);
void sha1_of(struct str s, uint8_t ret_digest[20]); /* WebSocket handshakes only */

/* From the kernel; blocks only before the kernel's pool is first seeded. Never fails after. */
void crypto_random(void *p, size_t n);
/* UUID version 4, "xxxxxxxx-xxxx-4xxx-...", 36 characters and a NUL. */
void crypto_uuid(char ret_uuid[37]);

bool crypto_equal(const void *a, const void *b, size_t n); /* constant time */

/* ---- sealing with a shared key ---- */
int hmac_sha256(struct str key, struct str message, uint8_t ret_digest[SHA256_BYTES]) MUST_CHECK;
/* PBKDF2 (RFC 8018) with HMAC-SHA-256; OpenSSL. Slow on purpose: not for a loop's thread. -E_NOMEM. */
int crypto_pbkdf2(struct str passphrase, struct str salt, uint32_t rounds, uint8_t ret_key[SHA256_BYTES]) MUST_CHECK;

enum { AEAD_KEY_BYTES = 32, AEAD_NONCE_BYTES = 12, AEAD_TAG_BYTES = 16 };
struct crypto_aead; /* AES-256-GCM (NIST SP 800-38D) under one key; one thread at a time; OpenSSL */

int crypto_aead_new(const uint8_t key[AEAD_KEY_BYTES], struct crypto_aead **ret_aead) MUST_CHECK;
void crypto_aead_free(struct crypto_aead *a); /* wipes it; accepts NULL */
/* Appends the sealed bytes, then the tag. A nonce is never used twice under one key. extra is
 * authenticated, too, but not kept. */
int crypto_aead_seal(struct crypto_aead *a, const uint8_t nonce[AEAD_NONCE_BYTES], struct str extra,
                     struct str plain, struct buf *out) MUST_CHECK;
/* The same in the place of the n bytes at p, the tag apart; needs no memory. */
void crypto_aead_seal_at(struct crypto_aead *a, const uint8_t nonce[AEAD_NONCE_BYTES], struct str extra,
                         void *p, size_t n, uint8_t ret_tag[AEAD_TAG_BYTES]);
/* The reverse. -E_CORRUPT: they are then zeros. */
int crypto_aead_open_at(struct crypto_aead *a, const uint8_t nonce[AEAD_NONCE_BYTES], struct str extra,
                        void *p, size_t n, const uint8_t tag[AEAD_TAG_BYTES]) MUST_CHECK;
/* Appends what was sealed. -E_CORRUPT: not sealed so, under this key; out is as it was. */
int crypto_aead_open(struct crypto_aead *a, const uint8_t nonce[AEAD_NONCE_BYTES], struct str extra,
                     struct str sealed, struct buf *out) MUST_CHECK;

/* ---- keys: P-256 ---- */
struct crypto_key; /* a private key with its public half, or a public key */

int crypto_key_generate(struct crypto_key **ret_key, struct err *err) MUST_CHECK;
/* PEM "EC PRIVATE KEY" or PKCS#8 "PRIVATE KEY"; or a public "PUBLIC KEY". */
int crypto_key_parse(struct str pem, struct crypto_key **ret_key, struct err *err) MUST_CHECK;
int crypto_key_private_pem(const struct crypto_key *k, struct buf *out) MUST_CHECK;
int crypto_key_public_pem(const struct crypto_key *k, struct buf *out) MUST_CHECK;
/* SubjectPublicKeyInfo, DER. */
int crypto_key_public_der(const struct crypto_key *k, struct buf *out) MUST_CHECK;
int crypto_key_public_parse_der(struct str der, struct crypto_key **ret_key, struct err *err) MUST_CHECK;
void crypto_key_free(struct crypto_key *k);
/* ES256 (RFC 7518): SHA-256, signature as r || s, 64 bytes. crypto_jwk_verify verifies it. */
int crypto_sign(const struct crypto_key *k, struct str message, uint8_t ret_sig[64]) MUST_CHECK;
/* ECDH (NIST SP 800-56A): what both private keys give with the other's public half. To be hashed
 * before it is a key. -E_INVALID: the public half is no good. */
int crypto_agree(const struct crypto_key *own, const struct crypto_key *other, uint8_t ret_secret[32]) MUST_CHECK;

/* ---- keys that verify tokens (JWK): RSA of 2048 to 8192 bits, P-256, P-384, P-521, Ed25519; OpenSSL ---- */
struct crypto_jwk;
/* Big-endian numbers. -E_INVALID for what is no good key; -E_NOMEM. */
int crypto_jwk_rsa(struct str n, struct str e, struct crypto_jwk **ret_key) MUST_CHECK;
int crypto_jwk_ec(struct str curve, struct str x, struct str y, struct crypto_jwk **ret_key) MUST_CHECK;
int crypto_jwk_okp(struct str curve, struct str x, struct crypto_jwk **ret_key) MUST_CHECK; /* RFC 8037 */
void crypto_jwk_free(struct crypto_jwk *k); /* accepts NULL */
/* alg: RS256 to RS512, PS256 to PS512, ES256 to ES512, EdDSA; one that does not fit the key is false. */
bool crypto_jwk_verify(const struct crypto_jwk *k, struct str alg, struct str message, struct str sig);

/* ---- certificates ---- */
enum { CERT_USE_SERVER = 1, CERT_USE_CLIENT = 2, CERT_USE_CA = 4 };
enum { CERT_MAX_NAMES = 100, CERT_MAX_ORGS = 32 };

struct cert_profile {
    const char *common_name;
    const char *orgs[CERT_MAX_ORGS];
    size_t org_count;
    const char *dns[CERT_MAX_NAMES];
    size_t dns_count;
    struct net_addr ips[CERT_MAX_NAMES];
    size_t ip_count;
    unsigned use;
    int64_t not_before_s, not_after_s; /* seconds since 1970 */
    int64_t issued_s; /* recorded in the serial number. Required of what can be revoked; else 0 */
};

/* At most one organisation is written (-E_LIMIT). Self-signed when issuer_cert_pem is empty. subject: only its
 * public half is used. Appends PEM. */
int cert_issue(const struct cert_profile *profile, const struct crypto_key *subject,
               const struct crypto_key *issuer_key, struct str issuer_cert_pem, struct buf *out_pem,
               struct err *err) MUST_CHECK;

/* 1.3.6.1.4.1.57683.2 in DER: the subject attribute for the UID of a Kubernetes user. */
#define CERT_UID_OID "\x2b\x06\x01\x04\x01\x83\xc2\x53\x02"

struct cert_info { /* what a certificate says; text is UTF-8, terminated */
    char common_name[256];
    char uid[128]; /* "": none */
    char orgs[CERT_MAX_ORGS][128];
    size_t org_count;
    unsigned use;
    bool is_ca;
    int64_t not_before_s, not_after_s;
    int64_t issued_s;                  /* as in cert_profile; not_before_s if it has none */
    uint8_t fingerprint[SHA256_BYTES]; /* of the DER */
    uint64_t subject_id, issuer_id;    /* cert_name_id of both names */
    bool forbids_sub_ca;               /* a CA with a path length of 0; only from cert_parse */
    uint8_t public_hash[SHA256_BYTES]; /* see cert_public_hash */
};
/* A hash of a distinguished name, to tell which of a cluster's CAs issued a certificate. */
uint64_t cert_name_id(struct str name_der);
int cert_parse(struct str pem_or_der, struct cert_info *ret_info, struct err *err) MUST_CHECK;

/* SHA-256 over the first certificate's SubjectPublicKeyInfo, which pins a CA (RFC 7469). */
int cert_public_hash(struct str pem_or_der, uint8_t ret_digest[SHA256_BYTES], struct err *err) MUST_CHECK;
/* Does the certificate hold the public half of this key? */
bool cert_is_of_key(struct str cert_pem, const struct crypto_key *key);

/* ---- certificates of outside parties, whatever their algorithms and extensions; OpenSSL ---- */
struct cert_outline {
    bool is_ca;
    int64_t not_before_s, not_after_s, issued_s;
    uint64_t subject_id, issuer_id; /* as in cert_info */
    uint8_t fingerprint[SHA256_BYTES], public_hash[SHA256_BYTES]; /* see cert_public_hash */
};
/* Of the first certificate; nothing is verified. -E_SYNTAX, -E_NOMEM. */
int cert_outline(struct str pem, struct cert_outline *ret_outline) MUST_CHECK;
/* Does the first certificate hold the public half of this unencrypted private key? */
bool cert_matches_key_pem(struct str cert_pem, struct str key_pem);

/* ---- certificate requests (PKCS #10); OpenSSL reads them ---- */
/* A request with the key's public half, signed by it: subject and names of the profile; the rest of it
 * is not said. Appends PEM. */
int csr_make(const struct cert_profile *profile, const struct crypto_key *key, struct buf *out_pem,
             struct err *err) MUST_CHECK;
struct csr_info {
    char common_name[256];
    char orgs[CERT_MAX_ORGS][128];
    size_t org_count;
    char dns[CERT_MAX_NAMES][256];
    size_t dns_count;
    struct net_addr ips[CERT_MAX_NAMES];
    size_t ip_count;
    unsigned other_attributes, other_names; /* of the subject; e-mail addresses and URIs */
};
/* PEM or DER. The request's own signature is checked. -E_INVALID or another for what is no good. */
int csr_parse(struct str pem, struct csr_info *ret_info, struct err *err) MUST_CHECK;

/* As cert_public_hash of a certificate with the request's key. DER; the signature is checked, the rest of
 * it is not looked at. -E_INVALID or another for what is no good. */
int csr_public_hash(struct str der, uint8_t ret_digest[SHA256_BYTES], struct err *err) MUST_CHECK;

struct csr_grant {
    bool digital_signature, key_encipherment;
    unsigned use; /* CERT_USE_SERVER, CERT_USE_CLIENT */
    int64_t not_before_s, not_after_s, issued_s;
};
/* A certificate with the request's key (RSA, ECDSA or Ed25519), subject and names. Appends
 * PEM. Whether they may be granted is for the caller to decide. */
int csr_issue(struct str csr_pem, const struct csr_grant *grant, const struct crypto_key *issuer_key,
              struct str issuer_cert_pem, struct buf *out_pem, struct err *err) MUST_CHECK;

#endif
