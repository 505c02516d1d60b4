/* Networks in text. See cidr.h. */
#include "controlplane/api/kinds/network/cidr.h"

#include "lib/codec/names.h"
#include "kube/machine_api/endpoint_address.h"

const char *ip_canonical(struct arena *a, const struct net_addr *addr)
{
    char text[NET_ADDR_TEXT];
    const char *kept = arena_strdup(a, net_addr_format(addr, false, text));
    return kept ? kept : "";
}

static bool occurs(const struct json *j, struct str text)
{
    if (json_is(j, JSON_STRING))
        return str_eq(str_trim(json_str(j)), text);
    for (j = json_first(j); j; j = j->next)
        if (occurs(j, text))
            return true;
    return false;
}

/* fault may be NULL. The searches that fail are bounded, since each reads all of `stored`. */
static bool accept_or_report(struct field_errors *e, const struct field *f, struct str text, const char *fault,
                             const struct json *stored)
{
    enum { FAILED_SEARCHES_MAX = 16 };
    if (!fault || (e->count < FAILED_SEARCHES_MAX && occurs(stored, text)))
        return true;
    field_invalid_str(e, f, text, fault);
    return false;
}

static struct str without_leading_zeros(struct arena *a, struct str text)
{
    char *out = arena_alloc(a, text.n + 1);
    size_t n = 0;
    for (size_t i = 0; out && i < text.n; i++) {
        const bool first = !n || strchr(".:/", out[n - 1]), last = i + 1 == text.n || strchr(".:/", text.p[i + 1]);
        if (text.p[i] != '0' || !first || last)
            out[n++] = text.p[i];
    }
    return str_make(out, n);
}

bool ip_validate(struct field_errors *e, const struct field *f, struct str text, const struct json *stored)
{
    struct net_addr addr;
    if (names_ip(text)) {
        const char *fault = names_ip(without_leading_zeros(e->arena, text));
        field_invalid_str(e, f, text, fault ? fault : "must not have leading 0s");
        return false;
    }
    const bool mapped = net_addr_parse(text, false, &addr) == 0 && net_addr_is_mapped(&addr);
    return accept_or_report(e, f, text, mapped ? "must not be an IPv4-mapped IPv6 address" : NULL, stored);
}

static const char *canonical_fault(struct arena *a, struct str text, const char *canonical)
{
    return str_is(text, canonical) ? NULL : arena_printf(a, "must be in canonical form (\"%s\")", canonical);
}

bool ip_validate_canonical(struct field_errors *e, const struct field *f, struct str text, const struct json *stored)
{
    char canonical[NET_ADDR_TEXT];
    struct net_addr addr;
    if (!ip_validate(e, f, text, stored))
        return false;
    return net_addr_parse(text, false, &addr) < 0 ||
           accept_or_report(e, f, text, canonical_fault(e->arena, text, net_addr_format(&addr, false, canonical)), stored);
}

bool cidr_validate_any(struct field_errors *e, const struct field *f, struct str text, const struct json *stored)
{
    struct net_prefix c;
    if (net_prefix_parse(text, &c) < 0) {
        field_invalid_str(e, f, text,
                          net_prefix_parse(without_leading_zeros(e->arena, text), &c) == 0
                              ? "must not have leading 0s in IP or prefix length"
                              : "must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)");
        return false;
    }
    const struct net_addr base = net_prefix_base(&c);
    const char *fault = net_addr_is_mapped(&c.addr)         ? "must not have an IPv4-mapped IPv6 address"
                        : !net_addr_same_ip(&base, &c.addr) ? "must not have bits set beyond the prefix length"
                                                            : NULL;
    return accept_or_report(e, f, text, fault, stored);
}

void cidr_validate(struct field_errors *e, const struct field *f, struct str text)
{
    char canonical[NET_PREFIX_TEXT];
    struct net_prefix c;
    if (cidr_validate_any(e, f, text, NULL) && net_prefix_parse(text, &c) == 0)
        field_faults(e, f, text, canonical_fault(e->arena, text, net_prefix_format(&c, canonical)));
}

void ip_warn(struct write *w, const struct field *f, struct str text)
{
    struct net_addr addr;
    if (net_addr_parse(text, false, &addr) < 0)
        return;
    const char *at = field_text(w->a, f), *canonical = ip_canonical(w->a, &addr);
    if (net_addr_is_mapped(&addr))
        request_warn(w->r,
                     "%s: non-standard IP address \"" STR_FMT
                     "\" is invalid: use \"%u.%u.%u.%u\"",
                     at, STR_ARG(text), addr.ip[12], addr.ip[13], addr.ip[14], addr.ip[15]);
    else if (addr.family == 6 && !str_is(text, canonical))
        request_warn(w->r,
                     "%s: IPv6 address \"" STR_FMT
                     "\" should be in RFC 5952 canonical format (\"%s\")",
                     at, STR_ARG(text), canonical);
}

void cidr_warn(struct write *w, const struct field *f, struct str text)
{
    struct net_prefix p;
    if (net_prefix_parse(text, &p) < 0)
        return;
    struct net_addr base = net_prefix_base(&p);
    const char *at = field_text(w->a, f), *canonical = ip_canonical(w->a, &base);
    const char *whole = arena_printf(w->a, "%s/%u", canonical, p.bits);
    if (!net_addr_same_ip(&base, &p.addr))
        request_warn(w->r,
                     "%s: CIDR value \"" STR_FMT
                     "\" is ambiguous in this context (should be \"%s/%u\" or \"%s/%u\"?)",
                     at, STR_ARG(text), canonical, p.bits, ip_canonical(w->a, &p.addr),
                     p.addr.family == 4 ? 32 : 128);
    else if (p.addr.family == 6 && whole && !str_is(text, whole))
        request_warn(w->r,
                     "%s: IPv6 CIDR value \"" STR_FMT
                     "\" should be in RFC 5952 canonical format (\"%s\")",
                     at, STR_ARG(text), whole);
}
