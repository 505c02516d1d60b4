/* The HTTP client's parsers: hosts, resolv.conf, proxy URLs, NO_PROXY, Retry-After and Location.
 * The first line is a name or URL, and the rest is the text that is applied to it. */
#include <stddef.h>
#include <stdint.h>

#include "lib/base/assert.h"
#include "lib/net/http/http_proxy.h"
#include "lib/net/http/retry_after.h"
#include "lib/net/resolve_config.h"

static void look_up(struct str name, struct str text)
{
    struct resolve_config config;
    struct net_addr addr;
    char candidate[256];
    for (struct str rest = text; resolve_hosts_next(&rest, name, &addr);)
        ASSERT(addr.family == 4 || addr.family == 6);
    resolve_config_init(&config);
    resolve_config_parse(&config, text, NULL, NULL);
    for (unsigned n = 0; resolve_config_candidate(&config, name, n, candidate, sizeof candidate);
         n++)
        ASSERT(strlen(candidate) <= 253 && n < RESOLVE_SEARCH_BYTES);
    ASSERT(config.attempts >= 1 && config.timeout_ms >= 1000);
    resolve_config_done(&config);
}

static void request(struct str first, struct str text)
{
    struct http_url base, url;
    struct http_proxy proxy;
    struct err err;
    if (http_proxy_parse(text, &proxy, &err) == 0)
        ASSERT(!strpbrk(proxy.authorization, "\r\n") && proxy.host[0]);
    ASSERT(retry_after_ms(text, first, 0) >= -1);
    if (http_url_parse(first, &base, &err) < 0)
        return;
    (void)http_proxy_bypassed(text, &base);
    if (http_url_resolve(&base, text, &url, &err) == 0)
        ASSERT(url.target[0] == '/' && !strpbrk(url.target, " \r\n") &&
               !str_starts(str_of(url.target), STR("/../")));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct str text = str_make(data, size), first;
    if (str_split(&text, '\n', &first) && text.p) {
        look_up(first, text);
        request(first, text);
    }
    return 0;
}
