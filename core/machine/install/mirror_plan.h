/*
 * Which halves of a mirrored data disk are assembled, which are overwritten, and what waits for the
 * owner. Only decides. The kernel would assemble halves that have run apart as if they were equal.
 *
 * The node's record names the two members, and says which are current. A plan's record is stored
 * before its step is taken.
 *
 *  1. Only a whole half is mounted: one that the record calls current and that no attached half
 *     contradicts, or one that the owner has chosen. Without a record, its last partner must be
 *     attached and agree.
 *  2. Before a half runs alone, the record says so. If a member fails while it runs, the record
 *     follows with the next plan.
 *  3. Two halves are assembled together only if their superblocks are of the same update.
 *  4. A whole half is overwritten only on the owner's order, unless it is the recorded member, and
 *     has run neither without the mounted half nor later than it.
 *  5. A disk that joins is copied in full. md's bitmap would miss the writes that were in flight at
 *     a power cut, and those that an older image of the disk lacks.
 *  6. The last current member never leaves the array.
 *
 * A new member gets a number that its partner has never run with, so a superblock that lists a
 * number means one half. tests/sim/mirrors.c explores all this.
 */
#ifndef INSTALL_MIRROR_PLAN_H
#define INSTALL_MIRROR_PLAN_H

#include "lib/codec/json.h"
#include "machine/install/mirror_half.h"

enum { MIRROR_MEMBERS = 2 };

/* The record has only the first three. FAILED and GONE are still in the kernel's array. */
enum mirror_state { MIRROR_OUT, MIRROR_REBUILDING, MIRROR_CURRENT, MIRROR_FAILED, MIRROR_GONE };

struct mirror_member {
    const char *id; /* NULL: there is none */
    const char *serial;
    const struct json *selector; /* that has last selected it; or NULL */
    int number;
    enum mirror_state state;
};

struct mirror_record {
    struct mirror_member members[MIRROR_MEMBERS]; /* none: the node has not mounted the mirror */
    int64_t events, time_s;                       /* of the remaining half, when the other left */
};

struct mirror_disk {
    const char *serial;
    const struct json *selector;    /* of the configuration, that selects it; or NULL */
    const struct mirror_half *half; /* NULL unless it is one of this data disk */
    bool read_only;
    /* By the owner: to be mounted in mirror_plan_start, and to be erased in mirror_plan_next. A
     * blank disk that a new selector selects counts as that. */
    bool chosen;
};

enum mirror_step {
    MIRROR_STEP_NONE,
    MIRROR_STEP_WAIT,     /* for the other half, which may still be starting */
    MIRROR_STEP_ASK,      /* the owner */
    MIRROR_STEP_ASSEMBLE, /* `source`, with `other` if there is one */
    MIRROR_STEP_RECORD,
    MIRROR_STEP_REMOVE, /* the member that is not the source */
    MIRROR_STEP_ADD,    /* make `other` a new half, which then takes that member's place */
};

struct mirror_plan {
    enum mirror_step step;
    const struct mirror_disk *source, *other;
    int kept;         /* while it runs: the index of the source in the record; -1: it has none */
    int number;       /* of a new half */
    bool same_record; /* it need not be stored */
    bool may_be_old;  /* the source is mounted only on the owner's word */
    struct mirror_record record;
    const struct mirror_member *lost; /* in the given record: it has just failed; or NULL */
};

static inline bool mirror_record_exists(const struct mirror_record *r)
{
    return r->members[0].id || r->members[1].id;
}

/* The member that a disk is; or NULL. One with another serial number may be a copy. */
const struct mirror_member *mirror_record_find(const struct mirror_record *r,
                                               const struct mirror_disk *disk);

/* For an array that is not running: WAIT, ASK or ASSEMBLE. disks: the attached halves.
 * settled: no more disks are expected. */
struct mirror_plan mirror_plan_start(const struct mirror_record *r, const struct mirror_disk *disks,
                                     size_t count, bool settled);

struct mirror_array {
    enum mirror_state states[MIRROR_MEMBERS]; /* of the record's members, in the kernel */
    const struct json *selectors[MIRROR_MEMBERS];
    bool wants_two;
    const struct mirror_half *source; /* of a current member; NULL: it has not been read */
    const struct mirror_disk *spare;  /* usable, and selected in place of a member; or NULL */
};

/* For a running array. Without `source`, it plans no step that needs it. */
struct mirror_plan mirror_plan_next(const struct mirror_record *r,
                                    const struct mirror_array *array);

#endif
