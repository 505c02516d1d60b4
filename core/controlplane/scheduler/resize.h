/*
 * In-place resize (KEP-1287): a running pod counts with the larger total of its requests and what
 * its status reports, and with the status alone if its node has refused the resize as infeasible.
 */
#ifndef SCHED_RESIZE_H
#define SCHED_RESIZE_H

#include "lib/codec/json.h"

/* A copy of the pod whose spec has those requests, or the pod itself if it has them already. NULL:
 * out of memory. */
const struct json *sched_resize_apply(struct arena *a, const struct json *pod);

#endif
