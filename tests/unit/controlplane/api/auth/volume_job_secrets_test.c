/* What a node gets of the Secrets of a volume backup. */
#include "../api_fixture.h"
#include "controlplane/api/machine/volume_job_int.h"
#include "kube/volume/volume_backup.h"

#define SECRETS            "/api/v1/namespaces/kube-system/secrets"
#define SECRET(name, data) "{\"metadata\":{\"name\":\"" name "\"},\"stringData\":{" data "}}"

/* A repository that was created with the mark opens only with it. */
static void only_the_password_of_a_repository_keeps_its_byte_order_mark(void **state)
{
    struct fixture *f = *state;
    struct arena *a = &f->arena;
    struct json *backup;
    expect(ask(f, "POST", SECRETS,
               SECRET(VOLUME_REPOSITORY_SECRET_PREFIX "n1",
                      "\"password\":\"\uFEFFword\\r\\n\",\"directory\":\"d\"")),
           201);
    expect(
        ask(f, "POST", SECRETS,
            SECRET(
                "s3",
                "\"AWS_ACCESS_KEY_ID\":\"\uFEFFid\",\"AWS_SECRET_ACCESS_KEY\":\"\uFEFFkey\\r\\n\","
                "\"AWS_SESSION_TOKEN\":\"\uFEFFtoken\"")),
        201);
    assert_int_equal(
        json_parse(a, STR("{\"spec\":{\"s3\":{\"secretName\":\"s3\"}}}"), NULL, &backup, NULL), 0);
    struct volume_job_lookup l = {.api = f->api, .a = a, .job = json_new(a, JSON_OBJECT)};
    assert_int_equal(volume_job_put_repository(&l, backup, STR("n1")), 0);
    assert_string_equal(json_path_cstr(l.job, "secrets.password"), "\uFEFFword");
    assert_string_equal(json_path_cstr(l.job, "secrets.AWS_ACCESS_KEY_ID"), "id");
    assert_string_equal(json_path_cstr(l.job, "secrets.AWS_SECRET_ACCESS_KEY"), "key");
    assert_string_equal(json_path_cstr(l.job, "secrets.AWS_SESSION_TOKEN"), "token");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(only_the_password_of_a_repository_keeps_its_byte_order_mark,
                                        fixture_setup_boot, fixture_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
