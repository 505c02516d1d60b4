/* What the scheduler reports to health, and what one namespace's large objects leave to others. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "controlplane/scheduler/sched.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/loop/failure_reporter.h"
#include "tests/unit/kube/client/script.h"

#define PODS    "/api/v1/pods"
#define NODES   "/api/v1/nodes"
#define BUDGETS "/apis/policy/v1/poddisruptionbudgets"
#define STORAGE "/apis/storage.k8s.io/v1/"
#define IN(ns)  "/api/v1/namespaces/" ns "/pods/"

#define NODE(name) \
    "{'metadata':{'name':'" name "'},'status':{'allocatable':{'cpu':'1','pods':'99'}}}"
#define POD(ns, name, spec)                                                                     \
    "{'metadata':{'namespace':'" ns "','name':'" name "','uid':'" name                          \
    "','resourceVersion':'2','labels':{'app':'a'}},'spec':{'schedulerName':'default-scheduler'" \
    "," spec "}}"
#define CPU(amount)        "'containers':[{'resources':{'requests':{'cpu':'" amount "'}}}]"
#define ON(node, priority) "'nodeName':'" node "','priority':" #priority "," CPU("1")
#define URGENT             POD("x", "urgent", "'priority':9," CPU("1"))
#define BUDGET(ns, name, allowed, more)                                   \
    "{'metadata':{'namespace':'" ns "','name':'" name "','uid':'" ns name \
    "'},'spec':{'selector':{'matchLabels':{'app':'a'}" more               \
    "}},'status':{'disruptionsAllowed':" #allowed "}}"
#define LARGE_BUDGET(name, allowed) \
    BUDGET("red", name, allowed,    \
           ",'matchExpressions':[{'key':'k','operator':'NotIn','values':[@]}]")

enum { LARGE_VALUES = 350 * 1000 };

static struct script s;
static struct cache_set *caches;
static struct sched *sched;
static char problem[1024], problem_id[64];
static int denial_status;

static void keep(void *ctx, const char *id, const struct failure_report *r)
{
    const char *message = r ? r->message : NULL;
    (void)ctx;
    if (message)
        STR_MUST_COPY(problem_id, sizeof problem_id, str_of(id));
    if (cstr_eq(id, problem_id))
        STR_MUST_COPY(problem, sizeof problem, str_of(message ? message : ""));
}

static void settle(void)
{
    for (int i = 0; i < 4; i++)
        script_turn(&s, 1);
}

/* Each ' becomes ", and each @ a long list of strings. */
static void expand(struct buf *text, const char *json)
{
    for (const char *c = json; *c; c++) {
        if (*c != '@')
            buf_putc(text, *c == '\'' ? '"' : *c);
        for (int i = 0; *c == '@' && i < LARGE_VALUES; i++)
            buf_puts(text, i ? ",\"a\"" : "\"a\"");
    }
}

static void list(const char *path, const char *items)
{
    CLEANUP_BUF struct buf text;
    struct script_call *c = script_find(&s, "GET", path);
    assert_non_null(c);
    buf_init(&text, 64 << 20);
    expand(&text, "{'metadata':{'resourceVersion':'1'},'items':[");
    expand(&text, items);
    expand(&text, "]}");
    script_answer(c, 200, buf_cstr(&text));
    settle();
}

static void tell(const char *event)
{
    CLEANUP_BUF struct buf text;
    struct script_call *c = script_find(&s, "GET", PODS);
    buf_init(&text, 4096);
    expand(&text, event);
    script_head(c, 200);
    script_data(c, buf_cstr(&text));
    settle();
}

static void begin(const char *nodes, const char *budgets, const char *pods)
{
    list(STORAGE "storageclasses", "");
    list(STORAGE "csinodes", "");
    list("/api/v1/persistentvolumes", "");
    list("/api/v1/persistentvolumeclaims", "");
    list("/api/v1/namespaces", "");
    list(NODES, nodes);
    list(BUDGETS, budgets);
    list(PODS, pods);
}

