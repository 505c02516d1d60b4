/* A container's root: the layers of its image below a directory of its own, as a detached mount. */
#ifndef DRIVERS_RUNTIME_OVERLAY_H
#define DRIVERS_RUNTIME_OVERLAY_H

#include <stdbool.h>

#include "lib/base/str.h"

/*
 * layers: directories, uppermost first, joined by ':'. dir: has the directories upper and work.
 * *classic: the kernel (before Linux 6.8) takes the layers only as one option of mount(2); found out
 * and remembered here. Such a mount is at dir's "root" for a moment.
 */
int overlay_mount(struct str layers, int dir, bool *classic, int *ret_fd, struct err *err) MUST_CHECK;

#endif
