/* The life of a service account key, in the cases that the aging simulator does not play. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "controlplane/api/auth/signing/key_rules.h"

enum { NOW_S = 1800000000, DAY_S = 24 * 3600, YEAR_S = 365 * DAY_S, GRACE_S = 180 };

static struct key_set set;
static struct raft_members members;
static struct key_facts facts;
static const struct signing_key own = {.id = "own"};

static bool in_no_secret(void *ctx, struct signing_key *key)
{
    (void)ctx, (void)key;
    return false;
}

/* Member 1 leads, and member 2 has the key "other". */
static int setup(void **state)
{
    const struct signing_key other = {.id = "other", .member = 2, .expires_s = NOW_S + YEAR_S};
    (void)state;
    members = (struct raft_members){.count = 2, .at = {{.id = 1}, {.id = 2}}};
    facts = (struct key_facts){.self = 1,
                               .members = &members,
                               .own = &own,
                               .now_s = NOW_S,
                               .revision = 7,
                               .leading = true,
                               .grace_s = GRACE_S,
                               .in_secret = in_no_secret};
    return key_set_add(&set, &other) || key_rules_apply(&set, &facts);
}

static int teardown(void **state)
{
    (void)state;
    key_set_done(&set);
    return 0;
}

/* Through the stored form, as in the product. */
static const struct signing_key *other_after(int64_t elapsed_s)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, 64 * 1024);
    facts.elapsed_s = elapsed_s;
    assert_int_equal(key_rules_apply(&set, &facts), 0);
    assert_int_equal(key_set_write(&set, &text), 0);
    key_set_done(&set);
    assert_int_equal(key_set_parse(&set, buf_str(&text)), 0);
    return key_set_find(&set, STR("other"));
}

static void a_restore_keeps_all_keys_and_renews_pod_tokens(void **state)
{
    (void)state;
    members = (struct raft_members){.count = 1, .at = {{.id = 9}}};
    facts.self = 9;
    assert_int_equal(other_after(0)->state, SIGNING_KEY_TRUSTED);
    assert_int_equal(other_after(DAY_S)->state, SIGNING_KEY_TRUSTED);
    assert_int_equal(key_set_find(&set, STR("own"))->member, 9);
    assert_int_equal(set.renewal, facts.revision);
}

static void the_number_of_trusted_keys_has_no_bound(void **state)
{
    (void)state;
    struct signing_key key = {.member = 2, .expires_s = NOW_S + YEAR_S};
    for (int i = 0; i < 40; i++) {
        key.id[0] = (char)('A' + i / 10);
        key.id[1] = (char)('0' + i % 10);
        assert_int_equal(key_set_add(&set, &key), 0);
    }
    assert_int_equal(other_after(DAY_S)->state, SIGNING_KEY_TRUSTED);
    for (int i = 0; i < 40; i++) {
        const char id[] = {(char)('A' + i / 10), (char)('0' + i % 10), 0};
        assert_int_equal(key_set_find(&set, str_of(id))->state, SIGNING_KEY_TRUSTED);
    }
}

static void a_survivor_keeps_its_own_keys_only(void **state)
{
    (void)state;
    members = (struct raft_members){.count = 1, .at = {{.id = 9}}};
    facts.self = 9;
    facts.former_self = 1;
    assert_int_equal(other_after(0)->state, SIGNING_KEY_REMOVED);
    assert_int_equal(other_after(GRACE_S)->state, SIGNING_KEY_DROPPED);
    assert_false(key_rules_is_retired(&set, key_set_find(&set, STR("own")), 9));
}

static void with_an_external_etcd_keys_end_only_by_expiry(void **state)
{
    (void)state;
    facts.members = NULL;
    assert_int_equal(other_after(DAY_S)->state, SIGNING_KEY_TRUSTED);
    facts.now_s += 2 * YEAR_S;
    assert_null(other_after(KEY_EXPIRED_FOR_S));
}

static void a_clock_that_is_ahead_for_weeks_loses_no_key(void **state)
{
    (void)state;
    for (int i = 0; i < 3; i++) {
        facts.now_s = NOW_S + 10ll * YEAR_S;
        assert_non_null(other_after(KEY_EXPIRED_FOR_S - 1));
        facts.now_s = NOW_S;
        assert_non_null(other_after(1));
    }
}

static void a_removed_key_is_not_published_again(void **state)
{
    const struct signing_key again = {.id = "other"};
    (void)state;
    members.at[1].id = 3;
    assert_int_equal(other_after(0)->state, SIGNING_KEY_REMOVED);
    assert_int_equal(other_after(GRACE_S)->state, SIGNING_KEY_DROPPED);
    facts.self = 3;
    facts.own = &again;
    assert_true(key_rules_is_retired(&set, other_after(0), 3));
}

static void a_copy_of_a_key_does_not_take_it_over(void **state)
{
    const struct signing_key copy = {.id = "other"};
    (void)state;
    facts.own = &copy;
    assert_int_equal(other_after(0)->member, 2);
    assert_true(key_rules_is_retired(&set, other_after(0), facts.self));
}

static void a_rotation_waits_for_members_of_the_first_release(void **state)
{
    CLEANUP_ARENA struct arena a;
    struct json *rotations;
    (void)state;
    arena_init(&a, 64 * 1024);
    const struct str text =
        STR("[{\"metadata\":{\"uid\":\"u\"},\"spec\":{\"revokePrevious\":true}}]");
    assert_int_equal(json_parse(&a, text, NULL, &rotations, NULL), 0);
    facts.rotations = rotations;
    facts.has_old_members = true;
    assert_false(key_rules_is_retired(&set, other_after(0), 2));
    facts.has_old_members = false;
    assert_int_equal(other_after(0)->state, SIGNING_KEY_REVOKED);
    assert_int_equal(other_after(GRACE_S - 1)->state, SIGNING_KEY_REVOKED);
    assert_int_equal(other_after(1)->state, SIGNING_KEY_DROPPED);
    assert_int_equal(set.generation, 1);
}

int main(void)
{
#define T(x) cmocka_unit_test_setup_teardown(x, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(a_restore_keeps_all_keys_and_renews_pod_tokens),
        T(the_number_of_trusted_keys_has_no_bound),
        T(a_survivor_keeps_its_own_keys_only),
        T(with_an_external_etcd_keys_end_only_by_expiry),
        T(a_clock_that_is_ahead_for_weeks_loses_no_key),
        T(a_removed_key_is_not_published_again),
        T(a_copy_of_a_key_does_not_take_it_over),
        T(a_rotation_waits_for_members_of_the_first_release),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
