/* The baseline of the node n, and the verdict on its workloads. Each test runs with spec.trial, and
 * with a worker of release 0.4.0, which needs annotations. */
#include "objects_fixture.h"

#include "controlplane/controllers/objects/graph.h"
#include "controlplane/controllers/trial/trial.h"
#include "lib/base/version.h"

#define MACHINES "/apis/machine.keelson.dev/v1alpha1/nodemachines"
#define MEMBERS  "/apis/machine.keelson.dev/v1alpha1/members"
#define NODES    "/api/v1/nodes"
#define PODS     "/api/v1/pods"
#define APPS     "/apis/apps/v1/"
#define THINGS   "/apis/example.com/v1/things"

#define OWNER(group, kind, name)                                                       \
    ",'ownerReferences':[{'apiVersion':'" group "/v1','kind':'" kind "','name':'" name \
    "','uid':'" name "','controller':true}]"
#define OF_WEB         OWNER("apps", "ReplicaSet", "web-1")
#define OF_DB          OWNER("apps", "StatefulSet", "db")
#define OF_THING       OWNER("example.com", "Thing", "pg")
#define EXEMPT         ",'annotations':{'machine.keelson.dev/trial-exempt':'true'}"
#define MIRROR(id)     ",'uid':'" id "','annotations':{'kubernetes.io/config.mirror':'" id "'}"
#define DRAIN_START    "2023-11-14T22:13:20Z"
#define HERE           "'nodeName':'n'"
#define READY          "'conditions':[{'type':'Ready','status':'True'}]"
#define RUN(id)        READY ",'containerStatuses':[{'containerID':'" id "'}]"
#define FAILED(reason) "'phase':'Failed','reason':'" reason "'"

static struct unit_fixture f;
static struct graph_listener listener;
static struct ctl_unit *recorder;
static struct cache *nodes, *machines;
static struct arena arena;
static struct json *machine;
static bool old_form;

static void merge(struct json *target, const struct json *patch);

static int record(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    const struct trial_change change = {cache_get(nodes, "", key), cache_get(machines, "", key),
                                        "release", "u", DRAIN_START};
    struct json *patch = json_new(a, JSON_OBJECT);
    (void)ctx;
    (void)err;
    assert_true(trial_add_baseline(&f.ctl, p, &change, patch));
    merge(machine, patch);
    return 0;
}

static void ignore(void *ctx, struct graph_resource *r, struct object *old, struct object *new)
{
    (void)ctx;
    (void)r;
    (void)old;
    (void)new;
}

static int start(struct ctl *ctl)
{
    static const char *const whole[] = {PODS, APPS "replicasets", APPS "statefulsets",
                                        APPS "daemonsets", MEMBERS};
    struct cache *cache;
    assert_int_equal(ctl_unit_new(ctl, sizeof *recorder, "recorder", record, &recorder), 0);
    for (size_t i = 0; i < sizeof whole / sizeof whole[0]; i++)
        assert_int_equal(ctl_unit_cache(recorder, whole[i], &cache), 0);
    assert_int_equal(ctl_unit_cache(recorder, NODES, &nodes), 0);
    assert_int_equal(ctl_unit_cache(recorder, MACHINES, &machines), 0);
    listener = (struct graph_listener){.changed = ignore};
    assert_int_equal(graph_open(ctl, &listener), 0);
    return trial_start(ctl);
}

static void send_machine(void)
{
    CLEANUP_FREE char *text = ctl_text(machine);
    objects_send(&f, MACHINES, "MODIFIED", "%s", text);
}

/* RFC 7386 */
static void merge(struct json *target, const struct json *patch)
{
    for (const struct json *m = json_first(patch); m; m = m->next)
        if (json_absent(m))
            json_remove_key(target, m->key);
        else if (json_is(m, JSON_OBJECT))
            merge(json_object_at(&arena, target, m->key.p), m);
        else
            json_set_key(&arena, target, m->key, json_clone(&arena, m));
}

