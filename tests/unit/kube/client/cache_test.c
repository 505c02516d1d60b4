/* List and watch: chunks, resuming, 410, indexes, late listeners; controllers that see their writes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>
#include <cmocka.h>

#include "lib/base/log.h"
#include "lib/base/prng.h"
#include "kube/client/cache_int.h"
#include "kube/client/controller.h"
#include "kube/client/queue_metrics.h"
#include "script.h"

struct seen {
    char text[1024];
};

static void changed(void *ctx, struct object *old, struct object *new)
{
    struct seen *s = ctx;
    size_t n = strlen(s->text);
    snprintf(s->text + n, sizeof s->text - n, "%s%s ", !old ? "+" : !new ? "-" : "=", new ? new->name : old->name);
}

static void synced(void *ctx)
{
    struct seen *s = ctx;
    size_t n = strlen(s->text);
    snprintf(s->text + n, sizeof s->text - n, "synced ");
}

static const struct cache_handlers handlers = {changed, synced};

#define POD(name, rv, label) \
    "{\"metadata\":{\"name\":\"" name "\",\"namespace\":\"ns\",\"uid\":\"u-" name "\",\"resourceVersion\":\"" rv "\",\"labels\":{\"l\":\"" label "\"}}}"
#define LIST(rv, token, items) \
    "{\"kind\":\"PodList\",\"apiVersion\":\"v1\",\"metadata\":{\"resourceVersion\":\"" rv "\",\"continue\":\"" token "\"},\"items\":[" items "]}"
#define EVENT(type, object) "{\"type\":\"" type "\",\"object\":" object "}\n"

static void by_label(const struct json *tree, void (*emit)(void *, const char *), void *arg)
{
    emit(arg, json_path_cstr(tree, "metadata.labels.l"));
}

static bool count_one(void *ctx, struct object *o)
{
    (void)o;
    ++*(int *)ctx;
    return true;
}

static int count(struct cache *c, const char *label)
{
    int n = 0;
    cache_index_each(c, "label", label, count_one, &n);
    return n;
}

static void by_label_twice(const struct json *tree, void (*emit)(void *, const char *), void *arg)
{
    by_label(tree, emit, arg);
    by_label(tree, emit, arg);
}

static bool index_has_memory;

static void by_label_with_memory(const struct json *tree, void (*emit)(void *, const char *), void *arg)
{
    if (index_has_memory)
        by_label(tree, emit, arg);
    else
        emit(arg, NULL);
}

static void an_index_without_memory_fails_the_list(void **state)
{
    struct script s;
    struct cache *c;
    (void)state;
    script_init(&s);
    assert_int_equal(cache_new(&s.client, "/api/v1/pods", NULL, NULL, &c), 0);
    assert_int_equal(cache_index_add(c, "label", by_label_with_memory), 0);
    for (int attempt = 0; attempt < 2; attempt++) {
        index_has_memory = attempt;
        script_turn(&s, 5000);
        script_answer(script_find(&s, "GET", "/api/v1/pods?"), 200, LIST("10", "", POD("a", "3", "x")));
        assert_int_equal(cache_synced(c), attempt);
    }
    assert_int_equal(count(c, "x"), 1);
    cache_free(c);
    script_done(&s);
}

static void by_letter(const struct json *tree, void (*emit)(void *, const char *), void *arg)
{
    for (const char *p = json_path_cstr(tree, "metadata.labels.l"); *p; p++)
        emit(arg, (char[]){*p, 0});
}

enum { MODEL_PODS = 4, MODEL_LETTERS = 26, MODEL_TEXT = 48 };

static void check_letters(const struct cache *c, const char *index, char texts[MODEL_PODS][MODEL_TEXT])
{
    for (char letter[2] = "a"; letter[0] < 'a' + MODEL_LETTERS; letter[0]++) {
        int wanted = 0, visited = 0;
        for (int pod = 0; pod < MODEL_PODS; pod++)
            wanted += strchr(texts[pod], letter[0]) != NULL;
        cache_index_each(c, index, letter, count_one, &visited);
        assert_int_equal(visited, wanted);
        assert_int_equal(cache_index_count(c, index, letter), wanted);
    }
}

static int apply_letters(struct cache *c, int pod, const char *letters)
{
    static char text[256];
    struct arena a CLEANUP_ARENA;
    struct json *tree;
    arena_init(&a, 1 << 20);
    snprintf(text, sizeof text, "{\"metadata\":{\"name\":\"p%d\",\"labels\":{\"l\":\"%s\"}}}", pod, letters);
    const int rc = json_parse(&a, str_of(text), NULL, &tree, NULL);
    return rc < 0 ? rc : cache_apply(c, tree, !letters[0]);
}

static void indexes_follow_values_that_come_go_and_repeat(void **state)
{
    struct script s;
    struct cache *c;
    struct prng prng;
    char texts[MODEL_PODS][MODEL_TEXT] = {""};
    (void)state;
    script_init(&s);
    prng_init(&prng, 1);
    assert_int_equal(cache_new(&s.client, "/api/v1/pods", NULL, NULL, &c), 0);
    assert_int_equal(cache_index_add(c, "first", by_letter), 0);
    for (int step = 0; step < 2000; step++) {
        const int pod = (int)prng_below(&prng, MODEL_PODS);
        size_t at = prng_below(&prng, strlen(texts[pod]) + 1);
        for (const size_t end = at + prng_below(&prng, MODEL_TEXT - at); at < end; at++)
            texts[pod][at] = (char)('a' + prng_below(&prng, MODEL_LETTERS));
        texts[pod][at] = 0;
        mem_fail_nth(prng_below(&prng, 16));
        const int rc = apply_letters(c, pod, texts[pod]);
        mem_fail_nth(0);
        if (rc < 0)
            assert_int_equal(apply_letters(c, pod, texts[pod]), 0);
        if (step == 100)
            assert_int_equal(cache_index_add(c, "late", by_letter), 0);
        check_letters(c, "first", texts);
        if (step >= 100)
            check_letters(c, "late", texts);
    }
    cache_free(c);
    script_done(&s);
}

struct walk {
    struct cache *cache;
    int visited;
};

static bool add_index(void *ctx, struct object *o)
{
    struct walk *w = ctx;
    (void)o;
    w->visited++;
    return cache_index_add(w->cache, "late", by_letter) == 0;
}

static void an_index_can_be_added_while_another_is_walked(void **state)
{
    struct script s;
    struct walk w = {0};
    (void)state;
    script_init(&s);
    assert_int_equal(cache_new(&s.client, "/api/v1/pods", NULL, NULL, &w.cache), 0);
    assert_int_equal(cache_index_add(w.cache, "first", by_letter), 0);
    for (int pod = 0; pod < MODEL_PODS; pod++)
        assert_int_equal(apply_letters(w.cache, pod, "abc"), 0);
    cache_index_each(w.cache, "first", "b", add_index, &w);
    assert_int_equal(w.visited, MODEL_PODS);
    cache_free(w.cache);
    script_done(&s);
}

static void an_object_takes_four_blocks_whatever_its_index_values(void **state)
{
    struct script s;
    struct cache *c;
    (void)state;
    script_init(&s);
    assert_int_equal(cache_new(&s.client, "/api/v1/pods", NULL, NULL, &c), 0);
    assert_int_equal(cache_index_add(c, "first", by_letter), 0);
    assert_int_equal(apply_letters(c, 0, "abcdefgh"), 0);
    const uint64_t before = mem_live_count();
    assert_int_equal(apply_letters(c, 1, "abcdefgh"), 0);
    assert_int_equal(mem_live_count() - before, 4);
    cache_free(c);
    script_done(&s);
}

static void a_cache_lists_in_chunks_watches_and_resumes(void **state)
{
    struct script s;
    struct cache *c;
    struct seen seen = {""};
    (void)state;
    script_init(&s);
    assert_int_equal(cache_new(&s.client, "/api/v1/pods", "spec.nodeName=a b", NULL, &c), 0);
    assert_int_equal(cache_index_add(c, "label", by_label_twice), 0);
    assert_int_equal(cache_listen(c, &handlers, &seen, NULL), 0);
    script_turn(&s, 1);
    struct script_call *list = script_find(&s, "GET", "/api/v1/pods?fieldSelector=spec.nodeName%3Da%20b&limit=500");
    assert_non_null(list);
    script_answer(list, 200, LIST("10", "tok/1", POD("a", "3", "x")));
    assert_false(cache_synced(c));
    script_turn(&s, 1);
    list = script_find(&s, "GET", "/api/v1/pods?fieldSelector=spec.nodeName%3Da%20b&limit=500&continue=tok%2F1");
    assert_non_null(list);
    script_answer(list, 200, LIST("10", "", POD("b", "9", "x")));
    assert_true(cache_synced(c));
    assert_string_equal(seen.text, "+a +b synced ");
    struct object *b = cache_get(c, "ns", "b");
    assert_non_null(strstr(b->json.p, "\"kind\":\"Pod\""));
    assert_int_equal(count(c, "x"), 2);

    script_turn(&s, 1);
    struct script_call *watch = script_find(&s, "GET", "/api/v1/pods?");
    assert_non_null(strstr(watch->path, "watch=1") ? watch : NULL);
    assert_non_null(strstr(watch->path, "resourceVersion=10"));
    script_head(watch, 200);
    script_data(watch, EVENT("MODIFIED", POD("a", "11", "y")) "{\"type\":\"ADDED\",\"obj");
    script_data(watch, "ect\":" POD("c", "12", "y") "}\n" EVENT("DELETED", POD("b", "13", "x")));
    assert_string_equal(seen.text, "+a +b synced =a +c -b ");
    assert_int_equal(count(c, "x"), 0);
    assert_int_equal(count(c, "y"), 2);
    script_data(watch, EVENT("BOOKMARK", "{\"metadata\":{\"resourceVersion\":\"50\"}}"));
    assert_int_equal(cache_revision(c), 50);

    script_end(watch, -E_CLOSED); /* lost: goes on from the last revision after a back-off */
    script_turn(&s, 1);
    assert_null(script_find(&s, "GET", "/api/v1/pods?"));
    script_turn(&s, 300);
    watch = script_find(&s, "GET", "/api/v1/pods?");
    assert_non_null(strstr(watch->path, "resourceVersion=50"));

    script_head(watch, 200); /* gone: lists again, and what vanished meanwhile is deleted */
    seen.text[0] = 0;
    script_data(watch, EVENT("ERROR", "{\"kind\":\"Status\",\"code\":410,\"reason\":\"Expired\"}"));
    script_turn(&s, 30000);
    list = script_find(&s, "GET", "/api/v1/pods?");
    assert_null(strstr(list->path, "watch=1"));
    script_answer(list, 200, LIST("99", "", POD("a", "11", "y")));
    assert_string_equal(seen.text, "-c synced ");
    assert_int_equal(cache_revision(c), 99);

    for (int outage = 0; outage < 3; outage++) { /* a bookmark ends the back-off */
        script_turn(&s, 25);
        assert_non_null(watch = script_find(&s, "GET", "/api/v1/pods?"));
        script_head(watch, 200);
        script_data(watch, EVENT("BOOKMARK", "{\"metadata\":{\"resourceVersion\":\"99\"}}"));
        script_end(watch, -E_CLOSED);
    }

    int refusals = 0; /* the cluster was restored to a lower revision */
    for (script_turn(&s, 25); (list = script_find(&s, "GET", "/api/v1/pods?")) && strstr(list->path, "watch=1");
         script_turn(&s, 30000)) {
        assert_in_range(++refusals, 1, 10);
        script_answer(list, 504, "{\"kind\":\"Status\",\"code\":504,\"reason\":\"Timeout\"}");
    }
    assert_true(refusals > 1); /* a member may only be behind */
    script_answer(list, 200, LIST("20", "", POD("a", "9", "y")));
    assert_int_equal(cache_revision(c), 20);
    assert_int_equal(cache_get(c, "ns", "a")->resource_version, 9);
    cache_free(c);
    script_done(&s);
}

