/* The restores that an owner runs. ledger.h judges their results. */
#ifndef TESTS_SIM_RESTORES_RESTORES_H
#define TESTS_SIM_RESTORES_RESTORES_H

#define PASSPHRASE "backup: {passphrase: correct horse battery}\n"

/* These three sometimes choose by time. */
void restore_claim(void); /* by command, or with a VolumeRestore */
void restore_and_undo(void);
void restore_all(void);
void restore_on_other_node(void); /* deletes a pod's claims first */
void restore_lost_machine(void);
void restore_copy(void); /* on SPARE, where it keeps running. It replaces an earlier one */

unsigned restores_count(void); /* of volumes whose restored data was checked */

#endif
