/*
 * During a restore, the sandbox's first process performs a few of restic's system calls for it,
 * with the same privileges:
 *
 *  - It neither preallocates nor writes blocks of zeros, so a sparse file never needs more space
 *    than it had. restic 0.14 fills all holes, and later versions those within a chunk of data.
 *  - An extended attribute that cannot be set is a warning. restic would ignore that on a file
 *    system without attributes, and otherwise fail the restore for good.
 *
 * A host can forbid this, by Yama or by a seccomp listener of its own. Then restic makes the calls.
 */
#ifndef DRIVERS_RESTIC_INTERCEPT_H
#define DRIVERS_RESTIC_INTERCEPT_H

#include "lib/base/str.h"

struct restic_intercept {
    const char *prefix;  /* of the volume's files in restic's paths */
    bool has_supplement; /* what supplement.h brings back is not missing */

    bool forbidden;  /* holes may have been filled */
    int64_t bytes;   /* that restic has asked to write */
    int64_t missing; /* attributes and link targets */
    char first_missing[300];
};

/* For a child, before it executes restic. Sends the listener, unless the host forbids one. */
void restic_intercept_install(int socket_fd);
/* The listener, once the child has executed restic; or -1. */
int restic_intercept_accept(struct restic_intercept *i, int socket_fd);
/* Performs one call, when the listener is readable. */
void restic_intercept_serve(struct restic_intercept *i, int listener_fd);

#endif
