/* Pods share the resolved ports of their Service. */
#include "tests/lib/tree.h"

#include "controlplane/controllers/services/port_sets.h"

#define PORT(name, number) "{\"name\":\"" name "\",\"containerPort\":" #number "}"
#define POD(ports)         parse("{\"spec\":{\"containers\":[{\"ports\":[" ports "]}]}}")

static void pods_that_resolve_the_targets_alike_share_one_set(void **state)
{
    const struct json *service = parse(
        "{\"spec\":{\"ports\":[{\"targetPort\":\"a\"},{\"targetPort\":\"b\"},{\"port\":80}]}}");
    struct port_sets all = {0};
    (void)state;
    struct port_set *first =
        port_set_get(&all, &arena, service, POD(PORT("a", 1) "," PORT("b", 2)));
    assert_int_equal(first->count, 3);
    const struct json *alike =
        POD(PORT("b", 2) "," PORT("other", 3) "," PORT("a", 1) "," PORT("a", 4));
    assert_ptr_equal(port_set_get(&all, &arena, service, alike), first);
    struct port_set *second = port_set_get(&all, &arena, service, POD(PORT("a", 5)));
    assert_int_equal(second->count, 2);
    assert_non_null(strstr(second->text, "\"port\":5,"));
    port_set_unref(second);
    port_set_unref(first);
    assert_int_equal(all.by_key.count, 1);
    port_sets_done(&all);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(pods_that_resolve_the_targets_alike_share_one_set, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
