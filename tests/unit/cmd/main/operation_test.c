/* Privileged operations from the caller through the supervisor to a child. This program is run
 * again as that child, and does what its arguments say. */
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/socket.h>
#include <unistd.h>

#include "tests/lib/tree.h"

#include "drivers/loop/epoll.h"
#include "kernel-glue/boot/spawn.h"
#include "lib/ipc/machine_report.h"
#include "lib/port/file.h"
#include "machine/init/supervisor_int.h"

static struct supervisor sup;
static struct role_env env;
static struct operation_client client;
static struct machine_operations operations;
static unsigned char buffer[LIMIT_IMSG_BYTES];
static unsigned actions, reports;
static struct machine_report report;

struct outcome {
    bool done;
    int rc;
    char message[128], output[16];
    int64_t echo;
};

/* Returns its arguments as the result, and its input file as the output file. */
static int child(void)
{
    struct pollfd control = {.fd = SPAWN_CONTROL_FD, .events = POLLIN};
    struct imsg_in in;
    struct imsg_out out;
    struct json *arguments;
    setup(NULL);
    if (poll(&control, 1, -1) < 0 || imsg_recv(control.fd, buffer, sizeof buffer, &in) < 0 ||
        operation_read_json(&arena, in.fds[0], &arguments, &err) < 0)
        return 1;
    if (json_get(arguments, "exit"))
        return 7;
    if (json_get(arguments, "hang"))
        pause();
    imsg_begin(&out, buffer, sizeof buffer, MSG_DONE, 0);
    imsg_put_u64(&out, TAG_VALUE, 0);
    imsg_put_u64(&out, TAG_OPERATION_FILES, in.fd_count);
    for (unsigned i = 0; i < in.fd_count; i++)
        imsg_put_fd(&out, in.fds[i]);
    return imsg_send(control.fd, &out) < 0;
}

static void acted(void *ctx, enum machine_operation operation, struct imsg_in *result)
{
    (void)ctx;
    (void)operation;
    assert_int_equal(imsg_take_fd(result), -1);
    actions++;
}

static void finished(void *ctx, const struct operation_result *result)
{
    struct outcome *o = ctx;
    size_t size;
    assert_false(o->done);
    *o = (struct outcome){true, result->rc, .echo = json_path_i64(result->body, "echo", 0)};
    str_copy(o->message, sizeof o->message, str_of(result->message));
    if (result->fd >= 0) {
        assert_int_equal(file_read_fd(result->fd, o->output, sizeof o->output, &size, &err), 0);
        close(result->fd);
    }
}

static void receive(void)
{
    struct imsg_in m;
    while (imsg_recv(env.control_fd, buffer, sizeof buffer, &m) == 0) {
        if (!operation_client_receive(&client, &m)) {
            machine_report_get(&m, &report);
            reports++;
        }
        imsg_close_fds(&m);
    }
}

/* Hands what the caller has sent to the supervisor, as a message of this role. */
static void deliver(enum role_id from)
{
    struct imsg_in m;
    assert_int_equal(imsg_recv(sup.roles[ROLE_NODE].control_fd, buffer, sizeof buffer, &m), 0);
    if (m.type == MSG_OPERATION)
        supervisor_operation_request(&sup.roles[from], &m);
    else
        supervisor_report_message(&sup.roles[from], &m);
    imsg_close_fds(&m);
    receive();
}

static void request(enum machine_operation operation, const char *arguments, int fd,
                    struct outcome *o)
{
    *o = (struct outcome){0};
    assert_int_equal(
        operations.request(operations.self, operation, parse(arguments), fd, finished, o), 0);
    deliver(ROLE_NODE);
}

static void wait_for_children(void)
{
    for (int i = 0; i < SETUP_MOST; i++)
        while (sup.setups[i].in_use)
            assert_int_equal(loop_turn(sup.o.loop, 100), 0);
    receive();
}

static int count_descriptors(void)
{
    int count = 0;
    for (int fd = 0; fd < 256; fd++)
        count += fcntl(fd, F_GETFD) >= 0;
    return count;
}

static int open_supervisor(void **state)
{
    static const struct role_start start = {.appliance = true, .data_dir = "/"};
    struct supervisor_options o = {
        .start = &start, .error_fd = -1, .die_with_parent = true, .operation_done = acted};
    struct poll poller;
    int pair[2];
    setup(state);
    actions = reports = 0;
    assert_int_equal(poll_epoll_open(&poller), 0);
    assert_int_equal(loop_new(poller, &o.loop), 0);
    assert_int_equal(supervisor_init(&sup, &o, &err), 0);
    assert_int_equal(socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_NONBLOCK, 0, pair), 0);
    sup.roles[ROLE_NODE].control_fd = pair[0];
    sup.roles[ROLE_NODE].pid = getpid();
    env.control_fd = pair[1];
    operations = operation_client_init(&client, &env);
    return 0;
}

static int close_supervisor(void **state)
{
    close(env.control_fd);
    supervisor_done(&sup);
    loop_free(sup.o.loop);
    return teardown(state);
}

static void every_operation_has_its_own_name_and_a_time_limit(void **state)
{
    (void)state;
    for (int id = OPERATION_NONE + 1; id < OPERATION__COUNT; id++) {
        assert_non_null(operation_get((uint64_t)id)->name);
        assert_int_equal(operation_find(operation_get((uint64_t)id)->name), id);
        assert_true(operation_get((uint64_t)id)->limit_s > 0);
    }
}

