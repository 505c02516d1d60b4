/* Keys over many rotations, through failed writes, and on their way to another node. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "controlplane/keys/account_keys.h"
#include "controlplane/keys/hand_over.h"
#include "controlplane/keys/proxy_ca.h"

enum { TEXT_BYTES = 64 * 1024 };
static const int64_t start_s = 1800000000, day_s = 86400;
static struct err err;

static bool contains(const struct buf *text, struct str part)
{
    return str_find(buf_str(text), part) >= 0;
}

static void make_first_cas(struct ca_set *set, struct buf *keys)
{
    struct pki_ca cluster, peer;
    assert_int_equal(pki_ca_make("cluster", start_s, &cluster, &err), 0);
    assert_int_equal(pki_ca_make("peer", start_s, &peer, &err), 0);
    assert_int_equal(ca_set_init(set, buf_str(&cluster.cert_pem), buf_str(&peer.cert_pem), &err),
                     0);
    buf_append_str(keys, buf_str(&cluster.key_pem));
    buf_append_str(keys, buf_str(&peer.key_pem));
    pki_ca_done(&cluster);
    pki_ca_done(&peer);
}

static int rotate_cas(struct ca_set *set, struct buf *keys, int64_t now_s)
{
    CLEANUP_BUF struct buf next = {.max_bytes = TEXT_BYTES};
    const int rc = ca_set_add_next(set, buf_str(keys), "uid", now_s, &next, &err);
    if (rc < 0)
        return rc;
    struct pki_ca signer;
    assert_int_equal(ca_set_signer(set, CA_CLUSTER, buf_str(keys), &signer, &err), 0);
    assert_int_equal(proxy_ca_sign_next(set, &signer, buf_str(&next), &err), 0);
    pki_ca_done(&signer);
    set->signing++;
    buf_clear(keys);
    return ca_set_select_keys(set, buf_str(&next), keys, &err);
}

static void a_full_set_drops_only_revoked_cas(void **state)
{
    CLEANUP_CA_SET struct ca_set set;
    CLEANUP_BUF struct buf keys = {.max_bytes = TEXT_BYTES}, trust = keys;
    (void)state;
    make_first_cas(&set, &keys);
    for (int i = 1; i < CA_GENERATIONS_MAX; i++)
        assert_int_equal(rotate_cas(&set, &keys, start_s), 0);
    assert_int_equal(rotate_cas(&set, &keys, start_s), -E_LIMIT);
    set.trusted_from = 2;
    assert_int_equal(rotate_cas(&set, &keys, start_s), 0);
    assert_int_equal(set.at[0].number, 1);
    assert_int_equal(set.at[set.signing].number, CA_GENERATIONS_MAX);
    ca_set_write_trust(&set, CA_CLUSTER, &trust);
    for (size_t i = 0; i < set.count; i++)
        assert_int_equal(contains(&trust, set.at[i].ca[CA_CLUSTER].cert_pem),
                         set.at[i].number >= 2);
}

static void expired_cas_are_dropped_except_the_signing_one(void **state)
{
    CLEANUP_CA_SET struct ca_set set;
    CLEANUP_BUF struct buf keys = {.max_bytes = TEXT_BYTES}, next = keys, selected = keys;
    (void)state;
    make_first_cas(&set, &keys);
    assert_int_equal(rotate_cas(&set, &keys, start_s + day_s), 0);
    const int64_t late_s = set.at[1].ca[CA_CLUSTER].not_after_s + day_s;
    assert_int_equal(ca_set_valid_count(&set, late_s), 0);
    assert_int_equal(ca_set_add_next(&set, buf_str(&keys), "uid", late_s, &next, &err), 0);
    assert_true(set.count == 2 && set.signing == 0 && set.trusted_from == 0);
    assert_int_equal(set.at[0].number, 1);
    assert_int_equal(ca_set_select_keys(&set, buf_str(&keys), &selected, &err), -E_NOT_FOUND);
    assert_int_equal(ca_set_add_next(&set, buf_str(&keys), "uid", late_s, &next, &err),
                     -E_CONFLICT);
}

static int open_hand_over(const struct crypto_key *key, struct str sealed)
{
    CLEANUP_BUF struct buf plain = {.max_bytes = TEXT_BYTES};
    struct str texts[HAND_OVER_TEXTS];
    const int rc = hand_over_open(key, sealed, &plain, texts, &err);
    assert_true(rc < 0 ? !buf_len(&plain) : str_is(texts[1], "the secret") && !texts[3].n);
    return rc;
}

static void only_the_receiver_opens_an_intact_hand_over(void **state)
{
    const struct str texts[HAND_OVER_TEXTS] = {STR("set"), STR("the secret"), STR(""), STR("")};
    CLEANUP_BUF struct buf sealed = {.max_bytes = TEXT_BYTES};
    struct crypto_key *receiver, *other;
    (void)state;
    assert_int_equal(crypto_key_generate(&receiver, &err), 0);
    assert_int_equal(crypto_key_generate(&other, &err), 0);
    assert_int_equal(hand_over_seal(receiver, texts, &sealed, &err), 0);
    assert_false(contains(&sealed, texts[1]));
    assert_int_equal(open_hand_over(receiver, buf_str(&sealed)), 0);
    assert_true(open_hand_over(other, buf_str(&sealed)) < 0);
    for (size_t i = 0; i < buf_len(&sealed); i += 3) {
        assert_true(open_hand_over(receiver, str_make(sealed.data, i)) < 0);
        sealed.data[i] ^= 1;
        assert_true(open_hand_over(receiver, buf_str(&sealed)) < 0);
        sealed.data[i] ^= 1;
    }
    crypto_key_free(receiver);
    crypto_key_free(other);
}

static void a_token_key_survives_a_failed_rotation_and_a_year_of_retirement(void **state)
{
    char path[] = "/tmp/account-keys-XXXXXX";
    CLEANUP_BUF struct buf first = {.max_bytes = TEXT_BYTES};
    struct account_keys keys;
    const int64_t retired_s = start_s + 90 * day_s;
    (void)state;
    assert_non_null(mkdtemp(path));
    const int dir = open(path, O_RDONLY | O_DIRECTORY);
    assert_int_equal(account_keys_open(&keys, dir, start_s, &err), 0);
    buf_append_str(&first, buf_str(&keys.public_pem));
    const struct crypto_key *signing = keys.signing;

    assert_int_equal(mkdirat(dir, "sa.old", 0700), 0); /* cannot be replaced by a file */
    assert_true(account_keys_turn(&keys, dir, retired_s, &err) < 0);
    assert_ptr_equal(account_keys_find(&keys, 0), signing);
    assert_int_equal(unlinkat(dir, "sa.old", AT_REMOVEDIR), 0);

    assert_int_equal(account_keys_turn(&keys, dir, retired_s, &err), 1);
    assert_ptr_not_equal(account_keys_find(&keys, 0), signing);
    assert_ptr_equal(account_keys_find(&keys, start_s), signing);
    assert_null(account_keys_find(&keys, start_s + 1));
    for (int days = 365; days <= 366; days++) {
        account_keys_done(&keys);
        assert_int_equal(account_keys_open(&keys, dir, retired_s + days * day_s, &err), 0);
        assert_int_equal(contains(&keys.public_pem, buf_str(&first)), days == 365);
    }
    account_keys_done(&keys);

    const int damaged = openat(dir, "sa.key", O_WRONLY);
    assert_int_equal(ftruncate(damaged, 100), 0);
    close(damaged);
    assert_true(account_keys_open(&keys, dir, retired_s, &err) < 0); /* and makes no new one */
    assert_true(unlinkat(dir, "sa.key", 0) == 0 && unlinkat(dir, "sa.old", 0) == 0);
    close(dir);
    assert_int_equal(rmdir(path), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_full_set_drops_only_revoked_cas),
        cmocka_unit_test(expired_cas_are_dropped_except_the_signing_one),
        cmocka_unit_test(only_the_receiver_opens_an_intact_hand_over),
        cmocka_unit_test(a_token_key_survives_a_failed_rotation_and_a_year_of_retirement),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
