/* Traffic control, on a socket of netlink_open(NETLINK_ROUTE_FAMILY). */
#ifndef KERNEL_GLUE_NETLINK_QDISC_H
#define KERNEL_GLUE_NETLINK_QDISC_H

#include <stdint.h>

#include "lib/base/err.h"

/* A token bucket on what the link sends. It holds a tenth of a second, at least 32 KiB. */
int qdisc_limit(int fd, int index, uint64_t bytes_per_s, struct err *err) MUST_CHECK;
/* All that the link receives is first sent through an ifb link. */
int qdisc_divert(int fd, int index, int ifb, struct err *err) MUST_CHECK;

#endif