static void a_failing_list_is_tried_again_with_patience(void **state)
{
    struct script s;
    struct cache *c;
    (void)state;
    script_init(&s);
    assert_int_equal(cache_new(&s.client, "/api/v1/pods", NULL, NULL, &c), 0);
    int64_t wait = 25;
    for (int i = 0; i < 5; i++, wait *= 2) {
        script_turn(&s, wait);
        struct script_call *list = script_find(&s, "GET", "/api/v1/pods?");
        assert_non_null(list);
        script_answer(list, i % 2 ? 200 : 500, i % 2 ? "not json" : "{}");
        script_turn(&s, wait / 2);
        assert_null(script_find(&s, "GET", "/api/v1/pods?"));
    }
    cache_free(c);
    script_done(&s);
}

static void caches_that_fail_together_retry_at_different_times(void **state)
{
    enum { CACHES = 20 };
    struct script s;
    struct cache *caches[CACHES];
    char path[32];
    (void)state;
    script_init(&s);
    for (int i = 0; i < CACHES; i++) {
        snprintf(path, sizeof path, "/apis/g%d/v1/things", i);
        assert_int_equal(cache_new(&s.client, path, NULL, NULL, &caches[i]), 0);
    }
    script_turn(&s, 1);
    assert_int_equal(s.count, CACHES);
    for (int i = 0; i < CACHES; i++)
        script_answer(&s.calls[i], 500, "{}");
    script_turn(&s, 22);
    assert_in_range(s.count, CACHES + 1, 2 * CACHES - 1);
    script_turn(&s, 3);
    assert_int_equal(s.count, 2 * CACHES);
    for (int i = 0; i < CACHES; i++)
        cache_free(caches[i]);
    script_done(&s);
}