static void arguments_results_and_files_arrive_and_no_descriptor_leaks(void **state)
{
    struct outcome with_file, without;
    int fd, before = count_descriptors();
    (void)state;
    assert_int_equal(file_memory("input", STR("content"), &fd, &err), 0);
    request(OPERATION_HARDWARE, "{\"echo\":1}", fd, &with_file);
    request(OPERATION_HARDWARE, "{\"echo\":2}", -1, &without);
    close(fd);
    wait_for_children();
    assert_int_equal(with_file.echo, 1);
    assert_string_equal(with_file.output, "content");
    assert_int_equal(without.echo, 2);
    assert_string_equal(without.output, "");
    assert_int_equal(actions, 2);
    assert_int_equal(count_descriptors(), before);
}

static void an_argument_need_not_be_utf_8(void **state)
{
    struct outcome o = {0};
    struct imsg_in m;
    struct json *arguments = parse("{\"first\":1}"), *received;
    (void)state;
    json_set_cstr(&arena, arguments, "path", "caf\xe9");
    json_set_cstr(&arena, arguments, "last", "text");
    assert_int_equal(
        operations.request(operations.self, OPERATION_READ_FILES, arguments, -1, finished, &o), 0);
    assert_int_equal(imsg_recv(sup.roles[ROLE_NODE].control_fd, buffer, sizeof buffer, &m), 0);
    assert_int_equal(operation_read_json(&arena, m.fds[0], &received, &err), 0);
    imsg_close_fds(&m);
    assert_true(json_equal(received, arguments));
}

static void only_its_callers_may_request_it_and_only_where_it_applies(void **state)
{
    struct outcome o = {0};
    (void)state;
    assert_int_equal(operations.request(operations.self, OPERATION_RESET, NULL, -1, finished, &o),
                     0);
    deliver(ROLE_DNS);
    operations.cancel(operations.self, &o);
    assert_false(sup.setups[0].in_use);
    request(OPERATION__COUNT, "{}", -1, &o);
    assert_int_equal(o.rc, -E_FORBIDDEN);
    sup.start.appliance = false;
    request(OPERATION_RESET, "{}", -1, &o);
    assert_int_equal(o.rc, -E_UNSUPPORTED);
    assert_string_equal(o.message, "reset is available only on the appliance, not on a host");
}

static void a_child_that_dies_fails_the_operation(void **state)
{
    struct outcome o;
    (void)state;
    request(OPERATION_REBOOT, "{\"exit\":1}", -1, &o);
    wait_for_children();
    assert_int_equal(o.rc, -E_INTERNAL);
    assert_string_equal(o.message, "exit status 7");
    assert_int_equal(actions, 0);
}

static void a_child_that_hangs_keeps_its_place_until_it_is_gone(void **state)
{
    struct outcome hung, other;
    (void)state;
    request(OPERATION_RESET, "{\"hang\":1}", -1, &hung);
    request(OPERATION_REBOOT, "{}", -1, &other);
    assert_string_equal(other.message, "reboot must wait for reset");
    sup.setups[0].limit.fn(sup.setups[0].limit.ctx);
    request(OPERATION_RESET, "{}", -1, &other);
    assert_int_equal(hung.rc, -E_TIMEOUT);
    assert_string_equal(other.message, "reset: an earlier attempt is stuck in the kernel");
    wait_for_children();
    request(OPERATION_RESET, "{\"echo\":1}", -1, &other);
    wait_for_children();
    assert_int_equal(other.echo, 1);
}

static void a_restarted_caller_gets_no_response_to_an_earlier_request(void **state)
{
    struct outcome o;
    (void)state;
    request(OPERATION_REBOOT, "{}", -1, &o);
    sup.roles[ROLE_NODE].pid = getppid();
    wait_for_children();
    assert_false(o.done);
    assert_int_equal(actions, 1);
}

static void one_report_is_sent_for_each_request_once_something_has_changed(void **state)
{
    (void)state;
    machine_report_request(&env);
    deliver(ROLE_NODE);
    assert_int_equal(reports, 0);
    for (int i = 0; i < 1000; i++) {
        sup.report.clock_offset_ns--;
        supervisor_report_changed(&sup);
    }
    receive();
    assert_int_equal(reports, 1);
    supervisor_report_failure(&sup.roles[ROLE_DNS], SIGSEGV);
    machine_report_request(&env);
    deliver(ROLE_NODE);
    assert_int_equal(report.clock_offset_ns, -1000);
    assert_int_equal(report.process_count, 1);
    assert_true(str_is(report.processes[0].last_error, "killed by signal 11"));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, open_supervisor, close_supervisor)

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        TEST(every_operation_has_its_own_name_and_a_time_limit),
        TEST(arguments_results_and_files_arrive_and_no_descriptor_leaks),
        TEST(an_argument_need_not_be_utf_8),
        TEST(only_its_callers_may_request_it_and_only_where_it_applies),
        TEST(a_child_that_dies_fails_the_operation),
        TEST(a_child_that_hangs_keeps_its_place_until_it_is_gone),
        TEST(a_restarted_caller_gets_no_response_to_an_earlier_request),
        TEST(one_report_is_sent_for_each_request_once_something_has_changed),
    };
    if (argc > 1 && cstr_eq(argv[0], "keelson: setup"))
        _exit(child());
    return cmocka_run_group_tests(tests, NULL, NULL);
}
