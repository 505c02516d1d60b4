/* What a controller reports about keys that keep failing, and when it stops. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "kube/client/failing_keys.h"
#include "kube/client/plan_outcome.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/loop/failure_reporter.h"
#include "script.h"

static struct script s;
static struct controller *controller;
static struct map messages;
static bool broken;
static int status; /* of each write */
static unsigned reconciles;

static void keep(void *ctx, const char *id, const struct failure_report *r)
{
    const char *message = r ? r->message : NULL;
    (void)ctx;
    mem_free(map_remove(&messages, str_of(id)));
    if (message)
        assert_int_equal(map_set(&messages, str_of(id), mem_strdup(message), NULL), 0);
}

static bool is_reported(const char *text)
{
    struct map_iter it;
    void *message;
    for (map_iter_init(&messages, &it); map_iter_next(&messages, &it, NULL, &message);)
        if (strstr(message, text))
            return true;
    return false;
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    (void)ctx;
    (void)a;
    reconciles++;
    if (broken)
        return err_set(err, E_INVALID, "it is broken");
    if (status)
        plan_create(p, "/pods", NULL, NULL, PLAN_TOLERATE_NOTHING);
    if (strstr(key, "template"))
        plan_may_be_refused(p);
    return 0;
}

static void pass_seconds(int seconds)
{
    for (int step = 0; step < 10 * seconds; step++) {
        script_turn(&s, 100);
        for (int i = 0; i < s.count; i++)
            if (s.calls[i].open)
                script_answer(&s.calls[i], status ? status : 201, "{\"message\":\"no\"}");
    }
}

static int start(void **state)
{
    const struct controller_options o = {
        .client = &s.client, .name = "test", .reconcile = reconcile};
    (void)state;
    log_level_set(LOG_ERR);
    script_init(&s);
    *loop_failure_reporter(s.loop) = (struct failure_reporter){.report = keep};
    broken = false;
    status = 0;
    return controller_new(&o, &controller);
}

/* As when a member stops leading. */
static int stop(void **state)
{
    (void)state;
    controller_free(controller);
    assert_int_equal(messages.count, 0);
    map_done(&messages, NULL);
    script_done(&s);
    return mem_live_count() == 0 ? 0 : -1;
}

static void a_failure_is_reported_once_it_lasts_and_until_it_ends(void **state)
{
    (void)state;
    broken = true;
    for (int i = 0; i < 30; i++) { /* which drives the backoff to its maximum */
        controller_enqueue(controller, "shop/web");
        script_turn(&s, 1);
    }
    pass_seconds(FAILING_MS / 1000 - 1);
    assert_int_equal(messages.count, 0);
    pass_seconds(3);
    assert_true(is_reported("the controller test keeps failing on shop/web: it is broken"));
    pass_seconds(100);
    broken = false;
    pass_seconds(FAILING_RETRY_MS / 1000 + 2);
    assert_int_equal(messages.count, 0);
    reconciles = 0;
    pass_seconds(1100);
    assert_int_equal(reconciles, 0);
}

static void no_namespace_hides_another(void **state)
{
    char key[32];
    (void)state;
    broken = true;
    for (int i = 0; i < 100; i++) {
        STR_MUST_FORMAT(key, sizeof key, "red/%d", i);
        controller_enqueue(controller, key);
    }
    pass_seconds(60);
    controller_enqueue(controller, "blue/data");
    pass_seconds(5);
    for (int i = 0; i < 20; i++) {
        STR_MUST_FORMAT(key, sizeof key, "team%d/x", i);
        controller_enqueue(controller, key);
    }
    pass_seconds(5);
    controller_enqueue(controller, "/node1");
    pass_seconds(600);
    assert_int_equal(messages.count, FAILING_NAMESPACES + 2);
    assert_true(is_reported(" and 99 more: "));
    assert_true(is_reported(" blue/data: "));
    assert_true(is_reported(" and 18 more in further namespaces: "));
    assert_true(is_reported(" node1: "));
    broken = false;
    pass_seconds(FAILING_RETRY_MS / 1000 + 5);
    assert_int_equal(messages.count, 0);
}

static void only_a_refused_template_is_the_users_own_business(void **state)
{
    (void)state;
    status = 403;
    controller_enqueue(controller, "a/template");
    controller_enqueue(controller, "b/other");
    pass_seconds(45);
    assert_int_equal(messages.count, 1);
    assert_true(is_reported("b/other: POST /pods: no"));
    status = 500;
    pass_seconds(120);
    assert_true(is_reported("a/template"));
    status = 403;
    pass_seconds(20);
    assert_false(is_reported("a/template"));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, start, stop)
    const struct CMUnitTest tests[] = {
        TEST(a_failure_is_reported_once_it_lasts_and_until_it_ends),
        TEST(no_namespace_hides_another),
        TEST(only_a_refused_template_is_the_users_own_business),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
