/* The keys that wrap the store's: what is wrapped comes back, they turn, damage is survived or told. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "controlplane/keys/wrap_keys.h"
#include "lib/port/file.h"
#include "lib/port/secret_file.h"

enum { DAY_S = 24 * 3600, NOW_S = 1800000000, TEXT = 32 * 1024 };

struct chip { /* seals by adding its number to each byte */
    uint8_t number;
    bool refuses, hangs;
    unsigned seals, unseals;
};

static int chip_seal(void *ctx, struct str secret, struct buf *out, struct err *err)
{
    struct chip *c = ctx;
    if (c->refuses)
        return err_set(err, E_PERM, "its owner has a password");
    buf_putc(out, (char)c->number);
    for (size_t i = 0; i < secret.n; i++)
        buf_putc(out, (char)(secret.p[i] + c->number));
    c->seals++;
    return 0;
}

static int chip_unseal(void *ctx, struct str sealed, struct buf *out, struct err *err)
{
    struct chip *c = ctx;
    if (c->hangs)
        return err_set(err, E_TIMEOUT, "no response");
    if (!sealed.n || sealed.p[0] != (char)c->number)
        return err_set(err, E_INVALID, "another chip's");
    for (size_t i = 1; i < sealed.n; i++)
        buf_putc(out, (char)(sealed.p[i] - c->number));
    c->unseals++;
    return 0;
}

static void chip_done(void *ctx)
{
    (void)ctx;
}

static const struct tpm_ops chip_ops = {.seal = chip_seal, .unseal = chip_unseal, .done = chip_done};

struct fixture {
    int dir;
    char path[64];
    struct chip chip;
    struct tpm tpm; /* what the next opening is given */
    bool sealing_off;
    struct wrap_keys wraps;
    struct seal_keys store; /* what the store has */
    struct err err;
};

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);
    strcpy(f->path, "/tmp/wrap-keys-XXXXXX");
    assert_non_null(mkdtemp(f->path));
    f->dir = open(f->path, O_RDONLY | O_DIRECTORY);
    f->chip.number = 7;
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    (void)unlinkat(f->dir, "store.key", 0);
    close(f->dir);
    int rc = rmdir(f->path);
    free(f);
    return rc || secret_file_set_key(NULL, "");
}

/* One question to a role that has just started. */
static int answer(struct fixture *f, bool renew, int64_t now_s)
{
    struct seal_keys keys = f->store;
    err_clear(&f->err);
    for (size_t i = 0; i < keys.count; i++)
        memset(keys.keys[i].key, 0, sizeof keys.keys[i].key);
    assert_int_equal(wrap_keys_open(&f->wraps, f->dir, f->tpm, &f->err), 0);
    f->wraps.sealing_off = f->sealing_off;
    int rc = wrap_keys_answer(&f->wraps, &keys, renew, now_s, now_s, &f->err);
    if (rc == 0) {
        for (size_t i = 0; i < f->store.count; i++)
            assert_memory_equal(keys.keys[i].key, f->store.keys[i].key, AEAD_KEY_BYTES);
        f->store = keys;
    }
    wrap_keys_done(&f->wraps);
    return rc;
}

static size_t read_file(struct fixture *f, char text[TEXT])
{
    size_t n;
    assert_int_equal(file_read(f->dir, "store.key", text, TEXT, &n, &f->err), 0);
    return n;
}

static unsigned lines(const char *text, const char *with)
{
    unsigned n = 0;
    for (const char *p = text; (p = strstr(p, with)); p++)
        n++;
    return n;
}

static void what_is_wrapped_comes_back(void **state)
{
    struct fixture *f = *state;
    char text[TEXT];
    assert_int_equal(answer(f, false, NOW_S), 0);
    assert_int_equal(f->store.count, 1);
    assert_int_equal(f->store.keys[0].number, 1);
    assert_int_equal(f->store.keys[0].generation, 1);
    assert_memory_not_equal(f->store.keys[0].key, f->store.keys[0].wrapped + 12, AEAD_KEY_BYTES);
    read_file(f, text);
    assert_int_equal(answer(f, false, NOW_S + 100 * DAY_S), 0);
    assert_int_equal(f->store.count, 1);
    char again[TEXT];
    read_file(f, again);
    assert_string_equal(text, again);
}

