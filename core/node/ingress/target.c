/* See target.h. */
#include "node/ingress/target.h"

#include <ctype.h>

#include "lib/codec/percent.h"
#include "node/ingress/preread.h"

struct str target_lower(struct arena *a, struct str text)
{
    char *p = arena_strndup(a, text.p, text.n);
    for (size_t i = 0; p && i < text.n; i++)
        if (p[i] >= 'A' && p[i] <= 'Z')
            p[i] += 'a' - 'A';
    return str_make(p, p ? text.n : 0);
}

static size_t put_escape(char *to, char c)
{
    static const char digits[] = "0123456789ABCDEF";
    to[0] = '%';
    to[1] = digits[(uint8_t)c >> 4];
    to[2] = digits[c & 15];
    return 3;
}

struct str target_copy(struct arena *a, struct str target)
{
    size_t path_size = 0, escapes = 0, n = 0;
    for (; path_size < target.n && target.p[path_size] != '?'; path_size++)
        escapes += !isascii(target.p[path_size]);
    char *to = arena_alloc(a, target.n + 2 * escapes + 1);
    if (!to)
        return str_make(NULL, 0);
    for (size_t i = 0; i < target.n; i++)
        if (i < path_size && !isascii(target.p[i]))
            n += put_escape(to + n, target.p[i]);
        else
            to[n++] = target.p[i];
    to[n] = 0;
    return str_make(to, n);
}

static bool is_plain(char c, const char *others)
{
    return (c >= 'a' && c <= 'z') || isalnum((unsigned char)c) || (c && strchr(others, c));
}

int target_host(struct arena *a, struct str authority, struct str *ret_host)
{
    const bool literal = authority.n && authority.p[0] == '[';
    size_t n = literal;
    while (n < authority.n && is_plain(authority.p[n], literal ? ":." : ".-_"))
        n++;
    if (literal && (n == authority.n || authority.p[n++] != ']'))
        return -E_SYNTAX;
    for (size_t i = n; i < authority.n; i++)
        if (i == n ? authority.p[i] != ':' : !isdigit((unsigned char)authority.p[i]))
            return -E_SYNTAX;
    if (n >= HOST_BYTES)
        return -E_SYNTAX;
    struct str host =
        target_lower(a, n ? str_make(authority.p, n - (authority.p[n - 1] == '.')) : STR(""));
    if (!host.p)
        return -E_NOMEM;
    *ret_host = host;
    return 0;
}

int target_path(struct arena *a, struct str raw, struct str *ret_path, bool *ret_dots)
{
    struct str rest, segment;
    bool dots = false;
    if (!raw.n || raw.p[0] != '/' || str_find_byte(raw, '#') >= 0)
        return -E_SYNTAX;
    int rc = percent_decode(a, raw, false, &rest);
    if (rc < 0 || str_find_byte(rest, 0) >= 0)
        return rc < 0 ? rc : -E_SYNTAX;
    char *path = (char *)rest.p; /* shrinks in place */
    size_t n = 1;
    while (str_split(&rest, '/', &segment)) {
        if (str_eq(segment, STR(".."))) {
            if (--n == 0)
                return -E_INVALID;
            while (path[n - 1] != '/')
                n--;
            dots = true;
        } else if (str_eq(segment, STR("."))) {
            dots = true;
        } else if (segment.n) {
            size_t size = segment.n + (rest.p != NULL);
            memmove(path + n, segment.p, size);
            n += size;
        }
    }
    *ret_path = str_make(path, n);
    *ret_dots = dots;
    return 0;
}

int target_loose(struct arena *a, struct str path, struct str *ret_path)
{
    if (str_find_byte(path, ';') < 0 && str_find_byte(path, '\\') < 0) {
        *ret_path = path;
        return 0;
    }
    char *to = arena_alloc(a, path.n + 1);
    bool parameter = false;
    size_t n = 0;
    if (!to)
        return -E_NOMEM;
    for (size_t i = 0; i <= path.n; i++) {
        const bool ends = i == path.n || path.p[i] == '/' || path.p[i] == '\\';
        const struct str so_far = str_make(to, n);
        if (ends && (str_ends(so_far, STR("/.")) || str_ends(so_far, STR("/.."))))
            return -E_SYNTAX;
        parameter = !ends && (parameter || path.p[i] == ';');
        if (i < path.n && !parameter && !(ends && str_ends(so_far, STR("/"))))
            to[n++] = ends ? '/' : path.p[i];
    }
    *ret_path = str_make(to, n);
    return 0;
}

struct str target_escape(struct arena *a, struct str text, bool in_query)
{
    char *to = arena_alloc(a, 3 * text.n + 1);
    size_t n = 0;
    for (size_t i = 0; to && i < text.n; i++) {
        if (is_plain(text.p[i], in_query ? "/-._~" : "/-._~!$&'()*+,;=:@")) {
            to[n++] = text.p[i];
            continue;
        }
        n += put_escape(to + n, text.p[i]);
    }
    return to ? str_make(to, n) : STR("");
}
