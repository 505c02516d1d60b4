/*
 * Stores where the node IP is, so that neither the order of drivers nor the faster DHCP server
 * decides at the next start. Failures are logged.
 */
#ifndef ADDRESS_HOME_H
#define ADDRESS_HOME_H

#include "machine/node_ip/address.h"

/* A Linux host has NODE_INTERFACE_FILE with a name, and NODE_IPS_FILE with an address on each line.
 * A node from before 0.3.0 has neither, and gets neither. */

/* Before anything else is written to the data directory. */
void address_home_create(int data_fd);
struct address_home address_home_load(const char *data_dir);
/* Writes what differs. */
void address_home_save(const char *data_dir, const struct address_home *before,
                       const struct address_home *now);

/* The appliance's interface names are not stable. Its file `home` has a MAC address in hex. */
struct home_nic {
    uint8_t mac[6]; /* zeros: none */
    bool loaded, unsaved;
    int64_t choosing_until_ms; /* of a new node: until then, a default route outranks the home */
};

void home_nic_load(struct home_nic *home, int dir_fd); /* once; accepts -1 */
void home_nic_save(struct home_nic *home, int dir_fd); /* if it has changed */
bool home_nic_is(const struct home_nic *home, const uint8_t mac[6]);
/* This NIC has the node IP, from a lease with this prefix length. */
void home_nic_move(struct home_nic *home, const uint8_t mac[6], unsigned bits, bool default_route,
                   int64_t now_ms);

#endif
