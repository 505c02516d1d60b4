/* The shipped program's own memcpy, memcmp and their like, under other names, against plain loops. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "lib/base/prng.h"

#undef __GLIBC__
#define memcpy own_copy
#define memmove own_move
#define memcmp own_compare
#define memchr own_find
#define strlen own_length
#define strcmp own_order
int own_order(const char *a, const char *b);
void *own_find(const void *p, int c, size_t n);
size_t own_length(const char *s);
void *own_copy(void *restrict to, const void *restrict from, size_t n);
void *own_move(void *to, const void *from, size_t n);
int own_compare(const void *a, const void *b, size_t n);
#include "lib/base/bytes.c"
#undef memcpy
#undef memmove
#undef memcmp
#undef memchr
#undef strlen
#undef strcmp
#ifndef __x86_64__
#define own_copy memcpy
#define own_find memchr
#define own_length strlen
#define own_order strcmp
#endif

enum { AREA = 5000, ROUNDS = 60 * 1000 };

static unsigned char have[AREA], want[AREA], piece[AREA];

static size_t draw(struct prng *r, size_t below)
{
    return prng_next(r) % below;
}

static size_t draw_size(struct prng *r)
{
    return draw(r, draw(r, 20) ? 140 : AREA / 2);
}

static void bytes_move_as_if_one_by_one(void **state)
{
    struct prng r;
    (void)state;
    prng_init(&r, 3);
    for (size_t i = 0; i < AREA; i++)
        have[i] = want[i] = (unsigned char)prng_next(&r);
    for (int round = 0; round < ROUNDS; round++) {
        size_t n = draw_size(&r), from = draw(&r, AREA - n), to = draw(&r, 2) ? draw(&r, AREA - n) : from + draw(&r, 64);
        to = to > AREA - n ? AREA - n : to;
        for (size_t i = 0; i < n; i++)
            piece[i] = want[from + i];
        for (size_t i = 0; i < n; i++)
            want[to + i] = piece[i];
        assert_ptr_equal(own_move(have + to, have + from, n), have + to);
        if (round % 16 == 0)
            assert_memory_equal(have, want, AREA);
    }
    assert_memory_equal(have, want, AREA);
}

static void copies_are_equal_and_order_is_that_of_the_first_difference(void **state)
{
    struct prng r;
    (void)state;
    prng_init(&r, 4);
    for (int round = 0; round < ROUNDS; round++) {
        size_t n = 1 + draw_size(&r), from = draw(&r, AREA - n), to = draw(&r, AREA - n), at = draw(&r, n);
        assert_ptr_equal(own_copy(piece + to, have + from, n), piece + to);
        assert_int_equal(own_compare(piece + to, have + from, n), 0);
        assert_memory_equal(piece + to, have + from, n);
        piece[to + at] ^= (unsigned char)(1 + draw(&r, 255));
        int less = piece[to + at] < have[from + at];
        assert_int_equal(own_compare(piece + to, have + from, n) < 0, less);
        assert_int_equal(own_compare(have + from, piece + to, n) > 0, less);
    }
}

static void a_byte_is_found_from_any_start_and_never_past_the_end(void **state)
{
    _Alignas(16) char text[96];
    (void)state;
    for (size_t from = 0; from < 32; from++)
        for (size_t at = 0; at < 50; at++) {
            memset(text, 0, sizeof text);
            memset(text + from, 0xe4, at);
            assert_int_equal(own_length(text + from), at);
            assert_ptr_equal(own_find(text, 0xe4, sizeof text), at ? text + from : NULL);
            for (size_t n = 0; n < 60; n++)
                assert_ptr_equal(own_find(text + from, 0, n), at < n ? text + from + at : NULL);
        }
}

static void texts_are_ordered_by_the_first_difference_before_their_end(void **state)
{
    _Alignas(4096) static char a[2 * 4096], b[2 * 4096];
    (void)state;
    for (size_t from = 4096 - 64; from <= 4096; from++)
        for (size_t at = 0; at < 50; at++) {
            char *x = memset(a + from, 'k', 64), *y = memset(b + 8, 'k', 64);
            x[at] = y[at] = 0;
            x[at + 1] = 'z';
            assert_int_equal(own_order(x, y), 0);
            x[at] = (char)0xe4;
            x[at + 1] = 0;
            assert_true(own_order(x, y) > 0 && own_order(y, x) < 0);
            y[at] = 'k';
            assert_true(own_order(x, y) > 0 && own_order(y, x) < 0);
        }
}

static void no_search_reads_into_the_next_page(void **state)
{
    const size_t size = (size_t)sysconf(_SC_PAGESIZE);
    char *page = mmap(NULL, 2 * size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    (void)state;
    assert_true(page != MAP_FAILED && mprotect(page + size, size, PROT_NONE) == 0);
    memset(page, 'a', size - 1);
    for (size_t n = 1; n < 100; n++) {
        assert_int_equal(own_length(page + size - n), n - 1);
        assert_null(own_find(page + size - n, 'b', n));
        assert_int_equal(own_order(page + size - n, page + size - n), 0);
        assert_true(own_order(page + size - n, page) < 0 && own_order(page, page + size - n) > 0);
    }
    munmap(page, 2 * size);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(bytes_move_as_if_one_by_one),
        cmocka_unit_test(copies_are_equal_and_order_is_that_of_the_first_difference),
        cmocka_unit_test(texts_are_ordered_by_the_first_difference_before_their_end),
        cmocka_unit_test(no_search_reads_into_the_next_page),
        cmocka_unit_test(a_byte_is_found_from_any_start_and_never_past_the_end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
