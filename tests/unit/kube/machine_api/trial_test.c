/* The form of a trial in each mix of this release and 0.4.0. JSON is written with ' for ". The
 * annotations and messages are spelled out as that release has them. */
#include "tests/lib/tree.h"

#include "kube/machine_api/trial.h"

#define BASELINE "machine.keelson.dev/trial-baseline"
#define VERDICT  "machine.keelson.dev/trial-verdict"
#define TRIAL    "'subject':'release','request':'u'"

static struct json *tree(const char *text)
{
    char *copy = arena_strdup(&arena, text);
    for (char *quote = copy; (quote = strchr(quote, '\''));)
        *quote = '"';
    return parse(copy);
}

static struct json *new_machine(const char *running, const char *requested)
{
    return tree(arena_printf(&arena,
                             "{'metadata':{'annotations':{}},'status':{'version':'%s'},'spec':{"
                             "'release':{'request':'u','version':'%s'},"
                             "'configuration':{'request':'u'}}}",
                             running, requested));
}

static void annotate(struct json *machine, const char *name, const char *text)
{
    char *copy = arena_strdup(&arena, text);
    for (char *quote = copy; (quote = strchr(quote, '\''));)
        *quote = '"';
    json_set_cstr(&arena, json_path(machine, "metadata.annotations"), name, copy);
}

static const struct json *annotation(const struct json *object, const char *name)
{
    return json_get(json_path(object, "metadata.annotations"), name);
}

/* NULL if nothing changes. */
static struct json *patch_for(const struct json *machine, const char *trial, uint32_t format)
{
    struct json *patch = json_new(&arena, JSON_OBJECT);
    const bool changes =
        trial_add_to_patch(&arena, machine, trial ? tree(trial) : NULL, format, patch);
    assert_int_equal(changes, json_count(patch) > 0);
    return changes ? patch : NULL;
}

static void expect_json(const struct json *value, const char *text)
{
    assert_non_null(value);
    assert_true(json_equal(value, tree(text)));
}

static void a_trial_is_typed_only_if_all_who_may_read_it_can(void **state)
{
    static const struct {
        uint32_t format;
        const char *subject, *running, *requested;
        bool typed;
    } cases[] = {
        {5, "release", "0.5.0", "0.5.1", true},
        {5, "release", "0.5.0-dev.7.gabc", "0.6.0", true},
        {5, "configuration", "0.5.0", "", true},
        {5, "configuration", "0.5.0", "0.4.0", true},
        /* A leader or an API server may run 0.4.0. */
        {4, "release", "0.5.0", "0.5.1", false},
        {4, "release", "0.4.0", "0.5.0", false},
        {4, "release", "0.5.0", "0.4.0", false},
        {4, "configuration", "0.5.0", "", false},
        /* Workers do not hold the format back. */
        {5, "configuration", "0.4.0", "", false},
        {5, "configuration", "0.4.9", "0.5.0", false},
        {5, "configuration", "", "", false},
        {5, "release", "0.4.0", "0.5.0", false},
        {5, "release", "0.5.0", "0.4.0", false},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const char *trial =
            arena_printf(&arena, "{'subject':'%s','request':'u'}", cases[i].subject);
        const struct json *patch =
            patch_for(new_machine(cases[i].running, cases[i].requested), trial, cases[i].format);
        assert_int_equal(json_count(patch), 1);
        expect_json(cases[i].typed ? json_path(patch, "spec.trial")
                                   : parse(json_cstr(annotation(patch, BASELINE))),
                    trial);
    }
}

static void a_trial_ends_in_the_form_in_which_it_began(void **state)
{
    struct json *machine = new_machine("0.5.0", "0.5.0");
    (void)state;
    annotate(machine, BASELINE, "{" TRIAL "}");
    assert_null(patch_for(machine, "{" TRIAL "}", 5));
    const struct json *patch =
        patch_for(machine, "{" TRIAL ",'verdict':{'sequence':2,'passed':true}}", 5);
    assert_null(json_get(patch, "spec"));
    assert_null(annotation(patch, BASELINE));
    expect_json(parse(json_cstr(annotation(patch, VERDICT))),
                "{'request':'u','sequence':2,'failure':''}");

    annotate(machine, VERDICT, "{'request':'u','sequence':2,'failure':''}");
    expect_json(patch_for(machine, NULL, 5),
                "{'metadata':{'annotations':{'" BASELINE "':null,'" VERDICT "':null}}}");
    expect_json(patch_for(machine, "{'subject':'release','request':'next'}", 5),
                "{'metadata':{'annotations':{'" BASELINE "':null,'" VERDICT "':null}},"
                "'spec':{'trial':{'subject':'release','request':'next'}}}");
}

