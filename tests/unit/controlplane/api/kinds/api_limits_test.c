/* Large objects are accepted as upstream accepts them, or refused with the reason. */
#include "../api_fixture.h"

#include "controlplane/store/format.h"
#include "lib/base/limits.h"

#define MAPS        "/api/v1/namespaces/default/configmaps"
#define PODS        "/api/v1/namespaces/default/pods"
#define RANGES      "/api/v1/namespaces/default/limitranges"
#define SERVICES    "/api/v1/namespaces/default/services"
#define QUOTAS      "/api/v1/namespaces/default/resourcequotas"
#define RBAC        "/apis/rbac.authorization.k8s.io/v1/namespaces/default"
#define DEFINITIONS "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"

/* `count` items, each with its number between `before` and `after`, separated by commas. */
static const char *items(struct fixture *f, const char *before, const char *after, int count,
                         bool descending)
{
    CLEANUP_BUF struct buf text = {.max_bytes = 4 << 20};
    for (int i = 0; i < count; i++)
        buf_printf(&text, "%s%s%d%s", i ? "," : "", before, descending ? count - 1 - i : i, after);
    return arena_strdup(&f->arena, buf_cstr(&text));
}

static struct answer *send_as(struct fixture *f, const char *method, const char *target,
                              const char *type, const char *body)
{
    return ask_with(f, NULL, method, target, type, NULL, body);
}

static uint32_t count_at(const struct answer *a, const char *path)
{
    return json_count(json_path(a->json, path));
}

static void a_config_map_has_any_number_of_keys(void **state)
{
    enum { KEYS = 17000 };
    struct fixture *f = *state;
    struct arena *a = &f->arena;
    struct answer *r = ask(f, "POST", MAPS,
                           arena_printf(a, "{\"metadata\":{\"name\":\"m\"},\"data\":{%s}}",
                                        items(f, "\"k", "\":\"\"", KEYS, false)));
    expect(r, 201);
    assert_int_equal(count_at(r, "data"), KEYS);
    r = ask(f, "PATCH", MAPS "/m",
            arena_printf(a, "{\"data\":{%s}}", items(f, "\"k", "\":\"s\"", KEYS, true)));
    expect(r, 200);
    assert_string_equal(at(r, "data.k16999"), "s");
    r = send_as(f, "PATCH", MAPS "/m?fieldManager=m&force=true", "application/apply-patch+yaml",
                arena_printf(a, "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: m}\ndata: {%s}",
                             items(f, "k", ": a", KEYS + 1, true)));
    expect(r, 200);
    assert_int_equal(count_at(r, "data"), KEYS + 1);
    r = send_as(f, "PATCH", MAPS "/m", "application/merge-patch+json",
                arena_printf(a, "{\"data\":{%s}}", items(f, "\"k", "\":null", KEYS, true)));
    expect(r, 200);
    assert_int_equal(count_at(r, "data"), 1);
}

static void managed_fields_give_way_to_the_object(void **state)
{
    struct fixture *f = *state;
    const char *key = arena_printf(&f->arena, "\"%0240d", 0);
    struct answer *r = ask(f, "POST", MAPS "?fieldManager=m",
                           arena_printf(&f->arena, "{\"metadata\":{\"name\":\"m\"},\"data\":{%s}}",
                                        items(f, key, "\":\"\"", 4000, false)));
    expect(r, 201);
    assert_null(json_path(r->json, "metadata.managedFields"));
    r = ask(f, "POST", MAPS,
            arena_printf(&f->arena, "{\"metadata\":{\"name\":\"n\"},\"data\":{%s}}",
                         items(f, key, "\":\"\"", 7000, false)));
    expect(r, 413);
}

