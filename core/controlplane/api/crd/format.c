/* See format.h. */
#include "controlplane/api/crd/format.h"

#include <ctype.h>

#include "kube/cel/duration_format.h"
#include "kube/cel/lib/url.h"
#include "kube/cel/regex/regex.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/names.h"
#include "lib/codec/time.h"

#define WHOLE(pattern) "^(?:" pattern ")$"
#define HEX            "[[:xdigit:]]"
#define UUID(version, variant) \
    WHOLE(HEX "{8}-?" HEX "{4}-?" version HEX "{3}-?" variant HEX "{3}-?" HEX "{12}")
/* 6, 8 or 20 bytes; more: two further ones. */
#define MAC(first, more)  first "(" more "){2}(" more "|(" more "){7})?"
#define MAC_BY(separator) MAC(HEX HEX separator HEX HEX, "(" separator HEX HEX "){2}")
#define OCTET             "\\s*(25[0-5]|(2[0-4]|1\\d|[1-9])?\\d)\\s*"
#define HOST_CHAR         "[\\d\\pL\\pS]"
/* RFC 5322, with UTF-8. */
#define ATOM     "[^\\0- \\x7f()<>[\\]:;@\\\\,.\"]+"
#define DOT_ATOM ATOM "(\\." ATOM ")*"
#define QUOTED   "\"([^\"\\\\\\r\\n]|\\\\.)+\""
#define ADDRESS  "(" DOT_ATOM "|" QUOTED ")@ *(" DOT_ATOM "|\\[[.:[:xdigit:]]+])"
#define COMMENT  "[ \t]|\\(.*\\)"
#define PHRASE   "(" ATOM "|" QUOTED "|\"\"|\\.|" COMMENT ")"
#define MAILBOX  "[ \t]*(" ADDRESS "|" PHRASE "*< *" ADDRESS ">)(" COMMENT ")*"

#define DATE_TIME "(?i)^.{10}t([01]\\d|2[0-3])(:[0-5]\\d){2}(.\\d+)?(z|[-+]\\d\\d:\\d\\d)(t|$)"
#define HOSTNAME  WHOLE(HOST_CHAR "-?" HOST_CHAR "*|(" HOST_CHAR "(-*" HOST_CHAR ")*\\.)+\\pL{2,}")
#define ISBN      WHOLE("[-\\s]*(\\d[-\\s]*){9}(X[-\\s]*|(\\d[-\\s]*){1,4})")
#define CARD \
    WHOLE("4.{12}|3(0[0-5]|[68].).{11}|(3[47]..|1800|2131).{11}|((35|4.|5[1-5]|65)..|6011).{12}")

enum { MATCH_STEPS = 1000 * 1000 }; /* enough for an email address of several kilobytes */

struct checker {
    struct arena *scratch;
    const struct regex *pattern;
};

struct definition {
    const char *name;
    bool (*fits)(const struct checker *c, struct str s);
    const char *pattern; /* for fits, or else the whole check */
    const char *(*name_rule)(struct str s);
};

struct crd_format {
    const struct definition *definition;
    struct regex *pattern;
    const struct crd_format *next;
};

static bool matches(const struct checker *c, struct str s)
{
    struct regex_match match = {0};
    if (regex_find(c->pattern, s, 0, true, MATCH_STEPS, &match) == -E_NOMEM)
        c->scratch->failed = true;
    return match.found;
}

static bool is_base64(const struct checker *c, struct str s)
{
    (void)c;
    size_t padding = 0;
    while (padding < 2 && padding < s.n && s.p[s.n - 1 - padding] == '=')
        padding++;
    for (size_t i = 0; i + padding < s.n; i++)
        if (!isalnum((unsigned char)s.p[i]) && s.p[i] != '+' && s.p[i] != '/')
            return false;
    return s.n % 4 == 0;
}

static bool is_date(const struct checker *c, struct str s)
{
    (void)c;
    char text[32];
    int64_t us;
    return s.n == 10 && str_format(text, sizeof text, STR_FMT "T00:00:00Z", STR_ARG(s)) &&
           time_parse(str_of(text), &us, NULL) == 0;
}

static bool is_time(const struct checker *c, struct str s)
{
    int64_t us;
    return time_parse(s, &us, NULL) == 0 ||
           (s.n > 10 && is_date(c, str_make(s.p, 10)) && matches(c, s));
}

static bool is_duration(const struct checker *c, struct str s)
{
    (void)c;
    int64_t ns;
    return duration_format_parse(s, &ns);
}

static bool is_uri(const struct checker *c, struct str s)
{
    struct url url;
    const char *problem;
    return cel_url_parse(c->scratch, s, &url, &problem) == 0;
}

/* Its numbers may have leading zeros. */
static bool is_padded_ip(struct str s)
{
    char text[48];
    size_t n = 0;
    for (size_t i = 0; i < s.n && n < sizeof text; i++)
        if (s.p[i] != '0' || (n && isxdigit((unsigned char)text[n - 1])) || i + 1 == s.n ||
            !isxdigit((unsigned char)s.p[i + 1]))
            text[n++] = s.p[i];
    return !names_ip(str_make(text, n));
}

static bool is_ipv4(const struct checker *c, struct str s)
{
    (void)c;
    return is_padded_ip(s) && str_find_byte(s, '.') >= 0;
}

static bool is_ipv6(const struct checker *c, struct str s)
{
    (void)c;
    return !names_ip(s) && str_find_byte(s, ':') >= 0;
}

