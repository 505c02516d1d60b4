/* See messages.h. */
#include "drivers/tls/messages.h"

#include <time.h>

#include "lib/codec/time.h"
#include "lib/port/net.h"

enum { NAMES_SHOWN_BYTES = 200 };

static int error_date(struct err *err, const char *who, const char *what, int64_t at_s)
{
    char at[TIME_TEXT], now[TIME_TEXT];
    time_format(at_s * 1000000, at);
    time_format((int64_t)time(NULL) * 1000000, now);
    return err_set(err, E_UNAUTHORIZED, "%s %s %s (the time here is %s)", who, what, at, now);
}

int tls_error_expired(struct err *err, const char *who, int64_t not_after_s)
{
    return error_date(err, who, "expired on", not_after_s);
}

int tls_error_not_yet_valid(struct err *err, const char *who, int64_t not_before_s)
{
    return error_date(err, who, "is not valid yet, only from", not_before_s);
}

int tls_error_usage(struct err *err, const char *who, bool of_server)
{
    return err_set(err, E_UNAUTHORIZED, "the key usage of %s does not allow %s authentication",
                   cstr_eq(who, "it") ? "the certificate" : who, of_server ? "server" : "client");
}

int tls_error_authority(struct err *err, const char *issuer, const char *remark)
{
    return err_set(err, E_UNAUTHORIZED, "it is signed by an unknown authority, \"%s\"%s", issuer,
                   remark);
}

int tls_error_name(struct err *err, const char *name, const struct buf *names)
{
    const struct str all = buf_str(names);
    if (!all.n)
        return err_set(err, E_UNAUTHORIZED,
                       "it has no subject alternative name, and needs one for \"%s\" (the common "
                       "name is ignored)",
                       name);
    const bool cut = all.n > NAMES_SHOWN_BYTES || names->failed;
    return err_set(err, E_UNAUTHORIZED, "it is for a different name: \"%s\" is not among %.*s%s",
                   name, all.n > NAMES_SHOWN_BYTES ? NAMES_SHOWN_BYTES : (int)all.n, all.p,
                   cut ? "..." : "");
}

void tls_names_add(struct buf *names, struct str name, bool is_address)
{
    char text[NET_ADDR_TEXT];
    if (is_address) {
        struct net_addr addr = {.family = name.n == 4 ? 4 : 6};
        if (name.n != 4 && name.n != sizeof addr.ip)
            return;
        memcpy(addr.ip, name.p, name.n);
        name = str_of(net_addr_format(&addr, false, text));
    }
    if (buf_len(names))
        buf_puts(names, ", ");
    for (size_t i = 0; i < name.n; i++)
        buf_putc(names, name.p[i] > ' ' && name.p[i] <= '~' ? name.p[i] : '?');
}

int tls_error_alert(struct err *err, int description)
{
    static const struct {
        int description;
        const char *text;
    } alerts[] = {
        {0, "close notify"},
        {10, "unexpected message"},
        {20, "bad record MAC"},
        {22, "record overflow"},
        {40, "handshake failure (no cipher suite in common, or it requires a client certificate)"},
        {42, "bad certificate"},
        {43, "unsupported certificate"},
        {44, "certificate revoked"},
        {45, "certificate expired"},
        {46, "certificate unknown"},
        {47, "illegal parameter"},
        {48, "unknown CA (it does not trust our certificate's issuer)"},
        {49, "access denied"},
        {50, "decode error"},
        {51, "decrypt error"},
        {70, "protocol version (it supports neither TLS 1.2 nor TLS 1.3)"},
        {71, "insufficient security"},
        {80, "internal error"},
        {86, "inappropriate fallback"},
        {90, "user canceled"},
        {109, "missing extension"},
        {110, "unsupported extension"},
        {112, "unrecognized name (it does not serve this host name)"},
        {116, "certificate required (it requires a client certificate)"},
        {120, "no application protocol in common"},
    };
    for (size_t i = 0; i < sizeof alerts / sizeof *alerts; i++)
        if (alerts[i].description == description)
            return err_set(err, E_CLOSED, "the peer sent a TLS alert: %s", alerts[i].text);
    return err_set(err, E_CLOSED, "the peer sent TLS alert number %d", description);
}
