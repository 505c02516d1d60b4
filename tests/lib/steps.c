/* See steps.h. */
#include "steps.h"

#include <stdio.h>

/* The compiler's and the sanitizer's own, for which gcc has no header. Without them nothing is
 * counted, and steps_alike fails. */
void on_block(void) __asm__("__sanitizer_cov_trace_pc");
int install_hooks(
    void (*on_malloc)(const volatile void *, size_t),
    void (*on_free)(const volatile void *)) __asm__("__sanitizer_install_malloc_and_free_hooks")
    __attribute__((weak));

static struct steps taken;

void on_block(void)
{
    taken.blocks++;
}

static void on_malloc(const volatile void *p, size_t size)
{
    taken.bytes += p ? size : 0;
}

static void on_free(const volatile void *p)
{
    (void)p;
}

void steps_begin(void)
{
    static bool installed;
    installed = installed || (install_hooks && install_hooks(on_malloc, on_free));
    taken = (struct steps){0};
}

struct steps steps_taken(void)
{
    return taken;
}

bool steps_alike(const char *what, struct steps small, struct steps large)
{
    bool alike =
        small.blocks && large.blocks * 2 <= small.blocks * 3 && large.bytes * 2 <= small.bytes * 3;
    printf("# %s: %zu steps and %zu bytes; at ten times the size %zu and %zu%s\n", what,
           small.blocks, small.bytes, large.blocks, large.bytes, alike ? "" : ": TOO MANY");
    return alike;
}
