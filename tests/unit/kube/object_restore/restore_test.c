/* The decisions of `keelson objects restore`. Objects are written in YAML's flow style. */
#include "tests/lib/tree.h"

#include "kube/object_restore/plan.h"
#include "kube/object_restore/volume.h"

#define OWNED_BY(uid) "ownerReferences: [{apiVersion: apps/v1, controller: true, uid: " uid "}]"
#define WIDGETS                                                                                  \
    "spec: {group: example.test, scope: Namespaced, names: {plural: widgets, kind: Widget, "     \
    "shortNames: [wd]}, versions: [{name: v1, served: true}, {name: v2, served: true, storage: " \
    "true}, {name: v0, served: false}]}"

static struct restore_plan plan;

static int end_test(void **state)
{
    restore_plan_done(&plan);
    plan = (struct restore_plan){0};
    return teardown(state);
}

static const char *text_of(const struct json *j)
{
    CLEANUP_BUF struct buf out = {0};
    buf_init(&out, 1 << 20);
    json_write(&out, j);
    return arena_strdup(&arena, buf_cstr(&out));
}

static void assert_tree(const struct json *got, const char *yaml)
{
    if (!json_equal(got, parse_yaml(yaml)))
        fail_msg("%s in place of %s", text_of(got), yaml);
}

/* Its UID is its name. */
static int try_add(const char *key, const char *metadata, const char *rest)
{
    const char *name = strrchr(key, '/') + 1;
    const char *yaml =
        arena_printf(&arena, "{metadata: {name: %s, uid: %s, %s}, %s}", name, name, metadata, rest);
    struct restore_entry *e;
    return restore_plan_add(&plan, str_of(key), str_of(text_of(parse_yaml(yaml))), &e, &err);
}

static void add(const char *key, const char *metadata, const char *rest)
{
    if (try_add(key, metadata, rest) < 0)
        fail_msg("%s: %s", key, err.text);
}

#define SELECT(...) ((const char *const[]){__VA_ARGS__, NULL})

static void begin(const char *const *selectors)
{
    restore_plan_done(&plan);
    const struct restore_request request = {.ns = "shop", .selectors = selectors};
    assert_int_equal(restore_plan_init(&plan, &request, &err), 0);
}

static void add_shop(void)
{
    add("/apiextensions.k8s.io/customresourcedefinitions/unused.example.test", "", "");
    add("/apiextensions.k8s.io/customresourcedefinitions/widgets.example.test", "", WIDGETS);
    add("/apps/deployments/other/elsewhere", "", "");
    add("/apps/deployments/shop/web", "", "");
    add("/apps/replicasets/shop/web-1", OWNED_BY("web"), "");
    add("/apps/statefulsets/shop/db", OWNED_BY("widget"),
        "spec: {volumeClaimTemplates: [{metadata: {name: data}}]}");
    add("/core/configmaps/shop/lock", OWNED_BY("web-1-a"), "");
    add("/core/events/shop/event", "", "");
    add("/core/namespaces/shop", "", "");
    add("/core/persistentvolumeclaims/shop/data-db-10", "", "");
    add("/core/persistentvolumeclaims/shop/data-db-x", "", "");
    add("/core/persistentvolumes/mine", "", "spec: {claimRef: {namespace: shop}}");
    add("/core/persistentvolumes/theirs", "", "spec: {claimRef: {namespace: other}}");
    add("/core/pods/shop/web-1-a", OWNED_BY("web-1"), "");
    add("/core/resourcequotas/shop/quota", "", "");
    add("/core/secrets/shop/password", OWNED_BY("widget"), "");
    add("/core/serviceaccounts/shop/account", "", "");
    add("/core/services/shop/service", "", "");
    add("/example.test/widgets/shop/widget", "", "");
    add("/machine.keelson.dev/upgrades/upgrade", "", "");
}

/* The names in order; those that are skipped begin with "-". */
static const char *finish(void)
{
    const char *all = "";
    if (restore_plan_finish(&plan, &err) < 0)
        return err.text;
    for (uint32_t i = 0; i < plan.count; i++)
        all = arena_printf(&arena, "%s%s%s%s", all, i ? " " : "",
                           plan.entries[i]->rule.skip ? "-" : "", plan.entries[i]->name);
    return all;
}

static const char *plan_shop(const char *const *selectors)
{
    begin(selectors);
    add_shop();
    return finish();
}

