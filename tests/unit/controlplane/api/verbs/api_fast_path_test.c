/*
 * The fast paths give the same bytes as the general ones. Each random request goes to two
 * namespaces, of which one is served with `general_path`. Caches that refer to the store's text
 * are compared with caches that are sent text. SEED=N plays the seeds up to N.
 */
#include "../api_fixture.h"

#include <stdlib.h>

#include "controlplane/api/server.h"
#include "kube/client/cache.h"
#include "lib/codec/patch.h"

enum { SEEDS = 3, STEPS = 500, NAMES = 3 };

#define STRATEGIC "application/strategic-merge-patch+json"
#define MERGE     "application/merge-patch+json"
#define PICK(g, ...)                            \
    pick(g, (const char *const[]){__VA_ARGS__}, \
         sizeof((const char *const[]){__VA_ARGS__}) / sizeof(char *))

static const char *const namespaces[] = {"ns-fast", "ns-slow"};

struct game {
    struct fixture *f;
    struct arena *a;
    struct prng prng;
    int succeeded;
};

/* The body has single quotes, "@" for the object's name and "~" for the namespace. */
struct request {
    const char *method, *collection, *subresource, *type, *body;
    bool edits; /* the body is a merge patch to make a PUT of */
};

static const char *pick(struct game *g, const char *const *choices, size_t count)
{
    return choices[prng_below(&g->prng, count)];
}

static const char *random_container(struct game *g)
{
    const char *name = PICK(g, "a", "b"), *image = PICK(g, "i:1", "i:2");
    return arena_printf(
        g->a, "{'name':'%s','image':'%s'%s}", name, image,
        PICK(g, "", ",'ports':[{'containerPort':80}]", ",'ports':[{'containerPort':443}]",
             ",'ports':[{'containerPort':80,'protocol':'UDP'}]",
             ",'env':[{'name':'X','value':'<1>'}]", ",'env':[{'name':'Y'},{'name':'Y'}]",
             ",'args':['{','\\\\']", ",'resources':{'limits':{'cpu':'0.5'}}"));
}

static const char *random_metadata(struct game *g)
{
    return PICK(g, "", ",'labels':{'k':'1'}", ",'labels':{'k':'2','l':'1'}", ",'labels':{'k':null}",
                ",'annotations':{'n':'[\\n'}", ",'finalizers':['x.io/a']",
                ",'finalizers':['x.io/b']", ",'finalizers':null", ",'labels':{}");
}

static const char *random_managed_fields(struct game *g)
{
#define ENTRY(manager, version, fields)                                    \
    "{'manager':'" manager "','operation':'Update','apiVersion':'" version \
    "','fieldsType':'FieldsV1','fieldsV1':" fields "}"
    return PICK(
        g, "", "", "", "", "", ",'managedFields':null", ",'managedFields':[]",
        ",'managedFields':[" ENTRY("m1", "v1", "{'f:spec':{'f:tolerations':{'i:0':{}}}}") "]",
        ",'managedFields':[" ENTRY("m2", "v1",
                                   "{'f:spec':{},'f:metadata':{'f:labels':{'f:k':{}}}}") "]",
        ",'managedFields':[" ENTRY("m1", "v1", "{'f:a':{}}") "," ENTRY("m1", "v1",
                                                                       "{'f:b':{}}") "]",
        ",'managedFields':[" ENTRY("m1", "v2", "{'f:spec':{}}") "]",
        ",'managedFields':[" ENTRY("m2", "v1", "{}") "]",
        ",'managedFields':[" ENTRY("m1", "v1", "{'wrong':{}}") "]");
}

/* Those that admission or the pod's own rules add to after the defaults. */
static const char *random_pod_fields(struct game *g)
{
    return PICK(g, "", "", ",'automountServiceAccountToken':false", ",'hostNetwork':true",
                ",'priorityClassName':'system-node-critical'",
                ",'tolerations':[{'operator':'Exists'}]", ",'resources':{'limits':{'cpu':'1.5'}}",
                ",'volumes':[{'name':'v'}]");
}

