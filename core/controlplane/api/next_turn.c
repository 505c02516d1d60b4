/* See next_turn.h. Tasks run after the timers of a turn, so a timer that a task sets has to wait.
 */
#include "controlplane/api/next_turn.h"

static void on_timer(void *ctx)
{
    struct next_turn *t = ctx;
    loop_defer(t->loop, &t->task);
}

void next_turn_init(struct next_turn *t, struct loop *loop, void (*fn)(void *ctx), void *ctx)
{
    t->loop = loop;
    loop_timer_init(&t->timer, on_timer, t);
    loop_task_init(&t->task, fn, ctx);
}

void next_turn_schedule(struct next_turn *t)
{
    loop_timer_set(t->loop, &t->timer, 0);
}

void next_turn_cancel(struct next_turn *t)
{
    loop_timer_cancel(t->loop, &t->timer);
    loop_task_cancel(&t->task);
}
