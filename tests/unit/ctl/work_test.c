/*
 * What one change costs all controllers together, in a cluster and in one ten times its size, all
 * in one namespace. Work is counted as bytes allocated, which reading or writing an object cannot
 * avoid; walks over what is in memory are not seen. The API here echoes writes into watches and
 * checks nothing.
 */
#include <stdlib.h>

#include "unit_fixture.h"

/* NOLINTNEXTLINE(bugprone-reserved-identifier): the sanitizer's, for which gcc has no header */
int __sanitizer_install_malloc_and_free_hooks(void (*on_malloc)(const volatile void *, size_t),
                                              void (*on_free)(const volatile void *));

enum { SMALL = 20, LARGE = 10 * SMALL, PODS_AN_APP = 10, ARENA = 64 << 20 };

struct call {
    struct list link;
    struct client_handlers handlers;
    void *ctx;
    char method[8], path[512], body[];
};

static struct {
    struct script s;
    struct cache_set *caches;
    struct ctl *ctl;
    struct list asked, watches;
    long revision;
    size_t bytes, deletes, lists;
    char deleted[512];
} api;

static void on_malloc(const volatile void *p, size_t size)
{
    api.bytes += p ? size : 0;
}

static void on_free(const volatile void *p)
{
    (void)p;
}

/* ---- the API ---- */

static int send_call(void *self, const struct client_request *r, const struct client_handlers *h,
                     void *ctx, struct client_call **ret_call)
{
    struct call *c = calloc(1, sizeof *c + r->body.n + 1);
    (void)self;
    c->handlers = *h;
    c->ctx = ctx;
    str_copy(c->method, sizeof c->method, str_of(r->method));
    str_copy(c->path, sizeof c->path, str_of(r->path));
    str_copy(c->body, r->body.n + 1, r->body);
    list_push_back(&api.asked, &c->link);
    *ret_call = (struct client_call *)c;
    return 0;
}

static void cancel(void *self, struct client_call *call)
{
    (void)self;
    list_remove(&((struct call *)call)->link);
    free(call);
}

static void tell(const char *resource, const char *type, const char *object)
{
    struct arena a CLEANUP_ARENA;
    struct call *c;
    arena_init(&a, ARENA);
    struct json *tree = ctl_tree(&a, object), *meta = json_get(tree, "metadata");
    assert_non_null(meta);
    json_set_cstr(&a, meta, "resourceVersion", arena_printf(&a, "%ld", ++api.revision));
    json_set_str(&a, meta, "uid", json_path_str(meta, "name"));
    CLEANUP_FREE char *text = ctl_text(tree);
    const char *line = arena_printf(&a, "{\"type\":\"%s\",\"object\":%s}\n", type, text),
               *part = arena_printf(&a, "/%s?", resource);
    LIST_EACH(c, &api.watches, link)
    {
        if (strstr(c->path, part))
            c->handlers.data(c->ctx, str_of(line));
    }
}

/* With ' for ". */
__attribute__((format(printf, 3, 4))) static void change(const char *resource, const char *type,
                                                         const char *format, ...)
{
    char text[2048];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    for (char *at = strchr(text, '\''); at; at = strchr(at, '\''))
        *at = '"';
    tell(resource, type, text);
}

static void answer(struct call *c)
{
    char resource[64] = "", name[256] = "";
    const char *rest = strstr(c->path, "/namespaces/ns/");
    list_remove(&c->link);
    c->handlers.head(c->ctx, 200);
    if (strstr(c->path, "watch=")) {
        list_push_back(&api.watches, &c->link);
        return;
    }
    int parts = rest ? sscanf(rest, "/namespaces/ns/%63[^/]/%255[^/]", resource, name) : 0;
    api.lists += cstr_eq(c->method, "GET");
    if (parts == 2 && cstr_eq(c->method, "DELETE")) {
        change(resource, "DELETED", "{'metadata':{'namespace':'ns','name':'%s'}}", name);
        str_copy(api.deleted, sizeof api.deleted, str_of(name));
        api.deletes++;
    } else if (parts && (cstr_eq(c->method, "POST") || cstr_eq(c->method, "PUT"))) {
        tell(resource, "MODIFIED", c->body);
    }
    c->handlers.data(c->ctx, STR("{\"metadata\":{\"resourceVersion\":\"1\"},\"items\":[]}"));
    c->handlers.end(c->ctx, 0, "");
    free(c);
}

