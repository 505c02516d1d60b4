/* OCI hooks: programs that are run at a step of a container's life, and waited for. */
#ifndef DRIVERS_LAUNCH_HOOK_H
#define DRIVERS_LAUNCH_HOOK_H

#include "lib/port/container.h"

/* Runs it in the caller's namespaces, with `input` on stdin and, when it names no environment, the
 * caller's. When it fails or takes too long, err has the beginning of its output. */
int hook_run(const struct container_hook *h, const char *directory, struct str input,
             struct err *err) MUST_CHECK;

/* The state that hooks read: a JSON object that is not empty, with status and pid put in. NULL: no
 * memory. */
const char *hook_state(struct arena *a, const char *object, const char *status, int pid);

#endif