/* Each form has only what it needs. */
static void report(const char *phase, const char *reason, const char *message)
{
    struct json *status = json_path(machine, "status.release");
    json_set_cstr(&arena, status, "phase", phase);
    json_set_cstr(&arena, status, old_form ? "message" : "reason", old_form ? message : reason);
    send_machine();
}

static void node(const char *meta, const char *spec)
{
    objects_change(&f, NODES, "MODIFIED", "{'kind':'Node','metadata':{'name':'n'%s},'spec':{%s}}",
                   meta, spec);
}

static void pod(const char *name, const char *meta, const char *spec, const char *status)
{
    objects_send(&f, PODS, "MODIFIED",
                 "{'metadata':{'namespace':'d','name':'%s'%s},'spec':{%s},'status':{%s}}", name,
                 meta, spec, status);
}

static void owner(const char *path, const char *name, const char *meta, int ready, int desired)
{
    objects_send(&f, path, "MODIFIED",
                 "{'metadata':{'namespace':'d','name':'%s'%s},'spec':{'replicas':%d},'status':{"
                 "'readyReplicas':%d,'numberReady':%d,'desiredNumberScheduled':%d}}",
                 name, meta, desired, ready, ready, desired);
}

static void remove_object(const char *path, const char *name)
{
    objects_send(&f, path, "DELETED", "{'metadata':{'namespace':'d','name':'%s'}}", name);
}

static const struct json *stored_trial(void)
{
    assert_null(old_form ? json_path(machine, "spec.trial")
                         : json_first(json_path(machine, "metadata.annotations")));
    return trial_of(&arena, machine);
}

/* Returns the number of its workloads. */
static size_t take_baseline(void)
{
    objects_wait(&f, 0);
    controller_enqueue(recorder->controller, "n");
    objects_wait(&f, 1);
    return json_count(json_get(stored_trial(), "workloads"));
}

static void begin_trial(size_t workloads)
{
    assert_int_equal(take_baseline(), workloads);
    report("Trial", "AwaitingVerdict", "waiting for workloads");
}

static void apply_patch(struct script_call *c)
{
    merge(machine, ctl_tree(&arena, c->body));
    send_machine();
    script_answer(c, 200, "{}");
}

static const char *verdict_after(int seconds)
{
    for (int i = 0; i < 4 * seconds; i++) {
        unit_pass(&f, 250);
        struct script_call *c = unit_write(&f, "PATCH", MACHINES "/n");
        if (c)
            apply_patch(c);
    }
    const struct json *verdict = json_get(stored_trial(), "verdict");
    if (!verdict)
        return "none";
    assert_int_equal(json_path_bool(verdict, "passed", false),
                     !json_path_str(verdict, "message").n);
    return json_path_cstr(verdict, "message");
}

static void set_version(const char *version)
{
    json_set_path(&arena, machine, "status.version", json_new_cstr(&arena, version));
}

static int setup(void **state)
{
    (void)state;
    arena_init(&arena, 1 << 24);
    machine = ctl_tree(&arena, "{\"metadata\":{\"name\":\"n\"}}");
    json_set_path(&arena, machine, "spec.release.request", json_new_cstr(&arena, "u"));
    json_set_path(&arena, machine, "spec.release.version", json_new_cstr(&arena, "0.5.1"));
    json_set_path(&arena, machine, "status.release.request", json_new_cstr(&arena, "u"));
    set_version(old_form ? "0.4.0" : "0.5.0");
    objects_begin(&f, start);
    report("Staged", "", "");
    node("", "");
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    graph_close(&listener);
    unit_close(&f);
    arena_done(&arena);
    return mem_live_count() == 0 ? 0 : -1;
}

static void add_web(void)
{
    owner(APPS "deployments", "web", "", 1, 1);
    owner(APPS "replicasets", "web-1", OWNER("apps", "Deployment", "web"), 1, 1);
    pod("web-1-a", OF_WEB, HERE, RUN("1"));
}