static void a_typed_trial_is_converted_for_a_node_that_goes_back(void **state)
{
    struct json *machine = new_machine("0.4.0", "0.5.0");
    (void)state;
    json_set_path(&arena, machine, "spec.trial", tree("{" TRIAL "}"));
    const struct json *patch = patch_for(machine, "{" TRIAL "}", 5);
    expect_json(json_get(patch, "spec"), "{'trial':null}");
    expect_json(parse(json_cstr(annotation(patch, BASELINE))), "{" TRIAL "}");
}

static void nothing_remains_of_an_earlier_baseline(void **state)
{
    struct json *machine = new_machine("0.5.0", "0.5.1");
    (void)state;
    assert_null(patch_for(machine, NULL, 5));
    json_set_path(&arena, machine, "spec.trial",
                  tree("{" TRIAL ",'verdict':{'passed':true},'node':{'failing':{'cpu':true}}}"));
    expect_json(patch_for(machine, "{" TRIAL ",'node':{'failing':{'pods':true}}}", 5),
                "{'spec':{'trial':{'verdict':null,'node':{'failing':{'cpu':null,'pods':true}}}}}");
    expect_json(patch_for(machine, NULL, 5), "{'spec':{'trial':null}}");
}

static void annotations_count_only_without_a_typed_trial(void **state)
{
    struct json *machine = new_machine("0.5.0", "0.5.0");
    (void)state;
    annotate(machine, VERDICT, "{'request':'u','sequence':3,'failure':'a on the node b'}");
    for (const char *const *text =
             (const char *const[]){"{", "7", "{'subject':'release','request':'earlier'}", NULL};
         *text; text++) {
        annotate(machine, BASELINE, *text);
        assert_null(trial_of(&arena, machine));
    }
    annotate(machine, BASELINE, "{" TRIAL "}");
    expect_json(trial_of(&arena, machine),
                "{" TRIAL ",'verdict':{'sequence':3,'passed':false,'elsewhere':true,"
                "'message':'a on the node b'}}");
    annotate(machine, VERDICT, "{'request':'earlier','sequence':4,'failure':''}");
    expect_json(trial_of(&arena, machine), "{" TRIAL "}");
    annotate(machine, VERDICT, "{'request':'u','sequence':4,'failure':''}");
    assert_true(json_path_bool(trial_of(&arena, machine), "verdict.passed", false));
    json_set_path(&arena, machine, "spec.trial", tree("{" TRIAL "}"));
    expect_json(trial_of(&arena, machine), "{" TRIAL "}");
}

static void a_message_counts_only_without_a_reason(void **state)
{
    static const struct {
        const char *phase, *message, *reason;
    } cases[] = {
        {"Trial", "waiting for workloads", "AwaitingVerdict"},
        {"Trial", "waiting for workloads, but the leader's controllers give no verdict",
         "LeaderSilent"},
        {"Trial", "waiting for workloads: Pod d/p is not ready", "WorkloadNotReady"},
        {"Trial", "waiting for workloads: its pod p on the node b", "WorkloadNotReadyElsewhere"},
        {"Trial", "the process dns keeps failing: waiting for workloads", "Other"},
        {"Trial", "the node is not Ready: node is shutting down", "ShuttingDown"},
        {"Trial", "rebooting to revert kernel.arguments", "Rebooting"},
        {"Applying", "rebooting: waiting for the node and its data disks", "Rebooting"},
        {"Reverted", "not confirmed within 9 s: waiting for workloads: no", "WorkloadNotReady"},
        {"RolledBack", "a panic on the node (last failing check: waiting for workloads: no)",
         "WorkloadNotReady"},
        {"RolledBack", "the node was not healthy within 9 s: no DNS", "Other"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct json *status = json_new(&arena, JSON_OBJECT);
        json_set_cstr(&arena, status, "phase", cases[i].phase);
        json_set_cstr(&arena, status, "message", cases[i].message);
        assert_string_equal(trial_reason_name(trial_reason_of(status)), cases[i].reason);
        for (enum trial_reason reason = 0; reason < TRIAL_REASON__COUNT; reason++) {
            trial_set_message(&arena, status, reason, cases[i].message);
            assert_int_equal(trial_reason_of(status), reason);
        }
        json_set_cstr(&arena, status, "reason", "OfALaterRelease");
        assert_int_equal(trial_reason_of(status), TRIAL_REASON_OTHER);
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_trial_is_typed_only_if_all_who_may_read_it_can),
        TEST(a_trial_ends_in_the_form_in_which_it_began),
        TEST(a_typed_trial_is_converted_for_a_node_that_goes_back),
        TEST(nothing_remains_of_an_earlier_baseline),
        TEST(annotations_count_only_without_a_typed_trial),
        TEST(a_message_counts_only_without_a_reason),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
