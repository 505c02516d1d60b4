/* Cluster DNS leaves port 53 to the host. The packet filter maps that port of its address to this
 * one, at which its sockets are bound. */
#ifndef PORT_DNS_SOCKET_H
#define PORT_DNS_SOCKET_H

enum { CLUSTER_DNS_SOCKET_PORT = 10253 };

#endif
