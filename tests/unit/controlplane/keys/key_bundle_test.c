/* The keys in a backup: what goes out comes back, and nothing is written that makes no sense. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "controlplane/keys/key_bundle.h"
#include "controlplane/keys/keys_backup.h"
#include "lib/port/file.h"

static int directory(void)
{
    char path[] = "/tmp/key-bundle-XXXXXX";
    assert_non_null(mkdtemp(path));
    int fd = open(path, O_RDONLY | O_DIRECTORY);
    assert_true(fd >= 0);
    return fd;
}

static void clear(int fd)
{
    static const char *const names[] = {"ca.crt", "ca.key", "sa.key", "sa.old", "peer-ca.key"};
    char path[200];
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        (void)unlinkat(fd, names[i], 0);
    assert_true(file_real_path(fd, path, sizeof path));
    close(fd);
    assert_int_equal(rmdir(path), 0);
}

static void put(int fd, const char *name, const char *text)
{
    struct err err = {0};
    assert_int_equal(file_write_atomic(fd, name, str_of(text), 0600, &err), 0);
}

static void has(int fd, const char *name, const char *text)
{
    char got[200];
    size_t n;
    struct err err = {0};
    assert_int_equal(file_read(fd, name, got, sizeof got, &n, &err), 0);
    assert_string_equal(got, text);
}

static void what_goes_out_comes_back(void **state)
{
    int from = directory(), to = directory();
    struct buf bundle;
    struct err err = {0};
    (void)state;
    buf_init(&bundle, KEY_BUNDLE_MOST);
    put(from, "ca.crt", "certificate\n");
    put(from, "ca.key", "key\nof two lines");
    put(from, "sa.key", "created: 5\n");
    put(from, "peer-ca.key", "not for others");
    assert_int_equal(key_bundle_read(from, &bundle, &err), 0);
    assert_true(str_find(buf_str(&bundle), STR("not for others")) < 0);
    assert_int_equal(key_bundle_write(to, buf_str(&bundle), &err), 0);
    has(to, "ca.crt", "certificate\n");
    has(to, "ca.key", "key\nof two lines");
    has(to, "sa.key", "created: 5\n");
    assert_false(file_exists(to, "sa.old"));
    assert_int_equal(key_bundle_write(to, buf_str(&bundle), &err), 0); /* again: it is the same */
    put(to, "ca.key", "another cluster's");
    assert_int_equal(key_bundle_write(to, buf_str(&bundle), &err), -E_EXISTS);
    has(to, "ca.key", "another cluster's");
    buf_done(&bundle);
    clear(from);
    clear(to);
}

static void what_makes_no_sense_writes_nothing(void **state)
{
    static const char *const bad[] = {
        "ca.crt 3\nabc\nca.key 9\nabc\n", "ca.crt 3\nabc\nother 1\na\n", "ca.crt 3\nabc\nca.crt 3\nabc\n",
        "ca.crt 3\nabcd\n",               "ca.crt 3",                    "ca.crt\nabc\n",
        "../x 3\nabc\n",                  "ca.crt -3\nabc\n",            "ca.crt 99999999999999999999\nabc\n",
    };
    int to = directory();
    (void)state;
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        struct err err = {0};
        if (key_bundle_write(to, str_of(bad[i]), &err) != -E_CORRUPT)
            fail_msg("case %zu: %s", i, err.text);
        assert_false(file_exists(to, "ca.crt"));
    }
    clear(to);
}

static void a_seal_survives_the_way_to_control(void **state)
{
    struct keys_backup b;
    struct backup_seal seal;
    struct buf packed;
    struct err err = {0};
    int dir = directory(), fd;
    (void)state;
    buf_init(&packed, 64 * 1024);
    put(dir, "ca.key", "key");
    assert_int_equal(keys_backup_open(&b, -1, &err), 0);
    assert_int_equal(keys_backup_seal(&b, dir, &packed, &err), 0);
    assert_int_equal(buf_len(&packed), 0); /* no passphrase, no seal */
    assert_int_equal(file_memory("passphrase", STR("long enough to be one"), &fd, &err), 0);
    assert_int_equal(keys_backup_open(&b, fd, &err), 0);
    int rc;
    while ((rc = keys_backup_derive(&b)) == -E_AGAIN)
        usleep(10 * 1000);
    assert_int_equal(rc, 0);
    assert_int_equal(keys_backup_seal(&b, dir, &packed, &err), 0);
    assert_int_equal(keys_backup_unpack(buf_str(&packed), &seal), 0);
    assert_int_equal(seal.rounds, BACKUP_ROUNDS);
    assert_memory_equal(seal.salt, b.salt, BACKUP_SALT);
    assert_int_equal(seal.keys.n, strlen("ca.key 3\nkey\n") + AEAD_TAG_BYTES);
    assert_int_equal(keys_backup_unpack(str_make(packed.data, 99), &seal), -E_SYNTAX);
    keys_backup_done(&b);
    buf_done(&packed);
    clear(dir);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_goes_out_comes_back),
        cmocka_unit_test(what_makes_no_sense_writes_nothing),
        cmocka_unit_test(a_seal_survives_the_way_to_control),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
