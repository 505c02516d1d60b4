/* What the rescue port gets out of an invalid keelson.yaml. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "machine/rescue/salvage.h"

#define HASH "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
#define JOIN "\"join\":{\"ca_hash\":\"" HASH "\"}"

static void check(const char *file, const char *expected)
{
    CLEANUP_BUF struct buf out;
    buf_init(&out, 4096);
    assert_int_equal(salvage_configuration(str_of(file), &out), 0);
    assert_string_equal(buf_cstr(&out), expected);
}

static void valid_parts_survive_a_wrong_key_or_value(void **state)
{
    (void)state;
    check("name: a\nnmae: b\njoin: {token: short, ca_hash: '" HASH "'}\n",
          "{\"name\":\"a\"," JOIN "}");
    check("name: NOT A NAME\nnetwork:\n  gateway: 192.0.2.1\n  mtuu: 1\n"
          "  addresses: [192.0.2.9/24]\n  dns: [nobody]\n",
          "{\"network\":{\"gateway\":\"192.0.2.1\",\"addresses\":[\"192.0.2.9/24\"]}}");
}

static void valid_parts_survive_broken_yaml(void **state)
{
    (void)state;
    check("pods: [\njoin:\n  ca_hash: " HASH "\nnetwork:\n  addresses:\n  - 192.0.2.9/24\n",
          "{" JOIN ",\"network\":{\"addresses\":[\"192.0.2.9/24\"]}}");
    check("join:\r\n  token: \"abcdef.0123456789abcdef\r\n  ca_hash: \"" HASH "\"\r\n",
          "{" JOIN "}");
    check("join:\n\trole: control-plane\n\tca_hash: " HASH "\n",
          "{\"join\":{\"role\":\"control-plane\",\"ca_hash\":\"" HASH "\"}}");
}

static void nothing_else_is_trusted(void **state)
{
    (void)state;
    check("pods: [\n# join:\n#   ca_hash: " HASH "\n", "{}");
    check("pods: [\nother:\n  join:\n    ca_hash: " HASH "\nca_hash: " HASH "\n", "{}");
    check("join:\n  token: \"\n  # ca_hash: " HASH "\n", "{\"join\":{}}");
    check("join: {ca_hash: 'sha256:01'}\nca: {cert: x}\n", "{\"join\":{}}");
    check("", "{}");
    check("\xff\xfe\x01", "{}");
}

/* expected NULL: it is malformed. */
static void check_passphrase(const char *first, const char *second, const char *expected)
{
    struct str found = STR("");
    const int rc = salvage_passphrase((struct str[]){str_of(first), str_of(second)}, 2, &found);
    if (expected ? rc < 0 || !str_is(found, expected) : rc != -E_INVALID)
        fail_msg("%s %s: %d " STR_FMT, first, second, rc, STR_ARG(found));
}

static void a_passphrase_protects_a_node_whose_file_is_broken(void **state)
{
    (void)state;
    check_passphrase("", "a: [\nencryption:\n  recovery_passphrase: one, two} three # x\r\n",
                     "one, two} three");
    check_passphrase("", "encryption: {recovery_passphrase: one two three, tpm: no",
                     "one two three");
    check_passphrase("", "\t'recovery_passphrase' : 'one # two three", "one # two three");
    check_passphrase("backup: {passphrase: for the backups}",
                     "{\"encryption.recovery_passphrase\":\"one, two three\"}", "one, two three");
    check_passphrase(
        "imported: [encryption.recovery_passphrase]\n# recovery_passphrase: an earlier one",
        "backup:\n  passphrase: \"for the backups\"\n", "for the backups");
    check_passphrase("recovery_passphrase: from a layer", "recovery_passphrase: from the file",
                     "from a layer");
    check_passphrase("previous_passphrase: of another node", "passphrase: for the backups",
                     "for the backups");
    check_passphrase("", "recovery_passphrase: short", "short");
    check_passphrase("", "name: [passphrase", "");
    check_passphrase("", "recovery_passphrase: |\n  one two three four\n", NULL);
    check_passphrase("", "recovery_passphrase:\n  one two three four\n", NULL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(valid_parts_survive_a_wrong_key_or_value),
        cmocka_unit_test(valid_parts_survive_broken_yaml),
        cmocka_unit_test(nothing_else_is_trusted),
        cmocka_unit_test(a_passphrase_protects_a_node_whose_file_is_broken),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
