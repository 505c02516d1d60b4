/* Small blocks keep what is written into them, are aligned, and come back: also from other threads. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <pthread.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "lib/base/prng.h"
#include "lib/base/slab.h"

enum { BLOCKS = 20000, ROUNDS = 100 * 1000 };

static struct block {
    unsigned char *p;
    size_t size;
} blocks[BLOCKS];

static unsigned char mark(size_t at, const struct block *b)
{
    return (unsigned char)(at * 31 + b->size);
}

static void check(size_t at)
{
    const struct block *b = &blocks[at];
    for (size_t i = 0; i < b->size; i++)
        assert_int_equal(b->p[i], mark(at, b));
}

static void take(size_t at, size_t size)
{
    struct block *b = &blocks[at];
    b->p = slab_take(size);
    b->size = size;
    assert_non_null(b->p);
    assert_int_equal((uintptr_t)b->p % 16, 0);
    assert_true(slab_has(b->p) && slab_size(b->p) >= size && slab_size(b->p) < size + 16 + !size);
    memset(b->p, mark(at, b), size);
}

static void give(size_t at)
{
    check(at);
    slab_give(blocks[at].p);
    blocks[at].p = NULL;
}

static void blocks_of_all_sizes_keep_their_bytes(void **state)
{
    struct prng r;
    (void)state;
    prng_init(&r, 7);
    for (int i = 0; i < ROUNDS; i++) {
        size_t at = prng_next(&r) % BLOCKS;
        if (blocks[at].p)
            give(at);
        else
            take(at, prng_next(&r) % 1025);
    }
    for (size_t at = 0; at < BLOCKS; at++)
        if (blocks[at].p)
            give(at);
}

/* The same blocks again, in place of new ones. */
static void memory_is_used_again_for_other_sizes(void **state)
{
    uintptr_t least = UINTPTR_MAX, most = 0;
    (void)state;
    for (size_t size = 16; size <= 1024; size += 48) {
        for (size_t at = 0; at < 5000; at++) {
            take(at, size);
            uintptr_t p = (uintptr_t)blocks[at].p;
            least = p < least ? p : least;
            most = p > most ? p : most;
        }
        for (size_t at = 0; at < 5000; at++)
            give(at);
    }
    assert_true(most - least < 32 * 1024 * 1024); /* all sizes one after the other were 110 MB */
}

static size_t resident_blocks(const struct block *all, size_t count)
{
    const uintptr_t page = (uintptr_t)sysconf(_SC_PAGESIZE);
    size_t found = 0;
    for (size_t at = 0; at < count; at++) {
        unsigned char resident;
        assert_int_equal(mincore((void *)((uintptr_t)all[at].p & -page), 1, &resident), 0);
        found += resident & 1;
    }
    return found;
}

static void the_survivors_of_a_burst_keep_only_their_pages(void **state)
{
    enum { COUNT = 1000 };
    static struct block burst[COUNT];
    (void)state;
    for (size_t at = 0; at < COUNT; at++)
        take(at, 1200);
    memcpy(burst, blocks, sizeof burst);
    for (size_t at = 0; at < COUNT; at++)
        if (at % 40 || at > COUNT / 2)
            give(at);
    slab_trim();
    slab_trim();
    if (sysconf(_SC_PAGESIZE) == 4096)
        assert_in_range(resident_blocks(burst, COUNT), 1, COUNT / 8);
    for (size_t at = 0; at <= COUNT / 2; at += 40)
        give(at);
}

static void blocks_keep_their_bytes_across_trims(void **state)
{
    static const size_t sizes[] = {16, 208, 1200, 4096, 5120, SLAB_MOST};
    struct prng r;
    (void)state;
    prng_init(&r, 7);
    for (int round = 0; round <= 40; round++, slab_trim()) {
        const uint64_t percent = round == 40 ? 0 : round % 2 ? 3 : prng_next(&r) % 101;
        for (size_t at = 0; at < 1000; at++) {
            const bool wanted = prng_next(&r) % 100 < percent;
            if (blocks[at].p && !wanted)
                give(at);
            else if (!blocks[at].p && wanted)
                take(at, sizes[prng_next(&r) % (sizeof sizes / sizeof sizes[0])]);
        }
    }
}

static void too_large_a_block_is_refused(void **state)
{
    int here;
    (void)state;
    for (size_t at = 0; at < 100; at++)
        take(at, SLAB_MOST - at % 2 * 3000);
    for (size_t at = 0; at < 100; at++)
        give(at);
    assert_null(slab_take(SLAB_MOST + 1));
    assert_false(slab_has(&here));
}

static void *other_thread(void *arg)
{
    (void)arg;
    if (slab_take(100))
        return blocks; /* it owns none */
    for (size_t at = 0; at < 5000; at++)
        give(at);
    return NULL;
}

static void another_thread_gives_back_what_it_was_handed(void **state)
{
    pthread_t t;
    void *wrong;
    (void)state;
    for (size_t at = 0; at < 5000; at++)
        take(at, 1000);
    void *first = blocks[0].p;
    assert_int_equal(pthread_create(&t, NULL, other_thread, NULL), 0);
    assert_int_equal(pthread_join(t, &wrong), 0);
    assert_null(wrong);
    bool again = false;
    for (size_t at = 0; at < 10000; at++) {
        take(at, 1000);
        again = again || blocks[at].p == first;
    }
    assert_true(again);
    for (size_t at = 0; at < 10000; at++)
        give(at);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(blocks_of_all_sizes_keep_their_bytes),
        cmocka_unit_test(memory_is_used_again_for_other_sizes),
        cmocka_unit_test(too_large_a_block_is_refused),
        cmocka_unit_test(another_thread_gives_back_what_it_was_handed),
        cmocka_unit_test(the_survivors_of_a_burst_keep_only_their_pages),
        cmocka_unit_test(blocks_keep_their_bytes_across_trims),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
