/* See key_rules.h. */
#include "controlplane/api/auth/signing/key_rules.h"

enum {
    DAY_S = 24 * 3600,
    POD_TOKEN_S = 366 * DAY_S, /* always covered, so that a pod's token needs no write */
    /* Longer than a key signs (controlplane/keys/account_keys.h), so that most keys are written
       once. */
    MARGIN_S = 100 * DAY_S,
};

bool key_rules_is_retired(const struct key_set *s, const struct signing_key *key, uint64_t holder)
{
    return key->state != SIGNING_KEY_TRUSTED || key->generation != s->generation ||
           (key->member && key->member != holder);
}

bool key_rules_verifies_before(const struct key_set *s, int64_t generation)
{
    for (size_t i = 0; i < s->count; i++)
        if (s->keys[i].generation < generation && s->keys[i].state != SIGNING_KEY_DROPPED)
            return true;
    return false;
}

/* A restored cluster has one member, to which no key belongs. The others were not removed, so their
 * keys stay trusted; but pods may hold tokens of keys that are newer than the backup. */
static void adopt_restored(struct key_set *s, const struct key_facts *f)
{
    if (!f->members || f->members->count != 1)
        return;
    for (size_t i = 0; i < s->count; i++)
        if (s->keys[i].member == f->self)
            return;
    for (size_t i = 0; i < s->count; i++)
        if (s->keys[i].member) {
            s->keys[i].member = 0;
            s->renewal = f->revision;
        }
}

static void follow_own_id(struct key_set *s, const struct key_facts *f)
{
    for (size_t i = 0; i < s->count && f->former_self; i++)
        if (s->keys[i].member == f->former_self)
            s->keys[i].member = f->self;
}

static int publish_own(struct key_set *s, const struct key_facts *f)
{
    if (!f->own)
        return 0;
    struct signing_key *key = key_set_find(s, str_of(f->own->id));
    if (!key) {
        int rc = key_set_add(s, f->own);
        if (rc < 0)
            return rc;
        key = &s->keys[s->count - 1];
        key->generation = s->generation;
    }
    if (key_rules_is_retired(s, key, f->self))
        return 0;
    int64_t needed_s = f->now_s + POD_TOKEN_S;
    if (needed_s < f->wanted_expiry_s)
        needed_s = f->wanted_expiry_s;
    key->member = f->self;
    if (key->expires_s < needed_s) {
        key->expires_s = needed_s + MARGIN_S;
        key->expired_for_s = 0;
    }
    return 0;
}

static void distrust(struct key_set *s, struct signing_key *key, enum signing_key_state state,
                     const struct key_facts *f)
{
    if (key->state == SIGNING_KEY_TRUSTED) {
        key->grace_s = f->grace_s;
        s->renewal = f->revision;
    }
    key->state = state;
}

static void distrust_removed(struct key_set *s, const struct key_facts *f)
{
    for (size_t i = 0; i < s->count && f->members; i++) {
        struct signing_key *key = &s->keys[i];
        if (key->state == SIGNING_KEY_TRUSTED && key->member &&
            !raft_members_find(f->members, key->member))
            distrust(s, key, SIGNING_KEY_REMOVED, f);
    }
}

static void revoke_before(struct key_set *s, int64_t generation, bool force,
                          const struct key_facts *f)
{
    for (size_t i = 0; i < s->count; i++) {
        struct signing_key *key = &s->keys[i];
        if (key->generation >= generation || key->state == SIGNING_KEY_DROPPED)
            continue;
        distrust(s, key, SIGNING_KEY_REVOKED, f);
        if (force)
            key->grace_s = 0;
    }
}

static bool rotation_exists(const struct key_facts *f, const char *uid)
{
    for (const struct json *r = json_first(f->rotations); r; r = r->next)
        if (str_is(json_path_str(r, "metadata.uid"), uid))
            return true;
    return false;
}

/* Revocation waits for no member: once the generation is raised, none signs with its old key. */
static int apply_rotations(struct key_set *s, const struct key_facts *f)
{
    for (size_t i = s->rotation_count; i-- > 0;)
        if (!rotation_exists(f, s->rotations[i].uid))
            s->rotations[i] = s->rotations[--s->rotation_count];
    for (const struct json *r = json_first(f->rotations); r && !f->has_old_members; r = r->next) {
        struct str uid = json_path_str(r, "metadata.uid");
        int rc = key_set_rotation_find(s, uid) ? 0 : key_set_rotation_add(s, uid, ++s->generation);
        if (rc < 0)
            return rc;
        if (json_path_bool(r, "spec.revokePrevious", false))
            revoke_before(s, key_set_rotation_find(s, uid), json_path_bool(r, "spec.force", false),
                          f);
    }
    return 0;
}

static void count_time(struct key_set *s, const struct key_facts *f)
{
    for (size_t i = 0; i < s->count; i++) {
        struct signing_key *key = &s->keys[i];
        key->grace_s = key->grace_s > f->elapsed_s ? key->grace_s - f->elapsed_s : 0;
        key->expired_for_s = key->expires_s < f->now_s ? key->expired_for_s + f->elapsed_s : 0;
    }
}

static void drop_distrusted(struct key_set *s, const struct key_facts *f)
{
    for (size_t i = 0; i < s->count; i++) {
        struct signing_key *key = &s->keys[i];
        if (key->grace_s || key->state == SIGNING_KEY_TRUSTED || key->state == SIGNING_KEY_DROPPED)
            continue;
        key->expired_for_s = 0;
        if (key->state == SIGNING_KEY_REMOVED && f->in_secret(f->ctx, key))
            continue;
        key->state = SIGNING_KEY_DROPPED;
        key->expires_s = f->now_s + MARGIN_S;
    }
}

static void forget_expired(struct key_set *s, const struct key_facts *f)
{
    for (size_t i = s->count; i-- > 0;) {
        struct signing_key *key = &s->keys[i];
        if (key->expired_for_s < KEY_EXPIRED_FOR_S)
            continue;
        if (key->state != SIGNING_KEY_DROPPED && f->in_secret(f->ctx, key))
            key->expired_for_s = 0;
        else
            key_set_remove(s, i);
    }
}

int key_rules_apply(struct key_set *s, const struct key_facts *f)
{
    follow_own_id(s, f);
    adopt_restored(s, f);
    int rc = publish_own(s, f);
    if (rc < 0 || !f->leading)
        return rc;
    count_time(s, f);
    distrust_removed(s, f);
    if ((rc = apply_rotations(s, f)) < 0)
        return rc;
    drop_distrusted(s, f);
    forget_expired(s, f);
    return 0;
}
