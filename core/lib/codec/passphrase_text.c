/* See passphrase_text.h. */
#include "lib/codec/passphrase_text.h"

#include <string.h>

#include "lib/codec/credential_text.h"

struct str passphrase_trim(struct str text)
{
    return str_trim(credential_unmarked(text));
}

static void add(struct passphrase_forms *forms, struct str form)
{
    for (size_t i = 0; i < forms->count; i++)
        if (str_eq(forms->at[i], form))
            return;
    if (form.n)
        forms->at[forms->count++] = form;
}

void passphrase_forms_init(struct passphrase_forms *forms, struct str text)
{
    const struct str trimmed = passphrase_trim(text);
    const size_t line_end = str_ends(text, STR("\r\n")) ? 2 : str_ends(text, STR("\n"));
    *forms = (struct passphrase_forms){.at = {trimmed}};
    add(forms, trimmed);
    add(forms, str_make(text.p, text.n - line_end));
    add(forms, text);
    if (trimmed.n && trimmed.n < sizeof forms->line) {
        memcpy(forms->line, trimmed.p, trimmed.n);
        forms->line[trimmed.n] = '\n';
        add(forms, str_make(forms->line, trimmed.n + 1));
    }
}
