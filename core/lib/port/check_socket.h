/*
 * Sockets with which `node` checks network paths (runtime_ops.check_socket).
 *
 * The check namespace is a network namespace without processes, attached to the bridge exactly as a
 * pod is. It lasts until the runtime exits or a pod gets one of its addresses. Its kernel responds
 * to echo requests and to SYNs for CHECK_SOCKET_PORT, so other nodes' checks depend on no process.
 *
 * In the message of check_attach, the members of a struct check_hints may follow the MTU, for IPv4
 * and then for IPv6, each after a colon.
 */
#ifndef PORT_CHECK_SOCKET_H
#define PORT_CHECK_SOCKET_H

#include "lib/port/net.h"

enum { CHECK_SOCKET_PORT = 10250, CHECK_LINK_BYTES = 16, CHECK_CHAIN_BYTES = 136 };

enum check_flow { CHECK_PODS_TO_HOST, CHECK_HOST_TO_PODS, CHECK_OTHERS_TO_HOST, CHECK_FLOWS };

/* What may explain a failure. Each text is empty if it does not apply, or is unknown. */
struct check_hints {
    char wrong_link[CHECK_LINK_BYTES]; /* the host routes the namespace's address there */
    /* "FAMILY TABLE CHAIN" of nftables that drops new connections, unless it belongs to iptables,
     * ufw or firewalld */
    char chains[CHECK_FLOWS][CHECK_CHAIN_BYTES];
};

enum check_socket_kind {
    CHECK_SOCKET_ECHO, /* raw ICMP or ICMPv6, for lib/net/echo.h */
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
