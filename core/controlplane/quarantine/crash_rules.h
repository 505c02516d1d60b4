/*
 * What must not run because of past crashes. A component never works from a view that lacks an
 * object, so only a queue key is left out by itself:
 *
 *   crash in                     while the object is unchanged
 *   the work for a key           that key is skipped
 *   a cache listener             the component is paused
 *   an index function            every component that needs the index is paused
 *   anything else                nothing
 *
 * A component or index is disabled while CRASH_MAX_OPEN of its crashes are open, or
 * CRASH_MAX_RECENT have not expired.
 */
#ifndef CRASH_CRASH_RULES_H
#define CRASH_CRASH_RULES_H

#include "controlplane/quarantine/crash.h"
#include "lib/loop/activity.h"

enum { CRASH_MAX_OPEN = 3, CRASH_MAX_RECENT = 5, CRASH_EXPIRY_H = 24, CRASH_MAX_RULES = 64 };

enum crash_state {
    CRASH_EXPIRED, /* older than CRASH_EXPIRY_H, unless its object is unchanged */
    CRASH_FOREIGN, /* of another release */
    CRASH_CLOSED,  /* its object has changed or is gone */
    CRASH_OPEN,
};

enum crash_effect { CRASH_NO_EFFECT, CRASH_SKIPS_KEY, CRASH_PAUSES, CRASH_DISABLES };

struct crash_rules {
    size_t count;
    struct crash_rule {
        struct crash crash;
        enum crash_state state;
        enum crash_effect effect;
    } at[CRASH_MAX_RULES]; /* the oldest first */
};

/* changed: its object is known to have changed or gone since. Leaves out a crash that has expired
 * or is already there, also from another member. When full, it drops the oldest. */
void crash_rules_add(struct crash_rules *r, const struct crash *c, bool changed, int64_t now_us);
bool crash_rules_allow(const struct crash_rules *r, const struct activity *a);
/* Changes when crash_rules_allow may. 0: everything is allowed. */
uint64_t crash_rules_digest(const struct crash_rules *r);

#endif
