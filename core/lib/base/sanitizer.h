/*
 * AddressSanitizer, with gcc or clang. Code that hands out parts of a larger block poisons the
 * parts that are not in use, so that an access to them is reported. Other builds pay nothing.
 */
#ifndef BASE_SANITIZER_H
#define BASE_SANITIZER_H

#include <stddef.h>

#if defined(__SANITIZE_ADDRESS__)
#define SANITIZED 1
#elif defined(__has_feature)
#if __has_feature(address_sanitizer)
#define SANITIZED 1
#endif
#endif
#ifndef SANITIZED
#define SANITIZED 0
#endif

/* Of each aligned 8 bytes, only a suffix can be poisoned. */
#if SANITIZED
void sanitizer_poison(void *p, size_t size_bytes) __asm__("__asan_poison_memory_region");
void sanitizer_unpoison(void *p, size_t size_bytes) __asm__("__asan_unpoison_memory_region");
#else
static inline void sanitizer_poison(void *p, size_t size_bytes)
{
    (void)p, (void)size_bytes;
}

static inline void sanitizer_unpoison(void *p, size_t size_bytes)
{
    (void)p, (void)size_bytes;
}
#endif

#endif
