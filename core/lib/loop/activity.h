/*
 * Which controller is running on a loop, and on which object. A crash handler reads this, and a
 * filter keeps what has crashed before from running (controlplane/quarantine/quarantine.h).
 *
 *   ACTIVITY(loop, .component = "job", .key = key);    until the end of the block
 *   if (activity_allowed(loop)) ...
 *
 * Reconciles, cache listeners, index functions and the callbacks of client_do are covered by
 * core/kube/client. A controller's other callbacks need an activity_callback or an activity_origin.
 */
#ifndef LOOP_ACTIVITY_H
#define LOOP_ACTIVITY_H

#include "lib/loop/loop.h"

enum { ACTIVITY_MAX_DEPTH = 16, ACTIVITY_TEXT_BYTES = 768 };

/* Strings are borrowed until the activity ends. Any may be NULL. */
struct activity {
    const char *component; /* a literal; NULL: this is no controller's work */
    const char *key;       /* of work that can be left out without misleading the component */
    const char *index;     /* whose function runs */
    const char *resource;  /* path of the object's collection */
    const char *namespace, *name;
    int64_t revision; /* of the object; 0: the latest */
    bool guessed;     /* the object only has the key's name, and has not been read yet */
    bool in_api;      /* the API server is handling the component's request */
    unsigned ticks;   /* of CPU time, outside nested activities; counted by the crash handler */
};

/* Not on the call stack, which a crash may have overwritten. */
struct activities {
    struct activity stack[ACTIVITY_MAX_DEPTH];
    volatile unsigned depth;
    volatile unsigned total_ticks;                       /* since the outermost one began */
    bool (*filter)(void *ctx, const struct activity *a); /* NULL: all are allowed */
    void *filter_ctx;
};

struct activities *loop_activities(struct loop *l);

struct activities *activity_enter(struct loop *l, const struct activity *a);
void activity_leave(struct activities *const *all);
#define ACTIVITY_AS(loop, a)                                                                   \
    __attribute__((cleanup(activity_leave), unused)) struct activities *const activity_scope = \
        activity_enter(loop, a)
#define ACTIVITY(loop, ...) ACTIVITY_AS(loop, (&(struct activity){__VA_ARGS__}))

/* The innermost one; NULL unless a component's own code is running. */
struct activity *activity_current(struct loop *l);
const char *activity_component(struct loop *l); /* of that, or NULL */
bool activity_allowed(struct loop *l);

/* A copy of the current activity, for a callback that continues it. It must not be moved. */
struct activity_origin {
    struct loop *loop;
    struct activity activity;
    char text[ACTIVITY_TEXT_BYTES];
};
/* Keeps only the component if the names are too long. */
void activity_save(struct loop *l, struct activity_origin *ret_origin);
/* Enters a copy of the origin until the end of the block, so the callback may free the origin. */
#define ACTIVITY_RESUME(origin)           \
    struct activity_origin activity_copy; \
    ACTIVITY_AS((origin)->loop, activity_clone(origin, &activity_copy))
const struct activity *activity_clone(const struct activity_origin *origin,
                                      struct activity_origin *ret_copy);

struct activity_callback {
    struct activity_origin origin;
    void (*fn)(void *ctx);
    void *ctx;
};
/* As loop_timer_init and loop_task_init; fn continues the current activity. c lives as long as t.
 */
void activity_timer_init(struct loop *l, struct loop_timer *t, struct activity_callback *c,
                         void (*fn)(void *ctx), void *ctx);
void activity_task_init(struct loop *l, struct loop_task *t, struct activity_callback *c,
                        void (*fn)(void *ctx), void *ctx);

#endif
