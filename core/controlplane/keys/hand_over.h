/*
 * The cluster's keys on their way from one control-plane node's role `keys` to another's: sealed so
 * that nobody between them can read them (ECDH on P-256 with a fresh key, HMAC-SHA256, AES-256-GCM).
 *
 * Sealed: u8 version (1), u16 n little-endian, n bytes: the fresh public key (SubjectPublicKeyInfo),
 * 12 bytes nonce, ciphertext, 16 bytes tag. Inside: four texts, each u32 n and n bytes of PEM: CA
 * certificate and key, peer CA certificate and key. After a rotation, the first is the set of CAs
 * (ca_set.h), the second has its keys, and the others are empty.
 */
#ifndef KEYS_HAND_OVER_H
#define KEYS_HAND_OVER_H

#include "lib/base/buf.h"
#include "lib/port/crypto.h"

enum { HAND_OVER_TEXTS = 4, HAND_OVER_MOST = 34 * 1024, HAND_OVER_SEALED_MAX = HAND_OVER_MOST + 1024 };

/* Appends. to: the receiver's public half. */
int hand_over_seal(const struct crypto_key *to, const struct str texts[HAND_OVER_TEXTS], struct buf *out,
                   struct err *err) MUST_CHECK;
/* plain: receives what ret_texts then points into; to be wiped. -E_INVALID: not for this key, or changed. */
int hand_over_open(const struct crypto_key *own, struct str sealed, struct buf *plain,
                   struct str ret_texts[HAND_OVER_TEXTS], struct err *err) MUST_CHECK;

#endif
