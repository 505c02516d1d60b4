/* See json_format.h. */
#include "lib/codec/json_format.h"

#include "lib/base/str_buffer.h"

static void put_text(struct buf *out, struct str text, bool in_string)
{
    const size_t start = buf_len(out);
    if (!in_string) {
        buf_append_str(out, text);
        return;
    }
    json_write_string(out, text);
    if (out->failed)
        return;
    char *quoted = out->data + out->head + start;
    const size_t n = buf_len(out) - start - 2;
    memmove(quoted, quoted + 1, n);
    buf_truncate(out, start + n);
}

static void put_number(struct buf *out, struct str conversion, va_list *ap)
{
    char format[16];
    NOT_ZEROED char text[400];
    va_list copy;
    STR_MUST_COPY(format, sizeof format, conversion);
    va_copy(copy, *ap);
    STR_MUST_FIT(str_vformat(text, sizeof text, format, copy));
    va_end(copy);
    buf_puts(out, text);
    if (strchr(format, 'f')) /* NOLINTNEXTLINE(bugprone-branch-clone): the types differ */
        (void)va_arg(*ap, double);
    else if (strpbrk(format, "lz"))
        (void)va_arg(*ap, long long);
    else
        (void)va_arg(*ap, int);
}

/* Returns its length. */
static size_t put_conversion(struct buf *out, const char *at, bool in_string, va_list *ap)
{
    if (at[1] == 's') {
        put_text(out, str_of(va_arg(*ap, const char *)), in_string);
        return 2;
    }
    if (strncmp(at, "%.*s", 4) == 0) {
        const size_t n = (size_t)va_arg(*ap, int);
        const char *text = va_arg(*ap, const char *);
        put_text(out, n ? str_make(text, strnlen(text, n)) : STR(""), in_string);
        return 4;
    }
    const size_t last = 1 + strspn(at + 1, "0123456789.lz");
    ASSERT(at[last] && strchr("duxf", at[last]));
    put_number(out, str_make(at, last + 1), ap);
    return last + 1;
}

static void put_format(struct buf *out, const char *at, va_list *ap)
{
    bool in_string = false;
    while (*at) {
        const char *start = at;
        for (; *at && *at != '%'; at += *at == '\\' ? 2 : 1)
            in_string ^= *at == '"';
        buf_append(out, start, (size_t)(at - start));
        if (*at)
            at += put_conversion(out, at, in_string, ap);
    }
    ASSERT(!in_string);
}

void json_format(struct buf *out, const char *format, ...)
{
    va_list ap;
    va_start(ap, format);
    put_format(out, format, &ap);
    va_end(ap);
}

char *json_format_arena(struct arena *a, const char *format, ...)
{
    CLEANUP_BUF struct buf out;
    va_list ap;
    buf_init(&out, a->cap_bytes);
    va_start(ap, format);
    put_format(&out, format, &ap);
    va_end(ap);
    a->failed |= out.failed;
    return out.failed ? NULL : arena_strndup(a, buf_str(&out).p, buf_len(&out));
}

bool json_format_fixed(char *dst, size_t size, const char *format, ...)
{
    struct buf out = {.data = dst, .cap = size, .max_bytes = size - 1};
    va_list ap;
    va_start(ap, format);
    put_format(&out, format, &ap);
    va_end(ap);
    const bool fits = !out.failed && out.len < size;
    dst[fits ? out.len : 0] = 0;
    return fits;
}
