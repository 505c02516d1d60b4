/* A listing is the same however it is split, and one that is not whole is never taken. */
#include "lib/codec/restic_listing.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define TWO \
    "[{\"id\":\"00000001\",\"paths\":[\"/a}\\\"]\"]}, {\"id\":\"no\"},{\"id\":\"00000002\"}]"

static int read_pieces(struct restic_listing *l, struct str text, size_t piece_bytes)
{
    struct restic_listing_reader r;
    restic_listing_init(l, 1 << 20);
    restic_listing_reader_init(&r, l);
    for (size_t at = 0; at < text.n; at += piece_bytes)
        restic_listing_reader_feed(
            &r, str_make(text.p + at, text.n - at < piece_bytes ? text.n - at : piece_bytes));
    return restic_listing_reader_finish(&r);
}

static void pieces_may_end_anywhere(void **state)
{
    const struct str text = STR(TWO "\n");
    (void)state;
    for (size_t piece_bytes = 1; piece_bytes <= text.n; piece_bytes++) {
        CLEANUP_RESTIC_LISTING struct restic_listing l;
        assert_int_equal(read_pieces(&l, text, piece_bytes), 0);
        assert_int_equal(l.count, 2);
        assert_string_equal(l.first->id.p, "00000002");
        assert_string_equal(l.first->next->path.p, "/a}\"]");
    }
}

static void is_malformed(struct str text)
{
    CLEANUP_RESTIC_LISTING struct restic_listing l;
    assert_int_equal(read_pieces(&l, text, SIZE_MAX), -E_SYNTAX);
}

static void only_one_whole_array_is_a_listing(void **state)
{
    static const char *const texts[] = {"{}", "[{}{}]", "[{},]", "[,{}]", "[][]", "[{]]", "[1]"};
    (void)state;
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        is_malformed(str_of(texts[i]));
    for (size_t n = 0; n < strlen(TWO); n++)
        is_malformed(str_make(TWO, n));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(pieces_may_end_anywhere),
        cmocka_unit_test(only_one_whole_array_is_a_listing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
