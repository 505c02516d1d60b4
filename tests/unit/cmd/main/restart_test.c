/* Planned restarts and failures, from the role to the supervisor's report, under a clock that the
 * test moves. This program is run again as the role, and exits as the node's name says. */
#include <signal.h>
#include <sys/socket.h>
#include <unistd.h>

#include "tests/lib/tree.h"

#include "drivers/loop/epoll.h"
#include "kernel-glue/boot/spawn.h"
#include "lib/ipc/machine_report.h"
#include "lib/ipc/role_exit.h"
#include "machine/init/supervisor.h"

static struct supervisor sup;
static struct supervised *const role = &sup.roles[ROLE_LEASE];
static int64_t now_ms;
static int node_fd;

static int child(void)
{
    static struct role_env env;
    struct poll poller;
    if (poll_epoll_open(&poller) < 0 ||
        role_env_open(&env, ROLE_LEASE, SPAWN_CONTROL_FD, poller, (struct net){0}, &err) < 0)
        return 2;
    const char *how = env.start.node_name;
    if (strstr(how, "restart"))
        role_exit_restart(&env, "start %d", (int)env.start.restarts);
    if (strstr(how, "fail"))
        role_exit_fail(&env, "broken");
    if (strstr(how, "crash"))
        raise(SIGKILL);
    return role_exit_status(&env, strstr(how, "error") ? -E_IO : 0);
}

static int64_t monotonic_ns(void *ctx)
{
    (void)ctx;
    return now_ms * 1000000;
}

static int open_supervisor(void **state)
{
    static const struct role_start start = {.appliance = true, .data_dir = "/"};
    static struct poll_ops ops;
    struct supervisor_options o = {
        .start = &start, .on = ROLE_ON_APPLIANCE, .error_fd = -1, .die_with_parent = true};
    struct poll poller;
    int pair[2];
    setup(state);
    assert_int_equal(poll_epoll_open(&poller), 0);
    ops = *poller.ops;
    ops.monotonic_ns = monotonic_ns;
    assert_int_equal(loop_new((struct poll){&ops, poller.ctx}, &o.loop), 0);
    assert_int_equal(supervisor_init(&sup, &o, &err), 0);
    assert_int_equal(socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_NONBLOCK, 0, pair), 0);
    sup.roles[ROLE_NODE].control_fd = pair[0];
    sup.roles[ROLE_NODE].pid = getpid();
    node_fd = pair[1];
    return 0;
}

static int close_supervisor(void **state)
{
    close(node_fd);
    supervisor_done(&sup);
    loop_free(sup.o.loop);
    return teardown(state);
}

/* Starts the next process, and waits for its exit. */
static void run(const char *how)
{
    const uint64_t starts = role->starts;
    assert_true(str_copy(sup.start.node_name, sizeof sup.start.node_name, str_of(how)));
    now_ms += role->delay_ms;
    supervisor_start(&sup, NEED_CONFIG);
    while (role->starts == starts || role->pid)
        assert_int_equal(loop_turn(sup.o.loop, 100), 0);
}

static void assert_reported(const char *state, uint64_t restarts, const char *last_error)
{
    static unsigned char buffer[LIMIT_IMSG_BYTES];
    struct machine_report report;
    struct imsg_in m;
    sup.roles[ROLE_NODE].report_requester = getpid();
    supervisor_report_changed(&sup);
    assert_int_equal(imsg_recv(node_fd, buffer, sizeof buffer, &m), 0);
    machine_report_get(&m, &report);
    const struct process_report *p = &report.processes[report.process_count - 1];
    assert_true(str_is(p->name, "lease"));
    assert_true(str_is(p->state, state));
    assert_int_equal(p->restarts, restarts);
    assert_string_equal(arena_printf(&arena, STR_FMT, STR_ARG(p->last_error)), last_error);
}

static void a_planned_restart_is_no_failure_and_the_next_process_knows_of_it(void **state)
{
    (void)state;
    run("restart");
    run("restart");
    assert_reported("starting", 0, "");
    assert_string_equal(role->status, "start 1");
}

static void every_other_exit_is_a_failure(void **state)
{
    (void)state;
    run("return");
    assert_reported("restarting", 1, "exit status 1");
    run("fail");
    assert_reported("restarting", 2, "exit status 1: broken");
    run("restart-error");
    assert_reported("restarting", 3, "exit status 1: start 2");
    run("restart-crash");
    assert_reported("restarting", 4, "killed by signal 9: start 3");
}

static void it_neither_revives_an_old_failure_nor_explains_a_new_one(void **state)
{
    (void)state;
    run("fail");
    run("restart");
    assert_reported("starting", 1, "exit status 1: broken");
    run("crash");
    assert_string_equal(role->status, "killed by signal 9");
}

static void live_long(void *ctx)
{
    (void)ctx;
    sup.o.changed = NULL;
    role->started_ms -= PLANNED_RESET_MS;
}

static void repeated_requests_are_delayed_and_fail_until_a_process_lives_long(void **state)
{
    (void)state;
    for (int i = 0; i < PLANNED_RESTARTS_MAX; i++)
        run("restart");
    assert_reported("starting", 0, "");
    assert_int_equal(role->delay_ms, 10000);
    run("restart");
    assert_reported("restarting", 1, "keeps requesting restarts: start 10");
    sup.o.changed = live_long;
    run("restart");
    assert_reported("starting", 1, "keeps requesting restarts: start 10");
    assert_int_equal(role->delay_ms, 50);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, open_supervisor, close_supervisor)

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        TEST(a_planned_restart_is_no_failure_and_the_next_process_knows_of_it),
        TEST(every_other_exit_is_a_failure),
        TEST(it_neither_revives_an_old_failure_nor_explains_a_new_one),
        TEST(repeated_requests_are_delayed_and_fail_until_a_process_lives_long),
    };
    if (argc > 0 && cstr_eq(argv[0], "keelson: lease"))
        _exit(child());
    return cmocka_run_group_tests(tests, NULL, NULL);
}
