/* Endpoints and EndpointSlices of Services with a selector. */
#include "objects_fixture.h"

#define SERVICES  "/api/v1/services"
#define ENDPOINTS "/api/v1/namespaces/ns/endpoints"
#define SLICES    "/apis/discovery.k8s.io/v1/namespaces/ns/endpointslices"
#define HEADLESS  "service.kubernetes.io/headless"
#define PORT      "'ports':[{'name':'http','protocol':'TCP','containerPort':8080}]"

static struct unit_fixture f;

static int teardown(void **state)
{
    (void)state;
    unit_close(&f);
    return mem_live_count() == 0 ? 0 : -1;
}

static void service(const char *type, const char *metadata, const char *spec)
{
    objects_change(&f, SERVICES, type,
                   "{'metadata':{'namespace':'ns','name':'s'%s},'spec':{'selector':{'app':'a'},"
                   "'ports':[{'port':80,'protocol':'TCP','targetPort':'http'}]%s}}",
                   metadata, spec);
}

static void pod(int number, const char *spec)
{
    objects_change(&f, "/api/v1/pods", "ADDED",
                   "{'metadata':{'namespace':'ns','name':'p%d','labels':{'app':'a'}},'spec':{%s},"
                   "'status':{'podIP':'10.0.0.%d'}}",
                   number, spec, number);
}

/* Stores what was written, and returns it. */
static const char *store(const char *method, const char *path)
{
    struct script_call *c = unit_write(&f, method, path);
    assert_non_null(c);
    objects_send(&f,
                 strstr(path, "slices") ? "/apis/discovery.k8s.io/v1/endpointslices"
                                        : "/api/v1/endpoints",
                 "MODIFIED", "%s", c->body);
    objects_accept(&f, method, path, "");
    return c->body;
}

static void only_a_headless_service_passes_on_the_headless_label(void **state)
{
    ctl_start_fn *const starts[] = {endpoints_start, endpointslice_start};
    for (size_t i = 0; i < 2; i++) {
        const char *path = i ? SLICES : ENDPOINTS;
        objects_begin(&f, starts[i]);
        service("ADDED", ",'labels':{'" HEADLESS "':''}", ",'clusterIP':'10.96.0.9'");
        assert_null(strstr(store("POST", path), HEADLESS));
        service("MODIFIED", "", ",'clusterIP':'None'");
        assert_non_null(strstr(store("PUT", path), HEADLESS));
        if (i == 0)
            teardown(state);
    }
}

static void endpoints_follow_the_pods_while_a_finalizer_holds_the_service(void **state)
{
    (void)state;
    objects_begin(&f, endpoints_start);
    service("ADDED", "", "");
    store("POST", ENDPOINTS);
    service("MODIFIED", OBJECTS_DELETED, "");
    pod(1, "'containers':[{" PORT "}]");
    assert_non_null(strstr(store("PUT", ENDPOINTS), "10.0.0.1"));
    service("DELETED", OBJECTS_DELETED, "");
    objects_accept(&f, "DELETE", ENDPOINTS "/s", "");
}

static void slices_of_a_deleted_service_are_updated_but_not_created(void **state)
{
    (void)state;
    objects_begin(&f, endpointslice_start);
    service("ADDED", "", "");
    store("POST", SLICES);
    service("MODIFIED", OBJECTS_DELETED, "");
    pod(1, "'containers':[{" PORT "}]");
    const char *slice = store("PUT", SLICES);
    assert_non_null(strstr(slice, "10.0.0.1"));
    objects_change(&f, "/apis/discovery.k8s.io/v1/endpointslices", "DELETED", "%s", slice);
    assert_null(unit_write(&f, "POST", SLICES));
}

