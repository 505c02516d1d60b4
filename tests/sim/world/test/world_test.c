/* Each fault of world.h has its effect on a process. Every test runs in a snapshot of its own. */
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "programs.h"
#include "tests/sim/world/world.h"

#define CHECK(condition) ((condition) ? (void)0 : sim_fail("line %d: %s", __LINE__, #condition))

enum { MISSING = 1, EMPTY = 2, TORN = 4, WHOLE = 8, POWER_CUTS = 60 };

static int received[WORLD_MACHINES], server, client;

static void count_line(int machine, const char *line)
{
    (void)line;
    received[machine]++;
}

static struct command_result run(const char *program, const char *argument)
{
    return world_run(0, ARGV(program, argument), NULL, 10);
}

/* ---- the disk ---- */

static int file_state(void)
{
    const struct str file = world_read(0, "/tmp/file");
    return !file.p ? MISSING : !file.n ? EMPTY : strlen(file.p) < WRITTEN_BYTES ? TORN : WHOLE;
}

static int states_after_power_cuts(const char *synced, int64_t delay_ns)
{
    int states = 0;
    for (int i = 0; i < POWER_CUTS; i++) {
        world_remove(0, "/tmp/file");
        CHECK(run("write", synced).status == 0 && file_state() == WHOLE);
        task_sleep(delay_ns);
        world_power(0, false);
        world_power(0, true);
        states |= file_state();
    }
    return states;
}

static void power_cut_loses_only_what_is_not_synced(void)
{
    world_write(0, "/run/file", STR("x"));
    CHECK(states_after_power_cuts("", 0) == (MISSING | EMPTY | TORN | WHOLE));
    CHECK(states_after_power_cuts("name", 0) == (EMPTY | TORN | WHOLE));
    CHECK(states_after_power_cuts("content", 0) == (MISSING | WHOLE));
    CHECK(states_after_power_cuts("content and name", 0) == WHOLE);
    CHECK(states_after_power_cuts("", 30 * SECOND) == WHOLE);
    CHECK(!world_read(0, "/run/file").p);
}

static void sync_covers_only_earlier_writes(void)
{
    int losses = 0;
    world_disk_delay(0, SECOND);
    for (int i = 0; i < POWER_CUTS; i++) {
        world_write(0, "/tmp/file", STR(""));
        const int pid = world_start(0, ARGV("write", "content"));
        task_sleep(100 * MS);
        CHECK(run("write", "append").status == 0 && world_running(pid));
        task_sleep(SECOND);
        world_power(0, false);
        world_power(0, true);
        CHECK(file_state() == WHOLE);
        losses += world_read(0, "/tmp/file").n == WRITTEN_BYTES;
    }
    CHECK(losses);
}

static void full_disk_refuses_only_growth(void)
{
    world_disk_full(0, true);
    CHECK(run("write", "").status == ENOSPC);
    world_disk_full(0, false);
    CHECK(run("write", "").status == 0);
    world_disk_full(0, true);
    CHECK(run("write", "").status == 0);
}

static void slow_disk_delays_only_syncs(void)
{
    world_disk_delay(0, 20 * SECOND);
    CHECK(run("write", "").status == 0);
    CHECK(run("write", "content").status == STATUS_KILLED);
}

static void only_the_nth_sync_fails(void)
{
    world_fail_sync(0, 2);
    for (int i = 1; i <= 3; i++)
        CHECK(run("write", "content").status == (i == 2 ? EIO : 0));
}

/* ---- the network ---- */

static void observe(int seconds)
{
    task_sleep(2 * SECOND);
    received[0] = received[1] = 0;
    task_sleep(seconds * SECOND);
}

static void connect_pair(void)
{
    server = world_start(0, ARGV("exchange", "listen"));
    task_sleep(500 * MS);
    client = world_start(1, ARGV("exchange", "connect"));
    task_sleep(250 * MS);
    observe(5);
    CHECK(received[0] == 5 && received[1] == 5);
}

static void partition_holds_one_direction_then_times_out(void)
{
    connect_pair();
    world_cut(0, 1, true);
    observe(10);
    CHECK(received[0] == 10 && received[1] == 0);
    world_cut(0, 1, false);
    task_sleep(3 * SECOND);
    CHECK(received[1] >= 12);
    world_cut(1, 0, true);
    observe(200);
    CHECK(!world_running(server) && !world_running(client));
}

static void kill_closes_connections_and_ports(void)
{
    connect_pair();
    CHECK(run("exchange", "listen").status == EADDRINUSE);
    world_signal(server, SIGKILL);
    observe(0);
    CHECK(!world_running(client));
    CHECK(run("exchange", "connect").status == ECONNREFUSED);
}

static void power_cut_is_silent(void)
{
    connect_pair();
    world_power(0, false);
    observe(20);
    CHECK(!world_running(server) && world_running(client) && !received[1]);
    CHECK(world_run(1, ARGV("exchange", "connect"), NULL, 200).status == ETIMEDOUT);
    CHECK(!world_running(client));
}

