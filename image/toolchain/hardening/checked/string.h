/* See bounds.h. */
#ifndef CHECKED_STRING_H
#define CHECKED_STRING_H

#include <string.h>

#include "bounds.h"

CHECKED_FUNCTION void *memcpy(void *to, const void *from, size_t n)
{
    CHECKED_BYTES(to, n);
    CHECKED_BYTES(from, n);
    return __builtin_memcpy(to, from, n);
}

CHECKED_FUNCTION void *memmove(void *to, const void *from, size_t n)
{
    CHECKED_BYTES(to, n);
    CHECKED_BYTES(from, n);
    return __builtin_memmove(to, from, n);
}

CHECKED_FUNCTION void *memset(void *to, int c, size_t n)
{
    CHECKED_BYTES(to, n);
    return __builtin_memset(to, c, n);
}

CHECKED_FUNCTION char *strcpy(char *to, const char *from)
{
    CHECKED_STRING(to, __builtin_strlen(from) + 1);
    return __builtin_strcpy(to, from);
}

CHECKED_FUNCTION char *strncpy(char *to, const char *from, size_t n)
{
    CHECKED_STRING(to, n);
    return __builtin_strncpy(to, from, n);
}

CHECKED_FUNCTION char *strcat(char *to, const char *from)
{
    CHECKED_STRING(to, __builtin_strlen(to) + __builtin_strlen(from) + 1);
    return __builtin_strcat(to, from);
}

CHECKED_FUNCTION char *strncat(char *to, const char *from, size_t n)
{
    const char *end = __builtin_memchr(from, 0, n);
    CHECKED_STRING(to, __builtin_strlen(to) + (end ? (size_t)(end - from) : n) + 1);
    return __builtin_strncat(to, from, n);
}

#ifdef _GNU_SOURCE

CHECKED_FUNCTION void *mempcpy(void *to, const void *from, size_t n)
{
    CHECKED_BYTES(to, n);
    CHECKED_BYTES(from, n);
    return __builtin_mempcpy(to, from, n);
}

CHECKED_FUNCTION char *stpcpy(char *to, const char *from)
{
    CHECKED_STRING(to, __builtin_strlen(from) + 1);
    return __builtin_stpcpy(to, from);
}

size_t unchecked_strlcpy(char *to, const char *from, size_t n) __asm__("strlcpy");
CHECKED_FUNCTION size_t strlcpy(char *to, const char *from, size_t n)
{
    CHECKED_STRING(to, n);
    return unchecked_strlcpy(to, from, n);
}

CHECKED_ORIGINAL(explicit_bzero);
CHECKED_FUNCTION void explicit_bzero(void *to, size_t n)
{
    CHECKED_BYTES(to, n);
    unchecked_explicit_bzero(to, n);
}

#endif

#endif
