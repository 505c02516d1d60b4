/* Threads and tasks are coroutines. The one that is due first runs until it waits. */
#include "coroutine.h"
#include "kernel.h"

enum { STACK_BYTES = 1 << 20, AWAIT_PERIOD_MS = 250 };

struct task {
    void (*fn)(void *ctx), *ctx, *stack;
    struct thread *joiner;
};

static struct {
    struct thread *threads[THREADS_MAX];
    int64_t due_ns[THREADS_MAX];
    int slots; /* that have been used */
    void *sp;
} scheduler;

struct thread *thread_new(struct process *p)
{
    struct thread *t = kernel_alloc(sizeof *t);
    while (scheduler.threads[t->slot])
        if (++t->slot == THREADS_MAX)
            sim_fail("there are more than %d threads and tasks", THREADS_MAX);
    t->process = p;
    t->id = p ? p->pid : 0;
    t->next_ns = NEVER;
    scheduler.threads[t->slot] = t;
    scheduler.due_ns[t->slot] = NEVER;
    scheduler.slots = MAX(scheduler.slots, t->slot + 1);
    return t;
}

static void thread_main(void)
{
    kernel.current->entry(kernel.current->ctx);
}

void thread_prepare(struct thread *t, void *stack_top, void (*entry)(void *ctx), void *ctx)
{
    t->entry = entry;
    t->ctx = ctx;
    t->sp = coroutine_frame(stack_top, thread_main);
    thread_wake(t, sim.now_ns + (t->process ? kernel_jitter(2 * MS) : 0));
}

void thread_free(struct thread *t)
{
    scheduler.threads[t->slot] = NULL;
    scheduler.due_ns[t->slot] = NEVER;
    free(t);
}

struct thread *thread_at(int slot)
{
    return scheduler.threads[slot];
}

struct thread *thread_next(const struct process *p, int *slot)
{
    while (*slot < scheduler.slots) {
        struct thread *t = scheduler.threads[(*slot)++];
        if (t && (!p || t->process == p))
            return t;
    }
    return NULL;
}

void thread_wake(const struct thread *t, int64_t at_ns)
{
    if (t && at_ns < scheduler.due_ns[t->slot])
        scheduler.due_ns[t->slot] = at_ns;
}

void threads_wake(const struct process *p)
{
    const struct thread *t;
    for (int slot = 0; (t = thread_next(p, &slot));)
        thread_wake(t, sim.now_ns);
}

void thread_wait(int64_t until_ns)
{
    struct thread *t = kernel.current;
    if (!t)
        sim_fail("a callback of the world must not block");
    if (t->process && t->process->forked)
        unsupported("waiting between fork and exec in process", t->id);
    scheduler.due_ns[t->slot] = MIN(until_ns, t->next_ns);
    t->next_ns = NEVER;
    coroutine_switch(&t->sp, scheduler.sp);
}

void thread_leave(void (*then)(struct thread *t))
{
    kernel.current->then = then;
    coroutine_switch(&kernel.current->sp, scheduler.sp);
}

void thread_run(struct thread *t)
{
    scheduler.due_ns[t->slot] = NEVER;
    kernel.current = t;
    coroutine_switch(&scheduler.sp, t->sp);
    kernel.current = NULL;
    void (*then)(struct thread *) = t->then;
    t->then = NULL;
    if (then)
        then(t);
}

static bool may_run(const struct thread *t)
{
    return !t->process || (!t->stalled && !t->process->stopped && !t->process->machine->stalled);
}

static void schedule(void)
{
    for (;;) {
        struct thread *next = NULL;
        int64_t at_ns = NEVER;
        for (int i = 0; i < scheduler.slots; i++)
            if (scheduler.due_ns[i] < at_ns && may_run(scheduler.threads[i])) {
                at_ns = scheduler.due_ns[i];
                next = scheduler.threads[i];
            }
        if (!next)
            sim_fail("all tasks and processes wait forever");
        sim.now_ns = MAX(sim.now_ns, at_ns);
        thread_run(next);
    }
}

void scheduler_init(void)
{
    scheduler.sp = coroutine_frame((char *)kernel_alloc(STACK_BYTES) + STACK_BYTES, schedule);
    kernel.current = thread_new(NULL);
}

/* ---- tasks ---- */

static void end_task(struct thread *t)
{
    struct task *task = t->ctx;
    free(task->stack);
    task->stack = NULL;
    thread_wake(task->joiner, sim.now_ns);
    thread_free(t);
}

static void task_main(void *ctx)
{
    const struct task *task = ctx;
    task->fn(task->ctx);
    thread_leave(end_task);
}

struct task *task_start(void (*fn)(void *ctx), void *ctx)
{
    struct task *task = kernel_alloc(sizeof *task);
    *task = (struct task){.fn = fn, .ctx = ctx, .stack = kernel_alloc(STACK_BYTES)};
    thread_prepare(thread_new(NULL), (char *)task->stack + STACK_BYTES, task_main, task);
    return task;
}

bool task_finished(const struct task *t)
{
    return !t->stack;
}

void task_join(struct task *t)
{
    t->joiner = kernel.current;
    while (!task_finished(t))
        thread_wait(NEVER);
    free(t);
}

void task_sleep(int64_t ns)
{
    const int64_t until_ns = sim.now_ns + ns;
    do
        thread_wait(until_ns);
    while (sim.now_ns < until_ns);
}

void task_await(int seconds, const char *(*why_not)(void *ctx), void *ctx)
{
    const int64_t until_ns = sim.now_ns + seconds * SECOND;
    for (const char *why; (why = why_not(ctx)); task_sleep(AWAIT_PERIOD_MS * MS))
        if (sim.now_ns > until_ns)
            sim_fail("after %d s: %s", seconds, why);
}