static const char *random_status(struct game *g)
{
    return PICK(g, "'phase':'Running'", "'phase':'Pending','message':null", "'message':'a & b'",
                "'conditions':[{'type':'Ready','status':'True'}]", "'conditions':null",
                "'conditions':[{'type':'Ready','status':'False','reason':'R'},{'type':'x.io/"
                "y','status':'True'}]",
                "'podIP':'10.0.0.1','podIPs':[{'ip':'10.0.0.1'}]", "'podIP':'wrong'", "'unknown':1",
                "'containerStatuses':[{'name':'a','ready':true,'state':{'running':{}}}]");
}

static struct request random_pod_request(struct game *g)
{
    const char *pods = "/api/v1/namespaces/~/pods", *meta = random_metadata(g);
    const char *managed = random_managed_fields(g), *container = random_container(g),
               *status = random_status(g);
    const char *change = arena_printf(g->a, "{'metadata':{'name':'@'%s%s}}", meta, managed);
    switch (prng_below(&g->prng, 12)) {
    case 0:
    case 1:
        return (struct request){
            "POST",
            pods,
            NULL,
            NULL,
            arena_printf(g->a, "{'metadata':{'name':'@'%s%s},'spec':{'containers':[%s]%s}}", meta,
                         managed, container, random_pod_fields(g)),
            false};
    case 2:
        return (struct request){
            "POST",
            pods,
            "/binding",
            NULL,
            PICK(g, "{'metadata':{'name':'@','labels':{'z':'1'}},'target':{'name':'n'}}",
                 "{'metadata':{'name':'@'},'target':{'name':'n'}}",
                 "{'metadata':{'name':'@'},'target':{'name':'_'}}"),
            false};
    case 3:
    case 4:
    case 5:
        return (struct request){
            "PATCH",
            pods,
            "/status",
            PICK(g, STRATEGIC, MERGE),
            arena_printf(g->a, "{'metadata':{'name':'@'%s},'status':{%s}}", meta, status),
            false};
    case 6:
        return (struct request){"PATCH", pods, "", PICK(g, STRATEGIC, MERGE), change, false};
    case 7:
        return (struct request){
            "PATCH",
            pods,
            "",
            "application/json-patch+json",
            PICK(g, "[{'op':'replace','path':'/spec/containers/0/image','value':'i:3'}]",
                 "[{'op':'copy','from':'/metadata/labels','path':'/metadata/annotations'}]",
                 "[{'op':'remove','path':'/metadata/managedFields/0'}]"),
            false};
    case 8:
        return (struct request){"PUT", pods, PICK(g, "", "/status"), NULL, change, true};
    case 9:
    case 10:
        return (struct request){
            "PATCH",
            pods,
            PICK(g, "", "/status"),
            "application/apply-patch+yaml",
            arena_printf(g->a,
                         "{'apiVersion':'v1','kind':'Pod','metadata':{'name':'@'%s},"
                         "'spec':{'containers':[%s]},'status':{%s}}",
                         meta, container, status),
            false};
    default:
        return (struct request){"DELETE", pods, "", NULL, PICK(g, "{}", "{'gracePeriodSeconds':0}"),
                                false};
    }
}

