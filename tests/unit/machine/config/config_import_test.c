/* Taking the secrets out of keelson.yaml, and putting them back. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "machine/config/config_import.h"

#define TOKEN "abcdef.0123456789abcdef"

static const char file[] = "# the old token: hunter0\n"
                           "name: edge\n"
                           "join: {token: " TOKEN "}\n"
                           "backup: {passphrase: hunter1 hunter1}\n"
                           "registries: [{host: example.test, username: me, password: hunter2}]\n";

struct fixture {
    struct arena arena;
    struct buf rest, secrets;
    struct config config;
    struct err err;
};

static int setup(void **state)
{
    struct fixture *f = *state = mem_zalloc(sizeof *f);
    arena_init(&f->arena, (size_t)64 << 20);
    buf_init(&f->rest, CONFIG_FILE_MOST);
    buf_init(&f->secrets, CONFIG_FILE_MOST);
    return config_import_split(&f->arena, str_of(file), &f->rest, &f->secrets, &f->err) != 3;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    arena_done(&f->arena);
    buf_done(&f->rest);
    buf_done(&f->secrets);
    mem_free(f);
    return 0;
}

static int join(struct fixture *f, struct str rest, struct str secrets)
{
    struct str text;
    int rc = config_import_join(&f->arena, rest, secrets, &text, &f->err);
    return rc < 0 ? rc : config_parse("keelson.yaml", text, &f->config, &f->err);
}

static void the_rest_is_valid_and_has_no_secret(void **state)
{
    struct fixture *f = *state;
    assert_null(strstr(buf_cstr(&f->rest), "hunter"));
    assert_null(strstr(buf_cstr(&f->rest), TOKEN));
    assert_int_equal(config_parse("keelson.yaml", buf_str(&f->rest), &f->config, &f->err), 0);
    assert_int_equal(f->config.join.role, JOIN_WORKER);
    assert_non_null(strstr(f->config.imported, "join.token"));
}

static void joining_restores_the_secrets_unless_the_file_sets_them(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(join(f, buf_str(&f->rest), buf_str(&f->secrets)), 0);
    assert_string_equal(f->config.join_token, TOKEN);
    assert_non_null(strstr(f->config.registries, "hunter2"));
    const struct str edited = STR("backup: {passphrase: another passphrase}\n"
                                  "boot_partition: {imported: [backup.passphrase, join.token]}");
    assert_int_equal(join(f, edited, buf_str(&f->secrets)), 0);
    assert_string_equal(f->config.passphrase, "another passphrase");
    assert_string_equal(f->config.join_token, TOKEN);
    assert_string_equal(f->config.registries, "");
}

static void a_secret_that_is_lost_is_an_error(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(join(f, buf_str(&f->rest), STR("")), -E_NOT_FOUND);
    assert_int_equal(join(f, buf_str(&f->rest), STR("{\"hunter")), -E_CORRUPT);
    assert_null(strstr(f->err.text, "hunter"));
}

static void importing_again_changes_nothing(void **state)
{
    struct fixture *f = *state;
    CLEANUP_BUF struct buf rest, secrets;
    struct str text;
    buf_init(&rest, CONFIG_FILE_MOST);
    buf_init(&secrets, CONFIG_FILE_MOST);
    assert_int_equal(
        config_import_join(&f->arena, buf_str(&f->rest), buf_str(&f->secrets), &text, &f->err), 0);
    assert_int_equal(config_import_split(&f->arena, text, &rest, &secrets, &f->err), 3);
    assert_string_equal(buf_cstr(&rest), buf_cstr(&f->rest));
    assert_string_equal(buf_cstr(&secrets), buf_cstr(&f->secrets));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_rest_is_valid_and_has_no_secret),
        TEST(joining_restores_the_secrets_unless_the_file_sets_them),
        TEST(a_secret_that_is_lost_is_an_error),
        TEST(importing_again_changes_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
