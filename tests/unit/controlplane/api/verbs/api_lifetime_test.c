/* A response frees nothing that its callers may still use. The sanitizer sees what is freed. */
#include "../api_fixture.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/status.h"
#include "controlplane/api/write.h"

#define MAPS     "/api/v1/namespaces/default/configmaps"
#define MACHINES "/apis/machine.keelson.dev/v1alpha1/nodemachines"

static void refuse(struct api_request *r)
{
    fail_bad_request(r, "refused");
}

static void succeed(struct api_request *r)
{
    reply_bytes(r, 200, "text/plain", STR("ok"));
}

static bool on_head(void *ctx, int status, const struct api_header *headers, size_t count)
{
    (void)ctx, (void)status, (void)headers, (void)count;
    return true;
}

static int64_t on_body(void *ctx, struct str bytes)
{
    (void)ctx, (void)bytes;
    return 0;
}

static void on_end(void *ctx)
{
    (void)ctx;
}

static void count_release(struct api_request *r)
{
    ++*(int *)r->state;
}

static void a_request_keeps_its_state_until_the_last_caller_leaves(void **state)
{
    static const struct api_reply_ops client = {.head = on_head, .body = on_body, .end = on_end};
    void (*const ends[])(struct api_request *) = {refuse, succeed, request_abort, request_gone};
    const struct schema_resource *maps =
        schema_resource_find(STR(""), STR("v1"), STR("configmaps"));
    struct fixture *f = *state;
    for (size_t i = 0; i < sizeof ends / sizeof ends[0]; i++) {
        int releases = 0;
        struct api_request *r = request_new(f->api, &client, NULL);
        r->method = "POST";
        assert_int_equal(url_parse(&r->arena, r->method, STR(MAPS), &r->url, NULL), 0);
        r->state = &releases;
        r->on_cancel = count_release;
        struct write *w = write_new(r, maps, STR("default"), STR("a"));
        buf_puts(&w->stored, "stored");
        request_enter(r);
        ends[i](r);
        request_leave(r);
        assert_true(r->ended && str_is(buf_str(&w->stored), "stored"));
        assert_int_equal(releases, 0);
        request_leave(r);
        assert_int_equal(releases, 1);
    }
}

static void handlers_may_read_their_write_after_a_refusal(void **state)
{
    struct fixture *f = *state;
    expect(ask(f, "POST", MACHINES, "{\"metadata\":{\"name\":\"m\"}}"), 201);
    expect(ask(f, "PATCH", MACHINES "/m", "{\"spec\":{\"power\":{\"action\":\"Reboot\"}}}"), 403);
    expect(ask(f, "POST", MACHINES "/m/reset", "{\"keepConfig\":true}"), 400);
}

int main(void)
{
#define T(x) cmocka_unit_test_setup_teardown(x, fixture_setup_boot, fixture_teardown)
    const struct CMUnitTest tests[] = {
        T(a_request_keeps_its_state_until_the_last_caller_leaves),
        T(handlers_may_read_their_write_after_a_refusal),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