static void selectors_have_any_number_of_terms_and_values(void **state)
{
    struct fixture *f = *state;
    struct arena *a = &f->arena;
    expect(ask(f, "POST", MAPS, "{\"metadata\":{\"name\":\"m\",\"labels\":{\"l\":\"v1499\"}}}"),
           201);
    struct answer *r =
        ask(f, "GET",
            arena_printf(a, MAPS "?labelSelector=%s,l+in+(%s)", items(f, "!k", "", 300, false),
                         items(f, "v", "", 1500, false)),
            NULL);
    expect(r, 200);
    assert_int_equal(count_at(r, "items"), 1);
    r = ask(f, "POST", "/apis/apps/v1/namespaces/default/replicasets",
            arena_printf(a,
                         "{\"metadata\":{\"name\":\"r\"},\"spec\":{\"selector\":{\"matchExpressions"
                         "\":[{\"key\":\"l\",\"operator\":\"In\",\"values\":[%s]}]},\"template\":{"
                         "\"metadata\":{\"labels\":{\"l\":\"v1499\"}},\"spec\":{\"containers\":[{"
                         "\"name\":\"c\",\"image\":\"i\"}]}}}}",
                         items(f, "\"v", "\"", 1500, false)));
    expect(r, 201);
}

static void a_definition_has_any_number_of_versions(void **state)
{
    struct fixture *f = *state;
#define SCHEMA "\"served\":true,\"schema\":{\"openAPIV3Schema\":{\"type\":\"object\"}}}"
    expect(ask(f, "POST", DEFINITIONS,
               arena_printf(
                   &f->arena,
                   "{\"metadata\":{\"name\":\"boats.a.test\"},\"spec\":{\"group\":\"a.test"
                   "\",\"scope\":\"Cluster\",\"names\":{\"plural\":\"boats\",\"kind\":"
                   "\"Boat\"},\"versions\":[{\"name\":\"v1\",\"storage\":true," SCHEMA ",%s]}}",
                   items(f, "{\"name\":\"v2beta", "\",\"storage\":false," SCHEMA, 70, false))),
           201);
    fixture_turn(f, 20);
    expect(ask(f, "GET", "/apis/a.test/v2beta69/boats", NULL), 200);
}

static void a_token_is_reviewed_for_any_number_of_audiences(void **state)
{
    struct fixture *f = *state;
    expect(ask(f, "POST", "/api/v1/namespaces/default/serviceaccounts",
               "{\"metadata\":{\"name\":\"a\"}}"),
           201);
    struct answer *r = ask(f, "POST", "/api/v1/namespaces/default/serviceaccounts/a/token",
                           "{\"spec\":{\"audiences\":[\"a39\"]}}");
    expect(r, 201);
    r = ask(f, "POST", "/apis/authentication.k8s.io/v1/tokenreviews",
            arena_printf(&f->arena, "{\"spec\":{\"token\":\"%s\",\"audiences\":[%s]}}",
                         at(r, "status.token"), items(f, "\"a", "\"", 40, false)));
    expect(r, 201);
    assert_true(json_path_bool(r->json, "status.authenticated", false));
}

static bool may_list_pods(struct fixture *f, const char *user)
{
    struct answer *r = ask(f, "POST", "/apis/authorization.k8s.io/v1/subjectaccessreviews",
                           arena_printf(&f->arena,
                                        "{\"spec\":{\"user\":\"%s\",\"resourceAttributes\":{"
                                        "\"verb\":\"list\",\"resource\":\"pods\"}}}",
                                        user));
    expect(r, 201);
    return json_path_bool(r->json, "status.allowed", false);
}

static void a_binding_grants_to_exactly_its_long_user_name(void **state)
{
    struct fixture *f = *state;
    const char *user = arena_printf(&f->arena, "%03000d", 1);
    expect(ask(f, "POST", "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings",
               arena_printf(&f->arena,
                            "{\"metadata\":{\"name\":\"b\"},\"roleRef\":{\"kind\":\"ClusterRole\","
                            "\"name\":\"cluster-admin\"},\"subjects\":[{\"kind\":\"User\","
                            "\"name\":\"%s\"}]}",
                            user)),
           201);
    fixture_turn(f, 5);
    assert_true(may_list_pods(f, user));
    assert_false(may_list_pods(f, arena_printf(&f->arena, "%03000d", 2)));
}

static void expect_refusal(const struct answer *a, int status, const char *part)
{
    expect(a, status);
    if (!strstr(at(a, "message"), part))
        fail_msg("\"%.300s\" lacks \"%s\"", at(a, "message"), part);
}

static struct answer *post_node_ports(struct fixture *f, const char *name, int count)
{
    CLEANUP_BUF struct buf ports = {.max_bytes = 1 << 20};
    for (int i = 1; i <= count; i++)
        buf_printf(&ports, "%s{\"name\":\"p%d\",\"port\":%d}", i > 1 ? "," : "", i, i);
    return ask(
        f, "POST", SERVICES,
        arena_printf(
            &f->arena,
            "{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"type\":\"NodePort\",\"ports\":[%s]}}",
            name, buf_cstr(&ports)));
}