static struct restore_entry *entry(const char *name)
{
    return restore_plan_find_uid(&plan, str_of(name));
}

static const struct restore_type *type_of(const char *name)
{
    if (!plan.entries)
        begin(SELECT(NULL));
    const struct restore_type *type = map_get(&plan.types.by_name, str_of(name));
    assert_non_null(type);
    return type;
}

static void a_namespace_has_its_data_before_anything_runs(void **state)
{
    (void)state;
    assert_string_equal(plan_shop(SELECT(NULL)),
                        "widgets.example.test shop quota account password data-db-x data-db-10 "
                        "service web-1 web widget db -lock -web-1-a");
    assert_true(entry("shop")->requested && !entry("widgets.example.test")->requested);
    assert_true(entry("mine") && !entry("theirs") && !entry("elsewhere") && !entry("event"));
}

static void an_object_brings_its_dependents_and_prerequisites(void **state)
{
    (void)state;
    assert_string_equal(plan_shop(SELECT("deploy/web")), "shop web-1 web -lock -web-1-a");
    assert_true(entry("web")->named && !entry("web-1")->requested && !entry("shop")->requested);
    assert_string_equal(plan_shop(SELECT("wd/widget")),
                        "widgets.example.test shop password data-db-10 widget db");
    assert_string_equal(plan_shop(SELECT("StatefulSet.apps/db", "secrets")),
                        "shop password data-db-10 db");
    assert_string_equal(plan_shop(SELECT("cm/lock", "pv/theirs")), "shop lock theirs");
    assert_string_equal(plan_shop(SELECT("upgrade/upgrade")), "-upgrade");
}

static void what_is_missing_or_ambiguous_is_refused(void **state)
{
    (void)state;
    assert_non_null(strstr(plan_shop(SELECT("deploy/elsewhere")), "has no deploy/elsewhere"));
    assert_non_null(strstr(plan_shop(SELECT("deployments.batch")), "has no deployments.batch"));
    begin(SELECT("services"));
    add_shop();
    add("/example.test/services/shop/service", "", "");
    assert_non_null(strstr(finish(), "write services. or services.example.test"));
    begin(SELECT("services."));
    add_shop();
    add("/example.test/services/shop/custom", "", "");
    assert_string_equal(finish(), "shop service");
    begin(SELECT(NULL));
    assert_non_null(strstr(finish(), "has no namespace shop"));
    begin(SELECT(NULL));
    add("/core/namespaces/shop", "deletionTimestamp: t", "");
    assert_non_null(strstr(finish(), "was being deleted"));
    const char *const *malformed[] = {SELECT("ns/shop"), SELECT("/web"), SELECT("deploy/")};
    for (size_t i = 0; i < 3; i++) {
        restore_plan_done(&plan);
        assert_int_equal(
            restore_plan_init(&plan, &(struct restore_request){"shop", malformed[i]}, &err),
            -E_INVALID);
    }
}

static void only_api_objects_with_their_own_names_are_taken(void **state)
{
    static const char *const keys[] = {
        "!format",       "/core/secrets", "/core/secrets/shop/..", "/core/secrets/shop/a/b",
        "/core//shop/a", "x/a/b/c"};
    struct restore_entry *e;
    struct restore_key k;
    (void)state;
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++)
        assert_false(restore_key_parse(str_of(keys[i]), STR("{\"metadata\":{}}"), &k));
    assert_false(restore_key_parse(STR("/alloc/clusterips/10.96.0.1"), STR("shop/web"), &k));
    begin(SELECT(NULL));
    assert_int_equal(restore_plan_add(&plan, STR("/core/secrets/shop/a"),
                                      STR("{\"metadata\":{\"name\":\"b\"}}"), &e, &err),
                     -E_CORRUPT);
    plan.count = RESTORE_CANDIDATES_MAX;
    assert_int_equal(try_add("/core/secrets/other/a", "", ""), 0);
    assert_int_equal(try_add("/core/secrets/shop/a", "", ""), -E_LIMIT);
}

static void a_cycle_of_owners_ends(void **state)
{
    (void)state;
    begin(SELECT("secret/a"));
    add("/core/secrets/shop/a", OWNED_BY("b"), "");
    add("/core/secrets/shop/b", OWNED_BY("a"), "");
    assert_string_equal(finish(), "a b");
    restore_entry_fail(entry("a"));
    assert_ptr_equal(restore_entry_obstacle(entry("b")), entry("a"));
}

