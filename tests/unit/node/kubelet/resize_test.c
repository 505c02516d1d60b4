/* In-place resizes that compete for room, and what containers inherit from pod-level resources. */
#include "resources_fixture.h"

#include "node/kubelet/qos.h"

#define SMALL    ",'resources':{'requests':{'cpu':'100m'}}"
#define LARGE    ",'resources':{'requests':{'cpu':'3'}}"
#define RESTARTS ",'resizePolicy':[{'resourceName':'memory','restartPolicy':'RestartContainer'}]"

static void an_inherited_limit_follows_the_resize_policy(void **state)
{
    (void)state;
    run("p",
        "'resources':{'limits':{'cpu':'200m','memory':'64Mi'}},"
        "'initContainers':[{'name':'side','image':'i','restartPolicy':'Always'" RESTARTS "}],",
        RESTARTS "},{'name':'own','image':'i','resources':{'limits':{'memory':'8Mi'}}" RESTARTS);
    assert_false(api_has_event(&w, "ResizeStarted", ""));
    change("p", "200m", "300m");
    assert_int_equal(rt_count(&w, "container_kill"), 0);
    assert_int_equal(rt_count(&w, quoted("update p {'cpu':{'shares':307,'quota':30000")), 1);
    change("p", "64Mi", "128Mi");
    world_run(&w, TICK_MS);
    assert_true(api_has_event(&w, "ResizeStarted", ""));
    configure("");
    world_run(&w, TICK_MS);
    assert_string_equal(STATUS("p", "initContainerStatuses.0.restartCount"), "1");
    assert_string_equal(STATUS("p", "containerStatuses.0.restartCount"), "1");
    assert_string_equal(STATUS("p", "containerStatuses.1.restartCount"), "0");
    assert_non_null(strstr(rt_container(&w, "p")->spec, "\"limit\":134217728"));
    assert_false(says("p", "PodResize"));
}

static void the_pods_memory_grows_before_its_containers(void **state)
{
    (void)state;
    run("p", "", ",'resources':{'limits':{'memory':'64Mi'}}");
    w.rt.update_error = "refused";
    change("p", "64Mi", "128Mi");
    assert_int_equal(rt_count(&w, "update uid-p "), 1);
    assert_int_equal(rt_count(&w, "update p "), 0);
    w.rt.update_error = NULL;
    world_run(&w, TICK_MS);
    assert_string_equal(STATUS("p", "containerStatuses.0.resources.limits.memory"), "128Mi");
}

static void deferred_resizes_go_by_priority_then_class_then_age(void **state)
{
    static const char *const order[] = {"holder", "important", "guaranteed", "old", "new"};
    (void)state;
    run("holder", "", LARGE);
    run("new", "", SMALL);
    run("old", "", SMALL);
    run("guaranteed", "", ",'resources':{'limits':{'cpu':'100m','memory':'8Mi'}}");
    run("important", "'priority':1,", SMALL);
    run("giant", "'priority':2,", SMALL);
    change("giant", "100m", "3950m");
    change("old", "100m", "2500m");
    world_run(&w, 1000);
    change("new", "100m", "2500m");
    change("guaranteed", "100m", "2500m");
    change("important", "100m", "2500m");
    assert_true(says("giant", "Deferred"));
    for (size_t gone = 0; gone < 4; gone++) {
        if (gone == 2)
            configure("");
        api_delete_pod(&w, order[gone], 0);
        world_run(&w, 2 * TICK_MS);
        for (size_t i = gone + 1; i < 5; i++)
            assert_int_equal(says(order[i], "Deferred"), i > gone + 1);
    }
}

