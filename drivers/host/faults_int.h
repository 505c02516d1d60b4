/* What the files behind faults.h share. */
#ifndef DRIVERS_HOST_FAULTS_INT_H
#define DRIVERS_HOST_FAULTS_INT_H

#include "drivers/host/faults.h"
#include "lib/port/findings.h"

struct observation {
    const char *reason, *source;
    const char *epoch; /* or NULL */
    int64_t count;
};

void faults_add(const struct faults *f, struct observation o, const char *fmt, ...)
    PRINTF_LIKE(3, 4);
/* Makes the last observation one that needs no acknowledgement. */
void faults_make_note(const struct faults *f);
const char *faults_boot_id(const struct faults *f);
uint64_t faults_log_fingerprint(const struct faults *f);
/* In the arena; "" if that is out of memory. */
const char *faults_text(const struct faults *f, const char *fmt, ...) PRINTF_LIKE(2, 3);

/* Of inventory_disks, without network disks and removable media that are not in use. */
struct json *faults_disks(const struct faults *f);
/* What tells the disk from its replacement. */
const char *faults_disk_source(const struct json *disk);
/* "sda (MODEL, serial SERIAL)" */
const char *faults_disk_label(const struct faults *f, const struct json *disk);

/* The name of the block device that holds the directory, or "". */
const char *faults_device_of(const struct faults *f, const char *directory);
/* "the data disk NAME (sdb1)", or with NULL the same of the data directory. */
const char *faults_file_system_label(const struct faults *f, const char *directory,
                                     const char *name);

/* The reading of one disk, which may never end. */
struct faults_probe {
    void (*observe)(const struct faults *f, const struct json *subject);
    const struct json *subject;
    const char *source, *label; /* of the observation that says whether it has ended */
    const char *lock;           /* the disk's directory in sysfs; it need not exist */
};

/* Runs all at once, for up to probe_ms. False: one has not ended, or has failed. */
bool faults_run_probes(const struct faults *f, const struct faults_probe *probes, size_t count);

#endif