static bool count_key(void *count, struct store_value *v)
{
    (void)v;
    ++*(int *)count;
    return true;
}

static int reserved_node_ports(struct fixture *f)
{
    struct store_snapshot *snapshot;
    int count = 0;
    assert_int_equal(store_snapshot_take(f->node.store, &snapshot), 0);
    store_snapshot_range(snapshot, STR("/alloc/nodeports/"), STR("/alloc/nodeports0"), count_key,
                         &count);
    store_snapshot_release(snapshot);
    return count;
}

static void a_service_has_a_thousand_node_ports_once_no_node_can_roll_back(void **state)
{
    struct fixture *f = *state;
    const struct stored_format format = store_format_port(f->node.store);
    expect_refusal(post_node_ports(f, "a", 60), 422, "at most 59 node ports until the upgrade");
    expect(post_node_ports(f, "a", 59), 201);
    assert_int_equal(format.raise(format.ctx, format.newest), 0);
    fixture_turn(f, 20);
    expect_refusal(post_node_ports(f, "b", 1001), 422, "at most 1000 node ports; split it");
    expect(post_node_ports(f, "b", 1000), 201);
    assert_int_equal(reserved_node_ports(f), 1059);
    expect(ask(f, "DELETE", SERVICES "/b", NULL), 200);
    assert_int_equal(reserved_node_ports(f), 59);
    for (int i = 0; i < 30; i++) {
        expect(ask(f, "POST", QUOTAS,
                   arena_printf(
                       &f->arena,
                       "{\"metadata\":{\"name\":\"q%d\"},\"spec\":{\"hard\":{\"services\":\"9\"}}}",
                       i)),
               201);
        expect(ask(f, "PATCH", arena_printf(&f->arena, QUOTAS "/q%d/status", i),
                   "{\"status\":{\"hard\":{\"services\":\"9\"},\"used\":{\"services\":\"1\"}}}"),
               200);
    }
    expect_refusal(post_node_ports(f, "b", 1000), 403, "ResourceQuotas, and 30 cover this one");
}

static struct answer *post_role(struct fixture *f, const char *user, const char *name,
                                const char *rules)
{
    static const char *const no_groups[] = {NULL};
    const struct api_peer peer = {.has_cert = true, .cert_user = user, .cert_groups = no_groups};
    return ask_with(
        f, user ? &peer : NULL, "POST", RBAC "/roles", NULL, NULL,
        arena_printf(&f->arena, "{\"metadata\":{\"name\":\"%s\"},\"rules\":[%s]}", name, rules));
}

static const char *rule(struct fixture *f, const char *verb, int groups, int resources, int names)
{
    return arena_printf(
        &f->arena,
        "{\"verbs\":[\"%s\"],\"apiGroups\":[%s],\"resources\":[%s],\"resourceNames\":[%s]}", verb,
        items(f, "\"g", "\"", groups, false), items(f, "\"r", "\"", resources, false),
        items(f, "\"n", "\"", names, false));
}

static void a_large_role_is_compared_with_what_its_author_holds(void **state)
{
    struct fixture *f = *state;
    const char *own = arena_printf(
        &f->arena, "{\"verbs\":[\"create\"],\"apiGroups\":[\"*\"],\"resources\":[\"roles\"]},%s,%s",
        rule(f, "get", 50, 100, 0), rule(f, "delete", 1, 1, 2));
    expect(post_role(f, NULL, "own", own), 201);
    expect(ask(f, "POST", RBAC "/rolebindings",
               "{\"metadata\":{\"name\":\"b\"},\"roleRef\":{\"kind\":\"Role\",\"name\":\"own\"},"
               "\"subjects\":[{\"kind\":\"User\",\"name\":\"jane\"}]}"),
           201);
    fixture_turn(f, 5);
    expect(post_role(f, "jane", "a", rule(f, "get", 50, 100, 1000)), 201);
    expect(post_role(f, "jane", "b", rule(f, "delete", 1, 1, 2)), 201);
    expect_refusal(post_role(f, "jane", "c", rule(f, "delete", 1, 1, 3)), 403,
                   "held:\n{APIGroups:[\"g0\"], Resources:[\"r0\"], ResourceNames:[\"n2\"], "
                   "Verbs:[\"delete\"]}");
    expect_refusal(post_role(f, "jane", "c", rule(f, "delete", 1, 1, 0)), 403,
                   "held:\n{APIGroups:[\"g0\"], Resources:[\"r0\"], Verbs:[\"delete\"]}");
    expect_refusal(post_role(f, "jane", "c", rule(f, "get", 50, 101, 0)), 403,
                   "{APIGroups:[\"g49\"], Resources:[\"r100\"], Verbs:[\"get\"]}");
    expect_refusal(post_role(f, "jane", "c", rule(f, "list", 50, 100, 1000)), 403, "\nand more");
}

