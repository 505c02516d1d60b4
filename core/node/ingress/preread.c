/* See preread.h. */
#include "node/ingress/preread.h"

#include "lib/base/buf.h"
#include "lib/base/str_buffer.h"

#define PROXY_TEXT   STR("PROXY ")
#define PROXY_BINARY STR("\r\n\r\n\0\r\nQUIT\n")
enum { PROXY_LINE = 107, LOCAL = 0x20, PROXIED = 0x21, TCP4 = 0x11, TCP6 = 0x21 };
enum { CLIENT_HELLO = 1, VERSION_AND_RANDOM = 34, SERVER_NAME = 0 };

/* Once too much was asked of *rest, its p and that of every part is NULL. */
static struct str take(struct str *rest, size_t n)
{
    if (!rest->p || rest->n < n)
        return *rest = (struct str){0};
    *rest = str_make(rest->p + n, rest->n - n);
    return str_make(rest->p - n, n);
}

static size_t take_number(struct str *rest, size_t size)
{
    struct str bytes = take(rest, size);
    size_t value = 0;
    for (size_t i = 0; i < bytes.n; i++)
        value = value << 8 | (uint8_t)bytes.p[i];
    return value;
}

static struct str take_vector(struct str *rest, size_t length_size)
{
    return take(rest, take_number(rest, length_size));
}

static int proxy_text(struct str bytes, struct net_addr *client)
{
    ptrdiff_t end =
        str_find(str_make(bytes.p, bytes.n < PROXY_LINE ? bytes.n : PROXY_LINE), STR("\r\n"));
    if (end < 0)
        return bytes.n < PROXY_LINE ? -E_AGAIN : -E_SYNTAX;
    struct str rest = str_make(bytes.p, (size_t)end), words[6] = {0};
    struct net_addr from;
    uint64_t port;
    size_t count = 0;
    while (count < 6 && str_split(&rest, ' ', &words[count]))
        count++;
    if (str_is(words[1], "UNKNOWN"))
        return (int)end + 2;
    if (count < 6 || rest.p || net_addr_parse(words[2], false, &from) < 0 ||
        !str_is(words[1], from.family == 4 ? "TCP4" : "TCP6") || str_to_u64(words[4], &port) < 0 ||
        port > UINT16_MAX)
        return -E_SYNTAX;
    from.port = (uint16_t)port;
    *client = from;
    return (int)end + 2;
}

static int proxy_binary(struct str bytes, struct net_addr *client)
{
    struct str rest = bytes;
    take(&rest, PROXY_BINARY.n);
    size_t command = take_number(&rest, 1), protocol = take_number(&rest, 1);
    struct str addresses = take_vector(&rest, 2);
    if (!rest.p)
        return -E_AGAIN;
    if (command != LOCAL && command != PROXIED)
        return -E_SYNTAX;
    if (command == PROXIED && (protocol == TCP4 || protocol == TCP6)) {
        struct str both = take(&addresses, protocol == TCP4 ? 8 : 32);
        size_t ports = take_number(&addresses, 4);
        if (!addresses.p)
            return -E_SYNTAX;
        *client =
            (struct net_addr){.family = protocol == TCP4 ? 4 : 6, .port = (uint16_t)(ports >> 16)};
        memcpy(client->ip, both.p, both.n / 2);
    }
    return (int)(bytes.n - rest.n);
}

int preread_proxy(struct str bytes, struct net_addr *client)
{
    if (str_starts(bytes, PROXY_TEXT))
        return proxy_text(bytes, client);
    if (str_starts(bytes, PROXY_BINARY))
        return proxy_binary(bytes, client);
    return str_starts(PROXY_TEXT, bytes) || str_starts(PROXY_BINARY, bytes) ? -E_AGAIN : -E_SYNTAX;
}

static int name_of_hello(struct str hello, char ret_name[HOST_BYTES])
{
    struct str name = STR("");
    take(&hello, VERSION_AND_RANDOM);
    take_vector(&hello, 1); /* session */
    take_vector(&hello, 2); /* ciphers */
    take_vector(&hello, 1); /* compressions */
    struct str extensions = hello.n ? take_vector(&hello, 2) : hello;
    while (extensions.n && !name.n) {
        size_t type = take_number(&extensions, 2);
        struct str data = take_vector(&extensions, 2), names = take_vector(&data, 2);
        if (type == SERVER_NAME && take_number(&names, 1) == 0)
            name = take_vector(&names, 2);
    }
    if (!extensions.p || !name.p || name.n >= HOST_BYTES || str_find_byte(name, 0) >= 0)
        return -E_SYNTAX;
    STR_MUST_COPY(ret_name, HOST_BYTES, name);
    return 0;
}

int preread_server_name(struct str bytes, char ret_name[HOST_BYTES])
{
    enum { RECORDS = 64 }; /* the message may be cut anywhere */
    struct buf joined CLEANUP_BUF = {0};
    buf_init(&joined, PREREAD_BYTES);
    for (int i = 0; i < RECORDS && !joined.failed; i++) {
        if (bytes.n && bytes.p[0] != TLS_HANDSHAKE_RECORD)
            break;
        take(&bytes, 3);
        buf_append_str(&joined, take_vector(&bytes, 2));
        if (!bytes.p)
            return -E_AGAIN;
        struct str message = buf_str(&joined);
        if (take_number(&message, 1) != CLIENT_HELLO)
            break;
        struct str hello = take_vector(&message, 3);
        if (hello.p)
            return name_of_hello(hello, ret_name);
    }
    return -E_SYNTAX;
}
