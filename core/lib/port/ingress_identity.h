/* How the kernel's rules recognize the ingress proxy. See drivers/rules/ingress_tag.h. */
#ifndef PORT_INGRESS_IDENTITY_H
#define PORT_INGRESS_IDENTITY_H

enum {
    INGRESS_PROXY_UID = 2000000030, /* owns the sockets to backends */
    INGRESS_LISTENER_MARK = 0x1000, /* SO_MARK of the listening sockets, which PID 1 owns */
    /* Packet marks of a datagram whose destination this node has translated, by DNAT or IPVS. */
    INGRESS_DNAT_MARK = 0x1000,
    INGRESS_IPVS_MARK = 0x2000,
    INGRESS_DATAGRAM_PORT_MIN = 61000, /* of the proxy's UDP sockets */
};

enum { INGRESS_METRICS_PORT = 10264 }; /* unless its class sets another */

#endif
