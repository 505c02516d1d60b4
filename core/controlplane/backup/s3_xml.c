/* See s3_xml.h. */
#include "controlplane/backup/s3_xml.h"

#include "lib/base/str_buffer.h"

enum { TAG_BYTES = 64, ENTITY_BYTES = 8, ASCII_MAX = 127 };

static struct str after(struct str s, size_t n)
{
    return str_make(s.p + n, s.n - n);
}

bool s3_xml_next(struct str *rest, const char *name, struct str *ret_text)
{
    char open[TAG_BYTES], close[TAG_BYTES];
    STR_MUST_FORMAT(open, sizeof open, "<%s>", name);
    STR_MUST_FORMAT(close, sizeof close, "</%s>", name);
    const ptrdiff_t begin = str_find(*rest, str_of(open));
    if (begin < 0)
        return false;
    const struct str inside = after(*rest, (size_t)begin + strlen(open));
    const ptrdiff_t end = str_find(inside, str_of(close));
    if (end < 0)
        return false;
    *ret_text = str_make(inside.p, (size_t)end);
    *rest = after(inside, (size_t)end + strlen(close));
    return true;
}

struct str s3_xml_first(struct str document, const char *name)
{
    struct str text = STR("");
    (void)s3_xml_next(&document, name, &text);
    return text;
}

/* Of what is between '&' and ';', or 0. */
static char character_of(struct str name)
{
    static const struct {
        const char *name;
        char character;
    } entities[] = {{"amp", '&'}, {"lt", '<'}, {"gt", '>'}, {"quot", '"'}, {"apos", '\''}};
    uint64_t number = 0;
    uint8_t byte = 0;
    for (size_t i = 0; i < sizeof entities / sizeof entities[0]; i++)
        if (str_is(name, entities[i].name))
            return entities[i].character;
    if (str_starts(name, STR("#x")) && hex_decode(&byte, 1, after(name, 2)) == 0)
        number = byte;
    else if (!str_starts(name, STR("#")) || str_to_u64(after(name, 1), &number) < 0)
        return 0;
    return (char)(number <= ASCII_MAX ? number : 0);
}

void s3_xml_unescape(struct buf *out, struct str text)
{
    for (size_t i = 0; i < text.n; i++) {
        char c = text.p[i];
        if (c == '&') {
            struct str name = after(text, i + 1);
            name.n = name.n < ENTITY_BYTES ? name.n : ENTITY_BYTES;
            const ptrdiff_t end = str_find_byte(name, ';');
            const int meant = end > 0 ? character_of(str_make(name.p, (size_t)end)) : 0;
            c = (char)(meant ? meant : c);
            i += meant ? (size_t)end + 1 : 0;
        }
        buf_putc(out, (char)((unsigned char)c < ' ' || c == ASCII_MAX ? ' ' : c));
    }
}