/* Events are served in two versions. */
static struct request random_other_request(struct game *g)
{
    static const char *const collections[] = {"/api/v1/namespaces/~/configmaps",
                                              "/api/v1/namespaces/~/events",
                                              "/apis/events.k8s.io/v1/namespaces/~/events"};
    const uint64_t kind = prng_below(&g->prng, 3), verb = prng_below(&g->prng, 5);
    const char *content =
        kind == 0 ? PICK(g, "'data':{'a':'1'}", "'data':{'a':null,'b':'2'}",
                         "'binaryData':{'c':'YW\\nJj'}")
        : kind == 1
            ? PICK(g, "'involvedObject':{'namespace':'~'},'count':1", "'count':2,'message':'m'")
            : PICK(
                  g,
                  "'eventTime':'2020-01-01T00:00:00.000000Z','type':'Normal','reason':'R','action':"
                  "'A',"
                  "'reportingController':'c','reportingInstance':'i','regarding':{'namespace':'~'}",
                  "'series':{'count':2,'lastObservedTime':'2020-01-01T00:00:01.000000Z'}");
    const char *body =
        arena_printf(g->a, "{'metadata':{'name':'@'%s},%s}", random_metadata(g), content);
    if (verb == 0)
        return (struct request){"DELETE", collections[kind], "", NULL, "{}", false};
    return verb < 3 ? (struct request){"POST", collections[kind], NULL, NULL, body, false}
                    : (struct request){"PATCH", collections[kind], "", MERGE, body, false};
}

static const char *filled(struct arena *a, const char *text, const char *namespace,
                          const char *name)
{
    struct buf out CLEANUP_BUF;
    buf_init(&out, 1 << 20);
    for (; *text; text++)
        if (*text == '~' || *text == '@')
            buf_puts(&out, *text == '~' ? namespace : name);
        else
            buf_putc(&out, *text == '\'' ? '"' : *text);
    return arena_strdup(a, buf_cstr(&out));
}

/* Without what must differ between the namespaces. Nothing is parsed, so the spelling counts. */
static const char *masked(struct arena *a, struct str text)
{
    static const char *const starts[] = {"\"ns-", "\"uid\":\"", "\"resourceVersion\":\""};
    struct buf out CLEANUP_BUF;
    buf_init(&out, 1 << 20);
    for (size_t at = 0; at < text.n; at++) {
        buf_putc(&out, text.p[at]);
        for (size_t i = 0; text.p[at] == '"' && i < sizeof starts / sizeof starts[0]; i++)
            if (str_starts(str_make(text.p + at, text.n - at), str_of(starts[i])))
                for (at += strlen(starts[i]); text.p[at + 1] != '"';)
                    at++;
    }
    return arena_strdup(a, buf_cstr(&out));
}

static const char *edited(struct game *g, const char *path, const char *patch)
{
    struct buf out CLEANUP_BUF;
    struct json *change, *object = ask(g->f, "GET", path, NULL)->json;
    buf_init(&out, 1 << 20);
    assert_int_equal(json_parse(g->a, str_of(patch), NULL, &change, NULL), 0);
    assert_int_equal(patch_merge(g->a, object, change, &object), 0);
    json_write(&out, object);
    return arena_strdup(g->a, buf_cstr(&out));
}

/* The response, and what is stored afterwards. */
static const char *outcome(struct game *g, const struct request *q, const char *namespace,
                           const char *name, const char *query)
{
    struct arena *a = g->a;
    const char *collection = filled(a, q->collection, namespace, name),
               *body = filled(a, q->body, namespace, name);
    const char *path = arena_printf(a, "%s/%s", collection, name);
    const char *target = arena_printf(a, "%s%s%s", q->subresource ? path : collection,
                                      q->subresource ? q->subresource : "", query);
    body = q->edits ? edited(g, path, body) : body;
    const struct answer *answer = ask_with(g->f, NULL, q->method, target, q->type, NULL, body);
    g->succeeded += answer->status < 300;
    const char *key = arena_printf(a, "/core%s/%s/%s", strrchr(collection, '/'), namespace, name);
    const struct store_value *v = store_get(g->f->node.store, str_of(key));
    return arena_printf(a, "%d %s%s%s", answer->status, answer->warning,
                        masked(a, buf_str(&answer->body)),
                        v ? masked(a, store_value_text(v, a)) : "");
}

