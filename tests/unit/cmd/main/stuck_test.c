/* The supervisor and real processes that do not respond, under a clock that the test moves. This
 * program is run again as the role, and behaves as the node's name says. */
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <sys/ptrace.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>

#include "tests/lib/tree.h"

#include "drivers/loop/epoll.h"
#include "kernel-glue/boot/spawn.h"
#include "lib/ipc/machine_report.h"
#include "lib/port/file.h"
#include "machine/init/supervisor_int.h"
#include "tests/lib/waiting.h"
#define NEED_CONTAINERS HOST_NEED_CONTAINERS /* lib/ipc/role.h has that name too */
#include "tests/lib/needs.h"

enum { MANY_TICKS = 150 };

static struct supervisor sup;
static struct supervised *const role = &sup.roles[ROLE_LEASE];
static struct role_env env;
static int64_t now_ms;

static int sleep_forever(void *ctx)
{
    prctl(PR_SET_PDEATHSIG, (long)SIGKILL);
    return getppid() == *(pid_t *)ctx ? pause() : 0;
}

/* The parent of a vfork child is in state D, like a process that waits for a disk. */
static void *wait_in_kernel(void *ctx)
{
    static _Alignas(16) char stack[64 * 1024];
    clone(sleep_forever, stack + sizeof stack, CLONE_VFORK | SIGCHLD, &(pid_t){getpid()});
    return ctx;
}

/* As a shim does with a container that failed to start. */
static void reap_child_in_another_session(void)
{
    const pid_t parent = getpid(), pid = fork();
    if (pid == 0) {
        if (prctl(PR_SET_PDEATHSIG, (long)SIGKILL) == 0 && getppid() == parent && setsid() > 0)
            wait_in_kernel(NULL);
        _exit(1);
    }
    waitpid(pid, NULL, 0);
}

static int child(void)
{
    struct poll poller;
    pthread_t thread;
    int ends[2];
    if (poll_epoll_open(&poller) < 0 ||
        role_env_open(&env, ROLE_LEASE, SPAWN_CONTROL_FD, poller, (struct net){0}, &err) < 0)
        return 2;
    const char *how = env.start.node_name;
    role_env_ready(&env);
    if (cstr_eq(how, "idle"))
        return role_env_loop(&env, &err);
    if (cstr_eq(how, "disk") || (cstr_eq(how, "child") && fork() == 0))
        wait_in_kernel(NULL);
    if (cstr_eq(how, "reap"))
        reap_child_in_another_session();
    if (cstr_eq(how, "thread") && pthread_create(&thread, NULL, wait_in_kernel, NULL) == 0)
        pthread_join(thread, NULL);
    if (cstr_eq(how, "log") && pipe(ends) == 0 && dup2(ends[1], STDERR_FILENO) >= 0)
        while (write(STDERR_FILENO, &env, sizeof env) > 0)
            continue;
    for (volatile bool spin = cstr_eq(how, "spin"); spin;)
        continue;
    return pause();
}

static int64_t monotonic_ns(void *ctx)
{
    (void)ctx;
    return now_ms * 1000000;
}

static int open_supervisor(void **state)
{
    static const struct role_start start = {.data_dir = "/"};
    static struct poll_ops ops;
    struct supervisor_options o = {
        .start = &start, .on = ROLE_ON_APPLIANCE, .error_fd = -1, .die_with_parent = true};
    struct poll poller;
    setup(state);
    assert_int_equal(prctl(PR_SET_CHILD_SUBREAPER, 1L), 0);
    assert_int_equal(poll_epoll_open(&poller), 0);
    ops = *poller.ops;
    ops.monotonic_ns = monotonic_ns;
    assert_int_equal(loop_new((struct poll){&ops, poller.ctx}, &o.loop), 0);
    return supervisor_init(&sup, &o, &err);
}

static int close_supervisor(void **state)
{
    if (role->pid)
        kill(-role->pid, SIGKILL);
    while (wait(NULL) > 0)
        continue;
    supervisor_done(&sup);
    loop_free(sup.o.loop);
    return teardown(state);
}

#define UNTIL(condition)                                \
    for (int turns = 0; !(condition); turns++) {        \
        assert_true(turns < TEST_DEADLINE_MS / 10);     \
        assert_int_equal(loop_turn(sup.o.loop, 10), 0); \
    }

static void tick(int count)
{
    while (count--) {
        now_ms += LIVENESS_TICK_MS;
        assert_int_equal(loop_turn(sup.o.loop, 0), 0);
    }
}

static void await(enum process_activity activity)
{
    UNTIL(process_state_read(role->pid).activity == activity);
}

