/* See dhcp.h. */
#include "drivers/net/lwip/dhcp.h"

#include <ctype.h>

#include "lib/codec/names.h"

enum { YIADDR = 16, SNAME = 44, BOOT_FILE = 108, COOKIE = 236, OPTIONS = 240 }; /* offsets */
enum { BOOTREPLY = 2, OVERLOAD_FILE = 1, OVERLOAD_SNAME = 2, MIN_MTU = 576 };
enum { DISCOVER = 1, ACK = 5 };
enum { MAX_DOMAIN = 253, MAX_LABEL = 63, POINTER = 0xc0 };
enum {
    OPTION_PAD = 0,
    OPTION_NETMASK = 1,
    OPTION_ROUTER = 3,
    OPTION_DNS = 6,
    OPTION_HOST_NAME = 12,
    OPTION_DOMAIN = 15,
    OPTION_MTU = 26,
    OPTION_NTP = 42,
    OPTION_REQUESTED_ADDRESS = 50,
    OPTION_LEASE_TIME = 51,
    OPTION_OVERLOAD = 52,
    OPTION_TYPE = 53,
    OPTION_SERVER = 54,
    OPTION_REQUEST_LIST = 55,
    OPTION_SEARCH = 119,
    OPTION_ROUTES = 121,
    OPTION_CONFIG_URL = 234,
    OPTION_END = 255,
};

struct options {
    struct str fields[3];         /* options, file, sname: the order of concatenation */
    char value[DHCP_MAX_MESSAGE]; /* of the last option() */
};

static uint32_t number(struct str s)
{
    uint32_t v = 0;
    for (size_t i = 0; i < s.n; i++)
        v = v << 8 | (unsigned char)s.p[i];
    return v;
}

static struct net_addr ipv4(const char *p)
{
    struct net_addr a = {.family = number(str_make(p, 4)) ? 4 : 0};
    memcpy(a.ip, p, 4);
    return a;
}

static bool unicast(const struct net_addr *a)
{
    return a->ip[0] != 0 && a->ip[0] != 127 && a->ip[0] < 224;
}

/* False at the end of the field, and at a truncated option. */
static bool next_option(struct str *field, uint8_t *ret_code, struct str *ret_value)
{
    while (field->n && field->p[0] == OPTION_PAD)
        *field = str_make(field->p + 1, field->n - 1);
    if (field->n < 2 || (uint8_t)field->p[0] == OPTION_END)
        return false;
    size_t n = (uint8_t)field->p[1];
    if (2 + n > field->n)
        return false;
    *ret_code = (uint8_t)field->p[0];
    *ret_value = str_make(field->p + 2, n);
    *field = str_make(field->p + 2 + n, field->n - 2 - n);
    return true;
}

/* All instances of the option, concatenated. Valid until the next call. */
static struct str option(struct options *o, uint8_t wanted)
{
    size_t n = 0;
    for (size_t i = 0; i < 3; i++) {
        struct str field = o->fields[i], value;
        uint8_t code;
        while (next_option(&field, &code, &value))
            if (code == wanted) {
                memcpy(o->value + n, value.p, value.n);
                n += value.n;
            }
    }
    return str_make(o->value, n);
}

static uint32_t number_option(struct options *o, uint8_t code, size_t bytes, uint32_t otherwise)
{
    struct str value = option(o, code);
    return value.n >= bytes ? number(str_make(value.p, bytes)) : otherwise;
}

static bool has_options(struct str message)
{
    return message.n >= OPTIONS && number(str_make(message.p + COOKIE, 4)) == 0x63825363;
}

static size_t read_servers(struct str value, struct net_addr *list, size_t max)
{
    size_t count = 0;
    for (size_t at = 0; at + 4 <= value.n && count < max; at += 4) {
        struct net_addr a = ipv4(value.p + at);
        if (unicast(&a))
            list[count++] = a;
    }
    return count;
}

/* ---- routes ---- */

static bool read_classless_routes(struct str in, struct dhcp_lease *l)
{
    while (in.n) {
        unsigned bits = (uint8_t)in.p[0], bytes = (bits + 7) / 8;
        if (bits > 32 || in.n < 5 + bytes)
            return false;
        struct dhcp_route r = {{{.family = 4}, bits}, ipv4(in.p + 1 + bytes)};
        memcpy(r.to.addr.ip, in.p + 1, bytes);
        r.to.addr = net_prefix_base(&r.to);
        if (l->route_count < DHCP_MAX_ROUTES) {
            l->routes[l->route_count++] = r;
        } else {
            l->ignored = "routes after the 32nd (option 121)";
            if (!bits) /* the default route usually comes last, and matters most */
                l->routes[DHCP_MAX_ROUTES - 1] = r;
        }
        in = str_make(in.p + 5 + bytes, in.n - 5 - bytes);
    }
    return true;
}

