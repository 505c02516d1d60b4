/* Children: their results, what they inherit, and what is left after a failure. */
#include <fcntl.h>
#include <limits.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "kernel-glue/abi/subprocess.h"

#define SHELL(script) ((const char *const[]){"sh", "-c", script, NULL})
#define CAPTURED      {SUBPROCESS_NULL, SUBPROCESS_CAPTURE, SUBPROCESS_CAPTURE}

static int open_descriptors(void)
{
    int count = 0;
    for (int fd = 0; fd < 64; fd++)
        count += fcntl(fd, F_GETFD) >= 0;
    return count;
}

static void expect(struct subprocess s, int status, const char *text, const char *message)
{
    CLEANUP_BUF struct buf output;
    struct err err = {0};
    const int before = open_descriptors();
    buf_init(&output, 100);
    assert_int_equal(subprocess_run(&s, &output, &err), status);
    assert_string_equal(buf_cstr(&output), text);
    assert_string_equal(err.text, message);
    assert_int_equal(open_descriptors(), before);
    assert_int_equal(waitpid(-1, NULL, WNOHANG), -1);
}

static void reports_output_status_and_a_failed_start(void **state)
{
    (void)state;
    struct subprocess s = {.argv = SHELL("echo $A; echo b >&2; exit 3"),
                           .env = (const char *[]){"A=a", NULL},
                           .streams = CAPTURED};
    expect(s, 3, "a\nb\n", "sh exited with status 3");
    s.path = "/missing";
    expect(s, -E_NOT_FOUND, "", "cannot run /missing: No such file or directory");
}

static void excess_output_is_discarded_or_stops_the_child(void **state)
{
    (void)state;
    struct subprocess s = {.argv = SHELL("head -c 300000 /dev/zero"), .streams = CAPTURED};
    expect(s, 0, "", "");
    s.argv = SHELL("printf %200s x; exec sleep 1000");
    s.stop_when_full = true;
    expect(s, -E_TOO_LARGE, "", "sh printed more than 100 bytes");
}

static void signal_state_and_descriptors_are_not_inherited(void **state)
{
    (void)state;
    struct subprocess s = {.argv = SHELL("test -e /proc/self/fd/50 || kill -PIPE $$"),
                           .streams = CAPTURED};
    sigset_t blocked;
    sigemptyset(&blocked);
    sigaddset(&blocked, SIGPIPE);
    sigprocmask(SIG_BLOCK, &blocked, NULL);
    signal(SIGPIPE, SIG_IGN);
    assert_int_equal(dup2(2, 50), 50);
    expect(s, -E_IO, "", "sh was killed by signal 13");
    s.inherit_fds = true;
    expect(s, 0, "", "");
    close(50);
}

static int run_without_streams(const void *ctx, void *err)
{
    CLEANUP_BUF struct buf output;
    buf_init(&output, 100);
    for (int fd = 0; fd < 3; fd++)
        close(fd);
    return subprocess_run(ctx, &output, err) == 0 ? (int)buf_len(&output) : 99;
}

static void works_for_a_caller_whose_streams_are_closed(void **state)
{
    (void)state;
    struct subprocess s = {.argv = SHELL("cat && echo ab"), .streams = CAPTURED};
    const struct subprocess_function f = {.name = "caller", .fn = run_without_streams, .ctx = &s};
    struct err result;
    assert_int_equal(subprocess_call(&f, &result, sizeof result, NULL), 3);
    s.path = "/missing";
    assert_int_equal(subprocess_call(&f, &result, sizeof result, NULL), 99);
    assert_int_equal(result.code, E_NOT_FOUND);
}

static int run_within(const char *script, int timeout_s)
{
    const struct subprocess s = {.argv = SHELL(script), .streams = {0, 1, 2}};
    pid_t pid;
    assert_int_equal(subprocess_start(&s, &pid, NULL), 0);
    return subprocess_wait(pid, "sh", timeout_s, NULL);
}

static void on_alarm(int number)
{
    (void)number;
}

static void signals_neither_shorten_nor_extend_a_wait(void **state)
{
    (void)state;
    sigaction(SIGALRM, &(struct sigaction){.sa_handler = on_alarm}, NULL);
    setitimer(ITIMER_REAL, &(struct itimerval){{0, 20000}, {0, 20000}}, NULL);
    assert_int_equal(run_within("sleep 0.1", INT_MAX / 4 + 1), 0); /* 0 ms in 32 bits */
    assert_int_equal(run_within("exec sleep 1000", 1), -E_TIMEOUT);
    expect((struct subprocess){.argv = SHELL("sleep 0.1; echo a; exec sleep 0.1 >/dev/null 2>&1"),
                               .streams = CAPTURED},
           0, "a\n", "");
    setitimer(ITIMER_REAL, &(struct itimerval){0}, NULL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(reports_output_status_and_a_failed_start),
        cmocka_unit_test(excess_output_is_discarded_or_stops_the_child),
        cmocka_unit_test(signal_state_and_descriptors_are_not_inherited),
        cmocka_unit_test(works_for_a_caller_whose_streams_are_closed),
        cmocka_unit_test(signals_neither_shorten_nor_extend_a_wait),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
