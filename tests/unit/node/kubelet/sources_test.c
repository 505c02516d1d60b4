/* Which values of its Secrets and ConfigMaps a container starts with, and at what cost. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "fake_world.h"
#include "node/kubelet/volumes/sources.h"

#define VARIABLE "\"envFrom\":[{\"configMapRef\":{\"name\":\"cm\",\"optional\":true}}]"
#define APP      "\"containers\":[{\"name\":\"app\",\"image\":\"reg.example/i\"," VARIABLE "}]"
#define MOUNT    "\"volumeMounts\":[{\"name\":\"v\",\"mountPath\":\"/v\"}]"
#define VOLUME   "\"volumes\":[{\"name\":\"v\",\"configMap\":{\"name\":\"cm\"}}]"

static struct world w;
static struct arena a;

static void put_value(const char *value)
{
    api_put(&w, "configmaps", "default", "cm",
            arena_printf(&a, "{\"metadata\":{\"name\":\"cm\"},\"data\":{\"K\":\"%s\"}}", value));
}

static int setup(void **state)
{
    (void)state;
    world_init(&w);
    arena_init(&a, 1 << 24);
    world_start_node(&w);
    world_run(&w, 2000);
    put_value("old");
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    world_done(&w);
    arena_done(&a);
    return mem_live_count() == 0 ? 0 : -1;
}

static void run(const char *spec)
{
    api_put_pod(&w, "p", spec);
    world_run(&w, 200);
}

static void assert_started(unsigned times, const char *value)
{
    assert_int_equal(rt_count(&w, "container_start app"), times);
    assert_non_null(strstr(rt_container(&w, "app")->spec, arena_printf(&a, "\"K=%s\"", value)));
}

static unsigned fetches(void)
{
    return api_count(&w, "GET", "/configmaps/cm");
}

static void a_container_sees_what_its_init_container_wrote(void **state)
{
    (void)state;
    run("\"initContainers\":[{\"name\":\"first\",\"image\":\"i\"}]," APP);
    put_value("new");
    rt_exit(&w, "first", 0);
    world_run(&w, 200);
    assert_started(1, "new");
}

static void a_restart_finds_current_variables_and_files(void **state)
{
    (void)state;
    run(VOLUME "," APP);
    assert_started(1, "old");
    put_value("new");
    rt_exit(&w, "app", 0);
    world_run(&w, 200);
    assert_started(2, "new");
    assert_string_equal(w.rt.files, "K=new:644;");
    assert_null(strstr(strstr(buf_cstr(&w.rt.log), "attempt=1"), "volume_set"));
}

static void a_restart_finds_each_kind_of_volume_current(void **state)
{
    (void)state;
    static const char *const kinds[] = {
        "\"secret\":{\"secretName\":\"s\"}",
        "\"projected\":{\"sources\":[{\"secret\":{\"name\":\"s\"}}]}",
        "\"projected\":{\"sources\":[{\"configMap\":{\"name\":\"cm\"}}]}"};
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        const char *name = arena_printf(&a, "c%zu", i);
        put_value("old");
        api_put(&w, "secrets", "default", "s",
                "{\"metadata\":{\"name\":\"s\"},\"data\":{\"K\":\"b2xk\"}}");
        api_put_pod(&w, name,
                    arena_printf(&a,
                                 "\"volumes\":[{\"name\":\"v\",%s}],\"containers\":[{\"name\":\"%"
                                 "s\",\"image\":\"i\"," MOUNT "}]",
                                 kinds[i], name));
        world_run(&w, 200);
        put_value("new");
        api_put(&w, "secrets", "default", "s",
                "{\"metadata\":{\"name\":\"s\"},\"data\":{\"K\":\"bmV3\"}}");
        rt_exit(&w, name, 0);
        world_run(&w, 200);
        assert_string_equal(w.rt.files, "K=new:644;");
        api_delete_pod(&w, name, 0);
        world_run(&w, 5000);
    }
}

static void a_change_during_a_back_off_counts(void **state)
{
    (void)state;
    run(APP);
    rt_exit(&w, "app", 1);
    world_run(&w, 200);
    rt_exit(&w, "app", 1);
    world_run(&w, 9000);
    put_value("new");
    world_run(&w, 2000);
    assert_started(3, "new");
}

static void a_change_during_a_pull_counts(void **state)
{
    (void)state;
    w.rt.image_missing = w.rt.hold_pulls = true;
    run(APP);
    world_run(&w, 5000);
    put_value("new");
    w.rt.hold_pulls = false;
    world_run(&w, 3000);
    assert_started(1, "new");
}

static void put_pull_secret(const char *base64)
{
    api_put(&w, "secrets", "default", "login",
            arena_printf(&a, "{\"metadata\":{\"name\":\"login\"},\"data\":{\".dockercfg\":\"%s\"}}",
                         base64));
}

static void assert_pull_follows_secret(const char *spec)
{
    w.rt.image_missing = true;
    w.rt.pull_error = "unauthorized";
    put_pull_secret("e30=");
    run(arena_printf(&a, "\"imagePullSecrets\":[{\"name\":\"login\"}],%s", spec));
    world_run(&w, 5000);
    put_pull_secret("eyJyZWcuZXhhbXBsZSI6eyJhdXRoIjoiZFRwdyJ9fQ=="); /* for reg.example */
    world_run(&w, 7000);
    assert_int_equal(rt_count(&w, "image_pull"), 2);
    assert_int_equal(rt_count(&w, "auth=[{\"auth\":\"dTpw\"}]"), 1);
}

