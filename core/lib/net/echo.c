/* See echo.h. */
#include "lib/net/echo.h"

#include "lib/net/octets.h"

enum { IPV4_BYTES = 20, IPV6_BYTES = 40, ECHO_BYTES = 8, TOKEN_AT = 4 };
/* The type, followed by code 0. */
enum { REQUEST4 = 8 << 8, REPLY4 = 0, REQUEST6 = 128 << 8, REPLY6 = 129 << 8 };

/* The padding is zero, so it adds nothing. */
static unsigned checksum(uint32_t token)
{
    uint32_t sum = REQUEST4 + (token >> 16) + (token & 0xffff);
    while (sum >> 16)
        sum = (sum & 0xffff) + (sum >> 16);
    return ~sum & 0xffff;
}

void echo_request_write(struct buf *out, uint8_t family, uint32_t token, size_t packet_bytes)
{
    static const char zeros[256];
    const bool six = family == 6;
    buf_clear(out);
    octets_put16(out, six ? REQUEST6 : REQUEST4);
    octets_put16(out, six ? 0 : checksum(token)); /* the kernel's job: RFC 3542, 3.1 */
    octets_put32(out, token);
    for (size_t at = (six ? IPV6_BYTES : IPV4_BYTES) + ECHO_BYTES; at < packet_bytes;
         at += sizeof zeros)
        buf_append(out, zeros, packet_bytes - at < sizeof zeros ? packet_bytes - at : sizeof zeros);
}

bool echo_is_reply(struct str received, uint8_t family, uint32_t token)
{
    const bool six = family == 6;
    const size_t at = six || !received.n ? 0 : 4 * (size_t)(received.p[0] & 0x0f);
    return (six || at >= IPV4_BYTES) && received.n >= at + ECHO_BYTES &&
           octets_get16(received.p + at) == (six ? REPLY6 : REPLY4) &&
           octets_get32(received.p + at + TOKEN_AT) == token;
}