/* Writes to paths that end so are denied, and the others succeed. Returns how many were denied. */
static int pass_seconds(int seconds, const char *denied)
{
    int count = 0;
    for (int step = 0; step < 10 * seconds; step++) {
        script_turn(&s, 100);
        for (int i = 0; i < s.count; i++) {
            struct script_call *c = &s.calls[i];
            const bool denies = str_ends(str_of(c->path), str_of(denied));
            if (!c->open || cstr_eq(c->method, "GET"))
                continue;
            count += denies;
            script_answer(c, denies ? denial_status : 200,
                          "{\"kind\":\"Status\",\"message\":\"no\"}");
        }
    }
    return count;
}

static int start(void **state)
{
    (void)state;
    log_level_set(LOG_ERR);
    script_init(&s);
    *loop_failure_reporter(s.loop) = (struct failure_reporter){.report = keep};
    problem[0] = '\0';
    denial_status = 403;
    assert_int_equal(cache_set_new(&s.client, &caches), 0);
    const struct sched_options o = {.client = &s.client, .caches = caches};
    assert_int_equal(sched_new(&o, &sched, NULL), 0);
    settle();
    return 0;
}

static int stop(void **state)
{
    (void)state;
    sched_free(sched);
    cache_set_free(caches);
    script_done(&s);
    return problem[0] || mem_live_count() ? -1 : 0;
}

static void a_denied_binding_is_a_problem_until_it_succeeds(void **state)
{
    (void)state;
    begin(NODE("a"), "", URGENT);
    pass_seconds(29, "/binding");
    assert_string_equal(problem, "");
    pass_seconds(15, "/binding");
    assert_string_equal(problem, "the controller scheduler keeps failing on pods x/urgent: no");
    pass_seconds(12, "nothing");
    assert_string_equal(problem, "");
}

static void a_denied_eviction_backs_off_and_is_a_problem_until_its_pod_goes(void **state)
{
    (void)state;
    begin(NODE("a"), "", POD("x", "victim", ON("a", 0)) "," URGENT);
    assert_in_range(pass_seconds(45, "/victim"), 5, 10);
    assert_non_null(strstr(problem, "on pods x/urgent: preempting pod x/victim: no"));
    tell("{'type':'DELETED','object':" URGENT "}\n");
    pass_seconds(2, "/victim");
    assert_string_equal(problem, "");
}

static void a_pod_that_waits_for_room_is_no_problem(void **state)
{
    (void)state;
    begin(NODE("a"), "", POD("x", "victim", ON("a", 0)) "," URGENT "," POD("x", "large", CPU("2")));
    pass_seconds(45, "/victim");
    assert_non_null(strstr(problem, "on pods x/urgent: "));
    pass_seconds(55, "nothing"); /* the victim is slow to terminate */
    assert_string_equal(problem, "");
}

static void large_budgets_do_not_void_those_of_another_namespace(void **state)
{
    (void)state;
    begin(NODE("a") "," NODE("b") "," NODE("c"),
          LARGE_BUDGET("1", 0) "," LARGE_BUDGET("2", 0) "," LARGE_BUDGET("3", 0) "," LARGE_BUDGET(
              "4", 0) "," BUDGET("blue", "1", 0, "") "," BUDGET("green", "1", 1, ""),
          POD("red", "r", ON("a", 0)) "," POD("blue", "b", ON("b", 1)) "," POD(
              "green", "g", ON("c", 2)) "," URGENT);
    assert_non_null(script_find(&s, "PATCH", IN("green") "g/status"));
}

#define FINALIZERS "'finalizers':[@]"
#define PADDED_BUDGET(name)                                                         \
    "{'metadata':{'namespace':'red','name':'" name "','uid':'" name "'," FINALIZERS \
    "},'spec':{'selector':{'matchLabels':{'app':'a'}}},'status':{'disruptionsAllowed':1}}"

