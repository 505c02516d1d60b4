/*
 * See mirror_plan.h. md writes each update of the superblock to both members before the next, and
 * before the data that depends on it. So their counts differ by at most one while they run
 * together, and a half that has taken a write alone no longer lists the other.
 */
#include "machine/install/mirror_plan.h"

#include <stdlib.h>

const struct mirror_member *mirror_record_find(const struct mirror_record *r,
                                               const struct mirror_disk *disk)
{
    for (const struct mirror_member *m = r->members; m < r->members + MIRROR_MEMBERS; m++)
        if (m->id && disk->half && cstr_eq(m->id, disk->half->id) &&
            m->number == disk->half->number && cstr_eq(m->serial, disk->serial))
            return m;
    return NULL;
}

static bool is_recorded_as(const struct mirror_record *r, const struct mirror_disk *disk,
                           enum mirror_state state)
{
    const struct mirror_member *m = mirror_record_find(r, disk);
    return m && m->state == state;
}

static bool is_trusted(const struct mirror_record *r, const struct mirror_disk *disk)
{
    return !mirror_record_exists(r) || is_recorded_as(r, disk, MIRROR_CURRENT);
}

static bool lists(const struct mirror_half *one, const struct mirror_half *other)
{
    return one->partner == other->number;
}

/* The count also falls, so an older image of a half can have the same one. */
static bool are_equal(const struct mirror_half *a, const struct mirror_half *b)
{
    return lists(a, b) && lists(b, a) && a->events == b->events && a->time_s == b->time_s;
}

/* A power cut between the two writes of an update leaves them one apart, and both have all data.
 * So does an older image of one half, which lacks some. */
static bool is_as_new(const struct mirror_half *half, const struct mirror_half *other)
{
    return are_equal(half, other) ||
           (lists(half, other) && lists(other, half) && llabs(half->events - other->events) == 1 &&
            half->time_s >= other->time_s);
}

/* Otherwise a third half has taken the place of b, on any machine. */
static bool is_latest_pair(const struct mirror_half *a, const struct mirror_half *b)
{
    return a->unused_number == (a->number > b->number ? a->number : b->number) + 1;
}

/* Whether `other` may have data that `half` lacks. */
static bool contradicts(const struct mirror_record *r, const struct mirror_disk *disk,
                        const struct mirror_half *half)
{
    const struct mirror_half *other = disk->half;
    if (other == half || !other->whole)
        return false;
    if (!is_trusted(r, disk))
        return lists(half, other) && (!lists(other, half) || other->time_s > half->time_s);
    if (!lists(half, other))
        return !lists(other, half) || other->events > half->events + 1;
    return !is_as_new(half, other);
}

static bool has_had_partner(const struct mirror_half *half)
{
    return half->unused_number > 1;
}

static bool may_mount(const struct mirror_record *r, const struct mirror_disk *disks, size_t count,
                      const struct mirror_disk *disk)
{
    const struct mirror_half *half = disk->half;
    bool vouched = mirror_record_exists(r) || !has_had_partner(half);
    for (const struct mirror_disk *other = disks; other < disks + count; other++) {
        if (contradicts(r, other, half))
            return false;
        vouched |= lists(other->half, half) && is_latest_pair(half, other->half);
    }
    return vouched && is_trusted(r, disk);
}

/* After a power cut, md makes two whole halves equal again, but not what it has rebuilt. */
static bool runs_with(const struct mirror_record *r, const struct mirror_disk *source,
                      const struct mirror_disk *other)
{
    if (other->read_only || !are_equal(source->half, other->half))
        return false;
    if (!other->half->whole)
        return !source->half->dirty && is_recorded_as(r, other, MIRROR_REBUILDING);
    return mirror_record_exists(r) || other->selector;
}

static void note_parting(struct mirror_record *r, const struct mirror_half *remaining)
{
    r->events = remaining ? remaining->events : 0;
    r->time_s = remaining ? remaining->time_s : 0;
}

static struct mirror_member member_of(const struct mirror_disk *disk, enum mirror_state state)
{
    return (struct mirror_member){disk->half->id, disk->serial, disk->selector, disk->half->number,
                                  state};
}

