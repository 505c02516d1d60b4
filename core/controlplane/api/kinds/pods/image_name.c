/* Which tag a container's image means, as upstream's reading of references (distribution/reference). */
#include "controlplane/api/kinds/kinds.h"

enum { NAME_MOST = 255 }; /* the name as written out in full */

static bool alnum(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9');
}

/* [a-z0-9]+((\.|_|__|-+)[a-z0-9]+)* */
static bool is_component(struct str s)
{
    if (!s.n || !alnum(s.p[0]) || !alnum(s.p[s.n - 1]))
        return false;
    for (size_t i = 0; i < s.n; i++) {
        size_t run = 1;
        if (alnum(s.p[i]))
            continue;
        while (s.p[i + run] == s.p[i]) /* ends before the last letter */
            run++;
        if (!alnum(s.p[i + run]) || (s.p[i] != '-' && (s.p[i] == '_' ? run > 2 : s.p[i] != '.' || run > 1)))
            return false;
        i += run;
    }
    return true;
}

static bool is_domain(struct str s)
{
    for (size_t i = 0; i < s.n; i++) {
        char c = s.p[i];
        if (!alnum((char)(c | 0x20)) && c != '.' && c != '-' && c != ':' && c != '[' && c != ']')
            return false;
    }
    return true;
}

static bool is_name(struct str name)
{
    ptrdiff_t slash = str_find_byte(name, '/');
    struct str first = str_make(name.p, slash < 0 ? 0 : (size_t)slash), part;
    bool domain = str_find_byte(first, '.') >= 0 || str_find_byte(first, ':') >= 0 ||
                  str_is(first, "localhost");
    size_t length = name.n + (domain ? 0 : strlen("docker.io/")) + (slash < 0 ? strlen("library/") : 0);
    if (length > NAME_MOST || (domain && !is_domain(first)))
        return false;
    if (domain)
        name = str_make(name.p + slash + 1, name.n - (size_t)slash - 1);
    while (str_split(&name, '/', &part))
        if (!is_component(part))
            return false;
    return true;
}

bool image_is_latest(struct str image)
{
    ptrdiff_t at = str_find_byte(image, '@');
    size_t colon = at < 0 ? image.n : (size_t)at;
    struct str name = str_make(image.p, colon);
    while (colon > 0 && image.p[colon - 1] != '/' && image.p[colon - 1] != ':')
        colon--;
    if (colon == 0 || image.p[colon - 1] == '/')
        return at < 0 && is_name(name);
    struct str tag = str_make(name.p + colon, name.n - colon);
    name.n = colon - 1;
    return str_is(tag, "latest") && is_name(name);
}
