/* The volume backups of a Backup: those that failed, are overdue, or left a warning. */
#ifndef HEALTH_VOLUME_BACKUPS_H
#define HEALTH_VOLUME_BACKUPS_H

#include "kube/health/report.h"

void health_volume_backups_check(struct health_report *r, const struct json *backup);
/* count: of those with a problem so far. Only the first few are named. */
void health_volume_restore_check(struct health_report *r, const struct json *restore,
                                 unsigned *count);

#endif