static void a_failed_claim_blocks_what_would_replace_it(void **state)
{
    (void)state;
    plan_shop(SELECT(NULL));
    restore_entry_fail(entry("data-db-10"));
    restore_entry_fail(entry("web-1"));
    assert_ptr_equal(restore_entry_obstacle(entry("db")), entry("data-db-10"));
    assert_ptr_equal(restore_entry_obstacle(entry("widget")), entry("data-db-10"));
    assert_null(restore_entry_obstacle(entry("web")));
    plan_shop(SELECT(NULL));
    restore_entry_fail(entry("widget"));
    assert_ptr_equal(restore_entry_obstacle(entry("db")), entry("widget"));
}

static void what_would_run_again_or_is_generated_is_skipped(void **state)
{
    enum { RESTORED, UNLESS_NAMED, NEVER };
    static const struct {
        const char *type, *object;
        int skip;
    } cases[] = {
        {"jobs.batch", "status: {conditions: [{type: Complete, status: 'True'}]}", NEVER},
        {"jobs.batch", "status: {conditions: [{type: FailureTarget, status: 'True'}]}", NEVER},
        {"jobs.batch", "status: {conditions: [{type: Failed, status: 'False'}]}", RESTORED},
        {"jobs.batch", "metadata: {" OWNED_BY("cron") "}", NEVER},
        {"pods", "spec: {restartPolicy: Always}", RESTORED},
        {"pods", "spec: {restartPolicy: OnFailure}", UNLESS_NAMED},
        {"pods", "metadata: {annotations: {kubernetes.io/config.mirror: x}}", NEVER},
        {"secrets", "type: bootstrap.kubernetes.io/token", UNLESS_NAMED},
        {"secrets", "type: helm.sh/release.v1", RESTORED},
        {"secrets", "metadata: {deletionTimestamp: t}", UNLESS_NAMED},
        {"configmaps", "metadata: {name: kube-root-ca.crt}", NEVER},
        {"services", "metadata: {name: kubernetes, namespace: default}", NEVER},
        {"services", "metadata: {name: kubernetes, namespace: shop}", RESTORED},
        {"endpoints", "metadata: {labels: {endpoints.kubernetes.io/managed-by: x}}", NEVER},
        {"endpoints", "metadata: {name: by-hand}", RESTORED},
        {"endpointslices.discovery.k8s.io",
         "metadata: {labels: {endpointslice.kubernetes.io/managed-by: "
         "endpointslicemirroring-controller.k8s.io}}",
         NEVER},
        {"endpointslices.discovery.k8s.io", "metadata: {name: by-hand}", RESTORED},
        {"leases.coordination.k8s.io", "{}", NEVER},
        {"nodes", "{}", NEVER},
        {"upgrades.machine.keelson.dev", "metadata: {deletionTimestamp: t}", NEVER},
        {"nodemachines.machine.keelson.dev", "{}", NEVER},
        {"members.machine.keelson.dev", "{}", NEVER},
        {"scheduledscalers.machine.keelson.dev", "{}", RESTORED},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct restore_rule rule =
            restore_object_rule(type_of(cases[i].type), parse_yaml(cases[i].object));
        if ((!rule.skip ? RESTORED : rule.unless_named ? UNLESS_NAMED : NEVER) != cases[i].skip)
            fail_msg("%s with %s", cases[i].type, cases[i].object);
    }
}

static void assert_prepared(const char *type, const char *stored, const char *wanted)
{
    struct json *object = parse_yaml(stored);
    restore_object_prepare(&arena, type_of(type), "v1", object);
    assert_true(json_remove(object, "apiVersion") && json_remove(object, "kind"));
    assert_tree(object, wanted);
}