static void start(const char *how, enum process_activity activity)
{
    assert_true(str_copy(sup.start.node_name, sizeof sup.start.node_name, str_of(how)));
    supervisor_start(&sup, NEED_CONFIG);
    UNTIL(role->state == ROLE_RUNNING);
    await(activity);
}

static void assert_restarted(const char *error)
{
    UNTIL(role->restarts == 1);
    assert_string_equal(role->last_error, error);
    tick(1);
    UNTIL(role->state == ROLE_RUNNING);
    assert_null(role->stuck);
    assert_int_equal(role->liveness.ticks, 0);
}

static void assert_only_named(const char *state)
{
    tick(MANY_TICKS);
    assert_null(role->stuck);
    assert_int_equal(role->restarts, 0);
    assert_string_equal(supervisor_liveness_state(role), state);
}

static void a_loop_that_turns_is_left_alone(void **state)
{
    (void)state;
    start("idle", PROCESS_SLEEPING);
    for (int i = 0; i < 20; i++) {
        tick(1);
        UNTIL(!role->pinged);
    }
    assert_int_equal(role->restarts, 0);
}

static void a_stopped_process_is_restarted_after_ticks_and_not_after_a_suspension(void **state)
{
    (void)state;
    start("idle", PROCESS_SLEEPING);
    kill(role->pid, SIGSTOP);
    await(PROCESS_STOPPED);
    tick(2);
    now_ms += 24 * 3600 * 1000;
    tick(7);
    assert_true(role->pid && !role->stuck);
    tick(1);
    assert_restarted("stuck (stopped by a signal)");
}

static void a_blocked_process_is_restarted(void **state)
{
    (void)state;
    start("block", PROCESS_SLEEPING);
    tick(10);
    assert_restarted("stuck (blocked in a system call)");
}

/* By this clock, it gets almost no CPU time. */
static void a_runnable_process_is_restarted_only_for_cpu_time_that_it_got(void **state)
{
    (void)state;
    start("spin", PROCESS_RUNNABLE);
    const uint64_t started_ms = process_state_read(role->pid).cpu_ms;
    UNTIL(process_state_read(role->pid).cpu_ms > started_ms + 20);
    assert_only_named(REPORT_UNRESPONSIVE);
    role->liveness.stuck_ms = LIVENESS_STUCK_MS - 50;
    UNTIL(process_state_read(role->pid).cpu_ms >= role->liveness.last.cpu_ms + 50);
    tick(1);
    assert_restarted("stuck (spinning)");
}

static void a_disk_wait_is_named(void **state)
{
    start(*state, PROCESS_DISK_WAIT);
    assert_only_named(REPORT_DISK_WAIT);
}

static void a_wait_for_a_child_in_another_session_is_named(void **state)
{
    const bool listed = access("/proc/thread-self/children", R_OK) == 0;
    (void)state;
    start("reap", listed ? PROCESS_DISK_WAIT : PROCESS_UNKNOWN);
    assert_only_named(listed ? REPORT_DISK_WAIT : REPORT_UNRESPONSIVE);
}

static void a_blocked_log_is_named(void **state)
{
    (void)state;
    start("log", PROCESS_HELD);
    assert_true(process_state_read(role->pid).io_bytes > 0);
    assert_true(process_state_read(role->pid).resident_pages > 0);
    assert_only_named(REPORT_UNRESPONSIVE);
}

static void a_process_in_a_debugger_is_named_until_it_responds(void **state)
{
    (void)state;
    start("idle", PROCESS_SLEEPING);
    assert_int_equal(ptrace(PTRACE_ATTACH, role->pid, 0, 0), 0);
    assert_int_equal(waitpid(role->pid, NULL, 0), role->pid);
    assert_only_named(REPORT_UNRESPONSIVE);
    assert_int_equal(ptrace(PTRACE_DETACH, role->pid, 0, 0), 0);
    UNTIL(!supervisor_liveness_state(role));
    assert_int_equal(role->restarts, 0);
}

static void a_frozen_process_is_named(void **state)
{
    const bool hybrid = !file_exists(FILE_HERE, "/sys/fs/cgroup/cgroup.procs");
    char *dir = arena_printf(&arena, "/sys/fs/cgroup/%sstuck-XXXXXX", hybrid ? "unified/" : "");
    (void)state;
    start("idle", PROCESS_SLEEPING);
    assert_non_null(mkdtemp(dir));
    const char *pid = arena_printf(&arena, "%d", role->pid);
    assert_int_equal(file_put(arena_printf(&arena, "%s/cgroup.procs", dir), pid, &err), 0);
    assert_int_equal(file_put(arena_printf(&arena, "%s/cgroup.freeze", dir), "1", &err), 0);
    await(PROCESS_HELD);
    assert_only_named(REPORT_UNRESPONSIVE);
    kill(role->pid, SIGKILL);
    UNTIL(!role->pid && rmdir(dir) == 0);
}