static void a_crash_loop_never_passes(void **state)
{
    (void)state;
    add_web();
    begin_trial(1);
    assert_string_equal(verdict_after(4), "Deployment d/web has not stayed ready for 5 s");
    pod("web-1-a", OF_WEB, HERE, RUN("2"));
    assert_string_equal(verdict_after(15), "Deployment d/web has not stayed ready for 20 s");
    pod("web-1-a", OF_WEB, HERE, RUN("3"));
    assert_string_equal(verdict_after(15), "Deployment d/web has not stayed ready for 20 s");
    assert_string_equal(verdict_after(7), "");
    assert_in_range(json_path_i64(stored_trial(), "verdict.sequence", 0), 7, 12);
    report("Trial", "Other", "the node has MemoryPressure");
    assert_string_equal(verdict_after(1), "none");
    assert_non_null(stored_trial());
    report("RolledBack", "", "");
    verdict_after(1);
    assert_non_null(stored_trial()); /* for the Upgrade controller, which moves pods back */
    report("Confirmed", "", "");
    verdict_after(1);
    assert_null(stored_trial());
}

static void probes_get_the_time_to_fail(void **state)
{
    (void)state;
    pod("p", "", HERE ",'containers':[{'readinessProbe':{'periodSeconds':4}}]", READY);
    begin_trial(1);
    assert_string_equal(verdict_after(12), "Pod d/p has not stayed ready for 13 s");
    assert_string_equal(verdict_after(3), "");
}

static void edited_exempt_and_deleted_workloads_block_nothing(void **state)
{
    static const char *const changes[] = {",'generation':2", ",'uid':'new'", EXEMPT,
                                          OBJECTS_DELETED};
    (void)state;
    add_web();
    begin_trial(1);
    pod("web-1-a", OF_WEB, HERE, "");
    for (size_t i = 0; i < sizeof changes / sizeof changes[0]; i++) {
        owner(APPS "deployments", "web", changes[i], 0, 1);
        assert_string_equal(verdict_after(1), "");
        owner(APPS "deployments", "web", "", 0, 1);
        assert_string_equal(verdict_after(1),
                            "Deployment d/web is not ready: its pod web-1-a is not Ready");
    }
    remove_object(APPS "deployments", "web");
    assert_string_equal(verdict_after(1), "");
}

static void a_replacement_elsewhere_counts_but_an_outdated_status_does_not(void **state)
{
    (void)state;
    add_web();
    begin_trial(1);
    pod("web-1-a", OF_WEB, HERE, FAILED("Terminated"));
    assert_string_equal(verdict_after(5), "Deployment d/web is not ready: it has 0 of 1 pods");
    assert_false(json_path_bool(stored_trial(), "verdict.elsewhere", false));
    assert_null(strstr(trial_remedy(TRIAL_REASON_WORKLOAD_NOT_READY), "rollback"));
    owner(APPS "replicasets", "web-1", OWNER("apps", "Deployment", "web"), 0, 1);
    pod("web-1-b", OF_WEB, "'nodeName':'other'", "");
    assert_non_null(strstr(verdict_after(1), "its pod web-1-b on the node other is not Ready"));
    assert_true(json_path_bool(stored_trial(), "verdict.elsewhere", false));
    assert_non_null(strstr(trial_remedy(TRIAL_REASON_WORKLOAD_NOT_READY_ELSEWHERE),
                           "keelson upgrade rollback"));
    owner(APPS "replicasets", "web-1", OWNER("apps", "Deployment", "web"), 1, 1);
    pod("web-1-b", OF_WEB, "'nodeName':'other'", READY);
    assert_string_equal(verdict_after(4), "");
}

