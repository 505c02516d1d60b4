/* Checked and shortening writes into fixed buffers. See str_buffer.h. */
#include "lib/base/str_buffer.h"

#include <stdio.h>

static const char ellipsis[] = "...";

bool str_vformat(char *dst, size_t size, const char *fmt, va_list ap)
{
    int length = vsnprintf(dst, size, fmt, ap);
    if (length < 0 && size)
        dst[0] = 0;
    return length >= 0 && (size_t)length < size;
}

bool str_format(char *dst, size_t size, const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    bool fits = str_vformat(dst, size, fmt, ap);
    va_end(ap);
    return fits;
}

static bool append(char *dst, size_t size, const char *fmt, va_list ap)
{
    size_t used = strlen(dst);
    ASSERT(used < size);
    return str_vformat(dst + used, size - used, fmt, ap);
}

bool str_append(char *dst, size_t size, const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    bool fits = append(dst, size, fmt, ap);
    va_end(ap);
    return fits;
}

static bool continues_character(char c)
{
    return ((unsigned char)c & 0xc0) == 0x80;
}

/* The buffer stays full, so that a later append finds no room behind the mark. */
static void mark_shortened(char *dst, size_t size)
{
    ASSERT(size >= sizeof ellipsis);
    size_t end = strnlen(dst, size - sizeof ellipsis);
    for (int i = 0; i < 3 && end && continues_character(dst[end]); i++)
        end--;
    memset(dst + end, '.', size - 1 - end);
    dst[size - 1] = 0;
}

void str_shorten(char *dst, size_t size, struct str s)
{
    if (!str_copy(dst, size, s))
        mark_shortened(dst, size);
}

void str_shorten_vformat(char *dst, size_t size, const char *fmt, va_list ap)
{
    if (!str_vformat(dst, size, fmt, ap))
        mark_shortened(dst, size);
}

void str_shorten_format(char *dst, size_t size, const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    str_shorten_vformat(dst, size, fmt, ap);
    va_end(ap);
}

void str_shorten_append(char *dst, size_t size, const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    if (!append(dst, size, fmt, ap))
        mark_shortened(dst, size);
    va_end(ap);
}

void str_wrap_lines(char *text, size_t bytes, size_t columns)
{
    size_t line = 0, space = 0;
    for (size_t i = 0; i < bytes; i++) {
        if (text[i] == '\n' || text[i] == '\r')
            line = i + 1;
        else if (text[i] == ' ')
            space = i;
        if (i >= line + columns && space > line) {
            text[space] = '\n';
            line = space + 1;
        }
    }
}
