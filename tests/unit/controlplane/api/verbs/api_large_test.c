/* Large objects and collections: bounded steps, bounded memory, and the same bytes in every form.
 */
#include "../api_fixture.h"

#include <stdio.h>

#include "controlplane/api/reply.h"
#include "controlplane/api/server.h"
#include "kube/schema/protobuf/protobuf.h"
#include "lib/codec/yaml/yaml.h"

#define SECRETS   "/api/v1/namespaces/default/secrets"
#define PROTOBUF  "application/vnd.kubernetes.protobuf"
#define TABLE     "application/json;as=Table;g=meta.k8s.io;v=v1"
#define PARTIAL   "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"
#define TEXT(...) arena_printf(&f->arena, __VA_ARGS__)

enum {
    KIB = 1024,
    QUOTA = 4096 * KIB,
    COUNT = 12,
    SIZE = 150 * KIB,
    STALLED = 1 << 20,
    CLIENTS = 30
};

static int setup(void **state)
{
    fixture_setup(state);
    struct fixture *f = *state;
    struct prng prng;
    f->node.options.quota_bytes = QUOTA;
    fixture_restart(f);
    prng_init(&prng, 1);
    unsigned char *bytes = arena_alloc(&f->arena, SIZE + 2 * COUNT);
    char *text = arena_alloc(&f->arena, base64_encoded_size(SIZE + COUNT));
    for (size_t i = 0; i < SIZE + 2 * COUNT; i++)
        bytes[i] = (unsigned char)prng_below(&prng, 256);
    for (int i = 0; i < COUNT; i++) {
        base64_encode(text, bytes + i, i ? SIZE + (size_t)i : 20 * KIB);
        expect(ask(f, "POST", SECRETS,
                   TEXT("{\"metadata\":{\"name\":\"s%02d\"},\"data\":{\"a\":\"YQ==\",\"m\":\"%s\","
                        "\"z\":\"\"}}",
                        i, text)),
               201);
    }
    return 0;
}

static void change(struct fixture *f, int number)
{
    expect(ask(f, "PATCH", TEXT(SECRETS "/s%02d", number),
               TEXT("{\"metadata\":{\"labels\":{\"at\":\"%lld\"}}}",
                    (long long)store_revision(f->node.store))),
           200);
}

static void change_all(struct fixture *f)
{
    for (int i = 0; i < COUNT; i++)
        change(f, i);
}

static const char *watch_from_now(struct fixture *f, const char *path)
{
    return TEXT("%s?watch=1&resourceVersion=%lld", path, (long long)store_revision(f->node.store));
}

static uint64_t held_bytes(struct fixture *f)
{
    struct store_stats stats;
    store_stats(f->node.store, &stats);
    return stats.held_bytes;
}

static void read_on(struct fixture *f, struct answer *a)
{
    a->waiting = 0;
    api_request_drained(a->request);
    fixture_turn(f, 50);
}

static void expect_bytes(const struct answer *a, struct buf *wanted)
{
    expect(a, 200);
    assert_int_equal(buf_len(&a->body), buf_len(wanted));
    assert_true(str_eq(buf_str(&a->body), buf_str(wanted)));
    buf_clear(wanted);
}

static void streamed_responses_equal_their_trees(void **state)
{
    static const char *const targets[] = {SECRETS "?limit=4", SECRETS "?limit=1",
                                          SECRETS "?labelSelector=none", SECRETS "/s01?",
                                          SECRETS "/s02?"};
    struct fixture *f = *state;
    struct buf wanted CLEANUP_BUF;
    buf_init(&wanted, LIMIT_REQUEST_ARENA);
    for (size_t i = 0; i < sizeof targets / sizeof *targets; i++) {
        const char *target = TEXT("%s&resourceVersionMatch=Exact&resourceVersion=%lld", targets[i],
                                  (long long)store_revision(f->node.store));
        const struct json *tree = ask(f, "GET", target, NULL)->json;
        assert_int_equal(protobuf_put_tree(&wanted, tree), 0);
        expect_bytes(ask_with(f, NULL, "GET", target, NULL, PROTOBUF, NULL), &wanted);
        if (!json_get(tree, "items"))
            continue;
        yaml_write(&wanted, tree);
        expect_bytes(ask_with(f, NULL, "GET", target, NULL, "application/yaml", NULL), &wanted);
        json_write_pretty(&wanted, tree);
        buf_putc(&wanted, '\n');
        expect_bytes(ask(f, "GET", TEXT("%s&pretty=true", target), NULL), &wanted);
    }
    struct answer *json = open_stream(f, SECRETS "?watch=1", NULL);
    struct answer *protobuf = open_stream(f, SECRETS "?watch=1", PROTOBUF);
    change(f, 1);
    expect(ask(f, "DELETE", SECRETS "/s01", NULL), 200);
    fixture_turn(f, 20);
    for (int i = 0; i < COUNT + 2; i++) {
        const struct json *e = event(f, json, i);
        assert_int_equal(
            protobuf_put_event(&wanted, json_path_cstr(e, "type"), json_get(e, "object")), 0);
    }
    expect_bytes(protobuf, &wanted);
    answer_free(json);
    answer_free(protobuf);
}

