/*
 * The name and machine ID of an appliance. They are chosen at its first boot and stored in the file
 * `identity` of the state partition, as one line: "MACHINE-ID NAME".
 *
 * The name is the first of:
 *   1. `name` of keelson.yaml
 *   2. the stored name
 *   3. HOST_LEGACY_NAME, if the partition has a node's data of a release that stored no identity
 *   4. the host name from DHCP
 *   5. "keelson-" and a hash of the DMI UUID and the lowest MAC address
 * A new machine ID is random. In case 3 it is the one which that release derived from the name.
 */
#ifndef DRIVERS_HOST_IDENTITY_H
#define DRIVERS_HOST_IDENTITY_H

#include "lib/base/str.h"

#define HOST_LEGACY_NAME "keelson"

enum { HOST_NAME_BYTES = 64, HOST_MACHINE_ID_DIGITS = 32 };

struct host_identity {
    char name[HOST_NAME_BYTES];
    char machine_id[HOST_MACHINE_ID_DIGITS + 1];
    /* DHCP may still name the machine: nothing is stored and there is no machine ID yet. */
    bool provisional;
};

struct host_identity_sources {
    int state_fd;
    int sys_fd;                  /* the directory /sys */
    const char *configured_name; /* a host name, or "" */
    const char *dhcp_name;       /* a DNS label, or ""; NULL while DHCP has not had its turn */
};

/* Reads the identity, or chooses and stores it. Fails if a stored one is unreadable and
 * keelson.yaml has no name, or if a new node's cannot be stored. */
int host_identity_resolve(const struct host_identity_sources *sources,
                          struct host_identity *ret_identity, struct err *err) MUST_CHECK;

#endif
