/* WATCH: resuming, selectors, bookmarks, expiry, bounds; and the in-process client. */
#include "../api_fixture.h"

#include <stdio.h>
#include <string.h>

#define MAPS "/api/v1/namespaces/default/configmaps"

static void make_map(struct fixture *f, const char *name, const char *labels)
{
    char body[300];
    snprintf(body, sizeof body,
             "{\"metadata\":{\"name\":\"%s\",\"labels\":%s},\"data\":{\"k\":\"v\"}}", name, labels);
    expect(ask(f, "POST", MAPS, body), 201);
}

static void expect_event(struct fixture *f, struct answer *a, int n, const char *type,
                         const char *name)
{
    struct json *e = event(f, a, n);
    if (!e)
        fail_msg("no event %d in: %.*s", n, (int)buf_len(&a->body), buf_str(&a->body).p);
    assert_string_equal(json_path_cstr(e, "type"), type);
    assert_string_equal(json_path_cstr(e, "object.metadata.name"), name);
}

static void a_watch_resumes_at_a_revision_without_a_gap(void **state)
{
    struct fixture *f = *state;
    char target[200];
    snprintf(target, sizeof target, MAPS "?watch=1&resourceVersion=%lld",
             (long long)store_revision(f->node.store));
    make_map(f, "a", "{}");
    expect(ask(f, "PUT", MAPS "/a", "{\"metadata\":{\"name\":\"a\"},\"data\":{\"k\":\"w\"}}"), 200);
    struct answer *w = open_stream(f, target, NULL);
    expect(w, 200);
    expect_event(f, w, 0, "ADDED", "a");
    expect_event(f, w, 1, "MODIFIED", "a");
    expect(ask(f, "DELETE", MAPS "/a", NULL), 200);
    fixture_turn(f, 5);
    expect_event(f, w, 2, "DELETED", "a");
    /* A deleted object carries the revision of its deletion, so that a watch can go on from there.
     */
    char now[30];
    snprintf(now, sizeof now, "%lld", (long long)store_revision(f->node.store));
    assert_string_equal(json_path_cstr(event(f, w, 2), "object.metadata.resourceVersion"), now);
    assert_string_equal(json_path_cstr(event(f, w, 0), "object.kind"), "ConfigMap");
    assert_null(event(f, w, 3));
    answer_free(w);
}

static void without_a_revision_a_watch_begins_with_what_there_is(void **state)
{
    struct fixture *f = *state;
    make_map(f, "there", "{}");
    struct answer *w = open_stream(f, MAPS "?watch=true", NULL);
    expect_event(f, w, 0, "ADDED", "kube-root-ca.crt");
    expect_event(f, w, 1, "ADDED", "there");
    make_map(f, "zlater", "{}");
    fixture_turn(f, 5);
    expect_event(f, w, 2, "ADDED", "zlater");
    answer_free(w);
}

static void initial_events_end_with_a_bookmark(void **state)
{
    struct fixture *f = *state;
    struct answer *w = open_stream(f,
                                   MAPS "?watch=1&sendInitialEvents=true&allowWatchBookmarks=true&"
                                        "resourceVersionMatch=NotOlderThan",
                                   NULL);
    expect_event(f, w, 0, "ADDED", "kube-root-ca.crt");
    struct json *e = event(f, w, 1);
    assert_string_equal(json_path_cstr(e, "type"), "BOOKMARK");
    assert_string_equal(json_cstr(json_get(json_path(e, "object.metadata.annotations"),
                                           "k8s.io/initial-events-end")),
                        "true");
    assert_true(json_path_cstr(e, "object.metadata.resourceVersion")[0]);
    answer_free(w);
}

static void a_table_watch_defines_its_columns_once(void **state)
{
    static const char table[] = "application/json;as=Table;g=meta.k8s.io;v=v1";
    struct fixture *f = *state;
    make_map(f, "a", "{}");
    struct answer *all = open_stream(f,
                                     MAPS "?watch=1&sendInitialEvents=true&allowWatchBookmarks=true&"
                                          "resourceVersionMatch=NotOlderThan",
                                     table);
    struct answer *live = open_stream(f, MAPS "?watch=1&labelSelector=on", table);
    make_map(f, "b", "{\"on\":\"1\"}");
    make_map(f, "c", "{\"on\":\"1\"}");
    fixture_turn(f, 5);
    assert_true(json_count(json_path(event(f, all, 0), "object.columnDefinitions")));
    assert_true(json_is(json_path(event(f, all, 1), "object.columnDefinitions"), JSON_NULL));
    const struct json *row = json_first(json_path(event(f, all, 2), "object.rows"));
    assert_non_null(json_get(json_path(row, "object.metadata.annotations"), "k8s.io/initial-events-end"));
    assert_true(json_is(json_path(event(f, all, 3), "object.columnDefinitions"), JSON_NULL));
    assert_true(json_count(json_path(event(f, live, 0), "object.columnDefinitions")));
    assert_true(json_is(json_path(event(f, live, 1), "object.columnDefinitions"), JSON_NULL));
    answer_free(all);
    answer_free(live);
}

