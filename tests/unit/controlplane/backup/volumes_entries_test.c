/* Which claims a Backup's status lists when they are too many. */
#include "controlplane/backup/volumes_int.h"
#include "lib/base/limits.h"
#include "tests/unit/kube/health/fixture.h"

enum { MANY = 3000 };

static struct volume_listed all[2 * MANY];
static size_t count;

static void add(const char *ns, size_t number, const char *phase, const char *message)
{
    for (size_t i = 0; i < number; i++, count++) {
        struct json *entry = phase ? json_new(&arena, JSON_OBJECT) : NULL;
        json_set_cstr(&arena, entry, "phase", phase ? phase : "");
        json_set_cstr(&arena, entry, "message", message);
        all[count] = (struct volume_listed){
            .ns = ns, .name = arena_printf(&arena, "c%05zu", count), .entry = entry};
    }
}

static size_t listed_of(size_t listed, const char *ns)
{
    size_t found = 0;
    for (size_t i = 0; i < listed; i++)
        found += cstr_eq(all[i].ns, ns);
    return found;
}

static void claims_without_data_displace_no_backup(void **state)
{
    bool truncated = false;
    (void)state;
    count = 0;
    add("a", MANY, NULL, "");
    add("b", 1, NULL, "");
    add("c", 1500, "Succeeded", "");
    const size_t listed = volume_entries_choose(all, count, &truncated);
    assert_int_equal(listed_of(listed, "a"), 199);
    assert_int_equal(listed_of(listed, "b"), 1);
    assert_int_equal(listed_of(listed, "c"), 1500);
    assert_false(truncated);
}

static void failures_come_first_and_namespaces_take_turns(void **state)
{
    bool truncated = false;
    (void)state;
    count = 0;
    add("a", MANY, "Succeeded", "");
    add("b", 10, "Succeeded", "");
    add("c", 1500, "Failed", "");
    add("d", 1, "Removed", "");
    const size_t listed = volume_entries_choose(all, count, &truncated);
    assert_int_equal(listed, 2000);
    assert_int_equal(listed_of(listed, "b"), 10);
    assert_int_equal(listed_of(listed, "c"), 1500);
    assert_true(truncated);
}

static void the_failures_of_one_namespace_displace_no_other(void **state)
{
    bool truncated = false;
    (void)state;
    count = 0;
    add("a", MANY, "Failed", "");
    add("b", 10, "Succeeded", "");
    assert_int_equal(listed_of(volume_entries_choose(all, count, &truncated), "b"), 10);
}

static void long_entries_leave_room_in_the_object(void **state)
{
    char message[VOLUME_JOB_MESSAGE_BYTES] = {0};
    bool truncated = false;
    (void)state;
    count = 0;
    memset(message, '<', sizeof message - 1); /* six bytes each */
    add("a", 1000, "Failed", message);
    const size_t listed = volume_entries_choose(all, count, &truncated);
    assert_in_range(listed * 6 * sizeof message, LIMIT_OBJECT_BYTES / 3,
                    LIMIT_OBJECT_BYTES * 2 / 3);
    assert_true(truncated);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(claims_without_data_displace_no_backup),
        cmocka_unit_test(failures_come_first_and_namespaces_take_turns),
        cmocka_unit_test(the_failures_of_one_namespace_displace_no_other),
        cmocka_unit_test(long_entries_leave_room_in_the_object),
    };
    return cmocka_run_group_tests(tests, set_up, tear_down);
}
