/* A set of caches has caught up only when each of them has reached the current revision. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "kube/client/catch_up.h"
#include "script.h"

#define PODS        "/api/v1/pods?"
#define NODES       "/api/v1/nodes?"
#define REVISION    "/api/v1/namespaces?fieldSelector="
#define AT(version) "{\"metadata\":{\"resourceVersion\":\"" version "\"}}"
#define BOOKMARK(v) "{\"type\":\"BOOKMARK\",\"object\":" AT(v) "}\n"

static struct fixture {
    struct script s;
    struct cache_set *caches;
    struct catch_up *catch_up;
    int requests, done;
} f;

static void request_bookmarks(struct client *client)
{
    assert_ptr_equal(client, &f.s.client);
    f.requests++;
}

static void done(void *ctx)
{
    (void)ctx;
    f.done++;
}

static struct script_call *call(const char *path)
{
    struct script_call *c = script_find(&f.s, "GET", path);
    assert_non_null(c);
    return c;
}

static void answer(const char *path, int status, const char *body)
{
    script_answer(call(path), status, body);
    script_turn(&f.s, 30);
}

static void event(const char *path, const char *line)
{
    script_head(call(path), 200);
    script_data(call(path), line);
    script_turn(&f.s, 30);
}

static void begin(void)
{
    const struct catch_up_options o = {&f.s.client, f.caches, request_bookmarks, done, NULL};
    assert_int_equal(catch_up_new(&o, &f.catch_up), 0);
    script_turn(&f.s, 1);
}

static int set_up(void **state)
{
    struct cache *c = NULL;
    (void)state;
    memset(&f, 0, sizeof f);
    script_init(&f.s);
    assert_int_equal(cache_set_new(&f.s.client, &f.caches), 0);
    assert_int_equal(cache_set_get(f.caches, "/api/v1/pods", &c), 0);
    assert_int_equal(cache_set_get(f.caches, "/api/v1/nodes", &c), 0);
    script_turn(&f.s, 1);
    answer(PODS, 200, AT("10"));
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    catch_up_free(f.catch_up);
    assert_null(script_find(&f.s, "GET", REVISION));
    cache_set_free(f.caches);
    script_done(&f.s);
    return 0;
}

static void every_cache_must_reach_the_revision(void **state)
{
    (void)state;
    answer(NODES, 200, AT("10"));
    begin();
    answer(REVISION, 200, AT("20"));
    event(PODS, BOOKMARK("20"));
    event(NODES, BOOKMARK("19"));
    assert_int_equal(f.done, 0);
    assert_true(f.requests > 1);
    event(NODES, BOOKMARK("21"));
    assert_int_equal(f.done, 1);
    const int requests = f.requests;
    script_turn(&f.s, 1000);
    assert_int_equal(f.done, 1);
    assert_int_equal(f.requests, requests);
}

static void a_list_from_before_is_not_enough(void **state)
{
    (void)state;
    begin();
    answer(REVISION, 200, AT("20"));
    event(PODS, BOOKMARK("20"));
    assert_int_equal(f.done, 0);
    answer(NODES, 200, AT("10"));
    assert_int_equal(f.done, 0);
    event(NODES, BOOKMARK("20"));
    assert_int_equal(f.done, 1);
}

static void a_cache_that_must_list_again_is_awaited(void **state)
{
    (void)state;
    answer(NODES, 200, AT("10"));
    begin();
    answer(REVISION, 200, AT("20"));
    event(PODS, BOOKMARK("20") "{\"type\":\"ERROR\",\"object\":{\"code\":410}}\n");
    event(NODES, BOOKMARK("20"));
    assert_int_equal(f.done, 0);
    answer(PODS "limit", 200, AT("20"));
    assert_int_equal(f.done, 1);
}

static void a_back_off_ends_once_the_server_responds(void **state)
{
    (void)state;
    answer(NODES, 200, AT("20"));
    for (int i = 0; i < 12; i++) {
        script_turn(&f.s, 30000);
        answer(PODS, 503, "{}");
    }
    begin();
    answer(REVISION, 503, "{}");
    assert_null(script_find(&f.s, "GET", PODS));
    answer(REVISION, 200, AT("20"));
    answer(PODS "watch", 410, "{}");
    assert_int_equal(f.done, 0);
    answer(PODS "limit", 200, AT("20"));
    script_turn(&f.s, 30);
    assert_int_equal(f.done, 1);
}

static void it_can_be_freed_while_it_waits(void **state)
{
    (void)state;
    begin();
    call(REVISION);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(every_cache_must_reach_the_revision, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_list_from_before_is_not_enough, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_cache_that_must_list_again_is_awaited, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_back_off_ends_once_the_server_responds, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(it_can_be_freed_while_it_waits, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