/* Returns the bytes that the clients received. */
static size_t expect_bounded_turns(struct fixture *f, struct answer **clients)
{
    size_t total = 0;
    for (int turn = 0; turn < 300; turn++) {
        size_t bytes = 0;
        for (int i = 0; i < CLIENTS; i++) {
            bytes += buf_len(&clients[i]->body);
            buf_clear(&clients[i]->body);
        }
        assert_in_range(bytes, 0, 2 * PACER_TURN_COST);
        total += bytes;
        fixture_turn(f, 1);
    }
    return total;
}

static void all_clients_together_get_a_bounded_part_of_a_turn(void **state)
{
    static const char *const targets[] = {SECRETS "?limit=3", SECRETS "/s01",
                                          SECRETS "?watch=1&fieldSelector=metadata.name=s01"};
    struct fixture *f = *state;
    struct answer *clients[CLIENTS];
    for (size_t t = 0; t < sizeof targets / sizeof *targets; t++) {
        for (int i = 0; i < CLIENTS; i++)
            clients[i] = begin(f, "GET", targets[t], NULL);
        assert_true(expect_bounded_turns(f, clients) > CLIENTS * SIZE / 3 * 4);
        if (!clients[0]->ended) {
            change(f, 1);
            assert_true(expect_bounded_turns(f, clients) > CLIENTS * SIZE / 3 * 4);
        }
        for (int i = 0; i < CLIENTS; i++)
            answer_free(clients[i]);
    }
    struct answer *dry = begin(f, "DELETE", SECRETS "?dryRun=All", NULL);
    fixture_turn(f, COUNT / 2);
    assert_int_equal(dry->status, 0);
    fixture_turn(f, 50);
    expect(dry, 200);
    answer_free(dry);
}

static void a_continue_token_holds_only_its_own_objects_up_to_a_bound(void **state)
{
    struct fixture *f = *state;
    const char *namespaces =
        at(ask(f, "GET", "/api/v1/namespaces?limit=1", NULL), "metadata.continue");
    struct store_value *old =
        store_value_ref(store_get(f->node.store, STR("/core/secrets/default/s01")));
    change(f, 1);
    const char *secrets = at(ask(f, "GET", SECRETS "?limit=1", NULL), "metadata.continue");
    struct answer *list = open_slow_stream(f, SECRETS, STALLED);
    struct answer *watch = open_slow_stream(f, SECRETS "?watch=1", STALLED);
    change(f, 2);
    assert_in_range(held_bytes(f), SIZE, 2 * SIZE); /* once for all three */
    for (int i = 0; i < 3 * COUNT; i++) {
        change(f, i % COUNT);
        assert_in_range(held_bytes(f), 0, QUOTA / 2);
    }
    assert_int_equal(old->refs, 1);
    store_value_unref(old);
    expect(ask(f, "GET", TEXT("/api/v1/namespaces?continue=%s", namespaces), NULL), 200);
    struct answer *a = ask(f, "GET", TEXT(SECRETS "?continue=%s", secrets), NULL);
    expect(a, 410);
    a = ask_with(f, NULL, "GET", TEXT(SECRETS "?continue=%s", at(a, "metadata.continue")), NULL,
                 PARTIAL, NULL);
    assert_int_equal(json_count(json_get(a->json, "items")), COUNT - 1);
    read_on(f, list);
    assert_true(list->ended && !str_ends(buf_str(&list->body), STR("]}\n")));
    read_on(f, watch);
    assert_int_equal(json_path_i64(event(f, watch, 1), "object.code", 0), 410);
    answer_free(list);
    answer_free(watch);
}