static void selectors_turn_changes_into_arrivals_and_departures(void **state)
{
    struct fixture *f = *state;
    char target[200];
    snprintf(target, sizeof target, MAPS "?watch=1&labelSelector=on%%3Dyes&resourceVersion=%lld",
             (long long)store_revision(f->node.store));
    struct answer *w = open_stream(f, target, NULL);
    make_map(f, "s", "{}");
    expect(ask(f, "PATCH", MAPS "/s", "{\"metadata\":{\"labels\":{\"on\":\"yes\"}}}"), 200);
    expect(ask(f, "PATCH", MAPS "/s", "{\"data\":{\"k\":\"2\"}}"), 200);
    expect(ask(f, "PATCH", MAPS "/s", "{\"metadata\":{\"labels\":{\"on\":\"no\"}}}"), 200);
    expect(ask(f, "PATCH", MAPS "/s", "{\"data\":{\"k\":\"3\"}}"), 200);
    fixture_turn(f, 5);
    expect_event(f, w, 0, "ADDED", "s");
    expect_event(f, w, 1, "MODIFIED", "s");
    expect_event(f, w, 2, "DELETED", "s");
    assert_null(event(f, w, 3));
    answer_free(w);
}

static void a_revision_that_is_too_old_is_gone(void **state)
{
    struct fixture *f = *state;
    for (int i = 0; i < 90; i++) {
        char name[20];
        snprintf(name, sizeof name, "n%d", i);
        make_map(f, name, "{}");
    }
    struct answer *w = open_stream(f, MAPS "?watch=1&resourceVersion=2", NULL);
    expect(w, 200);
    struct json *e = event(f, w, 0);
    assert_string_equal(json_path_cstr(e, "type"), "ERROR");
    assert_int_equal(json_path_i64(e, "object.code", 0), 410);
    assert_string_equal(json_path_cstr(e, "object.reason"), "Expired");
    assert_true(w->ended);
    answer_free(w);
    struct answer *a = ask(f, "GET", MAPS "?watch=1&resourceVersion=99999", NULL);
    expect(a, 504);
    assert_string_equal(at(a, "reason"), "Timeout");
}

static void a_watcher_that_does_not_read_gets_the_rest_later(void **state)
{
    struct fixture *f = *state;
    char target[100];
    snprintf(target, sizeof target, MAPS "?watch=1&resourceVersion=%lld",
             (long long)store_revision(f->node.store));
    struct answer *slow = open_slow_stream(f, target, 5 << 20),
                  *good = open_stream(f, target, NULL);
    make_map(f, "x", "{}");
    make_map(f, "y", "{}");
    fixture_turn(f, 5);
    assert_null(event(f, slow, 1));
    expect_event(f, good, 1, "ADDED", "y");
    slow->waiting = 0;
    api_request_drained(slow->request);
    make_map(f, "z", "{}");
    fixture_turn(f, 5);
    assert_string_equal(buf_cstr(&slow->body), buf_cstr(&good->body));
    answer_free(slow);
    answer_free(good);
}

static void a_watcher_may_hang_up_in_an_event(void **state)
{
    struct fixture *f = *state;
    char target[100];
    snprintf(target, sizeof target, MAPS "?watch=1&resourceVersion=%lld",
             (long long)store_revision(f->node.store));
    struct answer *gone = open_stream(f, target, NULL), *good = open_stream(f, target, NULL);
    gone->hang_up = true;
    make_map(f, "x", "{}");
    make_map(f, "y", "{}");
    fixture_turn(f, 5);
    expect_event(f, good, 1, "ADDED", "y");
    assert_int_equal(buf_len(&gone->body), 0);
    answer_free(gone);
    answer_free(good);
}

