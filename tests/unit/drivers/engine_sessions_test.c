/* The life of exec and attach sessions, with a real shim. */
#include "engine_fixture.h"

#include <poll.h>
#include <signal.h>
#include <unistd.h>

#include "lib/base/str_buffer.h"
#include "tests/lib/needs.h"
#include "tests/lib/waiting.h"

enum { TURN_MS = 10, WAIT_TURNS = TEST_DEADLINE_MS / TURN_MS };

static int setup(void **state)
{
    static struct fixture f;
    fixture_open(&f);
    *state = &f;
    return fixture_pod(&f);
}

static int teardown(void **state)
{
    int rc = fixture_pod_remove(*state);
    fixture_close(*state);
    return rc;
}

static void start(struct fixture *f, const char *script)
{
    char process[512];
    STR_MUST_FORMAT(process, sizeof process, "\"args\":[\"sh\",\"-c\",\"%s\"],\"cwd\":\"/\"",
                    script);
    f->stdin_once = true;
    assert_int_equal(fixture_create(f, 'a', process, "", "", false), 0);
    assert_int_equal(fixture_start(f, 'a'), 0);
}

/* Attaches if there is no script. */
static void open_session(struct fixture *f, const char *script, struct runtime_exec x)
{
    const char *args[] = {"sh", "-c", script, NULL};
    x.container_id = fixture_id('a');
    x.args = script ? args : NULL;
    x.out = true;
    f->answered = f->exec_ended = false;
    (script ? f->rt.ops->exec : f->rt.ops->attach)(f->rt.self, &x, fixture_streams, f);
    fixture_wait(f, &f->answered);
    if (f->rc < 0)
        fail_msg("%s", f->message);
}

static void close_streams(struct fixture *f)
{
    close(f->streams.out);
    close(f->streams.error);
    close(f->streams.in);
}

static void close_session(struct fixture *f)
{
    close_streams(f);
    f->rt.ops->session_close(f->rt.self, f->streams.session);
}

/* Up to the end, or until `enough` bytes have come. */
static size_t count_output(struct fixture *f, size_t enough)
{
    char chunk[4096];
    size_t total = 0;
    for (ssize_t n = 1; n && total < enough; total += (size_t)n) {
        for (int i = 0; !poll(&(struct pollfd){f->streams.out, POLLIN, 0}, 1, TURN_MS); i++)
            assert_true(i < WAIT_TURNS && loop_turn(f->loop, 0) == 0);
        n = read(f->streams.out, chunk, sizeof chunk);
        assert_true(n >= 0);
    }
    return total;
}

static void a_container_waits_for_a_slow_client(void **state)
{
    struct fixture *f = *state;
    start(f, "cat; head -c 3000000 /dev/zero");
    open_session(f, NULL, (struct runtime_exec){.in = true});
    close(f->streams.in);
    for (int i = 0; i < 50; i++)
        assert_int_equal(loop_turn(f->loop, TURN_MS), 0);
    assert_false(f->exited);
    assert_int_equal(count_output(f, SIZE_MAX), 3000000);
    fixture_wait(f, &f->exec_ended);
    assert_int_equal(f->exec_exit.code, 0);
}

/* Leaves more output in the shim than the client's pipe holds. */
static void exit_with_unread_output(struct fixture *f, bool no_early_output)
{
    static char log[400000];
    start(f, "head -c 199999 /dev/zero | tr -c x x; echo; cat; echo end");
    log[0] = 0;
    for (int i = 0; strlen(log) < 200000; i++) {
        assert_true(i < WAIT_TURNS && loop_turn(f->loop, TURN_MS) == 0);
        fixture_log(f, 'a', log, sizeof log);
    }
    open_session(f, NULL, (struct runtime_exec){.in = true, .no_early_output = no_early_output});
    close(f->streams.in);
    fixture_wait(f, &f->exited);
}

static void output_is_delivered_after_the_exit(void **state)
{
    struct fixture *f = *state;
    exit_with_unread_output(f, false);
    assert_false(f->exec_ended);
    assert_int_equal(count_output(f, SIZE_MAX), 200004);
}

static void early_output_can_be_left_out(void **state)
{
    exit_with_unread_output(*state, true);
    assert_int_equal(count_output(*state, SIZE_MAX), 4);
}