/* Until nobody has done anything for some turns, which take a millisecond each. */
static void settle(int64_t after_ms)
{
    script_turn(&api.s, after_ms);
    for (int idle = 0; idle < 10; idle++) {
        size_t before = api.bytes;
        while (!list_empty(&api.asked))
            answer(LIST_OF(api.asked.next, struct call, link));
        script_turn(&api.s, 1);
        idle = api.bytes == before ? idle : 0;
    }
}

static void begin(void)
{
    static const struct client_transport_ops ops = {.send = send_call, .cancel = cancel};
    script_init(&api.s);
    api.s.now_ns = 1700000000LL * 1000000000;
    api.s.client.ops = &ops;
    api.revision = 1;
    api.deletes = 0;
    list_init(&api.asked);
    list_init(&api.watches);
    assert_int_equal(cache_set_new(&api.s.client, &api.caches), 0);
    const struct ctl_options o = {
        .client = &api.s.client, .caches = api.caches, .ca_pem = STR("ca")};
    assert_int_equal(ctl_new(&o, &api.ctl, NULL), 0);
    settle(0);
}

static void end(void)
{
    ctl_free(api.ctl);
    cache_set_free(api.caches);
    script_done(&api.s);
    assert_int_equal(mem_live_count(), 0);
}

/* ---- the cluster ---- */

#define NAMED(name) "{'metadata':{'namespace':'ns','name':'" name "'"
#define OWNED(version, kind, name)                                                    \
    ",'ownerReferences':[{'apiVersion':'" version "','kind':'" kind "','name':'" name \
    "','uid':'" name "','controller':true,'blockOwnerDeletion':true}]"
#define LABELS  "{'all':'x','app':'app%d'}"
#define DELETED ",'deletionTimestamp':'2023-11-14T22:00:00Z'"

static void pod(int app, int n, const char *ready)
{
    change("pods", "MODIFIED",
           NAMED("p%d-%d") OWNED("apps/v1", "ReplicaSet",
                                 "set%d") ",'labels':" LABELS "},'spec':{'nodeName':'n%d'},"
                                          "'status':{'phase':'Running','podIP':'10.0.%d.%d','"
                                          "conditions':[{'type':'Ready','status':'%s'}]}}",
           app, n, app, app, app, app, app, n, ready);
}

static void bare_pod(int n)
{
    change("pods", "MODIFIED", NAMED("bare%d") ",'labels':{'all':'x'}},'spec':{}}", n);
}

static void node(int n)
{
    change("nodes", "MODIFIED",
           "{'metadata':{'name':'n%d'},'spec':{},'status':{'conditions':[{'type':'Ready','status':'"
           "True'}]}}",
           n);
}

static void set(int n)
{
    change("replicasets", "MODIFIED",
           NAMED("set%d") "},'spec':{'replicas':%d,'selector':{'matchLabels':" LABELS "}}}", n,
           PODS_AN_APP, n);
}

static void service(int n)
{
    change("services", "MODIFIED",
           NAMED("svc%d") "},'spec':{'ports':[{'port':80}],'selector':" LABELS "}}", n, n);
}

static void budget(int n)
{
    change(
        "poddisruptionbudgets", "MODIFIED",
        NAMED(
            "b%d") ",'generation':%ld},'spec':{'maxUnavailable':1,'selector':{'matchLabels':" LABELS
                   "}}}",
        n, api.revision, n);
}

static void ended_pod(int n)
{
    change("pods", "MODIFIED",
           NAMED("done%d") OWNED("batch/v1", "Job",
                                 "job") ",'labels':{'job':'x'}},'status':{'phase':'Succeeded'}}",
           n);
}

static void gone_pod(int n)
{
    change("pods", "DELETED", NAMED("bare%d") "}}", n);
}

static void unready_pod(int app)
{
    pod(app, 0, "False");
}

static const struct {
    const char *what;
    void (*make)(int n);
} changes[] = {{"a node", node},
               {"a pod without owner", bare_pod},
               {"a ReplicaSet", set},
               {"a Service", service},
               {"a budget", budget},
               {"a pod of a long Job", ended_pod},
               {"a pod's readiness", unready_pod}};
enum { CHANGES = sizeof changes / sizeof changes[0] };

static size_t cost(void (*make)(int n), int n)
{
    api.bytes = 0;
    make(n);
    settle(0);
    return api.bytes;
}

