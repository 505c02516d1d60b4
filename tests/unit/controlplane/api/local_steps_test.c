/* The in-process transport delivers large objects in steps. */
#include "api_fixture.h"

#include "controlplane/api/local.h"
#include "kube/client/cache.h"
#include "lib/loop/background.h"

#define MAPS "/api/v1/namespaces/default/configmaps"

enum { OBJECTS = 4, OBJECT_BYTES = 600 * 1000 };

struct progress {
    struct loop *loop;
    struct loop_task other_work;
    int objects, steps;
};

static void count_step(void *ctx)
{
    ((struct progress *)ctx)->steps++;
}

static void changed(void *ctx, struct object *old, struct object *new)
{
    struct progress *p = ctx;
    assert_true(!new != !old);
    p->objects += new ? 1 : -1;
    loop_defer_background(p->loop, &p->other_work);
}

static void other_work_runs_within_a_list_but_overtakes_no_event(void **state)
{
    static const char *const groups[] = {"system:masters", NULL};
    struct fixture *f = *state;
    struct progress p = {.loop = f->node.loop};
    struct client client;
    struct cache *cache = NULL;
    for (int i = 0; i < OBJECTS; i++) {
        struct buf body CLEANUP_BUF;
        buf_init(&body, OBJECT_BYTES + 1000);
        buf_printf(&body, "{\"metadata\":{\"name\":\"m%d\",\"labels\":{\"a\":\"b\"}},", i);
        buf_printf(&body, "\"data\":{\"k\":\"%*s\"}}", OBJECT_BYTES, "");
        expect(ask(f, "POST", MAPS, buf_cstr(&body)), 201);
    }
    loop_task_init(&p.other_work, count_step, &p);
    assert_int_equal(api_local_client(f->api, "admin", groups, &client), 0);
    assert_int_equal(cache_new(&client, MAPS, NULL, "a=b", &cache), 0);
    assert_int_equal(cache_listen(cache, &(struct cache_handlers){changed, NULL}, &p, NULL), 0);
    fixture_turn(f, 200);
    assert_true(cache_synced(cache));
    assert_int_equal(p.objects, OBJECTS);
    assert_int_equal(p.steps, OBJECTS);

    struct store_op all = {.is_delete = true,
                           .key = STR("/core/configmaps/default/m"),
                           .end = STR("/core/configmaps/default/n")};
    assert_int_equal(node_txn(&f->node, NULL, 0, &all, 1), 0);
    fixture_turn(f, 200);
    assert_int_equal(p.objects, 0);
    assert_int_equal(p.steps, OBJECTS + 1);
    cache_free(cache);
    client.ops->close(client.self);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(other_work_runs_within_a_list_but_overtakes_no_event,
                                        fixture_setup_boot, fixture_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
