/*
 * The JSON writer, spelled as Go's encoding/json does with its defaults, which is what upstream's
 * API server sends: HTML-sensitive characters and the two line separators as \u escapes, numbers
 * in their shortest form that reads back the same.
 */
#include <math.h>
#include <stdlib.h>

#include "lib/base/sanitizer.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json_int.h"
#include "lib/codec/utf8.h"

static void write_escape(struct buf *out, unsigned char c)
{
    static const char hex[] = "0123456789abcdef";
    static const char short_from[] = "\"\\\b\f\n\r\t", short_to[] = "\"\\bfnrt";
    const char *which = c ? strchr(short_from, c) : NULL;
    if (which) {
        char text[2] = {'\\', short_to[which - short_from]};
        buf_append(out, text, 2);
    } else {
        char text[6] = {'\\', 'u', '0', '0', hex[c >> 4], hex[c & 15]};
        buf_append(out, text, 6);
    }
}

static bool is_plain(unsigned char c)
{
    static const bool special[256] = {[0 ... 0x1f] = true, ['"'] = true,  ['&'] = true,          ['<'] = true,
                                      ['>'] = true,        ['\\'] = true, [0x80 ... 0xff] = true};
    return !special[c];
}

static inline bool is_plain_lane(json_lane v)
{
    return !json_lane_bits((v < ' ') | (v == '"') | (v == '\\') | (v == '&') | ((v | 2) == '>')); /* and '<' */
}

/* Copies the first and the last `half` bytes, which are all of s. */
static inline bool copy_ends(char *to, struct str s, size_t half)
{
    typedef uint64_t words __attribute__((vector_size(16)));
    uint64_t first = 0x2020202020202020u, last = first;
    memcpy(&first, s.p, half);
    memcpy(&last, s.p + s.n - half, half);
    memcpy(to, &first, half);
    memcpy(to + s.n - half, &last, half);
    return is_plain_lane((json_lane)(words){first, last});
}

static inline bool copy_lane(char *to, const char *from)
{
    const json_lane v = json_lane_load(from);
    memcpy(to, &v, sizeof v);
    return is_plain_lane(v);
}

static inline bool copy_plain(char *to, struct str s)
{
    if (s.n > sizeof(json_lane)) {
        const size_t last = s.n - sizeof(json_lane);
        for (size_t at = 0; at < last; at += sizeof(json_lane))
            if (!copy_lane(to + at, s.p + at))
                return false;
        return copy_lane(to + last, s.p + last);
    }
    if (s.n >= 8)
        return copy_ends(to, s, 8);
    if (s.n >= 4)
        return copy_ends(to, s, 4);
    for (size_t i = 0; i < s.n; i++) {
        if (!is_plain((unsigned char)s.p[i]))
            return false;
        to[i] = s.p[i];
    }
    return true;
}

/* Most strings need no escape and find room: they are copied as they are looked at. */
static inline bool write_plain(struct buf *out, struct str s)
{
    if (out->failed || (out->cap - out->len < s.n + 2 && !buf_reserve(out, s.n + 2)))
        return true; /* nor would it fit with escapes */
    char *to = out->data + out->len;
    sanitizer_unpoison(to, s.n + 2);
    if (!copy_plain(to + 1, s))
        return false;
    to[0] = to[s.n + 1] = '"';
    out->len += s.n + 2;
    return true;
}

static inline void put(struct buf *out, char c)
{
    if (!SANITIZED && out->len < out->cap && !out->failed)
        out->data[out->len++] = c;
    else
        buf_putc(out, c);
}

static void write_escaped(struct buf *out, struct str s)
{
    buf_putc(out, '"');
    for (size_t at = 0; at < s.n;) {
        size_t run = at;
        while (run < s.n && is_plain((unsigned char)s.p[run]))
            run++;
        buf_append(out, s.p + at, run - at);
        at = run;
        if (at >= s.n)
            break;
        unsigned char c = (unsigned char)s.p[at];
        if (c < 0x80) {
            write_escape(out, c);
            at++;
            continue;
        }
        size_t n = utf8_length(s.p + at, s.n - at);
        if (n == 0) {
            buf_puts(out, "\\ufffd");
            at++;
        } else if (n == 3 && (memcmp(s.p + at, "\xe2\x80\xa8", 3) == 0 ||
                              memcmp(s.p + at, "\xe2\x80\xa9", 3) == 0)) {
            buf_puts(out, s.p[at + 2] == '\xa8' ? "\\u2028" : "\\u2029");
            at += n;
        } else {
            buf_append(out, s.p + at, n);
            at += n;
        }
    }
    buf_putc(out, '"');
}

