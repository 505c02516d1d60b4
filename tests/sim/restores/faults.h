/* What goes wrong while volumes are backed up and restored. */
#ifndef TESTS_SIM_RESTORES_FAULTS_H
#define TESTS_SIM_RESTORES_FAULTS_H

#include <stdbool.h>

/* From now on, an error or a power cut may strike before any object that restic changes. */
void faults_make_rare(void);
void faults_stop(void);
void faults_interrupt_backup(void); /* they are frequent during one run */
void faults_delete_jobs(void);      /* of any type, at random during the next steps */

/* Invariant: it does not hold up a restore, and ends when its job is deleted. */
void faults_stall_backup(void);
/* Invariant: health reports it, and a later backup stores the data again. */
void faults_damage_repository(void);

unsigned faults_count(void); /* power cuts and deleted jobs so far */
bool faults_have_ended(void);

#endif