/* Only what preemption reads counts against a namespace. */
static void large_metadata_does_not_exhaust_a_budget(void **state)
{
    (void)state;
    begin(NODE("a") "," NODE("b"),
          PADDED_BUDGET("1") "," PADDED_BUDGET("2") "," PADDED_BUDGET("3") "," PADDED_BUDGET("4"),
          POD("red", "r", ON("a", 0)) "," POD("blue", "b", ON("b", 1)) "," URGENT);
    assert_non_null(script_find(&s, "PATCH", IN("red") "r/status"));
}

#define CLAIM(ns, name, more)                                          \
    "{'metadata':{'namespace':'" ns "','name':'" name "','uid':'" name \
    "','annotations':{'pv.kubernetes.io/bind-completed':'yes'}" more   \
    "},'spec':{'volumeName':'v'},'status':{'phase':'Bound'}}"
#define LARGE_CLAIM(name) CLAIM("red", name, "," FINALIZERS)
#define USES(name)        "{'persistentVolumeClaim':{'claimName':'" name "'}}"

static void large_claims_do_not_fill_a_node(void **state)
{
    (void)state;
    list(STORAGE "storageclasses", "");
    list(STORAGE "csinodes",
         "{'metadata':{'name':'a'},'spec':{'drivers':[{'name':'d','allocatable':{'count':2}}]}}");
    list("/api/v1/persistentvolumes",
         "{'metadata':{'name':'v'},'spec':{'csi':{'driver':'d','volumeHandle':'v'},'claimRef':{'"
         "namespace':'x','name':'own','uid':'own'}}}");
    list("/api/v1/persistentvolumeclaims", LARGE_CLAIM("1") "," LARGE_CLAIM("2") "," LARGE_CLAIM(
                                               "3") "," LARGE_CLAIM("4") "," CLAIM("x", "own", ""));
    list("/api/v1/namespaces", "");
    list(NODES, NODE("a"));
    list(BUDGETS, "");
    list(PODS, POD("red", "r",
                   "'nodeName':'a','volumes':[" USES("1") "," USES("2") "," USES("3") "," USES(
                       "4") "]") "," POD("x", "p", "'volumes':[" USES("own") "]"));
    list(STORAGE "volumeattachments", "");
    assert_true(pass_seconds(12, "/binding") > 0);
}

static void begin_provisioning(void)
{
    list(STORAGE "storageclasses", "{'metadata':{'name':'slow'},'provisioner':'d','"
                                   "volumeBindingMode':'WaitForFirstConsumer'}");
    list(STORAGE "csinodes", "");
    list("/api/v1/persistentvolumes", "");
    list("/api/v1/persistentvolumeclaims",
         "{'metadata':{'namespace':'x','name':'data','uid':'data','resourceVersion':'1',"
         "'annotations':{'volume.kubernetes.io/selected-node':'a'}},"
         "'spec':{'storageClassName':'slow'}}");
    list("/api/v1/namespaces", "");
    list(NODES, NODE("a"));
    list(BUDGETS, "");
    list(PODS, POD("x", "p", "'volumes':[" USES("data") "]"));
    list(STORAGE "csidrivers", "");
}

static void a_failing_write_is_a_problem_but_slow_provisioning_is_not(void **state)
{
    (void)state;
    begin_provisioning();
    denial_status = 503;
    assert_true(pass_seconds(45, "/data") > 0);
    assert_non_null(strstr(problem, "on pods x/p: running PreBind plugin"));
    pass_seconds(400, "nothing");
    assert_string_equal(problem, "");
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, start, stop)
    const struct CMUnitTest tests[] = {
        TEST(a_denied_binding_is_a_problem_until_it_succeeds),
        TEST(a_denied_eviction_backs_off_and_is_a_problem_until_its_pod_goes),
        TEST(a_pod_that_waits_for_room_is_no_problem),
        TEST(a_failing_write_is_a_problem_but_slow_provisioning_is_not),
        TEST(large_budgets_do_not_void_those_of_another_namespace),
        TEST(large_metadata_does_not_exhaust_a_budget),
        TEST(large_claims_do_not_fill_a_node),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
