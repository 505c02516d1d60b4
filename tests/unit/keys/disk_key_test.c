/* The disk key with a TPM that fails in each way, and the files that it encrypts. */
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "kernel-glue/abi/path.h"
#include "keys/disk_key.h"
#include "port/file.h"

#define KEY_TEXT "-----BEGIN EC PRIVATE KEY-----\nsecret\n"

struct fixture {
    char path[32], text[256];
    int data_fd, keys_fd;
    char chip;   /* seals by putting this in front */
    int failure; /* of every call, or 0 */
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
    const int rc = disk_key_open(f->data_fd, (struct tpm){&ops, f}, "", &f->key, &f->err);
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

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(migration_overwrites_also_what_a_power_cut_left),
        TEST(no_damaged_file_and_no_other_process_yields_content),
        TEST(a_key_in_use_is_never_replaced),
        TEST(a_node_that_needs_no_key_starts_with_any_tpm),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
