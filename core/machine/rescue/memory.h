/*
 * What outlives a `rescue` process: a file in memory that the supervisor keeps, and never reads,
 * until it exits itself. So the screen's pin, fingerprint and code stay valid, and a restart gives
 * nobody more guesses.
 */
#ifndef RESCUE_MEMORY_H
#define RESCUE_MEMORY_H

#include "controlplane/frontend/page_access.h"
#include "lib/ipc/role_env.h"

enum { RESCUE_KEY_MAX_BYTES = 4096, RESCUE_CERT_MAX_BYTES = 8192 };

/* Browsers remember an exception for one certificate, and not for its key. */
struct rescue_certificate {
    char pem[RESCUE_CERT_MAX_BYTES];
    uint8_t inputs[SHA256_BYTES]; /* a digest of its issuer and names */
};

/* Every process of one supervisor runs the same binary, so it is stored as it is. */
struct rescue_memory {
    char key_pem[RESCUE_KEY_MAX_BYTES];
    struct rescue_certificate certificate;
    struct page_access access;
    unsigned passphrase_attempts; /* since the last login */
    int64_t next_passphrase_ms;
};

/* The first process generates the key and the code. No session is loaded. */
int rescue_memory_load(struct role_env *env, struct rescue_memory *m, struct err *err) MUST_CHECK;
int rescue_memory_store(struct role_env *env, const struct rescue_memory *m,
                        struct err *err) MUST_CHECK;

#endif