static void step(struct game *g, uint64_t seed, int64_t *now_s)
{
    const struct request q =
        prng_below(&g->prng, 4) ? random_pod_request(g) : random_other_request(g);
    const char *name = arena_printf(g->a, "o%d", (int)prng_below(&g->prng, NAMES));
    const bool forces = q.type && strstr(q.type, "apply") && prng_below(&g->prng, 2);
    const char *query =
        arena_printf(g->a, "?fieldManager=m%d%s", (int)prng_below(&g->prng, 1 + seed * 6),
                     forces ? "&force=true" : "");
    const struct prng names = g->f->api->prng;
    const char *outcomes[2];
    fixture_freeze(*now_s += (int64_t)prng_below(&g->prng, 2));
    for (int general = 0; general < 2; general++) {
        g->f->api->general_path = general;
        g->f->api->prng = names;
        outcomes[general] = outcome(g, &q, namespaces[general], name, query);
    }
    if (!cstr_eq(outcomes[0], outcomes[1]))
        fail_msg("SEED=%d: %s %s\nfast:    %s\ngeneral: %s", (int)seed, q.method, q.body,
                 outcomes[0], outcomes[1]);
}

/* ---- caches ---- */

struct views {
    struct client client, text_client;
    struct cache_set *set;
    struct cache *sent, *whole, *metadata; /* all of pods; the first one is sent text */
    struct arena *arena;
};

static struct str written(struct arena *a, const struct json *j)
{
    struct buf out CLEANUP_BUF;
    buf_init(&out, 1 << 20);
    json_write(&out, j);
    return arena_str(a, buf_str(&out));
}

static void told(void *ctx, struct object *old, struct object *new)
{
    struct arena *a = ((struct views *)ctx)->arena;
    const struct object *o = new ? new : old;
    assert_string_equal(written(a, object_read(o, a)).p, written(a, object_json(o, a)).p);
}

static bool compare_views(void *ctx, struct object *sent)
{
    struct views *v = ctx;
    const struct object *whole = cache_get(v->whole, sent->namespace, sent->name);
    const struct object *part = cache_get(v->metadata, sent->namespace, sent->name);
    assert_true(whole && whole->holder && part && part->holder && !sent->holder);
    assert_true(whole->resource_version == sent->resource_version &&
                whole->deleting == sent->deleting);
    assert_string_equal(whole->uid, sent->uid);
    assert_string_equal(written(v->arena, object_json(whole, v->arena)).p, sent->json.p);
    assert_true(object_mentions(whole, STR("\"containers\"")) &&
                !object_mentions(whole, STR("fieldsV1")));
    const struct json *tree = object_json(part, v->arena);
    assert_true(json_count(tree) == 3 &&
                cstr_eq(json_path_cstr(tree, "kind"), "PartialObjectMetadata"));
    assert_true(
        json_equal(json_get(tree, "metadata"), json_get(object_json(sent, v->arena), "metadata")));
    return true;
}

static int send_for_text(void *client, const struct client_request *r,
                         const struct client_handlers *h, void *ctx, struct client_call **ret_call)
{
    const struct client *c = client;
    const struct client_handlers text = {h->head, h->data, h->end, NULL};
    return c->ops->send(c->self, r, &text, ctx, ret_call);
}

static void cancel_for_text(void *client, struct client_call *call)
{
    const struct client *c = client;
    c->ops->cancel(c->self, call);
}

static void open_views(struct fixture *f, struct views *v)
{
    static const char *const masters[] = {"system:masters", NULL};
    static const struct cache_handlers handlers = {.changed = told};
    static const struct client_transport_ops text_ops = {send_for_text, cancel_for_text, NULL};
    v->arena = &f->arena;
    assert_int_equal(api_local_client(f->api, "admin", masters, &v->client), 0);
    v->text_client = (struct client){&text_ops, &v->client, v->client.loop};
    assert_int_equal(cache_new(&v->text_client, "/api/v1/pods", NULL, NULL, &v->sent), 0);
    assert_int_equal(cache_set_new(&v->client, &v->set), 0);
    assert_int_equal(cache_set_get_metadata(v->set, "/api/v1/pods", &v->metadata), 0);
    assert_int_equal(cache_set_get(v->set, "/api/v1/pods", &v->whole), 0);
    assert_int_equal(cache_listen(v->whole, &handlers, v, NULL), 0);
    assert_int_equal(cache_listen(v->metadata, &handlers, v, NULL), 0);
    while (!cache_synced(v->sent) || !cache_synced(v->whole) || !cache_synced(v->metadata))
        fixture_turn(f, 1);
    fixture_turn(f, 2); /* their watches begin */
}

