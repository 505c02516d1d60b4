/* Who may write what in a ReplicatedVolume. JSON has ' for ". */
#include "../api_fixture.h"
#include "controlplane/store/format.h"
#include "kube/volume/replicated.h"

#define RECORDS REPLICATED_VOLUMES_PATH
#define RECORD  RECORDS "/v"
#define RENAMER "system:serviceaccount:kube-system:node-rename-controller"
#define SPEC(more)                                                                        \
    "{'metadata':{'name':'v'},'spec':{'copies':[{'node':'a'},{'node':'b'}],'port':29000," \
    "'sizeBytes':1,'deviceBytes':2097152,'claim':{'name':'data'}" more "},'status':{'epoch':9}}"

/* user: NULL for an administrator. */
static struct answer *as(struct fixture *f, const char *user, const char *method, const char *path,
                         const char *body)
{
    static const char *const nodes[] = {"system:nodes", NULL}, *const none[] = {NULL};
    const struct api_peer peer = {
        .has_cert = true,
        .cert_user = user,
        .cert_groups = user && str_starts(str_of(user), STR("system:node:")) ? nodes : none};
    char *json = body ? arena_strdup(&f->arena, body) : NULL;
    for (char *c = json; c && *c; c++)
        *c = *c == '\'' ? '"' : *c;
    return ask_with(f, user ? &peer : NULL, method, path, NULL, NULL, json);
}

/* With the present resourceVersion, and these members of spec or status. */
static struct answer *put(struct fixture *f, const char *user, const char *part,
                          const char *members)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, 1 << 20);
    struct json *record = json_clone(&f->arena, as(f, NULL, "GET", RECORD, NULL)->json), *changes;
    char *json = arena_printf(&f->arena, "{%s}", members);
    for (char *c = json; *c; c++)
        *c = *c == '\'' ? '"' : *c;
    assert_int_equal(json_parse(&f->arena, str_of(json), NULL, &changes, NULL), 0);
    for (const struct json *m = json_first(changes); m; m = m->next)
        json_set_key(&f->arena, json_object_at(&f->arena, record, part), m->key,
                     json_clone(&f->arena, m));
    json_write(&text, record);
    return as(f, user, "PUT", cstr_eq(part, "status") ? RECORD "/status" : RECORD, buf_cstr(&text));
}

static void raise_format(struct fixture *f)
{
    const char *format = arena_printf(&f->arena, "%u", format_of_gate(GATE_REPLICATED_VOLUMES));
    assert_int_equal(node_put(&f->node, STORE_FORMAT_KEY, format), 0);
}

static void create_with_epoch(struct fixture *f)
{
    raise_format(f);
    expect(as(f, NULL, "POST", RECORDS, SPEC("")), 201);
    expect(put(f, "system:node:a", "status",
               "'epoch':5,'epochID':'1','primary':'a','nodes':['a','b'],'copies':[{'node':'a',"
               "'state':'InSync'}]"),
           200);
}

static void only_the_provisioner_makes_a_volume_new(void **state)
{
    struct fixture *f = *state;
    expect(as(f, NULL, "POST", RECORDS, SPEC("")), 422);
    raise_format(f);
    expect(as(f, NULL, "POST", RECORDS, SPEC(",'new':true")), 422);
    struct answer *a =
        as(f, REPLICATED_CONTROLLER_USER, "POST", RECORDS "?dryRun=All", SPEC(",'new':true"));
    expect(a, 201);
    assert_int_equal(json_path_i64(a->json, "status.epoch", 0), 0);
    create_with_epoch(f);
    expect(put(f, NULL, "spec", "'new':true"), 422);
    a = put(f, REPLICATED_CONTROLLER_USER, "spec", "'new':true");
    expect(a, 200);
    assert_int_equal(json_count(json_get(a->json, "status")), 0);
}

