/* The digest of contents, by the algorithm that a registry names them by. */
#ifndef PULL_DIGEST_H
#define PULL_DIGEST_H

#include "lib/port/crypto.h"
#include "lib/port/hash/sha512.h"
#include "kube/registry/reference.h"

struct pull_hash {
    bool wide; /* SHA-512 */
    union {
        struct sha256 narrow;
        struct sha512 wide;
    } state;
};
/* By the algorithm of that digest; SHA-256 when it is empty. */
void pull_hash_init(struct pull_hash *h, const char *digest);
void pull_hash_update(struct pull_hash *h, struct str s);
void pull_hash_final(struct pull_hash *h, char ret_digest[PULL_DIGEST_BYTES]);
void pull_hash_of(struct str s, const char *digest, char ret_digest[PULL_DIGEST_BYTES]);

#endif
