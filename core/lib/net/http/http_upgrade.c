/* See http_upgrade.h. */
#include "lib/net/http/http_upgrade.h"

#include <ctype.h>

static bool has_prefix(struct str text, struct str prefix)
{
    return text.n >= prefix.n && str_eq_nocase(str_make(text.p, prefix.n), prefix);
}

/* Some servers search the whole header for "h2c". */
static bool may_relay(struct str protocol)
{
    struct str version = protocol, name;
    for (size_t i = 0; i < protocol.n; i++)
        if ((!isalnum((unsigned char)protocol.p[i]) &&
             !strchr("/!#$%&'*+-.^_`|~", protocol.p[i])) ||
            has_prefix(str_make(protocol.p + i, protocol.n - i), STR("h2c")))
            return false;
    return str_split(&version, '/', &name) && name.n && !has_prefix(name, STR("h2")) &&
           !str_eq_nocase(name, STR("http")) && !str_eq_nocase(name, STR("tls"));
}

struct str http_upgrade_protocol(const struct http_head *head)
{
    if (http_header_has(head, "upgrade", "websocket"))
        return STR("websocket");
    for (const struct http_header *h = head->headers; h < head->headers + head->header_count; h++) {
        struct str rest = h->value, protocol;
        while (str_is(h->name, "upgrade") && str_split(&rest, ',', &protocol))
            if (may_relay(str_trim(protocol)))
                return str_trim(protocol);
    }
    return STR("");
}
