/* rules_cover against the authorizer's decision for each request, on random roles. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "controlplane/api/auth/rules.h"

enum { ROUNDS = 1500, HELD = 60 };

static unsigned draw(unsigned below)
{
    static uint64_t state;
    state = state * 6364136223846793005U + 1;
    return (unsigned)(state >> 33) % below;
}

static struct strs random_list(struct arena *a, size_t count, unsigned values, bool resources)
{
    struct strs s = {arena_alloc(a, (count + 1) * sizeof *s.at), count};
    for (size_t i = 0; i < count; i++)
        s.at[i] =
            str_of(arena_printf(a, "%s%s", draw(100) ? arena_printf(a, "%u", draw(values)) : "*",
                                resources && draw(2) ? "/log" : ""));
    return s;
}

/* The more values a list draws from, the more selective it is. */
static struct rule random_rule(struct arena *a, const unsigned values[4], bool held)
{
    struct strs lists[4];
    for (int i = 0; i < 4; i++)
        lists[i] = random_list(a, held && !draw(20) ? 40 : draw(2) + (i < 3 || draw(20)), values[i],
                               i == 2);
    return (struct rule){lists[0], lists[1], lists[2], lists[3], {0}};
}

static size_t count_denied(struct arena *a, const struct rules *held, const struct rule *w)
{
    const size_t names = w->names.count ? w->names.count : 1;
    size_t denied = 0;
    for (size_t i = 0; i < w->verbs.count * w->groups.count * w->resources.count * names; i++) {
        const size_t g = i / w->verbs.count, r = g / w->groups.count, n = r / w->resources.count;
        const char *resource = w->resources.at[r % w->resources.count].p;
        const struct auth_ask ask = {.is_resource = true,
                                     .verb = w->verbs.at[i % w->verbs.count].p,
                                     .group = w->groups.at[g % w->groups.count].p,
                                     .resource = arena_strndup(a, resource, strcspn(resource, "/")),
                                     .subresource = strchr(resource, '/') ? "log" : "",
                                     .name = w->names.count ? w->names.at[n].p : ""};
        size_t k = 0;
        while (k < held->count && !rule_allows(&held->at[k], &ask))
            k++;
        denied += k == held->count;
    }
    return denied;
}

static void exactly_the_denied_requests_are_missing(void **state)
{
    int covered = 0;
    (void)state;
    for (int round = 0; round < ROUNDS; round++) {
        struct arena a CLEANUP_ARENA = {.cap_bytes = 1 << 22};
        unsigned values[] = {1, 1, 1, 1};
        values[draw(4)] = 100;
        values[draw(4)] += 1;
        struct rule at[HELD], wanted = random_rule(&a, values, false);
        struct rules held = {at, HELD}, missing = {0};
        for (int i = 0; i < HELD; i++)
            at[i] = random_rule(&a, values, true);
        const int rc = rules_cover(&a, &held, &(struct rules){&wanted, 1}, &missing);
        assert_int_equal(missing.count, count_denied(&a, &held, &wanted));
        assert_int_equal(rc, missing.count == 0);
        covered += rc;
    }
    assert_in_range(covered, ROUNDS / 10, ROUNDS * 9 / 10);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(exactly_the_denied_requests_are_missing)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
