/* Blocks of the pod range: given once each, kept, used again, refused when there is none. */
#include "unit_fixture.h"

#define NODES "/api/v1/nodes"
#define PODS  "/api/v1/pods"
#define POD(name, spec, phase, ips) \
    "{\"metadata\":{\"name\":\"" name "\",\"namespace\":\"default\",\"uid\":\"" name "\",\"resourceVersion\":\"5\"}," \
    "\"spec\":{" spec "},\"status\":{\"phase\":\"" phase "\",\"podIPs\":[" ips "]}}"
#define ON(node) "\"nodeName\":\"" node "\""
#define IP(ip)   "{\"ip\":\"" ip "\"}"

static void open_range(struct unit_fixture *f, const char *range, unsigned bits)
{
    unit_open(f);
    assert_int_equal(net_prefix_parse(str_of(range), &f->ctl.pod_range), 0);
    f->ctl.pod_block_bits = bits;
    unit_start(f, node_ipam_start);
    unit_list(f, PODS, 4, "");
}

static const char *node(char *text, size_t n, const char *name, int revision, const char *range)
{
    char spec[256] = "";
    if (range)
        snprintf(spec, sizeof spec, "\"podCIDR\":\"%s\",\"podCIDRs\":[\"%s\"]", range, range);
    snprintf(text, n,
             "{\"apiVersion\":\"v1\",\"kind\":\"Node\",\"metadata\":{\"name\":\"%s\",\"uid\":\"u-%s\","
             "\"resourceVersion\":\"%d\"},\"spec\":{%s}}", name, name, revision, spec);
    return text;
}

/* What the open patch of a node gives it. */
static const char *given(struct unit_fixture *f, const char *name, struct script_call **ret_call)
{
    static char out[64];
    char path[128];
    snprintf(path, sizeof path, NODES "/%s", name);
    struct script_call *c = unit_write(f, "PATCH", path);
    struct arena a CLEANUP_ARENA = {0};
    struct json *body = NULL;
    arena_init(&a, 1 << 20);
    if (ret_call)
        *ret_call = c;
    if (!c)
        return "";
    assert_int_equal(json_parse(&a, str_of(c->body), NULL, &body, NULL), 0);
    snprintf(out, sizeof out, "%s", json_path_cstr(body, "spec.podCIDR"));
    assert_string_equal(json_str(json_first(json_path(body, "spec.podCIDRs"))).p, out);
    return out;
}

/* The API takes the patch, and the watch tells so. */
static void accept(struct unit_fixture *f, const char *name, int revision, const char *range)
{
    char text[512];
    struct script_call *c;
    assert_string_equal(given(f, name, &c), range);
    script_answer(c, 200, node(text, sizeof text, name, revision, range));
    unit_pass(f, 1);
    unit_event(f, NODES, "MODIFIED", text);
}

static void the_lowest_free_block_is_given_and_a_nodes_own_is_kept(void **state)
{
    struct unit_fixture f;
    char text[512];
    (void)state;
    open_range(&f, "10.244.0.0/16", 24);
    unit_list(&f, NODES, 10, node(text, sizeof text, "old", 3, "10.244.0.0/24"));
    assert_null(unit_write(&f, "PATCH", NODES)); /* nothing is taken from who has it */
    unit_event(&f, NODES, "ADDED", node(text, sizeof text, "b", 11, NULL));
    struct script_call *c;
    assert_string_equal(given(&f, "b", &c), "10.244.1.0/24");
    assert_non_null(strstr(c->body, "\"resourceVersion\":\"11\""));
    unit_event(&f, NODES, "ADDED", node(text, sizeof text, "c", 12, NULL));
    assert_string_equal(given(&f, "c", NULL), ""); /* waits until the one before is seen */
    accept(&f, "b", 13, "10.244.1.0/24");
    accept(&f, "c", 14, "10.244.2.0/24");
    assert_null(unit_write(&f, "PATCH", NODES));
    unit_close(&f);
}

static void the_first_node_of_a_cluster_has_the_first_block(void **state)
{
    struct unit_fixture f;
    char text[512];
    (void)state;
    open_range(&f, "10.244.0.0/16", 24);
    unit_list(&f, NODES, 10, node(text, sizeof text, "n1", 3, NULL));
    accept(&f, "n1", 11, "10.244.0.0/24");
    unit_close(&f);
}

