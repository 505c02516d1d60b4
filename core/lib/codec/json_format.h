/*
 * printf for JSON text. Inside a string of the format, %s and %.*s are escaped. Outside of one they
 * are copied, so they must be JSON already. A format begins and ends outside a string.
 *
 * The other conversions are d, u, x and f, with literal widths and the sizes l, ll and z.
 * tests/lint/json_text_lint rejects other ways to format text into JSON.
 */
#ifndef CODEC_JSON_FORMAT_H
#define CODEC_JSON_FORMAT_H

#include "lib/codec/json.h"

void json_format(struct buf *out, const char *format, ...) PRINTF_LIKE(2, 3);
/* NULL, and the arena has failed: out of memory. */
char *json_format_arena(struct arena *a, const char *format, ...) PRINTF_LIKE(2, 3) MUST_CHECK;
/* Allocates nothing. False: it did not fit, and dst is "". */
bool json_format_fixed(char *dst, size_t size, const char *format, ...)
    PRINTF_LIKE(3, 4) MUST_CHECK;

#endif
