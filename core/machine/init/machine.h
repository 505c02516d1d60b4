/* Facts of the machine that init and the node role tell others. */
#ifndef INIT_MACHINE_H
#define INIT_MACHINE_H

#include "lib/ipc/start_msg.h"

/* The addresses (address/address.h), for a process that has no start message. */
void machine_net_of_host(const char *data_dir, struct machine_net *ret_net);
/* Finds a link whose subnet overlaps a CIDR. only: if it has addresses, just their subnets count; or NULL. */
bool machine_find_overlap(const struct net_prefix *cidr, const struct machine_net *only,
                          char ret_link[CONFIG_INTERFACE], struct net_prefix *ret_subnet);
/* The link whose network an address is of; false: there is none. */
bool machine_link_of(const struct net_addr *addr, char ret_name[CONFIG_INTERFACE]);
/* The host's name as a node's name: lower case, the first label; "keelson" when it has none. */
void machine_host_name(char ret_name[START_NAME]);
/* Stores the node's name in the data directory. Unless it is configured, one that is stored replaces it. */
void machine_keep_name(int data_fd, bool configured, char name[START_NAME]);

/* A bound socket, close-on-exec and non-blocking; stream sockets listen. The address need not be
 * there yet. */
int machine_bind(const struct net_addr *at, bool stream, int *ret_fd, struct err *err) MUST_CHECK;

/* Takes a UDP port from the kernel for as long as this process lives: what comes there is dropped
 * in silence. */
int machine_hold(const struct net_addr *at, struct err *err) MUST_CHECK;

#endif
