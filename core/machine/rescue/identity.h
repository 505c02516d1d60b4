/*
 * Whom the rescue port trusts, and how it identifies itself.
 *
 * It trusts the CAs that OPERATION_RESCUE_IDENTITY finds, and a CA in the client's chain whose
 * public key has join.ca_hash. With neither, it refuses every certificate.
 *
 * Its certificate is of the cluster's CA if the operation provides one. Otherwise it is
 * self-signed, and the client pins its key, which the console shows.
 */
#ifndef RESCUE_IDENTITY_H
#define RESCUE_IDENTITY_H

#include "lib/codec/json.h"
#include "lib/ipc/start_msg.h"
#include "lib/port/tls.h"
#include "machine/rescue/memory.h"

struct rescue_identity {
    struct tls_context *tls;
    bool has_trust;
    bool is_new; /* the kept certificate has been replaced */
    char fingerprint[SHA256_HEX];
    char notice[RESCUE_NOTICE_BYTES]; /* for the console */
};

struct rescue_identity_options {
    const struct json *found; /* the operation's result */
    const struct crypto_key *key;
    const char *node_name;
    const char *ca_hash;             /* as in struct start_join */
    struct tls_context *tls;         /* of an earlier identity, which is updated; NULL: a new one */
    struct rescue_certificate *kept; /* used instead of a new one that would say the same */
    int64_t now_s;
};

/* The caller releases the TLS context. */
int rescue_identity_init(const struct rescue_identity_options *o,
                         struct rescue_identity *ret_identity, struct err *err) MUST_CHECK;

#endif