static void a_late_listener_is_told_what_is_there(void **state)
{
    struct script s;
    struct cache *c;
    struct seen seen = {""};
    (void)state;
    script_init(&s);
    assert_int_equal(cache_new(&s.client, "/api/v1/pods", NULL, NULL, &c), 0);
    script_turn(&s, 1);
    script_answer(script_find(&s, "GET", "/api/v1/pods?"), 200, LIST("10", "", POD("a", "3", "x")));
    assert_int_equal(cache_listen(c, &handlers, &seen, NULL), 0);
    assert_string_equal(seen.text, "");
    script_turn(&s, 1);
    assert_string_equal(seen.text, "+a synced ");
    cache_free(c);
    script_done(&s);
}

/* ---- controllers ---- */

struct wish {
    struct cache *cache;
    int reconciles;
    bool warns;
};

/* Wants one pod "made" to exist. */
static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct wish *w = ctx;
    (void)key;
    (void)err;
    w->reconciles++;
    if (cache_get(w->cache, "ns", "made"))
        return 0;
    struct json *pod = json_new(a, JSON_OBJECT);
    json_set_path(a, pod, "metadata.name", json_new_cstr(a, "made"));
    plan_create(p, "/api/v1/namespaces/ns/pods", pod, w->cache, PLAN_TOLERATE_NOTHING);
    plan_event(p, pod, "Normal", "Made", "test", "made one");
    if (w->warns && w->reconciles == 1)
        plan_event_always(p, pod, "Warning", "Once", "test", "only the first reconcile says so");
    return 0;
}

