/*
 * Notifications of the nftables commits of other programs. Needs CAP_NET_ADMIN. A process has at
 * most one watch.
 */
#ifndef KERNEL_GLUE_NETLINK_NFT_WATCH_H
#define KERNEL_GLUE_NETLINK_NFT_WATCH_H

#include "lib/base/str.h"

/* family: 4, 6, NFT_BRIDGE, or 0 for any other. */
typedef void nft_changed_fn(void *ctx, uint8_t family, const char *table);

int nft_watch_open(int *ret_fd, struct err *err) MUST_CHECK;
void nft_watch_close(void);
/* Calls fn for pending changes, without blocking. False: some may have been missed. */
bool nft_watch_read(nft_changed_fn *fn, void *ctx);

#endif
