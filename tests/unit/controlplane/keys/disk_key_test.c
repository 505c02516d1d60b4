/* The disk key with a TPM that fails in each way, and the files that it encrypts. */
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "controlplane/keys/disk_passphrase.h"
#include "kernel-glue/abi/path.h"
#include "lib/port/file.h"

#define KEY_TEXT "-----BEGIN EC PRIVATE KEY-----\nsecret\n"

struct fixture {
    char path[32], text[256];
    int data_fd, keys_fd;
    char chip;   /* seals by putting this in front; 0: there is none */
    int failure; /* of every call, or 0 */
    struct disk_key_options options;
    struct disk_key key;
    struct err err;
};

static int seal(void *ctx, struct str secret, struct buf *out, struct err *err)
{
    const struct fixture *f = ctx;
    buf_putc(out, f->chip);
    buf_append_str(out, secret);
    return f->failure ? err_set(err, f->failure, "the chip fails") : 0;
}

static int unseal(void *ctx, struct str sealed, struct buf *out, struct err *err)
{
    const struct fixture *f = ctx;
    if (f->failure || !sealed.n || sealed.p[0] != f->chip)
        return err_set(err, f->failure ? f->failure : E_INVALID, "the chip fails");
    buf_append(out, sealed.p + 1, sealed.n - 1);
    return 0;
}

static int open_key(struct fixture *f)
{
    static const struct tpm_ops ops = {.seal = seal, .unseal = unseal};
    f->options.tpm = (struct tpm){f->chip ? &ops : NULL, f};
    f->options.absent = "there is no TPM";
    const int rc = disk_key_open(f->data_fd, &f->options, &f->key, &f->err);
    assert_int_equal(secret_file_set_key(rc == 0 && f->key.present ? f->key.bytes : NULL, "keys"),
                     0);
    return rc;
}

static int read_key(struct fixture *f)
{
    size_t n;
    return secret_file_read(f->keys_fd, "ca.key", f->text, sizeof f->text, &n, &f->err);
}

static int setup(void **state)
{
    struct fixture *f = *state = calloc(1, sizeof *f);
    *f = (struct fixture){.path = "/tmp/disk-key-XXXXXX", .chip = 'a'};
    f->data_fd = open(mkdtemp(f->path), O_RDONLY | O_DIRECTORY);
    return file_make_dir(f->data_fd, "keys", 0700, (uid_t)-1, &f->keys_fd, NULL) ||
           file_write_atomic(f->keys_fd, "ca.key", STR(KEY_TEXT), 0600, NULL);
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    const int rc = path_remove_tree(f->data_fd, "keys") ||
                   path_remove_tree(f->data_fd, DISK_KEY_DIR) || rmdir(f->path);
    close(f->keys_fd);
    close(f->data_fd);
    free(f);
    return rc;
}

static void encrypt_files(struct fixture *f)
{
    assert_int_equal(open_key(f), 0);
    assert_int_equal(secret_file_migrate(f->keys_fd, NULL, &f->err), 0);
}

static void migration_overwrites_also_what_a_power_cut_left(void **state)
{
    static const char zeros[sizeof KEY_TEXT - 1];
    struct fixture *f = *state;
    assert_int_equal(file_write_atomic(f->keys_fd, "sa.key.new", STR(KEY_TEXT), 0600, NULL), 0);
    const int old[] = {openat(f->keys_fd, "ca.key", O_RDONLY),
                       openat(f->keys_fd, "sa.key.new", O_RDONLY)};
    encrypt_files(f);
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(read(old[i], f->text, sizeof f->text), sizeof zeros);
        assert_memory_equal(f->text, zeros, sizeof zeros);
        close(old[i]);
    }
    assert_int_equal(open_key(f), 0);
    assert_true(f->key.in_use);
    assert_int_equal(read_key(f), 0);
    assert_string_equal(f->text, KEY_TEXT);
}

