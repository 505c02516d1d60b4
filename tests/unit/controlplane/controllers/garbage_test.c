/* The garbage collector, and quotas, with resources that come and go. */
#include "controlplane/controllers/objects/garbage.h"

#include "objects_fixture.h"

#define MAPS     "/api/v1/configmaps"
#define MAP      "/api/v1/namespaces/ns/configmaps/"
#define THINGS   "/apis/example.com/v1/things"
#define THING    "/apis/example.com/v1/namespaces/ns/things/"
#define FLUNDERS "/apis/wardle.example.com/v1/flunders"
#define FLUNDER  "/apis/wardle.example.com/v1/namespaces/ns/flunders"
#define QUOTAS   "/api/v1/resourcequotas"
#define QUOTA    "/api/v1/namespaces/ns/resourcequotas/q/status"
#define VERBS    "'get','list','watch','delete','patch'"
#define REFERENCE(version, kind, name) \
    "{'apiVersion':'" version "','kind':'" kind "','name':'" name "','uid':'" name "'}"
#define OWNED(references) ",'ownerReferences':[" references "]"
#define OF_THING          OWNED(REFERENCE("example.com/v1", "Thing", "owner"))
#define OF_FLUNDER        OWNED(REFERENCE("wardle.example.com/v1", "Flunder", "owner"))
#define OF_MAP            OWNED(REFERENCE("v1", "ConfigMap", "owner"))
#define NOT_FOUND         "{'reason':'NotFound','message':'not found'}"

static struct unit_fixture f;

