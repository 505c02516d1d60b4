/*
 * Parsers for the start of a connection, like nginx's preread phase: the PROXY protocol header and
 * the TLS server name. Sans-I/O: each function gets all bytes so far, and returns -E_AGAIN if it
 * needs more, or -E_SYNTAX.
 */
#ifndef INGRESS_PREREAD_H
#define INGRESS_PREREAD_H

#include "lib/port/net.h"

enum { PREREAD_BYTES = 32 * 1024, HOST_BYTES = 256, TLS_HANDSHAKE_RECORD = 22 };

/* HAProxy's PROXY protocol, version 1 or 2: the header's size. *client stays as it is where the
 * header names nobody. */
int preread_proxy(struct str bytes, struct net_addr *client) MUST_CHECK;
/* A ClientHello's server name (RFC 6066, section 3), or "". */
int preread_server_name(struct str bytes, char ret_name[HOST_BYTES]) MUST_CHECK;

#endif