static void keys_turn_and_old_ones_go_a_day_later(void **state)
{
    struct fixture *f = *state;
    char text[TEXT];
    assert_int_equal(answer(f, false, NOW_S), 0);
    struct seal_keys before = f->store;
    assert_int_equal(answer(f, true, NOW_S + DAY_S), 0);
    assert_int_equal(f->store.count, 2);
    for (size_t i = 0; i < 2; i++)
        assert_int_equal(f->store.keys[i].generation, 2);
    assert_int_equal(f->store.keys[1].made_s, NOW_S + DAY_S);
    /* The store never got the answer: it asks as before. */
    struct seal_keys after = f->store;
    f->store = before;
    assert_int_equal(answer(f, false, NOW_S + 3 * DAY_S), 0);
    assert_int_equal(f->store.keys[0].generation, 2);
    f->store = after;
    assert_int_equal(answer(f, false, NOW_S + DAY_S + 3600), 0);
    read_file(f, text);
    assert_int_equal(lines(text, " plain "), 4); /* both, twice */
    assert_int_equal(answer(f, false, NOW_S + 3 * DAY_S), 0);
    read_file(f, text);
    assert_int_equal(lines(text, " plain "), 2);
    f->store = before;
    assert_int_equal(answer(f, false, NOW_S + 3 * DAY_S), -E_NOT_FOUND);
    assert_non_null(strstr(f->err.text, "generation 1"));
}

/* Each time with a store that did not take the answer: what it has stays readable. */
static void turning_often_forgets_nothing_that_is_needed(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(answer(f, false, NOW_S), 0);
    struct seal_keys before = f->store;
    for (int i = 0; i < 3 * WRAP_KEYS_MAX; i++) {
        f->store = before;
        assert_int_equal(answer(f, true, NOW_S + i), 0);
    }
    assert_int_equal(f->store.keys[0].generation, 1 + 3 * WRAP_KEYS_MAX);
    for (int i = 0; i < SEAL_KEYS_MAX - 2; i++)
        assert_int_equal(answer(f, true, NOW_S + i), 0);
    assert_int_equal(f->store.count, SEAL_KEYS_MAX);
    assert_int_equal(answer(f, true, NOW_S), -E_BUSY);
    assert_int_equal(answer(f, false, NOW_S), 0);
}

static void damage_to_one_copy_is_survived_and_to_both_told(void **state)
{
    struct fixture *f = *state;
    char text[TEXT];
    assert_int_equal(answer(f, false, NOW_S), 0);
    size_t n = read_file(f, text);
    assert_true(n > 4096);
    for (int i = 0; i < 3; i++) {
        char bad[TEXT];
        memcpy(bad, text, n);
        if (i != 1)
            bad[20] ^= 1;
        if (i != 0)
            bad[4096 + 20] ^= 1;
        assert_int_equal(file_write_atomic(f->dir, "store.key", str_make(bad, n), 0600, &f->err), 0);
        assert_int_equal(answer(f, false, NOW_S), i < 2 ? 0 : -E_NOT_FOUND);
    }
    assert_non_null(strstr(f->err.text, "keys/store.key"));
    assert_non_null(strstr(f->err.text, "restore a backup"));
    char after[TEXT];
    assert_int_equal(read_file(f, after), n); /* and stays as it is */
    assert_int_equal(unlinkat(f->dir, "store.key", 0), 0);
    assert_int_equal(answer(f, false, NOW_S), -E_NOT_FOUND);
    assert_non_null(strstr(f->err.text, "missing"));
    assert_false(file_exists(f->dir, "store.key"));
}

static void another_key_of_that_generation_opens_nothing(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(answer(f, false, NOW_S), 0);
    struct seal_keys mine = f->store;
    assert_int_equal(unlinkat(f->dir, "store.key", 0), 0);
    f->store = (struct seal_keys){0};
    assert_int_equal(answer(f, false, NOW_S), 0);
    f->store = mine;
    assert_int_equal(answer(f, false, NOW_S), -E_CORRUPT);
    assert_non_null(strstr(f->err.text, "keys/store.key"));
}

