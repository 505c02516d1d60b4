/*
 * A DHCP lease on disk. The file is named MAC-VLAN, and holds the expiry in seconds since 1970, a
 * newline, and the DHCPACK. An expired lease still tells which address to request.
 */
#ifndef DRIVERS_NET_LWIP_LEASE_FILE_H
#define DRIVERS_NET_LWIP_LEASE_FILE_H

#include "drivers/net/lwip/dhcp.h"

struct lease_file {
    uint8_t mac[6];
    uint16_t vlan;
    int64_t expires_s;
    char ack[DHCP_MAX_MESSAGE];
    size_t ack_bytes; /* 0: there is no address to request */
};

/* Fills in the rest from `mac` and `vlan`. False, with nothing changed, if there is no lease. */
bool lease_file_read(int dir_fd, struct lease_file *f, struct dhcp_lease *ret_lease);
/* Also writes DHCP_CONFIG_URL_FILE, if the lease has that option. */
int lease_file_write(int dir_fd, const struct lease_file *f, struct err *err) MUST_CHECK;
/* False if this is not the name of a lease file. */
bool lease_file_mac(const char *name, uint8_t ret_mac[6]);

#endif
