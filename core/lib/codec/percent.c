/* See percent.h. */
#include "lib/codec/percent.h"

int percent_byte(struct str s, size_t at)
{
    uint8_t byte;
    if (at + 2 >= s.n || s.p[at] != '%' || hex_decode(&byte, 1, str_make(s.p + at + 1, 2)) < 0)
        return -1;
    return byte;
}

int percent_decode(struct arena *a, struct str s, bool plus, struct str *ret)
{
    char *out = arena_alloc(a, s.n + 1);
    size_t n = 0;
    if (!out)
        return -E_NOMEM;
    if (s.n && !plus) {
        const char *escape = memchr(s.p, '%', s.n);
        n = escape ? (size_t)(escape - s.p) : s.n;
        memcpy(out, s.p, n);
    }
    for (size_t i = n; i < s.n; i++) {
        int byte = (unsigned char)s.p[i];
        if (byte == '%') {
            byte = percent_byte(s, i);
            if (byte < 0)
                return -E_SYNTAX;
            i += 2;
        } else if (plus && byte == '+') {
            byte = ' ';
        }
        out[n++] = (char)byte;
    }
    out[n] = 0;
    *ret = str_make(out, n);
    return 0;
}