static void read_routes(struct options *o, struct dhcp_lease *l)
{
    if (!read_classless_routes(option(o, OPTION_ROUTES), l)) {
        l->ignored = "malformed routes (option 121)";
        l->route_count = 0;
    }
    if (l->route_count)
        return;
    l->routes[0] = (struct dhcp_route){.to.addr.family = 4};
    l->route_count = read_servers(option(o, OPTION_ROUTER), &l->routes[0].via, 1);
}

/* ---- names ---- */

/* Some servers count a terminating NUL (RFC 2132 section 2). */
static struct str text_option(struct options *o, uint8_t code)
{
    struct str s = option(o, code);
    while (s.n && !s.p[s.n - 1])
        s.n--;
    return s;
}

static bool copy_lower(char *to, size_t size, struct str s)
{
    bool fits = str_copy(to, size, s);
    for (; *to; to++)
        *to = (char)tolower((unsigned char)*to);
    return fits;
}

/* The names end up in resolv.conf files, so only valid ones pass. */
static void add_domain(struct dhcp_lease *l, struct str text)
{
    char name[MAX_DOMAIN + 1];
    size_t used = strlen(l->search);
    text.n -= str_ends(text, STR("."));
    if (!text.n)
        return;
    if (!copy_lower(name, sizeof name, text) || names_dns1123_subdomain(str_make(name, text.n))) {
        l->ignored = "an invalid search domain (option 15 or 119)";
    } else if (used + 1 + text.n >= sizeof l->search) {
        l->ignored = "search domains beyond 255 characters (option 119)";
    } else {
        if (used)
            l->search[used++] = ' ';
        memcpy(l->search + used, name, text.n + 1);
    }
}

/* Decodes the DNS name at *at and moves *at behind it. Pointers must lead backwards, so it ends. */
static bool read_name(struct str list, size_t *at, char name[MAX_DOMAIN + 1], size_t *ret_n)
{
    size_t next = *at, start = *at, n = 0;
    bool jumped = false;
    while (next < list.n) {
        size_t length = (uint8_t)list.p[next++];
        if (length >= POINTER && next < list.n) {
            size_t target = (length - POINTER) << 8 | (uint8_t)list.p[next++];
            if (target >= start)
                return false;
            *at = jumped ? *at : next;
            jumped = true;
            next = start = target;
        } else if (length == 0) {
            *at = jumped ? *at : next;
            *ret_n = n;
            return true;
        } else if (length > MAX_LABEL || next + length > list.n || n + length > MAX_DOMAIN) {
            return false;
        } else {
            memcpy(name + n, list.p + next, length);
            name[n + length] = '.';
            n += length + 1;
            next += length;
        }
    }
    return false;
}

static void read_search(struct options *o, struct dhcp_lease *l)
{
    struct str list = option(o, OPTION_SEARCH), word;
    for (size_t at = 0, n; at < list.n;) {
        char name[MAX_DOMAIN + 1];
        if (!read_name(list, &at, name, &n)) {
            l->ignored = "a malformed search list (option 119)";
            break;
        }
        add_domain(l, str_make(name, n));
    }
    if (l->search[0])
        return;
    /* It predates option 119, and some servers put several domains into it. */
    list = text_option(o, OPTION_DOMAIN);
    while (str_split(&list, ' ', &word))
        add_domain(l, word);
}

static void read_host_name(struct options *o, struct dhcp_lease *l)
{
    struct str text = text_option(o, OPTION_HOST_NAME), label;
    if (!text.n || !str_split(&text, '.', &label))
        return;
    if (!copy_lower(l->host_name, sizeof l->host_name, label) ||
        names_dns1123_label(str_make(l->host_name, label.n))) {
        memset(l->host_name, 0, sizeof l->host_name);
        l->ignored = "an invalid host name (option 12)";
    }
}

/* ---- messages ---- */

static int read_address(struct options *o, struct str message, struct net_prefix *ret_address)
{
    struct net_addr addr = ipv4(message.p + YIADDR);
    unsigned classful = addr.ip[0] < 128 ? 8 : addr.ip[0] < 192 ? 16 : 24;
    uint32_t hosts = ~number_option(o, OPTION_NETMASK, 4, UINT32_MAX << (32 - classful));
    if (!unicast(&addr) || hosts == UINT32_MAX || (hosts & (hosts + 1)))
        return -E_INVALID;
    *ret_address = (struct net_prefix){addr, 32 - (unsigned)__builtin_popcount(hosts)};
    return 0;
}