static void with_a_tpm_nothing_lies_plain(void **state)
{
    struct fixture *f = *state;
    char text[TEXT];
    assert_int_equal(answer(f, false, NOW_S), 0);
    int old = openat(f->dir, "store.key", O_RDONLY);
    f->tpm = (struct tpm){&chip_ops, &f->chip};
    assert_int_equal(answer(f, false, NOW_S + 60), 0); /* found at a start: at once a new key, and no old one plain */
    assert_int_equal(f->store.count, 2);
    assert_int_equal(f->store.keys[0].generation, 2);
    read_file(f, text);
    assert_int_equal(lines(text, " plain "), 0);
    assert_int_equal(lines(text, " tpm "), 4);
    char left[TEXT] = {0}, zeros[TEXT] = {0};
    assert_true(read(old, left, sizeof left) > 4096); /* where the old file lay there is nothing */
    assert_memory_equal(left, zeros, sizeof left);
    close(old);
    assert_int_equal(answer(f, false, NOW_S + 3 * DAY_S), 0);
    assert_int_equal(f->store.count, 2);
    assert_int_equal(f->chip.unseals, 1);
}

static void another_machine_is_told_what_to_do(void **state)
{
    struct fixture *f = *state;
    f->tpm = (struct tpm){&chip_ops, &f->chip};
    assert_int_equal(answer(f, false, NOW_S), 0);
    f->chip.number = 8;
    assert_int_equal(answer(f, false, NOW_S), -E_INVALID);
    assert_non_null(strstr(f->err.text, "restore a backup"));
    f->tpm = (struct tpm){0};
    assert_int_equal(answer(f, false, NOW_S), -E_PERM);
    assert_non_null(strstr(f->err.text, "TPM"));
}

static void a_tpm_that_refuses_is_done_without(void **state)
{
    struct fixture *f = *state;
    char text[TEXT];
    f->tpm = (struct tpm){&chip_ops, &f->chip};
    f->chip.refuses = true;
    assert_int_equal(answer(f, false, NOW_S), 0);
    read_file(f, text);
    assert_int_equal(lines(text, " plain "), 2);
    f->chip.refuses = false;
    assert_int_equal(answer(f, false, NOW_S), 0);
    /* But what was sealed never becomes plain. */
    f->chip.refuses = true;
    assert_int_equal(answer(f, true, NOW_S), -E_PERM);
    read_file(f, text);
    assert_int_equal(lines(text, " plain "), 0);
    assert_int_equal(answer(f, false, NOW_S), 0);
}

static void give_disk_key(uint8_t number)
{
    assert_int_equal(secret_file_set_key((uint8_t[DISK_KEY_BYTES]){number}, "keys"), 0);
}

static void the_disk_key_opens_what_the_tpm_does_not(void **state)
{
    struct fixture *f = *state;
    char text[TEXT];
    f->tpm = (struct tpm){&chip_ops, &f->chip};
    assert_int_equal(answer(f, false, NOW_S), 0);
    assert_false(wrap_keys_are_recoverable(str_make(text, read_file(f, text))));
    give_disk_key(1);
    assert_int_equal(answer(f, false, NOW_S), 0);
    assert_true(wrap_keys_are_recoverable(str_make(text, read_file(f, text))));
    f->chip.number = 8;
    give_disk_key(2);
    assert_int_equal(answer(f, false, NOW_S), -E_INVALID);
    give_disk_key(1);
    assert_int_equal(answer(f, false, NOW_S), 0);
    /* As a release does that knows no copies. */
    assert_int_equal(secret_file_set_key(NULL, ""), 0);
    assert_int_equal(answer(f, false, NOW_S), 0);
}