static void a_name_that_the_store_cannot_hold_is_refused(void **state)
{
    struct fixture *f = *state;
    expect(post_role(f, NULL, arena_printf(&f->arena, "%0983d", 0), ""), 201);
    expect_refusal(post_role(f, NULL, arena_printf(&f->arena, "%0984d", 0), ""), 422,
                   "metadata.name: Too long: may not be more than 983 bytes");
}

static void a_document_that_is_too_deep_or_has_too_many_values_is_refused(void **state)
{
    struct fixture *f = *state;
    CLEANUP_BUF struct buf deep = {.max_bytes = 1 << 20};
    CLEANUP_BUF struct buf wide = {.max_bytes = 1 << 20};
    for (int i = 0; i < 2 * LIMIT_JSON_DEPTH; i++)
        buf_putc(&deep, i < LIMIT_JSON_DEPTH ? '[' : ']');
    for (int i = 0; i < LIMIT_JSON_NODES; i++)
        buf_puts(&wide, "0,");
    expect_refusal(ask(f, "POST", MAPS, arena_printf(&f->arena, "{\"x\":%s}", buf_cstr(&deep))),
                   400, "100");
    expect_refusal(ask(f, "POST", MAPS, arena_printf(&f->arena, "{\"x\":[%s0]}", buf_cstr(&wide))),
                   400, "400000");
}

static void many_validation_errors_are_counted(void **state)
{
    struct fixture *f = *state;
    const struct answer *a =
        ask(f, "POST", MAPS,
            arena_printf(&f->arena, "{\"metadata\":{\"name\":\"m\",\"labels\":{%s}}}",
                         items(f, "\"k", "\":\"-\"", 1200, false)));
    expect_refusal(a, 422, ", and 200 more]");
    assert_int_equal(count_at(a, "details.causes"), 1000);
}

static void a_patch_merges_lists_of_any_length(void **state)
{
    enum { COUNT = 9000 };
    struct fixture *f = *state;
    struct arena *a = &f->arena;
    expect(ask(f, "POST", MAPS,
               arena_printf(a, "{\"metadata\":{\"name\":\"m\",\"finalizers\":[%s]}}",
                            items(f, "\"a.test/f", "\"", COUNT, false))),
           201);
    const struct answer *r = ask(f, "PATCH", MAPS "/m",
                                 arena_printf(a, "{\"metadata\":{\"finalizers\":[%s]}}",
                                              items(f, "\"a.test/f", "\"", COUNT + 1, true)));
    expect(r, 200);
    assert_int_equal(count_at(r, "metadata.finalizers"), COUNT + 1);
    assert_string_equal(json_cstr(json_at(json_path(r->json, "metadata.finalizers"), 1)),
                        "a.test/f8999");
    r = ask(f, "PATCH", MAPS "/m",
            arena_printf(a, "{\"metadata\":{\"$deleteFromPrimitiveList/finalizers\":[%s]}}",
                         items(f, "\"a.test/f", "\"", COUNT, true)));
    expect(r, 200);
    assert_int_equal(count_at(r, "metadata.finalizers"), 1);
}

static struct answer *post_pod(struct fixture *f, const char *containers, const char *volumes)
{
    return ask(f, "POST", PODS "?dryRun=All",
               arena_printf(&f->arena,
                            "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"containers\":[%s],"
                            "\"volumes\":[%s]}}",
                            containers, volumes));
}

