/*
 * Observes a machine's faults (lib/port/findings.h). What the machine does not have, or does not
 * let this process read, is left out. All of these can block. Out of memory shows in the arena.
 */
#ifndef DRIVERS_HOST_FAULTS_H
#define DRIVERS_HOST_FAULTS_H

#include "lib/codec/json.h"

struct faults {
    struct arena *arena;
    const char *root; /* holds dev, proc, sys and var, as for inventory.h */
    const char *data_dir;
    struct json *observations; /* an array, to which the functions add */
    int probe_ms;              /* after which a disk counts as not responding */
};

/* Changes when one of the next four functions has something new. It reads no disk but that of the
 * data directory. */
int64_t faults_fingerprint(const struct faults *f);
/* I/O errors, machine checks, memory errors, NIC hangs and controller resets. */
void faults_observe_kernel_log(const struct faults *f);
/* Only the appliance records its shutdowns. expects_power_loss: that is only a note. */
void faults_observe_shutdown(const struct faults *f, bool expects_power_loss);
void faults_observe_panic(const struct faults *f);
/* name: of a data disk; NULL for the data directory. appliance: it runs e2fsck by itself. */
void faults_observe_ext4_errors(const struct faults *f, const char *directory, const char *name,
                                bool appliance);

/* Reads lost+found in the directory, and the log of e2fsck in there (boot/ext4_tools.h). */
void faults_observe_repair(const struct faults *f, const char *directory, const char *name);

/* The next two go on past a disk that does not respond, which is an observation itself. They return
 * false if they could not read some disk. */

/* faults_observe_repair for each of {NAME: DIRECTORY}. */
bool faults_observe_data_disk_repairs(const struct faults *f, const struct json *directories);
/* Leaves out the disks that sleep, and names those that give no data in a note. */
bool faults_observe_smart(const struct faults *f);

#endif
