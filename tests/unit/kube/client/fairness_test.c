/* One namespace cannot hold up a controller's work for the others. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "kube/client/controller.h"
#include "lib/base/str_buffer.h"
#include "script.h"

static struct script s;

/* Writes to the key as a path: once, or with a body 200 times. */
static int reconcile(void *body, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    (void)err;
    for (int i = 0; i < (body ? 200 : 1); i++)
        plan_create(p, key, body ? json_new_cstr(a, body) : NULL, NULL, PLAN_TOLERATE_NOTHING);
    return 0;
}

static struct controller *start(unsigned workers, int keys, char *body)
{
    struct controller *c;
    char key[32];
    script_init(&s);
    const struct controller_options o = {&s.client, "test", workers, reconcile, body};
    assert_int_equal(controller_new(&o, &c), 0);
    for (int i = 0; i < keys; i++) {
        STR_MUST_FORMAT(key, sizeof key, "Kind%d/a/%d", i, i);
        controller_enqueue(c, key);
    }
    script_turn(&s, 1);
    return c;
}

static void stop(struct controller *c)
{
    controller_free(c);
    script_done(&s);
    assert_int_equal(mem_live_count(), 0);
}

static void namespaces_take_turns(void **state)
{
    static const char *const order[] = {"Kind0/a/0", "Kind1/a/1", "b/0", "Kind2/a/2", "b/1"};
    struct controller *c = start(1, 100, NULL);
    (void)state;
    controller_enqueue(c, "b/0");
    controller_enqueue(c, "b/1");
    for (int i = 0; i < 5; i++) {
        script_turn(&s, 1);
        assert_int_equal(s.count, i + 1);
        assert_string_equal(s.calls[i].path, order[i]);
        script_answer(&s.calls[i], 201, "{}");
    }
    stop(c);
}

static void stuck_writes_of_one_namespace_leave_a_worker(void **state)
{
    struct controller *c = start(4, 100, NULL);
    (void)state;
    assert_int_equal(s.count, 4);
    controller_enqueue(c, "b/0");
    controller_enqueue(c, "c/0");
    script_turn(&s, 1);
    assert_int_equal(s.count, 5);
    assert_string_equal(s.calls[4].path, "b/0");
    stop(c);
}

static void a_large_plan_is_sent_in_batches(void **state)
{
    static char body[4000];
    (void)state;
    memset(body, 'x', sizeof body - 1);
    struct controller *c = start(4, 1, body);
    assert_in_range(s.count, 120, 140);
    for (int i = 0; i < s.count; i++)
        script_answer(&s.calls[i], 201, "{}");
    assert_int_equal(s.count, 200);
    stop(c);
}

static void a_refused_write_holds_up_no_later_batch(void **state)
{
    static char body[4000];
    (void)state;
    memset(body, 'x', sizeof body - 1);
    struct controller *c = start(4, 1, body);
    for (int i = 0; i < s.count; i++)
        script_answer(&s.calls[i], i ? 201 : 422, "{}");
    assert_int_equal(s.count, 200);
    stop(c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(namespaces_take_turns),
        cmocka_unit_test(stuck_writes_of_one_namespace_leave_a_worker),
        cmocka_unit_test(a_large_plan_is_sent_in_batches),
        cmocka_unit_test(a_refused_write_holds_up_no_later_batch),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
