/*
 * Where the controllers of a process report work that keeps failing (kube/client/failing_keys.h).
 * It belongs to the loop, so that no controller can be started without it. The API server installs
 * itself here (controlplane/api/problems.h), and so does the kubelet (status/failures.h).
 */
#ifndef LOOP_FAILURE_REPORTER_H
#define LOOP_FAILURE_REPORTER_H

#include "lib/loop/loop.h"

struct failure_reporter {
    /* Sets the message of `id`, or clears it if the message is NULL. Both are copied.
     * namespaced: it concerns only objects in namespaces. NULL: nobody listens. */
    void (*report)(void *ctx, const char *id, bool namespaced, const char *message);
    void *ctx;
};

struct failure_reporter *loop_failure_reporter(struct loop *l);

#endif
