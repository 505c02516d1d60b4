/* See resolve_config.h. */
#include "lib/net/resolve_config.h"

#include <arpa/inet.h>

#include "lib/base/str_buffer.h"

enum { MAX_NDOTS = 15, MAX_ATTEMPTS = 5, MAX_TIMEOUT_S = 30, MAX_NAME = 253 };

void resolve_config_init(struct resolve_config *c)
{
    *c = (struct resolve_config){.ndots = 1, .attempts = 2, .timeout_ms = 5000};
    buf_init(&c->hosts, RESOLVE_HOSTS_BYTES);
}

void resolve_config_done(struct resolve_config *c)
{
    buf_done(&c->hosts);
}

static bool next_word(struct str *rest, struct str *ret_word)
{
    size_t start = 0;
    while (start < rest->n && (unsigned char)rest->p[start] <= ' ')
        start++;
    size_t end = start;
    while (end < rest->n && (unsigned char)rest->p[end] > ' ')
        end++;
    if (end == start)
        return false;
    *ret_word = str_make(rest->p + start, end - start);
    *rest = str_make(rest->p + end, rest->n - end);
    return true;
}

static struct str before(struct str s, char c)
{
    ptrdiff_t at = str_find_byte(s, c);
    return at < 0 ? s : str_make(s.p, (size_t)at);
}

static struct str without_root(struct str name)
{
    name.n -= str_ends(name, STR("."));
    return name;
}

static unsigned clamp(uint64_t n, unsigned min, unsigned max)
{
    return n < min ? min : n > max ? max : (unsigned)n;
}

static void append_word(struct resolve_config *c, char *list, size_t size, struct str word)
{
    const size_t used = strlen(list);
    if (str_append(list, size, "%s" STR_FMT, used ? " " : "", STR_ARG(word)))
        return;
    list[used] = 0;
    c->truncated = true;
}

static void take_option(struct resolve_config *c, struct str option)
{
    struct str name;
    uint64_t n;
    append_word(c, c->options, sizeof c->options, option);
    c->use_tcp |= str_is(option, "use-vc");
    if (!str_split(&option, ':', &name) || !option.n || str_to_u64(option, &n) < 0)
        return;
    if (str_is(name, "ndots"))
        c->ndots = clamp(n, 0, MAX_NDOTS);
    else if (str_is(name, "attempts"))
        c->attempts = clamp(n, 1, MAX_ATTEMPTS);
    else if (str_is(name, "timeout"))
        c->timeout_ms = (int)clamp(n, 1, MAX_TIMEOUT_S) * 1000;
}

/* As glibc, it accepts the short and octal forms of IPv4, such as 127.1. */
static void take_server(struct resolve_config *c, struct str word, resolve_scope_fn *find_scope,
                        const void *ctx)
{
    char text[NET_ADDR_TEXT];
    struct net_addr server = {.family = 4};
    struct in_addr v4;
    struct str ip;
    if (str_copy(text, sizeof text, word) && inet_aton(text, &v4)) {
        memcpy(server.ip, &v4, sizeof v4);
    } else if (net_addr_parse(word, false, &server) < 0) {
        if (!str_split(&word, '%', &ip) || net_addr_parse(ip, false, &server) < 0 ||
            server.family != 6)
            return;
        const bool link_local = server.ip[0] == 0xfe && (server.ip[1] & 0xc0) == 0x80;
        if (link_local && (!find_scope || !(server.scope = find_scope(ctx, &server, word))))
            return;
    }
    if (c->resolver_count < RESOLVE_RESOLVERS)
        c->resolvers[c->resolver_count++] = server;
}

void resolve_config_parse(struct resolve_config *c, struct str text, resolve_scope_fn *find_scope,
                          const void *ctx)
{
    for (struct str line, key, word; str_split(&text, '\n', &line);) {
        line = before(before(line, '#'), ';');
        if (!next_word(&line, &key) || !next_word(&line, &word))
            continue;
        if (str_is(key, "nameserver")) {
            take_server(c, word, find_scope, ctx);
        } else if (str_is(key, "search") || str_is(key, "domain")) {
            c->search[0] = 0;
            do {
                if (without_root(word).n)
                    append_word(c, c->search, sizeof c->search, without_root(word));
            } while (str_is(key, "search") && next_word(&line, &word));
        } else if (str_is(key, "options")) {
            do
                take_option(c, word);
            while (next_word(&line, &word));
        }
    }
}

bool resolve_config_is_stub(const struct resolve_config *c)
{
    static const struct net_addr stub = {.family = 4, .ip = {127, 0, 0, 53}},
                                 proxy = {.family = 4, .ip = {127, 0, 0, 54}};
    for (size_t i = 0; i < c->resolver_count; i++)
        if (net_addr_same_ip(&c->resolvers[i], &stub) || net_addr_same_ip(&c->resolvers[i], &proxy))
            return true;
    return false;
}

bool resolve_hosts_next(struct str *rest, struct str name, struct net_addr *ret_addr)
{
    name = without_root(name);
    for (struct str line, address, word; str_split(rest, '\n', &line);) {
        line = before(line, '#');
        if (!next_word(&line, &address))
            continue;
        while (next_word(&line, &word))
            if (str_eq_nocase(without_root(word), name) &&
                net_addr_parse(address, false, ret_addr) == 0)
                return true;
    }
    return false;
}

static bool put_name(struct str name, struct str domain, char *ret_name, size_t size)
{
    bool fits = str_format(ret_name, size, STR_FMT "%s" STR_FMT, STR_ARG(name), domain.n ? "." : "",
                           STR_ARG(domain));
    if (!fits || strlen(ret_name) > MAX_NAME)
        ret_name[0] = 0;
    return true;
}

bool resolve_config_candidate(const struct resolve_config *c, struct str name, unsigned n,
                              char *ret_name, size_t size)
{
    if (str_ends(name, STR(".")))
        return n == 0 && put_name(without_root(name), STR(""), ret_name, size);
    unsigned dots = 0;
    for (size_t i = 0; i < name.n; i++)
        dots += name.p[i] == '.';
    const bool itself_first = dots >= c->ndots;
    if (itself_first && n-- == 0)
        return put_name(name, STR(""), ret_name, size);
    for (struct str rest = str_of(c->search), domain; next_word(&rest, &domain);)
        if (without_root(domain).n && n-- == 0)
            return put_name(name, without_root(domain), ret_name, size);
    return !itself_first && n == 0 && put_name(name, STR(""), ret_name, size);
}