static void forms_do_not_mix_in_shared_events(void **state)
{
    struct fixture *f = *state;
    char target[100];
    snprintf(target, sizeof target, MAPS "?watch=1&resourceVersion=%lld",
             (long long)store_revision(f->node.store));
    struct answer *whole = open_stream(f, target, NULL);
    struct answer *part =
        open_stream(f, target, "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1");
    struct answer *table = open_stream(f, target, "application/json;as=Table;g=meta.k8s.io;v=v1");
    make_map(f, "x", "{}");
    fixture_turn(f, 5);
    assert_string_equal(json_path_cstr(event(f, whole, 0), "object.kind"), "ConfigMap");
    assert_string_equal(json_path_cstr(event(f, part, 0), "object.kind"), "PartialObjectMetadata");
    assert_string_equal(json_path_cstr(event(f, table, 0), "object.kind"), "Table");
    answer_free(whole);
    answer_free(part);
    answer_free(table);
}

static void watches_end_at_their_timeout(void **state)
{
    struct fixture *f = *state;
    struct answer *w = open_stream(f, MAPS "?watch=1&timeoutSeconds=10", NULL);
    fixture_pass(f, 9000);
    assert_false(w->ended);
    fixture_pass(f, 2000);
    assert_true(w->ended);
    answer_free(w);
}

static void quiet_watches_get_bookmarks(void **state)
{
    struct fixture *f = *state;
    char target[120], now[30];
    for (int i = 0; i < 4; i++) /* until what is made at the start is there */
        fixture_pass(f, 1000);
    snprintf(target, sizeof target, MAPS "?watch=1&allowWatchBookmarks=true&resourceVersion=%lld",
             (long long)store_revision(f->node.store));
    struct answer *w = open_stream(f, target, NULL);
    expect(ask(f, "POST", "/api/v1/namespaces", "{\"metadata\":{\"name\":\"elsewhere\"}}"), 201);
    fixture_pass(f, 61000);
    struct json *e = event(f, w, 0);
    assert_string_equal(json_path_cstr(e, "type"), "BOOKMARK");
    snprintf(now, sizeof now, "%lld", (long long)store_revision(f->node.store));
    assert_string_equal(json_path_cstr(e, "object.metadata.resourceVersion"), now);
    assert_null(event(f, w, 1));
    answer_free(w);
}

/* So that the next watch begins where this one ended. */
static void the_last_bookmark_comes_before_the_timeout(void **state)
{
    struct fixture *f = *state;
    for (int i = 0; i < 4; i++)
        fixture_pass(f, 1000);
    struct answer *w = open_stream(f, MAPS "?watch=1&allowWatchBookmarks=true&timeoutSeconds=10&resourceVersion=1000000", NULL);
    expect(w, 504);
    answer_free(w);
    char target[150], now[30];
    snprintf(target, sizeof target, MAPS "?watch=1&allowWatchBookmarks=true&timeoutSeconds=10&resourceVersion=%lld",
             (long long)store_revision(f->node.store));
    w = open_stream(f, target, NULL);
    expect(ask(f, "POST", "/api/v1/namespaces", "{\"metadata\":{\"name\":\"elsewhere\"}}"), 201);
    for (int i = 0; i < 7; i++)
        fixture_pass(f, 1000);
    assert_null(event(f, w, 0));
    snprintf(now, sizeof now, "%lld", (long long)store_revision(f->node.store));
    for (int i = 0; i < 4; i++)
        fixture_pass(f, 1000);
    assert_true(w->ended);
    assert_string_equal(json_path_cstr(event(f, w, 0), "type"), "BOOKMARK");
    assert_string_equal(json_path_cstr(event(f, w, 0), "object.metadata.resourceVersion"), now);
    assert_null(event(f, w, 1));
    answer_free(w);
}

static void old_events_go_after_an_hour(void **state)
{
#define EVENTS "/api/v1/namespaces/default/events"
    struct fixture *f = *state;
    static const char one[] = "{\"metadata\":{\"name\":\"old\"},\"involvedObject\":{\"namespace\":"
                              "\"default\"},\"count\":1}";
    fixture_pass(f, 61000);
    expect(ask(f, "POST", EVENTS, one), 201);
    make_map(f, "stays", "{}");
    for (int i = 0; i < 59; i++)
        fixture_pass(f, 61000);
    expect(ask(f, "GET", EVENTS "/old", NULL), 200);
    for (int i = 0; i < 3; i++)
        fixture_pass(f, 61000);
    expect(ask(f, "GET", EVENTS "/old", NULL), 404);
    expect(ask(f, "GET", MAPS "/stays", NULL), 200);
}

