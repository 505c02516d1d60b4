/* See crash_rules.h. */
#include "controlplane/quarantine/crash_rules.h"

#include <stdlib.h>

static enum crash_state state_of(const struct crash *c, bool changed, int64_t now_us)
{
    const bool own = cstr_eq(c->release, keelson_version);
    if (own && c->name[0] && !changed)
        return CRASH_OPEN;
    if (llabs(now_us / 1000000 - c->time_us / 1000000) >= CRASH_EXPIRY_H * 3600ll)
        return CRASH_EXPIRED;
    if (!own)
        return CRASH_FOREIGN;
    return changed ? CRASH_CLOSED : CRASH_OPEN;
}

/* Components share the index of a resource, and one component may have it on many resources. */
static bool concerns(const struct crash *c, const char *component, const char *index,
                     const char *resource)
{
    if (!c->index[0])
        return cstr_eq(c->component, component);
    return index && cstr_eq(c->index, index) &&
           (cstr_eq(c->resource, resource) || cstr_eq(c->component, component));
}

static bool same_code(const struct crash *a, const struct crash *b)
{
    return cstr_eq(a->index, b->index) && concerns(a, b->component, b->index, b->resource);
}

static bool repeats(const struct crash_rule *known, const struct crash_rule *added)
{
    const struct crash *a = &known->crash, *b = &added->crash;
    if (!same_code(a, b) || !cstr_eq(a->release, b->release) || !cstr_eq(a->key, b->key) ||
        !cstr_eq(a->resource, b->resource) || !cstr_eq(a->namespace, b->namespace) ||
        !cstr_eq(a->name, b->name))
        return false;
    const bool both_open = known->state == CRASH_OPEN && added->state == CRASH_OPEN;
    return a->time_us == b->time_us || (both_open && (a->name[0] || a->key[0]));
}

static enum crash_effect effect_of(const struct crash_rules *r, const struct crash_rule *rule)
{
    unsigned open = 0, recent = 0;
    if (rule->state == CRASH_FOREIGN)
        return CRASH_NO_EFFECT;
    for (const struct crash_rule *other = r->at; other < r->at + r->count; other++) {
        if (other->state == CRASH_FOREIGN || !same_code(&rule->crash, &other->crash))
            continue;
        recent++;
        open += other->state == CRASH_OPEN;
    }
    if (open >= CRASH_MAX_OPEN || recent >= CRASH_MAX_RECENT)
        return CRASH_DISABLES;
    if (rule->state == CRASH_CLOSED)
        return CRASH_NO_EFFECT;
    if (rule->crash.key[0])
        return CRASH_SKIPS_KEY;
    return rule->crash.name[0] ? CRASH_PAUSES : CRASH_NO_EFFECT;
}

void crash_rules_add(struct crash_rules *r, const struct crash *c, bool changed, int64_t now_us)
{
    const struct crash_rule added = {.crash = *c, .state = state_of(c, changed, now_us)};
    if (added.state == CRASH_EXPIRED)
        return;
    for (size_t i = 0; i < r->count; i++)
        if (repeats(&r->at[i], &added))
            return;
    if (r->count == CRASH_MAX_RULES)
        memmove(r->at, r->at + 1, --r->count * sizeof added);
    r->at[r->count++] = added;
    for (size_t i = 0; i < r->count; i++)
        r->at[i].effect = effect_of(r, &r->at[i]);
}

bool crash_rules_allow(const struct crash_rules *r, const struct activity *a)
{
    for (const struct crash_rule *rule = r->at; rule < r->at + r->count; rule++) {
        if (rule->effect == CRASH_NO_EFFECT ||
            !concerns(&rule->crash, a->component, a->index, a->resource))
            continue;
        if (rule->effect != CRASH_SKIPS_KEY || (a->key && cstr_eq(a->key, rule->crash.key)))
            return false;
    }
    return true;
}

uint64_t crash_rules_digest(const struct crash_rules *r)
{
    uint64_t digest = 0;
    for (const struct crash_rule *rule = r->at; rule < r->at + r->count; rule++) {
        const struct crash *c = &rule->crash;
        const uint64_t parts[] = {rule->effect, str_hash(str_of(c->component)),
                                  str_hash(str_of(c->index)), str_hash(str_of(c->resource)),
                                  str_hash(str_of(c->key))};
        if (rule->effect != CRASH_NO_EFFECT)
            digest += str_hash(str_make((const char *)parts, sizeof parts));
    }
    return digest;
}
