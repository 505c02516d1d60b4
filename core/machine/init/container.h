/* The duties of the first process in the container image. */
#ifndef INIT_CONTAINER_H
#define INIT_CONTAINER_H

#include "lib/base/err.h"

/* Checks the container's privileges, and completes its mounts and namespaces. */
int container_prepare(struct err *err) MUST_CHECK;
/* Copies it to /work, if that is mounted, and lets `keelson container wait` go on. */
int container_deliver_kubeconfig(const char *kubeconfig, struct err *err) MUST_CHECK;
/* For `keelson container wait`, which cannot ask an API that is down. */
struct supervisor;
void container_record_failures(const struct supervisor *s);
/* Sends SIGTERM to all processes, and waits for them. Does nothing unless the caller is PID 1. */
void container_terminate_pods(void);

#endif