static void no_damaged_file_and_no_other_process_yields_content(void **state)
{
    struct fixture *f = *state;
    char stored[256];
    size_t n;
    encrypt_files(f);
    assert_int_equal(secret_file_set_key(f->key.bytes, "node"), 0);
    assert_int_equal(read_key(f), -E_PERM);
    assert_int_equal(open_key(f), 0);
    assert_int_equal(file_read(f->keys_fd, "ca.key", stored, sizeof stored, &n, NULL), 0);
    for (size_t at = strlen("keelson-sealed-1 "); at < n; at++) {
        assert_int_equal(file_write_atomic(f->keys_fd, "ca.key", str_make(stored, at), 0600, NULL),
                         0);
        assert_true(read_key(f) < 0);
        stored[at] ^= 1;
        assert_int_equal(file_write_atomic(f->keys_fd, "ca.key", str_make(stored, n), 0600, NULL),
                         0);
        assert_true(read_key(f) < 0);
        stored[at] ^= 1;
    }
}

static void a_key_in_use_is_never_replaced(void **state)
{
    static const int failures[] = {E_TIMEOUT, E_IO, E_PERM, E_INVALID};
    struct fixture *f = *state;
    encrypt_files(f);
    for (size_t i = 0; i < sizeof failures / sizeof failures[0]; i++) {
        f->failure = failures[i];
        assert_int_equal(open_key(f), -failures[i]);
    }
    f->failure = 0;
    assert_int_equal(open_key(f), 0);
    assert_int_equal(read_key(f), 0);
    assert_int_equal(path_remove_tree(f->data_fd, DISK_KEY_DIR), 0);
    assert_int_equal(open_key(f), -E_INVALID);
}

static void a_node_that_needs_no_key_starts_with_any_tpm(void **state)
{
    struct fixture *f = *state;
    f->failure = E_PERM;
    assert_int_equal(open_key(f), 0);
    assert_true(!f->key.present && file_exists(f->data_fd, DISK_KEY_PROBLEM_FILE));
    f->failure = 0;
    for (const char *chip = "ab"; *chip; chip++) {
        f->chip = *chip;
        assert_int_equal(open_key(f), 0);
        assert_true(f->key.present && !file_exists(f->data_fd, DISK_KEY_PROBLEM_FILE));
    }
}

static void store(struct fixture *f, const char *text, bool is_fallback)
{
    const struct disk_passphrase p = {str_of(text), is_fallback};
    assert_int_equal(disk_passphrase_store(f->data_fd, f->key.bytes, p, 1, &f->err), 0);
}

static int unlock(struct fixture *f, const char *text)
{
    uint8_t key[DISK_KEY_BYTES];
    const int rc = disk_passphrase_unlock(f->data_fd, str_of(text), key, &f->err);
    assert_true(rc < 0 || memcmp(key, f->key.bytes, sizeof key) == 0);
    return rc;
}

static void a_passphrase_opens_the_key_and_a_new_tpm_seals_it(void **state)
{
    struct fixture *f = *state;
    encrypt_files(f);
    f->chip = 'b';
    assert_int_equal(open_key(f), -E_INVALID);
    assert_non_null(strstr(f->err.text, "There is no recovery passphrase"));
    store(f, "right\n", false);
    assert_int_equal(open_key(f), -E_INVALID);
    assert_non_null(strstr(f->err.text, "keelson rescue unlock"));
    f->options.passphrases[0] = STR("wrong");
    assert_int_equal(open_key(f), -E_INVALID);
    assert_non_null(strstr(f->err.text, "is wrong"));
    f->options.passphrases[1] = STR("right");
    assert_int_equal(open_key(f), 0);
    f->options = (struct disk_key_options){0};
    assert_int_equal(open_key(f), 0);
    assert_int_equal(read_key(f), 0);
}

static void a_tpm_that_fails_for_one_boot_costs_no_protection(void **state)
{
    static const int failures[] = {E_TIMEOUT, E_IO, E_PERM, 0};
    struct fixture *f = *state;
    encrypt_files(f);
    store(f, "right", false);
    for (size_t i = 0; i < sizeof failures / sizeof failures[0]; i++) {
        f->failure = failures[i];
        f->chip = failures[i] ? 'a' : 0;
        f->options.passphrases[0] = STR("right");
        assert_int_equal(open_key(f), 0);
        assert_true(read_key(f) == 0 && file_exists(f->data_fd, DISK_KEY_PROBLEM_FILE));
        f->options.passphrases[0] = STR("");
        assert_true(open_key(f) < 0);
        f->failure = 0;
        f->chip = 'a';
        assert_int_equal(open_key(f), 0);
        assert_false(file_exists(f->data_fd, DISK_KEY_PROBLEM_FILE));
    }
}

