/* Whether settings that were written for another machine fit this one. Pure. */
#ifndef INSTALL_PAGE_HARDWARE_FIT_H
#define INSTALL_PAGE_HARDWARE_FIT_H

#include "lib/codec/json.h"
#include "lib/port/net_prefix.h"

enum { HARDWARE_FIT_MAX_ADDRESSES = 16 };

struct hardware_fit {
    const struct json *machine; /* as from /setup/machine; NULL: not known */
    const struct json *old;     /* the status of the other machine's NodeMachine */
    const struct json *network; /* whose bonds and VLANs this machine will have; or NULL */
    /* That this machine has, or will have. The length of a DHCP address's prefix is a guess. */
    struct net_prefix addresses[HARDWARE_FIT_MAX_ADDRESSES];
    size_t address_count;
};

/* Takes the machine's present addresses. */
void hardware_fit_init(struct hardware_fit *f, const struct json *machine, const struct json *old);
/* Takes the static addresses, bonds and VLANs of `network` instead, if it has any. */
void hardware_fit_use_network(struct hardware_fit *f, const struct json *network);

/* All values have passed the rows of config_keys.c. A function fails with -E_INVALID and why. */

/* The NICs that `network` of keelson.yaml names. */
int hardware_fit_nics(const struct json *machine, const struct json *network,
                      struct err *err) MUST_CHECK;
/* Its static addresses: one of their subnets must have an address of this machine. */
int hardware_fit_subnet(const struct hardware_fit *f, const struct json *network,
                        struct err *err) MUST_CHECK;
/* An element of storage.data_disks. */
int hardware_fit_data_disk(const struct hardware_fit *f, const struct json *entry,
                           struct err *err) MUST_CHECK;
/* Any other leaf (machine/config/config_layers.h). */
int hardware_fit_leaf(const struct hardware_fit *f, const char *path, const struct json *value,
                      struct err *err) MUST_CHECK;

#endif
