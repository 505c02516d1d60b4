/* The kernel's software RAID, for arrays whose members have version 1.2 superblocks. */
#ifndef KERNEL_GLUE_BOOT_MD_H
#define KERNEL_GLUE_BOOT_MD_H

#include <stdbool.h>
#include <sys/types.h>

#include "lib/base/err.h"

struct md_member {
    dev_t device; /* 0: the array has no such member */
    bool in_sync, faulty;
};

/* In all of these, `array` is a path like /dev/md_NAME, and `member` that of a partition. */

/* Creates the device without members. It lasts while *ret_fd is open, or it has one. */
int md_create(const char *array, int *ret_fd, struct err *err) MUST_CHECK;
/* Starts it from the members that have been added. Nothing is written to them before. */
int md_run(const char *array, struct err *err) MUST_CHECK;
/* 0 also if it does not exist. -E_BUSY: it is open. */
int md_stop(const char *array, struct err *err) MUST_CHECK;
/* If the array runs, the kernel then rebuilds it. */
int md_add(const char *array, const char *member, struct err *err) MUST_CHECK;
/* Fails it first. Never call it for the last member in sync: the array would refuse all writes. */
int md_remove(const char *array, dev_t member, struct err *err) MUST_CHECK;
/* By the number in its superblock. Reads no disk. */
int md_get_member(const char *array, int number, struct md_member *ret_member,
                  struct err *err) MUST_CHECK;

#endif
