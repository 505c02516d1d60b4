/*
 * What the files behind data_disks.h share. On the appliance, DATA_DISKS_DIR in the data directory
 * holds the mount point NAME and the record NAME.json of each data disk. Records are never removed.
 * NAME.former has the ID of a name's former disk (data_disk_choice.h), and counts only while the
 * name has no record.
 */
#ifndef INIT_OPERATIONS_DATA_DISKS_INT_H
#define INIT_OPERATIONS_DATA_DISKS_INT_H

#include "lib/port/data_disk.h"
#include "machine/init/operations/data_disks.h"
#include "machine/install/data_disk_choice.h"

#define DATA_DISKS_DIR "disks"
#define DATA_DISK_STILL_IN_USE                                                                   \
    "its file system needs a check, but is still in use. Delete the pods that use the disk, or " \
    "reboot the node"
#define DATA_DISK_READ_ONLY                                                                        \
    "the disk refuses writes, so it is mounted read-only and no pod gets its volumes. Copy them, " \
    "and replace the disk"

enum data_disk_step {
    DATA_DISK_STEP_NONE,
    DATA_DISK_STEP_FORMAT,
    DATA_DISK_STEP_MOUNT,
    DATA_DISK_STEP_CREATE_DIRECTORY,
    DATA_DISK_STEP_RECORD, /* its selector has changed, and still matches it */
    DATA_DISK_STEP_UNMOUNT,
};

struct data_disk_record {
    const char *id;              /* of the disk that the name is bound to; or "" */
    const struct json *selector; /* by which it was bound */
    int64_t formats;
    const char *serial;    /* of that disk; or "" */
    const char *former_id; /* or "" */
};

/* One name. All that it points to is in the call's arena. */
struct data_disk {
    struct operation_call *call;
    const struct json *all;    /* storage.data_disks */
    const struct json *config; /* its member of that; NULL: it has been removed */
    const char *name, *mount_point;
    struct json *status;
    enum data_disk_step step;

    /* On the appliance */
    struct data_disk_candidates {
        struct data_disk_candidate *disks; /* NULL: not read yet */
        size_t count;
    } machine; /* kept from one name to the next */
    struct data_disk_record record;
    const struct data_disk_candidate *disk; /* for the steps FORMAT and MOUNT */
    struct data_disk_inspection found;
    struct data_disk_decision decision;
};

/* data_disks.c */
void data_disk_report(struct data_disk *d, const char *phase, const char *fmt, ...)
    PRINTF_LIKE(3, 4);
/* For a mounted disk: Ready, or the step CREATE_DIRECTORY. */
void data_disk_report_mounted(struct data_disk *d, const char *id);
bool data_disk_is_mounted(const char *mount_point);

/* data_disk_records.c */
int data_disk_record_read(struct operation_call *call, const char *name,
                          struct data_disk_record *ret_record, struct err *err) MUST_CHECK;
/* Durably, unless the name has a record. */
int data_disk_record_set_former(struct operation_call *call, struct str name, struct str id,
                                struct err *err) MUST_CHECK;
/* Binds the name to a disk by its present selector, and unbinds other names from that disk. */
int data_disk_record_bind(struct data_disk *d, const char *id, int64_t formats,
                          struct err *err) MUST_CHECK;

/* data_disk_plan.c: fills in the status, the step and the appliance's members. Only reads.
 * locked: no other operation is working on a disk. */
void data_disk_plan(struct data_disk *d, bool locked);
/* Whether it was mounted with ext4_tools_mount_read_only. */
bool data_disk_is_read_only(struct data_disk *d);
/* Why a mounted disk can no longer be used; NULL: it can. */
const char *data_disk_failure(struct data_disk *d);

/* data_disk_steps.c */
/* It is immutable, so that nothing is written to the system disk while the data disk is away. */
int data_disk_make_mount_point(const char *path, struct err *err) MUST_CHECK;
int data_disk_take_step(struct data_disk *d, struct err *err) MUST_CHECK;

#endif
