/* Every row of lib/ipc/runtime_calls.h between the real client and server, over a socket. */
#include <dirent.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "drivers/loop/epoll.h"
#include "lib/ipc/runtime_link.h"
#include "lib/ipc/runtime_serve.h"
#include "node/service_proxy/table.h"
#include "tests/unit/drivers/runtime_samples.h"

static struct loop *loop;
static struct runtime_link *client;
static struct runtime_serve *server;
static struct runtime rt; /* as node has it */
static struct runtime_ops driver;
static const struct runtime_events *server_events;
static struct runtime_callbacks server_callbacks; /* of the last call */
static bool call_is_open;

static uint16_t arrived, expected_type;
static union runtime_arguments expected;
static int last_rc;

static void close_descriptors(uint16_t type, const void *arguments)
{
    struct packed_fds fds = sample_put(runtime_msg_layout(type), arguments);
    while (fds.count)
        assert_int_equal(close(fds.at[--fds.count]), 0);
}

static void arrive(uint16_t type, const void *arguments)
{
    arrived = type;
    if (type >= RUNTIME_MSG_done && type < RUNTIME_MSG_each_image)
        last_rc = ((const struct runtime_done_arguments *)arguments)->result->rc;
    if (type != expected_type)
        return;
    if (!sample_same(runtime_msg_layout(type), (char *)&expected, arguments, 1))
        fail_msg("%s arrives with other arguments", message_names[type]);
    close_descriptors(type, arguments);
}

