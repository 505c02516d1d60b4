/* The OCI bundle that a monitor (monitor.h) gives to an external runtime. */
#ifndef DRIVERS_SHIM_BUNDLE_H
#define DRIVERS_SHIM_BUNDLE_H

#include "drivers/shim/monitor.h"

/* The program of the sandbox's container, which does nothing: the shim's own executable. */
#define BUNDLE_PAUSE_PROGRAM "/pause"

/* Mounts and fills the bundle, and makes it the working directory. Reports the container's user. */
int bundle_make(const struct monitor_pod *pod, struct launch *l, struct err *err) MUST_CHECK;
/* Writes the process document of an exec to a file of the bundle, the working directory. */
int bundle_write_process(const struct launch *l, const char *name, struct err *err) MUST_CHECK;
/* A file of the bundle, in the arena; empty if it cannot be read. */
struct str bundle_read(struct arena *a, const char *name);

#endif