static void a_conflict_is_decided_anew(void **state)
{
    struct unit_fixture f;
    char text[512];
    struct script_call *c;
    (void)state;
    open_range(&f, "10.244.0.0/16", 24);
    unit_list(&f, NODES, 10, node(text, sizeof text, "n1", 3, NULL));
    assert_string_equal(given(&f, "n1", &c), "10.244.0.0/24");
    /* Somebody gave it another block by hand, and the same one to a node that is new. */
    script_answer(c, 409, "{\"kind\":\"Status\",\"code\":409,\"reason\":\"Conflict\",\"message\":\"changed\"}");
    unit_event(&f, NODES, "MODIFIED", node(text, sizeof text, "n1", 11, "10.244.7.0/24"));
    unit_pass(&f, 2000);
    assert_null(unit_write(&f, "PATCH", NODES));
    unit_event(&f, NODES, "ADDED", node(text, sizeof text, "n2", 12, NULL));
    unit_pass(&f, 2000);
    accept(&f, "n2", 13, "10.244.0.0/24");
    unit_close(&f);
}

static void ranges_of_other_sizes_take_the_blocks_they_touch(void **state)
{
    struct unit_fixture f;
    char list[2048], text[512];
    (void)state;
    open_range(&f, "10.244.0.0/16", 24);
    size_t n = (size_t)snprintf(list, sizeof list, "%s,", node(text, sizeof text, "wide", 3, "10.244.0.0/23"));
    n += (size_t)snprintf(list + n, sizeof list - n, "%s,", node(text, sizeof text, "small", 4, "10.244.2.128/25"));
    n += (size_t)snprintf(list + n, sizeof list - n, "%s,", node(text, sizeof text, "else", 5, "192.168.0.0/16"));
    snprintf(list + n, sizeof list - n, "%s", node(text, sizeof text, "new", 6, NULL));
    unit_list(&f, NODES, 10, list);
    accept(&f, "new", 11, "10.244.3.0/24");
    unit_close(&f);
}

static void a_full_range_is_told_and_a_deleted_nodes_block_is_used_again(void **state)
{
    struct unit_fixture f;
    char list[2048], text[512];
    (void)state;
    open_range(&f, "10.9.0.0/23", 24);
    size_t n = (size_t)snprintf(list, sizeof list, "%s,", node(text, sizeof text, "a", 3, "10.9.0.0/24"));
    snprintf(list + n, sizeof list - n, "%s", node(text, sizeof text, "b", 4, "10.9.1.0/24"));
    unit_list(&f, NODES, 10, list);
    unit_event(&f, NODES, "ADDED", node(text, sizeof text, "c", 11, NULL));
    assert_null(unit_write(&f, "PATCH", NODES));
    assert_non_null(strstr(f.events, "\"CIDRNotAvailable\""));
    assert_non_null(strstr(f.events, "Node c status is now: CIDRNotAvailable"));
    unit_event(&f, NODES, "DELETED", node(text, sizeof text, "b", 12, "10.9.1.0/24"));
    accept(&f, "c", 13, "10.9.1.0/24");
    unit_close(&f);
}

static void pods_reserve_the_cidr_of_their_deleted_node(void **state)
{
    static const char pod[] = POD("p", ON("b"), "Running", IP("10.9.1.7"));
    struct unit_fixture f;
    char text[512];
    (void)state;
    open_range(&f, "10.9.0.0/23", 24);
    unit_list(&f, NODES, 10, node(text, sizeof text, "a", 3, "10.9.0.0/24"));
    unit_event(&f, NODES, "ADDED", node(text, sizeof text, "b", 11, "10.9.1.0/24"));
    unit_event(&f, PODS, "ADDED", pod);
    unit_event(&f, NODES, "DELETED", node(text, sizeof text, "b", 12, "10.9.1.0/24"));
    unit_event(&f, NODES, "ADDED", node(text, sizeof text, "c", 13, NULL));
    assert_null(unit_write(&f, "PATCH", NODES));
    unit_event(&f, NODES, "ADDED", node(text, sizeof text, "b", 14, NULL));
    accept(&f, "b", 15, "10.9.1.0/24");
    unit_event(&f, NODES, "DELETED", node(text, sizeof text, "b", 16, "10.9.1.0/24"));
    assert_null(unit_write(&f, "PATCH", NODES));
    unit_event(&f, PODS, "DELETED", pod);
    accept(&f, "c", 17, "10.9.1.0/24");
    unit_close(&f);
}

