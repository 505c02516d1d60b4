/* Which logins of a pod's secrets go with an image. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "fake_world.h"
#include "kube/registry/login.h"
#include "node/kubelet/containers/credentials.h"

static struct world w;
static struct arena a;

static int setup(void **state)
{
    (void)state;
    world_init(&w);
    arena_init(&a, 1 << 26);
    world_start_node(&w);
    world_run(&w, 2000);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    world_done(&w);
    arena_done(&a);
    return mem_live_count() == 0 ? 0 : -1;
}

static void keys_are_hosts_patterns_and_paths(void **state)
{
    static const struct { const char *key, *image; bool matches; } cases[] = {
        {"reg.example", "reg.example/app", true},
        {"https://reg.example/v2/", "reg.example/app", true},
        {"https://index.docker.io/v1/", "docker.io/library/nginx", true},
        {"https://user@reg.example/team?a#b", "reg.example/team/app", true},
        {"reg.example@other.example", "reg.example/app", false},
        {"docker.io", "docker.io/library/nginx", true},
        {"reg.example/team", "reg.example/team/app", true},
        {"reg.example/team", "reg.example/other/app", false},
        {"*.reg.example", "eu.reg.example/app", true},
        {"*.reg.example", "reg.example/app", false},
        {"*.reg.example", "a.eu.reg.example/app", false},
        {"*.*.reg.example/x", "a.eu.reg.example/x/y", true},
        {"eu-*.reg.example", "eu-west.reg.example/app", true},
        {"*a*a*a*a*a*a*a*a*a*a*a*a*a*a*a*a*b.example", "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.example/app", false},
        {"*e?t*.example", "eu-west.example/app", true},
        {"reg.example:5000", "reg.example:5000/app", true},
        {"*.example:5000", "reg.example:5000/app", true},
        {"reg.example", "reg.example:5000/app", false},
        {"reg.example", "reg.example.org/app", false},
        {"index.docker.io", "reg.example/app", false},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        if (credentials_match(str_of(cases[i].key), str_of(cases[i].image)) != cases[i].matches)
            fail_msg("%s for %s", cases[i].key, cases[i].image);
}

static void put_secret(const char *name, const char *key, const char *text)
{
    char coded[1024];
    assert_true(base64_encoded_size(strlen(text)) <= sizeof coded);
    base64_encode(coded, text, strlen(text));
    api_put(&w, "secrets", "default", name,
            arena_printf(&a, "{\"kind\":\"Secret\",\"metadata\":{\"name\":\"%s\",\"uid\":\"uid-%s\",\"namespace\":\"default\"},\"data\":{\"%s\":\"%s\"}}",
                         name, name, key, coded));
}

static void every_matching_login_is_handed_on_the_nearest_first(void **state)
{
    (void)state;
    put_secret("one", ".dockerconfigjson", "{\"auths\":{\"reg.example\":{\"auth\":\"b25l\"},\"other.example\":{\"auth\":\"eA==\"}}}");
    put_secret("two", ".dockerconfigjson", "{\"auths\":{\"reg.example\":{\"auth\":\"dHdv\"},\"reg.example/team\":{\"auth\":\"dGVhbQ==\"}}}");
    put_secret("old", ".dockercfg", "{\"https://reg.example\":{\"username\":\"u\",\"password\":\"p\"}}");
    put_secret("bad", ".dockerconfigjson", "{");
    w.rt.image_missing = true;
    api_put_pod(&w, "p1", "\"imagePullSecrets\":[{\"name\":\"bad\"},{\"name\":\"none\"},{\"name\":\"one\"},{\"name\":\"two\"},{\"name\":\"old\"}],"
                          "\"containers\":[{\"name\":\"app\",\"image\":\"reg.example/team/app:v1\"}]");
    world_run(&w, 3000);
    assert_int_equal(rt_count(&w, "image_pull reg.example/team/app:v1 auth=[{\"auth\":\"dGVhbQ==\"},{\"auth\":\"b25l\"},"
                                  "{\"auth\":\"dHdv\"},{\"username\":\"u\",\"password\":\"p\"}]"), 1);
    assert_true(api_has_event(&w, "FailedToRetrieveImagePullSecret", "default/none"));
}

static void a_configuration_is_read_as_go_does(void **state)
{
    (void)state;
    put_secret("odd", ".dockerconfigjson", "{\"a\":\"\xe4\",\"Auths\":{\"reg.example\":{},\"reg.example\":{\"auth\":\"b25l\"}}}");
    w.rt.image_missing = true;
    api_put_pod(&w, "p1", "\"imagePullSecrets\":[{\"name\":\"odd\"}],\"containers\":[{\"name\":\"app\",\"image\":\"reg.example/app:v1\"}]");
    world_run(&w, 3000);
    assert_int_equal(rt_count(&w, "image_pull reg.example/app:v1 auth=[{\"auth\":\"b25l\"}]"), 1);
}

static void a_login_has_many_spellings(void **state)
{
    static const char *const logins[] = {
        "{\"auth\":\"dXNlcjpw\\r\\nOg==\\n\"}", "{\"auth\":\"dXNlcjpwOg\"}", "{\"Auth\":\"dXNlcjpwOg==\"}",
        "{\"Username\":\"user\",\"PASSWORD\":\"p:\",\"password\":null}", "{\"auth\":\"dXNlcjpwOg==\",\"identitytoken\":\"t\"}"};
    (void)state;
    for (size_t i = 0; i < sizeof logins / sizeof logins[0]; i++) {
        struct json *entry;
        struct pull_login l;
        assert_int_equal(json_parse(&a, str_of(logins[i]), NULL, &entry, NULL), 0);
        assert_int_equal(pull_login_parse(&a, entry, &l, NULL), 0);
        assert_non_null(l.username);
        assert_string_equal(l.username, "user");
        assert_string_equal(l.password, "p:");
    }
}

#define PRIVATE "reg.example/app:v1"

static void put_login(const char *secret, const char *members)
{
    put_secret(secret, ".dockerconfigjson", arena_printf(&a, "{\"auths\":{\"reg.example\":{%s}}}", members));
}

/* With the second of two logins. Afterwards the registry is unreachable. */
static void pull_private_image(void)
{
    put_login("wrong", "\"username\":\"u\",\"password\":\"x\"");
    put_login("right", "\"username\":\"u\",\"password\":\"p\"");
    w.rt.image_missing = true;
    w.rt.accepted_login = 2;
    api_put_pod(&w, "owner", "\"imagePullSecrets\":[{\"name\":\"wrong\"},{\"name\":\"wrong\"},{\"name\":\"right\"}],"
                             "\"containers\":[{\"name\":\"owner\",\"image\":\"" PRIVATE "\"}]");
    world_run(&w, 1000);
    w.rt.image_missing = false;
    w.rt.pull_error = "unreachable";
}

