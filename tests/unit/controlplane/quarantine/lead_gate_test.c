/* When member 1, the new leader of three, starts its controllers. The clock, the store and the
 * network are fakes. Member 2 always responds; member 3 was the leader. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "controlplane/quarantine/lead_gate.h"

enum { NEVER = 1000000, SOCKET = 7 };

struct store {
    int64_t accepts_ms, responds_ms; /* since when member 3 does */
    int64_t commit_ms;               /* how long a command takes */
    int64_t step_ms;                 /* how long the turn that applies it takes */
    int64_t now_ms;
    struct loop *loop;
    struct loop_timer commit;
    store_done_fn *done;
    void *done_ctx, *connecting;
    int sockets;
    bool open;
};

uint64_t store_id(const struct store *s)
{
    (void)s;
    return 1;
}

const struct raft_members *store_members(const struct store *s)
{
    static const struct raft_members members = {
        3, {{.id = 1}, {.id = 2}, {.id = 3, .address = "192.0.2.3:2380"}}};
    (void)s;
    return &members;
}

uint64_t store_member_match(const struct store *s, uint64_t id)
{
    return id != 3 || s->now_ms >= s->responds_ms;
}

int store_txn_as_leader(struct store *s, const struct store_compare *compares, size_t compare_count,
                        const struct store_op *ops, size_t op_count, store_done_fn *done, void *ctx)
{
    (void)compares, (void)compare_count, (void)ops, (void)op_count;
    s->done = done;
    s->done_ctx = ctx;
    loop_timer_set(s->loop, &s->commit, s->commit_ms);
    return 0;
}

static void apply(void *ctx)
{
    struct store *s = ctx;
    s->done(s->done_ctx, &(struct store_result){0});
    s->now_ms += s->step_ms;
}

static int64_t now_ns(void *ctx)
{
    return ((struct store *)ctx)->now_ms * 1000000;
}

static int poll_set(void *ctx, int fd, unsigned events, void *tag)
{
    assert_int_equal(fd, SOCKET);
    ((struct store *)ctx)->connecting = events & POLL_OUT ? tag : NULL;
    return 0;
}

static int poll_wait(void *ctx, int timeout_ms, struct poll_event *ret_events, int max)
{
    struct store *s = ctx;
    (void)timeout_ms, (void)max;
    ret_events[0] = (struct poll_event){s->connecting, POLL_OUT};
    return s->now_ms++ >= s->accepts_ms && s->connecting;
}

static void poll_close(void *ctx)
{
    assert_int_equal(((struct store *)ctx)->sockets, 0);
}

static int socket_connect(void *ctx, const struct net_addr *to, int *ret_fd)
{
    assert_int_equal(to->port, 2380);
    ((struct store *)ctx)->sockets++;
    *ret_fd = SOCKET;
    return 0;
}

static int socket_result(void *ctx, int fd)
{
    (void)ctx, (void)fd;
    return 0;
}

static void socket_close(void *ctx, int fd)
{
    assert_int_equal(fd, SOCKET);
    ((struct store *)ctx)->sockets--;
}

static void opened(void *ctx)
{
    ((struct store *)ctx)->open = true;
}

static void expect_open_at(int64_t ms, struct store s)
{
    static const struct poll_ops poll = {now_ns, now_ns, poll_set, poll_wait, poll_close};
    static const struct net_ops net = {
        .connect = socket_connect, .connect_result = socket_result, .close = socket_close};
    struct lead_gate *gate = NULL;
    assert_int_equal(loop_new((struct poll){&poll, &s}, &s.loop), 0);
    loop_timer_init(&s.commit, apply, &s);
    const struct lead_gate_options o = {s.loop, {&net, &s}, &s, opened, &s};
    assert_int_equal(lead_gate_new(&o, &gate), 0);
    while (!s.open && s.now_ms < NEVER)
        assert_int_equal(loop_turn(s.loop, -1), 0);
    assert_in_range(s.now_ms, ms - 20, ms + 20);
    lead_gate_free(gate);
    loop_free(s.loop);
}

static void does_not_wait_for_a_node_that_is_down(void **state)
{
    (void)state;
    expect_open_at(50, (struct store){.accepts_ms = NEVER, .responds_ms = NEVER});
}

static void waits_for_the_report_of_a_restarted_member(void **state)
{
    (void)state;
    expect_open_at(500, (struct store){0});
    expect_open_at(3000 + 500, (struct store){.responds_ms = 3000});
    expect_open_at(3000 + 500 + 700, (struct store){.responds_ms = 3000, .commit_ms = 700});
}

static void gives_up_on_a_stuck_member(void **state)
{
    (void)state;
    expect_open_at(LEAD_GATE_MAX_WAIT_MS, (struct store){.responds_ms = NEVER});
}

static void a_long_step_is_no_connection_timeout(void **state)
{
    (void)state;
    expect_open_at(3000 + 500 + 200,
                   (struct store){.accepts_ms = 210, .responds_ms = 3000, .step_ms = 200});
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(does_not_wait_for_a_node_that_is_down),
        cmocka_unit_test(waits_for_the_report_of_a_restarted_member),
        cmocka_unit_test(gives_up_on_a_stuck_member),
        cmocka_unit_test(a_long_step_is_no_connection_timeout),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