static void every_pod_reports_its_admitted_requests(void **state)
{
    (void)state;
    run("holder", "", LARGE);
    run("p", "'priority':7,", SMALL "},{'name':'second','image':'i'" SMALL);
    assert_string_equal(STATUS("p", "allocatedResources.cpu"), "200m");
    api_replace(&w, &a, "pods", "default", "p", "\"priority\":7",
                quoted("'resources':{'requests':{'cpu':'2'}}"));
    configure("");
    world_run(&w, TICK_MS);
    assert_true(says("p", "Deferred"));
    assert_string_equal(STATUS("p", "allocatedResources.cpu"), "200m");
    api_delete_pod(&w, "holder", 0);
    world_run(&w, TICK_MS);
    assert_string_equal(STATUS("p", "allocatedResources.cpu"), "2");
}

static void a_container_reports_resources_once_it_exists(void **state)
{
    (void)state;
    run("p", "'initContainers':[{'name':'i','image':'i'}],", SMALL);
    world_run(&w, TICK_MS);
    assert_string_equal(STATUS("p", "containerStatuses.0.resources.requests.cpu"), "(absent)");
    run("holder", "", LARGE);
    change("p", "100m", "2500m");
    configure(""); /* a restart must not admit what was deferred */
    world_run(&w, TICK_MS);
    rt_exit(&w, "i", 0);
    world_run(&w, TICK_MS);
    assert_string_equal(STATUS("p", "containerStatuses.0.resources.requests.cpu"), "100m");
}

static void a_reboot_does_not_admit_a_deferred_resize(void **state)
{
    (void)state;
    run("holder", "", LARGE);
    run("p", "", SMALL);
    change("p", "100m", "2500m");
    struct fake_pod *p;
    struct fake_container *c;
    LIST_EACH (p, &w.rt.pods, link)
        p->stopped = true;
    LIST_EACH (c, &w.rt.containers, link)
        c->removed = true;
    world_restart_node(&w);
    world_run(&w, 2 * TICK_MS);
    assert_string_equal(STATUS("p", "containerStatuses.0.restartCount"), "1");
    assert_true(says("p", "Deferred"));
    assert_null(strstr(api_get(&w, "nodes", "", "n1"), "PodsDoNotFit"));
}

static void oom_scores_count_the_pods_request_and_protect_sidecars(void **state)
{
    struct json *spec;
    const char *text = quoted("{'resources':{'requests':{'memory':'700'}},"
                              "'initContainers':[{'restartPolicy':'Always'},{}],"
                              "'containers':[{'resources':{'requests':{'memory':'200'}}},"
                              "{'resources':{'requests':{'memory':'100'}}}]}");
    (void)state;
    assert_int_equal(json_parse(&a, str_of(text), NULL, &spec, NULL), 0);
    const struct json *sidecar = json_first(json_get(spec, "initContainers"));
    assert_int_equal(qos_oom_score_adj(spec, json_first(json_get(spec, "containers")), 1000), 700);
    assert_int_equal(qos_oom_score_adj(spec, sidecar, 1000), 800);
    assert_int_equal(qos_oom_score_adj(spec, sidecar->next, 1000), 900);
    json_remove(spec, "resources");
    assert_int_equal(qos_oom_score_adj(spec, sidecar, 1000), 900);
}

static void resources_are_allocated_before_they_are_applied(void **state)
{
    (void)state;
    run("p", "", SMALL);
    w.rt.update_error = "busy";
    change("p", "100m", "200m");
    assert_string_equal(STATUS("p", "containerStatuses.0.allocatedResources.cpu"), "200m");
    assert_string_equal(STATUS("p", "containerStatuses.0.resources.requests.cpu"), "100m");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(resources_are_allocated_before_they_are_applied),
        T(an_inherited_limit_follows_the_resize_policy),
        T(the_pods_memory_grows_before_its_containers),
        T(deferred_resizes_go_by_priority_then_class_then_age),
        T(every_pod_reports_its_admitted_requests),
        T(a_container_reports_resources_once_it_exists),
        T(a_reboot_does_not_admit_a_deferred_resize),
        T(oom_scores_count_the_pods_request_and_protect_sidecars),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
