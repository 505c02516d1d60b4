/*
 * Shortens the start and the exit of sanitized programs.
 *
 * gcc has ASan guard the records of each UBSan check and of its types as if they were variables of
 * the program. These records are most of the globals, and only UBSan's runtime reads them. The
 * linker's --wrap sends each object's list of globals here, where they are left out.
 */
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/mman.h>

/* struct __asan_global, in version 8 of the runtime's interface. */
struct global {
    uintptr_t address, size, size_with_redzone;
    const char *name, *module;
    uintptr_t has_dynamic_init, location, odr_indicator;
};

extern char program_start[] __asm__("__executable_start"), program_end[] __asm__("_end");

void asan_shadow_mapping(size_t *scale, size_t *offset) __asm__("__asan_get_shadow_mapping");
void asan_register(struct global *all, size_t count) __asm__("__real___asan_register_globals");
void globals_register(struct global *all, size_t count) __asm__("__wrap___asan_register_globals");
void globals_unregister(void) __asm__("__wrap___asan_unregister_globals");

/* Without strncmp, which ASan intercepts. */
static bool is_ubsan_record(const struct global *g)
{
    static const char prefix[] = "*.Lubsan_";
    for (size_t i = 0; prefix[i]; i++)
        if (g->name[i] != prefix[i])
            return false;
    return true;
}

/* The globals' shadow is written at once. In small pages, that takes a thousand faults. */
static void use_huge_pages_for_the_shadow(void)
{
    const uintptr_t huge_page_bytes = 2 << 20;
    size_t scale, offset;
    asan_shadow_mapping(&scale, &offset);
    const uintptr_t start = (((uintptr_t)program_start >> scale) + offset) & -huge_page_bytes;
    const uintptr_t end = ((uintptr_t)program_end >> scale) + offset;
    (void)madvise((void *)start, end - start + huge_page_bytes, MADV_HUGEPAGE); /* only a hint */
}

void globals_register(struct global *all, size_t count)
{
    static bool has_begun;
    if (!has_begun)
        use_huge_pages_for_the_shadow();
    has_begun = true;
    for (size_t start = 0, end = 0; end <= count; end++) {
        if (end < count && !is_ubsan_record(&all[end]))
            continue;
        if (end > start)
            asan_register(all + start, end - start);
        start = end + 1;
    }
}

/* Only a library that is unloaded needs it. */
void globals_unregister(void)
{
}
