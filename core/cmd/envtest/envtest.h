/*
 * Stands in for the programs that controller-runtime's envtest starts. See docs/develop/envtest.md.
 *
 *   etcd.h       the program etcd
 *   server.h     the program kube-apiserver
 *   settings.h   what its flags mean; features.h: those that choose plugins and APIs
 *   flags.h      Go's command lines, and their --help
 *
 * cmd/main/envtest_main.c runs both, and cmd/cli/envtest.c makes their links to the binary.
 * controlplane/api/envtest.h has what differs in the API.
 */
#ifndef ENVTEST_ENVTEST_H
#define ENVTEST_ENVTEST_H

#include "cmd/envtest/etcd.h"
#include "cmd/envtest/server.h"

/* Of the directories that envtest creates, and removes when it stops the programs. */
#define ENVTEST_TEMPORARY_PREFIX "k8s_test_framework_"

#endif