static void a_controller_waits_to_see_its_own_write(void **state)
{
    struct script s;
    struct wish w = {0};
    struct controller *c;
    (void)state;
    script_init(&s);
    assert_int_equal(cache_new(&s.client, "/api/v1/pods", NULL, NULL, &w.cache), 0);
    struct controller_options o = {.client = &s.client, .name = "test", .reconcile = reconcile, .ctx = &w};
    assert_int_equal(controller_new(&o, &c), 0);
    assert_int_equal(controller_await(c, w.cache), 0);
    controller_enqueue(c, "ns/x");
    script_turn(&s, 1);
    assert_int_equal(w.reconciles, 0); /* not before the cache has synced */
    script_answer(script_find(&s, "GET", "/api/v1/pods?"), 200, LIST("10", "", ""));
    script_turn(&s, 10);
    struct script_call *create = script_find(&s, "POST", "/api/v1/namespaces/ns/pods");
    assert_non_null(create);
    assert_null(script_find(&s, "POST", "/api/v1/namespaces/default/events"));
    script_answer(create, 201, POD("made", "12", "z"));
    struct script_call *event = script_find(&s, "POST", "/api/v1/namespaces/default/events");
    assert_non_null(event); /* only after the write succeeded */
    script_answer(event, 500, "{}"); /* and its failure costs nothing */
    controller_enqueue(c, "ns/x");
    script_turn(&s, 50);
    assert_int_equal(w.reconciles, 1); /* the cache is at 10, the write at 12 */
    struct script_call *watch = script_find(&s, "GET", "/api/v1/pods?");
    script_head(watch, 200);
    script_data(watch, EVENT("ADDED", POD("made", "12", "z")));
    script_turn(&s, 50);
    assert_int_equal(w.reconciles, 2);
    assert_null(script_find(&s, "POST", "/api/v1/namespaces/ns/pods"));
    controller_free(c);
    cache_free(w.cache);
    script_done(&s);
}