static void a_new_leader_finds_the_reservations_of_both_families(void **state)
{
    static const char *const expected[][2] = {{"back", "[\"10.244.5.0/24\",\"fd00:0:0:7::/64\"]"},
                                              {"late", "[\"10.244.2.0/24\",\"fd00:0:0:1::/64\"]"}};
    (void)state;
    for (size_t i = 0; i < 2; i++) {
        struct unit_fixture f;
        struct script_call *c;
        char list[2048], text[512], other[512];
        unit_open(&f);
        assert_int_equal(net_prefix_parse(STR("10.244.0.0/16"), &f.ctl.pod_range), 0);
        assert_int_equal(net_prefix_parse(STR("fd00::/56"), &f.ctl.pod_range6), 0);
        f.ctl.pod_block_bits = 24;
        f.ctl.cluster = &(struct cluster_net){.node_bits6 = 64};
        unit_start(&f, node_ipam_start);
        snprintf(list, sizeof list, "%s,%s", node(text, sizeof text, "a", 3, "10.244.1.0/24"),
                 node(other, sizeof other, expected[i][0], 4, NULL));
        unit_list(&f, NODES, 10, list);
        unit_list(&f, PODS, 10,
                  POD("own", ON("back"), "Running", IP("10.244.5.2") "," IP("fd00:0:0:7::2")) ","
                  POD("offline", ON("gone"), "Running", IP("10.244.0.2") "," IP("fd00::2")) ","
                  POD("taken", ON("late"), "Running", IP("10.244.1.2")) ","
                  POD("finished", ON("gone"), "Failed", IP("10.244.2.2")) ","
                  POD("host", ON("gone") ",\"hostNetwork\":true", "Running", IP("10.244.2.3")) ","
                  POD("of-plugin", ON("a"), "Running", IP("10.244.2.4")));
        given(&f, expected[i][0], &c);
        assert_non_null(c);
        assert_non_null(strstr(c->body, expected[i][1]));
        unit_close(&f);
    }
}

static void blocks_of_ipv6(void **state)
{
    struct unit_fixture f;
    char list[2048], text[512];
    (void)state;
    open_range(&f, "fd00:244::/48", 64);
    size_t n = (size_t)snprintf(list, sizeof list, "%s,", node(text, sizeof text, "a", 3, "fd00:244::/64"));
    snprintf(list + n, sizeof list - n, "%s", node(text, sizeof text, "b", 4, NULL));
    unit_list(&f, NODES, 10, list);
    accept(&f, "b", 11, "fd00:244:0:1::/64");
    unit_close(&f);
}

static void a_range_without_room_is_refused(void **state)
{
    static const struct {
        const char *range;
        unsigned bits;
    } wrong[] = {{"10.244.0.0/24", 24}, {"10.0.0.0/8", 31}, {"10.0.0.0/8", 25}, {"fd00::/48", 127}};
    (void)state;
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        struct unit_fixture f;
        unit_open(&f);
        assert_int_equal(net_prefix_parse(str_of(wrong[i].range), &f.ctl.pod_range), 0);
        f.ctl.pod_block_bits = wrong[i].bits;
        assert_int_equal(node_ipam_start(&f.ctl), -E_INVALID);
        unit_close(&f);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_lowest_free_block_is_given_and_a_nodes_own_is_kept),
        cmocka_unit_test(the_first_node_of_a_cluster_has_the_first_block),
        cmocka_unit_test(a_conflict_is_decided_anew),
        cmocka_unit_test(ranges_of_other_sizes_take_the_blocks_they_touch),
        cmocka_unit_test(a_full_range_is_told_and_a_deleted_nodes_block_is_used_again),
        cmocka_unit_test(pods_reserve_the_cidr_of_their_deleted_node),
        cmocka_unit_test(a_new_leader_finds_the_reservations_of_both_families),
        cmocka_unit_test(blocks_of_ipv6),
        cmocka_unit_test(a_range_without_room_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
