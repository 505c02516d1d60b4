/* Locked volumes, and disks that cannot encrypt (kube/volume/volume_encryption.h). */
#ifndef HEALTH_VOLUME_ENCRYPTION_H
#define HEALTH_VOLUME_ENCRYPTION_H

#include "kube/health/report.h"

void health_volume_encryption_check(struct health_report *r, const struct json *node);

#endif