static inline void write_string(struct buf *out, struct str s)
{
    if (!write_plain(out, s))
        write_escaped(out, s);
}

void json_write_string(struct buf *out, struct str s)
{
    write_string(out, s);
}

/* Shortest %g form that reads back as the same double. */
static void shortest(double v, char *text, size_t size, int *ret_precision)
{
    STR_MUST_FORMAT(text, size, "%.14e", v); /* computed values mostly need more digits */
    for (int precision = strtod(text, NULL) == v ? 1 : 16; precision <= 17; precision++) {
        STR_MUST_FORMAT(text, size, "%.*e", precision - 1, v);
        *ret_precision = precision;
        if (strtod(text, NULL) == v)
            return;
    }
}

/* With at most nine digits before the point and six after it, the arithmetic is exact. */
static bool write_short_decimal(struct buf *out, double v)
{
    const uint64_t million = 1000000;
    if (fabs(v) >= 1e9)
        return false;
    const uint64_t millionths = (uint64_t)(fabs(v) * 1e6 + 0.5);
    if ((double)millionths / 1e6 != fabs(v))
        return false;
    buf_puts(out, signbit(v) ? "-" : "");
    buf_put_u64(out, millionths / million);
    buf_puts(out, millionths % million ? "." : "");
    for (uint64_t rest = millionths % million; rest; rest = rest * 10 % million)
        buf_putc(out, (char)('0' + rest * 10 / million));
    return true;
}

void json_write_double(struct buf *out, double v)
{
    char text[400];
    int precision = 0;
    if (!isfinite(v)) { /* cannot come from a reader; null keeps the document well formed */
        buf_puts(out, "null");
        return;
    }
    if (write_short_decimal(out, v))
        return;
    shortest(v, text, sizeof(text), &precision);
    double size = fabs(v);
    const char *e = strchr(text, 'e');
    int exponent = e ? atoi(e + 1) : 0;
    if (size >= 1e-6 && size < 1e21) {
        int decimals = precision - 1 - exponent;
        STR_MUST_FORMAT(text, sizeof(text), "%.*f", decimals > 0 ? decimals : 0, v);
        buf_puts(out, text);
    } else { /* "1e-09" is spelled 1e-9 */
        buf_append(out, text, (size_t)(e - text));
        buf_printf(out, "e%c%d", exponent < 0 ? '-' : '+', abs(exponent));
    }
}

static void write_scalar(struct buf *out, const struct json *j)
{
    switch (j->type) {
    case JSON_BOOL:
        buf_puts(out, j->boolean ? "true" : "false");
        break;
    case JSON_INT:
        buf_put_i64(out, j->i64);
        break;
    case JSON_DOUBLE:
        json_write_double(out, j->number);
        break;
    case JSON_STRING:
        json_write_string(out, j->string);
        break;
    default:
        buf_puts(out, "null");
    }
}

static void newline(struct buf *out, int level)
{
    static const char spaces[] = "                                ";
    size_t left = (size_t)level * 2;
    buf_putc(out, '\n');
    while (left > 0) {
        size_t n = left < sizeof(spaces) - 1 ? left : sizeof(spaces) - 1;
        buf_append(out, spaces, n);
        left -= n;
    }
}

/* level < 0: compact. Recursion is bounded by the depth that a reader or a builder made. */
static void write_value(struct buf *out, const struct json *j, int level)
{
    if (!j || (j->type != JSON_ARRAY && j->type != JSON_OBJECT)) {
        write_scalar(out, j ? j : &(struct json){.type = JSON_NULL});
        return;
    }
    if (json_is_unread(j) && (level < 0 || !json_read_members(j))) {
        buf_append_str(out, json_span_text(j));
        return;
    }
    bool object = j->type == JSON_OBJECT;
    int inner = level < 0 ? level : level + 1;
    put(out, object ? '{' : '[');
    for (const struct json *m = j->list.first; m && !out->failed; m = m->next) {
        if (m != j->list.first)
            put(out, ',');
        if (level >= 0)
            newline(out, inner);
        if (object) {
            write_string(out, m->key);
            put(out, ':');
            if (level >= 0)
                put(out, ' ');
        }
        if (m->type == JSON_STRING)
            write_string(out, m->string);
        else
            write_value(out, m, inner);
    }
    if (level >= 0 && j->list.first)
        newline(out, level);
    put(out, object ? '}' : ']');
}

void json_write(struct buf *out, const struct json *j)
{
    write_value(out, j, -1);
}

void json_write_pretty(struct buf *out, const struct json *j)
{
    write_value(out, j, 0);
}
