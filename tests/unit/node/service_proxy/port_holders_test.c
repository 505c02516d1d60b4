/* The rule for a node's ports, for each pair of users and across restarts. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/base/limits.h"
#include "lib/base/mem.h"
#include "node/service_proxy/port_holders.h"

#define PORT STR("TCP/80")

static struct port_holders holders;
static struct arena arena;
static bool program;
static int64_t now_ms;

static bool listens(void *ctx, struct str port, const struct net_addr *at)
{
    (void)ctx, (void)at;
    return program && str_eq(port, PORT);
}

/* record NULL: there is none. */
static void start(const struct json *record)
{
    port_holders_done(&holders);
    holders = (struct port_holders){.listens = listens, .ingress_known = true};
    program = false;
    assert_int_equal(port_holders_load(&holders, record), 0);
    port_holders_start(&holders, now_ms);
}

static enum port_user holder_after(int64_t ms)
{
    port_holders_settle(&holders, now_ms);
    port_holders_settle(&holders, now_ms += ms);
    return port_holders_get(&holders, PORT, now_ms);
}

/* Of two sockets, only the first is bound. */
static void come(enum port_user user, int64_t created_ms)
{
    const struct port_claim claim = {user, "new", created_ms, .listens = !program};
    if (user == PORT_PROGRAM)
        program = true;
    else
        assert_int_equal(port_holders_claim(&holders, PORT, &claim), 0);
}

static void leave(enum port_user user)
{
    if (user == PORT_PROGRAM)
        program = false;
    else
        port_holders_withdraw(&holders, PORT, user);
}

static bool may_restart(enum port_user user)
{
    return user == PORT_PROGRAM || user == PORT_HOST_PORT;
}

/* The second is the older object. */
static void each_pair(void (*check)(enum port_user first, enum port_user second))
{
    for (enum port_user first = PORT_PROGRAM; first < PORT_USERS; first++)
        for (enum port_user second = PORT_PROGRAM; second < PORT_USERS; second++) {
            if (first == second || (first == PORT_INGRESS && second == PORT_PROGRAM))
                continue; /* that program cannot bind */
            start(NULL);
            come(first, 2);
            holder_after(0);
            come(second, 1);
            assert_int_equal(holder_after(PORT_START_MS), first);
            check(first, second);
        }
}

static void check_succession(enum port_user first, enum port_user second)
{
    const struct json *lost = json_get(port_holders_conflicts(&holders, &arena), "lost");
    assert_int_equal(json_count(lost), second != PORT_BALANCER);
    leave(first);
    if (may_restart(first))
        assert_int_equal(holder_after(PORT_GRACE_MS - 1), first);
    holder_after(1);
    assert_int_equal(holder_after(0),
                     second == PORT_PROGRAM ? PORT_NOBODY : second); /* uncontested */
}

static void the_holder_keeps_a_port_and_the_loser_follows(void **state)
{
    (void)state;
    each_pair(check_succession);
}

static void check_restart(enum port_user first, enum port_user second)
{
    holders.stopping = true;
    if (may_restart(first))
        leave(first);
    holder_after(PORT_START_MS);
    start(port_holders_record(&holders, &arena));
    holders.ingress_known = first != PORT_INGRESS;
    if (first == PORT_PROGRAM && second == PORT_INGRESS) {
        const struct json *held = json_first(port_holders_for_ingress(&holders, &arena));
        assert_true(json_path_bool(held, "socket", false));
        assert_int_equal(
            port_holders_claim(&holders, PORT, &(struct port_claim){second, .name = ""}), 0);
    } else {
        come(second, 1);
    }
    if (may_restart(first) || first == PORT_INGRESS) /* the others are known from the first round */
        assert_int_equal(holder_after(PORT_START_MS - 1), first);
    come(first, 2);
    holders.ingress_known = true;
    assert_int_equal(holder_after(PORT_START_MS), first);
}

static void it_does_so_across_a_restart(void **state)
{
    (void)state;
    each_pair(check_restart);
}

static void age_breaks_a_tie_on_a_new_node(void **state)
{
    (void)state;
    for (int64_t ingress_ms = 1; ingress_ms <= 3; ingress_ms += 2) {
        start(NULL);
        holders.ingress_known = false;
        come(PORT_BALANCER, 2);
        assert_int_equal(holder_after(1000), PORT_NOBODY);
        come(PORT_INGRESS, ingress_ms);
        holders.ingress_known = true;
        assert_int_equal(holder_after(0), ingress_ms < 2 ? PORT_INGRESS : PORT_BALANCER);
    }
}

