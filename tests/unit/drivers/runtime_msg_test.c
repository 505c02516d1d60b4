/*
 * Each member of each row of lib/ipc/runtime_calls.h is encoded and decoded by itself; and what the
 * decoder refuses. A new row needs no change here, unless it has a check that the samples do not
 * pass: see sample_make_valid.
 *
 * With WRITE_CORPUS=1, this writes the fuzzer's corpus.
 */
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "lib/base/field.h"
#include "tests/unit/drivers/runtime_samples.h"

#define CORPUS "tests/fuzz/corpus/runtime_msg/"

enum { LAYOUTS_MAX = 256 };

static const struct packed_layout *layouts[LAYOUTS_MAX];
static size_t layout_count;

static void add_layout(const struct packed_layout *layout)
{
    for (size_t i = 0; i < layout_count; i++)
        if (layouts[i] == layout)
            return;
    assert_true(layout_count < LAYOUTS_MAX);
    layouts[layout_count++] = layout;
    for (size_t i = 0; i < layout->count; i++)
        if (layout->members[i].layout)
            add_layout(layout->members[i].layout());
}

static void expect_all_members(const char *name, const unsigned char *not_padding, size_t size)
{
    size_t i = 0;
    while (i < layout_count && !layout_is(layouts[i], name))
        i++;
    if (i == layout_count)
        fail_msg("no message has a struct %s", name);
    for (size_t at = 0; at < size; at++) {
        size_t members = 0;
        for (const struct packed_member *m = layouts[i]->members;
             m < layouts[i]->members + layouts[i]->count; m++)
            members += at >= m->offset && at < m->offset + m->size;
        if (members > 1 || (not_padding[at] && !members))
            fail_msg("the row of struct %s names its member at offset %zu %zu times", name, at,
                     members);
    }
}

#if __has_builtin(__builtin_clear_padding)
#define CLEAR_PADDING(value) __builtin_clear_padding(value)
#else /* clang, which only measures coverage */
#define CLEAR_PADDING(value) memset(value, 0, sizeof *(value))
#endif

