/*
 * Where the controllers of a process report work that keeps failing (kube/client/failing_keys.h).
 * It belongs to the loop, so that no controller can be started without it. The API server installs
 * itself here (controlplane/api/problems.h), and so does the kubelet (status/failures.h).
 */
#ifndef LOOP_FAILURE_REPORTER_H
#define LOOP_FAILURE_REPORTER_H

#include "lib/loop/loop.h"

struct failure_report {
    const char *message;
    const char *resource, *key; /* of the object that it names: a plural or "", and a queue's key */
    bool namespaced;            /* it concerns only objects in namespaces */
};

struct failure_reporter {
    /* Sets the report of `id`, or clears it if `r` is NULL. Both are copied. NULL: nobody listens.
     */
    void (*report)(void *ctx, const char *id, const struct failure_report *r);
    void *ctx;
};

struct failure_reporter *loop_failure_reporter(struct loop *l);

#endif
