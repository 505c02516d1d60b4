/* The keys of released versions still work: released/released.yaml, which has all of them, yields
 * the same configuration as released/current.yaml, which has their current names. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/port/crypto.h"
#include "lib/port/file.h"
#include "machine/config/config.h"

enum { PEM_BYTES = 8192, DOCUMENTS = 3 };

static void make_ca(struct buf *cert, struct buf *key)
{
    const struct cert_profile profile = {
        .common_name = "ca", .use = CERT_USE_CA, .not_after_s = 4000000000};
    struct crypto_key *own = NULL;
    struct err err = {0};
    assert_int_equal(crypto_key_generate(&own, &err), 0);
    assert_int_equal(cert_issue(&profile, own, own, STR(""), cert, &err), 0);
    assert_int_equal(crypto_key_private_pem(own, key), 0);
    crypto_key_free(own);
}

/* Reads a file of released/, with PEM text in place of the placeholders. */
static void load(const char *path, struct str cert, struct str key, struct buf *out)
{
    static char text[CONFIG_FILE_MOST];
    struct err err = {0};
    size_t n;
    if (file_read(FILE_HERE, path, text, sizeof text, &n, &err) < 0)
        fail_msg("%s", err.text);
    for (size_t i = 0; i < n; i++) {
        const struct str rest = str_make(text + i, n - i);
        if (str_starts(rest, STR("\"@CERT\""))) {
            json_write_string(out, cert);
            i += strlen("@CERT\"");
        } else if (str_starts(rest, STR("\"@KEY\""))) {
            json_write_string(out, key);
            i += strlen("@KEY\"");
        } else {
            buf_putc(out, text[i]);
        }
    }
}

static void parse(struct str text, struct config *ret_config)
{
    struct err err = {0};
    if (config_parse("keelson.yaml", text, ret_config, &err) < 0)
        fail_msg("%s", err.text);
}

static void parse_next_document(struct str *rest, struct config *ret_config)
{
    const ptrdiff_t end = str_find(*rest, STR("\n---\n"));
    const size_t n = end < 0 ? rest->n : (size_t)end, skip = end < 0 ? n : n + strlen("\n---\n");
    assert_true(n > 0);
    parse(str_make(rest->p, n), ret_config);
    *rest = str_make(rest->p + skip, rest->n - skip);
}

static void released_keys_have_the_effect_of_the_current_ones(void **state)
{
    static struct config released, current;
    CLEANUP_BUF struct buf cert, key, released_text, current_text;
    (void)state;
    buf_init(&cert, PEM_BYTES);
    buf_init(&key, PEM_BYTES);
    buf_init(&released_text, CONFIG_FILE_MOST);
    buf_init(&current_text, CONFIG_FILE_MOST);
    make_ca(&cert, &key);
    load("tests/unit/machine/config/released/released.yaml", buf_str(&cert), buf_str(&key),
         &released_text);
    load("tests/unit/machine/config/released/current.yaml", buf_str(&cert), buf_str(&key),
         &current_text);
    struct str released_rest = buf_str(&released_text), current_rest = buf_str(&current_text);
    for (int i = 0; i < DOCUMENTS; i++) {
        parse_next_document(&released_rest, &released);
        parse_next_document(&current_rest, &current);
        assert_string_equal(released.settings, current.settings);
        assert_memory_equal(&released, &current, sizeof current);
    }
    assert_int_equal(released_rest.n + current_rest.n, 0);
}

static void readers_get_current_names_and_canonical_values(void **state)
{
    static const struct {
        const char *text, *settings;
    } cases[] = {
        {"pods: {most: 5}", "{\"pods\":{\"max_pods\":5}}"},
        {"pods: {most: 5, max_pods: 5}", "{\"pods\":{\"max_pods\":5}}"},
        {"pods: {most: 5, max_pods: null}", "{\"pods\":{\"max_pods\":5}}"},
        {"pods: {most: null, max_pods: 5}", "{\"pods\":{\"max_pods\":5}}"},
        {"pods: {reserved: {storage: 1Ki}, system_reserved: {ephemeral_storage: 1024}}",
         "{\"pods\":{\"system_reserved\":{\"ephemeral_storage\":1024}}}"},
        {"pods: {swap: NOSWAP}", "{\"pods\":{\"swap_behavior\":\"NoSwap\"}}"},
        {"join: {role: Worker}", "{\"join\":{\"role\":\"worker\"}}"},
    };
    static struct config c;
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        parse(str_of(cases[i].text), &c);
        assert_string_equal(c.settings, cases[i].settings);
    }
}

static void two_names_with_different_values_are_an_error(void **state)
{
    static struct config c;
    struct err err = {0};
    (void)state;
    assert_int_equal(config_parse("f", STR("pods:\n  max_pods: 6\n  most: 5\n"), &c, &err),
                     -E_INVALID);
    assert_non_null(
        strstr(err.text, "line 3, column 3: 'most': expected the same value as 'max_pods'"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(released_keys_have_the_effect_of_the_current_ones),
        cmocka_unit_test(readers_get_current_names_and_canonical_values),
        cmocka_unit_test(two_names_with_different_values_are_an_error),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
