/* The ingress controller's index of what each job has read. */
#include "controlplane/controllers/ingress/routing.h"

#include "objects_fixture.h"

#define INGRESSES "/apis/networking.k8s.io/v1/ingresses"
#define CLASSES   "/apis/networking.k8s.io/v1/ingressclasses"

static struct unit_fixture f;

static void put(const char *type, const char *class)
{
    objects_change(&f, INGRESSES, type,
                   "{'metadata':{'namespace':'ns','name':'it','annotations':{"
                   "'kubernetes.io/ingress.class':'%s'}}}",
                   class);
    for (int i = 0; i < 3; i++) { /* jobs open the caches that they need */
        objects_sync(&f);
        objects_wait(&f, 1);
    }
}

static void a_reference_with_any_characters_is_forgotten_with_its_object(void **state)
{
    static const char *const classes[] = {"a", "a\\nb", "a\\u0000b"};
    (void)state;
    objects_begin(&f, routing_start);
    const struct routing *r = (struct routing *)LIST_FIRST(&f.ctl.units, struct ctl_unit, link);
    put("ADDED", "first");
    put("DELETED", "first");
    const size_t before = r->readers.count;
    for (size_t i = 0; i < sizeof classes / sizeof classes[0]; i++) {
        put("ADDED", classes[i]);
        assert_true(r->readers.count > before);
        put("DELETED", classes[i]);
        assert_int_equal(r->readers.count, before);
    }
    unit_close(&f);
    assert_int_equal(mem_live_count(), 0);
}

/* Answers the lists of the caches that jobs open. */
static void sync_with_large_services(void)
{
    for (int i = 0; i < 8; i++) {
        if (script_find(&f.s, "GET", "/api/v1/services?limit"))
            unit_list_large(&f, "/api/v1/services",
                            "{\"metadata\":{\"namespace\":\"red\",\"name\":\"s#\",\"uid\":\"s#\","
                            "\"finalizers\":[@]},"
                            "\"status\":{\"loadBalancer\":{\"ingress\":[{\"ip\":\"192.0.2.9\"}]}}}",
                            4, 1400 * 1000);
        if (script_find(&f.s, "GET", CLASSES "?limit"))
            unit_list(&f, CLASSES, 2,
                      "{\"metadata\":{\"name\":\"it\",\"uid\":\"it\",\"annotations\":{"
                      "\"" INGRESS_ANNOTATION "address\":\"192.0.2.9\",\"" INGRESS_ANNOTATION
                      "load-balancer-class\":\"other\"}},\"spec\":{\"controller\":\"keelson.dev/"
                      "ingress\"}}");
        if (script_find(&f.s, "GET", "/api/v1/namespaces?limit"))
            unit_list(&f, "/api/v1/namespaces?", 2,
                      "{\"metadata\":{\"name\":\"" ROUTE_SET_NAMESPACE "\"}}");
        for (int k = 0, count = f.s.count; k < count; k++) {
            struct script_call *c = &f.s.calls[k];
            if (c->open && strstr(c->path, "limit=") && !strstr(c->path, "/v1/services?") &&
                !strstr(c->path, CLASSES) && !strstr(c->path, "/namespaces?"))
                script_answer(c, 200, "{\"metadata\":{\"resourceVersion\":\"1\"},\"items\":[]}");
        }
        objects_wait(&f, 1);
    }
}

static void large_services_at_an_address_do_not_stop_a_class_that_asks_for_it(void **state)
{
    (void)state;
    objects_begin(&f, routing_start);
    objects_send(&f, INGRESSES, "ADDED",
                 "{'metadata':{'namespace':'ns','name':'it'},'spec':{'ingressClassName':'it'}}");
    sync_with_large_services();
    bool has_route_set = false;
    for (int i = 0; i < f.s.count; i++)
        has_route_set |= strstr(f.s.calls[i].body, ROUTING_SOURCE "\":\"IngressClass/") != NULL;
    assert_true(has_route_set);
    unit_close(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_reference_with_any_characters_is_forgotten_with_its_object),
        cmocka_unit_test(large_services_at_an_address_do_not_stop_a_class_that_asks_for_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
