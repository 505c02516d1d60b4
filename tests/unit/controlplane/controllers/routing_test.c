/* The ingress controller's index of what each job has read. */
#include "controlplane/controllers/ingress/routing.h"

#include "objects_fixture.h"

#define INGRESSES "/apis/networking.k8s.io/v1/ingresses"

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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_reference_with_any_characters_is_forgotten_with_its_object),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