static void many_keys_neither_poll_for_the_caches_nor_fill_a_turn(void **state)
{
    enum { KEYS = 1000 };
    struct script s;
    struct wish w = {0};
    struct controller *c;
    struct buf adds CLEANUP_BUF;
    char key[16];
    (void)state;
    script_init(&s);
    assert_int_equal(cache_new(&s.client, "/api/v1/pods", NULL, NULL, &w.cache), 0);
    struct controller_options o = {.client = &s.client, .name = "test", .reconcile = reconcile, .ctx = &w};
    assert_int_equal(controller_new(&o, &c), 0);
    assert_int_equal(controller_await(c, w.cache), 0);
    for (int i = 0; i < KEYS; i++) {
        snprintf(key, sizeof key, "ns/%d", i);
        controller_enqueue(c, key);
    }
    for (int i = 0; i < 10; i++)
        script_turn(&s, 10);
    buf_init(&adds, 256);
    controller_write_metric(c, QUEUE_ADDS, &adds);
    assert_string_equal(buf_cstr(&adds), "workqueue_adds_total{name=\"test\"} 1010\n");
    script_answer(script_find(&s, "GET", "/api/v1/pods?"), 200, LIST("10", "", POD("made", "9", "z")));
    script_turn(&s, 10);
    assert_in_range(w.reconciles, 1, KEYS / 10);
    for (int i = 0; i < KEYS / 50; i++)
        script_turn(&s, 0);
    assert_int_equal(w.reconciles, KEYS);
    controller_free(c);
    cache_free(w.cache);
    script_done(&s);
}

static void a_refused_write_brings_the_key_back(void **state)
{
    struct script s;
    struct wish w = {.warns = true};
    struct controller *c;
    (void)state;
    script_init(&s);
    assert_int_equal(cache_new(&s.client, "/api/v1/pods", NULL, NULL, &w.cache), 0);
    struct controller_options o = {.client = &s.client, .name = "test", .reconcile = reconcile, .ctx = &w};
    assert_int_equal(controller_new(&o, &c), 0);
    script_turn(&s, 1);
    script_answer(script_find(&s, "GET", "/api/v1/pods?"), 200, LIST("10", "", ""));
    controller_enqueue(c, "ns/x");
    script_turn(&s, 10);
    script_answer(script_find(&s, "POST", "/api/v1/namespaces/ns/pods"), 409,
                  "{\"kind\":\"Status\",\"reason\":\"Conflict\",\"message\":\"no\"}");
    struct script_call *warning = script_find(&s, "POST", "/api/v1/namespaces/default/events");
    assert_non_null(warning);
    script_answer(warning, 201, "{}");
    script_turn(&s, 100);
    assert_null(script_find(&s, "POST", "/api/v1/namespaces/default/events")); /* nothing was made */
    assert_int_equal(w.reconciles, 2);
    assert_non_null(script_find(&s, "POST", "/api/v1/namespaces/ns/pods"));
    controller_free(c); /* with a write under way */
    cache_free(w.cache);
    script_done(&s);
}

struct write_case {
    const char *method, *message;
    bool cached, reported;
};

struct writer {
    const struct write_case *write;
    struct cache *cache;
    bool told;
};

static int write_then_create(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct writer *w = ctx;
    const struct cache *seen = w->write->cached ? w->cache : NULL;
    struct json *pod = json_new(a, JSON_OBJECT);
    (void)key, (void)err;
    w->told = plan_failure(p, w->write->method) != NULL;
    json_set_path(a, pod, "metadata.name", json_new_cstr(a, "x"));
    if (cstr_eq(w->write->method, "PUT"))
        plan_update(p, "/first", pod, seen);
    else if (cstr_eq(w->write->method, "PATCH"))
        plan_patch(p, "/first", "application/merge-patch+json", pod, seen, PLAN_TOLERATE_NOTHING);
    else
        plan_create(p, "/first", pod, seen, PLAN_TOLERATE_NOTHING);
    plan_event_failed(p, pod, "Failed", "test", "Failed to write");
    plan_barrier(p);
    plan_create(p, "/second", pod, NULL, PLAN_TOLERATE_NOTHING);
    return 0;
}

static void check_not_found(const struct write_case *write)
{
    struct script s;
    struct writer w = {.write = write};
    struct controller *c;
    char text[256];
    int log[2];
    script_init(&s);
    assert_int_equal(cache_new(&s.client, "/api/v1/pods", NULL, NULL, &w.cache), 0);
    struct controller_options o = {.client = &s.client, .name = "test", .reconcile = write_then_create, .ctx = &w};
    assert_int_equal(controller_new(&o, &c), 0);
    controller_enqueue(c, "ns/x");
    script_turn(&s, 10);
    assert_int_equal(pipe(log), 0);
    log_init("test", log[1], LOG_WARN);
    snprintf(text, sizeof text, "{\"kind\":\"Status\",\"reason\":\"NotFound\",\"message\":\"%s\"}", write->message);
    script_answer(script_find(&s, write->method, "/first"), 404, text);
    log_init("test", STDERR_FILENO, LOG_INFO);
    close(log[1]);
    assert_int_equal(read(log[0], text, sizeof text) > 0, write->reported);
    close(log[0]);
    assert_int_equal(script_find(&s, "POST", "/api/v1/namespaces/default/events") != NULL, write->reported);
    script_turn(&s, 100);
    assert_non_null(script_find(&s, write->method, "/first"));
    assert_int_equal(w.told, write->reported);
    assert_null(script_find(&s, "POST", "/second"));
    controller_free(c);
    cache_free(w.cache);
    script_done(&s);
}

