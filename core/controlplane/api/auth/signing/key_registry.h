/*
 * The keys of service account tokens. Each control plane node signs with a key of its own, which
 * the process `keys` holds and rotates. The public halves are shared through the store.
 *
 *   key_set.h        the shared value         key_rules.h      how it changes
 *   key_store.h      where it is stored       key_registry.h   keeps it up to date
 *   token_sign.h     signs and verifies       secret_token.h   the tokens in Secrets
 *   token_renewal.h  replaces the tokens of keys that are no longer trusted
 *
 * Invariant: a token is signed only after the store has its key, with an expiry that is not before
 * the token's. So any member that has caught up can verify it for as long as it is valid.
 */
#ifndef API_AUTH_SIGNING_KEY_REGISTRY_H
#define API_AUTH_SIGNING_KEY_REGISTRY_H

#include "controlplane/api/api.h"
#include "controlplane/api/auth/signing/key_set.h"

#define KEY_ROTATIONS_PREFIX "/machine.keelson.dev/keyrotations/"

struct key_registry;

/* Writes nothing until a token is to be signed, or key_registry_start is called. */
int key_registry_new(struct api *api, struct key_registry **ret_registry) MUST_CHECK;
void key_registry_free(struct key_registry *k); /* before the store closes; accepts NULL */
/* Publishes this member's keys from now on, and applies the rules while it leads. rotate asks for a
 * successor of the own key; it is called again until that has arrived. */
int key_registry_start(struct key_registry *k, void (*rotate)(void *ctx), void *ctx) MUST_CHECK;
void key_registry_tick(struct key_registry *k); /* about once a second */
/* This member's public keys; the first one signs. On failure nothing has changed. */
int key_registry_set_own(struct key_registry *k, struct str public_pem) MUST_CHECK;
/* fn runs from the loop when the set or a KeyRotation may have changed. One listener; or NULL. */
void key_registry_listen(struct key_registry *k, void (*fn)(void *ctx), void *ctx);

/* As this replica has it; valid for this turn of the loop. -E_NOMEM, -E_CORRUPT. */
int key_registry_get(struct key_registry *k, struct key_set **ret_set) MUST_CHECK;
const char *key_registry_own_id(const struct key_registry *k); /* "": there is no key */
/* An array of the KeyRotations that name ServiceAccount, as stored; NULL: out of memory. */
struct json *key_registry_rotations(struct key_registry *k, struct arena *a);

struct key_wait {
    int64_t expires_s; /* of the token */
    /* rc 0: the own key may sign it, in this turn of the loop. */
    void (*ready)(struct key_wait *w, int rc);
    struct list link;
    int64_t deadline_ms;
};
/* Whether the own key may sign, now, a token that expires then. */
bool key_registry_may_sign(struct key_registry *k, int64_t expires_s);
/* Calls w->ready once, from the loop or from key_registry_free. */
void key_registry_wait(struct key_registry *k, struct key_wait *w);

#endif
