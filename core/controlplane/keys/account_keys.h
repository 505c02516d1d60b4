/*
 * The key that signs this node's service account tokens, kept by the process keys. Which keys verify
 * is the cluster's decision (api/auth/signing/key_registry.h); only release 0.1.0 needs sa.old.
 *
 *   sa.key   "created: SECONDS" and the private key, PEM
 *   sa.old   for each former key "retired: SECONDS" and its public half, PEM; newest first
 *   sa.rotate  an empty file of this name asks for a new key at the next start of keys
 *
 * A new key is made after 90 days; a former one is forgotten a year after it was retired.
 */
#ifndef KEYS_ACCOUNT_KEYS_H
#define KEYS_ACCOUNT_KEYS_H

#include "lib/base/buf.h"
#include "lib/port/crypto.h"

struct account_keys {
    struct crypto_key *signing, *before; /* before: for what was asked under it; or NULL */
    int64_t created_s, before_created_s;
    struct buf old;        /* sa.old */
    struct buf public_pem; /* of all: the signing one first */
};

/* Reads the directory's files, or makes the first key. On failure *ret is done. */
int account_keys_open(struct account_keys *ret, int dir_fd, int64_t now_s, struct err *err) MUST_CHECK;
void account_keys_done(struct account_keys *k);
/* A new key if the time has come. 1: public_pem or created_s has changed. */
int account_keys_turn(struct account_keys *k, int dir_fd, int64_t now_s, struct err *err) MUST_CHECK;
/* A new key now. 1, or -E_*. */
int account_keys_rotate(struct account_keys *k, int dir_fd, int64_t now_s, struct err *err) MUST_CHECK;
/* The key that was the signing one when it was created at that second; NULL: no more. 0: today's. */
const struct crypto_key *account_keys_find(const struct account_keys *k, int64_t created_s);

#endif