static void the_last_message_of_a_process_arrives_although_it_left_a_ping_unread(void **state)
{
    char buffer[1024];
    struct imsg_in m;
    int pair[2];
    (void)state;
    assert_int_equal(socketpair(AF_UNIX, SOCK_SEQPACKET, 0, pair), 0);
    assert_int_equal(write(pair[0], "ping", 4), 4);
    env = (struct role_env){.control_fd = pair[1]};
    role_env_status(&env, "broken");
    close(pair[1]);
    assert_int_equal(imsg_recv(pair[0], buffer, sizeof buffer, &m), 0);
    assert_int_equal(m.type, MSG_STATUS);
    assert_int_equal(imsg_recv(pair[0], buffer, sizeof buffer, &m), -E_CLOSED);
    close(pair[0]);
}

static void find_init(void *named, const struct machine_report *report)
{
    const struct process_report *p = &report->processes[0];
    *(bool *)named = str_is(p->name, "init") && str_is(p->state, REPORT_UNRESPONSIVE);
}

static void a_supervisor_that_sends_no_pings_is_named(void **state)
{
    struct machine_report_watch watch;
    char buffer[1024];
    struct imsg_out out;
    struct imsg_in in;
    bool named = false;
    (void)state;
    env = (struct role_env){.loop = sup.o.loop, .control_fd = -1};
    machine_report_watch(&watch, &env, find_init, &named);
    imsg_begin(&out, buffer, sizeof buffer, MSG_REPORT, 0);
    machine_report_put(&out, &(struct machine_report){0});
    assert_int_equal(imsg_parse(&in, out.p, out.n), 0);
    env.report_fn(env.report_ctx, &in);
    now_ms += 24 * 3600 * 1000;
    tick(10);
    assert_false(named);
    tick(1);
    assert_true(named);
    env.report_fn(env.report_ctx, &(struct imsg_in){.type = MSG_PING});
    assert_false(named);
    machine_report_unwatch(&watch);
}

static void the_supervisor_feeds_the_watchdog_of_systemd(void **state)
{
    struct sockaddr_un at = {.sun_family = AF_UNIX};
    char text[32] = "";
    const int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK, 0);
    (void)state;
    assert_int_equal(bind(fd, (struct sockaddr *)&at, sizeof at.sun_family), 0);
    assert_int_equal(getsockname(fd, (struct sockaddr *)&at, &(socklen_t){sizeof at}), 0);
    at.sun_path[0] = '@';
    setenv("NOTIFY_SOCKET", at.sun_path, 1);
    tick(1);
    assert_int_equal(read(fd, text, sizeof text - 1), -1);
    setenv("WATCHDOG_USEC", "60000000", 1);
    tick(1);
    unsetenv("WATCHDOG_USEC");
    assert_true(read(fd, text, sizeof text - 1) > 0);
    assert_string_equal(text, "WATCHDOG=1");
    close(fd);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, open_supervisor, close_supervisor)
#define DISK_TEST(name, how) \
    {name, a_disk_wait_is_named, open_supervisor, close_supervisor, (void *)(how)}

int main(int argc, char **argv)
{
    if (argc > 0 && cstr_eq(argv[0], "keelson: lease"))
        _exit(child());
    unsetenv("WATCHDOG_USEC");
    unsetenv("WATCHDOG_PID");
    const struct CMUnitTest tests[] = {
        TEST(a_loop_that_turns_is_left_alone),
        TEST(a_stopped_process_is_restarted_after_ticks_and_not_after_a_suspension),
        TEST(a_blocked_process_is_restarted),
        TEST(a_runnable_process_is_restarted_only_for_cpu_time_that_it_got),
        DISK_TEST("a_disk_wait_is_named", "disk"),
        DISK_TEST("a_disk_wait_of_its_thread_is_named", "thread"),
        NEEDING(NEED_PROC_CHILDREN, DISK_TEST("a_disk_wait_of_its_child_is_named", "child")),
        TEST(a_wait_for_a_child_in_another_session_is_named),
        TEST(a_blocked_log_is_named),
        TEST(a_process_in_a_debugger_is_named_until_it_responds),
        NEEDING(NEED_CGROUP, TEST(a_frozen_process_is_named)),
        TEST(the_last_message_of_a_process_arrives_although_it_left_a_ping_unread),
        TEST(a_supervisor_that_sends_no_pings_is_named),
        TEST(the_supervisor_feeds_the_watchdog_of_systemd),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