static void the_next_pull_has_the_current_secret(void **state)
{
    (void)state;
    assert_pull_follows_secret(APP);
}

static void the_next_pull_of_a_volume_has_the_current_secret(void **state)
{
    (void)state;
    assert_pull_follows_secret(
        "\"volumes\":[{\"name\":\"v\",\"image\":{\"reference\":\"reg.example/v\"}}],"
        "\"containers\":[{\"name\":\"app\",\"image\":\"i\","
        "\"volumeMounts\":[{\"name\":\"v\",\"mountPath\":\"/v\"}]}]");
}

static void a_change_of_the_pod_refreshes_its_volumes(void **state)
{
    (void)state;
    run(VOLUME "," APP);
    put_value("new");
    api_replace(&w, &a, "pods", "default", "p", "\"labels\"",
                "\"annotations\":{\"a\":\"1\"},\"labels\"");
    world_run(&w, 200);
    assert_string_equal(w.rt.files, "K=new:644;");
}

static void change_one_source_and_remove_another(void)
{
    api_put(&w, "secrets", "default", "s", "{\"metadata\":{\"name\":\"s\"}}");
    run("\"volumes\":[{\"name\":\"v\",\"projected\":{\"sources\":["
        "{\"configMap\":{\"name\":\"cm\"}},{\"secret\":{\"name\":\"s\"}},"
        "{\"downwardAPI\":{\"items\":[{\"path\":\"a\","
        "\"fieldRef\":{\"fieldPath\":\"metadata.annotations['a']\"}}]}}]}}]," APP);
    assert_string_equal(w.rt.files, "K=old:644;a=:644;");
    put_value("new");
    api_remove(&w, "secrets", "default", "s");
}

static void a_projected_volume_is_refreshed_whole_or_not_at_all(void **state)
{
    (void)state;
    change_one_source_and_remove_another();
    api_replace(&w, &a, "pods", "default", "p", "\"labels\"",
                "\"annotations\":{\"a\":\"1\"},\"labels\"");
    world_run(&w, 2000);
    assert_string_equal(w.rt.files, "K=old:644;a=:644;");
    assert_true(api_has_event(&w, "FailedMount", "secret \\\"s\\\" not found"));
    api_put(&w, "secrets", "default", "s", "{\"metadata\":{\"name\":\"s\"}}");
    world_run(&w, 5000);
    assert_string_equal(w.rt.files, "K=new:644;a=1:644;");
}

static void a_poll_of_one_source_does_not_update_a_broken_volume(void **state)
{
    (void)state;
    api_put_pod(&w, "earlier", "\"containers\":[{\"name\":\"c\",\"image\":\"i\"," VARIABLE "}]");
    world_run(&w, SOURCE_REFRESH_MS / 2);
    change_one_source_and_remove_another();
    world_run(&w, 2 * SOURCE_REFRESH_MS);
    assert_string_equal(w.rt.files, "K=old:644;a=:644;");
}

static void a_refusing_api_delays_no_restart(void **state)
{
    (void)state;
    run(VOLUME "," APP);
    w.api.down = true;
    rt_exit(&w, "app", 0);
    world_run(&w, 200);
    assert_started(2, "old");
}

static void a_silent_api_delays_a_pod_once(void **state)
{
    (void)state;
    run("\"containers\":[{\"name\":\"one\",\"image\":\"i\"},{\"name\":\"app\",\"image\":"
        "\"i\"," VARIABLE "}]");
    w.api.hangs = "/configmaps/";
    rt_exit(&w, "one", 0);
    rt_exit(&w, "app", 0);
    world_run(&w, SOURCE_WAIT_MS + 200);
    assert_started(2, "old");
    world_run(&w, 2000);
    assert_true(api_has_event(&w, "FailedToRefresh", "configmap \\\"cm\\\""));
}

static void a_deleted_object_stays_deleted_without_the_api(void **state)
{
    (void)state;
    run(APP);
    api_remove(&w, "configmaps", "default", "cm");
    world_run(&w, SOURCE_REFRESH_MS + 1000);
    w.api.down = true;
    world_run(&w, SOURCE_REFRESH_MS);
    rt_exit(&w, "app", 0);
    world_run(&w, 200);
    assert_int_equal(rt_count(&w, "container_start app"), 2);
    assert_null(strstr(rt_container(&w, "app")->spec, "\"K="));
}

