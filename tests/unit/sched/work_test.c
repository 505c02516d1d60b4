/* The work for one change does not grow with the cluster. Calls are counted by a plugin; what is to
 * be left alone is poisoned, so that the sanitizer ends the test when it is read. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "../client/script.h"
#include "sched/queue.h"
#include "world.h"

/* The sanitizer's own; not every compiler brings their header. */
void poison(const void *at, size_t size) __asm__("__asan_poison_memory_region");
void unpoison(const void *at, size_t size) __asm__("__asan_unpoison_memory_region");

enum { WINDOW = 100 }; /* the fewest nodes that a pod chooses among */

#define LABELS     "\"labels\":{\"app\":\"a\"}"
#define OVER_ZONES "\"labelSelector\":{\"matchLabels\":{\"app\":\"a\"}},\"topologyKey\":\"zone\""
#define SPREAD(skew)                                                    \
    "\"topologySpreadConstraints\":[{" OVER_ZONES ",\"maxSkew\":" #skew \
    ",\"whenUnsatisfiable\":\"DoNotSchedule\"}]"
#define NEAR                                                                              \
    "\"affinity\":{\"podAffinity\":{\"requiredDuringSchedulingIgnoredDuringExecution\":[" \
    "{" OVER_ZONES "}]}}"

static enum sched_verdict count_filter(struct sched_part *p, const struct sched_node *node)
{
    (void)node;
    ++*(unsigned *)p->self;
    return SCHED_YES;
}

static bool count_hint(void *self, const struct sched_class *waiting, const struct sched_event *e)
{
    (void)waiting, (void)e;
    ++*(unsigned *)self;
    return false;
}

static const struct sched_plugin counter = {
    .name = "Counter", .changes = SCHED_POD_PLACED, .filter = count_filter, .helps = count_hint};

static void counted_world(struct world *w, unsigned *calls)
{
    world_init(w);
    w->profile.percent = 1;
    w->profile.at[w->profile.count].plugin = &counter;
    w->profile.at[w->profile.count++].self = calls;
}

static void node(struct world *w, unsigned number, unsigned zone)
{
    world_node(w,
               "{\"metadata\":{\"name\":\"n%u\",\"labels\":{\"zone\":\"z%u\"}},\"status\":{"
               "\"allocatable\":{\"pods\":\"9\"}}}",
               number, zone);
}

static void one_more_pod_looks_at_a_window_of_nodes(void **state)
{
    (void)state;
    for (unsigned nodes = 300; nodes <= 3000; nodes *= 10) {
        struct world w;
        unsigned calls = 0;
        char name[16];
        counted_world(&w, &calls);
        for (unsigned i = 0; i < nodes; i++) {
            snprintf(name, sizeof name, "n%u", i);
            node(&w, i, i % 3);
            world_pod(&w, name, name, LABELS, SPREAD(5) "," NEAR);
        }
        assert_non_null(world_choose(&w, LABELS, SPREAD(5) "," NEAR, NULL));
        for (unsigned i = 2 * WINDOW; i < nodes; i++)
            poison(w.state.known[i], sizeof(struct sched_node));
        calls = 0;
        world_pod(&w, "one more", "n0", LABELS, SPREAD(5) "," NEAR);
        world_pod_gone(&w, "n1");
        node(&w, 2, 2);
        assert_non_null(world_choose(&w, LABELS, SPREAD(5) "," NEAR, NULL));
        assert_int_equal(calls, WINDOW);
        node(&w, nodes, 0);
        for (unsigned i = 0; i < nodes; i++)
            unpoison(w.state.known[i], sizeof(struct sched_node));
        world_done(&w);
    }
}

static void kept_counts_follow_pods_and_nodes(void **state)
{
    struct world w;
    (void)state;
    world_init(&w);
    for (unsigned i = 0; i < 3; i++)
        node(&w, i, i == 2);
    world_pod(&w, "a", "n1", LABELS, SPREAD(1));
    assert_string_equal(world_choose(&w, LABELS, SPREAD(1), NULL), "n2");
    node(&w, 1, 1);
    assert_string_equal(world_choose(&w, LABELS, SPREAD(1), NULL), "n0");
    world_pod(&w, "b", "n0", LABELS, SPREAD(1));
    world_pod(&w, "b", "n0", LABELS ",\"deletionTimestamp\":\"2020-01-01T00:00:00Z\"", SPREAD(1));
    assert_string_equal(world_choose(&w, LABELS, SPREAD(1), NULL), "n0");
    world_done(&w);
}

static void an_event_asks_once_for_each_class_that_waits(void **state)
{
    enum { PODS = 1000, CLASSES = 2 };
    struct world w;
    struct script s = {0};
    struct sched_queue q;
    unsigned calls = 0;
    char name[16];
    (void)state;
    script_init(&s);
    counted_world(&w, &calls);
    sched_queue_init(&q, s.client.loop, &w.state);
    for (unsigned i = 0; i < PODS; i++) {
        struct object pod = {.namespace = "default", .name = name, .uid = name};
        struct sched_class *class =
            sched_class_get(&w.state, world_json(&w, "{\"spec\":{\"priority\":%u}}", i % CLASSES));
        snprintf(name, sizeof name, "p%u", i);
        sched_queue_refused(&q, sched_queue_add(&q, &pod, class, &w.profile, false),
                            sched_profile_bit(&w.profile, &counter));
        sched_class_unref(&w.state, class);
    }
    sched_queue_event(&q, &(struct sched_event){.change = SCHED_POD_PLACED});
    assert_int_equal(calls, CLASSES);
    assert_int_equal(q.backoff.count, 0);
    sched_queue_retry(&q, &counter);
    assert_int_equal(q.backoff.count, PODS);
    sched_queue_done(&q);
    world_done(&w);
    script_done(&s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_more_pod_looks_at_a_window_of_nodes),
        cmocka_unit_test(kept_counts_follow_pods_and_nodes),
        cmocka_unit_test(an_event_asks_once_for_each_class_that_waits),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
