/*
 * The life of a service account key, as a function of the key set and what a member observes.
 *
 *   published --> Trusted --its last token has expired, and no Secret holds one--> (forgotten)
 *                  |   \--its member is removed--> Removed --grace over, no Secret holds one--.
 *                  |                                  |                                       v
 *                  '---revokePrevious--> Revoked <----'   Revoked --grace over--------> Dropped
 *
 * Removed and Revoked keys verify only the token that a Secret holds, and during the grace period
 * the tokens of pods; token_renewal.h has both replaced.
 *
 * Nothing is forgotten by the wall clock alone: leaders must run for KEY_EXPIRED_FOR_S and see a
 * key expired all that time. So a clock that is wrong for a while loses no key.
 */
#ifndef API_AUTH_SIGNING_KEY_RULES_H
#define API_AUTH_SIGNING_KEY_RULES_H

#include "controlplane/api/auth/signing/key_set.h"
#include "lib/codec/json.h"
#include "lib/raft/raft.h"

enum { KEY_EXPIRED_FOR_S = 30 * 24 * 3600 };

struct key_facts {
    uint64_t self, former_self;         /* store_id, store_former_id */
    const struct raft_members *members; /* NULL: an external etcd, which has no members */
    const struct signing_key *own;      /* the key that this member holds; or NULL */
    int64_t wanted_expiry_s;            /* of the tokens that wait to be signed */
    int64_t now_s, revision;
    bool leading;
    /* Only read while leading: */
    int64_t elapsed_s;            /* monotonic, since it was last counted */
    int64_t grace_s;              /* of a key that ceases to be trusted now */
    const struct json *rotations; /* array of the KeyRotations that name ServiceAccount */
    bool has_old_members;         /* of release 0.1.0, which cannot take part in a rotation */
    bool (*in_secret)(void *ctx, struct signing_key *key); /* true also if it cannot tell */
    void *ctx;
};

/* On failure the set is valid, but must not be stored. */
int key_rules_apply(struct key_set *s, const struct key_facts *f) MUST_CHECK;

/* Whether a member that holds the key must generate a new one, also because it is a copy of
 * another member's. */
bool key_rules_is_retired(const struct key_set *s, const struct signing_key *key, uint64_t holder);
/* Whether a key from before that generation still verifies anything. */
bool key_rules_verifies_before(const struct key_set *s, int64_t generation);

#endif
