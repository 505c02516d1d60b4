/* Offline copies of a cache: when they are used, and when they must not be. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "kube/client/offline.h"
#include "script.h"

#define PODS "/api/v1/pods"
#define POD(name)                                                               \
    "{\"metadata\":{\"name\":\"" name "\",\"namespace\":\"ns\",\"uid\":\"" name \
    "\",\"resourceVersion\":\"5\"}}"
#define LIST(items) "{\"metadata\":{\"resourceVersion\":\"9\"},\"items\":[" items "]}"

static struct {
    struct script api;
    struct offline *offline;
    struct cache *cache;
    struct map files;
    bool full;
    unsigned writes, failures;
} w;

static int read_file(void *ctx, const char *name, struct buf *content, struct err *err)
{
    const char *text = map_get(ctx, str_of(name));
    if (!text)
        return err_set(err, E_NOT_FOUND, "%s", name);
    buf_puts(content, text);
    return 0;
}

static int remove_file(void *ctx, const char *name, struct err *err)
{
    (void)err;
    mem_free(map_remove(ctx, str_of(name)));
    return 0;
}

static int write_file(void *ctx, const char *name, struct str content, struct err *err)
{
    if (w.full)
        return err_set(err, E_NO_SPACE, "the disk is full");
    w.writes++;
    remove_file(ctx, name, err);
    return map_set(ctx, str_of(name), mem_strndup(content.p, content.n), NULL);
}

static int list_files(void *ctx, int (*fn)(void *arg, const char *name), void *arg)
{
    struct map_iter it;
    struct str key;
    void *value;
    char name[128];
    int rc = 0;
    for (map_iter_init(ctx, &it); rc == 0 && map_iter_next(ctx, &it, &key, &value);) {
        str_copy(name, sizeof name, key);
        rc = fn(arg, name);
    }
    return rc;
}

static void close_dir(void *ctx)
{
    (void)ctx;
}

static void warn(void *ctx, const char *reason, const char *message)
{
    (void)ctx, (void)message;
    w.failures += cstr_eq(reason, "OfflineCopyFailed");
}

static void pass(int64_t ms)
{
    for (int64_t done = 0; done < ms; done += 100)
        script_turn(&w.api, 100);
}

static void start(void)
{
    static const struct secret_dir_ops ops = {read_file, write_file, remove_file, list_files,
                                              close_dir};
    script_init(&w.api);
    const struct offline_options o = {.loop = w.api.loop, .dir = {&ops, &w.files}, .warn = warn};
    assert_int_equal(offline_new(&o, &w.offline), 0);
    assert_int_equal(cache_new(&w.api.client, PODS, NULL, NULL, &w.cache), 0);
    assert_int_equal(offline_track(w.offline, w.cache), 0);
    pass(100);
}

static void stop(void)
{
    cache_free(w.cache);
    offline_free(w.offline);
    script_done(&w.api);
}

static void reboot(void)
{
    stop();
    start();
}

static void respond(int status, const char *body)
{
    script_answer(script_find(&w.api, "GET", PODS "?limit"), status, body);
    pass(500);
}

static int setup(void **state)
{
    (void)state;
    memset(&w, 0, sizeof w);
    start();
    respond(200, LIST(POD("a") "," POD("b")));
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    stop();
    map_done(&w.files, mem_free);
    return mem_live_count() == 0 ? 0 : -1;
}

static void the_copy_is_used_until_a_list_replaces_it(void **state)
{
    (void)state;
    reboot();
    pass(OFFLINE_AFTER_MS - 1000);
    assert_false(cache_synced(w.cache));
    pass(2000);
    assert_true(cache_synced(w.cache) && cache_is_restored(w.cache));
    assert_int_equal(cache_count(w.cache), 2);
    w.writes = 0;
    respond(200, LIST(POD("b")));
    assert_false(cache_is_restored(w.cache));
    assert_null(cache_get(w.cache, "ns", "a"));
    assert_int_equal(w.writes, 0);
    reboot();
    pass(OFFLINE_AFTER_MS);
    assert_int_equal(cache_count(w.cache), 1);
}

static void a_rejected_node_restores_nothing(void **state)
{
    (void)state;
    reboot();
    respond(401, "{}");
    pass(2L * OFFLINE_AFTER_MS);
    assert_false(cache_synced(w.cache));
}

static void add_on_a_full_disk(void)
{
    struct script_call *watch = script_find(&w.api, "GET", PODS "?watch");
    w.full = true;
    script_head(watch, 200);
    script_data(watch, "{\"type\":\"ADDED\",\"object\":" POD("c") "}\n");
    pass(500);
    assert_int_equal(w.failures, 1);
}

static void an_incomplete_copy_is_not_used(void **state)
{
    (void)state;
    add_on_a_full_disk();
    reboot();
    pass(2L * OFFLINE_AFTER_MS);
    assert_false(cache_synced(w.cache));
}

static void a_failed_write_is_repeated(void **state)
{
    (void)state;
    add_on_a_full_disk();
    w.full = false;
    pass(31000);
    reboot();
    pass(OFFLINE_AFTER_MS);
    assert_int_equal(cache_count(w.cache), 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_copy_is_used_until_a_list_replaces_it, setup, teardown),
        cmocka_unit_test_setup_teardown(a_rejected_node_restores_nothing, setup, teardown),
        cmocka_unit_test_setup_teardown(an_incomplete_copy_is_not_used, setup, teardown),
        cmocka_unit_test_setup_teardown(a_failed_write_is_repeated, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
