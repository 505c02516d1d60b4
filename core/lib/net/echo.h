/* ICMP and ICMPv6 echo messages (RFC 792, RFC 4443), as raw sockets carry them. Sans-I/O. */
#ifndef WIRE_ECHO_H
#define WIRE_ECHO_H

#include "lib/base/buf.h"

/* Replaces the content of `out`. token: the identifier and sequence number. The request is padded
 * so that its IP packet has packet_bytes, if that is more than the headers. */
void echo_request_write(struct buf *out, uint8_t family, uint32_t token, size_t packet_bytes);
/* `received` starts with the IP header for family 4, and may be truncated. */
bool echo_is_reply(struct str received, uint8_t family, uint32_t token);

#endif
