/*
 * Sockets with which `node` checks network paths (runtime_ops.check_socket).
 *
 * The check namespace is a network namespace without processes, attached to the bridge exactly as a
 * pod is. It lasts until the runtime exits or a pod gets one of its addresses. Its kernel responds
 * to echo requests and to SYNs for CHECK_SOCKET_PORT, so other nodes' checks depend on no process.
 *
 * In the message of check_attach, ":LINK4:LINK6" may follow the MTU: the links to which the host
 * wrongly routes the namespace's addresses. Each is empty if that is the bridge, or unknown.
 */
#ifndef PORT_CHECK_SOCKET_H
#define PORT_CHECK_SOCKET_H

#include "port/net.h"

enum { CHECK_SOCKET_PORT = 10250 };

enum check_socket_kind {
    CHECK_SOCKET_ECHO, /* raw ICMP or ICMPv6, for wire/echo.h */
    CHECK_SOCKET_UDP,
    CHECK_SOCKET_TCP, /* still connecting; closing it resets the connection */
    CHECK_SOCKET_KINDS
};

struct check_socket {
    enum check_socket_kind kind;
    bool from_pod; /* in the check namespace; otherwise in the host's */
    struct net_addr to;
};

#endif
