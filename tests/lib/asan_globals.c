/*
 * Shortens the start and the exit of sanitized programs.
 *
 * gcc has ASan guard the record of each UBSan check as if it were a variable of the program. These
 * records are most of the globals, and only UBSan's runtime reads them. The linker's --wrap sends
 * each object's list of globals here, where they are left out.
 */
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* struct __asan_global, in version 8 of the runtime's interface. */
struct global {
    uintptr_t address, size, size_with_redzone;
    const char *name, *module;
    uintptr_t has_dynamic_init, location, odr_indicator;
};

void asan_register(struct global *all, size_t count) __asm__("__real___asan_register_globals");
void globals_register(struct global *all, size_t count) __asm__("__wrap___asan_register_globals");
void globals_unregister(void) __asm__("__wrap___asan_unregister_globals");

/* Without strncmp, which ASan intercepts. */
static bool is_ubsan_record(const struct global *g)
{
    static const char prefix[] = "*.Lubsan_data";
    for (size_t i = 0; prefix[i]; i++)
        if (g->name[i] != prefix[i])
            return false;
    return true;
}

void globals_register(struct global *all, size_t count)
{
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