static void all_ports_and_paths_get_their_warnings(void **state)
{
    struct fixture *f = *state;
    const struct answer *a = post_pod(
        f,
        arena_printf(&f->arena,
                     "{\"name\":\"c\",\"image\":\"i\",\"ports\":[%s,"
                     "{\"containerPort\":9,\"hostPort\":9,\"hostIP\":\"192.0.2.1\",\"name\":\"n\"}]"
                     "},{\"name\":\"d\",\"image\":\"i\",\"ports\":[{\"containerPort\":1299},"
                     "{\"containerPort\":9,\"hostPort\":9,\"name\":\"n\"},"
                     "{\"containerPort\":9,\"hostPort\":10},"
                     "{\"containerPort\":9,\"protocol\":\"UDP\"}]}",
                     items(f, "{\"containerPort\":1", "}", 300, false)),
        arena_printf(&f->arena,
                     "{\"name\":\"v\",\"configMap\":{\"name\":\"m\",\"items\":[%s,"
                     "{\"key\":\"k\",\"path\":\"d-e\"},{\"key\":\"k\",\"path\":\"d/e\"},"
                     "{\"key\":\"k\",\"path\":\"d/\"},{\"key\":\"k\",\"path\":\"f299\"}]}}",
                     items(f, "{\"key\":\"k\",\"path\":\"f", "\"}", 300, false)));
    static const char *const expected[] = {
        "[1].ports[0]: duplicate port definition with spec.containers[0].ports[299]",
        "[1].ports[1]: dangerously ambiguous port definition with spec.containers[0].ports[300]",
        "[1].ports[1]: duplicate port name \\\"n\\\" with spec.containers[0].ports[300]",
        "paths: \\\"d\\\" with \\\"d/e\\\"", "paths: \\\"f299\\\" with \\\"f299\\\""};
    size_t count = 0;
    expect(a, 201);
    for (const char *p = a->warning; (p = strstr(p, "299 - ")); p++)
        count++;
    assert_int_equal(count, sizeof expected / sizeof expected[0]);
    for (size_t i = 0; i < count; i++)
        if (!strstr(a->warning, expected[i]))
            fail_msg("no %s in %s", expected[i], a->warning);
}

static void post_range(struct fixture *f, const char *name, const char *bounds)
{
    expect(ask(f, "POST", RANGES,
               arena_printf(&f->arena,
                            "{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"limits\":[{\"type\":"
                            "\"Container\",%s}]}}",
                            name, bounds)),
           201);
}

static void limit_ranges_report_on_any_number_of_containers(void **state)
{
    struct fixture *f = *state;
    post_range(f, "a",
               "\"max\":{\"cpu\":\"4\"},\"min\":{\"cpu\":\"1\"},\"default\":{\"cpu\":\"2\"}");
    post_range(f, "b", "\"max\":{\"cpu\":\"3\"},\"min\":{\"cpu\":\"2\"}");
    post_range(f, "c", "\"max\":{\"cpu\":\"5\"},\"min\":{\"cpu\":\"1m\"}");
    const struct answer *a =
        post_pod(f, items(f, "{\"name\":\"c", "\",\"image\":\"i\"}", 400, false), "");
    expect(a, 201);
    const struct str note = json_str(
        json_get(json_path(a->json, "metadata.annotations"), "kubernetes.io/limit-ranger"));
    assert_true(str_starts(note, STR("LimitRanger plugin set: cpu request for container c0;")));
    assert_true(str_ends(note, STR("...")));
    a = post_pod(f,
                 items(f, "{\"name\":\"c",
                       "\",\"image\":\"i\",\"resources\":{\"limits\":{\"cpu\":\"4\"}}}", 400,
                       false),
                 "");
    expect_refusal(a, 403, "[maximum cpu usage per Container is 3, but limit is 4, ");
    expect_refusal(a, 403, ", and more]");
    expect_refusal(
        post_pod(f, "{\"name\":\"c\",\"image\":\"i\",\"resources\":{\"limits\":{\"cpu\":\"1\"}}}",
                 ""),
        403, "forbidden: minimum cpu usage per Container is 2, but request is 1");
}