static void large_writes_expire_only_their_own_watches(void **state)
{
    struct fixture *f = *state;
    const char *namespaces = watch_from_now(f, "/api/v1/namespaces");
    const char *services = watch_from_now(f, "/api/v1/services");
    struct answer *slow = open_slow_stream(f, watch_from_now(f, SECRETS), STALLED);
    struct answer *stalled = open_slow_stream(f, watch_from_now(f, SECRETS), STALLED);
    expect(ask(f, "POST", "/api/v1/namespaces", "{\"metadata\":{\"name\":\"new\"}}"), 201);
    change_all(f);
    assert_in_range(buf_len(&slow->body), 1, 64 * KIB);
    read_on(f, slow);
    change_all(f);
    change_all(f);
    struct answer *a = open_stream(f, namespaces, NULL);
    assert_string_equal(json_path_cstr(event(f, a, 0), "object.metadata.name"), "new");
    answer_free(a);
    for (int i = 0; i < 3 * COUNT; i++)
        assert_string_equal(json_path_cstr(event(f, slow, i), "object.metadata.name"),
                            TEXT("s%02d", i % COUNT));
    assert_null(event(f, slow, 3 * COUNT));
    read_on(f, stalled);
    assert_int_equal(json_path_i64(event(f, stalled, 1), "object.code", 0), 410);
    change_all(f); /* more events than the history keeps */
    a = open_stream(f, services, NULL);
    assert_true(!a->ended && !buf_len(&a->body));
    answer_free(a);
    answer_free(slow);
    answer_free(stalled);
}

static void stalled_readers_give_way_when_memory_is_used_up(void **state)
{
    enum { READERS = PACER_UNSENT_BYTES / (256 * KIB) + 10 };
    struct fixture *f = *state;
    struct answer *readers[READERS];
    for (int i = 0; i < READERS; i++)
        readers[i] = open_slow_stream(f, SECRETS "?pretty=true&limit=2", STALLED);
    assert_in_range(f->api->pacer.buffer_bytes, PACER_UNSENT_BYTES, PACER_UNSENT_BYTES + 256 * KIB);
    struct answer *healthy = open_stream(f, SECRETS, TABLE);
    expect(ask(f, "GET", "/api/v1/namespaces", NULL), 200);
    for (int i = 0; i <= PACER_STALLED_S; i++)
        fixture_pass(f, 1000);
    fixture_turn(f, 100);
    expect(healthy, 200);
    assert_true(healthy->ended && readers[0]->ended && !readers[READERS - 1]->ended);
    answer_free(healthy);
    for (int i = 0; i < READERS; i++)
        answer_free(readers[i]);
    assert_int_equal(f->api->pacer.buffer_bytes + f->api->request_bytes, 0);
}

static void act_as_another_user(struct fixture *f, bool another)
{
    f->impersonate = another ? "jane" : NULL;
    f->impersonate_group = another ? "system:masters" : NULL;
}

static void stalled_readers_do_not_delay_another_user(void **state)
{
    enum { READERS = PACER_UNSENT_BYTES / (256 * KIB) + 10 };
    struct fixture *f = *state;
    struct answer *readers[READERS];
    for (int i = 0; i < READERS; i++)
        readers[i] = open_slow_stream(f, SECRETS "?pretty=true&limit=2", STALLED);
    act_as_another_user(f, true);
    expect(ask(f, "GET", SECRETS, NULL), 200);
    for (int i = 0; i < READERS; i++)
        answer_free(readers[i]);
}

static void paged_lists_do_not_expire_those_of_another_user(void **state)
{
    struct fixture *f = *state;
    const char *next =
        TEXT("/api/v1/namespaces?limit=1&continue=%s",
             at(ask(f, "GET", "/api/v1/namespaces?limit=1", NULL), "metadata.continue"));
    act_as_another_user(f, true);
    for (int i = 0; i < 100; i++) {
        expect(ask(f, "POST", "/api/v1/namespaces", "{\"metadata\":{\"generateName\":\"n\"}}"),
               201);
        expect(ask(f, "GET", "/api/v1/namespaces?limit=1", NULL), 200);
    }
    act_as_another_user(f, false);
    expect(ask(f, "GET", next, NULL), 200);
}