static void moved_machine_gets_connections_to_its_new_address(void)
{
    for (int i = 0; i < 3; i += 2) {
        world_power(i, false);
        world_move(i, (uint8_t)(3 - i));
        world_power(i, true);
    }
    world_start(2, ARGV("exchange", "listen"));
    task_sleep(500 * MS);
    world_start(0, ARGV("exchange", "connect"));
    observe(5);
    CHECK(received[0] == 5 && received[2]);
}

static void multicast_reaches_who_is_not_cut_off(void)
{
    for (int i = 0; i < 3; i++)
        world_start(i, ARGV("multicast", ""));
    observe(5);
    CHECK(!received[0] && !received[1]);
    world_enable_udp(NULL);
    world_cut(2, 1, true);
    observe(5);
    CHECK(received[0] == 15 && received[1] == 10);
}

/* ---- processes ---- */

static void stalled_loop_does_not_run(void)
{
    connect_pair();
    world_stall_loop(server, true);
    observe(10);
    CHECK(!received[0]);
    world_stall_loop(server, false);
    task_sleep(2 * SECOND);
    CHECK(received[0] > 10);
}

static void stalled_or_stopped_process_does_not_run(void)
{
    connect_pair();
    world_stall(0, true);
    observe(60);
    CHECK(!received[0] && !received[1]);
    world_signal(server, SIGSTOP);
    world_stall(0, false);
    observe(60);
    CHECK(!received[0] && !received[1]);
    world_signal(server, SIGCONT);
    task_sleep(2 * SECOND);
    CHECK(received[0] > 120 && received[1]);
}

static void clock_step_moves_only_one_date(void)
{
    const char *uptime = run("clock", "uptime").out;
    world_clock_error(0, -3600 * SECOND);
    CHECK(atoll(run("clock", "date").out) == START_S - 3600);
    CHECK(cstr_eq(run("clock", "uptime").out, uptime));
    CHECK(atoll(world_run(1, ARGV("clock", "date"), NULL, 1).out) == START_S);
}

static void processes_share_no_memory(void)
{
    for (int i = 0; i < 2; i++)
        CHECK(cstr_eq(run("fork", "a").out, "1 0 a 7"));
}

static void abort_fails_the_run(void)
{
    run("misbehave", "abort");
}

static void memory_fault_fails_the_run(void)
{
    run("misbehave", "fault");
}

static void unknown_system_call_fails_the_run(void)
{
    run("misbehave", "call");
}

/* ---- the runner ---- */

#define TEST(fn) #fn, .run = fn

static const struct test {
    const char *name;
    void (*run)(void);
    const char *failure; /* that it must end with; or NULL */
} tests[] = {
    {TEST(power_cut_loses_only_what_is_not_synced)},
    {TEST(sync_covers_only_earlier_writes)},
    {TEST(full_disk_refuses_only_growth)},
    {TEST(slow_disk_delays_only_syncs)},
    {TEST(only_the_nth_sync_fails)},
    {TEST(partition_holds_one_direction_then_times_out)},
    {TEST(kill_closes_connections_and_ports)},
    {TEST(power_cut_is_silent)},
    {TEST(moved_machine_gets_connections_to_its_new_address)},
    {TEST(multicast_reaches_who_is_not_cut_off)},
    {TEST(stalled_loop_does_not_run)},
    {TEST(stalled_or_stopped_process_does_not_run)},
    {TEST(clock_step_moves_only_one_date)},
    {TEST(processes_share_no_memory)},
    {TEST(abort_fails_the_run), "misbehave has crashed: Aborted"},
    {TEST(memory_fault_fails_the_run), "misbehave has crashed: Segmentation fault"},
    {TEST(unknown_system_call_fails_the_run), "times: tests/sim/world has no model"},
};

static bool passes(const struct test *t)
{
    char output[4096] = "";
    int ends[2], status;
    CHECK(fflush(stdout) == 0 && pipe(ends) == 0);
    if (fork() == 0) {
        dup2(ends[1], STDOUT_FILENO);
        t->run();
        exit(0);
    }
    close(ends[1]);
    CHECK(wait(&status) > 0 && read(ends[0], output, sizeof output - 1) >= 0);
    close(ends[0]);
    const bool ok = t->failure ? status && strstr(output, t->failure) : !status;
    printf("%s %s\n%s", ok ? "ok" : "not ok", t->name, ok ? "" : output);
    return ok;
}

int main(int argc, char **argv)
{
    int failures = 0;
    (void)argc;
    programs_run(argv);
    sim_seed(1);
    snprintf(sim.replay, sizeof sim.replay, "%s", argv[0]);
    world_init(&(struct world_options){.program = argv[0], .log = count_line});
    for (size_t i = 0; i < sizeof tests / sizeof *tests; i++)
        failures += !passes(&tests[i]);
    return failures > 0;
}
