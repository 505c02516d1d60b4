/*
 * Turns IP forwarding on without its side effects on the host: a machine that forwards would stop
 * accepting router advertisements and ICMP redirects. docs/reference/host-changes.md lists what
 * changes.
 */
#ifndef DRIVERS_NETIF_FORWARDING_H
#define DRIVERS_NETIF_FORWARDING_H

#include <stdbool.h>
#include <stdint.h>

#include "lib/base/err.h"

/* family: 4 or 6. plugins: interfaces that appear later may lead to pods, and are not trusted. */
int forwarding_enable(uint8_t family, bool plugins, struct err *err) MUST_CHECK;

#endif
