/* Namespaces on their way out. */
#include "objects_fixture.h"

#define NAMESPACES "/api/v1/namespaces"
#define NS         NAMESPACES "/ns"
#define MAPS       "/api/v1/configmaps"
#define FLUNDERS   "/apis/wardle.example.com/v1/namespaces/ns/flunders"
#define HELD       OBJECTS_DELETED ",'finalizers':['example.com/f']"

static struct unit_fixture f;

static void leave(const char *finalizers, const char *conditions)
{
    objects_change(&f, NAMESPACES, "MODIFIED",
                   "{'metadata':{'name':'ns'" OBJECTS_DELETED "},'spec':{'finalizers':[%s]},"
                   "'status':{'conditions':[%s]}}",
                   finalizers, conditions);
}

static int setup(void **state)
{
    (void)state;
    objects_begin(&f, namespace_start);
    leave("'kubernetes'", "");
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    unit_close(&f);
    return mem_live_count() == 0 ? 0 : -1;
}

static void put(const char *path, const char *type, const char *name, const char *metadata)
{
    objects_change(&f, path, type, "{'metadata':{'namespace':'ns','name':'%s'%s}}", name, metadata);
}

static void expect_finalized(void)
{
    objects_accept(&f, "DELETE", NS "/events", "");
    objects_accept(&f, "PUT", NS "/finalize", "");
}

static void its_contents_can_still_be_deleted_by_others_for_a_while(void **state)
{
    (void)state;
    put(MAPS, "ADDED", "m", "");
    objects_wait(&f, 4);
    assert_null(unit_write(&f, "DELETE", NS));
    objects_wait(&f, 2);
    assert_null(unit_write(&f, "PUT", NS "/finalize"));
    objects_accept(&f, "DELETE", NS "/configmaps/m", "'Background'");
    put(MAPS, "DELETED", "m", "");
    expect_finalized();
}

static void a_deletion_by_a_clock_that_was_ahead_is_not_delayed(void **state)
{
    (void)state;
    objects_change(&f, NAMESPACES, "MODIFIED",
                   "{'metadata':{'name':'ns','deletionTimestamp':'2099-01-01T00:00:00Z'},"
                   "'spec':{'finalizers':['kubernetes']}}");
    objects_wait(&f, 6);
    expect_finalized();
}

static void what_holds_it_stands_in_its_conditions(void **state)
{
    (void)state;
    put(MAPS, "ADDED", "m", HELD);
    objects_wait(&f, 6);
    const char *body = unit_write(&f, "PUT", NS "/status")->body;
    assert_non_null(strstr(body, "are remaining: configmaps. has 1 resource instances\""));
    assert_non_null(strstr(body, "finalizers remaining: example.com/f in 1 resource instances\""));
    assert_non_null(strstr(body, "\"NamespaceDeletionContentFailure\",\"status\":\"False\""));
}

static void every_finalizer_is_named(void **state)
{
    (void)state;
    for (int i = 10; i < 80; i++)
        objects_send(&f, MAPS, "ADDED",
                     "{'metadata':{'namespace':'ns','name':'m%d'" OBJECTS_DELETED
                     ",'finalizers':['f%d']}}",
                     i, i);
    objects_wait(&f, 6);
    objects_accept(&f, "PUT", NS "/status", "f78 in 1 resource instances, f79 in 1");
}

static void only_pods_hold_up_the_deletion_of_other_objects(void **state)
{
    (void)state;
    objects_define(&f, "ADDED", "");
    put("/api/v1/pods", "ADDED", "p", HELD);
    put("/apis/apps/v1/statefulsets", "ADDED", "held", HELD);
    put("/apis/apps/v1/deployments", "ADDED", "d", "");
    put("/apis/example.com/v1/things", "ADDED", "t", "");
    objects_wait(&f, 6);
    assert_null(unit_write(&f, "DELETE", "/"));
    objects_accept(&f, "PUT", NS "/status", "remaining: pods. has 1 resource instances'");
    put("/api/v1/pods", "DELETED", "p", "");
    assert_non_null(unit_write(&f, "DELETE", "/apis/apps/v1/namespaces/ns/deployments/d"));
    assert_non_null(unit_write(&f, "DELETE", "/apis/example.com/v1/namespaces/ns/things/t"));
}