#define EXPECT_ALL_MEMBERS(type, ...)                                     \
    {                                                                     \
        struct type value;                                                \
        memset(&value, 0xff, sizeof value);                               \
        CLEAR_PADDING(&value);                                            \
        expect_all_members(#type, (unsigned char *)&value, sizeof value); \
    }

static void a_struct_s_row_names_each_of_its_members_once(void **state)
{
    (void)state;
    RUNTIME_STRUCTS(EXPECT_ALL_MEMBERS)
}

/* For the sample of the first variant, with the second in one member or in one of its bools. */
static void expect_member_arrives(const struct packed_layout *layout, const struct packed_member *m,
                                  size_t bool_index)
{
    char *plain = sample_allocate(layout->size), *sent = sample_allocate(layout->size);
    char *received = sample_allocate(layout->size);
    for (size_t k = 0; k < layout->count; k++)
        sample_fill_member(&layout->members[k], plain, FIRST);
    memcpy(sent, plain, layout->size);
    if (m->kind == PACKED_BOOL)
        sent[m->offset + bool_index] = true;
    else
        sample_fill_member(m, sent, SECOND);
    sample_make_valid(layout, plain);
    sample_make_valid(layout, sent);
    const struct packed_fds fds = sample_put(layout, sent);
    if (sample_get(layout, buf_str(&samples.body), &fds, received) < 0)
        fail_msg("%s.%s: the sample is refused", layout->name, m->name);
    if (!sample_same(layout, sent, received, 1) || sample_same_member(m, plain, received))
        fail_msg("%s.%s does not arrive", layout->name, m->name);
}

static void each_member_arrives_by_itself(void **state)
{
    (void)state;
    for (size_t i = 0; i < layout_count; i++)
        for (size_t k = 0; k < layouts[i]->count; k++) {
            const struct packed_member *m = &layouts[i]->members[k];
            const size_t times = m->kind == PACKED_BOOL ? m->size : m->kind != PACKED_NOTHING;
            for (size_t n = 0; n < times; n++)
                expect_member_arrives(layouts[i], m, n);
        }
}

static void a_message_that_is_cut_or_too_long_is_refused(void **state)
{
    (void)state;
    for (unsigned type = RUNTIME_NOTHING + 1; type < RUNTIME_MSG__COUNT; type++) {
        const struct packed_layout *layout = runtime_msg_layout(type);
        union runtime_arguments a;
        sample_fill(layout, (char *)&a, 1, SECOND);
        const struct packed_fds fds = sample_put(layout, &a);
        const size_t size = buf_len(&samples.body);
        buf_putc(&samples.body, 0);
        for (size_t n = 0; n <= size + 1; n++)
            assert_int_equal(sample_get(layout, str_make(samples.body.data, n), &fds, &a),
                             n == size ? 0 : -E_SYNTAX);
    }
}

/* ---- the rules ---- */

static union runtime_arguments decoded;

static int decode_body(uint16_t type)
{
    struct imsg_in m = {.type = type, .fields = buf_str(&samples.body)};
    return runtime_msg_decode(&samples.arena, &m, &decoded);
}

static int round_trip(uint16_t type, const void *arguments)
{
    struct packed_fds fds;
    runtime_msg_encode(type, arguments, &samples.body, &fds);
    assert_false(samples.body.failed);
    return decode_body(type);
}

/* A valid sample of the call, as `a`, after the statement `change`. */
#define EXPECT_AFTER(rc, name, change)                                              \
    do {                                                                            \
        struct runtime_##name##_arguments a;                                        \
        sample_fill(runtime_msg_layout(RUNTIME_MSG_##name), (char *)&a, 1, SECOND); \
        assert_int_equal(round_trip(RUNTIME_MSG_##name, &a), 0);                    \
        change;                                                                     \
        assert_int_equal(round_trip(RUNTIME_MSG_##name, &a), rc);                   \
    } while (0)
#define REFUSED(name, change)  EXPECT_AFTER(-E_SYNTAX, name, change)
#define ACCEPTED(name, change) EXPECT_AFTER(0, name, change)

static void an_unknown_result_code_is_an_internal_error(void **state)
{
    (void)state;
    ACCEPTED(done, EDIT(runtime_result, a.result)->rc = -E_SYNTAX);
    assert_int_equal(decoded.done.result->rc, -E_SYNTAX);
    static const int unknown[] = {INT_MIN, -E__COUNT, E__COUNT, INT_MAX};
    for (size_t i = 0; i < sizeof unknown / sizeof *unknown; i++) {
        ACCEPTED(done, EDIT(runtime_result, a.result)->rc = unknown[i]);
        assert_int_equal(decoded.done.result->rc, -E_INTERNAL);
    }
}

static void pods_and_volumes_are_validated(void **state)
{
    (void)state;
    REFUSED(pod_stop, a.uid = NULL);
    REFUSED(pod_create, a.pod = NULL);
    REFUSED(pod_create, EDIT(runtime_pod, a.pod)->cgroup = NULL);
    REFUSED(pod_create, EDIT(runtime_pod, a.pod)->addr_count = RUNTIME_MAX_ADDRS + 1);
    REFUSED(pod_create, EDIT(runtime_pod, a.pod)->addrs[0].family = 5);
    ACCEPTED(pod_create,
             *EDIT(runtime_pod, a.pod) = ((struct runtime_pod){
                 .uid = "", .namespace = "", .name = "", .cgroup = "", .addrs = {{.family = 4}}}));
    assert_string_equal(decoded.pod_create.pod->hostname, "");
    assert_null(decoded.pod_create.pod->sysctls[0]);
    assert_int_equal(decoded.pod_create.pod->addrs[0].family, 0);
    REFUSED(volume_set, EDIT(runtime_volume, a.volume)->kind = RUNTIME_VOLUME_DEVICE + 1);
    REFUSED(volume_set, EDIT(runtime_file, a.volume->files)[2].path = NULL);
    REFUSED(volume_dir, EDIT(volume_dir_call, a.call)->action = VOLUME_DIR_LINK + 1);
    REFUSED(volume_copy, EDIT(volume_copy_call, a.call)->action = VOLUME_COPY_SWEEP + 1);
    REFUSED(volume_copy, EDIT(volume_copy_call, a.call)->clone = NULL);
    ACCEPTED(volume_copy, EDIT(volume_copy_call, a.call)->keep[DISK_INODES] = -1);
    assert_int_equal(decoded.volume_copy.call->keep[DISK_INODES], INT64_MAX / 2);
    REFUSED(disk_space, EDIT(disk_space_request, a.request)->grants.n--);
    ACCEPTED(disk_space, EDIT(disk_space_request, a.request)->keep[DISK_BYTES] = -1);
    assert_int_equal(decoded.disk_space.request->keep[DISK_BYTES], INT64_MAX / 2);
    ACCEPTED(disk_space, EDIT(disk_space_request, a.request)->min_host_bytes = INT64_MAX);
    assert_int_equal(decoded.disk_space.request->min_host_bytes, INT64_MAX / 2);
    REFUSED(deleted_volume, a.action = DELETED_VOLUME_ACTIONS);
    REFUSED(plugin_open, a.what = RUNTIME_DEVICE_DIRECTORIES + 1);
    assert_int_equal(round_trip(RUNTIME_MSG_image_load, &(struct runtime_image_load_arguments){-1}),
                     -E_SYNTAX);
    assert_int_equal(round_trip(RUNTIME_MSG_image_load, &(struct runtime_image_load_arguments){0}),
                     -E_LIMIT);
}

static void the_network_is_validated(void **state)
{
    const struct net_prefix v6 = {{.family = 6}, 128};
    (void)state;
    REFUSED(network_setup, EDIT(runtime_network, a.network)->pods.addr.family = 0);
    REFUSED(network_setup, EDIT(runtime_network, a.network)->cluster.bits = 129);
    REFUSED(rules_apply, EDIT(rules_table, a.table)->pods[0].bits = 33);
    REFUSED(rules_apply, EDIT(rules_table, a.table)->partial = false);
    REFUSED(rules_apply, memset(EDIT(rules_table, a.table)->scheduler, 'r', RULES_SCHEDULER_BYTES));
    REFUSED(rules_apply, EDIT(rules_service, a.table->services)->protocol = 1);
    REFUSED(rules_apply, EDIT(net_addr, a.table->former->backends)->family = 1);
    REFUSED(rules_apply, EDIT(net_prefix, a.table->services->sources)->addr.family = 0);
    ACCEPTED(rules_apply, EDIT(rules_table, a.table)->cluster[0] = v6);
    assert_int_equal(decoded.rules_apply.table->cluster[0].addr.family, 0);
    REFUSED(policy_apply, EDIT(policy_table, a.table)->partial = false);
    REFUSED(policy_apply, EDIT(policy_entry, a.table->at)->kind = POLICY_KINDS);
    REFUSED(policy_apply, EDIT(policy_entry, a.table->former)->protocol = 256);
    REFUSED(routes_apply, EDIT(runtime_route, a.routes->at)->kind = TUNNEL_KINDS);
    ACCEPTED(routes_apply, EDIT(runtime_routes, a.routes)->self =
                               ((struct tunnel_end){.pods = {v6}, .address = {v6.addr}}));
    const struct tunnel_end *self = &decoded.routes_apply.routes->self;
    assert_true(!self->pods[0].addr.family && self->pods[1].bits == 128);
    assert_true(!self->address[0].family && self->address[1].family == 6);
    REFUSED(check_attach, EDIT(net_addr, a.addrs)[0].family = 0);
    REFUSED(check_attach, EDIT(net_addr, a.addrs)[1].family = 4);
    REFUSED(check_socket, EDIT(check_socket, a.request)->kind = CHECK_SOCKET_KINDS);
    REFUSED(check_socket, EDIT(check_socket, a.request)->to.family = 0);
}

static int decode_bytes(uint16_t type, struct str bytes)
{
    buf_clear(&samples.body);
    field_put(&samples.body, RT_ARGUMENTS, bytes);
    return decode_body(type);
}

static void malformed_bytes_are_refused(void **state)
{
    (void)state;
    assert_int_equal(decode_bytes(RUNTIME_MSG_pod_stop, STR("\3\0\0\0a-b")), 0);
    assert_int_equal(decode_bytes(RUNTIME_MSG_pod_stop, STR("\3\0\0\0a\0b")), -E_SYNTAX);
    assert_int_equal(decode_bytes(RUNTIME_MSG_counters, STR("\1")), 0);
    assert_int_equal(decode_bytes(RUNTIME_MSG_counters, STR("\2")), -E_SYNTAX);
    assert_int_equal(decode_bytes(RUNTIME_MSG_rules_apply, STR("\1\0\0\0\x7f")), -E_SYNTAX);
    assert_int_equal(decode_bytes(RUNTIME_MSG_rules_apply, STR("\1\xff\xff\xff\xff")), -E_SYNTAX);
    assert_int_equal(decode_bytes(RUNTIME_MSG__COUNT, STR("")), -E_SYNTAX);
}

static void a_list_is_shared_by_id_but_not_with_former_services(void **state)
{
    const struct net_addr now = {4, .port = 1}, before = {4, .port = 2};
    const struct net_prefix source = {{.family = 4}, 8};
    const struct rules_service services[] = {
        {RULES_TCP, .backends = &now, 1, .sources = &source, 1, .list_ids = {7, 0, 7}},
        {RULES_TCP, .inside = &now, 1, .list_ids = {0, 7}},
        {RULES_TCP, .backends = &before, 1, .list_ids = {7}}};
    const struct rules_table sent = {services, 2, .partial = true, .former = services + 2, 1};
    (void)state;
    assert_int_equal(
        round_trip(RUNTIME_MSG_rules_apply, &(struct runtime_rules_apply_arguments){&sent}), 0);
    const struct rules_table *t = decoded.rules_apply.table;
    assert_ptr_equal(t->services[1].inside, t->services[0].backends);
    assert_int_equal(t->services[1].inside_count, 1);
    assert_int_equal(t->services[0].sources->bits, 8);
    assert_int_equal(t->former->backends->port, 2);
}

/* ---- the corpus ---- */

static void write_seed(uint16_t type, const char *path)
{
    unsigned char header[8];
    union runtime_arguments a;
    struct packed_fds fds;
    struct imsg_out m;
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    samples.serial = 0;
    sample_fill(runtime_msg_layout(type), (char *)&a, 1, SECOND);
    runtime_msg_encode(type, &a, &samples.body, &fds);
    imsg_begin(&m, header, sizeof header, 0, 0);
    assert_true(fwrite(header, m.n, 1, file) &&
                fwrite(samples.body.data, buf_len(&samples.body), 1, file));
    assert_int_equal(fclose(file), 0);
}

static bool has_struct(const struct packed_layout *layout)
{
    for (size_t k = 0; k < layout->count; k++)
        if (layout->members[k].layout)
            return true;
    return false;
}

static void the_fuzzer_s_seeds_are_valid_messages(void **state)
{
    static char bytes[LIMIT_IMSG_BYTES];
    size_t seeds = 0;
    (void)state;
    for (unsigned type = RUNTIME_NOTHING + 1; type < RUNTIME_MSG__COUNT; type++) {
        const char *path = arena_printf(&samples.arena, CORPUS "%s", message_names[type]);
        if (getenv("WRITE_CORPUS") && has_struct(runtime_msg_layout(type)))
            write_seed(type, path);
        FILE *file = fopen(path, "r");
        if (!file)
            continue;
        struct imsg_in m = {.fd_count = 3};
        assert_int_equal(imsg_parse(&m, bytes, fread(bytes, 1, sizeof bytes, file)), 0);
        fclose(file);
        m.type = type;
        if (runtime_msg_decode(&samples.arena, &m, &decoded) < 0)
            fail_msg("%s is outdated: run this test with WRITE_CORPUS=1", path);
        seeds++;
    }
    assert_true(seeds > 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_struct_s_row_names_each_of_its_members_once),
        cmocka_unit_test(each_member_arrives_by_itself),
        cmocka_unit_test(a_message_that_is_cut_or_too_long_is_refused),
        cmocka_unit_test(an_unknown_result_code_is_an_internal_error),
        cmocka_unit_test(pods_and_volumes_are_validated),
        cmocka_unit_test(the_network_is_validated),
        cmocka_unit_test(malformed_bytes_are_refused),
        cmocka_unit_test(a_list_is_shared_by_id_but_not_with_former_services),
        cmocka_unit_test(the_fuzzer_s_seeds_are_valid_messages),
    };
    for (unsigned type = RUNTIME_NOTHING + 1; type < RUNTIME_MSG__COUNT; type++)
        add_layout(runtime_msg_layout(type));
    return cmocka_run_group_tests(tests, samples_init, samples_done);
}
