/* Placement: what filters refuse and why, what scores prefer, what an assumed pod holds. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <cmocka.h>

#include "world.h"

static int setup(void **state)
{
    static struct world w;
    world_init(&w);
    world_node(&w, "{\"metadata\":{\"name\":\"small\",\"labels\":{\"disk\":\"ssd\",\"size\":\"2\"}},"
                   "\"status\":{\"allocatable\":{\"cpu\":\"1\",\"memory\":\"1Gi\",\"pods\":\"3\"}}}");
    world_node(&w, "{\"metadata\":{\"name\":\"big\",\"labels\":{\"disk\":\"hdd\",\"size\":\"8\"}},"
                   "\"status\":{\"allocatable\":{\"cpu\":\"4\",\"memory\":\"8Gi\",\"pods\":\"3\",\"example.com/gpu\":\"1\"}}}");
    *state = &w;
    return 0;
}

static int teardown(void **state)
{
    world_done(*state);
    return 0;
}

static const char *choose(struct world *w, const char *spec, char *why)
{
    static char inner[1 << 16];
    assert_true(str_copy(inner, sizeof inner, str_make(spec + 1, strlen(spec) - 2))); /* without braces */
    return world_choose(w, "", inner, why);
}

static void the_emptier_node_is_preferred(void **state)
{
    assert_string_equal(choose(*state, "{\"containers\":[{\"resources\":{\"requests\":{\"cpu\":\"500m\"}}}]}", NULL), "big");
}

static void what_does_not_fit_is_refused_with_the_reason(void **state)
{
    char why[SCHED_MESSAGE];
    assert_null(choose(*state, "{\"containers\":[{\"resources\":{\"requests\":{\"cpu\":\"5\"}}}]}", why));
    assert_string_equal(why, "0/2 nodes are available: 2 Insufficient cpu. "
                             "preemption: 0/2 nodes are available: 2 Preemption is not helpful for scheduling.");
    assert_null(choose(*state, "{\"nodeSelector\":{\"disk\":\"tape\"}}", why));
    assert_string_equal(why, "0/2 nodes are available: 2 node(s) didn't match Pod's node affinity/selector. "
                             "preemption: 0/2 nodes are available: 2 Preemption is not helpful for scheduling.");
    assert_string_equal(choose(*state, "{\"containers\":[{\"resources\":{\"requests\":{\"example.com/gpu\":\"1\"}}}]}", NULL), "big");
}

static void an_init_container_counts_by_its_peak(void **state)
{
    assert_string_equal(choose(*state, "{\"containers\":[{\"resources\":{\"requests\":{\"cpu\":\"100m\"}}}],"
                                       "\"initContainers\":[{\"resources\":{\"requests\":{\"cpu\":\"3\"}}}]}", NULL), "big");
    assert_null(choose(*state, "{\"containers\":[{\"resources\":{\"requests\":{\"cpu\":\"2\"}}}],"
                               "\"initContainers\":[{\"restartPolicy\":\"Always\",\"resources\":{\"requests\":{\"cpu\":\"3\"}}}]}", NULL));
}

static void resources_of_the_whole_pod_count_in_place_of_the_sum(void **state)
{
    char why[SCHED_MESSAGE];
    assert_null(choose(*state, "{\"resources\":{\"requests\":{\"cpu\":\"50\"}},\"containers\":[{}]}", why));
    assert_string_equal(why, "0/2 nodes are available: 2 Insufficient cpu. "
                             "preemption: 0/2 nodes are available: 2 Preemption is not helpful for scheduling.");
    assert_null(choose(*state, "{\"resources\":{\"limits\":{\"memory\":\"9Gi\"}},\"containers\":[{}]}", NULL));
    assert_non_null(choose(*state, "{\"resources\":{\"requests\":{\"example.com/gpu\":\"8\"}},\"containers\":[{}]}", NULL));
    assert_string_equal(choose(*state, "{\"resources\":{\"requests\":{\"cpu\":\"2\"}},\"containers\":["
                                       "{\"resources\":{\"requests\":{\"cpu\":\"1\"}}},{}]}", NULL), "big");
}

