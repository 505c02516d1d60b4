/*
 * Where log shippers look for the containers' logs, as upstream's kubelet lays them out:
 *
 *   /var/log/pods/<namespace>_<pod>_<uid>/<container>/<attempt>.log   DATA/logs/pods, mounted there
 *   /var/log/containers/<pod>_<namespace>_<container>-<id>.log        links to these, DATA/logs/containers
 *
 * A pod that mounts the node's /var/log sees both. Nothing else here reads them: what fails is logged.
 */
#ifndef DRIVERS_LOG_LINKS_H
#define DRIVERS_LOG_LINKS_H

#include "drivers/runtime/engine_int.h"

/* logs_dir: DATA/logs/pods. shown: mounts both below /var/log. Links whose log is gone are removed. The directory of links, or -1. */
int log_links_open(const char *data_dir, int logs_dir, bool shown);
void log_links_add(int links_dir, const struct task *c);
void log_links_remove(int links_dir, const char *container_id);

#endif
