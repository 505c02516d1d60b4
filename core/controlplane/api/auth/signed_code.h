/*
 * A login code (console_login.h) that the installer makes before the cluster has a store. It is
 * CONSOLE_CODE_PREFIX and a JWT that the CA's key has signed, and it stands for admin.kubeconfig,
 * which that key could issue anyway.
 *
 *   header    {alg: "ES256", key: the CA's SubjectPublicKeyInfo in base64}
 *   payload   {iat, exp}
 *
 * No certificate or request begins like a JWT, so the CA signs no such text on anyone's behalf.
 */
#ifndef API_AUTH_SIGNED_CODE_H
#define API_AUTH_SIGNED_CODE_H

#include "lib/codec/json.h"
#include "lib/port/crypto.h"

enum { SIGNED_CODE_HOURS = 4 };

struct signed_code { /* in the arena */
    struct str id;   /* the same for all spellings of the code; not itself a code */
    int64_t expires_s;
    struct json *credential; /* as in a record of console_login.c */
};

/* Appends it. It is valid for SIGNED_CODE_HOURS before and after now_s. -E_NOMEM. */
int signed_code_make(const struct crypto_key *ca_key, int64_t now_s, struct buf *out) MUST_CHECK;
/* Whether a bearer token has that form. */
bool signed_code_owns(struct str token);
/* Only the first CA of the bundle counts. -E_UNAUTHORIZED, -E_NOMEM. */
int signed_code_verify(struct arena *a, struct str token, struct str ca_pem, int64_t now_s,
                       struct signed_code *ret_code) MUST_CHECK;

#endif