static void who_served_under_an_older_release_stays(void **state)
{
    (void)state;
    start(NULL);
    come(PORT_BALANCER, 1);
    assert_int_equal(holder_after(0), PORT_BALANCER);
    start(port_holders_record(&holders, &arena)); /* after a rollback that gave it to the ingress */
    assert_int_equal(port_holders_deny_balancers(&holders, PORT), 0);
    come(PORT_BALANCER, 1);
    assert_int_equal(holder_after(PORT_START_MS - 1), PORT_NOBODY);
    come(PORT_INGRESS, 2);
    assert_int_equal(holder_after(PORT_START_MS), PORT_INGRESS);

    for (enum port_user rule = PORT_NODE_PORT; rule <= PORT_HOST_PORT; rule++) {
        start(NULL);
        holders.adopts_before_ms = 3;
        come(PORT_PROGRAM, 0);
        come(rule, 1);
        assert_int_equal(holder_after(PORT_START_MS), rule);
    }

    for (int64_t newer = 0; newer < 2; newer++) { /* a pod starts after the reboot */
        start(NULL);
        holders.adopts_before_ms = 3;
        come(PORT_INGRESS, 1);
        assert_int_equal(holder_after(PORT_START_MS - 1), PORT_INGRESS);
        come(PORT_HOST_PORT, 2 + newer);
        assert_int_equal(holder_after(0), newer ? PORT_INGRESS : PORT_HOST_PORT);
    }
}

/* A socket on loopback does that, and is in no other's way. */
static void an_ingress_proxy_that_cannot_bind_holds_no_port(void **state)
{
    const struct port_claim unbound = {PORT_INGRESS, "old", 1, .listens = false};
    (void)state;
    for (int after_program = 0; after_program < 2; after_program++) {
        start(NULL);
        program = after_program;
        assert_int_equal(port_holders_claim(&holders, PORT, &unbound), 0);
        come(PORT_BALANCER, 2);
        if (after_program) {
            assert_int_equal(holder_after(0), PORT_PROGRAM);
            leave(PORT_PROGRAM);
            assert_int_equal(holder_after(PORT_GRACE_MS), PORT_INGRESS); /* it may try */
        }
        assert_int_equal(holder_after(after_program ? PORT_GRACE_MS : 0), PORT_BALANCER);
    }
}

static void check_sharing(enum port_user first, enum port_user second)
{
    if (first != PORT_BALANCER && second != PORT_BALANCER)
        return;
    const bool shared = first == PORT_PROGRAM || second == PORT_PROGRAM;
    assert_true(port_holders_set_own_endpoint(&holders, PORT, true));
    assert_int_equal(holder_after(PORT_START_MS), first);
    assert_int_equal(holders.contested, !shared);
    assert_int_equal(port_holders_is_shared(&holders, PORT),
                     shared || (first == PORT_BALANCER && second != PORT_INGRESS));
    assert_true(port_holders_set_own_endpoint(&holders, PORT, false));
    assert_int_equal(holder_after(PORT_START_MS), first);
    assert_true(holders.contested);
}

static void a_balancer_shares_a_port_only_with_a_program_that_is_its_endpoint(void **state)
{
    (void)state;
    each_pair(check_sharing);
}

static bool ingress_may_bind(void)
{
    return !json_path_bool(json_first(port_holders_for_ingress(&holders, &arena)), "socket", false);
}

static void the_ingress_proxy_leaves_a_shared_port_to_a_program_that_restarts(void **state)
{
    (void)state;
    start(NULL);
    come(PORT_BALANCER, 1);
    assert_int_equal(holder_after(0), PORT_BALANCER);
    assert_true(ingress_may_bind());
    port_holders_set_own_endpoint(&holders, PORT, true);
    port_holders_set_own_endpoint(&holders, PORT, false);
    assert_false(ingress_may_bind());
    start(port_holders_record(&holders, &arena));
    assert_false(ingress_may_bind());
    assert_int_equal(holder_after(0), PORT_NOBODY); /* the Service is gone */
    assert_true(ingress_may_bind());
}

static int setup(void **state)
{
    (void)state;
    arena_init(&arena, LIMIT_REQUEST_ARENA);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    port_holders_done(&holders);
    arena_done(&arena);
    return mem_live_count() == 0 ? 0 : -1;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_holder_keeps_a_port_and_the_loser_follows, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(it_does_so_across_a_restart, setup, teardown),
        cmocka_unit_test_setup_teardown(
            a_balancer_shares_a_port_only_with_a_program_that_is_its_endpoint, setup, teardown),
        cmocka_unit_test_setup_teardown(
            the_ingress_proxy_leaves_a_shared_port_to_a_program_that_restarts, setup, teardown),
        cmocka_unit_test_setup_teardown(age_breaks_a_tie_on_a_new_node, setup, teardown),
        cmocka_unit_test_setup_teardown(who_served_under_an_older_release_stays, setup, teardown),
        cmocka_unit_test_setup_teardown(an_ingress_proxy_that_cannot_bind_holds_no_port, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
