/* Failed workloads as alerts. tests/sim/scenarios/notifications.c has the rules for all alerts. */
#include "../api_fixture.h"

#include "controlplane/api/notify/alerts.h"
#include "controlplane/store/format.h"

struct bed {
    struct arena *arena;
    struct alerts alerts;
    int64_t now_ms;
};

static void add(struct bed *b, struct json *problems, const char *kind, const char *name)
{
    struct json *problem = json_append(b->arena, problems, json_new(b->arena, JSON_OBJECT));
    struct json *object = json_object_at(b->arena, problem, "object");
    json_set_cstr(b->arena, problem, "reason", "Not ready");
    json_set_cstr(b->arena, object, "kind", kind);
    if (name)
        json_set_cstr(b->arena, object, "name", name);
}

/* Long enough for an alert to fire, or to be resolved. */
static void observe(struct bed *b, const struct json *problems)
{
    for (int i = 0; i < 12; i++) {
        b->now_ms += ALERTS_CHECK_MS;
        const struct alerts_check check = {.problems = problems, .now_ms = b->now_ms};
        assert_int_equal(alerts_observe(&b->alerts, &check), 0);
        alerts_delivered(&b->alerts, b->now_ms);
    }
}

static bool is_firing(const struct bed *b, const char *name)
{
    const struct alert *alert;
    LIST_EACH (alert, &b->alerts.all, link)
        if (cstr_eq(alert->name, name) && alert->state == ALERT_FIRING)
            return true;
    return false;
}

static void a_workload_that_is_only_counted_is_not_resolved(void **state)
{
    struct bed b = {.arena = &((struct fixture *)*state)->arena};
    struct json *named = json_new(b.arena, JSON_ARRAY), *counted = json_new(b.arena, JSON_ARRAY);
    alerts_init(&b.alerts);
    add(&b, named, "StatefulSet", "db");
    add(&b, named, "Node", "n1");
    add(&b, counted, "Deployment", NULL);
    observe(&b, named);
    assert_int_equal(alerts_firing(&b.alerts), 2);
    observe(&b, counted);
    assert_true(is_firing(&b, "db") && !is_firing(&b, "n1"));
    observe(&b, NULL);
    assert_int_equal(alerts_firing(&b.alerts), 0);
    alerts_clear(&b.alerts, NULL);
}

static void workloads_leave_room_for_the_problems_of_the_cluster(void **state)
{
    struct bed b = {.arena = &((struct fixture *)*state)->arena};
    struct json *problems = json_new(b.arena, JSON_ARRAY), *later = json_new(b.arena, JSON_ARRAY);
    alerts_init(&b.alerts);
    for (int i = 0; i < ALERTS_MAX; i++)
        add(&b, problems, "Deployment", arena_printf(b.arena, "web%d", i));
    observe(&b, problems);
    add(&b, problems, "Node", "n1");
    observe(&b, problems);
    assert_true(is_firing(&b, "n1"));
    observe(&b, NULL);
    add(&b, later, "DaemonSet", "agent");
    observe(&b, later);
    assert_true(is_firing(&b, "agent"));
    alerts_clear(&b.alerts, NULL);
}

static void the_switch_needs_its_format(void **state)
{
    struct fixture *f = *state;
    const uint32_t format = format_of_gate(GATE_NOTIFIED_WORKLOADS);
    for (uint32_t now = format - 1; now <= format; now++) {
        assert_int_equal(node_put(&f->node, STORE_FORMAT_KEY, arena_printf(&f->arena, "%u", now)),
                         0);
        const struct answer *a =
            ask(f, "POST", "/apis/machine.keelson.dev/v1alpha1/notifiers",
                "{\"metadata\":{\"name\":\"n\"},\"spec\":{\"format\":\"JSON\",\"secretName\":\"s\","
                "\"workloads\":true}}");
        expect(a, now < format ? 422 : 201);
        if (now < format)
            assert_non_null(strstr(at(a, "message"), "spec.workloads"));
    }
}

int main(void)
{
#define T(x) cmocka_unit_test_setup_teardown(x, fixture_setup_boot, fixture_teardown)
    const struct CMUnitTest tests[] = {
        T(a_workload_that_is_only_counted_is_not_resolved),
        T(workloads_leave_room_for_the_problems_of_the_cluster),
        T(the_switch_needs_its_format),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