/* clang-format off */
#define DRIVER(name, callbacks, ...)                                                               \
    static void driver_##name(void *self PARAMETERS(__VA_ARGS__) PARAMETERS(callbacks))            \
    {                                                                                              \
        (void)self;                                                                                \
        server_callbacks = *GATHER(runtime_callbacks, callbacks);                                  \
        call_is_open = server_callbacks.ctx != NULL;                                               \
        arrive(RUNTIME_MSG_##name, GATHER(runtime_##name##_arguments, __VA_ARGS__));               \
    }
#define CALLBACK(name, ...)                                                                        \
    static void on_##name(void *ctx PARAMETERS(__VA_ARGS__))                                       \
    {                                                                                              \
        assert_ptr_equal(ctx, &rt);                                                                \
        arrive(RUNTIME_MSG_##name, GATHER(runtime_##name##_arguments, __VA_ARGS__));               \
    }
#define DRIVER_ENTRY(name, ...) .name = driver_##name,
#define ENTRY(name, ...)        .name = on_##name,

RUNTIME_CALLS(DRIVER)
RUNTIME_REPLIES(CALLBACK)

static void on_connected(void *ctx)
{
    (void)ctx;
}

static void driver_listen(void *self, const struct runtime_events *events, void *ctx)
{
    (void)self;
    (void)ctx;
    server_events = events;
}

static const struct runtime_ops all_ops = {.listen = driver_listen, RUNTIME_CALLS(DRIVER_ENTRY)};
static const struct runtime_events events = {.connected = on_connected, RUNTIME_EVENTS(ENTRY)};
static const struct runtime_state_fns state_fns = {RUNTIME_STATE_PARTS(ENTRY)};
static const struct runtime_callbacks to = {
    .state = &state_fns, .ctx = &rt, RUNTIME_RESPONSES(ENTRY) RUNTIME_PARTS(ENTRY)
};

#define SEND_CALL(name, callbacks, ...)                                                            \
    case RUNTIME_MSG_##name:                                                                       \
        rt.ops->name(rt.self VALUES(a->name, __VA_ARGS__) VALUES(to, callbacks));                  \
        return true;
#define SEND(from, context, name, ...)                                                             \
    case RUNTIME_MSG_##name:                                                                       \
        if (!(from) || !(from)->name)                                                              \
            return false;                                                                          \
        (from)->name(context VALUES(a->name, __VA_ARGS__));                                        \
        return true;
#define SEND_REPLY(...) SEND(c, c->ctx, __VA_ARGS__)
#define SEND_STATE(...) SEND(c->state, c->ctx, __VA_ARGS__)
#define SEND_EVENT(...) SEND(server_events, server, __VA_ARGS__)

/* False: the last call has no such callback. */
static bool send_row(uint16_t type, const union runtime_arguments *a)
{
    const struct runtime_callbacks *c = &server_callbacks;
    switch (type) {
        RUNTIME_CALLS(SEND_CALL)
        RUNTIME_RESPONSES(SEND_REPLY)
        RUNTIME_PARTS(SEND_REPLY)
        RUNTIME_STATE_PARTS(SEND_STATE)
        RUNTIME_EVENTS(SEND_EVENT)
    }
    return false;
}
/* clang-format on */

static void turn(void)
{
    for (int i = 0; i < 4; i++)
        assert_int_equal(loop_turn(loop, 0), 0);
}

static bool transfer(uint16_t type)
{
    const struct packed_layout *layout = runtime_msg_layout(type);
    union runtime_arguments sent;
    sample_fill(layout, (char *)&sent, 1, SECOND);
    if (layout->count && layout->members[0].layout &&
        layout_is(layout->members[0].layout(), "runtime_result"))
        EDIT(runtime_result, sent.done.result)->rc = 0;
    /* The sender closes its descriptors, so the comparison needs copies. */
    struct packed_fds fds = sample_put(layout, &sent);
    for (unsigned i = 0; i < fds.count; i++)
        fds.at[i] = dup(fds.at[i]);
    assert_int_equal(sample_get(layout, buf_str(&samples.body), &fds, &expected), 0);
    expected_type = type;
    arrived = RUNTIME_NOTHING;
    const bool is_sent = send_row(type, &sent);
    turn();
    if (is_sent && arrived != type)
        fail_msg("%s does not arrive", message_names[type]);
    if (!is_sent)
        close_descriptors(type, &sent);
    close_descriptors(type, &expected);
    expected_type = RUNTIME_NOTHING;
    return is_sent;
}

static size_t count_descriptors(void)
{
    size_t count = 0;
    DIR *dir = opendir("/proc/self/fd");
    while (readdir(dir))
        count++;
    closedir(dir);
    return count;
}

static void each_row_crosses_the_link_and_no_descriptor_leaks(void **state)
{
    bool crossed[RUNTIME_MSG__COUNT] = {[RUNTIME_NOTHING] = true};
    const size_t descriptors = count_descriptors();
    (void)state;
    for (unsigned call = RUNTIME_NOTHING + 1; runtime_msg_is_call(call); call++) {
        crossed[call] = transfer(call);
        /* Backwards, so that the response is last. */
        for (unsigned reply = RUNTIME_MSG__COUNT - 1; reply >= RUNTIME_MSG_done; reply--)
            crossed[reply] |= transfer(reply);
    }
    for (unsigned type = 0; type < RUNTIME_MSG__COUNT; type++)
        if (!crossed[type])
            fail_msg("no call has %s", message_names[type]);
    assert_int_equal(count_descriptors(), descriptors);
}

static void each_call_reports_a_failure(void **state)
{
    union runtime_arguments failure;
    (void)state;
    memset(&failure, 0, sizeof failure);
    failure.done.result = &(struct runtime_result){-E_BUSY, NULL};
    for (unsigned call = RUNTIME_NOTHING + 1; runtime_msg_is_call(call); call++) {
        transfer(call);
        last_rc = 0;
        for (unsigned response = RUNTIME_MSG_done; response < RUNTIME_MSG_each_image; response++)
            send_row(response, &failure);
        turn();
        assert_int_equal(last_rc, call_is_open ? -E_BUSY : 0);
    }
}

static void a_malformed_or_unknown_call_fails_before_the_driver(void **state)
{
    (void)state;
    call_is_open = false;
    rt.ops->volume_room(rt.self, NULL, on_room_done, &rt);
    turn();
    assert_int_equal(last_rc, -E_SYNTAX);
    driver.volume_room = NULL;
    rt.ops->volume_room(rt.self, "path", on_room_done, &rt);
    turn();
    assert_int_equal(last_rc, -E_UNSUPPORTED);
    assert_false(call_is_open);
}

static void a_bulk_message_keeps_its_descriptors(void **state)
{
    const size_t descriptors = count_descriptors();
    char *long_text = sample_allocate(2 * LIMIT_IMSG_BYTES);
    const int fd = memfd_create("out", 0);
    (void)state;
    memset(long_text, 'x', 2 * LIMIT_IMSG_BYTES);
    transfer(RUNTIME_MSG_log_open);
    expected_type = RUNTIME_MSG_streams_done;
    expected.streams_done.result = &(struct runtime_result){0, long_text};
    expected.streams_done.streams = &(struct runtime_streams){0, -1, fd, -1};
    server_callbacks.streams_done(server_callbacks.ctx, expected.streams_done.result,
                                  &(struct runtime_streams){0, -1, dup(fd), -1});
    turn();
    assert_int_equal(arrived, RUNTIME_MSG_streams_done);
    expected_type = RUNTIME_NOTHING;
    close(fd);
    assert_int_equal(count_descriptors(), descriptors);
}

static void a_session_whose_descriptors_are_lost_is_closed(void **state)
{
    struct rlimit limit;
    (void)state;
    transfer(RUNTIME_MSG_exec);
    server_callbacks.streams_done(server_callbacks.ctx, &(struct runtime_result){0, ""},
                                  &(struct runtime_streams){7, -1, memfd_create("out", 0), -1});
    expected_type = RUNTIME_MSG_session_close;
    expected.session_close.session = 7;
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &limit), 0);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){0, limit.rlim_max}), 0);
    turn();
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &limit), 0);
    assert_int_equal(last_rc, -E_LIMIT);
    assert_int_equal(arrived, RUNTIME_MSG_session_close);
    expected_type = RUNTIME_NOTHING;
}