static void a_pod_is_deleted_while_it_waits(void **state)
{
    (void)state;
    run(APP);
    w.api.hangs = "/configmaps/";
    rt_exit(&w, "app", 0);
    world_run(&w, 200);
    api_delete_pod(&w, "p", 30);
    world_run(&w, 2000);
    assert_null(api_get(&w, "pods", "default", "p"));
    assert_started(1, "old");
}

static void a_pod_a_start_and_each_idle_minute_cost_one_request(void **state)
{
    (void)state;
    run(VOLUME "," APP);
    assert_int_equal(fetches(), 2);
    world_run(&w, 10 * SOURCE_REFRESH_MS + 1000);
    assert_int_equal(fetches(), 12);
}

static void a_second_pod_sees_a_change_at_once(void **state)
{
    (void)state;
    run(APP);
    put_value("new");
    api_put_pod(&w, "q", APP);
    world_run(&w, 200);
    assert_started(2, "new");
}

static void a_container_sees_what_a_hook_before_it_wrote(void **state)
{
    (void)state;
    w.rt.keep_execs = true;
    run(VOLUME ",\"containers\":[{\"name\":\"one\",\"image\":\"i\"," MOUNT ","
               "\"lifecycle\":{\"postStart\":{\"exec\":{\"command\":[\"x\"]}}}},"
               "{\"name\":\"app\",\"image\":\"i\"," MOUNT "}]");
    put_value("new");
    rt_exec_exit(&w, 0);
    world_run(&w, 200);
    assert_int_equal(rt_count(&w, "container_start app"), 1);
    assert_string_equal(w.rt.files, "K=new:644;");
}

enum { MANY = 20 };

/* Each has a ConfigMap of its own, which it names twice. */
static const char *many_containers(const char *more)
{
    const char *list = "";
    for (int i = 0; i < MANY; i++) {
        const char *ref =
            arena_printf(&a, "{\"configMapRef\":{\"name\":\"own%d\",\"optional\":true}}", i);
        list = arena_printf(&a, "%s%s{\"name\":\"c%d\",\"image\":\"i\",\"envFrom\":[%s,%s]%s}",
                            list, i ? "," : "", i, ref, ref, more);
    }
    return list;
}

static void put_own_objects(void)
{
    for (int i = 0; i < MANY; i++)
        api_put(&w, "configmaps", "default", arena_printf(&a, "own%d", i),
                arena_printf(&a, "{\"metadata\":{\"name\":\"own%d\"}}", i));
}

static void a_start_fetches_only_what_the_container_uses(void **state)
{
    (void)state;
    put_own_objects();
    run(arena_printf(&a, "\"initContainers\":[%s]," APP, many_containers("")));
    for (int i = 0; i < MANY; i++) {
        rt_exit(&w, arena_printf(&a, "c%d", i), 0);
        world_run(&w, 200);
    }
    assert_started(1, "old");
    assert_int_equal(api_count(&w, "GET", "/configmaps/"), 2 * (MANY + 1));
}

static void containers_that_start_together_share_a_refresh_of_a_volume(void **state)
{
    (void)state;
    put_own_objects();
    run(arena_printf(&a, VOLUME ",\"containers\":[%s]", many_containers("," MOUNT)));
    world_run(&w, 2000);
    assert_int_equal(rt_count(&w, "container_start c"), MANY);
    assert_int_equal(fetches(), 2);
}

static void a_silent_api_delays_only_the_first_of_many(void **state)
{
    (void)state;
    put_own_objects();
    run(arena_printf(&a, "\"containers\":[%s]", many_containers("")));
    world_run(&w, 2000);
    w.api.hangs = "/configmaps/";
    for (int i = 0; i < MANY; i++)
        rt_exit(&w, arena_printf(&a, "c%d", i), 0);
    world_run(&w, SOURCE_WAIT_MS + 2000);
    assert_int_equal(rt_count(&w, "container_start c"), 2 * MANY);
}

#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(a_container_sees_what_its_init_container_wrote),
        T(a_restart_finds_current_variables_and_files),
        T(a_restart_finds_each_kind_of_volume_current),
        T(a_change_during_a_back_off_counts),
        T(a_change_during_a_pull_counts),
        T(the_next_pull_has_the_current_secret),
        T(the_next_pull_of_a_volume_has_the_current_secret),
        T(a_change_of_the_pod_refreshes_its_volumes),
        T(a_projected_volume_is_refreshed_whole_or_not_at_all),
        T(a_poll_of_one_source_does_not_update_a_broken_volume),
        T(a_refusing_api_delays_no_restart),
        T(a_silent_api_delays_a_pod_once),
        T(a_deleted_object_stays_deleted_without_the_api),
        T(a_pod_is_deleted_while_it_waits),
        T(a_pod_a_start_and_each_idle_minute_cost_one_request),
        T(a_second_pod_sees_a_change_at_once),
        T(a_container_sees_what_a_hook_before_it_wrote),
        T(a_start_fetches_only_what_the_container_uses),
        T(containers_that_start_together_share_a_refresh_of_a_volume),
        T(a_silent_api_delays_only_the_first_of_many),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
