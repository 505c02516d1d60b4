/* Members: who may leave, and who may go on alone. What happens then is shown with real replicas
 * (tests/cluster/machine/operations_test.py). */
#include "../api_fixture.h"

#include <stdio.h>
#include <string.h>

#define MEMBERS "/apis/machine.keelson.dev/v1alpha1/members"

static const char *member(const char *name, uint64_t id)
{
    static char text[400];
    snprintf(text, sizeof text,
             "{\"apiVersion\":\"machine.keelson.dev/v1alpha1\",\"kind\":\"Member\",\"metadata\":{\"name\":\"%s\"},"
             "\"spec\":{\"id\":\"%016llx\",\"address\":\"192.0.2.1:2380\"}}", name, (unsigned long long)id);
    return text;
}

static void the_last_voter_cannot_leave(void **state)
{
    struct fixture *f = *state;
    expect(ask(f, "POST", MEMBERS, member("node-1", store_id(f->node.store))), 201);
    expect(ask(f, "POST", MEMBERS, member("node-2", 5)), 201);
    struct answer *a = ask(f, "DELETE", MEMBERS "/node-1", NULL);
    expect(a, 409);
    assert_non_null(strstr(at(a, "message"), "the only voting member"));
    expect(ask(f, "DELETE", MEMBERS "/node-2", NULL), 200); /* which is none yet */
}

static void nobody_goes_on_alone_while_there_is_a_majority(void **state)
{
    struct fixture *f = *state;
    static const char *const none[] = {NULL};
    struct api_peer jane = {.has_cert = true, .cert_user = "jane", .cert_groups = none};
    struct answer *a = ask(f, "POST", MEMBERS "/node-1/recover?lost=192.0.2.2:2380", "");
    expect(a, 409);
    assert_non_null(strstr(at(a, "message"), "has quorum"));
    a = ask(f, "POST", MEMBERS "/node-9/recover", "");
    expect(a, 409);
    assert_non_null(strstr(at(a, "message"), "this is the API server of node-1"));
    expect(ask(f, "GET", MEMBERS "/node-1/recover", NULL), 405);
    expect(ask_with(f, &jane, "POST", MEMBERS "/node-1/recover", "", NULL, NULL), 403);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define T(x) cmocka_unit_test_setup_teardown(x, fixture_setup_boot, fixture_teardown)
        T(the_last_voter_cannot_leave),
        T(nobody_goes_on_alone_while_there_is_a_majority),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