static void measure(int apps, size_t ret_costs[CHANGES + 2])
{
    begin();
    change("jobs", "ADDED",
           NAMED("job") "},'spec':{'completions':999,'parallelism':0,'selector':{'matchLabels':{'"
                        "job':'x'}}},'status':{'succeeded':%d}}",
           apps);
    for (int app = 0; app < apps; app++) {
        for (size_t i = 0; i < CHANGES; i++)
            changes[i].make(app);
        for (int n = 0; n < PODS_AN_APP; n++)
            pod(app, n, "True");
    }
    settle(0);
    for (size_t i = 0; i < CHANGES; i++)
        ret_costs[i] = cost(changes[i].make, 1);
    change("services", "MODIFIED",
           NAMED("all") "},'spec':{'ports':[{'port':80}],'selector':{'all':'x'}}}");
    settle(0);
    settle(1000);
    ret_costs[CHANGES] = cost(unready_pod, 2); /* the Endpoints, of 1,000 at most, follow later */
    change("resourcequotas", "ADDED", NAMED("q") "},'spec':{'hard':{'pods':'9999'}}}");
    settle(0);
    for (int n = 0; n < 4; n++) { /* the first ones begin the sum */
        api.lists = 0;
        cost(gone_pod, n);
        settle(1000);
    }
    assert_int_equal(api.lists, 0);
    ret_costs[CHANGES + 1] = api.bytes;
    end();
}

static void expect_alike(const char *what, size_t small, size_t large)
{
    print_message("# %s: %zu bytes, and %zu at ten times the size\n", what, small, large);
    assert_true(small > 0);
    assert_in_range(large, 1, small + small / 4);
}

static void a_change_costs_the_same_at_ten_times_the_size(void **state)
{
    size_t small[CHANGES + 2], large[CHANGES + 2];
    (void)state;
    measure(SMALL, small);
    measure(LARGE, large);
    expect_alike("a pod under a quota", small[CHANGES + 1], large[CHANGES + 1]);
    for (size_t i = 0; i <= CHANGES; i++)
        expect_alike(i < CHANGES ? changes[i].what : "a pod of a Service for all", small[i],
                     large[i]);
}

static size_t cost_of_each(size_t count, const char *resource, const char *type, const char *object)
{
    begin();
    change("podtemplates", "ADDED", NAMED("owner") "}}");
    for (size_t i = 0; i < count; i++)
        change("configmaps", "ADDED", NAMED("m%zu") OWNED("v1", "PodTemplate", "owner") "}}", i);
    settle(0);
    api.bytes = 0;
    change(resource, type, "%s", object);
    settle(0);
    assert_in_range(api.deletes, count, count + 1);
    size_t each = api.bytes / count;
    end();
    return each;
}

static void deleting_many_costs_the_same_for_each(void **state)
{
    static const char *const ways[][4] = {
        {"an object of a namespace", "namespaces", "ADDED",
         "{'metadata':{'name':'ns'" DELETED "},'spec':{'finalizers':['kubernetes']}}"},
        {"a dependent", "podtemplates", "DELETED", NAMED("owner") "}}"},
        {"a dependent in the foreground", "podtemplates", "MODIFIED",
         NAMED("owner") DELETED ",'finalizers':['foregroundDeletion']}}"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof ways / sizeof ways[0]; i++)
        expect_alike(ways[i][0], cost_of_each(200, ways[i][1], ways[i][2], ways[i][3]),
                     cost_of_each(2000, ways[i][1], ways[i][2], ways[i][3]));
}

static void of_too_many_ended_pods_the_oldest_goes(void **state)
{
    (void)state;
    begin();
    for (int i = 0; i < 12501; i++)
        change(
            "pods", "ADDED",
            NAMED("p%d") ",'creationTimestamp':'%d-01-01T00:00:00Z'},'status':{'phase':'Failed'}}",
            i, i == 7000 ? 2020 : 2021);
    settle(20000);
    assert_int_equal(api.deletes, 1);
    assert_string_equal(api.deleted, "p7000");
    end();
}

static void requests_for_pod_certificates_do_not_pile_up(void **state)
{
    (void)state;
    begin();
    change("podcertificaterequests", "ADDED",
           NAMED("r") ",'creationTimestamp':'2023-11-14T22:13:20Z'}}");
    settle(1790000);
    assert_int_equal(api.deletes, 0);
    settle(20000);
    assert_int_equal(api.deletes, 1);
    end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_change_costs_the_same_at_ten_times_the_size),
        cmocka_unit_test(deleting_many_costs_the_same_for_each),
        cmocka_unit_test(of_too_many_ended_pods_the_oldest_goes),
        cmocka_unit_test(requests_for_pod_certificates_do_not_pile_up),
    };
    __sanitizer_install_malloc_and_free_hooks(on_malloc, on_free);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