static struct mirror_plan assemble(const struct mirror_record *r, const struct mirror_disk *disks,
                                   size_t count, const struct mirror_disk *source, bool settled)
{
    struct mirror_plan p = {.step = MIRROR_STEP_ASSEMBLE, .source = source, .record = *r};
    const struct mirror_member *own = mirror_record_find(r, source);
    const struct mirror_disk *partner = NULL;
    const size_t at = own == &r->members[0] || !own; /* of the other member */
    struct mirror_member *member = &p.record.members[at];
    for (const struct mirror_disk *other = disks; other < disks + count; other++)
        if (lists(source->half, other->half) && (!own || mirror_record_find(r, other)))
            partner = other;
    const bool is_known_alone = own && member->state == MIRROR_OUT && source->half->partner < 0;
    if (!(own && partner) && !is_known_alone && has_had_partner(source->half) && !settled)
        return (struct mirror_plan){.step = MIRROR_STEP_WAIT};
    if (!own)
        p.record.members[0] = member_of(source, MIRROR_CURRENT);
    if (partner && runs_with(r, source, partner)) {
        if (!own)
            *member = member_of(partner, MIRROR_CURRENT);
        p.other = partner;
        p.same_record = own;
        return p;
    }
    const bool ran_together = partner && is_as_new(source->half, partner->half);
    p.same_record = is_known_alone;
    if (!own && ran_together)
        *member = member_of(partner, MIRROR_OUT);
    if (!is_known_alone)
        note_parting(&p.record, source->half->partner >= 0 ? source->half : NULL);
    const bool was_in_use = member->state == MIRROR_REBUILDING ||
                            (member->id && source->half->partner == member->number);
    const bool is_sound = ran_together && !partner->read_only;
    if ((member->state == MIRROR_CURRENT && !is_sound) || (was_in_use && !partner))
        p.lost = &r->members[at];
    member->state = MIRROR_OUT;
    return p;
}

struct mirror_plan mirror_plan_start(const struct mirror_record *r, const struct mirror_disk *disks,
                                     size_t count, bool settled)
{
    static const struct mirror_record forgotten;
    const struct mirror_disk *source = NULL, *chosen = NULL;
    for (const struct mirror_disk *d = disks; d < disks + count; d++) {
        if (!d->selector || !d->half->whole)
            continue;
        if (may_mount(r, disks, count, d) && (!source || source->read_only))
            source = d;
        chosen = d->chosen ? d : chosen;
    }
    if (source)
        return assemble(r, disks, count, source, settled);
    if (!chosen)
        return (struct mirror_plan){.step = settled ? MIRROR_STEP_ASK : MIRROR_STEP_WAIT};
    struct mirror_plan p = assemble(&forgotten, chosen, 1, chosen, true);
    p.may_be_old = true;
    return p;
}

/* Makes the plan's record follow the kernel and the configuration. False: it is unchanged. */
static bool follow(const struct mirror_record *r, const struct mirror_array *array,
                   struct mirror_plan *p)
{
    bool changed = false;
    for (size_t i = 0; i < MIRROR_MEMBERS; i++) {
        struct mirror_member *m = &p->record.members[i];
        const struct json *selector = array->selectors[i];
        const enum mirror_state state =
            array->states[i] > MIRROR_CURRENT ? MIRROR_OUT : array->states[i];
        if (state == MIRROR_OUT && m->state != MIRROR_OUT) {
            p->lost = &r->members[i];
            note_parting(&p->record, array->source);
        }
        changed |= state != m->state || (selector && !json_equal(selector, m->selector));
        m->state = state;
        m->selector = selector ? selector : m->selector;
    }
    return changed;
}

static bool may_overwrite(const struct mirror_record *r, const struct mirror_array *array,
                          const struct mirror_member *member)
{
    const struct mirror_half *half = array->spare->half;
    if (array->spare->chosen || (half && !half->whole))
        return true;
    return mirror_record_find(r, array->spare) == member && lists(half, array->source) &&
           is_latest_pair(array->source, half) && half->events <= r->events + 1 &&
           half->time_s <= r->time_s;
}

struct mirror_plan mirror_plan_next(const struct mirror_record *r, const struct mirror_array *array)
{
    struct mirror_plan p = {.kept = -1, .record = *r};
    bool works = false;
    for (int i = MIRROR_MEMBERS - 1; i >= 0; i--) {
        works |= array->states[i] == MIRROR_CURRENT;
        if (array->states[i] == MIRROR_CURRENT && array->selectors[i])
            p.kept = i;
    }
    if (works && follow(r, array, &p))
        p.step = MIRROR_STEP_RECORD;
    if (p.step || p.kept < 0 || !array->source)
        return p;
    const int at = !p.kept;
    const enum mirror_state state = array->states[at];
    if (state == MIRROR_GONE || (state != MIRROR_OUT && !array->wants_two)) {
        p.step = MIRROR_STEP_REMOVE;
    } else if (array->spare && (state == MIRROR_OUT || !array->selectors[at])) {
        p.other = array->spare;
        p.step = may_overwrite(r, array, &r->members[at]) ? MIRROR_STEP_ADD : MIRROR_STEP_ASK;
        p.number = array->source->unused_number;
        if (p.number >= MIRROR_NUMBERS)
            p.number = (r->members[p.kept].number + 1) % MIRROR_NUMBERS;
    }
    if (p.step && p.step != MIRROR_STEP_ASK && r->members[at].state != MIRROR_OUT) {
        p.record.members[at].state = MIRROR_OUT;
        note_parting(&p.record, array->source);
    }
    return p;
}
