/* See bounds.h. */
#ifndef CHECKED_STDIO_H
#define CHECKED_STDIO_H

#include <stdio.h>

#include "bounds.h"

CHECKED_FUNCTION int vsnprintf(char *to, size_t n, const char *format, __builtin_va_list values)
{
    CHECKED_STRING(to, n);
    return __builtin_vsnprintf(to, n, format, values);
}

CHECKED_ORIGINAL(fgets);
CHECKED_FUNCTION char *fgets(char *to, int n, FILE *file)
{
    CHECKED_STRING(to, (size_t)(n > 0 ? n : 0));
    return unchecked_fgets(to, n, file);
}

CHECKED_ORIGINAL(fread);
CHECKED_FUNCTION size_t fread(void *to, size_t size, size_t count, FILE *file)
{
    CHECKED_BYTES(to, size * count);
    return unchecked_fread(to, size, count, file);
}

#if __has_builtin(__builtin_va_arg_pack)

CHECKED_FUNCTION int snprintf(char *to, size_t n, const char *format, ...)
{
    CHECKED_STRING(to, n);
    return __builtin_snprintf(to, n, format, __builtin_va_arg_pack());
}

CHECKED_FUNCTION int sprintf(char *to, const char *format, ...)
{
    const size_t bound = __builtin_dynamic_object_size(to, 1);
    if (bound > __INT_MAX__)
        return __builtin_sprintf(to, format, __builtin_va_arg_pack());
    const int length = __builtin_snprintf(to, bound, format, __builtin_va_arg_pack());
    CHECKED_BOUND(bound, (size_t)length + 1);
    return length;
}

#endif

#endif
