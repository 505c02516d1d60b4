/*
 * What the files behind data_disks.h share. On the appliance, DATA_DISKS_DIR in the data directory
 * holds the mount point NAME and the record NAME.json of each data disk. Records are never removed.
 * NAME.former has the ID of a name's former disk (data_disk_choice.h), and counts only while the
 * name has no record.
 */
#ifndef INIT_OPERATIONS_DATA_DISKS_INT_H
#define INIT_OPERATIONS_DATA_DISKS_INT_H

#include <sys/types.h>

#include "drivers/install/raw_disk.h"
#include "lib/port/data_disk.h"
#include "machine/init/operations/data_disks.h"
#include "machine/install/data_disk_choice.h"
#include "machine/install/mirror_plan.h"

#define DATA_DISKS_DIR "disks"
#define DATA_DISK_STILL_IN_USE                                                                   \
    "its file system needs a check, but is still in use. Delete the pods that use the disk, or " \
    "reboot the node"
#define DATA_DISK_READ_ONLY                                                                        \
    "the disk refuses writes, so it is mounted read-only and no pod gets its volumes. Copy them, " \
    "and replace the disk"

enum { MIRROR_HALVES_MAX = 8 }; /* of one data disk, with copies */

enum data_disk_step {
    DATA_DISK_STEP_NONE,
    DATA_DISK_STEP_FORMAT,
    DATA_DISK_STEP_MOUNT,
    DATA_DISK_STEP_CREATE_DIRECTORY,
    DATA_DISK_STEP_RECORD, /* its selector has changed, and still matches it */
    DATA_DISK_STEP_UNMOUNT,
    DATA_DISK_STEP_MOUNT_MIRROR, /* after assembling it, if it is not running */
    DATA_DISK_STEP_STOP_MIRROR,
    DATA_DISK_STEP_CHANGE_MIRROR, /* as its plan says */
    DATA_DISK_STEP_CHECK_MIRROR,  /* start the check */
};

struct data_disk_record {
    const char *id;              /* of the disk that the name is bound to; or "" */
    const struct json *selector; /* by which it was bound */
    int64_t formats;
    const char *serial;    /* of that disk; or "" */
    const char *former_id; /* or "" */
    struct mirror_record mirror;
    struct mirror_history {
        int64_t failures;
        const char *failure; /* describes the last; or NULL */
        int64_t check_due_s, checked_s, mismatched_sectors;
        int64_t check_at; /* the sector at which a check would resume; 0: none has begun */
        int64_t mismatched_before, mismatched_so_far; /* the check's last start; and check_at */
        int64_t check_stopped;                        /* 1: the last check has ended early */
        int64_t went_back;  /* 1 until its copies of replicated volumes have been given up */
        int64_t spent_code; /* a hash of the `use_half` that it was last mounted with; or 0 */
    } history;
};

/* What a mirror's steps need. */
struct data_disk_mirror {
    const char *id, *array; /* of the data disk; /dev/md_NAME */
    struct mirror_plan plan;
    struct mirror_history history;                    /* to be stored with the plan's record */
    const struct data_disk_candidate *source, *other; /* of the plan */
    const struct json *selector;                      /* of `other` */
    struct mirror_half source_half;
    dev_t devices[MIRROR_MEMBERS]; /* of the record's members that are in the array */
};