static void selectors_and_affinity_choose(void **state)
{
    assert_string_equal(choose(*state, "{\"nodeSelector\":{\"disk\":\"ssd\"}}", NULL), "small");
    assert_string_equal(choose(*state,
        "{\"affinity\":{\"nodeAffinity\":{\"requiredDuringSchedulingIgnoredDuringExecution\":{\"nodeSelectorTerms\":"
        "[{\"matchExpressions\":[{\"key\":\"size\",\"operator\":\"Lt\",\"values\":[\"5\"]}]}]}}}}", NULL), "small");
    assert_string_equal(choose(*state,
        "{\"affinity\":{\"nodeAffinity\":{\"preferredDuringSchedulingIgnoredDuringExecution\":[{\"weight\":100,\"preference\":"
        "{\"matchExpressions\":[{\"key\":\"disk\",\"operator\":\"In\",\"values\":[\"ssd\"]}]}}]}}}", NULL), "small");
}

static void taints_repel_unless_tolerated(void **state)
{
    char why[SCHED_MESSAGE];
    world_node(*state, "{\"metadata\":{\"name\":\"big\"},\"spec\":{\"taints\":[{\"key\":\"k\",\"value\":\"v\",\"effect\":\"NoSchedule\"}]},"
                                  "\"status\":{\"allocatable\":{\"cpu\":\"4\",\"memory\":\"8Gi\",\"pods\":\"3\"}}}");
    world_node(*state, "{\"metadata\":{\"name\":\"small\"},\"spec\":{\"unschedulable\":true},"
                                  "\"status\":{\"allocatable\":{\"cpu\":\"1\",\"memory\":\"1Gi\",\"pods\":\"3\"}}}");
    assert_null(choose(*state, "{}", why));
    assert_non_null(strstr(why, "1 node(s) had untolerated taint(s)"));
    assert_non_null(strstr(why, "1 node(s) were unschedulable"));
    assert_string_equal(choose(*state, "{\"tolerations\":[{\"key\":\"k\",\"operator\":\"Exists\"}]}", NULL), "big");
    assert_string_equal(choose(*state, "{\"tolerations\":[{\"key\":\"node.kubernetes.io/unschedulable\",\"operator\":\"Exists\"}]}", NULL), "small");
}

static void an_assumed_pod_holds_its_place_until_it_expires(void **state)
{
    struct world *w = *state;
    struct sched_class *big = sched_class_get(&w->state, world_json(w,
        "{\"spec\":{\"containers\":[{\"ports\":[{\"hostPort\":80}],\"resources\":{\"requests\":{\"cpu\":\"4\"}}}]}}"));
    const char *needs = "{\"containers\":[{\"resources\":{\"requests\":{\"cpu\":\"2\"}}}]}";
    assert_int_equal(sched_state_assume(&w->state, "a", "a", big, map_get(&w->state.nodes, STR("big")), 1000), 0);
    assert_null(choose(w, needs, NULL));
    world_tell(w, world_json(w, "{\"metadata\":{\"uid\":\"a\"},\"spec\":{}}"), false); /* an older state of it */
    assert_null(choose(w, needs, NULL));
    sched_state_expire(&w->state, 999);
    assert_null(choose(w, needs, NULL));
    sched_state_expire(&w->state, 1000);
    assert_string_equal(choose(w, needs, NULL), "big");
    sched_class_unref(&w->state, big);
}

static void a_pod_that_waits_for_a_plugin_does_not_expire(void **state)
{
    struct world *w = *state;
    struct sched_class *class = sched_class_get(&w->state, world_json(w, "{\"spec\":{}}"));
    assert_int_equal(sched_state_assume(&w->state, "a", "a", class, map_get(&w->state.nodes, STR("big")), 1000), 0);
    sched_state_set_preparing(&w->state, "a", true, 0);
    sched_state_expire(&w->state, 9 * SCHED_ASSUME_MS);
    sched_state_set_preparing(&w->state, "a", false, 9 * SCHED_ASSUME_MS);
    sched_state_expire(&w->state, 10 * SCHED_ASSUME_MS - 1);
    assert_int_equal(w->state.placed.count, 1);
    sched_state_expire(&w->state, 10 * SCHED_ASSUME_MS);
    assert_int_equal(w->state.placed.count, 0);
    sched_class_unref(&w->state, class);
}

