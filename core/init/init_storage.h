/*
 * PID 1: finds, checks and mounts the state partition. It never starts without it, unless the
 * kernel's command line says keelson.disk=none; whatever fails is shown on the console and tried
 * again.
 *
 *   find the disk --> mount --> NEED_STATE --> the kernel finds an error --> restart the machine
 *        ^           |   ^
 *        |           v   |
 *        +--------- check
 *
 * After a reset, the disk is erased between the mount and NEED_STATE, and the configuration is read
 * only then.
 */
#ifndef INIT_INIT_STORAGE_H
#define INIT_INIT_STORAGE_H

#include "loop/loop.h"

struct init;

struct init_storage {
    char named[256]; /* keelson.disk */
    bool without_disk;
    bool secure_boot; /* NEED_STATE waits until all of the system image is verified */
    bool found;       /* once: the configuration is being read from it */
    bool checked, repaired;
    bool was_in_use; /* STATE_ATTRIBUTE_IN_USE at boot */
    bool marked;
    bool reset, keep_configuration; /* the other attributes at boot */
    struct loop_timer retry, slow;
    struct loop_fd errors;
};

/* Starts init_config when the disk is found. */
void init_storage_start(struct init *i);
/* Meets NEED_STATE. With secure_boot, init_devices calls this. */
void init_storage_ready(struct init *i);
/* The node serves the API or is Ready: from now on, empty state means lost state. */
void init_storage_mark_in_use(struct init *i);

#endif