static void a_pod_with_a_local_volume_must_return_unless_the_owner_keeps_it_off(void **state)
{
    (void)state;
    owner(APPS "statefulsets", "db", "", 1, 1);
    pod("db-0", OF_DB, HERE, READY);
    begin_trial(1);
    owner(APPS "statefulsets", "db", "", 0, 1);
    pod("db-0", OF_DB, "", "");
    node(",'annotations':{'machine.keelson.dev/cordoned-by-upgrade':'it'}", "'unschedulable':true");
    assert_string_equal(verdict_after(4), "the node is still cordoned");
    node("", "'taints':[{'key':'node.kubernetes.io/unschedulable','effect':'NoSchedule'}]");
    assert_string_equal(verdict_after(4), "StatefulSet d/db is not ready: it has 0 of 1 pods");
    node("", "'unschedulable':true");
    assert_string_equal(verdict_after(4), "");
    node("", "'taints':[{'key':'retired','effect':'NoSchedule'}]");
    assert_string_equal(verdict_after(1), "");
    pod("db-0", OF_DB, HERE, "");
    assert_string_equal(verdict_after(1),
                        "StatefulSet d/db is not ready: its pod db-0 is not Ready");
}

static void a_taint_excuses_neither_a_pod_that_tolerates_it_nor_an_eviction(void **state)
{
    (void)state;
    node("", "'taints':[{'key':'dedicated','effect':'NoSchedule'}]");
    owner(APPS "statefulsets", "db", "", 1, 1);
    pod("db-0", OF_DB, HERE, READY);
    pod("p", "", HERE, READY);
    begin_trial(2);
    owner(APPS "statefulsets", "db", "", 0, 1);
    pod("db-0", OF_DB, "'tolerations':[{'key':'dedicated','operator':'Exists'}]", "");
    assert_string_equal(verdict_after(7), "StatefulSet d/db is not ready: it has 0 of 1 pods");
    node("", "'unschedulable':true");
    assert_string_equal(verdict_after(4), "");
    pod("db-0", OF_DB, "'tolerations':[{'operator':'Exists'}]", "");
    assert_string_equal(verdict_after(1), "StatefulSet d/db is not ready: it has 0 of 1 pods");
    pod("db-0", OF_DB, "", "");
    pod("p", "", HERE, FAILED("Evicted"));
    assert_string_equal(verdict_after(4), "Pod d/p was evicted");
}

static void another_node_that_goes_down_is_not_held_against_this_one(void **state)
{
    (void)state;
    owner(APPS "daemonsets", "agent", "", 2, 2);
    pod("a", OWNER("apps", "DaemonSet", "agent"), HERE, READY);
    pod("b", OWNER("apps", "DaemonSet", "agent"), "'nodeName':'other'", READY);
    begin_trial(1);
    owner(APPS "daemonsets", "agent", "", 1, 2);
    assert_string_equal(verdict_after(7), "");
    remove_object(PODS, "a");
    assert_string_equal(verdict_after(1), "DaemonSet d/agent is not ready: it has 1 of 2 pods");
}

static void a_pod_that_another_drain_evicted_is_not_held_against_this_node(void **state)
{
    static const char lacks_one[] = "StatefulSet d/db is not ready: it has 1 of 2 pods";
    (void)state;
    owner(APPS "statefulsets", "db", "", 2, 2);
    pod("db-0", OF_DB, HERE, READY);
    pod("db-1", OF_DB ",'creationTimestamp':'2023-01-01T00:00:00Z'", "'nodeName':'b'", READY);
    begin_trial(1);
    objects_send(
        &f, NODES, "ADDED",
        "{'metadata':{'name':'b','annotations':{'machine.keelson.dev/cordoned-by-upgrade':'it'}}}");
    owner(APPS "statefulsets", "db", "", 1, 2);
    pod("db-0", OF_DB, "", "");
    assert_string_equal(verdict_after(4), lacks_one);
    pod("db-0", OF_DB ",'creationTimestamp':'" DRAIN_START "'", "'nodeName':'c'", READY);
    pod("db-1", OF_DB, "", "");
    assert_string_equal(verdict_after(4), "");
    objects_send(&f, NODES, "MODIFIED", "{'metadata':{'name':'b'}}");
    assert_string_equal(verdict_after(4), lacks_one);
    pod("db-1", OF_DB, "'nodeName':'b'", "");
    assert_string_equal(verdict_after(4), "");
    pod("db-1", OF_DB, HERE, "");
    assert_non_null(strstr(verdict_after(1), "its pod db-1"));
}

