/*
 * The program etcd. It stores nothing and has no etcd API: it responds to envtest's health check,
 * and tells kube-apiserver its flags, so that the objects are kept in its --data-dir.
 */
#ifndef ENVTEST_ETCD_H
#define ENVTEST_ETCD_H

#include "cmd/envtest/flags.h"
#include "lib/loop/loop.h"
#include "lib/port/disk.h"
#include "lib/port/net.h"

#define ENVTEST_ETCD_PATH "/keelson/storage" /* {"directory": ABSOLUTE PATH, "sync": BOOL} */

extern const struct flag envtest_etcd_flags[];

/* Serves for as long as the loop runs. The arena is kept. */
int envtest_etcd_start(struct arena *a, const struct json *flags, struct loop *loop, struct net net,
                       struct err *err) MUST_CHECK;
/* The address in a flag's list of URLs, which must be one of plain HTTP on loopback. */
int envtest_etcd_address(const struct json *flags, const char *flag, struct net_addr *ret_addr,
                         struct err *err) MUST_CHECK;
/* For --unsafe-no-fsync. `ops` receives the disk's, and must outlive it. */
void envtest_disable_sync(struct disk *disk, struct disk_ops *ops);

#endif
