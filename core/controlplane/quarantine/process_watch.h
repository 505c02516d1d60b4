/*
 * What `control` does with the supervisor's reports (lib/ipc/machine_report.h):
 *
 *  - If no kubelet can report them, it publishes stuck, unresponsive and crash-looping processes as
 *    problems of this member.
 *  - It keeps the leadership, and so the virtual IP address, off a member that cannot serve at that
 *    address (vip_failover.h).
 */
#ifndef CRASH_PROCESS_WATCH_H
#define CRASH_PROCESS_WATCH_H

#include "controlplane/api/api.h"
#include "lib/ipc/role_env.h"

struct process_watch;

/* mirror: of an external etcd (controlplane/external_etcd/mirror.h), or NULL. All arguments outlive
 * the watch. */
int process_watch_new(struct role_env *env, struct api *api, struct store *store, void *mirror,
                      struct process_watch **ret_watch, struct err *err) MUST_CHECK;
void process_watch_free(struct process_watch *w); /* accepts NULL */

#endif
