/* The quota is shared among namespaces. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "controlplane/store/holder.h"
#include "controlplane/store/shares.h"
#include "lib/base/str_buffer.h"
#include "sim_node.h"

enum { KIB = 1024, QUOTA = 1024 * KIB, SHARE = QUOTA / 16 * 15, SIZE = 2000 };

static struct sim_node node;
static struct sim_disk *disk;
static unsigned serial;

static int setup(void **state)
{
    static const struct store_reserved reserved[] = {{"/core/pods/", 60}, {NULL, 0}};
    (void)state;
    serial = 0;
    disk = sim_disk_new(1);
    node_init(&node);
    node.options.quota_bytes = QUOTA;
    node.options.quota_reserved = reserved;
    return node_open(&node, sim_disk_port(disk));
}

static int teardown(void **state)
{
    (void)state;
    node_done(&node);
    sim_disk_free(disk);
    return mem_live_count() == 0 ? 0 : -1;
}

static uint64_t used(void)
{
    struct store_stats stats;
    store_stats(node.store, &stats);
    return stats.used_bytes;
}

/* members: each with a comma after it. */
static int put(const char *key, const char *members, int size)
{
    static char text[QUOTA];
    STR_MUST_FORMAT(text, sizeof text, "{%s\"data\":\"%*s\"}", members, size, "");
    return node_put(&node, key, text);
}

static unsigned fill(const char *prefix, const char *members)
{
    char key[128];
    unsigned count = 0;
    int rc;
    do
        STR_MUST_FORMAT(key, sizeof key, "%s%u", prefix, serial++);
    while ((rc = put(key, members, SIZE)) == 0 && ++count < QUOTA / KIB);
    assert_int_equal(rc, -E_QUOTA);
    return count;
}

static void expect_largest(const char *words)
{
    struct buf text CLEANUP_BUF = {0};
    buf_init(&text, KIB);
    store_shares_describe(node.store, STR(""), &text);
    assert_non_null(strstr(buf_cstr(&text), words));
    assert_true(store_shares_exceeded(node.store));
}

static void a_lone_namespace_gets_nearly_all_and_is_refused_first(void **state)
{
    (void)state;
    fill("/core/pods/a/", "");
    assert_in_range(used(), SHARE - 4 * KIB, SHARE + 4 * KIB);
    expect_largest("namespace a uses 0.9 MiB");
    assert_in_range(fill("/core/configmaps/b/", ""), 20, 30);
    assert_int_equal(put("/core/configmaps/a/small", "", 1), -E_QUOTA);
    assert_int_equal(put("/core/configmaps/c/small", "", 1), 0);
    assert_in_range(fill("/core/pods/c/", ""), 10, 20); /* from the reserve */
    assert_in_range(fill("/core/pods/d/", ""), 8, 20);
    assert_int_equal(fill("/core/pods/a/", ""), 0);
    assert_int_equal(node_delete(&node, "/core/pods/a/1"), 0);
    assert_int_equal(node_delete(&node, "/core/pods/a/2"), 0);
    assert_in_range(fill("/core/pods/a/", ""), 1, 2);
    const struct store_op all = {
        .is_delete = true, .key = STR("/core/pods/a/"), .end = STR("/core/pods/a0")};
    assert_int_equal(node_txn(&node, NULL, 0, &all, 1), 0);
    assert_false(store_shares_exceeded(node.store));
    assert_in_range(fill("/core/configmaps/a/", ""), 300, 400);
}

#define BOUND "\"spec\":{\"nodeName\":\"n\"},"

static void grow_until_refused(const char *key, bool scale)
{
    char members[64];
    int size = SIZE;
    for (int step = KIB; step; step /= 4) {
        do
            STR_MUST_FORMAT(members, sizeof members, "\"spec\":{\"replicas\":%d},", size += step);
        while (put(key, scale ? members : "", size) == 0);
        size -= step;
    }
    assert_true(size > 4 * SIZE);
}

static void small_updates_leave_room_and_running_pods_keep_working(void **state)
{
    (void)state;
    assert_int_equal(put("/core/pods/a/p", BOUND, 1), 0);
    assert_int_equal(put("/core/pods/a/pending", "", 1), 0);
    assert_int_equal(put("/coordination.k8s.io/leases/a/l", "", 1), 0);
    fill("/apps/deployments/a/", "");
    grow_until_refused("/apps/deployments/a/0", false);
    grow_until_refused("/apps/deployments/a/1", true);
    assert_int_equal(put("/core/configmaps/b/c", "", 8 * KIB), 0);
    assert_int_equal(put("/core/pods/a/p", BOUND, 100), -E_QUOTA);
    assert_int_equal(put("/core/pods/a/pending", "\"status\":{},", 100), -E_QUOTA);
    assert_int_equal(put("/core/pods/a/p", BOUND "\"status\":{},", 3000), 0);
    assert_int_equal(put("/coordination.k8s.io/leases/a/l", "", 100), 0);
    assert_int_equal(
        put("/apps/deployments/a/2", "\"metadata\":{\"deletionTimestamp\":\"t\"},", SIZE), 0);
}

