/* Carries out the plan of `keelson objects restore`, with the caller's own API requests. */
#ifndef CLI_OBJECTS_APPLY_H
#define CLI_OBJECTS_APPLY_H

#include "cli/session.h"
#include "cli/spool.h"
#include "restore/plan.h"

struct objects_options {
    bool dry_run, overwrite, empty_volumes;
    const char *volumes_from; /* the Backup that has the data of local volumes, or NULL */
    int64_t time_s;           /* of the backup */
};

/* texts: holds each entry's stored object. Prints a line for each object, and fails if one did. */
int objects_apply(struct session *s, struct restore_plan *plan, struct spool *texts,
                  const struct objects_options *options, struct err *err) MUST_CHECK;

#endif