static bool is_cidr(const struct checker *c, struct str s)
{
    (void)c;
    struct str ip;
    uint64_t bits;
    return str_split(&s, '/', &ip) && s.n && str_to_u64(s, &bits) == 0 &&
           bits <= (str_find_byte(ip, ':') >= 0 ? 128 : 32) && is_padded_ip(ip);
}

static bool is_hostname(const struct checker *c, struct str s)
{
    struct str rest = s, label;
    while (str_split(&rest, '.', &label))
        if (label.n > 63 || s.n > 255)
            return false;
    return !names_dns1123_subdomain(s) || matches(c, s);
}

static bool is_isbn10(const struct checker *c, struct str s)
{
    unsigned sum = 0, place = 0;
    for (size_t i = 0; i < s.n; i++)
        if (isalnum((unsigned char)s.p[i]))
            sum += ++place * (s.p[i] == 'X' ? 10 : (unsigned)(s.p[i] - '0'));
    return place == 10 && sum % 11 == 0 && matches(c, s);
}

static bool is_isbn13(const struct checker *c, struct str s)
{
    unsigned sum = 0, place = 0;
    for (size_t i = 0; i < s.n; i++)
        if (isdigit((unsigned char)s.p[i]))
            sum += (place++ % 2 ? 3 : 1) * (unsigned)(s.p[i] - '0');
    return place == 13 && sum % 10 == 0 && matches(c, s);
}

static bool is_isbn(const struct checker *c, struct str s)
{
    return is_isbn10(c, s) || is_isbn13(c, s);
}

/* A known issuer's prefix and length, and Luhn's check digit. */
static bool is_credit_card(const struct checker *c, struct str s)
{
    char digits[17];
    size_t n = 0;
    int sum = 0;
    for (size_t i = 0; i < s.n && n < sizeof digits; i++)
        if (isdigit((unsigned char)s.p[i]))
            digits[n++] = s.p[i];
    for (size_t i = 0; i < n; i++) {
        const int weighted = (digits[n - 1 - i] - '0') << i % 2;
        sum += weighted / 10 + weighted % 10;
    }
    return sum % 10 == 0 && matches(c, str_make(digits, n));
}

static const struct definition formats[] = {
    {"bsonobjectid", .pattern = WHOLE(HEX "{24}")},
    {"byte", .fits = is_base64},
    {"cidr", .fits = is_cidr},
    {"creditcard", .fits = is_credit_card, .pattern = CARD},
    {"date", .fits = is_date},
    {"datetime", .fits = is_time, .pattern = DATE_TIME},
    {"duration", .fits = is_duration},
    {"email", .pattern = WHOLE(MAILBOX "|" PHRASE "+:" MAILBOX ";")},
    {"hexcolor", .pattern = WHOLE("#?(" HEX "{3}){1,2}")},
    {"hostname", .fits = is_hostname, .pattern = HOSTNAME},
    {"ipv4", .fits = is_ipv4},
    {"ipv6", .fits = is_ipv6},
    {"isbn", .fits = is_isbn, .pattern = ISBN},
    {"isbn10", .fits = is_isbn10, .pattern = ISBN},
    {"isbn13", .fits = is_isbn13, .pattern = ISBN},
    {"k8slongname", .name_rule = names_dns1123_subdomain},
    {"k8sshortname", .name_rule = names_dns1123_label},
    {"mac", .pattern = WHOLE(MAC_BY(":") "|" MAC_BY("-") "|" MAC(HEX "{4}", "\\." HEX "{4}"))},
    {.name = "password"},
    {"rgbcolor", .pattern = WHOLE("rgb\\((" OCTET ",){2}" OCTET "\\)")},
    {"ssn", .pattern = WHOLE("\\d{3}[- ]\\d\\d[- ]\\d{4}")},
    {"uri", .fits = is_uri},
    {"uuid", .pattern = UUID(HEX, HEX)},
    {"uuid3", .pattern = UUID("3", HEX)},
    {"uuid4", .pattern = UUID("4", "[89abAB]")},
    {"uuid5", .pattern = UUID("5", "[89abAB]")},
};

static const struct definition *find(struct str name)
{
    char plain[16];
    size_t n = 0;
    for (size_t i = 0; i < name.n && n < sizeof plain; i++)
        if (name.p[i] != '-')
            plain[n++] = name.p[i];
    for (size_t i = 0; n && i < sizeof formats / sizeof *formats; i++)
        if (str_is(str_make(plain, n), formats[i].name))
            return &formats[i];
    return NULL;
}

bool crd_format_is_known(struct str name)
{
    return find(name) != NULL;
}

const struct crd_format *crd_format_compile(struct arena *a, const struct crd_format **cache,
                                            struct str name)
{
    const struct definition *d = find(name);
    for (const struct crd_format *f = *cache; f; f = f->next)
        if (f->definition == d)
            return f;
    struct crd_format *format = d ? arena_alloc(a, sizeof *format) : NULL;
    if (!format)
        return NULL;
    *format = (struct crd_format){.definition = d, .next = *cache};
    if (d->pattern && regex_compile(a, str_of(d->pattern), &format->pattern, NULL) < 0) {
        a->failed = true;
        return NULL;
    }
    *cache = format;
    return format;
}

bool crd_format_fits(struct arena *scratch, const struct crd_format *format, struct str text)
{
    const struct definition *d = format->definition;
    const struct checker c = {scratch, format->pattern};
    if (d->fits)
        return d->fits(&c, text);
    if (d->pattern)
        return matches(&c, text);
    return !d->name_rule || !d->name_rule(text);
}