static void the_verdict_says_why_a_pod_is_not_ready(void **state)
{
    static const char *const cases[][2] = {
        {"'state':{'waiting':{'reason':'ErrImagePull'}}", "the container c (ErrImagePull)"},
        {"'state':{'running':{}}", "runs the container c, which is not ready"},
        {"'state':{'waiting':{'reason':'CrashLoopBackOff'}},"
         "'lastState':{'terminated':{'exitCode':137,'reason':'OOMKilled'}}",
         "exit code 137 (OOMKilled) in the container c"},
    };
    (void)state;
    add_web();
    begin_trial(1);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        pod("web-1-a", OF_WEB, HERE,
            arena_printf(&arena, "'containerStatuses':[{'ready':true},{'name':'c',%s}]",
                         cases[i][0]));
        assert_non_null(strstr(verdict_after(1), cases[i][1]));
    }
}

static void an_operator_must_replace_its_pod(void **state)
{
    (void)state;
    objects_define(&f, "ADDED", "");
    owner(THINGS, "pg", "", 0, 0);
    pod("pg-1", OF_THING, HERE, READY);
    begin_trial(1);
    remove_object(PODS, "pg-1");
    assert_string_equal(verdict_after(4), "Thing d/pg is not ready: it has 0 of 1 pods");
    pod("pg-2", OF_THING, "'nodeName':'other'", READY);
    assert_string_equal(verdict_after(4), "");
    remove_object(PODS, "pg-2");
    owner(THINGS, "pg", ",'generation':2", 0, 0);
    assert_string_equal(verdict_after(1), "");
}

static void a_bare_pod_may_finish_but_not_be_evicted(void **state)
{
    static const char *const ends[] = {"'phase':'Succeeded'", FAILED(""), FAILED("Terminated")};
    (void)state;
    pod("p", "", HERE, READY);
    begin_trial(1);
    for (size_t i = 0; i < sizeof ends / sizeof ends[0]; i++) {
        pod("p", "", HERE, FAILED("Evicted"));
        assert_string_equal(verdict_after(4), "Pod d/p was evicted");
        pod("p", "", HERE, ends[i]);
        assert_string_equal(verdict_after(4), "");
    }
}

static void the_baseline_omits_jobs_and_what_is_broken_exempt_or_elsewhere(void **state)
{
    (void)state;
    owner("/apis/batch/v1/jobs", "job", "", 0, 0);
    pod("job-a", OWNER("batch", "Job", "job"), HERE ",'restartPolicy':'Never'", READY);
    owner(APPS "statefulsets", "db", "", 1, 2);
    pod("db-0", OF_DB, HERE, READY);
    pod("unready", "", HERE, "");
    pod("exempt", EXEMPT, HERE, READY);
    pod("elsewhere", "", "'nodeName':'other'", READY);
    pod("crashing", "", HERE,
        READY ",'containerStatuses':[{'restartCount':4,'state':{'running':{'startedAt':"
              "'2023-11-14T22:13:20Z'}},'lastState':{'terminated':{'startedAt':"
              "'2023-11-14T22:12:00Z','finishedAt':'2023-11-14T22:12:05Z'}}}]");
    assert_int_equal(take_baseline(), 0);
    objects_wait(&f, 20);
    assert_int_equal(take_baseline(), 1); /* it has stopped crashing */
}

