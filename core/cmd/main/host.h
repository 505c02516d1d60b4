/*
 * `keelson run`: the same roles on an ordinary Linux host, as children of one supervisor.
 *
 *   keelson run --data DIR [--role all|control|node] [--listen ADDR:PORT] [--peer-listen ADDR:PORT] [--config FILE]
 */
#ifndef MAIN_HOST_H
#define MAIN_HOST_H

#include "cmd/cli/args.h"

int host_main(const struct args *a); /* exit status */
/* The same, but returns HOST_AGAIN if the caller has to execute the program again. on_kubeconfig gets the path of
 * admin.kubeconfig once it is written; its error stops the node. on_change is called when a role's state changes. */
enum { HOST_AGAIN = -1 };
typedef int host_kubeconfig_fn(const char *path, struct err *err);
struct supervisor;
typedef void host_change_fn(const struct supervisor *s);
int host_run(const struct args *a, host_kubeconfig_fn *on_kubeconfig, host_change_fn *on_change);

#endif
