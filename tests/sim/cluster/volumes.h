/*
 * Invariant: no volume data is lost unless the owner has asked for it.
 *
 * A container appends a row to its local volume when it starts and when it is told to stop. A
 * ledger outside the machines has a copy.
 */
#ifndef TESTS_SIM_CLUSTER_VOLUMES_H
#define TESTS_SIM_CLUSTER_VOLUMES_H

#include "lib/codec/json.h"
#include "tests/sim/runtime/host/containers.h"

struct volume {
    int machine;
    const char *directory, *name;
    const char *namespace, *pod;
    const char *rows;
    const char *restore;                  /* the UID of its last VolumeRestore, or NULL */
    const char *replaced_rows;            /* what it had before that */
    const char *next_restore, *next_rows; /* a restore that may have taken effect, or NULL */
    bool deletable, given_up;
    bool kept; /* it was deleted, and its node has the data */
};

/* The pod's newest volume that is not given up, or NULL. */
struct volume *volumes_find(const char *namespace, const char *pod);
const char *volumes_read_rows(int machine, const char *directory);

void volumes_write_row(int machine, const struct fake_container *c);
/* A replicated volume has been mounted there. replicas.h has checked what was acknowledged. */
void volumes_follow(int machine, const char *name);
void volumes_check_removal(int machine, const char *directory);
/* A deleted volume that is kept must have its rows if a restore brings it back. */
void volumes_check_move(int machine, const char *directory, enum deleted_volume_action action);
/* A clone or a backup must be the volume as it was at some moment. */
void volumes_check_copy(int machine, const char *name, const char *rows);
/* Once the deleted volume is in place again, it must stay. */
const char *volumes_expect_back(struct volume *v);

/* A restore may replace only the rows of the claim that the owner has named (NULL: none), only with
 * a committed backup of it by that Backup, only while no pod uses them, and never after a pod has
 * written to its own result. */
void volumes_allow_restore(const char *claim, const char *backup);
bool volumes_may_restore(const char *name);
void volumes_check_replacement(int machine, const char *directory, const char *uid);
void volumes_check_restored(const char *uid);
void volumes_note_restores(void); /* before a replicated volume's files disappear */

void volumes_give_up(int machine);                 /* its disk is about to be wiped */
void volumes_give_up_replicated(const char *name); /* all its copies are lost */
/* The owner asks for the deletion of this pod's volume, or has taken that back in time. */
void volumes_allow_deletion(const char *pod, bool allowed);
const char *volumes_delete_claim(const struct json *claim); /* and its pod */
/* Deletes the claims whose data the owner has given up, and their pods, as the manual says. */
const char *volumes_start_empty(void);
const char *volumes_converged(void);

#endif