static void what_the_nodes_rely_on_cannot_change(void **state)
{
    static const char *const refused[] = {"'port':29001",
                                          "'encrypted':true",
                                          "'disk':'other'",
                                          "'claim':{'name':'other'}",
                                          "'deviceBytes':1048576",
                                          "'deviceBytes':2097153",
                                          "'copies':[{'node':'a'}]",
                                          "'copies':[{'node':'a'},{'node':'a'}]",
                                          "'primary':'c'",
                                          "'promote':{'node':'c'}",
                                          "'deletion':'Now'"};
    struct fixture *f = *state;
    create_with_epoch(f);
    for (size_t i = 0; i < sizeof refused / sizeof *refused; i++)
        if (put(f, NULL, "spec", refused[i])->status != 422)
            fail_msg("%s", refused[i]);
    expect(as(f, NULL, "PUT", RECORD, SPEC("")), 422);
    expect(put(f, NULL, "spec", "'deviceBytes':3145728,'promote':{'node':'b','epoch':5}"), 200);
}

static void a_node_writes_only_the_status_while_it_has_a_copy(void **state)
{
    struct fixture *f = *state;
    const char *key = "/api/v1/namespaces/kube-system/secrets/" REPLICATED_SECRET_PREFIX "v";
    create_with_epoch(f);
    expect(put(f, "system:node:b", "status", "'epoch':4"), 422);
    expect(put(f, "system:node:a", "status", "'primary':'b'"), 422);
    expect(put(f, "system:node:a", "status", "'nodes':[]"), 422);
    expect(put(f, "system:node:b", "spec", "'primary':'b'"), 403);
    expect(as(f, "system:node:b", "PATCH", RECORD "/status", "{'status':{'epoch':6}}"), 403);
    expect(as(f, "system:node:b", "GET", key, NULL), 404);
    const struct answer *a = put(f, NULL, "spec", "'copies':[{'node':'a'},{'node':'c'}]");
    const struct json *labels = json_path(a->json, "metadata.labels");
    assert_true(json_count(labels) == 2 && json_get(labels, REPLICATED_NODE_LABEL_PREFIX "c"));
    expect(put(f, "system:node:b", "status", "'epoch':6"), 403);
    expect(as(f, "system:node:b", "GET", key, NULL), 403);
}

static void a_volume_with_a_persistent_volume_is_not_erased_by_hand(void **state)
{
    struct fixture *f = *state;
    create_with_epoch(f);
    expect(put(f, NULL, "spec", "'deletion':'Erase'"), 200);
    expect(put(f, NULL, "spec", "'deletion':''"), 200);
    expect(as(f, NULL, "POST", "/api/v1/persistentvolumes",
              "{'metadata':{'name':'v','annotations':{'" STORAGE_REPLICATED "':'true',"
              "'pv.kubernetes.io/provisioned-by':'machine.keelson.dev/local'}},'spec':{'capacity':"
              "{'storage':'1'},'accessModes':['ReadWriteOnce'],'hostPath':{'path':'/v'}}}"),
           201);
    expect(as(f, NULL, "DELETE", RECORD, NULL), 409);
    expect(put(f, NULL, "spec", "'deletion':'Erase'"), 422);
    expect(put(f, NULL, "spec", "'deletion':'Keep'"), 422);
    expect(put(f, REPLICATED_CONTROLLER_USER, "spec", "'deletion':'Keep'"), 200);
    expect(put(f, NULL, "spec", "'deletion':'Erase'"), 200);
}

static void the_epoch_follows_a_renamed_node(void **state)
{
    struct fixture *f = *state;
    create_with_epoch(f);
    const struct answer *a =
        put(f, RENAMER, "spec", "'copies':[{'node':'z','formerNode':'a'},{'node':'b'}]");
    expect(a, 200);
    assert_string_equal(at(a, "status.primary"), "z");
    assert_string_equal(json_cstr(json_first(json_path(a->json, "status.nodes"))), "z");
    assert_non_null(replicated_report(a->json, STR("z")));
    assert_true(replicated_is_peer(a->json, STR("b"), STR("a")));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, fixture_setup_boot, fixture_teardown)
    const struct CMUnitTest tests[] = {
        TEST(only_the_provisioner_makes_a_volume_new),
        TEST(what_the_nodes_rely_on_cannot_change),
        TEST(a_node_writes_only_the_status_while_it_has_a_copy),
        TEST(a_volume_with_a_persistent_volume_is_not_erased_by_hand),
        TEST(the_epoch_follows_a_renamed_node),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