static void a_scale_has_the_whole_selector(void **state)
{
    struct fixture *f = *state;
    const char *labels = items(f, arena_printf(&f->arena, "\"%0200d/k", 0), "\":\"v\"", 400, false);
    expect(ask(f, "POST", "/apis/apps/v1/namespaces/default/replicasets",
               arena_printf(&f->arena,
                            "{\"metadata\":{\"name\":\"r\"},\"spec\":{\"selector\":{\"matchLabels\""
                            ":{%s}},\"template\":{\"metadata\":{\"labels\":{%s}},\"spec\":{"
                            "\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}}}",
                            labels, labels)),
           201);
    const struct answer *a =
        ask(f, "GET", "/apis/apps/v1/namespaces/default/replicasets/r/scale", NULL);
    assert_true(strlen(at(a, "status.selector")) > 400 * (size_t)200);
}

static void an_error_names_a_field_with_a_long_key(void **state)
{
    struct fixture *f = *state;
    expect_refusal(
        ask(f, "POST", MAPS,
            arena_printf(&f->arena, "{\"metadata\":{\"name\":\"m\"},\"data\":{\"%05000d\":\"\"}}",
                         0)),
        422, "0...]: Invalid value");
}

static void the_request_metrics_of_a_definition_go_with_it(void **state)
{
    struct fixture *f = *state;
    a_definition_has_any_number_of_versions(state);
    assert_non_null(
        strstr(buf_cstr(&ask(f, "GET", "/metrics", NULL)->body), "version=\"v2beta69\""));
    expect(ask(f, "DELETE", DEFINITIONS "/boats.a.test", NULL), 200);
    for (int i = 0; i < 100 && ask(f, "GET", DEFINITIONS "/boats.a.test", NULL)->status == 200; i++)
        fixture_pass(f, 1000);
    const char *text = buf_cstr(&ask(f, "GET", "/metrics", NULL)->body);
    assert_null(strstr(text, "version=\"v2beta69\""));
    assert_non_null(strstr(text, "resource=\"customresourcedefinitions\""));
}

static void omitted_series_of_an_endpoints_object_are_counted(void **state)
{
    struct fixture *f = *state;
    const char *ports = "{\"name\":\"p1\",\"port\":1}";
    for (int i = 2; i <= 103; i++)
        ports = arena_printf(&f->arena, "%s,{\"name\":\"p%d\",\"port\":%d}", ports, i, i);
    expect(ask(f, "POST", "/api/v1/namespaces/default/endpoints",
               arena_printf(&f->arena,
                            "{\"metadata\":{\"name\":\"e\"},\"subsets\":[{\"addresses\":[{\"ip\":"
                            "\"10.0.0.1\"}],"
                            "\"notReadyAddresses\":[{\"ip\":\"10.0.0.2\"}],\"ports\":[%s]}]}",
                            ports)),
           201);
    struct answer *a = ask(f, "GET", "/metrics/state?resources=endpoints", NULL);
    expect(a, 200);
    assert_non_null(
        strstr(buf_cstr(&a->body),
               "kube_endpoint_address_omitted{namespace=\"default\",endpoint=\"e\"} 6\n"));
}

int main(void)
{
#define WITH(test) cmocka_unit_test_setup_teardown(test, fixture_setup_boot, fixture_teardown)
    const struct CMUnitTest tests[] = {
        WITH(a_config_map_has_any_number_of_keys),
        WITH(managed_fields_give_way_to_the_object),
        WITH(selectors_have_any_number_of_terms_and_values),
        WITH(a_definition_has_any_number_of_versions),
        WITH(a_token_is_reviewed_for_any_number_of_audiences),
        WITH(a_binding_grants_to_exactly_its_long_user_name),
        WITH(a_service_has_a_thousand_node_ports_once_no_node_can_roll_back),
        WITH(a_large_role_is_compared_with_what_its_author_holds),
        WITH(many_validation_errors_are_counted),
        WITH(a_patch_merges_lists_of_any_length),
        WITH(all_ports_and_paths_get_their_warnings),
        WITH(limit_ranges_report_on_any_number_of_containers),
        WITH(omitted_series_of_an_endpoints_object_are_counted),
        WITH(a_scale_has_the_whole_selector),
        WITH(an_error_names_a_field_with_a_long_key),
        WITH(the_request_metrics_of_a_definition_go_with_it),
        WITH(a_name_that_the_store_cannot_hold_is_refused),
        WITH(a_document_that_is_too_deep_or_has_too_many_values_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
