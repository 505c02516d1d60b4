/*
 * The restores that an owner runs. ledger.h judges their results.
 *
 * Invariant: a command finds the point that it has shown, unless the Backup gains or loses one.
 */
#ifndef TESTS_SIM_RESTORES_RESTORES_H
#define TESTS_SIM_RESTORES_RESTORES_H

#define PASSPHRASE "backup: {passphrase: correct horse battery}\n"

/* These three sometimes choose by time. */
void restore_claim(void); /* by command, or with a VolumeRestore */
void restore_and_undo(void);
void restore_all(void);           /* sometimes interrupted and resumed */
void restore_on_other_node(void); /* deletes a pod's claims first */
void restore_lost_machine(void);
void restore_copy(void); /* on SPARE, where it keeps running. It replaces an earlier one */
/* A backup of a pod's volumes is committed between two of their listings, or just after them. */
void restore_during_commit(void);
void restore_copy_during_commit(void);

unsigned restores_count(void); /* of volumes whose restored data was checked */

#endif
