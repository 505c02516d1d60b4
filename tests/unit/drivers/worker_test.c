/* The deadline of a worker, with a clock that only the test moves. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "drivers/loop/epoll.h"
#include "drivers/replica/replica.h"
#include "drivers/runtime/worker.h"
#include "tests/lib/needs.h"
#include "tests/lib/waiting.h"

enum { DEADLINE_MS = 10 * 1000, STEP_MS = 8 * 1000, TICK_MS = 50, STEPS = 6 };

struct job {
    int ends[2]; /* the test's and the worker's */
    bool locks, done;
    int rc;
    struct err err;
};

static int64_t now_ns;
static struct loop *loop;
static struct workers workers;
static char lock_dir[64];

static int64_t read_clock(void *ctx)
{
    (void)ctx;
    return now_ns;
}

static int setup(void **state)
{
    static struct poll_ops ops;
    static const char template[] = "/tmp/worker-test-XXXXXX";
    struct poll poll;
    (void)state;
    memcpy(lock_dir, template, sizeof template);
    if (!mkdtemp(lock_dir) || poll_epoll_open(&poll) < 0)
        return -1;
    ops = *poll.ops;
    ops.monotonic_ns = read_clock;
    poll.ops = &ops;
    if (loop_new(poll, &loop) < 0)
        return -1;
    workers_init(&workers, loop);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    workers_done(&workers);
    loop_free(loop);
    return rmdir(lock_dir);
}

/* Each byte from the test ends a step, and "." the work. */
static int work(void *ctx, struct worker_output *out)
{
    const struct job *j = ctx;
    char byte = 0;
    if (j->locks && worker_lock(out, open(lock_dir, O_RDONLY | O_CLOEXEC), lock_dir) < 0)
        return -E_IO;
    while (byte != '.')
        if (worker_enter(out, "/volume/sub") < 0 || write(j->ends[1], "", 1) != 1 ||
            read(j->ends[1], &byte, 1) != 1)
            return -E_IO;
    return 0;
}

static int wait_for_lock(void *ctx, struct worker_output *out)
{
    const struct job *j = ctx;
    const int fd = open(lock_dir, O_RDONLY | O_CLOEXEC);
    out->lock = lock_dir; /* before the test moves the clock */
    return write(j->ends[1], "", 1) == 1 ? worker_lock(out, fd, lock_dir) : -E_IO;
}

static void done(void *ctx, const struct worker_output *out)
{
    struct job *j = ctx;
    j->done = true;
    j->rc = out->rc;
    j->err = out->err;
    close(j->ends[0]);
}

static void await_step(const struct job *j)
{
    char byte;
    assert_int_equal(read(j->ends[0], &byte, 1), 1);
}

static void start(struct job *j, int (*fn)(void *, struct worker_output *))
{
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, j->ends), 0);
    worker_start(&workers, &(struct worker_job){
                               .deadline_ms = DEADLINE_MS, .fn = fn, .done = done, .ctx = j});
    close(j->ends[1]);
    await_step(j);
}

static void pass(int ms)
{
    for (; ms > 0; ms -= TICK_MS) {
        now_ns += (int64_t)TICK_MS * 1000000;
        assert_int_equal(loop_turn(loop, 0), 0);
    }
}

static void take_slow_steps(const struct job *j)
{
    for (int i = 0; i < STEPS; i++) {
        pass(STEP_MS);
        assert_false(j->done);
        assert_int_equal(send(j->ends[0], "", 1, MSG_NOSIGNAL), 1);
        await_step(j);
    }
}

static int result_of(const struct job *j)
{
    for (int turns = 0; !j->done && turns < TEST_DEADLINE_MS / 100; turns++)
        assert_int_equal(loop_turn(loop, 100), 0);
    assert_true(j->done);
    return j->rc;
}

static void only_a_step_that_takes_too_long_ends_the_work(void **state)
{
    struct job j = {0};
    (void)state;
    start(&j, work);
    take_slow_steps(&j);
    pass(DEADLINE_MS * 5 / 4);
    assert_int_equal(result_of(&j), -E_TIMEOUT);
    assert_non_null(strstr(j.err.text, "/volume/sub does not respond"));
}

static void waiting_for_a_worker_that_progresses_is_progress(void **state)
{
    struct job holder = {.locks = true}, waiter = {0};
    (void)state;
    start(&holder, work);
    start(&waiter, wait_for_lock);
    take_slow_steps(&holder);
    assert_int_equal(send(holder.ends[0], ".", 1, MSG_NOSIGNAL), 1);
    assert_int_equal(result_of(&holder), 0);
    assert_int_equal(result_of(&waiter), 0);
}

static int be_released(void *ctx, struct worker_output *out)
{
    const struct job *j = ctx;
    (void)out;
    return write(j->ends[1], "", 1) == 1 ? kill(getpid(), REPLICA_RELEASE_SIGNAL) : -E_IO;
}

static void the_release_of_a_replicated_volume_is_no_crash(void **state)
{
    struct job job = {0};
    (void)state;
    start(&job, be_released);
    assert_int_equal(result_of(&job), -E_UNAVAILABLE);
}

int main(void)
{
    if (needs_skip("worker_test", NEED_CLONE3))
        return 0;
#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(only_a_step_that_takes_too_long_ends_the_work),
        T(waiting_for_a_worker_that_progresses_is_progress),
        T(the_release_of_a_replicated_volume_is_no_crash),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