/* Why a new pod's container waits, or "Running". */
static const char *outcome(const char *image, const char *policy, const char *secret)
{
    static unsigned count;
    const char *name = arena_printf(&a, "p%u", count++);
    api_put_pod(&w, name, arena_printf(&a, "\"imagePullSecrets\":[{\"name\":\"%s\"}],\"containers\":[{\"name\":\"%s\","
                                           "\"image\":\"%s\",\"imagePullPolicy\":\"%s\"}]", secret, name, image, policy));
    world_run(&w, 1500);
    return api_text(&w, &a, "pods", "default", name,
                    rt_container(&w, name) ? "status.phase" : "status.containerStatuses.0.state.waiting.reason");
}

static void a_private_image_needs_credentials_that_were_verified(void **state)
{
    static const char *const names[] = {
        PRIVATE, "sha256:feed", "reg.example/app@sha256:0000000000000000000000000000000000000000000000000000000000000000"};
    (void)state;
    pull_private_image();
    put_login("copy", "\"auth\":\"dTpw\"");
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        assert_string_equal(outcome(names[i], "IfNotPresent", "absent"), "ErrImagePull");
        assert_string_equal(outcome(names[i], "Never", "wrong"), "ErrImageNeverPull");
        assert_string_equal(outcome(names[i], "Never", "copy"), "Running");
    }
    assert_string_equal(outcome("reg.example/other:v1", "Never", "right"), "ErrImageNeverPull");
    put_login("right", "\"username\":\"u\",\"password\":\"rotated\"");
    assert_string_equal(outcome(PRIVATE, "IfNotPresent", "right"), "Running");
}

static void a_private_image_restarts_while_its_secret_cannot_be_fetched(void **state)
{
    (void)state;
    pull_private_image();
    world_restart_node(&w);
    world_run(&w, 2000);
    w.api.down = true;
    rt_exit(&w, "owner", 1);
    world_run(&w, 60000);
    assert_int_equal(rt_count(&w, "container_start"), 2);
}

static void configure_images(const char *members)
{
    struct json *settings;
    assert_int_equal(json_parse(&a, str_of(arena_printf(&a, "{\"images\":{%s}}", members)), NULL, &settings, NULL), 0);
    w.settings = settings;
    world_restart_node(&w);
    world_run(&w, 2000);
}

static void the_policy_says_which_images_are_verified(void **state)
{
    (void)state;
    assert_string_equal(outcome(PRIVATE, "Never", "absent"), "Running");
    configure_images("\"pull_credentials_verification_policy\":\"AlwaysVerify\",\"verification_allowlist\":[\"reg.example/a\"]");
    assert_string_equal(outcome(PRIVATE, "Never", "absent"), "ErrImageNeverPull");
    assert_string_equal(outcome("reg.example/a/b:v1", "Never", "absent"), "Running");
    pull_private_image();
    configure_images("\"pull_credentials_verification_policy\":\"NeverVerify\"");
    assert_string_equal(outcome(PRIVATE, "Never", "absent"), "Running");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(keys_are_hosts_patterns_and_paths),
        cmocka_unit_test_setup_teardown(every_matching_login_is_handed_on_the_nearest_first, setup, teardown),
        cmocka_unit_test_setup_teardown(a_configuration_is_read_as_go_does, setup, teardown),
        cmocka_unit_test_setup_teardown(a_login_has_many_spellings, setup, teardown),
        cmocka_unit_test_setup_teardown(a_private_image_needs_credentials_that_were_verified, setup, teardown),
        cmocka_unit_test_setup_teardown(a_private_image_restarts_while_its_secret_cannot_be_fetched, setup, teardown),
        cmocka_unit_test_setup_teardown(the_policy_says_which_images_are_verified, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