static void what_an_editor_adds_to_a_passphrase_does_not_count(void **state)
{
    struct fixture *f = *state;
    encrypt_files(f);
    store(f, "right", false);
    assert_int_equal(unlock(f, "\xef\xbb\xbfright \r\n\n"), 0);
    assert_int_equal(unlock(f, "\xef\xbb\xbfwrong"), -E_FORBIDDEN);
    store(f, "\xef\xbb\xbfmarked", false);
    assert_int_equal(unlock(f, "\xef\xbb\xbfmarked\r\n"), 0);
}

static void only_a_recovery_passphrase_replaces_another(void **state)
{
    struct fixture *f = *state;
    encrypt_files(f);
    assert_int_equal(unlock(f, "backup"), -E_NOT_FOUND);
    store(f, "backup", true);
    store(f, "next backup", true);
    assert_true(unlock(f, "backup") == -E_FORBIDDEN && unlock(f, "next backup") == 0);
    store(f, "next backup", false);
    store(f, "backup", true);
    store(f, "", false);
    assert_true(unlock(f, "backup") == -E_FORBIDDEN && unlock(f, "next backup") == 0);
    store(f, "own", false);
    assert_true(unlock(f, "next backup") == -E_FORBIDDEN && unlock(f, "own") == 0);
}

static void damage_to_the_passphrase_is_noticed_and_repaired(void **state)
{
    struct fixture *f = *state;
    char stored[256];
    size_t n;
    encrypt_files(f);
    store(f, "right", false);
    assert_int_equal(file_read(f->data_fd, DISK_PASSPHRASE_FILE, stored, sizeof stored, &n, NULL),
                     0);
    for (size_t i = 0; i < 2 * n; i++) {
        stored[i % n] = (char)(stored[i % n] ^ (i < n));
        const struct str damaged = str_make(stored, i < n ? n : i - n);
        const int fd = openat(f->data_fd, DISK_PASSPHRASE_FILE, O_WRONLY | O_TRUNC);
        assert_true(write(fd, damaged.p, damaged.n) == (ssize_t)damaged.n && close(fd) == 0);
        assert_false(disk_passphrase_is_set(f->data_fd, f->key.bytes));
        unlock(f, "right"); /* never yields another key */
        stored[i % n] = (char)(stored[i % n] ^ (i < n));
    }
    store(f, "right", false);
    assert_int_equal(unlock(f, "right"), 0);
}

static void a_new_key_has_no_passphrase(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(open_key(f), 0);
    store(f, "right", false);
    f->chip = 'b';
    assert_int_equal(open_key(f), 0);
    assert_int_equal(unlock(f, "right"), -E_NOT_FOUND);
}

static void without_sealing_a_new_node_gets_no_key(void **state)
{
    struct fixture *f = *state;
    f->options.sealing_off = true;
    assert_int_equal(open_key(f), 0);
    assert_false(f->key.present || file_exists(f->data_fd, DISK_KEY_DIR));
    f->options.sealing_off = false;
    assert_true(open_key(f) == 0 && f->key.present);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(migration_overwrites_also_what_a_power_cut_left),
        TEST(no_damaged_file_and_no_other_process_yields_content),
        TEST(a_key_in_use_is_never_replaced),
        TEST(a_node_that_needs_no_key_starts_with_any_tpm),
        TEST(a_passphrase_opens_the_key_and_a_new_tpm_seals_it),
        TEST(a_tpm_that_fails_for_one_boot_costs_no_protection),
        TEST(what_an_editor_adds_to_a_passphrase_does_not_count),
        TEST(only_a_recovery_passphrase_replaces_another),
        TEST(damage_to_the_passphrase_is_noticed_and_repaired),
        TEST(a_new_key_has_no_passphrase),
        TEST(without_sealing_a_new_node_gets_no_key),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