/* A peer that ignores the client's rules: it sends the runtime's own messages, and unknown ones. */
static void the_runtime_accepts_only_calls(void **state)
{
    static unsigned char buffer[LIMIT_IMSG_BYTES];
    int ends[2];
    (void)state;
    assert_int_equal(socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_NONBLOCK, 0, ends), 0);
    assert_int_equal(runtime_serve_attach(server, ends[0]), 0);
    for (unsigned type = RUNTIME_MSG_done; type <= RUNTIME_MSG__COUNT; type++) {
        union runtime_arguments response;
        struct imsg_out out;
        struct imsg_in in;
        imsg_begin(&out, buffer, sizeof buffer, type, 1);
        assert_int_equal(imsg_send(ends[1], &out), 0);
        turn();
        assert_int_equal(imsg_recv(ends[1], buffer, sizeof buffer, &in), 0);
        assert_int_equal(runtime_msg_decode(&samples.arena, &in, &response), 0);
        assert_int_equal(response.done.result->rc, -E_UNSUPPORTED);
    }
    close(ends[1]);
}

/* Each list of a service costs memory beyond its elements, so short ones are the worst case. */
static void the_largest_table_of_services_arrives(void **state)
{
    static const struct net_prefix source = {{.family = 4}, 8};
    (void)state;
    for (size_t lists = 0; lists <= RULES_LISTS; lists += RULES_LISTS) {
        struct rules_table t = {.service_count = TABLE_ENTRIES_MAX / (TABLE_RULE_ENTRIES + lists)};
        struct rules_service *services = calloc(t.service_count, sizeof *services);
        for (uint32_t i = 0; i < t.service_count; i++) {
            services[i] = (struct rules_service){RULES_TCP, .list_ids = {2 * i, 2 * i + 1, i}};
            for (enum rules_list which = 0; which < lists; which++)
                rules_items_set(&services[i], which, (struct rules_items){&source, 1});
        }
        t.services = services;
        rt.ops->rules_apply(rt.self, &t, on_rejected, on_done, &rt);
        free(services);
        turn();
        assert_int_equal(arrived, RUNTIME_MSG_rules_apply);
        assert_true(transfer(RUNTIME_MSG_done));
    }
}

static int open_link(void **state)
{
    struct poll poll;
    int ends[2];
    (void)state;
    samples.real_descriptors = true;
    driver = all_ops;
    assert_int_equal(poll_epoll_open(&poll), 0);
    assert_int_equal(loop_new(poll, &loop), 0);
    assert_int_equal(socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_NONBLOCK, 0, ends), 0);
    assert_int_equal(runtime_serve_new(loop, (struct runtime){&driver, NULL}, &server), 0);
    assert_int_equal(runtime_serve_attach(server, ends[0]), 0);
    assert_int_equal(runtime_link_new(loop, &client), 0);
    assert_int_equal(runtime_link_attach(client, ends[1]), 0);
    rt = runtime_link_runtime(client);
    rt.ops->listen(rt.self, &events, &rt);
    return 0;
}

static int close_link(void **state)
{
    (void)state;
    runtime_link_free(client);
    runtime_serve_free(server);
    loop_free(loop);
    samples.real_descriptors = false;
    return 0;
}

#define WITH_LINK(test) cmocka_unit_test_setup_teardown(test, open_link, close_link)

int main(void)
{
    const struct CMUnitTest tests[] = {
        WITH_LINK(each_row_crosses_the_link_and_no_descriptor_leaks),
        WITH_LINK(each_call_reports_a_failure),
        WITH_LINK(a_malformed_or_unknown_call_fails_before_the_driver),
        WITH_LINK(a_bulk_message_keeps_its_descriptors),
        WITH_LINK(a_session_whose_descriptors_are_lost_is_closed),
        WITH_LINK(the_runtime_accepts_only_calls),
        WITH_LINK(the_largest_table_of_services_arrives),
    };
    return cmocka_run_group_tests(tests, samples_init, samples_done);
}
