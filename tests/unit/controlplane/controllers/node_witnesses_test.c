/* Which reports of silent nodes count. The scenarios `node-failure` have real witnesses. */
#include "controlplane/controllers/nodes/node_witnesses.h"

#include "unit_fixture.h"

enum { MAX_AGE_MS = 12000 };

static struct node_witnesses witnesses;
static struct arena arena;
static const struct json *leases[4]; /* of the nodes a to d */
static int64_t now_ms;
static int named;

static int setup(void **state)
{
    (void)state;
    arena_init(&arena, 1 << 20);
    memset(leases, 0, sizeof leases);
    witnesses = (struct node_witnesses){0};
    now_ms = named = 0;
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    node_witnesses_done(&witnesses);
    arena_done(&arena);
    return mem_live_count() == 0 ? 0 : -1;
}

static void count_named(void *ctx, struct str node)
{
    (void)ctx, (void)node;
    named++;
}

static void change(char node, const struct json *lease)
{
    assert_int_equal(
        node_witnesses_note(&witnesses, leases[node - 'a'], lease, now_ms, count_named, NULL), 0);
    leases[node - 'a'] = lease;
}

/* A second later. */
static void renew(char node, const char *silent)
{
    now_ms += 1000;
    change(node, ctl_tree(&arena, arena_printf(&arena,
                                               "{\"metadata\":{\"name\":\"%c\",\"annotations\":{"
                                               "\"machine.keelson.dev/silent-nodes\":\"%s\"}},"
                                               "\"spec\":{\"renewTime\":\"%lld\"}}",
                                               node, silent, (long long)now_ms)));
}

static int64_t agreed_ms(unsigned needed)
{
    return node_witnesses_agreed_ms(&witnesses, "a", needed, MAX_AGE_MS, now_ms);
}

static void start_all(void)
{
    for (const char *node = "abcd"; *node; node++)
        renew(*node, "");
}

static void agreement_counts_from_the_second_report(void **state)
{
    (void)state;
    start_all();
    renew('b', "a");
    assert_true(agreed_ms(2) < 0);
    renew('c', "a,d");
    renew('d', "a");
    renew('b', "a,d");
    assert_int_equal(agreed_ms(1), 3000);
    assert_int_equal(agreed_ms(2), 2000);
    renew('c', "d");
    assert_int_equal(agreed_ms(2), 2000);
    change('d', NULL);
    assert_true(agreed_ms(2) < 0);
}

static void a_renewal_refutes_earlier_reports(void **state)
{
    (void)state;
    start_all();
    renew('b', "a");
    renew('a', "a");
    renew('b', "a");
    assert_true(agreed_ms(1) < 0);
    renew('b', "");
    renew('b', "a");
    assert_int_equal(agreed_ms(1), 0);
}

static void a_witness_counts_only_while_it_renews(void **state)
{
    (void)state;
    renew('b', "a"); /* as a new leader finds it */
    renew('a', "");
    assert_true(agreed_ms(1) < 0);
    renew('b', "a");
    assert_int_equal(agreed_ms(1), 2000);
    now_ms += MAX_AGE_MS + 1;
    assert_true(agreed_ms(1) < 0);
}

static void only_sixteen_names_are_read(void **state)
{
    (void)state;
    start_all();
    renew('b', "1,2,3,4,5,6,7,8,9,10,11,12,13,,15,15,a");
    assert_int_equal(named, 16);
    assert_true(agreed_ms(1) < 0);
    renew('b', "");
    assert_int_equal(witnesses.reports.count, 0);
}

#define T(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(agreement_counts_from_the_second_report),
        T(a_renewal_refutes_earlier_reports),
        T(a_witness_counts_only_while_it_renews),
        T(only_sixteen_names_are_read),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
