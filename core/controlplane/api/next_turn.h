/*
 * A callback in the next turn of the loop, for long work that is done in steps. Descriptors are
 * polled between two calls. A timer without delay, or a task, could run many times in one turn.
 */
#ifndef API_NEXT_TURN_H
#define API_NEXT_TURN_H

#include "lib/loop/loop.h"

struct next_turn {
    struct loop *loop;
    struct loop_timer timer;
    struct loop_task task;
};

void next_turn_init(struct next_turn *t, struct loop *loop, void (*fn)(void *ctx), void *ctx);
void next_turn_schedule(struct next_turn *t); /* once if scheduled twice */
void next_turn_cancel(struct next_turn *t);

#endif
