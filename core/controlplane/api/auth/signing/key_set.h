/*
 * The public keys that verify service account tokens, with what the cluster knows about each.
 * A value without I/O: key_rules.h changes it, and key_registry.h keeps it in the store.
 *
 * Stored form, JSON:
 *   {"generation": N, "renewal": N, "rotations": {UID: GENERATION},
 *    "keys": [{"id", "point", "member", "generation", "state", "expires", "expiredFor", "grace"}]}
 */
#ifndef API_AUTH_SIGNING_KEY_SET_H
#define API_AUTH_SIGNING_KEY_SET_H

#include "lib/port/crypto.h"

enum { SIGNING_KEY_ID = 48, SIGNING_KEY_COORDINATE = 32, KEY_ROTATION_UID = 40 };

enum signing_key_state {
    SIGNING_KEY_TRUSTED,
    SIGNING_KEY_REMOVED, /* its member was removed */
    SIGNING_KEY_REVOKED, /* by a KeyRotation */
    SIGNING_KEY_DROPPED, /* verifies nothing; listed so that it is not published again */
};

struct signing_key {
    char id[SIGNING_KEY_ID];                   /* "kid" */
    uint8_t point[2 * SIGNING_KEY_COORDINATE]; /* on P-256: x, then y */
    uint64_t member;    /* store ID of its holder; 0: from before a restore */
    int64_t generation; /* of the set, when the key was published */
    enum signing_key_state state;
    int64_t expires_s;           /* no token that it signed expires later */
    int64_t expired_for_s;       /* how long leaders have run and seen it expired */
    int64_t grace_s;             /* not trusted: how much longer the tokens of pods are accepted */
    struct crypto_jwk *verifier; /* created for the first token; not stored */
};

struct key_set {              /* all zero: empty */
    struct signing_key *keys; /* oldest first */
    size_t count;
    int64_t generation; /* raised by each KeyRotation; only keys of this generation sign */
    int64_t renewal;    /* changes when kubelets must replace their pods' tokens; 0: never did */
    struct key_set_rotation {
        char uid[KEY_ROTATION_UID];
        int64_t generation; /* that it started */
    } *rotations;
    size_t rotation_count;
};

void key_set_done(struct key_set *s);
/* Into an empty set, which needs key_set_done also on failure. -E_CORRUPT, -E_NOMEM. */
int key_set_parse(struct key_set *s, struct str stored) MUST_CHECK;
int key_set_write(const struct key_set *s, struct buf *out) MUST_CHECK;

struct signing_key *key_set_find(const struct key_set *s, struct str id); /* or NULL */
/* Appends a copy. Pointers to other keys become invalid. */
int key_set_add(struct key_set *s, const struct signing_key *key) MUST_CHECK;
void key_set_remove(struct key_set *s, size_t index);

/* The generation that a KeyRotation started; 0: it has not started. */
int64_t key_set_rotation_find(const struct key_set *s, struct str uid);
int key_set_rotation_add(struct key_set *s, struct str uid, int64_t generation) MUST_CHECK;

/* Takes the next PEM public key from *rest: sets id and point, and zeroes the other fields.
 * -E_NOT_FOUND: there is none left. */
int signing_key_next_pem(struct str *rest, struct signing_key *ret_key) MUST_CHECK;

#endif