static void growing_leases_leave_room(void **state)
{
    char key[64];
    (void)state;
    for (int size = 1; size < 2 * KIB; size += KIB) {
        for (int i = 0; i < 200; i++) {
            STR_MUST_FORMAT(key, sizeof key, "/coordination.k8s.io/leases/a/%d", i);
            assert_true(put(key, "", size) == 0 || (size > 1 && i > 20));
        }
        fill("/core/configmaps/a/", "");
    }
    assert_int_equal(put("/core/configmaps/b/c", "", 4 * KIB), 0);
    assert_int_equal(put(key, "", 1), 0); /* a renewal */
}

static void a_namespace_that_is_already_over_its_share_keeps_its_data(void **state)
{
    (void)state;
    fill("/core/pods/a/", "");
    const uint64_t before = used();
    node_close(&node);
    node.options.quota_bytes = QUOTA / 2;
    assert_int_equal(node_open(&node, sim_disk_port(disk)), 0);
    assert_int_equal(used(), before);
    expect_largest("namespace a uses 0.9 MiB");
    assert_int_equal(fill("/core/pods/a/", ""), 0);
    assert_int_equal(node_delete(&node, "/core/pods/a/1"), 0);
    assert_int_equal(fill("/core/pods/a/", ""), 1);
    assert_true(fill("/core/pods/b/", "") > 3);
}

static void written(void *ctx, const struct store_result *result)
{
    (void)ctx, (void)result;
    node.waiting--;
}

static void writes_in_flight_count_until_they_fail(void **state)
{
    static const char value[SIZE];
    const struct store_compare missing = {.kind = STORE_COMPARE_EXISTS, .key = STR("missing")};
    char key[64];
    (void)state;
    assert_int_equal(put("/core/pods/a/first", "", 1), 0);
    for (size_t compares = 2; compares-- > 0;) {
        for (int i = 0; i < QUOTA / KIB; i++) {
            STR_MUST_FORMAT(key, sizeof key, "/core/pods/a/%d", i);
            const struct store_op op = {.key = str_of(key), .value = str_make(value, SIZE)};
            node.waiting += store_txn(node.store, &missing, compares, &op, 1, written, NULL) == 0;
        }
        node_settle(&node);
    }
    assert_in_range(used(), SHARE - 4 * KIB, SHARE + 4 * KIB);
}

static void derived_objects_count_against_their_namespace(void **state)
{
    static const char *const rows[][3] = {
        {"/core/secrets/keelson-ingress/r", "{\"ingress.keelson.dev/source\":\"Ingress/a/i\"}",
         "a"},
        {"/core/secrets/keelson-ingress/r", "{\"ingress.keelson.dev/source\":\"IngressClass//i\"}",
         "keelson-ingress"},
        {"/core/secrets/b/r", "{\"ingress.keelson.dev/source\":\"Ingress/a/i\"}", "b"},
        {"/alloc/nodeports/TCP/30000", "a/web", "a"},
        {"/networking.k8s.io/ipaddresses/10.0.0.1", "{\"parentRef\":{\"namespace\":\"a\"}}", "a"},
        {"/core/persistentvolumes/v", "{\"claimRef\":{},\"secretRef\":{\"namespace\":\"a\"}}",
         "/core/persistentvolumes/"},
        {"/storage.k8s.io/volumeattachments/v", "{\"machine.keelson.dev/claim-namespace\":\"a\"}",
         "a"},
        {"!problems/1/2/3/4", "", ""},
    };
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        assert_true(str_is(store_holder(str_of(rows[i][0]), str_of(rows[i][1])), rows[i][2]));
    fill("/core/persistentvolumes/", "\"claimRef\":{\"name\":\"c\",\"namespace\":\"a\"},");
    expect_largest("namespace a");
    assert_int_equal(put("/core/configmaps/a/c", "", 2 * SIZE), -E_QUOTA);
    assert_int_equal(put("/core/persistentvolumes/free", "", 2 * SIZE), 0);
}

static void a_cluster_scoped_resource_has_a_share_too(void **state)
{
    (void)state;
    fill("/example.org/reports/", "");
    expect_largest("reports.example.org use");
    assert_int_equal(put("/core/configmaps/a/c", "", 2 * SIZE), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_lone_namespace_gets_nearly_all_and_is_refused_first),
        TEST(small_updates_leave_room_and_running_pods_keep_working),
        TEST(growing_leases_leave_room),
        TEST(a_namespace_that_is_already_over_its_share_keeps_its_data),
        TEST(writes_in_flight_count_until_they_fail),
        TEST(derived_objects_count_against_their_namespace),
        TEST(a_cluster_scoped_resource_has_a_share_too),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
