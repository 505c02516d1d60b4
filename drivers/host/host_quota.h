/*
 * The project quota that all hostPath directories of the appliance (host_paths.h) share. The
 * runtime sets its limit (lib/port/disk_space.h).
 */
#ifndef DRIVERS_HOST_HOST_QUOTA_H
#define DRIVERS_HOST_HOST_QUOTA_H

#include "lib/base/err.h"

/* Makes STATE/host a project, with all that releases up to 0.2.0 have written there, while no pod
 * runs. That visits every file once; if it is cut short, the next call goes on from there. 0 also
 * on a file system without project quotas. */
int host_quota_begin(const char *state_dir, struct err *err) MUST_CHECK;

/* Removes the limit, which is stored on the disk and which an earlier release would never raise. */
void host_quota_lift(const char *state_dir);

#endif