static int setup(void **state)
{
    (void)state;
    objects_begin(&f, garbage_start);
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

static void expect_no_write(void)
{
    objects_wait(&f, 2);
    assert_null(unit_write(&f, "DELETE", "/"));
    assert_null(unit_write(&f, "PATCH", "/"));
}

static void all_dependents_go_with_the_objects_of_a_deleted_crd(void **state)
{
    (void)state;
    objects_define(&f, "ADDED", "");
    for (int i = 0; i < 20; i++) {
        objects_send(&f, THINGS, "ADDED", "{'metadata':{'namespace':'ns','name':'t%d'}}", i);
        objects_send(&f, MAPS, "ADDED",
                     "{'metadata':{'namespace':'ns','name':'m%d'" OWNED(
                         REFERENCE("example.com/v1", "Thing", "t%d")) "}}",
                     i, i, i);
    }
    for (int i = 0; i < 15; i++) /* the watch ends before the last deletions */
        objects_send(&f, THINGS, "DELETED", "{'metadata':{'namespace':'ns','name':'t%d'}}", i);
    objects_define(&f, "DELETED", "");
    objects_wait(&f, 70);
    for (int i = 0; i < 20; i++)
        objects_accept(&f, "DELETE", MAP, "'Background'");
    expect_no_write();
}

static void an_object_that_outlasts_its_crd_keeps_its_dependents(void **state)
{
    (void)state;
    objects_define(&f, "ADDED", "");
    put(THINGS, "ADDED", "owner", ",'finalizers':['example.com/hold']");
    put(MAPS, "ADDED", "m", OF_THING);
    objects_define(&f, "DELETED", "");
    expect_no_write();
}

static void an_owner_of_a_kind_that_is_defined_later_is_looked_up_then(void **state)
{
    (void)state;
    put(MAPS, "ADDED", "a", OF_THING);
    put(MAPS, "ADDED", "b", OF_THING);
    expect_no_write();
    objects_define(&f, "ADDED", "");
    objects_wait(&f, 1);
    objects_reply(&f, "GET", THING "owner", 404, NOT_FOUND);
    assert_null(unit_write(&f, "GET", THING));
    objects_accept(&f, "DELETE", MAP "a", "");
    objects_accept(&f, "DELETE", MAP "b", "");
}

static void a_reference_to_a_version_that_is_not_served_protects_the_dependent(void **state)
{
    (void)state;
    objects_define(&f, "ADDED", ",{'name':'v2','served':false}");
    put(THINGS, "ADDED", "owner", "");
    put(MAPS, "ADDED", "m", OWNED(REFERENCE("example.com/v2", "Thing", "owner")));
    put(MAPS, "ADDED", "old", OWNED(REFERENCE("apps/v1beta1", "Deployment", "absent")));
    put(THINGS, "DELETED", "owner", "");
    expect_no_write();
    assert_null(unit_write(&f, "GET", "/apis/apps/v1/namespaces"));
    assert_non_null(strstr(f.events, "OwnerRefNotServed"));
    objects_define(&f, "MODIFIED", ",{'name':'v2','served':true}");
    objects_wait(&f, 1);
    objects_accept(&f, "DELETE", MAP "m", "");
}

static void an_owner_in_another_namespace_counts_as_deleted_and_is_reported(void **state)
{
    (void)state;
    objects_change(&f, "/api/v1/namespaces", "ADDED", "{'metadata':{'name':'far'}}");
    put(MAPS, "ADDED", "stale", OWNED(REFERENCE("v1", "ConfigMap", "gone")));
    objects_reply(&f, "GET", MAP "gone", 404, NOT_FOUND);
    objects_accept(&f, "DELETE", MAP "stale", "");
    assert_null(strstr(f.events, "OwnerRefInvalidNamespace"));
    objects_change(&f, MAPS, "ADDED", "{'metadata':{'namespace':'far','name':'owner'}}");
    put(MAPS, "ADDED", "near", OF_MAP);
    objects_reply(&f, "GET", MAP "owner", 404, NOT_FOUND);
    objects_accept(&f, "DELETE", MAP "near", "");
    assert_non_null(strstr(f.events, "OwnerRefInvalidNamespace"));
}

static void names_cannot_change_the_path_of_a_request(void **state)
{
    (void)state;
    put(MAPS, "ADDED", "a", OWNED(REFERENCE("v1", "Pod", "p/log")));
    assert_null(unit_write(&f, "GET", "/api/v1/namespaces/ns/"));
    put("/apis/rbac.authorization.k8s.io/v1/roles", "ADDED", "a?b",
        OWNED(REFERENCE("v1", "configmap", "x?watch=1")));
    objects_reply(&f, "GET", MAP "x%3Fwatch%3D1", 404, NOT_FOUND);
    objects_accept(&f, "DELETE", "/apis/rbac.authorization.k8s.io/v1/namespaces/ns/roles/a%3Fb",
                   "");
}

static void only_a_dependent_with_dependents_is_deleted_in_the_foreground(void **state)
{
    (void)state;
    put(MAPS, "ADDED", "owner", "");
    put(MAPS, "ADDED", "middle", OF_MAP);
    put(MAPS, "ADDED", "below", OWNED(REFERENCE("v1", "ConfigMap", "middle")));
    put(MAPS, "ADDED", "leaf",
        OWNED("{'apiVersion':'v1','kind':'ConfigMap','name':'owner','uid':'owner',"
              "'blockOwnerDeletion':true}"));
    put(MAPS, "MODIFIED", "owner", OBJECTS_DELETED ",'finalizers':['foregroundDeletion']");
    objects_accept(&f, "DELETE", MAP "middle", "'Foreground'");
    objects_accept(&f, "DELETE", MAP "leaf", "'Background'");
    assert_null(unit_write(&f, "PATCH", MAP "owner"));
    put(MAPS, "DELETED", "leaf", "");
    objects_accept(&f, "PATCH", MAP "owner", "'finalizers':[]");
}

static void aggregated_objects_own_and_are_owned(void **state)
{
    (void)state;
    objects_aggregate(&f, true, VERBS);
    put(FLUNDERS, "ADDED", "owner", "");
    put(MAPS, "ADDED", "owner", "");
    put(MAPS, "ADDED", "m", OF_FLUNDER);
    put(FLUNDERS, "ADDED", "f", OF_MAP);
    put(FLUNDERS, "DELETED", "owner", "");
    objects_accept(&f, "DELETE", MAP "m", "");
    put(MAPS, "DELETED", "m", "");
    put(MAPS, "MODIFIED", "owner", OBJECTS_DELETED ",'finalizers':['orphan']");
    assert_null(unit_write(&f, "PATCH", MAP "owner"));
    objects_accept(&f, "PATCH", FLUNDER "/f", "'ownerReferences':[]");
    objects_accept(&f, "PATCH", MAP "owner", "'finalizers':[]");
}

static void a_warning_is_forgotten_with_an_aggregated_object_whose_uid_has_a_nul(void **state)
{
    const struct garbage *g = (struct garbage *)LIST_FIRST(&f.ctl.units, struct ctl_unit, link);
    const char *metadata =
        ",'uid':'a\\u0000b'" OWNED(REFERENCE("apps/v1beta1", "Deployment", "absent"));
    (void)state;
    objects_aggregate(&f, true, VERBS);
    put(FLUNDERS, "ADDED", "f", metadata);
    assert_int_equal(g->told.count, 1);
    put(FLUNDERS, "DELETED", "f", metadata);
    assert_int_equal(g->told.count, 0);
}

static void only_its_server_can_say_that_an_aggregated_owner_is_gone(void **state)
{
    (void)state;
    objects_aggregate(&f, true, "'get','delete'");
    put(MAPS, "ADDED", "m", OF_FLUNDER);
    objects_reply(&f, "GET", FLUNDER "/owner", 503, "{}");
    expect_no_write();
    objects_reply(&f, "GET", FLUNDER "/owner", 404,
                  "{'reason':'NotFound','message':'the server could not find the requested "
                  "resource'}");
    expect_no_write();
    objects_reply(&f, "GET", FLUNDER "/owner", 200, "{'metadata':{'uid':'owner'}}");
    expect_no_write();
    objects_wait(&f, 1);
    objects_reply(&f, "GET", FLUNDER "/owner", 404, NOT_FOUND);
    objects_accept(&f, "DELETE", MAP "m", "");
}

static void a_server_that_does_not_list_delays_only_orphaning_and_not_for_long(void **state)
{
    (void)state;
    objects_aggregate(&f, true, "'delete'");
    objects_wait(&f, 31);
    objects_reply(&f, "GET", "/apis/wardle.example.com/v1", 200,
                  "{'resources':[{'name':'flunders','kind':'Flunder','verbs':[" VERBS "]}]}");
    assert_non_null(unit_write(&f, "GET", FLUNDERS));
    put(MAPS, "ADDED", "owner", "");
    put(MAPS, "ADDED", "m", OF_MAP);
    put(MAPS, "DELETED", "owner", "");
    objects_accept(&f, "DELETE", MAP "m", "");
    put(MAPS, "ADDED", "parent", OBJECTS_DELETED ",'finalizers':['orphan']");
    expect_no_write();
    objects_wait(&f, 30);
    objects_accept(&f, "PATCH", MAP "parent", "'finalizers':[]");
}

static void a_watch_that_ends_at_once_is_not_repeated_at_once(void **state)
{
    (void)state;
    objects_aggregate(&f, true, VERBS);
    objects_reply(&f, "GET", FLUNDERS "?watch=1", 200, "");
    assert_null(unit_write(&f, "GET", FLUNDERS));
    objects_wait(&f, 1);
    assert_non_null(unit_write(&f, "GET", FLUNDERS "?watch=1"));
}

static void there_may_be_more_than_a_thousand_crds(void **state)
{
    (void)state;
    const int calls = f.s.count;
    for (int i = 0; i < 1100; i++) { /* their lists are never answered, and their slots reused */
        objects_change(&f, OBJECTS_DEFINITIONS, "ADDED",
                       "{'metadata':{'name':'k%d.g.io'},'spec':{'group':'g.io','names':{'kind':"
                       "'K%d','plural':'k%d'},'versions':[{'name':'v1','served':true}]},'status':{"
                       "'conditions':[{'type':'Established','status':'True'}]}}",
                       i, i, i);
        assert_int_equal(f.s.count, calls + 1);
        f.s.count = calls;
    }
    assert_non_null(strstr(f.s.calls[calls].path, "/apis/g.io/v1/k1099?"));
}

static void quota(const char *name, const char *used)
{
    objects_change(&f, QUOTAS, "MODIFIED",
                   "{'metadata':{'namespace':'ns','name':'q'},'spec':{'hard':{'%s':'5'}},'status':{"
                   "'hard':{'%s':'5'},'used':{%s}}}",
                   name, name, used);
}

static void a_quota_counts_a_resource_as_soon_as_it_is_defined(void **state)
{
    (void)state;
    unit_start(&f, resource_quota_start);
    objects_sync(&f);
    quota("count/things.example.com", "");
    objects_wait(&f, 1);
    objects_define(&f, "ADDED", "");
    objects_wait(&f, 1);
    objects_accept(&f, "PUT", QUOTA, "'used':{'count/things.example.com':'0'}");
}

static void a_quota_counts_aggregated_objects(void **state)
{
    (void)state;
    unit_start(&f, resource_quota_start);
    objects_aggregate(&f, true, VERBS);
    quota("count/flunders.wardle.example.com", "'count/flunders.wardle.example.com':'1'");
    objects_reply(&f, "GET", FLUNDER, 503, "{}");
    assert_null(unit_write(&f, "PUT", QUOTA));
    put(FLUNDERS, "ADDED", "f", "");
    objects_wait(&f, 1);
    objects_reply(&f, "GET", FLUNDER, 200, "{'items':[{},{}]}");
    objects_accept(&f, "PUT", QUOTA, "'used':{'count/flunders.wardle.example.com':'2'}");
}

static void a_quota_counts_claims_as_the_extended_resource_of_their_class(void **state)
{
    static const char classes[] = "/apis/resource.k8s.io/v1/deviceclasses";
    (void)state;
    unit_start(&f, resource_quota_start);
    objects_sync(&f);
    objects_change(&f, classes, "ADDED", "{'metadata':{'name':'gpu'},'spec':{}}");
    quota("requests.example.com/gpu", "'requests.example.com/gpu':'0'");
    for (int named = 0; named < 2; named++) {
        objects_wait(&f, 1);
        objects_reply(&f, "GET", "/api/v1/namespaces/ns/pods", 200, "{'items':[]}");
        objects_reply(&f, "GET", "/apis/resource.k8s.io/v1/namespaces/ns/resourceclaims", 200,
                      "{'items':[{'spec':{'devices':{'requests':[{'exactly':{'deviceClassName':'"
                      "gpu','count':2}}]}}}]}");
        if (named)
            break;
        assert_null(unit_write(&f, "PUT", QUOTA));
        objects_change(
            &f, classes, "MODIFIED",
            "{'metadata':{'name':'gpu'},'spec':{'extendedResourceName':'example.com/gpu'}}");
    }
    objects_accept(&f, "PUT", QUOTA, "'used':{'requests.example.com/gpu':'2'}");
}

int main(void)
{
#define T(x) cmocka_unit_test_setup_teardown(x, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(all_dependents_go_with_the_objects_of_a_deleted_crd),
        T(an_object_that_outlasts_its_crd_keeps_its_dependents),
        T(an_owner_of_a_kind_that_is_defined_later_is_looked_up_then),
        T(a_reference_to_a_version_that_is_not_served_protects_the_dependent),
        T(an_owner_in_another_namespace_counts_as_deleted_and_is_reported),
        T(names_cannot_change_the_path_of_a_request),
        T(only_a_dependent_with_dependents_is_deleted_in_the_foreground),
        T(aggregated_objects_own_and_are_owned),
        T(a_warning_is_forgotten_with_an_aggregated_object_whose_uid_has_a_nul),
        T(only_its_server_can_say_that_an_aggregated_owner_is_gone),
        T(a_server_that_does_not_list_delays_only_orphaning_and_not_for_long),
        T(a_watch_that_ends_at_once_is_not_repeated_at_once),
        T(there_may_be_more_than_a_thousand_crds),
        T(a_quota_counts_a_resource_as_soon_as_it_is_defined),
        T(a_quota_counts_aggregated_objects),
        T(a_quota_counts_claims_as_the_extended_resource_of_their_class),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
