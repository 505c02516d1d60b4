/* Both halves of the slots, over a real socket pair and real shared memory. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "lib/base/mem.h"
#include "lib/ipc/front_msg.h"
#include "lib/ipc/front_slots.h"

static struct fixture {
    struct loop *loop;
    int64_t now_ns;
    struct role_link *control, *front;
    struct front_slots slots;
    struct shared_memory memory;
    unsigned char sent[FRONT_SLOTS][64];
    struct imsg_in messages[FRONT_SLOTS];
    struct poll_event readable[2];
    int link_count;
} fx;

static int64_t now(void *ctx)
{
    (void)ctx;
    return fx.now_ns;
}

static int set(void *ctx, int fd, unsigned events, void *tag)
{
    (void)ctx, (void)fd;
    if (events)
        fx.readable[fx.link_count++] = (struct poll_event){tag, POLL_IN};
    return 0;
}

/* Both links are tried in each turn. */
static int wait_events(void *ctx, int timeout_ms, struct poll_event *ret_events, int max)
{
    (void)ctx, (void)timeout_ms, (void)max;
    memcpy(ret_events, fx.readable, sizeof fx.readable);
    return fx.link_count;
}

static void close_poll(void *ctx)
{
    (void)ctx;
}

static void on_message(void *ctx, struct imsg_in *m)
{
    (void)ctx;
    if (m->type == FRONT_SLOTS_OFFER)
        front_slots_accept(&fx.memory, fx.front, m);
    else
        front_slots_freed(&fx.slots, m);
}

static void on_closed(void *ctx, int rc)
{
    (void)ctx;
    fail_msg("a link has closed: %s", err_text(rc));
}

static void pass_ms(int64_t ms)
{
    fx.now_ns += ms * 1000000;
    for (int i = 0; i < 3; i++)
        assert_int_equal(loop_turn(fx.loop, 0), 0);
}

static int setup(void **state)
{
    static const struct poll_ops ops = {.monotonic_ns = now,
                                        .realtime_ns = now,
                                        .set = set,
                                        .wait = wait_events,
                                        .close = close_poll};
    static const struct role_link_handlers handlers = {on_message, on_closed, NULL};
    int pair[2];
    (void)state;
    fx = (struct fixture){0};
    assert_int_equal(loop_new((struct poll){&ops, NULL}, &fx.loop), 0);
    assert_int_equal(socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_NONBLOCK, 0, pair), 0);
    assert_int_equal(role_link_new(fx.loop, pair[0], &handlers, NULL, &fx.control), 0);
    assert_int_equal(role_link_new(fx.loop, pair[1], &handlers, NULL, &fx.front), 0);
    front_slots_init(&fx.slots, fx.loop, fx.control);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    front_slots_done(&fx.slots);
    shared_memory_close(&fx.memory);
    role_link_free(fx.control);
    role_link_free(fx.front);
    loop_free(fx.loop);
    assert_int_equal(mem_live_count(), 0);
    return 0;
}

static struct str part(int number)
{
    static char bytes[FRONT_SLOT_BYTES];
    memset(bytes, 'A' + number, sizeof bytes);
    return str_make(bytes, sizeof bytes - (size_t)number);
}

static bool put(int message, int number)
{
    struct imsg_out m;
    imsg_begin(&m, fx.sent[message], sizeof fx.sent[message], FRONT_DATA_SLOT, 1);
    if (!front_slots_put(&fx.slots, part(number), &m))
        return false;
    assert_int_equal(imsg_parse(&fx.messages[message], m.p, m.n), 0);
    return true;
}

static bool holds(int message, int number)
{
    return str_eq(front_slots_read(&fx.memory, &fx.messages[message]), part(number));
}

static size_t resident_pages(void)
{
    static unsigned char pages[FRONT_SLOTS * FRONT_SLOT_BYTES / 4096];
    size_t count = 0;
    assert_int_equal(mincore(fx.slots.memory.p, fx.slots.memory.size_bytes, pages), 0);
    for (size_t i = 0; i < sizeof pages; i++)
        count += pages[i] & 1;
    return count;
}

static void a_slot_is_not_written_until_it_is_returned(void **state)
{
    (void)state;
    pass_ms(0);
    for (int i = 0; i < FRONT_SLOTS; i++) {
        assert_false(front_slots_busy(&fx.slots));
        assert_true(put(i, i));
    }
    assert_true(front_slots_busy(&fx.slots));
    assert_false(put(7, 40));
    assert_true(holds(6, 6));
    front_slots_return(fx.front, &fx.messages[6]);
    pass_ms(0);
    assert_true(put(7, 40));
    assert_true(holds(7, 40));
    assert_true(front_slots_busy(&fx.slots));
    for (int i = 0; i < FRONT_SLOTS; i++)
        assert_true(i == 6 || i == 7 || holds(i, i));
}

static void front_cannot_free_slots_that_do_not_exist(void **state)
{
    unsigned char buffer[64];
    struct imsg_out m;
    (void)state;
    imsg_begin(&m, buffer, sizeof buffer, FRONT_SLOTS_FREE, 0);
    imsg_put_u64(&m, FRONT_TAG_VALUE, UINT64_MAX);
    assert_int_equal(role_link_send(fx.front, &m), 0);
    pass_ms(0);
    for (int i = 0; i < FRONT_SLOTS; i++)
        assert_true(put(i, i));
    assert_false(put(0, 0));
}

static void pages_are_freed_only_when_front_has_read_all(void **state)
{
    (void)state;
    pass_ms(0);
    assert_int_equal(resident_pages(), 0);
    assert_true(put(0, 0));
    front_slots_return(fx.front, &fx.messages[0]);
    pass_ms(0);
    assert_true(put(1, 1));
    pass_ms(FRONT_SLOTS_IDLE_MS);
    assert_true(holds(1, 1));
    front_slots_return(fx.front, &fx.messages[1]);
    pass_ms(0);
    assert_true(resident_pages() > 0);
    pass_ms(FRONT_SLOTS_IDLE_MS);
    assert_int_equal(resident_pages(), 0);
}

static void a_front_without_the_memory_gets_no_slot_and_holds_nothing_up(void **state)
{
    struct rlimit before;
    (void)state;
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &before), 0);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){0, before.rlim_max}), 0);
    pass_ms(0);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &before), 0);
    assert_null(fx.memory.p);
    assert_false(put(0, 0));
    assert_false(front_slots_busy(&fx.slots));
}

static void a_message_cannot_name_bytes_outside_the_memory(void **state)
{
    const uint64_t cases[][2] = {{FRONT_SLOTS, 1}, {UINT64_MAX, 1}, {0, FRONT_SLOT_BYTES + 1}};
    (void)state;
    pass_ms(0);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct imsg_out m;
        imsg_begin(&m, fx.sent[0], sizeof fx.sent[0], FRONT_DATA_SLOT, 1);
        imsg_put_u64(&m, FRONT_TAG_SLOT, cases[i][0]);
        imsg_put_u64(&m, FRONT_TAG_VALUE, cases[i][1]);
        assert_int_equal(imsg_parse(&fx.messages[0], m.p, m.n), 0);
        assert_int_equal(front_slots_read(&fx.memory, &fx.messages[0]).n, 0);
    }
}

int main(void)
{
#define T(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(a_slot_is_not_written_until_it_is_returned),
        T(front_cannot_free_slots_that_do_not_exist),
        T(pages_are_freed_only_when_front_has_read_all),
        T(a_front_without_the_memory_gets_no_slot_and_holds_nothing_up),
        T(a_message_cannot_name_bytes_outside_the_memory),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
