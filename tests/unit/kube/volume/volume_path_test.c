/* Which volumes follow their node's data directory. */
#include "tests/lib/tree.h"

#include "kube/volume/deleted_volumes.h"
#include "kube/volume/storage.h"
#include "kube/volume/volume_path.h"

static const struct json *volume(const char *provisioner, const char *path)
{
    return parse(arena_printf(&arena,
                              "{\"metadata\":{\"name\":\"pvc-1\",\"annotations\":{\"%s\":\"%s\"}},"
                              "\"spec\":{\"local\":{\"path\":\"%s\"}}}",
                              STORAGE_PROVISIONED_BY, provisioner, path));
}

static void only_a_provisioned_volume_of_the_system_disk_moves(void **state)
{
    static const char *const staying[] = {"/mnt/disk/keelson-0123456789abcdef/pvc-1",
                                          "/old/volumes/pvc-2",
                                          "/old/volumes/pvc-1/",
                                          "/old/pvc-1",
                                          "pvc-1",
                                          ""};
    const struct str here = STR("/new/volumes");
    const char *former = "/old/volumes/pvc-1";
    (void)state;
    assert_string_equal(storage_volume_path(&arena, volume(STORAGE_LOCAL, former), here),
                        "/new/volumes/pvc-1");
    assert_string_equal(storage_volume_path(&arena, volume(STORAGE_LOCAL, former), STR("")),
                        former);
    assert_string_equal(storage_volume_path(&arena, volume("other", former), here), former);
    for (size_t i = 0; i < sizeof staying / sizeof staying[0]; i++)
        assert_string_equal(storage_volume_path(&arena, volume(STORAGE_LOCAL, staying[i]), here),
                            staying[i]);
}

static void a_deleted_volume_is_found_where_its_node_keeps_it(void **state)
{
    const struct json *node =
        parse("{\"metadata\":{\"annotations\":{\"" STORAGE_LOCAL_PATH "\":\"/new/volumes\","
              "\"" STORAGE_DELETED_VOLUMES "\":\"{\\\"/new/volumes/pvc-1\\\":{}}\"}}}");
    (void)state;
    assert_true(storage_node_keeps(&arena, node, volume(STORAGE_LOCAL, "/old/volumes/pvc-1")));
    assert_false(storage_node_keeps(&arena, node, volume("other", "/old/volumes/pvc-1")));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(only_a_provisioned_volume_of_the_system_disk_moves, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_deleted_volume_is_found_where_its_node_keeps_it, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
