/* The features of a network interface, which ethtool(8) calls offloads. Each is a bit. */
#ifndef KERNEL_GLUE_BOOT_OFFLOADS_H
#define KERNEL_GLUE_BOOT_OFFLOADS_H

#include <stdint.h>

#include "lib/base/err.h"

struct offloads {
    uint64_t changeable, requested, active;
};

/* The bits of a feature's name, or of one of ethtool's short names. -E_NOT_FOUND: it has none. */
int offloads_find(const char *interface, const char *name, uint64_t *ret_bits,
                  struct err *err) MUST_CHECK;
int offloads_get(const char *interface, struct offloads *ret_offloads, struct err *err) MUST_CHECK;
/* Requests the bits of `mask` as `bits` has them. The driver decides which become active. */
int offloads_request(const char *interface, uint64_t mask, uint64_t bits,
                     struct err *err) MUST_CHECK;

#endif
