/*
 * Lists the device nodes below a directory that a device plugin hands to a container, such as
 * /dev/snd. The rules are containerd's: subdirectories are entered; symbolic links below the
 * directory, FIFOs, terminals and the mount points that a container has itself are left out.
 */
#ifndef DRIVERS_PLUGIN_DEVICE_DIRECTORIES_H
#define DRIVERS_PLUGIN_DEVICE_DIRECTORIES_H

#include "lib/base/buf.h"

/* RUNTIME_DEVICE_DIRECTORIES of lib/port/runtime.h. */
int device_directories_list(struct str paths, int *ret_fd, struct err *err) MUST_CHECK;

#endif