static void a_pod_needs_a_node_with_its_features(void **state)
{
#define NODE(status) "{\"metadata\":{\"name\":\"n\"},\"status\":{\"allocatable\":{\"pods\":\"1\"}," status "}}"
#define KEELSON "\"nodeInfo\":{\"containerRuntimeVersion\":\"keelson://0.1.0\"}"
    const char *pod = "{\"initContainers\":[{\"restartPolicyRules\":[{\"action\":\"RestartAllContainers\"}]}]}";
    char why[SCHED_MESSAGE];
    world_node(*state, NODE(KEELSON));
    assert_string_equal(choose(*state, pod, NULL), "n");
    world_node(*state, NODE(KEELSON ",\"declaredFeatures\":[\"A\"]"));
    assert_null(choose(*state, pod, why));
    assert_non_null(strstr(why, "3 node(s) didn't match Pod's required features"));
    world_node(*state, NODE("\"declaredFeatures\":[\"A\",\"RestartAllContainersOnContainerExits\"]"));
    assert_string_equal(choose(*state, pod, NULL), "n");
}

static void a_host_port_is_taken_once(void **state)
{
    char why[SCHED_MESSAGE];
    const char *spec = "{\"nodeName\":\"%s\",\"containers\":[{\"ports\":[{\"hostPort\":80,\"protocol\":\"TCP\"}]}]}";
    const char *nodes[] = {"small", "big"};
    for (int i = 0; i < 2; i++) {
        char s[512], pod[1024];
        snprintf(s, sizeof s, spec, nodes[i]);
        snprintf(pod, sizeof pod, "{\"metadata\":{\"uid\":\"u%d\"},\"spec\":%s}", i, s);
        world_tell(*state, world_json(*state, "%s", pod), false);
    }
    assert_null(choose(*state, "{\"containers\":[{\"ports\":[{\"hostPort\":80}]}]}", why));
    assert_string_equal(why, "0/2 nodes are available: 2 node(s) didn't have free ports for the requested pod ports. "
                             "preemption: 0/2 nodes are available: 2 No preemption victims found for incoming pod.");
    assert_non_null(choose(*state, "{\"containers\":[{\"ports\":[{\"hostPort\":80,\"protocol\":\"UDP\"}]}]}", NULL));
}

static void pods_beyond_the_node_s_number_wait(void **state)
{
    char pod[256], why[SCHED_MESSAGE];
    for (int i = 0; i < 6; i++) {
        snprintf(pod, sizeof pod, "{\"metadata\":{\"uid\":\"u%d\"},\"spec\":{\"nodeName\":\"%s\"}}", i, i < 3 ? "small" : "big");
        world_tell(*state, world_json(*state, "%s", pod), false);
    }
    assert_null(choose(*state, "{}", why));
    assert_string_equal(why, "0/2 nodes are available: 2 Too many pods. "
                             "preemption: 0/2 nodes are available: 2 No preemption victims found for incoming pod.");
    world_tell(*state, world_json(*state, "{\"metadata\":{\"uid\":\"u0\"},\"spec\":{\"nodeName\":\"small\"},\"status\":{\"phase\":\"Succeeded\"}}"), false);
    assert_string_equal(choose(*state, "{}", NULL), "small");
}

#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
static void a_node_that_has_the_image_is_preferred(void **state)
{
    world_node(*state, "{\"metadata\":{\"name\":\"small\"},\"status\":{\"allocatable\":{\"cpu\":\"1\",\"memory\":\"1Gi\","
                       "\"pods\":\"3\"},\"images\":[{\"names\":[\"db:latest\"],\"sizeBytes\":1000000000}]}}");
    assert_string_equal(choose(*state, "{\"containers\":[{\"image\":\"db\"}]}", NULL), "small");
    assert_string_equal(choose(*state, "{\"containers\":[{\"image\":\"db:2\"}]}", NULL), "big");
    assert_string_equal(choose(*state, "{\"containers\":[{}],\"volumes\":[{\"image\":{\"reference\":\"db\"}}]}", NULL), "small");
    /* The image is a small share of all that the pod needs. */
#define FOUR "{\"image\":{\"reference\":\"x\"}},{\"image\":{\"reference\":\"x\"}},{\"image\":{\"reference\":\"x\"}},{\"image\":{\"reference\":\"x\"}}"
    assert_string_equal(choose(*state, "{\"containers\":[{\"image\":\"db\"}],\"volumes\":[" FOUR "," FOUR "," FOUR "," FOUR "]}", NULL), "big");
}

