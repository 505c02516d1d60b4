/* Deployments on a scripted transport: orders of events that a real server rarely shows. */
#include "unit_fixture.h"

#define ALL_SETS "/apis/apps/v1/replicasets"
#define OWN      "/apis/apps/v1/namespaces/ns/"
#define SPEC                                                \
    "\"spec\":{\"replicas\":1,\"revisionHistoryLimit\":10," \
    "\"selector\":{\"matchLabels\":{\"app\":\"d\"}},"       \
    "\"template\":{\"metadata\":{\"labels\":{\"app\":\"d\"}},\"spec\":{}}}"
#define OBJECT(kind, name)                                                    \
    "{\"apiVersion\":\"apps/v1\",\"kind\":\"" kind "\",\"metadata\":{"        \
    "\"name\":\"" name "\",\"uid\":\"" name "\",\"resourceVersion\":\"100\"," \
    "\"namespace\":\"ns\",\"labels\":{\"app\":\"d\"}}," SPEC "}"

static void accept_changes(struct unit_fixture *f)
{
    for (int i = 0; i < 10; i++) {
        unit_pass(f, 1);
        struct script_call *c = unit_write(f, i % 2 ? "PUT" : "PATCH", OWN);
        if (c)
            script_answer(c, 200, "{\"metadata\":{\"resourceVersion\":\"100\"}}");
    }
}

static void a_set_that_goes_before_its_adoption_is_replaced(void **state)
{
    static struct unit_fixture f;
    (void)state;
    unit_open(&f);
    unit_start(&f, deployment_start);
    unit_list(&f, "/apis/apps/v1/deployments", 100, OBJECT("Deployment", "d"));
    unit_list(&f, ALL_SETS, 100, OBJECT("ReplicaSet", "orphan"));
    unit_list(&f, "/api/v1/pods", 100, "");
    struct script_call *adoption = unit_write(&f, "PATCH", OWN "replicasets/orphan");
    assert_non_null(adoption);
    script_answer(adoption, 404, "{\"kind\":\"Status\",\"reason\":\"NotFound\"}");
    accept_changes(&f);
    assert_null(unit_write(&f, "POST", OWN "replicasets"));
    unit_event(&f, ALL_SETS, "DELETED", OBJECT("ReplicaSet", "orphan"));
    unit_pass(&f, 1000);
    accept_changes(&f);
    assert_non_null(unit_write(&f, "POST", OWN "replicasets"));
    unit_close(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_set_that_goes_before_its_adoption_is_replaced),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
