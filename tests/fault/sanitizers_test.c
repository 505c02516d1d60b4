/* A sanitized build reports planted errors, each made by a child process. Needs only core/lib/base.
 */
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/base/arena.h"
#include "lib/base/assert.h"
#include "lib/base/buf.h"
#include "lib/base/slab.h"

enum { CAP_BYTES = 4096 };

static struct arena arena = {.cap_bytes = CAP_BYTES};
static struct buf buffer = {.max_bytes = CAP_BYTES};

/* Symbols would take most of the time. */
const char *__asan_default_options(void); // NOLINT(bugprone-reserved-identifier)
const char *__asan_default_options(void)  // NOLINT(bugprone-reserved-identifier)
{
    return "symbolize=0:detect_stack_use_after_return=1";
}

static void touch(void *block, ptrdiff_t offset)
{
    volatile char *volatile p = block;
    p[offset] = 1;
}

static void valid_use(void)
{
    touch(mem_alloc(13), 12);
    touch(slab_take(32), 31);
    touch(buf_reserve(&buffer, 13), 12);
    touch(arena_printf(&arena, "%d", 123), 3);
    arena_clear(&arena);
    touch(arena_alloc(&arena, 13), 12);
}

static void arena_filled_to_its_cap(void)
{
    for (int i = 0; i < CAP_BYTES / 8; i++)
        touch(arena_alloc(&arena, 8), 7);
    ASSERT(!arena.failed && !arena_alloc(&arena, 1));
}

static void small_block_overflow(void)
{
    touch(mem_alloc(13), 13);
}

static void large_block_overflow(void)
{
    touch(mem_alloc(30000), 30000);
}

static void use_after_free(size_t size)
{
    void *p = mem_alloc(size);
    mem_free(p);
    touch(mem_alloc(size), 0);
    touch(p, 0);
}

static void small_block_use_after_free(void)
{
    use_after_free(32);
}

static void large_block_use_after_free(void)
{
    use_after_free(30000);
}

static void arena_overflow_into_next_block(void)
{
    void *p = arena_alloc(&arena, 16);
    touch(arena_alloc(&arena, 16), 0);
    touch(p, 16);
}

static void arena_overflow_into_padding(void)
{
    touch(arena_alloc(&arena, 13), 13);
}

static void arena_underflow(void)
{
    touch(arena_alloc(&arena, 16), -1);
}

static void arena_printf_overflow(void)
{
    arena_reserve(&arena, 100);
    touch(arena_printf(&arena, "%d", 123), 4);
}

static void arena_use_after_clear(void)
{
    void *p = arena_alloc(&arena, 16);
    arena_clear(&arena);
    touch(arena_alloc(&arena, 16), 0);
    touch(p, 0);
}

static void slab_overflow(void)
{
    touch(slab_take(32), 32);
}

static void slab_use_after_give(void)
{
    void *p = slab_take(32);
    slab_give(p);
    touch(p, 0);
}

static void buf_overflow_into_capacity(void)
{
    buf_puts(&buffer, "abc");
    touch(buffer.data, 3);
}

static void buf_use_after_clear(void)
{
    buf_puts(&buffer, "abc");
    buf_clear(&buffer);
    touch(buffer.data, 0);
}

static void stack_overflow(void)
{
    char local[8];
    touch(local, sizeof local);
}

static void *volatile escaped;

__attribute__((noinline)) static void escape(void *local)
{
    escaped = local;
}

__attribute__((noinline)) static void escape_and_return(void)
{
    char local[8];
    escape(local);
}

static void stack_use_after_return(void)
{
    escape_and_return();
    touch(escaped, 0);
}

static void stack_use_after_scope(void)
{
    {
        char local[8];
        escape(local);
    }
    touch(escaped, 0);
}

static void global_overflow(void)
{
    static char global[8];
    touch(global, sizeof global);
}

static void literal_overflow(void)
{
    const volatile char *volatile literal = "abc";
    (void)literal[sizeof "abc"];
}

static void signed_overflow(void)
{
    volatile int n = INT_MAX;
    n = n + 1;
}

#define NAMED(function) #function, function

static const struct test_case {
    const char *name;
    void (*run)(void);
    const char *report; /* NULL: none */
} cases[] = {
    {NAMED(valid_use), NULL},
    {NAMED(arena_filled_to_its_cap), NULL},
    {NAMED(small_block_overflow), "heap-buffer-overflow"},
    {NAMED(large_block_overflow), "heap-buffer-overflow"},
    {NAMED(small_block_use_after_free), "heap-use-after-free"},
    {NAMED(large_block_use_after_free), "heap-use-after-free"},
    {NAMED(arena_overflow_into_next_block), "use-after-poison"},
    {NAMED(arena_overflow_into_padding), "use-after-poison"},
    {NAMED(arena_underflow), "use-after-poison"},
    {NAMED(arena_printf_overflow), "use-after-poison"},
    {NAMED(arena_use_after_clear), "heap-use-after-free"},
    {NAMED(slab_overflow), "use-after-poison"},
    {NAMED(slab_use_after_give), "use-after-poison"},
    {NAMED(buf_overflow_into_capacity), "use-after-poison"},
    {NAMED(buf_use_after_clear), "use-after-poison"},
    {NAMED(stack_overflow), "stack-buffer-overflow"},
    {NAMED(stack_use_after_return), "stack-use-after-return"},
    {NAMED(stack_use_after_scope), "stack-use-after-scope"},
    {NAMED(global_overflow), "global-buffer-overflow"},
    {NAMED(literal_overflow), "global-buffer-overflow"},
    {NAMED(signed_overflow), "signed integer overflow"},
};

static bool passes(const struct test_case *c)
{
    char output[4096] = "";
    int status;
    FILE *errors = tmpfile();
    const pid_t child = fork();
    ASSERT(errors && child >= 0);
    if (child == 0) {
        dup2(fileno(errors), STDERR_FILENO);
        c->run();
        _exit(0);
    }
    if (waitpid(child, &status, 0) < 0 || pread(fileno(errors), output, sizeof output - 1, 0) < 0)
        abort();
    fclose(errors);
    const bool ok = c->report ? status && strstr(output, c->report) : !status && !output[0];
    if (!ok)
        fprintf(stderr, "%s: wait status %d\n%s\n", c->name, status, output);
    return ok;
}

int main(void)
{
    const size_t count = sizeof cases / sizeof cases[0];
    bool failed = false;
    setvbuf(stdout, NULL, _IOLBF, 0);
    printf("1..%zu\n", count);
    for (size_t i = 0; i < count; i++) {
        const bool ok = passes(&cases[i]);
        printf("%s %zu - %s is %s\n", ok ? "ok" : "not ok", i + 1, cases[i].name,
               cases[i].report ? "reported" : "accepted");
        failed |= !ok;
    }
    return failed;
}