static void a_write_to_a_deleted_object_stops_the_plan_without_a_warning(void **state)
{
    static const struct write_case cases[] = {
        {"PUT", "pods x not found", .cached = true},
        {"PUT", "pods x not found", .cached = false},
        {"PATCH", "pods x not found", .cached = true},
        {"PATCH", "pods x not found", .cached = false, .reported = true},
        {"POST", "namespaces ns not found", .cached = true, .reported = true},
        {"PUT", "the server could not find the requested resource", .cached = true, .reported = true},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        check_not_found(&cases[i]);
}

static void reply(void *ctx, const struct client_reply *r)
{
    char *out = ctx;
    snprintf(out, 256, "%d %s %s", r->rc, r->reason, r->message);
}

static void error_answers_carry_code_reason_and_message(void **state)
{
    struct script s;
    char out[256] = "";
    (void)state;
    script_init(&s);
    struct client_request r = {.method = "GET", .path = "/x"};
    assert_int_equal(client_do(&s.client, &r, reply, out, NULL), 0);
    script_answer(script_find(&s, "GET", "/x"), 409,
                  "{\"kind\":\"Status\",\"reason\":\"AlreadyExists\",\"message\":\"pods \\\"a\\\" already exists\"}");
    char want[256];
    snprintf(want, sizeof want, "%d AlreadyExists pods \"a\" already exists", -E_EXISTS);
    assert_string_equal(out, want);
    assert_int_equal(client_do(&s.client, &r, reply, out, NULL), 0);
    script_answer(script_find(&s, "GET", "/x"), 502, "<html>");
    assert_non_null(strstr(out, "status 502"));
    script_done(&s);
}

static int reconcile_for_3_ms(void *script, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    (void)key, (void)a, (void)p, (void)err;
    ((struct script *)script)->now_ns += 3000000;
    return 0;
}

static void slow_controllers_share_one_time_slice(void **state)
{
    static struct script s;
    struct controller *all[10];
    (void)state;
    script_init(&s);
    const struct controller_options o = {.client = &s.client, .name = "slow", .reconcile = reconcile_for_3_ms, .ctx = &s};
    for (int i = 0; i < 10; i++) {
        assert_int_equal(controller_new(&o, &all[i]), 0);
        for (char key[] = "a"; key[0] < 'k'; key[0]++)
            controller_enqueue(all[i], key);
    }
    const int64_t start_ns = s.now_ns;
    for (int turn = 0; turn < 100; turn++) {
        const int64_t before_ns = s.now_ns;
        assert_int_equal(loop_turn(s.loop, 0), 0);
        assert_in_range(s.now_ns - before_ns, 0, 20000000);
    }
    assert_int_equal(s.now_ns - start_ns, 100 * 3000000);
    for (int i = 0; i < 10; i++)
        controller_free(all[i]);
    script_done(&s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_cache_lists_in_chunks_watches_and_resumes),
        cmocka_unit_test(an_index_without_memory_fails_the_list),
        cmocka_unit_test(indexes_follow_values_that_come_go_and_repeat),
        cmocka_unit_test(an_index_can_be_added_while_another_is_walked),
        cmocka_unit_test(an_object_takes_four_blocks_whatever_its_index_values),
        cmocka_unit_test(a_failing_list_is_tried_again_with_patience),
        cmocka_unit_test(caches_that_fail_together_retry_at_different_times),
        cmocka_unit_test(a_late_listener_is_told_what_is_there),
        cmocka_unit_test(a_controller_waits_to_see_its_own_write),
        cmocka_unit_test(many_keys_neither_poll_for_the_caches_nor_fill_a_turn),
        cmocka_unit_test(slow_controllers_share_one_time_slice),
        cmocka_unit_test(a_refused_write_brings_the_key_back),
        cmocka_unit_test(a_write_to_a_deleted_object_stops_the_plan_without_a_warning),
        cmocka_unit_test(error_answers_carry_code_reason_and_message),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