static void a_full_baseline_says_how_many_it_omits(void **state)
{
    enum { COUNT = 2000 };
    (void)state;
    for (int i = 0; i < COUNT; i++)
        pod(arena_printf(&arena, "p%d", i), "", HERE, READY);
    const size_t kept = take_baseline();
    CLEANUP_FREE char *text = ctl_text(stored_trial());
    assert_in_range(strlen(text), 127 * 1024, 129 * 1024);
    assert_non_null(strstr(f.events, arena_printf(&arena, "omits %zu,", COUNT - kept)));
}

static void a_static_pod_counts_with_a_new_mirror_unless_it_is_removed(void **state)
{
    (void)state;
    pod("p", MIRROR("1"), HERE, READY);
    begin_trial(1);
    pod("p", MIRROR("2"), HERE, "");
    assert_string_equal(verdict_after(4), "Pod d/p is not ready");
    pod("p", MIRROR("2"), HERE, READY);
    assert_string_equal(verdict_after(22), "");
    remove_object(PODS, "p");
    assert_string_equal(verdict_after(1), "");
}

static bool requires_verdict(void)
{
    take_baseline();
    return json_path_bool(stored_trial(), "verdictRequired", false);
}

static void a_verdict_is_required_unless_an_older_leader_is_possible(void **state)
{
    static const struct {
        const char *status, *version;
        bool required;
    } peers[] = {
        {"'controlPlane':true,'appliance':true", keelson_version, true},
        {"'controlPlane':true", keelson_version, false},
        {"'appliance':true", "0.1.0", true},
    };
    (void)state;
    assert_false(requires_verdict());
    objects_send(&f, MEMBERS, "ADDED", "{'metadata':{'name':'n'}}");
    assert_true(requires_verdict());
    for (size_t i = 0; i < sizeof peers / sizeof peers[0]; i++) {
        objects_send(&f, MACHINES, "MODIFIED",
                     "{'metadata':{'name':'b'},'status':{%s,'version':'%s'}}", peers[i].status,
                     peers[i].version);
        assert_int_equal(requires_verdict(), peers[i].required);
    }
    objects_send(&f, MEMBERS, "ADDED", "{'metadata':{'name':'without-a-node'}}");
    assert_false(requires_verdict());
}

static void a_host_that_goes_back_before_its_trial_gets_annotations(void **state)
{
    const bool was_old = old_form;
    (void)state;
    add_web();
    assert_int_equal(take_baseline(), 1);
    set_version("0.4.0");
    old_form = true;
    report("Staged", "", "");
    assert_string_equal(verdict_after(1), "none");
    report("Trial", "", "waiting for workloads");
    assert_string_equal(verdict_after(7), "");
    old_form = was_old;
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_crash_loop_never_passes),
        TEST(probes_get_the_time_to_fail),
        TEST(edited_exempt_and_deleted_workloads_block_nothing),
        TEST(a_replacement_elsewhere_counts_but_an_outdated_status_does_not),
        TEST(a_pod_with_a_local_volume_must_return_unless_the_owner_keeps_it_off),
        TEST(a_taint_excuses_neither_a_pod_that_tolerates_it_nor_an_eviction),
        TEST(another_node_that_goes_down_is_not_held_against_this_one),
        TEST(a_pod_that_another_drain_evicted_is_not_held_against_this_node),
        TEST(the_verdict_says_why_a_pod_is_not_ready),
        TEST(an_operator_must_replace_its_pod),
        TEST(a_bare_pod_may_finish_but_not_be_evicted),
        TEST(the_baseline_omits_jobs_and_what_is_broken_exempt_or_elsewhere),
        TEST(a_full_baseline_says_how_many_it_omits),
        TEST(a_static_pod_counts_with_a_new_mirror_unless_it_is_removed),
        TEST(a_verdict_is_required_unless_an_older_leader_is_possible),
        TEST(a_host_that_goes_back_before_its_trial_gets_annotations),
    };
    const int failed = cmocka_run_group_tests_name("typed", tests, NULL, NULL);
    old_form = true;
    return failed + cmocka_run_group_tests_name("annotations", tests, NULL, NULL);
}