static void output_after_a_log_read_is_replayed(void **state)
{
    struct fixture *f = *state;
    char log[256] = "";
    start(f, "printf 'one\\\\nsecond\\\\nprompt'; cat; echo end");
    f->answered = false;
    f->rt.ops->log_open(f->rt.self, "default_web_" TEST_UID "/c/a.log", fixture_streams, f);
    fixture_wait(f, &f->answered);
    for (int i = 0; !strstr(log, "second"); i++) {
        assert_true(i < WAIT_TURNS && loop_turn(f->loop, TURN_MS) == 0);
        assert_true(pread(f->streams.out, log, sizeof log - 1, 0) >= 0);
    }
    assert_true(lseek(f->streams.out, strstr(log, "cond") - log, SEEK_SET) > 0);
    close(f->streams.out);
    open_session(f, NULL, (struct runtime_exec){.in = true, .no_early_output = true});
    close(f->streams.in);
    fixture_wait(f, &f->exited);
    assert_int_equal(count_output(f, SIZE_MAX), strlen("second\npromptend\n"));
}

static void output_that_is_lost_with_the_shim_is_reported(void **state)
{
    struct fixture *f = *state;
    exit_with_unread_output(f, false);
    f->rt.ops->container_kill(f->rt.self, TEST_UID, SIGKILL, 0, fixture_done, f);
    fixture_wait(f, &f->exec_ended);
    assert_int_not_equal(f->exec_exit.code, 0);
}

static void clients_that_have_left_hold_neither_stdin_nor_output(void **state)
{
    struct fixture *f = *state;
    start(f, "read code; head -c 1000000 /dev/zero; exit $code");
    for (int i = 0; i < 20; i++) {
        open_session(f, NULL, (struct runtime_exec){0});
        close_session(f);
    }
    open_session(f, NULL, (struct runtime_exec){.in = true});
    assert_int_equal(write(f->streams.in, "5\n", 2), 2);
    count_output(f, 1);
    close_session(f);
    fixture_wait(f, &f->exited);
    assert_int_equal(f->exit.code, 5);
}

#define WAIT_FOR(file) "until test -e /tmp/" file "; do sleep 0.05; done; "
#define WRITE_MUCH     "head -c 1000000 /dev/zero && touch /tmp/done"

static void a_command_outlives_the_runtime(void **state)
{
    struct fixture *f = *state;
    start(f, WAIT_FOR("done"));
    open_session(f, "cat; " WRITE_MUCH, (struct runtime_exec){.in = true});
    fixture_restart(f);
    close_streams(f);
    fixture_wait(f, &f->exited);
}

static void a_background_process_outlives_its_session(void **state)
{
    struct fixture *f = *state;
    start(f, WAIT_FOR("done"));
    open_session(f, "(" WRITE_MUCH ") &", (struct runtime_exec){.kill_on_close = true});
    fixture_wait(f, &f->exec_ended);
    close_session(f);
    fixture_wait(f, &f->exited);
}

static void endless_output_without_a_client_ends(void **state)
{
    struct fixture *f = *state;
    start(f, WAIT_FOR("done"));
    open_session(f, "dd if=/dev/zero bs=64k; touch /tmp/done", (struct runtime_exec){0});
    close_session(f);
    fixture_wait(f, &f->exited);
}

static void a_terminal_is_hung_up(void **state)
{
    struct fixture *f = *state;
    start(f, WAIT_FOR("done"));
    open_session(f, "trap 'touch /tmp/done' HUP; printf x; " WAIT_FOR("done"),
                 (struct runtime_exec){.tty = true});
    count_output(f, 1);
    close_session(f);
    fixture_wait(f, &f->exited);
}

static void a_probe_is_killed_with_its_children(void **state)
{
    struct fixture *f = *state;
    start(f, "cat");
    open_session(f, "sleep 1000 & echo; wait", (struct runtime_exec){.kill_on_close = true});
    count_output(f, 1);
    f->rt.ops->session_close(f->rt.self, RUNTIME_ALL_SESSIONS);
    assert_int_equal(count_output(f, SIZE_MAX), 0); /* ends when no process holds the pipe */
}

#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    if (needs_skip("engine_sessions_test", NEED_CONTAINERS))
        return 0;
    const struct CMUnitTest tests[] = {
        T(a_container_waits_for_a_slow_client),
        T(output_is_delivered_after_the_exit),
        T(early_output_can_be_left_out),
        T(output_after_a_log_read_is_replayed),
        T(output_that_is_lost_with_the_shim_is_reported),
        T(clients_that_have_left_hold_neither_stdin_nor_output),
        T(a_command_outlives_the_runtime),
        T(a_background_process_outlives_its_session),
        T(endless_output_without_a_client_ends),
        T(a_terminal_is_hung_up),
        T(a_probe_is_killed_with_its_children),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
