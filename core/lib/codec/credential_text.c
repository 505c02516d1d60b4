/* See credential_text.h. */
#include "lib/codec/credential_text.h"

struct str credential_unmarked(struct str text)
{
    const struct str mark = STR("\xef\xbb\xbf");
    return str_starts(text, mark) ? str_make(text.p + mark.n, text.n - mark.n) : text;
}

bool credential_is_utf16(struct str text)
{
    return str_starts(text, STR("\xff\xfe")) || str_starts(text, STR("\xfe\xff"));
}