static void an_old_chunk_can_be_continued_without_its_revision(void **state)
{
    struct fixture *f = *state;
    char target[600];
    make_map(f, "a", "{}");
    make_map(f, "b", "{}");
    struct answer *a = ask(f, "GET", MAPS "?limit=1", NULL);
    snprintf(target, sizeof target, MAPS "?limit=1&continue=%s", at(a, "metadata.continue"));
    make_map(f, "c", "{}");
    for (int i = 0; i < 4; i++) { /* asking for it does not keep it */
        fixture_pass(f, 60 * 1000);
        expect(ask(f, "GET", target, NULL), 200);
    }
    fixture_pass(f, 60 * 1000);
    fixture_pass(f, 2000);
    a = ask(f, "GET", target, NULL);
    expect(a, 410);
    assert_string_equal(at(a, "reason"), "Expired");
    snprintf(target, sizeof target, MAPS "?limit=9&continue=%s", at(a, "metadata.continue"));
    a = ask(f, "GET", target, NULL);
    expect(a, 200);
    assert_int_equal(json_count(json_get(a->json, "items")), 3); /* b, c, kube-root-ca.crt */
}

static void a_token_expires_while_the_history_has_its_revision(void **state)
{
    struct fixture *f = *state;
    char target[600], exact[600];
    make_map(f, "a", "{}");
    struct answer *a = ask(f, "GET", MAPS "?limit=1", NULL);
    snprintf(target, sizeof target, MAPS "?continue=%s", at(a, "metadata.continue"));
    snprintf(exact, sizeof exact, MAPS "?resourceVersionMatch=Exact&resourceVersion=%s", at(a, "metadata.resourceVersion"));
    fixture_pass(f, 302 * 1000);
    expect(ask(f, "GET", target, NULL), 410);
    expect(ask(f, "GET", exact, NULL), 200);
}

/* What resourceVersion, its match and limit mean together. */
static void a_list_is_of_the_revision_that_was_asked_for(void **state)
{
    static const struct {
        const char *query; /* behind resourceVersion=N */
        int status, items;
    } cases[] = {
        {"", 200, 4},
        {"&limit=500", 200, 2},
        {"&limit=1", 200, 1},
        {"&resourceVersionMatch=Exact", 200, 2},
        {"&resourceVersionMatch=Exact&limit=500", 200, 2},
        {"&resourceVersionMatch=NotOlderThan", 200, 4},
        {"&resourceVersionMatch=NotOlderThan&limit=500", 200, 4},
        {"&resourceVersionMatch=Newest", 422, 0},
        {"&sendInitialEvents=true", 422, 0},
        {"&watch=1&resourceVersionMatch=Exact", 422, 0},
    };
    struct fixture *f = *state;
    char target[700], revision[30];
    make_map(f, "a", "{}");
    struct answer *a = ask(f, "GET", MAPS, NULL);
    snprintf(revision, sizeof revision, "%s", at(a, "metadata.resourceVersion"));
    make_map(f, "b", "{}");
    make_map(f, "c", "{}");
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        snprintf(target, sizeof target, MAPS "?resourceVersion=%s%s", revision, cases[i].query);
        a = ask(f, "GET", target, NULL);
        if (a->status != cases[i].status || (int)json_count(json_get(a->json, "items")) != cases[i].items)
            fail_msg("%s: %d, %zu items", target, a->status, json_count(json_get(a->json, "items")));
        assert_true(cases[i].status != 200 || cases[i].items == 4 || cstr_eq(at(a, "metadata.resourceVersion"), revision));
    }
    /* Chunks go on at the revision of the first. */
    snprintf(target, sizeof target, MAPS "?limit=1&resourceVersion=%s", revision);
    a = ask(f, "GET", target, NULL);
    snprintf(target, sizeof target, MAPS "?limit=5&continue=%s", at(a, "metadata.continue"));
    a = ask(f, "GET", target, NULL);
    assert_int_equal(json_count(json_get(a->json, "items")), 1);
    assert_string_equal(at(a, "metadata.resourceVersion"), revision);
    expect(ask(f, "GET", MAPS "?limit=2&resourceVersion=0", NULL), 200);
    expect(ask(f, "GET", MAPS "?resourceVersion=0&resourceVersionMatch=Exact", NULL), 422);
    expect(ask(f, "GET", MAPS "?resourceVersionMatch=Exact", NULL), 422);
    expect(ask(f, "GET", MAPS "?limit=2&resourceVersion=1", NULL), 410);
}

/* ---- the in-process client ---- */

struct local_seen {
    int replies, rc, status;
    bool inside;
};

static void on_reply(void *ctx, const struct client_reply *r)
{
    struct local_seen *s = ctx;
    assert_false(s->inside);
    s->replies++;
    s->rc = r->rc;
    s->status = r->status;
}