static void a_shape_says_how_full_nodes_should_be(void **state)
{
    struct world *w = *state;
    struct err err = {0};
    for (int best = 10; best <= 40; best += 30) { /* the pod fills a tenth of one node, and 40 % of the other */
        const struct json *config = world_json(
            w, "{\"pluginConfig\":[{\"name\":\"NodeResourcesFit\",\"args\":{\"scoringStrategy\":{\"type\":\"RequestedToCapacityRatio\","
               "\"resources\":[{\"name\":\"cpu\"}],\"requestedToCapacityRatio\":{\"shape\":[{\"utilization\":0,\"score\":0},"
               "{\"utilization\":%d,\"score\":10},{\"utilization\":50,\"score\":0}]}}}}]}", best);
        sched_profile_done(&w->profile);
        assert_int_equal(sched_profile_init(&w->profile, config, &w->host, &err), 0);
        assert_string_equal(choose(w, "{\"containers\":[{\"resources\":{\"requests\":{\"cpu\":\"400m\"}}}]}", NULL),
                            best == 10 ? "big" : "small");
    }
}

static void affinity_follows_the_labels_of_namespaces(void **state)
{
    static const char near[] = "{\"affinity\":{\"podAffinity\":{\"requiredDuringSchedulingIgnoredDuringExecution\":[{\"topologyKey\":"
                               "\"disk\",\"labelSelector\":{},\"namespaceSelector\":{\"matchLabels\":{\"team\":\"a\"}}}]}}}";
    struct world *w = *state;
    struct sched_class *waiting = sched_class_get(&w->state, world_json(w, "{\"spec\":%s}", near));
    world_pod(w, "friend", "small", "\"namespace\":\"other\"", "");
    assert_null(choose(w, near, NULL));
    world_namespace(w, "other", "{\"team\":\"a\"}");
    assert_string_equal(choose(w, near, NULL), "small");
    world_namespace(w, "other", "{\"team\":\"b\"}");
    assert_null(choose(w, near, NULL));
    sched_class_unref(&w->state, waiting);
}

/* "PREFIX0":"AMOUNT",... with names of about 300 bytes that differ only at their end. */
static const char *many_resources(struct world *w, int count, int amount)
{
    const char *list = "";
    for (int i = count; i-- > 0;)
        list = arena_printf(&w->arena, "%s%s\"%0240d.example/%050d\":\"%d\"", list, list[0] ? "," : "", 0, i, amount);
    return list;
}

static const char *asks(struct world *w, const char *requests)
{
    return arena_printf(&w->arena, "\"containers\":[{\"resources\":{\"requests\":{%s}}}]", requests);
}

static void every_extended_resource_counts(void **state)
{
    struct world *w = *state;
    char why[SCHED_MESSAGE];
    const char *last = arena_printf(&w->arena, "\"%0240d.example/%050d\":\"1\"", 0, 39);
    world_pod(w, "early", "rich", "", asks(w, last)); /* before its node is known */
    world_node(w, "{\"metadata\":{\"name\":\"rich\"},\"status\":{\"allocatable\":{\"pods\":\"9\",%s}}}",
               many_resources(w, 40, 1));
    assert_string_equal(world_choose(w, "", asks(w, many_resources(w, 39, 1)), NULL), "rich");
    assert_null(world_choose(w, "", asks(w, last), why));
    assert_non_null(strstr(why, "0039."));
    world_pod_gone(w, "early");
    assert_string_equal(world_choose(w, "", asks(w, many_resources(w, 40, 1)), NULL), "rich");
    assert_null(world_choose(w, "", asks(w, many_resources(w, 41, 1)), NULL));
}

static void reasons_beyond_the_table_are_counted_together(void **state)
{
    struct world *w = *state;
    char why[SCHED_MESSAGE];
    const char *list = "\"cpu\":\"1m\"";
    for (int i = 0; i < 40; i++)
        list = arena_printf(&w->arena, "%s,\"a/%d\":\"1\"", list, i);
    assert_null(world_choose(w, "", asks(w, list), why));
    assert_non_null(strstr(why, "2 Insufficient a/0, "));
    assert_non_null(strstr(why, "2 node(s) had other reasons"));
}

/* A pod on "big", whose container or sidecar wants one amount of CPU and has another. */
static void resized(struct world *w, bool sidecar, int wants, int has, const char *conditions)
{
    static int generation;
    world_tell(w, world_json(w, "{\"metadata\":{\"uid\":\"r\",\"generation\":%d},\"spec\":{\"nodeName\":\"big\",\"%s\":[{"
        "\"name\":\"c\",\"restartPolicy\":\"Always\",\"resources\":{\"requests\":{\"cpu\":\"%d\"}}}]},\"status\":{"
        "\"conditions\":[%s],\"%s\":[{\"name\":\"c\",\"resources\":{\"requests\":{\"cpu\":\"%d\"}}}]}}",
        wants == has ? generation : ++generation, sidecar ? "initContainers" : "containers", wants, conditions,
        sidecar ? "initContainerStatuses" : "containerStatuses", has), false);
}

