/* Where a restore puts its files, before lib/port/replaced_volume.h moves them into place. */
#ifndef DRIVERS_VOLUME_STAGING_H
#define DRIVERS_VOLUME_STAGING_H

#include "drivers/volume/local.h"

/*
 * Opens a new, empty directory beside the volume of a claim. It stands for the volume's root if
 * `part` is "", and otherwise for the directory that holds that relative path. For a part, the
 * volume must exist or have v->make, and must have that directory. It blocks.
 */
int volume_staging_open(const struct local_volumes *own, const struct runtime_volume *v,
                        const char *part, int *ret_fd, struct err *err) MUST_CHECK;

#endif
