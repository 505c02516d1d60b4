/* What the service account keys owe to members and kubelets of release 0.1.0. */
#include "../api_fixture.h"

#include "controlplane/api/auth/signing/key_registry.h"
#include "controlplane/api/auth/signing/key_store.h"
#include "controlplane/api/server.h"
#include "controlplane/store/format.h"

static void keep_key(void *ctx)
{
    (void)ctx;
}

static void start(struct fixture *f)
{
    assert_int_equal(key_registry_start(f->api->signing_keys, keep_key, NULL), 0);
    fixture_turn(f, 20);
}

static void raise_format(struct fixture *f)
{
    const struct stored_format format = store_format_port(f->node.store);
    assert_int_equal(format.raise(format.ctx, format.newest), 0);
    fixture_turn(f, 20);
    key_registry_tick(f->api->signing_keys);
    fixture_turn(f, 20);
}

static void old_members_can_read_the_own_key(void **state)
{
    struct fixture *f = *state;
    const struct str entry = str_of(arena_printf(&f->arena, KEY_STORE_OLD_PREFIX "%016llx",
                                                 (unsigned long long)store_id(f->node.store)));
    start(f);
    const struct store_value *v = store_get(f->node.store, entry);
    assert_true(v && str_find(store_value_bytes(v), STR("BEGIN PUBLIC KEY")) >= 0);
    raise_format(f);
    assert_null(store_get(f->node.store, entry));
}

static int64_t grace_after_revocation_s(struct fixture *f)
{
    struct key_set *set;
    expect(ask(f, "POST", "/apis/machine.keelson.dev/v1alpha1/keyrotations",
               "{\"metadata\":{\"name\":\"r\"},"
               "\"spec\":{\"keys\":[\"ServiceAccount\"],\"revokePrevious\":true}}"),
           201);
    fixture_turn(f, 20);
    assert_int_equal(key_registry_get(f->api->signing_keys, &set), 0);
    assert_true(set->count == 1 && set->keys[0].state == SIGNING_KEY_REVOKED);
    return set->keys[0].grace_s;
}

static void old_kubelets_have_an_hour_to_renew_tokens(void **state)
{
    start(*state);
    assert_in_range(grace_after_revocation_s(*state), 3000, 3600);
}

static void other_kubelets_have_three_minutes(void **state)
{
    start(*state);
    raise_format(*state);
    assert_in_range(grace_after_revocation_s(*state), 1, 180);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, fixture_setup_boot, fixture_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(old_members_can_read_the_own_key),
        TEST(old_kubelets_have_an_hour_to_renew_tokens),
        TEST(other_kubelets_have_three_minutes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
