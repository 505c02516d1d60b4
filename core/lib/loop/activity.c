/* See activity.h. */
#include "lib/loop/activity.h"

#include <stdatomic.h>
#include <string.h>

#include "lib/base/assert.h"

struct activities *activity_enter(struct loop *l, const struct activity *a)
{
    struct activities *all = loop_activities(l);
    const unsigned depth = all->depth;
    ASSERT(depth < ACTIVITY_MAX_DEPTH);
    all->stack[depth] = *a;
    all->stack[depth].ticks = 0;
    if (depth == 0)
        all->total_ticks = 0;
    atomic_signal_fence(memory_order_seq_cst);
    all->depth = depth + 1;
    return all;
}

void activity_leave(struct activities *const *all)
{
    (*all)->depth--;
}

struct activity *activity_current(struct loop *l)
{
    struct activities *all = loop_activities(l);
    struct activity *a = all->depth ? &all->stack[all->depth - 1] : NULL;
    return a && a->component && !a->in_api ? a : NULL;
}

const char *activity_component(struct loop *l)
{
    const struct activity *a = activity_current(l);
    return a ? a->component : NULL;
}

bool activity_allowed(struct loop *l)
{
    const struct activities *all = loop_activities(l);
    const struct activity *a = all->filter ? activity_current(l) : NULL;
    return !a || all->filter(all->filter_ctx, a);
}

static void copy(struct loop *l, const struct activity *from, struct activity_origin *to)
{
    struct activity *a = &to->activity;
    const char **texts[] = {&a->key, &a->index, &a->resource, &a->namespace, &a->name};
    size_t used = 0;
    to->loop = l;
    *a = from ? *from : (struct activity){0};
    a->guessed = false;
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        if (!*texts[i])
            continue;
        const size_t size = strlen(*texts[i]) + 1;
        if (size > sizeof to->text - used) {
            *a = (struct activity){.component = a->component};
            return;
        }
        *texts[i] = memcpy(to->text + used, *texts[i], size);
        used += size;
    }
}

void activity_save(struct loop *l, struct activity_origin *ret_origin)
{
    copy(l, activity_current(l), ret_origin);
}

const struct activity *activity_clone(const struct activity_origin *origin,
                                      struct activity_origin *ret_copy)
{
    copy(origin->loop, &origin->activity, ret_copy);
    return &ret_copy->activity;
}

static void call(void *callback)
{
    const struct activity_callback *c = callback;
    ACTIVITY_RESUME(&c->origin);
    c->fn(c->ctx);
}

static void callback_init(struct loop *l, struct activity_callback *c, void (*fn)(void *ctx),
                          void *ctx)
{
    activity_save(l, &c->origin);
    c->fn = fn;
    c->ctx = ctx;
}

void activity_timer_init(struct loop *l, struct loop_timer *t, struct activity_callback *c,
                         void (*fn)(void *ctx), void *ctx)
{
    callback_init(l, c, fn, ctx);
    loop_timer_init(t, call, c);
}

void activity_task_init(struct loop *l, struct loop_task *t, struct activity_callback *c,
                        void (*fn)(void *ctx), void *ctx)
{
    callback_init(l, c, fn, ctx);
    loop_task_init(t, call, c);
}