/* One name. All that it points to is in the call's arena. */
struct data_disk {
    struct operation_call *call;
    const struct json *all;      /* storage.data_disks */
    const struct json *existing; /* storage.existing_disks */
    const struct json *config;   /* its member of `all`; NULL: it has been removed */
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
    struct data_disk_mirror mirror;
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
/* Stores the record of the mirror's plan, and its history. */
int data_disk_record_mirror(struct data_disk *d, struct err *err) MUST_CHECK;

/* data_disk_plan.c: fills in the status, the step and the appliance's members. Only reads.
 * locked: no other operation is working on a disk. */
void data_disk_plan(struct data_disk *d, bool locked);
/* Fills d->machine, unless it has been read. */
void data_disk_list(struct data_disk *d);
/* The same, but wakes only the disks that are selected, or have a member's serial number. */
void data_disk_list_own(struct data_disk *d);
/* Of the configuration, with links resolved. */
bool data_disk_selects(struct data_disk *d, const struct json *selector,
                       const struct data_disk_candidate *disk);
/* The name of an entry of storage.existing_disks that selects a file system on it; or NULL. */
const char *data_disk_find_existing(struct data_disk *d, const struct data_disk_candidate *disk);
/* Without the selector, and without `existing`. */
struct data_disk_request data_disk_request_of(struct data_disk *d);
/* Plans `step` if the partition holds the file system of the data disk `id`. */
void data_disk_plan_mount(struct data_disk *d, const char *path,
                          const struct gpt_partition *partition, const char *id, bool in_use,
                          enum data_disk_step step);
/* Whether it was mounted with ext4_tools_mount_read_only. */
bool data_disk_is_read_only(struct data_disk *d);
/* Why a mounted disk can no longer be used; NULL: it can. */
const char *data_disk_failure(struct data_disk *d);

/* data_disk_steps.c */
/* It is immutable, so that nothing is written to the system disk while the data disk is away. */
int data_disk_make_mount_point(const char *path, struct err *err) MUST_CHECK;
int data_disk_take_step(struct data_disk *d, struct err *err) MUST_CHECK;
void data_disk_deserve_event(struct data_disk *d, const char *reason, const char *message);
/* Makes d->disk unfinished (data_disk_layout.h), if it is still as d->found and d->decision say. */
int data_disk_erase(struct data_disk *d, struct data_disk_layout *ret_layout,
                    struct err *err) MUST_CHECK;
/* NULL: out of memory. */
const char *data_disk_partition_path(struct arena *a, const char *disk, unsigned number);
/* Gives the kernel the layout's partition. */
int data_disk_update_kernel(const struct raw_disk *disk, const struct data_disk_layout *layout,
                            struct err *err) MUST_CHECK;
/* Checks the file system on a device if need be, mounts it, and grows it to that size. */
int data_disk_mount(struct data_disk *d, const char *device, uint64_t size_bytes,
                    struct err *err) MUST_CHECK;

/* mirror_status.c */
/* For a disk that is mounted. Returns why it must be unmounted; or NULL. */
const char *mirror_plan_mounted(struct data_disk *d, bool locked);
/* For a disk that is not mounted, and has been planned as a plain one. Replaces that plan if the
 * name stands for a mirror. */
void mirror_plan_unmounted(struct data_disk *d);
/* Replaces the plan of MOUNT_MIRROR, after a half has been found unusable. */
void mirror_plan_without(struct data_disk *d, const struct data_disk_candidate *half);
/* For the plain disk at `path`, which is mounted, and is to be mirrored. */
void mirror_report_plain(struct data_disk *d, const char *path);
/* Why `mirror` selects no disk that could mirror the one at `path`; NULL: it does. */
const char *mirror_find_obstacle(struct data_disk *d, const char *path);
/* /dev/md_NAME; "" if out of memory. MIRROR_ARRAYS matches each, and no name that mdadm picks. */
#define MIRROR_ARRAYS "/dev/md_????????????????????"
const char *mirror_array_path(struct arena *a, const char *id);
/* Whether the configuration asks for a mirror, and no rollback can meet it. */
bool mirror_is_due(const struct data_disk *d);

/* mirror_steps.c */
int mirror_take_step(struct data_disk *d, struct err *err) MUST_CHECK;
void mirror_stop_if_unused(struct data_disk *d);
/* Stops the arrays that outlived their names because pods still used them. Needs the lock. */
void mirror_stop_abandoned(struct operation_call *call, const struct json *configured);
/* Mounts a half's file system without md, so nothing is written. */
int mirror_mount_read_only(struct arena *a, const char *disk, const char *mount_point,
                           struct err *err) MUST_CHECK;

#endif