static void a_users_endpoints_may_come_before_their_service_and_go_with_it(void **state)
{
    (void)state;
    objects_begin(&f, endpoints_start);
    objects_change(&f, "/api/v1/endpoints", "ADDED", "{'metadata':{'namespace':'ns','name':'s'}}");
    objects_change(&f, SERVICES, "ADDED", "{'metadata':{'namespace':'ns','name':'s'}}");
    assert_null(unit_write(&f, "DELETE", ENDPOINTS));
    objects_change(&f, SERVICES, "DELETED", "{'metadata':{'namespace':'ns','name':'s'}}");
    objects_accept(&f, "DELETE", ENDPOINTS "/s", "");
}

static void of_init_containers_only_sidecars_have_named_ports(void **state)
{
    (void)state;
    objects_begin(&f, endpoints_start);
    pod(1, "'initContainers':[{" PORT "}]");
    pod(2, "'initContainers':[{'restartPolicy':'Always'," PORT "}]");
    service("ADDED", "", "");
    const char *endpoints = store("POST", ENDPOINTS);
    assert_null(strstr(endpoints, "10.0.0.1"));
    assert_non_null(strstr(endpoints, "10.0.0.2"));
}

static void a_pod_is_in_a_slice_only_while_its_node_exists(void **state)
{
    (void)state;
    objects_begin(&f, endpointslice_start);
    pod(1, "'nodeName':'n','containers':[{" PORT "}]");
    service("ADDED", "", "");
    assert_null(strstr(store("POST", SLICES), "10.0.0.1"));
    objects_change(&f, "/api/v1/nodes", "ADDED", "{'metadata':{'name':'n'}}");
    assert_non_null(strstr(store("PUT", SLICES), "10.0.0.1"));
    objects_change(&f, "/api/v1/nodes", "DELETED", "{'metadata':{'name':'n'}}");
    assert_null(strstr(store("PUT", SLICES), "10.0.0.1"));
}

static void a_refused_slice_is_reported_on_the_service(void **state)
{
    (void)state;
    objects_begin(&f, endpointslice_start);
    service("ADDED", "", "");
    objects_reply(&f, "POST", SLICES, 403, "{'message':'exceeded quota'}");
    assert_non_null(strstr(f.events, "Slices for Service ns/s: exceeded quota"));
}

static void a_write_has_the_time_of_the_change_that_caused_it(void **state)
{
    ctl_start_fn *const starts[] = {endpoints_start, endpointslice_start};
    for (size_t i = 0; i < 2; i++) {
        const char *path = i ? SLICES : ENDPOINTS;
        objects_begin(&f, starts[i]);
        service("ADDED", ",'creationTimestamp':'2020-01-01T00:00:00Z'", "");
        assert_non_null(strstr(store("POST", path), "trigger-time\":\"2020-01-01T00:00:00Z"));
        pod(1, "'containers':[{" PORT "}]");
        assert_null(strstr(store("PUT", path), "trigger-time"));
        objects_change(&f, "/api/v1/pods", "MODIFIED",
                       "{'metadata':{'namespace':'ns','name':'p1','labels':{'app':'a'}},"
                       "'spec':{'containers':[{" PORT "}]},'status':{'podIP':'10.0.0.1',"
                       "'conditions':[{'type':'Ready','status':'True',"
                       "'lastTransitionTime':'2021-01-01T00:00:00Z'}]}}");
        assert_non_null(strstr(store("PUT", path), "trigger-time\":\"2021-01-01T00:00:00Z"));
        assert_null(unit_write(&f, "PUT", path));
        if (i == 0)
            teardown(state);
    }
}

int main(void)
{
#define T(x) cmocka_unit_test_teardown(x, teardown)
    const struct CMUnitTest tests[] = {
        T(only_a_headless_service_passes_on_the_headless_label),
        T(endpoints_follow_the_pods_while_a_finalizer_holds_the_service),
        T(slices_of_a_deleted_service_are_updated_but_not_created),
        T(a_users_endpoints_may_come_before_their_service_and_go_with_it),
        T(of_init_containers_only_sidecars_have_named_ports),
        T(a_pod_is_in_a_slice_only_while_its_node_exists),
        T(a_refused_slice_is_reported_on_the_service),
        T(a_write_has_the_time_of_the_change_that_caused_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
