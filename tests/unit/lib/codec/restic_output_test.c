/* How restic's errors read. */
#include "lib/codec/restic_output.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static void an_error_is_the_last_word_and_the_first_cause(void **state)
{
    static const char *const cases[][2] = {
        {"", ""},
        {"Fatal: no\nIs there a repository?\n", "no"},
        {"\nfirst\nsecond\nFatal: 2 errors\n", "2 errors: first"},
        {"{\"error\":{\"message\":\"first\"}}\n{\"message\":\"Fatal: no\\nmore\"}", "no: first"},
        {"{\"message_type\":\"error\",\"error\":{},\"during\":\"archival\",\"item\":\"/\"}",
         "cannot back up /, and this version of restic does not say why. The repository may be "
         "damaged: see the result of its verification"},
        {"{\"message_type\":\"error\",\"error\":{\"Op\":\"open\",\"Err\":5},\"item\":\"/f\"}",
         "cannot read /f: errno 5"},
    };
    CLEANUP_ARENA struct arena a;
    (void)state;
    arena_init(&a, 1 << 20);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        assert_string_equal(arena_str(&a, restic_output_error(&a, str_of(cases[i][0]))).p,
                            cases[i][1]);
}

#define ID "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"

static void what_cannot_be_read_is_not_damage(void **state)
{
    static const struct {
        const char *line, *id;
        enum restic_damage damage;
    } cases[] = {
        {"pack " ID ": does not exist", ID, RESTIC_LOST_PACK},
        {"Pack ID does not match, want " ID ", got 1", ID, RESTIC_CORRUPT_PACK},
        {"pack " ID " contains 1 errors: [unexpected pack id 1]", ID, RESTIC_CORRUPT_PACK},
        {"error: load <snapshot/0123456789>: invalid data returned", "0123456789",
         RESTIC_CORRUPT_SNAPSHOT},
        {"pack " ID " contains 1 errors: [partial download error: EOF]", ID, RESTIC_NO_DAMAGE},
        {"pack " ID " failed to download: connection refused", ID, RESTIC_NO_DAMAGE},
        {"error: error loading index 1: connection refused", "", RESTIC_NO_DAMAGE},
        {"check successful on second attempt, original error ciphertext verification failed", "",
         RESTIC_NO_DAMAGE},
        {"Load(<index/1>, 0, 0) returned error, retrying after 1s: invalid data returned", "",
         RESTIC_NO_DAMAGE},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct str id;
        assert_int_equal(restic_output_damage(str_of(cases[i].line), &id), cases[i].damage);
        assert_true(str_is(id, cases[i].id));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_error_is_the_last_word_and_the_first_cause),
        cmocka_unit_test(what_cannot_be_read_is_not_damage),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
