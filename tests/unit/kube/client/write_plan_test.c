/* Collecting the writes of a reconcile. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "kube/client/plan_int.h"
#include "lib/base/limits.h"
#include "lib/base/mem.h"

static void no_memory_for_a_path_fails_the_plan(void **state)
{
    struct arena a;
    struct plan p;
    (void)state;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    plan_init(&p, &a, 0);
    mem_fail_nth(1);
    plan_update(&p, client_path(&a, NULL, "v1", NULL, "nodes", "node1", NULL), NULL, NULL);
    assert_true(p.failed);
    assert_null(p.first);
    arena_done(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(no_memory_for_a_path_fails_the_plan)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
