/* What is read of a connection before it is known who serves it. Sans-I/O: each function is given
 * all bytes so far, and returns -E_AGAIN while it needs more, or -E_SYNTAX. */
#ifndef INGRESS_PREAMBLE_H
#define INGRESS_PREAMBLE_H

#include "port/net.h"

enum { PREAMBLE_BYTES = 32 * 1024, HOST_BYTES = 256, TLS_HANDSHAKE_RECORD = 22 };

/* HAProxy's PROXY protocol, version 1 or 2: the header's size. *client stays as it is where the
 * header names nobody. */
int preamble_proxy(struct str bytes, struct net_addr *client) MUST_CHECK;
/* A ClientHello's server name (RFC 6066, section 3), or "". */
int preamble_server_name(struct str bytes, char ret_name[HOST_BYTES]) MUST_CHECK;

#endif
