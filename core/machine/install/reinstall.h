/*
 * Rewrites the boot loaders and boot slots of an installed node. It never writes to the state
 * partition, and keeps every partition's place and GUID.
 *
 *   any --clear--> no boot loader --(the caller replaces the system image)--write--> boots
 *
 * The boot loaders go first and return last, so after a power cut the disk boots its old release,
 * nothing, or the new release, and all of it can be repeated. keelson.yaml and the ESP's other
 * files stay, unless the ESP is so damaged that it must be formatted.
 */
#ifndef INSTALL_REINSTALL_H
#define INSTALL_REINSTALL_H

#include "machine/install/target.h"

struct reinstall_file {
    const char *path;   /* on the ESP */
    struct str content; /* not empty */
};

struct reinstall {
    const struct gpt_disk *disk; /* its sync also drops what is cached */
    const struct reinstall_file *files;
    size_t file_count;
    const char *version; /* of those files */
    struct str config;   /* the keelson.yaml that the node is to have; empty: none */
    bool new_cluster;    /* the disk is no longer marked as part of a cluster */
    bool booted_by_bios; /* see target_finish */
    int64_t now_s;
    /* Set by reinstall_check. */
    struct target_layout layout;
    bool formats_esp;
    bool uses_slot_b; /* the kernel image does not fit the ESP */
};

/* Only reads. -E_INVALID: the node's release is too far from this one. -E_NO_SPACE. */
int reinstall_check(struct reinstall *r, struct err *err) MUST_CHECK;
int reinstall_clear(const struct reinstall *r, struct err *err) MUST_CHECK;
/* Reads each file back. The system image must be durable. */
int reinstall_write(const struct reinstall *r, struct err *err) MUST_CHECK;

#endif