static void keys_rotate_without_the_tpm_and_are_never_plain(void **state)
{
    struct fixture *f = *state;
    char text[TEXT];
    give_disk_key(1);
    f->tpm = (struct tpm){&chip_ops, &f->chip};
    assert_int_equal(answer(f, false, NOW_S), 0);
    f->tpm = (struct tpm){0};
    assert_int_equal(answer(f, true, NOW_S), 0);
    f->tpm = (struct tpm){&chip_ops, &f->chip};
    f->chip.refuses = true;
    assert_int_equal(answer(f, true, NOW_S), 0);
    read_file(f, text);
    assert_true(lines(text, " plain ") == 0 && lines(text, " tpm ") == 2 && lines(text, " disk ") == 6);
    f->chip.refuses = false;
    assert_int_equal(answer(f, false, NOW_S), 0);
    read_file(f, text);
    assert_int_equal(lines(text, " tpm "), 6);
}

static void a_tpm_that_times_out_leaves_keys_that_an_older_release_opens(void **state)
{
    struct fixture *f = *state;
    give_disk_key(1);
    f->tpm = (struct tpm){&chip_ops, &f->chip};
    assert_int_equal(answer(f, false, NOW_S), 0);
    f->chip.hangs = true;
    assert_int_equal(answer(f, false, NOW_S), 0);
    assert_int_equal(answer(f, true, NOW_S), -E_TIMEOUT);
    f->chip.hangs = false;
    assert_int_equal(secret_file_set_key(NULL, ""), 0);
    assert_int_equal(answer(f, false, NOW_S), 0);
}

static void without_sealing_the_file_alone_opens_the_store(void **state)
{
    struct fixture *f = *state;
    char text[TEXT];
    f->tpm = (struct tpm){&chip_ops, &f->chip};
    assert_int_equal(answer(f, false, NOW_S), 0);
    f->sealing_off = true;
    assert_int_equal(answer(f, false, NOW_S), 0);
    assert_int_equal(answer(f, true, NOW_S), 0);
    read_file(f, text);
    assert_true(lines(text, " plain ") == 4 && lines(text, " tpm ") == 0);
    f->tpm = (struct tpm){0};
    assert_int_equal(answer(f, false, NOW_S), 0);
}

static void messages_are_checked(void **state)
{
    struct fixture *f = *state;
    struct seal_keys got;
    struct buf packed;
    assert_int_equal(answer(f, false, NOW_S), 0);
    assert_int_equal(answer(f, true, NOW_S), 0);
    buf_init(&packed, TEXT);
    for (int secrets = 0; secrets < 2; secrets++) {
        buf_clear(&packed);
        store_keys_pack(&f->store, secrets, &packed);
        struct str s = buf_str(&packed);
        assert_int_equal(store_keys_unpack(s, secrets, &got), 0);
        assert_int_equal(got.count, 2);
        assert_int_equal(got.keys[1].made_s, NOW_S);
        assert_memory_equal(got.keys[1].wrapped, f->store.keys[1].wrapped, got.keys[1].wrapped_size);
        assert_int_equal(memcmp(got.keys[1].key, f->store.keys[1].key, AEAD_KEY_BYTES) == 0, secrets);
        for (size_t n = 1; n < s.n; n++)
            assert_int_equal(store_keys_unpack(str_make(s.p, n), secrets, &got), n == s.n / 2 ? 0 : -E_SYNTAX);
        packed.data[packed.head] = 9; /* numbers rise */
        assert_int_equal(store_keys_unpack(buf_str(&packed), secrets, &got), -E_SYNTAX);
    }
    buf_done(&packed);
}

int main(void)
{
#define TEST(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(what_is_wrapped_comes_back),
        TEST(keys_turn_and_old_ones_go_a_day_later),
        TEST(turning_often_forgets_nothing_that_is_needed),
        TEST(damage_to_one_copy_is_survived_and_to_both_told),
        TEST(another_key_of_that_generation_opens_nothing),
        TEST(with_a_tpm_nothing_lies_plain),
        TEST(another_machine_is_told_what_to_do),
        TEST(a_tpm_that_refuses_is_done_without),
        TEST(the_disk_key_opens_what_the_tpm_does_not),
        TEST(keys_rotate_without_the_tpm_and_are_never_plain),
        TEST(a_tpm_that_times_out_leaves_keys_that_an_older_release_opens),
        TEST(without_sealing_the_file_alone_opens_the_store),
        TEST(messages_are_checked),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
