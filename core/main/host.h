/*
 * `keelson run`: the same roles on an ordinary Linux host, as children of one supervisor.
 *
 *   keelson run --data DIR [--role all|control|node] [--listen ADDR:PORT] [--peer-listen ADDR:PORT] [--config FILE]
 */
#ifndef MAIN_HOST_H
#define MAIN_HOST_H

#include "base/err.h"

int host_main(int argc, char **argv); /* exit status */
/* The same, but returns HOST_AGAIN if the caller has to execute the program again. on_kubeconfig gets the path of
 * admin.kubeconfig once it is written; its error stops the node. */
enum { HOST_AGAIN = -1 };
typedef int host_kubeconfig_fn(const char *path, struct err *err);
int host_run(int argc, char **argv, host_kubeconfig_fn *on_kubeconfig);

#endif
