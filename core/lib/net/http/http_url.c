/* See url.h. */
#include "lib/net/http/http_url.h"

#include <stdio.h>

#include "lib/base/str_buffer.h"

/* Quotes neither user information nor the query: both may hold credentials. */
static int bad(struct str text, const char *why, struct err *err)
{
    ptrdiff_t at;
    while ((at = str_find_byte(text, '@')) >= 0)
        text = str_make(text.p + at + 1, text.n - (size_t)at - 1);
    if ((at = str_find_byte(text, '?')) >= 0)
        text.n = (size_t)at;
    return err_set(err, E_SYNTAX, "bad URL \"%.*s\": %s", (int)(text.n < 200 ? text.n : 200), text.p, why);
}

static int take_port(struct str text, struct str port, struct http_url *u, struct err *err)
{
    uint64_t n;
    if (str_to_u64(port, &n) < 0 || n == 0 || n > 65535)
        return bad(text, "the port", err);
    u->port = (uint16_t)n;
    return 0;
}

static int take_authority(struct str text, struct str authority, struct http_url *u, struct err *err)
{
    struct str host = authority, port = {NULL, 0};
    if (str_find_byte(authority, '@') >= 0)
        return bad(text, "it carries user information", err);
    if (authority.n && authority.p[0] == '[') {
        ptrdiff_t end = str_find_byte(authority, ']');
        if (end < 0)
            return bad(text, "the address", err);
        host = str_make(authority.p + 1, (size_t)end - 1);
        if ((size_t)end + 1 < authority.n && authority.p[end + 1] == ':')
            port = str_make(authority.p + end + 2, authority.n - (size_t)end - 2);
        else if ((size_t)end + 1 != authority.n)
            return bad(text, "the address", err);
    } else {
        ptrdiff_t colon = str_find_byte(authority, ':');
        if (colon >= 0) {
            host.n = (size_t)colon;
            port = str_make(authority.p + colon + 1, authority.n - (size_t)colon - 1);
        }
    }
    if (!host.n || !str_copy(u->host, sizeof u->host, host))
        return bad(text, "the host", err);
    u->port = u->https ? 443 : 80;
    return port.p ? take_port(text, port, u, err) : 0;
}

int http_url_parse(struct str text, struct http_url *ret_url, struct err *err)
{
    struct http_url u = {0};
    struct str rest;
    for (size_t i = 0; i < text.n; i++)
        if ((unsigned char)text.p[i] <= ' ' || text.p[i] == 127)
            return bad(text, "a space or control character", err);
    if (text.n >= 8 && str_eq_nocase(str_make(text.p, 8), STR("https://"))) {
        u.https = true;
        rest = str_make(text.p + 8, text.n - 8);
    } else if (text.n >= 7 && str_eq_nocase(str_make(text.p, 7), STR("http://"))) {
        rest = str_make(text.p + 7, text.n - 7);
    } else {
        return bad(text, "it must begin with http:// or https://", err);
    }
    size_t n = 0;
    while (n < rest.n && rest.p[n] != '/' && rest.p[n] != '?' && rest.p[n] != '#')
        n++;
    int rc = take_authority(text, str_make(rest.p, n), &u, err);
    if (rc < 0)
        return rc;
    struct str target = str_make(rest.p + n, rest.n - n);
    ptrdiff_t fragment = str_find_byte(target, '#');
    if (fragment >= 0)
        target.n = (size_t)fragment;
    if (!str_format(u.target, sizeof u.target, "%s" STR_FMT,
                          target.n && target.p[0] == '/' ? "" : "/", STR_ARG(target)))
        return bad(text, "it is too long", err);
    *ret_url = u;
    return 0;
}

/* Removes the segments "." and ".." from the path, in place. */
static void remove_dot_segments(char *target)
{
    const char *query = target + strcspn(target, "?");
    char *out = target;
    for (const char *in = target; in < query;) {
        const struct str segment = str_make(in, 1 + strcspn(in + 1, "/?"));
        const bool up = str_is(segment, "/.."), dots = up || str_is(segment, "/.");
        in += segment.n;
        while (up && out > target && *--out != '/')
            continue;
        if (!dots)
            out = (char *)memmove(out, segment.p, segment.n) + segment.n;
        else if (in == query)
            *out++ = '/';
    }
    memmove(out, query, strlen(query) + 1);
}

static bool has_scheme(struct str reference)
{
    for (size_t i = 0; i < reference.n && !strchr("/?#", reference.p[i]); i++)
        if (reference.p[i] == ':')
            return true;
    return false;
}

/* How much of the base's target precedes a reference that has no scheme or host. */
static int inherited(const char *target, struct str reference)
{
    size_t n = strcspn(target, "?");
    if (!reference.n || reference.p[0] == '#')
        return (int)strlen(target);
    if (reference.p[0] == '/')
        return 0;
    while (reference.p[0] != '?' && target[n - 1] != '/')
        n--;
    return (int)n;
}

int http_url_resolve(const struct http_url *base, struct str location, struct http_url *ret_url,
                     struct err *err)
{
    char whole[HTTP_URL_BYTES + 2 * HTTP_HOST_BYTES], host[HTTP_HOST_BYTES + 16];
    const char *scheme = base->https ? "https:" : "http:";
    whole[0] = 0;
    http_url_host(base, host);
    if (str_starts(location, STR("//")))
        STR_MUST_FORMAT(whole, sizeof whole, "%s", scheme);
    else if (!has_scheme(location))
        STR_MUST_FORMAT(whole, sizeof whole, "%s//%s%.*s", scheme, host,
                             inherited(base->target, location), base->target);
    size_t n = strlen(whole);
    for (size_t i = 0; i < location.n; i++) {
        const unsigned char c = (unsigned char)location.p[i];
        if (n + 4 > sizeof whole)
            return bad(location, "it is too long", err);
        if (c == ' ' || c > 127) /* servers send these unescaped, and clients accept them */
            n += (size_t)snprintf(whole + n, 4, "%%%02X", c);
        else
            whole[n++] = (char)c;
    }
    int rc = http_url_parse(str_make(whole, n), ret_url, err);
    if (rc == 0)
        remove_dot_segments(ret_url->target);
    return rc;
}

bool http_url_same_origin(const struct http_url *a, const struct http_url *b)
{
    return a->https == b->https && a->port == b->port && str_eq_nocase(str_of(a->host), str_of(b->host));
}

void http_url_host(const struct http_url *u, char ret_host[HTTP_HOST_BYTES + 16])
{
    bool v6 = strchr(u->host, ':') != NULL;
    bool plain = u->port == (u->https ? 443 : 80);
    STR_MUST_FORMAT(ret_host, HTTP_HOST_BYTES + 16, "%s%s%s", v6 ? "[" : "", u->host, v6 ? "]" : "");
    if (!plain)
        STR_MUST_FIT(str_append(ret_host, HTTP_HOST_BYTES + 16, ":%u", u->port));
}
