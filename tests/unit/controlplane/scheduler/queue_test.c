/* The order of the scheduling queue among namespaces. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "controlplane/scheduler/queue.h"
#include "lib/base/str_buffer.h"

enum { BACKLOG = 1000 };

static void add(struct sched_queue *q, const char *namespace, int number, struct sched_class *class)
{
    char uid[32];
    STR_MUST_FORMAT(uid, sizeof uid, "%s%d", namespace, number);
    const struct object pod = {.namespace = namespace, .name = uid, .uid = uid};
    assert_non_null(sched_queue_add(q, &pod, class, NULL, false));
}

/* How many pods of another namespace's backlog go before one with that priority. */
static int pods_ahead(int priority)
{
    struct sched_class usual = {.refs = 1}, own = {.refs = 1, .priority = priority};
    struct sched_queue q;
    int count = 0;
    sched_queue_init(&q, NULL, NULL);
    for (int i = 0; i < BACKLOG; i++)
        add(&q, "a", i, &usual);
    add(&q, "b", 0, &own);
    for (const struct sched_item *it; (it = sched_queue_take(&q, 0))->class == &usual; count++)
        assert_int_equal(it->order, count);
    sched_queue_done(&q);
    return count;
}

static void namespaces_take_turns_within_a_priority(void **state)
{
    (void)state;
    assert_in_range(pods_ahead(0), 100, 101);
    assert_int_equal(pods_ahead(1), 0);
    assert_int_equal(pods_ahead(-1), BACKLOG);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(namespaces_take_turns_within_a_priority)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
