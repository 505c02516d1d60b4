/* A request's work grows with its size, not with the square of it. The measure is the number of
 * calls to memcmp, which the sanitizer reports: all keys have one length, so a search compares
 * each. */
#include "../api_fixture.h"

#include "controlplane/store/format.h"

#define DEFAULT   "/api/v1/namespaces/default"
#define CONTAINER "\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]"

enum { SMALL = 200, FACTOR = 10 };

static size_t comparisons, compared_bytes;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the sanitizer's name */
void __sanitizer_weak_hook_memcmp(void *pc, const void *a, const void *b, size_t n, int result);
void __sanitizer_weak_hook_memcmp(void *pc, const void *a, const void *b, size_t n, int result)
{
    (void)pc, (void)a, (void)b, (void)result;
    comparisons++;
    compared_bytes += n;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* In the pattern, $M stands for the members of a map, $K for its keys, $O for other keys, and $E
 * for objects with such a key as their name. */
static const char *expand(struct fixture *f, const char *pattern, int count)
{
    CLEANUP_BUF struct buf text = {.max_bytes = 1 << 20};
    for (const char *p = pattern; *p; p++) {
        if (*p != '$') {
            buf_putc(&text, *p);
            continue;
        }
        p++;
        for (int i = count; i > 0; i--)
            buf_printf(&text, "%s\"a.test/%c%05d\"%s%s", *p == 'E' ? "{\"name\":" : "",
                       *p == 'O' ? 'o' : 'k', i,
                       *p == 'M'   ? ":\"1\""
                       : *p == 'E' ? "}"
                                   : "",
                       i > 1 ? "," : "");
    }
    return arena_strdup(&f->arena, buf_cstr(&text));
}

static bool is_proportional(const size_t counts[2])
{
    print_message("# %zu comparisons; at ten times the size %zu\n", counts[0], counts[1]);
    return counts[0] && counts[1] <= counts[0] * FACTOR * 2;
}

static void expect_proportional(struct fixture *f, const char *collection, const char *pattern)
{
    size_t counts[2];
    (void)ask(f, "POST", DEFAULT "/serviceaccounts", "{\"metadata\":{\"name\":\"default\"}}");
    for (int i = 0; i < 2; i++) {
        const char *body = expand(f, pattern, i ? SMALL * FACTOR : SMALL);
        comparisons = 0;
        const struct answer *a = ask(
            f, "POST", arena_printf(&f->arena, "%s?dryRun=All&fieldManager=m", collection), body);
        counts[i] = comparisons;
        expect(a, 201);
    }
    assert_true(is_proportional(counts));
}

static void a_quadratic_loop_is_noticed(void **state)
{
    struct fixture *f = *state;
    size_t counts[2];
    for (int i = 0; i < 2; i++) {
        struct json *map;
        assert_int_equal(json_parse(&f->arena,
                                    str_of(expand(f, "{$M}", i ? SMALL * FACTOR : SMALL)), NULL,
                                    &map, NULL),
                         0);
        comparisons = 0;
        for (const struct json *m = json_first(map); m; m = m->next)
            assert_ptr_equal(json_get_str(map, m->key), m);
        counts[i] = comparisons;
    }
    assert_false(is_proportional(counts));
}

static void resources_of_a_pod_and_a_limit_range(void **state)
{
    struct fixture *f = *state;
    expect_proportional(f, DEFAULT "/limitranges",
                        "{\"metadata\":{\"name\":\"l\"},\"spec\":{\"limits\":[{\"type\":"
                        "\"Container\",\"max\":{$M},\"min\":{$M}}]}}");
    expect(ask(f, "POST", DEFAULT "/limitranges",
               "{\"metadata\":{\"name\":\"l\"},\"spec\":{\"limits\":[{\"type\":\"Pod\",\"max\":{"
               "\"a.test/k00001\":\"1\"}}]}}"),
           201);
    expect_proportional(f, DEFAULT "/pods",
                        "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"containers\":[{\"name\":\"c\","
                        "\"image\":\"i\",\"resources\":{\"limits\":{$M}}}]}}");
}

static void label_keys_of_a_pod(void **state)
{
    expect_proportional(
        *state, DEFAULT "/pods",
        "{\"metadata\":{\"name\":\"p\",\"labels\":{$M}},\"spec\":{" CONTAINER
        ",\"affinity\":{\"podAffinity\":{\"requiredDuringSchedulingIgnoredDuringExecution\":[{"
        "\"topologyKey\":\"t\",\"labelSelector\":{},\"matchLabelKeys\":[$K],\"mismatchLabelKeys\":["
        "$O]}]}}}}");
    expect_proportional(*state, DEFAULT "/pods",
                        "{\"metadata\":{\"name\":\"p\"},\"spec\":{" CONTAINER
                        ",\"topologySpreadConstraints\":[{\"maxSkew\":1,\"topologyKey\":\"t\","
                        "\"whenUnsatisfiable\":\"DoNotSchedule\",\"labelSelector\":{"
                        "\"matchLabels\":{$M}},\"matchLabelKeys\":[$O]}]}}");
}

static void the_selector_of_a_deployment(void **state)
{
    expect_proportional(*state, "/apis/apps/v1/namespaces/default/deployments",
                        "{\"metadata\":{\"name\":\"d\"},\"spec\":{\"selector\":{\"matchLabels\":{$"
                        "M}},\"template\":{\"metadata\":{\"labels\":{$M}},\"spec\":{" CONTAINER
                        "}}}}");
}

static void a_patch_of_long_lists(void **state)
{
    struct fixture *f = *state;
    size_t counts[2];
    for (int i = 0; i < 2; i++) {
        const int size = i ? SMALL * FACTOR : SMALL;
        const char *name = i ? "large" : "small";
        expect(ask(f, "POST", DEFAULT "/configmaps",
                   arena_printf(&f->arena, "{\"metadata\":{\"name\":\"%s\",\"finalizers\":%s}}",
                                name, expand(f, "[$K]", size))),
               201);
        const char *patch = expand(f, "{\"metadata\":{\"finalizers\":[$O]}}", size);
        comparisons = 0;
        expect(ask(f, "PATCH", arena_printf(&f->arena, DEFAULT "/configmaps/%s", name), patch),
               200);
        counts[i] = comparisons;
    }
    assert_true(is_proportional(counts));
}

/* A variable that is defined again is searched for a reference to itself. */
static void a_long_name_in_a_long_value(void **state)
{
    struct fixture *f = *state;
    size_t counts[2];
    for (int i = 0; i < 2; i++) {
        CLEANUP_BUF struct buf near = {.max_bytes = 1 << 20};
        for (int k = 0; k < (i ? SMALL * FACTOR : SMALL); k++)
            buf_puts(&near, ")$(");
        const char *x = buf_cstr(&near);
        const char *body = arena_printf(
            &f->arena,
            "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":"
            "\"i\","
            "\"env\":[{\"name\":\"%s)$X\"},{\"name\":\"%s)$X\",\"value\":\"%s%s%s\"}]}]}}",
            x, x, x, x, x);
        compared_bytes = 0;
        expect(ask(f, "POST", DEFAULT "/pods?dryRun=All", body), 201);
        counts[i] = compared_bytes;
    }
    assert_true(is_proportional(counts));
}

static void ports_of_a_service(void **state)
{
    static const struct {
        const char *method, *path;
        int status;
    } steps[] = {{"POST", "?dryRun=All&", 201},
                 {"POST", "?", 201},
                 {"PUT", "/s?", 200},
                 {"DELETE", "/s?", 200}};
    struct fixture *f = *state;
    const struct stored_format format = store_format_port(f->node.store);
    size_t counts[4][2];
    assert_int_equal(format.raise(format.ctx, format.newest), 0);
    fixture_turn(f, 20);
    for (int i = 0; i < 2; i++) {
        CLEANUP_BUF struct buf ports = {.max_bytes = 1 << 20};
        for (int k = 0; k < (i ? 100 * FACTOR : 100); k++)
            buf_printf(&ports, "%s{\"name\":\"p%04d\",\"port\":%d}", k ? "," : "", k, 1000 + k);
        for (int k = 0; k < 4; k++) {
            const char *body = arena_printf(&f->arena,
                                            "{\"metadata\":{\"name\":\"s\",\"labels\":{\"step\":\"%"
                                            "d\"}},\"spec\":{\"type\":\"NodePort\","
                                            "\"ports\":[%s]}}",
                                            k, buf_cstr(&ports));
            const char *path =
                arena_printf(&f->arena, DEFAULT "/services%sfieldManager=m", steps[k].path);
            comparisons = 0;
            const struct answer *a = ask(f, steps[k].method, path, k < 3 ? body : NULL);
            counts[k][i] = comparisons;
            expect(a, steps[k].status);
        }
    }
    int quadratic = 0;
    for (int k = 0; k < 4; k++)
        quadratic += !is_proportional(counts[k]);
    assert_int_equal(quadratic, 0);
}

static void keyed_lists_of_a_custom_resource(void **state)
{
    expect(ask(*state, "POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions",
               "{\"metadata\":{\"name\":\"things.a.test\"},\"spec\":{\"group\":\"a.test\","
               "\"scope\":\"Cluster\",\"names\":{\"plural\":\"things\",\"kind\":\"Thing\"},"
               "\"versions\":[{\"name\":\"v1\",\"served\":true,\"storage\":true,\"schema\":{"
               "\"openAPIV3Schema\":{\"type\":\"object\",\"properties\":{\"set\":{\"type\":"
               "\"array\",\"x-kubernetes-list-type\":\"set\",\"items\":{\"type\":\"string\"}},"
               "\"map\":{\"type\":\"array\",\"x-kubernetes-list-type\":\"map\",\"x-kubernetes-list-"
               "map-keys\":[\"name\"],\"items\":{\"type\":\"object\",\"required\":[\"name\"],"
               "\"properties\":{\"name\":{\"type\":\"string\"}}}}}}}}]}}"),
           201);
    expect_proportional(*state, "/apis/a.test/v1/things",
                        "{\"metadata\":{\"name\":\"t\"},\"set\":[$K],\"map\":[$E]}");
}

int main(void)
{
#define WITH(test) cmocka_unit_test_setup_teardown(test, fixture_setup_boot, fixture_teardown)
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_quadratic_loop_is_noticed, fixture_setup,
                                        fixture_teardown),
        WITH(resources_of_a_pod_and_a_limit_range),
        WITH(label_keys_of_a_pod),
        WITH(the_selector_of_a_deployment),
        WITH(a_patch_of_long_lists),
        WITH(a_long_name_in_a_long_value),
        WITH(ports_of_a_service),
        WITH(keyed_lists_of_a_custom_resource),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