static void close_views(struct views *v)
{
    cache_free(v->sent);
    cache_set_free(v->set);
    v->client.ops->close(v->client.self);
}

static void fast_paths_give_the_same_bytes(void **state)
{
    struct fixture *f = *state;
    const char *only = getenv("SEED");
    int64_t now_s = 1700000000;
    for (size_t i = 0; i < 2; i++) {
        const char *accounts =
            filled(&f->arena, "/api/v1/namespaces/~/serviceaccounts", namespaces[i], "");
        expect(ask(f, "POST", "/api/v1/namespaces",
                   filled(&f->arena, "{'metadata':{'name':'~'}}", namespaces[i], "")),
               201);
        expect(ask(f, "POST", accounts, "{\"metadata\":{\"name\":\"default\"}}"), 201);
    }
    for (uint64_t seed = 0; seed < (only ? strtoull(only, NULL, 10) + 1 : SEEDS); seed++) {
        struct game g = {.f = f, .a = &f->arena};
        struct views v;
        const uint64_t hits = f->api->managed_memo.hits;
        prng_init(&g.prng, seed);
        open_views(f, &v); /* from the second seed on, they list what is there */
        for (int i = 0; i < STEPS; i++) {
            step(&g, seed, &now_s);
            assert_int_equal(cache_count(v.whole), cache_count(v.sent));
            assert_int_equal(cache_count(v.metadata), cache_count(v.sent));
            if (i % 10 == 0)
                cache_each(v.sent, compare_views, &v);
            arena_clear(&f->arena);
        }
        close_views(&v);
        assert_true(g.succeeded > STEPS / 2 && f->api->managed_memo.hits > hits);
    }
    fixture_freeze(0);
}

static void expect_creates(struct fixture *f, int status)
{
    for (int general = 0; general < 2; general++) {
        f->api->general_path = general;
        expect(ask(f, "POST", "/api/v1/namespaces/n/configmaps",
                   "{\"metadata\":{\"generateName\":\"m\"}}"),
               status);
    }
}

static void both_paths_tell_whether_a_namespace_terminates(void **state)
{
    static const char *const metadata[] = {"'labels':{'a':'b'}",
                                           "'labels':{'deletionTimestamp':'x'}",
                                           "'annotations':{'a':'deletionTimestamp'}"};
    struct fixture *f = *state;
    expect_creates(f, 404);
    expect(ask(f, "POST", "/api/v1/namespaces", "{\"metadata\":{\"name\":\"n\"}}"), 201);
    for (int deleted = 0; deleted < 2; deleted++) {
        for (size_t i = 0; i < sizeof metadata / sizeof metadata[0]; i++) {
            const char *body = arena_printf(&f->arena, "{'metadata':{'name':'n',%s}}", metadata[i]);
            expect(ask(f, "PUT", "/api/v1/namespaces/n", filled(&f->arena, body, "", "")), 200);
            expect_creates(f, deleted ? 403 : 201);
        }
        if (!deleted)
            expect(ask(f, "DELETE", "/api/v1/namespaces/n", NULL), 200);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(fast_paths_give_the_same_bytes, fixture_setup_boot,
                                        fixture_teardown),
        cmocka_unit_test_setup_teardown(both_paths_tell_whether_a_namespace_terminates,
                                        fixture_setup_boot, fixture_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
