/*
 * Which of a claim's backups a restore takes. Pure.
 *
 * A point is a VolumeRestorePoint. A selection is what nodemachines/volumejob gives a node:
 *
 *   backup     the name of the Backup
 *   snapshot   the start of an ID, which a commit may have replaced since. It overrides the rest
 *   reason     with snapshot: what an earlier selection has said of it
 *   clusters   [{cluster, time}], in order of preference. A time limits that cluster's runs.
 *              If it is absent: the one of `cluster`
 *   time       the data must have been read by then; with allowLate, only have been due by then
 *   ofFile     the first of `clusters` wrote a file that is being restored
 *   notBefore  the run that is expected
 *   lastRun    the same, but only if no point has it. The node turns it into notBefore
 *
 * Clusters that were restored from one another share repositories, and so do the copies that
 * restore drills leave running. A point of a cluster that is not in `clusters` is the last resort,
 * for a history that is unknown, and always has a reason.
 */
#ifndef STORAGE_RESTORE_POINT_H
#define STORAGE_RESTORE_POINT_H

#include "lib/codec/json.h"

#define RESTORE_POINT_OLDER         "OlderBackup"
#define RESTORE_POINT_OTHER_CLUSTER "OtherCluster"

/* Whether its snapshot's ID begins so, or did before the commit. */
bool restore_point_has_id(const struct json *point, struct str id);
/* Of equal points, the first. -E_NOT_FOUND, or -E_INVALID for an ambiguous ID, with a message for
 * the owner. */
int restore_point_select(const struct json *points, const struct json *selection,
                         const struct json **ret_point, struct err *err) MUST_CHECK;
/* One of the two above if the selected point is not what was asked for; otherwise "". */
const char *restore_point_reason(const struct json *point, const struct json *selection);
/* What the `reason` of a VolumeRestore's status means, in the arena. "" if it has none. */
const char *restore_point_explain(struct arena *a, const struct json *status);

#endif