static void the_local_client_answers_later_and_exactly_once(void **state)
{
    static const char *const groups[] = {"system:masters", NULL};
    struct fixture *f = *state;
    struct client c;
    struct local_seen s = {0};
    assert_int_equal(api_local_client(f->api, "system:kube-controller-manager", groups, &c), 0);
    struct client_request get = {.method = "GET", .path = MAPS "/kube-root-ca.crt"};
    s.inside = true;
    assert_int_equal(client_do(&c, &get, on_reply, &s, NULL), 0);
    s.inside = false;
    fixture_turn(f, 5);
    assert_int_equal(s.replies, 1);
    assert_int_equal(s.status, 200);
    struct client_request none = {.method = "GET", .path = MAPS "/none"};
    assert_int_equal(client_do(&c, &none, on_reply, &s, NULL), 0);
    fixture_turn(f, 5);
    assert_int_equal(s.rc, -E_NOT_FOUND);
    /* Cancelled while the store works on it: nobody is told, the object is there. */
    struct client_call *call;
    struct client_request post = {
        .method = "POST", .path = MAPS, .body = STR("{\"metadata\":{\"name\":\"late\"}}")};
    assert_int_equal(client_do(&c, &post, on_reply, &s, &call), 0);
    client_cancel(&c, call);
    fixture_turn(f, 10);
    assert_int_equal(s.replies, 2);
    expect(ask(f, "GET", MAPS "/late", NULL), 200);
    c.ops->close(c.self);
}

static void count_created(void *ctx, const struct client_reply *r)
{
    int *created = ctx;
    assert_int_equal(r->status, 201); /* 429 is nobody's but the client's */
    ++*created;
}

static void send_events(struct fixture *f, struct client *c, int first, int count)
{
    int created = 0;
    for (int i = 0; i < count; i++) {
        char body[200];
        snprintf(body, sizeof body, "{\"metadata\":{\"name\":\"e%d\"},\"involvedObject\":{\"namespace\":\"default\"}}",
                 first + i);
        struct client_request post = {.method = "POST", .path = "/api/v1/namespaces/default/events", .body = str_of(body)};
        assert_int_equal(client_do(c, &post, count_created, &created, NULL), 0);
    }
    for (int i = 0; i < 400 && created < count; i++)
        fixture_pass(f, 100);
    assert_int_equal(created, count);
}

static void a_controller_that_sends_much_at_once_is_not_turned_away(void **state)
{
    struct fixture *f = *state;
    struct client c;
    assert_int_equal(api_account_client(f->api, "replicaset-controller", &c), 0);
    send_events(f, &c, 0, 1000);
    /* A level that refuses what finds no seat: the same, with fewer at once. */
    expect(ask_with(f, NULL, "PATCH", "/apis/flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations/workload-high",
                    "application/merge-patch+json", NULL,
                    "{\"spec\":{\"limited\":{\"nominalConcurrencyShares\":1,\"lendablePercent\":0,\"borrowingLimitPercent\":0,"
                    "\"limitResponse\":{\"type\":\"Reject\",\"queuing\":null}}}}"), 200);
    fixture_turn(f, 5);
    send_events(f, &c, 1000, 200);
    struct answer *metrics = ask(f, "GET", "/metrics", NULL);
    assert_non_null(strstr(buf_cstr(&metrics->body), "apiserver_flowcontrol_rejected_requests_total{"
                           "flow_schema=\"kube-system-service-accounts\",priority_level=\"workload-high\""));
    c.ops->close(c.self);
}

int main(void)
{
#define T(x) cmocka_unit_test_setup_teardown(x, fixture_setup_boot, fixture_teardown)
    const struct CMUnitTest tests[] = {
        T(a_watch_resumes_at_a_revision_without_a_gap),
        T(without_a_revision_a_watch_begins_with_what_there_is),
        T(initial_events_end_with_a_bookmark),
        T(a_table_watch_defines_its_columns_once),
        T(selectors_turn_changes_into_arrivals_and_departures),
        T(a_revision_that_is_too_old_is_gone),
        T(a_watcher_that_does_not_read_gets_the_rest_later),
        T(a_watcher_may_hang_up_in_an_event),
        T(forms_do_not_mix_in_shared_events),
        T(watches_end_at_their_timeout),
        T(quiet_watches_get_bookmarks),
        T(the_last_bookmark_comes_before_the_timeout),
        T(a_list_is_of_the_revision_that_was_asked_for),
        T(old_events_go_after_an_hour),
        T(a_token_expires_while_the_history_has_its_revision),
        T(an_old_chunk_can_be_continued_without_its_revision),
        T(the_local_client_answers_later_and_exactly_once),
        T(a_controller_that_sends_much_at_once_is_not_turned_away),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
