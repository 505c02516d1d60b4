/*
 * Work of any size that must not hold up requests. Background tasks run in order, after the
 * ordinary ones, until they have used up the turn's time slice; the rest run in later turns. The
 * slice is 5 ms, and up to 10 ms while other work takes as long. At least one task runs per turn.
 *
 * Time is that of the loop's clock, so a simulation stays deterministic.
 */
#ifndef LOOP_BACKGROUND_H
#define LOOP_BACKGROUND_H

#include "lib/loop/loop.h"

/* As loop_defer. A task that is already queued in either way keeps its place. */
void loop_defer_background(struct loop *l, struct loop_task *t);
/* The running background task should defer the rest of its work. False in other callbacks. */
bool loop_should_yield(const struct loop *l);

#endif
