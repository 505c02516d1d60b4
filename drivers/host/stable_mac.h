/*
 * Stable MAC addresses for NICs that get a random one from the kernel at each boot. They are stored
 * by device in the file `mac-addresses`, beside the DHCP leases. A NIC gets the first of:
 *
 *   1. the stored address
 *   2. that of a device with the same driver that is gone: it has moved or was renumbered
 *   3. that of the newest lease of a release without this file, so that the lease stays valid
 *   4. a hash of its device and the board's serial number, if the device tree has one
 *   5. one that keelson.yaml names and that was generated for such a device, by the installer or
 *      before a reset
 *   6. a random one
 *
 * The DMI UUID is not used, because many boards share one. The file is ignored on a board with
 * another serial number.
 */
#ifndef DRIVERS_HOST_STABLE_MAC_H
#define DRIVERS_HOST_STABLE_MAC_H

#include "kernel-glue/netlink/link_list.h"
#include "lib/codec/json.h"

enum { STABLE_MAC_MAX_LINKS = 64 };

struct stable_mac_sources {
    int netlink_fd;
    int dir_fd;                 /* -1: not yet mounted */
    const struct json *network; /* of keelson.yaml, or NULL */
};

struct stable_macs {                /* starts as zeros */
    int seen[STABLE_MAC_MAX_LINKS]; /* link indexes */
    bool adopting;                  /* this process found no file */
    struct err failure;             /* the last one; its text is empty if there was none */
};

/* Sets the address of each such NIC once, which takes it down, and updates its entry of `links`.
 * False if that has to wait for the directory. */
bool stable_macs_apply(struct stable_macs *s, const struct stable_mac_sources *sources,
                       struct link_info *links, size_t count);

#endif
