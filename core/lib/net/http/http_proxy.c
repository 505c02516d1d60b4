/* See http_proxy.h. */
#include "lib/net/http/http_proxy.h"

#include "lib/base/str_buffer.h"
#include "lib/codec/credential_text.h"
#include "lib/codec/percent.h"
#include "lib/port/net_prefix.h"

static struct str after(struct str s, size_t n)
{
    return str_make(s.p + n, s.n - n);
}

static ptrdiff_t find_last(struct str s, char c)
{
    ptrdiff_t at = (ptrdiff_t)s.n - 1;
    while (at >= 0 && s.p[at] != c)
        at--;
    return at;
}

/* A '%' that begins no escape stands for itself. Returns the length. */
static size_t put_credential(char *out, struct str text)
{
    size_t n = 0;
    text = credential_unmarked(text);
    for (size_t i = 0; i < text.n; i++) {
        int byte = percent_byte(text, i);
        out[n++] = byte < 0 ? text.p[i] : (char)byte;
        i += byte < 0 ? 0 : 2;
    }
    return n;
}

static void put_authorization(struct str userinfo, struct http_proxy *p)
{
    char plain[HTTP_PROXY_USERINFO_BYTES + 1];
    struct str password = userinfo, user = STR("");
    str_split(&password, ':', &user);
    size_t n = put_credential(plain, user);
    plain[n++] = ':';
    n += put_credential(plain + n, password);
    memcpy(p->authorization, "Basic ", strlen("Basic "));
    base64_encode(p->authorization + strlen("Basic "), plain, n);
    mem_wipe(plain, sizeof plain);
}

int http_proxy_parse(struct str text, struct http_proxy *ret_proxy, struct err *err)
{
    struct str rest = str_trim(credential_unmarked(text)), scheme = STR("http"), userinfo = STR("");
    char plain_url[HTTP_URL_BYTES];
    struct http_url url;
    ptrdiff_t at = str_find(rest, STR("://"));
    if (at >= 0) {
        scheme = str_make(rest.p, (size_t)at);
        rest = after(rest, (size_t)at + 3);
    }
    if (!str_eq_nocase(scheme, STR("http")) && !str_eq_nocase(scheme, STR("https")))
        return err_set(err, E_SYNTAX, "only http:// and https:// proxies are supported");
    if ((at = find_last(rest, '@')) >= 0) {
        userinfo = str_make(rest.p, (size_t)at);
        rest = after(rest, (size_t)at + 1);
    }
    if (userinfo.n > HTTP_PROXY_USERINFO_BYTES)
        return err_set(err, E_SYNTAX, "the proxy's credentials exceed %d bytes",
                       HTTP_PROXY_USERINFO_BYTES);
    bool fits = str_format(plain_url, sizeof plain_url, STR_FMT "://" STR_FMT, STR_ARG(scheme),
                           STR_ARG(rest));
    if (!fits || http_url_parse(str_of(plain_url), &url, NULL) < 0)
        return err_set(err, E_SYNTAX, "expected a URL like http://[USER:PASSWORD@]HOST:PORT");
    *ret_proxy = (struct http_proxy){.https = url.https, .port = url.port};
    memcpy(ret_proxy->host, url.host, sizeof url.host);
    if (userinfo.n)
        put_authorization(userinfo, ret_proxy);
    return 0;
}

/* ---- NO_PROXY ---- */

/* An IPv4-mapped address counts as the IPv4 address. */
static bool parse_ip(struct str text, struct net_addr *ret_addr)
{
    static const uint8_t mapped[12] = {[10] = 0xff, [11] = 0xff};
    struct net_addr a;
    if (net_addr_parse(text, false, &a) < 0)
        return false;
    if (a.family == 6 && memcmp(a.ip, mapped, sizeof mapped) == 0)
        a = (struct net_addr){.family = 4, .ip = {a.ip[12], a.ip[13], a.ip[14], a.ip[15]}};
    *ret_addr = a;
    return true;
}

static bool is_loopback(const struct net_addr *a)
{
    static const uint8_t one[16] = {[15] = 1};
    return a->family == 4 ? a->ip[0] == 127 : memcmp(a->ip, one, sizeof one) == 0;
}

static bool domain_matches(struct str pattern, struct str host)
{
    if (str_starts(pattern, STR("*.")))
        pattern = after(pattern, 1);
    if (!pattern.n || host.n < pattern.n ||
        !str_eq_nocase(after(host, host.n - pattern.n), pattern))
        return false;
    return pattern.p[0] == '.' || host.n == pattern.n || host.p[host.n - pattern.n - 1] == '.';
}

/* ip: the URL's host if that is an address, else NULL. */
static bool entry_matches(struct str entry, const struct http_url *url, const struct net_addr *ip)
{
    struct net_prefix cidr;
    struct net_addr addr;
    uint64_t port;
    if (str_is(entry, "*"))
        return true;
    if (net_prefix_parse(entry, &cidr) == 0)
        return ip && net_prefix_contains(&cidr, ip);
    ptrdiff_t colon = find_last(entry, ':');
    if (colon > 0 && (colon == str_find_byte(entry, ':') || entry.p[colon - 1] == ']')) {
        struct str digits = after(entry, (size_t)colon + 1);
        if (digits.n && (str_to_u64(digits, &port) < 0 || port != url->port))
            return false;
        entry.n = (size_t)colon;
    }
    if (str_starts(entry, STR("[")) && str_ends(entry, STR("]")))
        entry = str_make(entry.p + 1, entry.n - 2);
    if (parse_ip(entry, &addr))
        return ip && net_addr_same_ip(&addr, ip);
    struct str host = str_of(url->host);
    host.n -= str_ends(host, STR(".")) && !str_ends(entry, STR("."));
    return !ip && domain_matches(entry, host);
}

bool http_proxy_bypassed(struct str no_proxy, const struct http_url *url)
{
    struct net_addr ip;
    const bool literal = parse_ip(str_of(url->host), &ip);
    if (literal ? is_loopback(&ip) : str_eq_nocase(str_of(url->host), STR("localhost")))
        return true;
    for (struct str entry; str_split(&no_proxy, ',', &entry);)
        if (entry_matches(str_trim(entry), url, literal ? &ip : NULL))
            return true;
    return false;
}