static void a_pod_holds_the_larger_size_while_it_is_resized(void **state)
{
    struct world *w = *state;
    const char *two = asks(w, "\"cpu\":\"2\"");
    for (int sidecar = 0; sidecar < 2; sidecar++) {
        resized(w, sidecar, 1, 3, "");
        assert_null(world_choose(w, "", two, NULL));
        resized(w, sidecar, 1, 1, ""); /* only the status changes */
        assert_non_null(world_choose(w, "", two, NULL));
        resized(w, sidecar, 3, 1, "{\"type\":\"PodResizePending\",\"reason\":\"Deferred\"}");
        assert_null(world_choose(w, "", two, NULL));
        resized(w, sidecar, 9, 1, "{\"type\":\"PodResizePending\",\"reason\":\"Infeasible\"}");
        assert_non_null(world_choose(w, "", two, NULL));
    }
#define CPUS(a, b) "[{\"name\":\"a\",\"resources\":{\"requests\":{\"cpu\":\"" a "\"}}}," \
                    "{\"name\":\"b\",\"resources\":{\"requests\":{\"cpu\":\"" b "\"}}}]"
    /* What moves between containers counts once. */
    world_tell(w, world_json(w, "{\"metadata\":{\"uid\":\"r\"},\"spec\":{\"nodeName\":\"big\",\"containers\":%s},"
        "\"status\":{\"containerStatuses\":%s}}", CPUS("1900m", "100m"), CPUS("100m", "1900m")), false);
    assert_non_null(world_choose(w, "", two, NULL));
    assert_null(world_choose(w, "", asks(w, "\"cpu\":\"2001m\""), NULL));
}

static void every_port_of_containers_and_sidecars_is_held(void **state)
{
    struct world *w = *state;
    const char *ports = "{\"hostPort\":1}";
    for (int i = 2; i <= 300; i++)
        ports = arena_printf(&w->arena, "%s,{\"hostPort\":%d}", ports, i);
    world_pod(w, "a", "big", "", arena_printf(&w->arena, "\"containers\":[{\"ports\":[%s]}],\"initContainers\":["
        "{\"ports\":[{\"hostPort\":400}]},{\"restartPolicy\":\"Always\",\"ports\":[{\"hostPort\":500}]}]", ports));
    for (int port = 300; port <= 500; port += 100) {
        const char *spec = arena_printf(&w->arena, "\"nodeSelector\":{\"disk\":\"hdd\"},\"initContainers\":[{"
                                        "\"restartPolicy\":\"Always\",\"ports\":[{\"hostPort\":%d}]}]", port);
        assert_int_equal(world_choose(w, "", spec, NULL) != NULL, port == 400);
    }
}

static void an_empty_selector_spreads_nothing(void **state)
{
    struct world *w = *state;
    world_pod(w, "a", "big", "", "");
    world_pod(w, "b", "big", "", "");
    assert_string_equal(choose(w, "{\"containers\":[{\"resources\":{\"requests\":{\"cpu\":\"2\"}}}],"
        "\"topologySpreadConstraints\":[{\"maxSkew\":1,\"topologyKey\":\"disk\","
        "\"whenUnsatisfiable\":\"DoNotSchedule\",\"labelSelector\":{}}]}", NULL), "big");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(affinity_follows_the_labels_of_namespaces),
        T(a_shape_says_how_full_nodes_should_be),
        T(a_node_that_has_the_image_is_preferred),
        T(the_emptier_node_is_preferred),
        T(what_does_not_fit_is_refused_with_the_reason),
        T(an_init_container_counts_by_its_peak),
        T(resources_of_the_whole_pod_count_in_place_of_the_sum),
        T(selectors_and_affinity_choose),
        T(taints_repel_unless_tolerated),
        T(an_assumed_pod_holds_its_place_until_it_expires),
        T(a_pod_that_waits_for_a_plugin_does_not_expire),
        T(a_pod_needs_a_node_with_its_features),
        T(a_host_port_is_taken_once),
        T(every_extended_resource_counts),
        T(reasons_beyond_the_table_are_counted_together),
        T(a_pod_holds_the_larger_size_while_it_is_resized),
        T(every_port_of_containers_and_sidecars_is_held),
        T(an_empty_selector_spreads_nothing),
        T(pods_beyond_the_node_s_number_wait),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