/* Returns the message's type, or 0. */
static unsigned open_options(struct options *o, struct str message)
{
    if (!has_options(message) || message.n > DHCP_MAX_MESSAGE)
        return 0;
    *o = (struct options){.fields = {str_make(message.p + OPTIONS, message.n - OPTIONS)}};
    uint32_t overload = number_option(o, OPTION_OVERLOAD, 1, 0);
    if (overload & OVERLOAD_FILE)
        o->fields[1] = str_make(message.p + BOOT_FILE, COOKIE - BOOT_FILE);
    if (overload & OVERLOAD_SNAME)
        o->fields[2] = str_make(message.p + SNAME, BOOT_FILE - SNAME);
    return number_option(o, OPTION_TYPE, 1, 0);
}

unsigned dhcp_message_type(struct str message)
{
    struct options o;
    return open_options(&o, message);
}

int dhcp_parse_ack(struct str message, struct dhcp_lease *ret_lease)
{
    struct dhcp_lease l = {0};
    struct options o;
    if (open_options(&o, message) != ACK || message.p[0] != BOOTREPLY)
        return -E_NOT_FOUND;
    int rc = read_address(&o, message, &l.address);
    if (rc < 0)
        return rc;
    read_servers(option(&o, OPTION_SERVER), &l.server, 1);
    l.seconds = number_option(&o, OPTION_LEASE_TIME, 4, UINT32_MAX);
    l.mtu = (uint16_t)number_option(&o, OPTION_MTU, 2, 0);
    if (l.mtu && l.mtu < MIN_MTU) {
        l.mtu = 0;
        l.ignored = "an MTU below 576 (option 26)";
    }
    l.dns_count = read_servers(option(&o, OPTION_DNS), l.dns, DHCP_MAX_SERVERS);
    l.ntp_count = read_servers(option(&o, OPTION_NTP), l.ntp, DHCP_MAX_SERVERS);
    read_routes(&o, &l);
    read_search(&o, &l);
    read_host_name(&o, &l);
    if (!str_copy(l.config_url, sizeof l.config_url, text_option(&o, OPTION_CONFIG_URL))) {
        l.config_url[0] = 0;
        l.ignored = "a URL of more than 255 characters (option 234)";
    }
    *ret_lease = l;
    return 0;
}

static void insert(unsigned char *message, size_t *n, size_t at, struct str bytes)
{
    memmove(message + at + bytes.n, message + at, *n - at);
    memcpy(message + at, bytes.p, bytes.n);
    *n += bytes.n;
}

static void insert_option(unsigned char *message, size_t *n, size_t at, uint8_t code,
                          struct str value)
{
    const uint8_t header[] = {code, (uint8_t)value.n};
    insert(message, n, at, value);
    insert(message, n, at, str_make(header, sizeof header));
}

size_t dhcp_request_options(unsigned char *message, size_t n, const char *host_name,
                            const struct net_addr *wanted)
{
    /* In front, since RFC 3442 wants option 121 listed before option 3. */
    static const uint8_t extra[] = {OPTION_ROUTES, OPTION_MTU,    OPTION_HOST_NAME,
                                    OPTION_DOMAIN, OPTION_SEARCH, OPTION_CONFIG_URL};
    const struct str name = str_make(host_name, strnlen(host_name, DHCP_HOST_NAME));
    const unsigned type = dhcp_message_type(str_make(message, n));
    if (!type)
        return 0;
    struct str field = str_make(message + OPTIONS, n - OPTIONS), value;
    uint8_t code;
    while (next_option(&field, &code, &value)) {
        if (code != OPTION_REQUEST_LIST || value.n > UINT8_MAX - sizeof extra)
            continue;
        size_t list = (size_t)(value.p - (const char *)message), end = list + value.n, size = n;
        if (name.n) /* lwIP would abort at one of more than 40 characters */
            insert_option(message, &size, end, OPTION_HOST_NAME, name);
        if (type == DISCOVER && wanted->family)
            insert_option(message, &size, end, OPTION_REQUESTED_ADDRESS, str_make(wanted->ip, 4));
        insert(message, &size, list, str_make(extra, sizeof extra));
        message[list - 1] = (unsigned char)(value.n + sizeof extra);
        return size - n;
    }
    return 0;
}
