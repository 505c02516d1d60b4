/* Carries out the plan of `keelson objects restore`, with the caller's own API requests. */
#ifndef CLI_OBJECTS_APPLY_H
#define CLI_OBJECTS_APPLY_H

#include "cmd/cli/session.h"
#include "cmd/cli/spool.h"
#include "kube/object_restore/run.h"

/* texts: holds each entry's stored object. Of the options, it takes the user's choices and the
 * time. Prints a line for each object, and fails if one did. */
int objects_apply(struct session *s, struct restore_plan *plan, struct spool *texts,
                  const struct restore_options *options, struct err *err) MUST_CHECK;

#endif