static void a_collection_is_deleted_whatever_its_size(void **state)
{
    struct fixture *f = *state;
    struct answer *a = ask(f, "DELETE", SECRETS "?limit=3&dryRun=All", NULL);
    assert_int_equal(json_count(json_get(a->json, "items")), 3);
    a = begin(f, "DELETE", SECRETS, NULL);
    expect(ask(f, "POST", SECRETS, "{\"metadata\":{\"name\":\"younger\"}}"), 201);
    fixture_turn(f, 200);
    expect(a, 200);
    assert_non_null(strstr(a->warning, "12 objects are too large"));
    answer_free(a);
    assert_int_equal(json_count(json_get(ask(f, "DELETE", SECRETS, NULL)->json, "items")), 1);
}

static void large_writes_wait_for_the_memory_of_others(void **state)
{
    enum { WRITERS = 20 };
    struct fixture *f = *state;
    struct answer *writers[WRITERS];
    for (int i = 0; i < WRITERS; i++)
        writers[i] = begin(f, "POST", SECRETS,
                           TEXT("{\"metadata\":{\"name\":\"w%d\"}}%*s", i, 2048 * KIB, ""));
    struct answer *large = begin(f, "PATCH", SECRETS "/s01", "{}");
    expect(ask(f, "POST", SECRETS, "{\"metadata\":{\"name\":\"small\"}}"), 201);
    fixture_turn(f, 200);
    expect(writers[0], 201);
    expect(writers[WRITERS - 1], 429);
    expect(large, 429);
    assert_non_null(
        strstr(buf_cstr(&ask(f, "GET", "/problems", NULL)->body), "admin holds the most"));
    fixture_pass(f, SHARE_REPORTED_MS + 1000);
    assert_null(strstr(buf_cstr(&ask(f, "GET", "/problems", NULL)->body), "holds the most"));
    change(f, 1);
    answer_free(large);
    for (int i = 0; i < WRITERS; i++)
        answer_free(writers[i]);
}

static void large_writes_take_turns(void **state)
{
    struct fixture *f = *state;
    struct answer *writers[COUNT];
    fixture_turn(f, 2);
    for (int i = 1; i < COUNT; i++)
        writers[i] = begin(f, "PATCH", TEXT(SECRETS "/s%02d", i),
                           "{\"metadata\":{\"labels\":{\"a\":\"b\"}}}");
    assert_in_range(store_pending_bytes(f->node.store), SIZE, 2 * SIZE);
    answer_free(writers[COUNT - 1]); /* its client leaves while it waits */
    expect(ask(f, "POST", SECRETS, "{\"metadata\":{\"name\":\"small\"}}"), 201);
    assert_false(writers[COUNT - 2]->ended);
    f->api->request_bytes += 64 * KIB * KIB; /* as if others waited for a webhook */
    fixture_turn(f, 50);
    assert_false(writers[COUNT - 2]->ended);
    f->api->request_bytes -= 64 * KIB * KIB;
    fixture_pass(f, 100);
    fixture_turn(f, 200);
    for (int i = 1; i < COUNT - 1; i++) {
        expect(writers[i], 200);
        answer_free(writers[i]);
    }
    assert_string_equal(
        at(ask(f, "GET", TEXT(SECRETS "/s%02d", COUNT - 1), NULL), "metadata.labels.a"), "");
}

static void metrics_are_written_as_their_client_reads(void **state)
{
    static const char last[] = "apiserver_response_sizes_count{";
    struct fixture *f = *state;
    struct answer *a = open_slow_stream(f, "/metrics", STALLED);
    fixture_turn(f, 10);
    assert_null(strstr(buf_cstr(&a->body), last));
    read_on(f, a);
    assert_true(a->ended);
    assert_non_null(strstr(buf_cstr(&a->body), last));
    answer_free(a);
}

int main(void)
{
#define T(x) cmocka_unit_test_setup_teardown(x, setup, fixture_teardown)
    const struct CMUnitTest tests[] = {
        T(streamed_responses_equal_their_trees),
        T(all_clients_together_get_a_bounded_part_of_a_turn),
        T(a_continue_token_holds_only_its_own_objects_up_to_a_bound),
        T(large_writes_expire_only_their_own_watches),
        T(stalled_readers_give_way_when_memory_is_used_up),
        T(a_collection_is_deleted_whatever_its_size),
        T(large_writes_wait_for_the_memory_of_others),
        T(large_writes_take_turns),
        T(stalled_readers_do_not_delay_another_user),
        T(paged_lists_do_not_expire_those_of_another_user),
        T(metrics_are_written_as_their_client_reads),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
