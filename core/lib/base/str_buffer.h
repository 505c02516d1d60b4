/*
 * Writing text into a buffer of fixed size. The name says what happens if the text is too long:
 *
 *   str_copy (str.h), str_format     return false, and the caller reports it
 *   STR_MUST_COPY, STR_MUST_FORMAT   abort; only where the code itself bounds the length
 *   str_shorten*                     end the text with "..."; only for what a person reads
 *
 * A name, key, path, address or argument is never shortened. Text without a natural bound belongs
 * in an arena or a `struct buf`. Every function terminates the buffer, and no source may overlap
 * it. tests/lint/truncation_lint rejects the other ways to write into such a buffer.
 */
#ifndef BASE_STR_BUFFER_H
#define BASE_STR_BUFFER_H

#include "lib/base/assert.h"
#include "lib/base/str.h"

/* False if the text did not fit; dst then holds its start, which is good only for the error. */
bool str_format(char *dst, size_t size, const char *fmt, ...) PRINTF_LIKE(3, 4) MUST_CHECK;
bool str_vformat(char *dst, size_t size, const char *fmt, va_list ap) PRINTF_LIKE(3, 0) MUST_CHECK;
/* As str_format, behind the terminated text that dst already holds. */
bool str_append(char *dst, size_t size, const char *fmt, ...) PRINTF_LIKE(3, 4) MUST_CHECK;

/* For numbers, constants, and text whose length this process has already checked. */
#define STR_MUST_FIT(fitted) \
    ((fitted) ? (void)0 : assert_failed(__FILE__, __LINE__, "the text fits its buffer"))
#define STR_MUST_COPY(dst, size, s)     STR_MUST_FIT(str_copy(dst, size, s))
#define STR_MUST_FORMAT(dst, size, ...) STR_MUST_FIT(str_format(dst, size, __VA_ARGS__))

/* Text that is too long is cut between two UTF-8 characters and ends with "...". size >= 4. */
void str_shorten(char *dst, size_t size, struct str s);
void str_shorten_format(char *dst, size_t size, const char *fmt, ...) PRINTF_LIKE(3, 4);
void str_shorten_vformat(char *dst, size_t size, const char *fmt, va_list ap) PRINTF_LIKE(3, 0);
void str_shorten_append(char *dst, size_t size, const char *fmt, ...) PRINTF_LIKE(3, 4);

/* Breaks lines of more than `columns` bytes between words, by replacing a space with '\n'. */
void str_wrap_lines(char *text, size_t bytes, size_t columns);

#endif