static void what_belonged_to_the_old_object_is_stripped(void **state)
{
    (void)state;
    assert_prepared("services",
                    "{metadata: {name: a, uid: u, generation: 2, creationTimestamp: t, "
                    "deletionTimestamp: t, managedFields: [], finalizers: [f]}, status: {}}",
                    "metadata: {name: a, finalizers: [f]}");
    assert_prepared("gateways.gateway.networking.k8s.io", "status: {a: b}", "status: {a: b}");
    assert_prepared("jobs.batch",
                    "{metadata: {labels: {controller-uid: u}}, spec: {selector: {}, template: "
                    "{metadata: {labels: {batch.kubernetes.io/controller-uid: u, a: b}}}}}",
                    "{metadata: {labels: {}}, spec: {suspend: true, template: {metadata: {labels: "
                    "{a: b}}}}}");
    assert_prepared("jobs.batch", "spec: {manualSelector: true, selector: {a: b}}",
                    "spec: {manualSelector: true, selector: {a: b}, suspend: true}");
    assert_prepared("pods", "spec: {nodeName: a, priority: 1, ephemeralContainers: []}",
                    "spec: {}");
    assert_prepared("pods",
                    "{metadata: {managedFields: [{fieldsV1: {'f:spec': {'f:nodeName': {}}}}]}, "
                    "spec: {nodeName: a}}",
                    "{metadata: {}, spec: {nodeName: a}}");
    assert_prepared("replicasets.apps", "{metadata: {" OWNED_BY("d") "}, spec: {replicas: 3}}",
                    "{metadata: {" OWNED_BY("d") "}, spec: {replicas: 0}}");
    assert_prepared("replicasets.apps", "spec: {replicas: 3}", "spec: {replicas: 3}");
    assert_prepared(RESTORE_VOLUMES,
                    "{spec: {claimRef: {name: c, uid: u}}, status: {phase: Bound}}",
                    "spec: {claimRef: {name: c}}");
    assert_prepared(RESTORE_VOLUMES, "{spec: {claimRef: {uid: u}}, status: {phase: Released}}",
                    "spec: {claimRef: {uid: u}}");
}

static void a_served_version_is_chosen(void **state)
{
    (void)state;
    assert_string_equal(
        restore_type_version(type_of("horizontalpodautoscalers.autoscaling"), STR("")), "v2");
    struct json *crd = parse_yaml(WIDGETS);
    assert_int_equal(restore_types_define(&plan.types, crd), 0);
    const struct restore_type *widgets = type_of("widgets.example.test");
    assert_string_equal(restore_type_version(widgets, STR("example.test/v1")), "v1");
    assert_string_equal(restore_type_version(widgets, STR("example.test/v0")), "v2");
    json_set_path(&arena, crd, "spec.conversion.strategy", json_new_cstr(&arena, "Webhook"));
    assert_int_equal(restore_types_define(&plan.types, crd), 0);
    assert_null(restore_type_version(widgets, STR("example.test/v0")));
    assert_ptr_equal(
        widgets, restore_types_of_reference(&plan.types, parse_yaml("{apiVersion: example.test/v9, "
                                                                    "kind: Widget}")));
}

static void a_service_gives_up_only_what_is_refused(void **state)
{
    struct json *service =
        parse_yaml("spec: {clusterIP: a, clusterIPs: [a], ports: [{nodePort: 1}, {nodePort: 2}]}");
    const struct json *port = parse_yaml("details: {causes: [{field: 'spec.ports[1].nodePort'}]}");
    const struct json *ip = parse_yaml("details: {causes: [{field: spec.clusterIPs}]}");
    (void)state;
    assert_non_null(restore_service_release(service, port));
    assert_null(restore_service_release(service, port));
    assert_tree(service, "spec: {clusterIP: a, clusterIPs: [a], ports: [{nodePort: 1}, {}]}");
    assert_non_null(restore_service_release(service, ip));
    assert_null(restore_service_release(service, ip));
    assert_null(restore_service_release(parse_yaml("spec: {clusterIP: None}"), ip));
}

static void an_existing_object_keeps_its_identity(void **state)
{
    const struct restore_type *services = type_of("services"),
                              *accounts = type_of("serviceaccounts");
    const struct json *live = parse_yaml("{metadata: {uid: new, resourceVersion: '7'}, spec: "
                                         "{clusterIP: b, type: ClusterIP}, status: {}}");
    struct json *wanted = parse_yaml("{kind: Service, metadata: {finalizers: [f]}, spec: "
                                     "{clusterIP: a, type: ClusterIP}}");
    (void)state;
    assert_false(restore_object_differs(&arena, services, wanted, live));
    json_set_cstr(&arena, json_get(wanted, "spec"), "type", "NodePort");
    assert_true(restore_object_differs(&arena, services, wanted, live));
    restore_object_replace(&arena, services, wanted, live);
    assert_tree(wanted, "{kind: Service, metadata: {uid: new, resourceVersion: '7'}, spec: "
                        "{clusterIP: b, type: NodePort}}");
    const struct json *empty = parse_yaml("metadata: {name: default, uid: new}");
    assert_true(restore_object_is_placeholder(accounts, parse_yaml("metadata: {uid: old}"), empty));
    assert_false(restore_object_is_placeholder(accounts, empty, empty));
    assert_false(restore_object_is_placeholder(
        accounts, wanted, parse_yaml("{metadata: {name: default}, imagePullSecrets: []}")));
}

