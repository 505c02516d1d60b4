/*
 * What is left of a pool's shared counters (KEP-4815) and of the capacities of its shareable
 * devices (KEP-5075), after allocated and assumed claims. Both are kept as counters, which are
 * computed when a search needs them and dropped when the pool or one of its allocations changes.
 */
#ifndef SCHED_DEVICES_COUNTERS_H
#define SCHED_DEVICES_COUNTERS_H

#include "controlplane/scheduler/devices/inventory.h"

/* A list of amounts to take from counters; NULL is empty. Valid as long as a candidate. */
struct consumption;

/* Both report a lack of memory in a->failed. */
/* The device's consumesCounters. False: its pool lacks one of the counters. */
bool counters_of_device(struct inventory *v, struct arena *a, const struct candidate *o,
                        struct consumption **ret_list);
/* What a share of the device with these capacity.requests consumes. False: a requestPolicy does not
 * allow them. */
bool counters_of_share(struct inventory *v, struct arena *a, const struct candidate *o,
                       const struct json *requests, struct consumption **ret_list);
void counters_forget(struct inventory *v, const char *pool_key); /* NULL: all pools */

/* Whether it fits, apart from what the current search has added. */
bool consumption_fits_alone(const struct consumption *list);
/* Adds it (sign 1) or takes it back (-1), which a search must do before it ends. Counts its work in
 * *steps, and returns whether none of these counters is exceeded now. */
bool consumption_add(const struct consumption *list, int sign, size_t *steps);
/* A result's consumedCapacity. */
struct json *consumption_json(struct arena *a, const struct consumption *list);

#endif