static void a_custom_object_is_not_deleted_again_at_once_while_its_watch_lags(void **state)
{
    static const char path[] = "/apis/example.com/v1/namespaces/ns/things/t";
    (void)state;
    objects_define(&f, "ADDED", "");
    put("/apis/example.com/v1/things", "ADDED", "t", "");
    objects_wait(&f, 6);
    objects_accept(&f, "DELETE", path, "");
    unit_pass(&f, 50);
    assert_null(unit_write(&f, "DELETE", path));
    put("/apis/example.com/v1/things", "DELETED", "t", "");
    expect_finalized();
}

static void a_foreground_deletion_stops_waiting(void **state)
{
    (void)state;
    put(MAPS, "ADDED", "m", OBJECTS_DELETED ",'finalizers':['foregroundDeletion']");
    objects_wait(&f, 6);
    objects_accept(&f, "DELETE", NS "/configmaps/m", "'Background'");
}

static void conditions_are_cleared_while_another_finalizer_holds_it(void **state)
{
    (void)state;
    leave("'kubernetes','example.com/f'", "{'type':'NamespaceContentRemaining','status':'True'}");
    objects_wait(&f, 6);
    struct script_call *c = unit_write(&f, "PUT", NS "/status");
    assert_non_null(strstr(c->body, "\"NamespaceContentRemaining\",\"status\":\"False\""));
    unit_event(&f, NAMESPACES "?", "MODIFIED", c->body);
    objects_accept(&f, "PUT", NS "/status", "");
    expect_finalized();
}

static void aggregated_objects_are_listed_and_deleted(void **state)
{
    (void)state;
    objects_aggregate(&f, true, "'list','delete'");
    objects_wait(&f, 6);
    objects_reply(&f, "GET", FLUNDERS "?", 200,
                  "{'metadata':{'continue':'a/b'},'items':[{'metadata':{'name':'a','uid':'a',"
                  "'resourceVersion':'1/2'}}]}");
    objects_reply(&f, "GET", FLUNDERS "?limit=500&continue=a%2Fb", 200,
                  "{'items':[{'metadata':{'name':'b','uid':'b'}}]}");
    objects_accept(&f, "DELETE", FLUNDERS "/a", "");
    objects_reply(&f, "DELETE", FLUNDERS "/b", 403, "{'message':'not this one'}");
    objects_wait(&f, 1);
    assert_null(unit_write(&f, "GET", FLUNDERS));
    objects_wait(&f, 5);
    objects_reply(&f, "GET", FLUNDERS "?", 200, "{'items':[{'metadata':{'name':'b','uid':'b'}}]}");
    objects_accept(&f, "PUT", NS "/status", "not this one");
    objects_accept(&f, "DELETE", FLUNDERS "/b", "");
    objects_wait(&f, 2);
    objects_reply(&f, "GET", FLUNDERS "?", 200, "{'items':[]}");
    expect_finalized();
}

static void an_unavailable_server_holds_it_until_its_api_service_is_deleted(void **state)
{
    (void)state;
    objects_aggregate(&f, false, "");
    objects_change(&f, OBJECTS_API_SERVICES, "ADDED",
                   "{'metadata':{'name':'v1beta1.metrics.k8s.io'},'spec':{'group':'metrics.k8s.io',"
                   "'version':'v1beta1','service':{'name':'s'}}}");
    objects_wait(&f, 6);
    objects_accept(&f, "PUT", NS "/status",
                   "1 failing: wardle.example.com/v1: the APIService is not available: no "
                   "endpoints");
    objects_change(&f, OBJECTS_API_SERVICES, "DELETED",
                   "{'metadata':{'name':'v1.wardle.example.com'}}");
    objects_wait(&f, 11);
    expect_finalized();
}

int main(void)
{
#define T(x) cmocka_unit_test_setup_teardown(x, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(its_contents_can_still_be_deleted_by_others_for_a_while),
        T(what_holds_it_stands_in_its_conditions),
        T(a_deletion_by_a_clock_that_was_ahead_is_not_delayed),
        T(every_finalizer_is_named),
        T(only_pods_hold_up_the_deletion_of_other_objects),
        T(a_custom_object_is_not_deleted_again_at_once_while_its_watch_lags),
        T(a_foreground_deletion_stops_waiting),
        T(conditions_are_cleared_while_another_finalizer_holds_it),
        T(aggregated_objects_are_listed_and_deleted),
        T(an_unavailable_server_holds_it_until_its_api_service_is_deleted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