static void completion_returns_managers_and_owners(void **state)
{
    const struct json *live =
        parse_yaml("metadata: {uid: u, ownerReferences: [{uid: a}], managedFields: [{manager: "
                   "keelson-restore}, {manager: ctl, subresource: status, time: now}]}");
    const struct json *stored = parse_yaml("metadata: {managedFields: [{manager: helm}, {manager: "
                                           "ctl, subresource: status, time: then}]}");
    (void)state;
    assert_true(restore_object_is_incomplete(live) && !restore_object_is_incomplete(stored));
    assert_tree(restore_object_completion(&arena, stored, live, parse_yaml("[{uid: a}, {uid: b}]")),
                "metadata: {uid: u, ownerReferences: [{uid: a}, {uid: b}], managedFields: "
                "[{manager: helm}, {manager: ctl, subresource: status, time: now}]}");
    assert_tree(restore_object_completion(&arena, NULL, parse_yaml("metadata: {uid: u}"), NULL),
                "metadata: {uid: u, managedFields: [{}]}");
}

static void a_volume_counts_only_while_it_has_the_data(void **state)
{
#define VOLUME(policy, ref) "spec: {persistentVolumeReclaimPolicy: " policy ", claimRef: " ref "}"
#define OLD_CLAIM           "{namespace: shop, name: data, uid: old}"
    static const struct {
        const char *stored, *live;
        enum restore_volume_state state;
    } cases[] = {
        {VOLUME("Delete", OLD_CLAIM), VOLUME("Retain", OLD_CLAIM), RESTORE_VOLUME_RELEASED},
        {VOLUME("Retain", OLD_CLAIM), VOLUME("Delete", OLD_CLAIM), RESTORE_VOLUME_GONE},
        {NULL, VOLUME("Delete", OLD_CLAIM) "\nstatus: {phase: Failed}", RESTORE_VOLUME_RELEASED},
        {NULL, VOLUME("Retain", "{namespace: shop, name: data}"), RESTORE_VOLUME_READY},
        {NULL, VOLUME("Retain", "{namespace: other, name: data}"), RESTORE_VOLUME_TAKEN},
        {NULL, VOLUME("Retain", "null"), RESTORE_VOLUME_RELEASED},
        {NULL, VOLUME("Retain", OLD_CLAIM) "\nmetadata: {deletionTimestamp: t}",
         RESTORE_VOLUME_DELETING},
        {VOLUME("Retain", OLD_CLAIM), NULL, RESTORE_VOLUME_MISSING},
        {VOLUME("Delete", OLD_CLAIM), NULL, RESTORE_VOLUME_GONE},
        {NULL, NULL, RESTORE_VOLUME_GONE},
    };
    const struct json *claim = parse_yaml("metadata: {namespace: shop, name: data}");
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        if (restore_volume_state(claim, cases[i].stored ? parse_yaml(cases[i].stored) : NULL,
                                 cases[i].live ? parse_yaml(cases[i].live) : NULL) !=
            cases[i].state)
            fail_msg("case %zu", i);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, end_test)
    const struct CMUnitTest tests[] = {
        TEST(a_namespace_has_its_data_before_anything_runs),
        TEST(an_object_brings_its_dependents_and_prerequisites),
        TEST(what_is_missing_or_ambiguous_is_refused),
        TEST(only_api_objects_with_their_own_names_are_taken),
        TEST(a_cycle_of_owners_ends),
        TEST(a_failed_claim_blocks_what_would_replace_it),
        TEST(what_would_run_again_or_is_generated_is_skipped),
        TEST(what_belonged_to_the_old_object_is_stripped),
        TEST(a_served_version_is_chosen),
        TEST(a_service_gives_up_only_what_is_refused),
        TEST(an_existing_object_keeps_its_identity),
        TEST(completion_returns_managers_and_owners),
        TEST(a_volume_counts_only_while_it_has_the_data),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
