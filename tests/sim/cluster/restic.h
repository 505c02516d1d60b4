/*
 * Serves OPERATION_RESTIC on repositories (repository.h) that are outside the machines, like a
 * bucket. A step takes time, outlives the process that has requested it, and sometimes fails.
 *
 * It records each copy of a volume that restic reads, whatever the tags say later.
 *
 * Invariants: a repository's password never changes, and a snapshot holds rows that its volume had.
 */
#ifndef TESTS_SIM_CLUSTER_RESTIC_H
#define TESTS_SIM_CLUSTER_RESTIC_H

#include "tests/sim/appliance/call.h"

/* The volumes that the runtime has copied together. */
struct restic_attempt {
    const char *copy;     /* the runtime's ID */
    int64_t committed_ns; /* when the commit has written its first object; or NEVER */
    bool retry;           /* as the node says */
    bool forgotten;       /* retention has removed one of its snapshots */
};

struct restic_record {
    struct restic_attempt *attempt;
    int machine;
    const char *repository;
    const char *cluster, *backup, *namespace, *claim, *volume;
    int64_t run_s, read_s;
    const char *rows;
    int objects;         /* the snapshots that have it now */
    int64_t restored_ns; /* when a restore has last read it; 0: never */
    struct restic_record *next;
};

#define EACH_RECORD(r) for (const struct restic_record *r = restic_records(); r; r = r->next)
const struct restic_record *restic_records(void); /* the newest first */

/* Each is optional. */
struct restic_options {
    uint64_t error_one_in; /* of the steps and of their objects; 0: none */
    int64_t max_delay_ms;  /* of each of these */
    void (*writes)(int machine, const struct json *job); /* a step that can change a repository */
    void (*read)(const struct restic_record *r);
    void (*forgotten)(const struct restic_record *r); /* its last snapshot is gone */
    /* Before each object is written or removed. It may block, and cut the machine's power. */
    void (*pauses)(int machine);
};
void restic_configure(const struct restic_options *o);

bool restic_serve(int machine, struct appliance_call *call); /* false: it is another operation */
void restic_power_off(int machine);
bool restic_is_running(int machine);

/* What the last restore has staged for the volume in that directory, or NULL. */
const struct restic_record *restic_staged(int machine, const char *directory);
/* The restores that have failed because their snapshot was forgotten or is damaged. */
unsigned restic_misses(void);
bool restic_has_backup(const char *backup, const char *namespace, const char *claim);

/* ---- faults ---- */

/* The machine's next backup hangs until it is stopped, or for RESTIC_DEADLINE_S. */
enum { RESTIC_DEADLINE_S = 600 };
void restic_stall(int machine);
bool restic_is_stalled(int machine);

/* That Backup's next commit of several snapshots changes `objects` objects, and then waits until
 * `lists` listings have ended, or until it is released. */
void restic_hold_commit(const char *backup, unsigned objects, unsigned lists);
bool restic_holds_commit(void);
void restic_release_commit(void);

/* The repository loses a file that all its snapshots of that claim have, and later ones too. Only a
 * backup with `force` stores it again, after a verification. */
#define RESTIC_DAMAGE_MESSAGE "a pack is missing"
void restic_damage(const struct restic_record *r);
bool restic_is_damaged(const struct restic_record *r);

#endif
