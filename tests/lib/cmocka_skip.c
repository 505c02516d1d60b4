/* For unit tests that are linked like the shipped binary: leaves out the cases that SKIP names,
 * each between spaces. cmocka's own filter takes only one pattern. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>
#include <string.h>

typedef int run_group(const char *name, const struct CMUnitTest *tests, size_t count,
                      CMFixtureFunction setup, CMFixtureFunction teardown);
run_group run_all __asm__("__real__cmocka_run_group_tests");
run_group run_unskipped __asm__("__wrap__cmocka_run_group_tests");

static void skipped(void **state)
{
    (void)state;
    skip();
}

static int is_named(const char *list, const char *name)
{
    for (const char *at = list; at && (at = strstr(at, name)); at++)
        if (at > list && at[-1] == ' ' && at[strlen(name)] == ' ')
            return 1;
    return 0;
}

int run_unskipped(const char *name, const struct CMUnitTest *tests, size_t count,
                  CMFixtureFunction setup, CMFixtureFunction teardown)
{
    struct CMUnitTest *copy = calloc(count, sizeof *copy);
    if (!copy)
        return 1;
    for (size_t i = 0; i < count; i++) {
        copy[i] = tests[i];
        if (tests[i].name && is_named(getenv("SKIP"), tests[i].name))
            copy[i] = (struct CMUnitTest){.name = tests[i].name, .test_func = skipped};
    }
    const int failures = run_all(name, copy, count, setup, teardown);
    free(copy);
    return failures;
}
