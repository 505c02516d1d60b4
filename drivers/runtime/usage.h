/* Usage measurements that may block, for workers (worker.h). Both add to what `values` holds. */
#ifndef DRIVERS_RUNTIME_USAGE_H
#define DRIVERS_RUNTIME_USAGE_H

#include "drivers/runtime/engine_int.h"

enum { USAGE_DISK_BYTES, USAGE_INODES, USAGE_RESIDENT_BYTES, USAGE_THREADS };

/* Bytes and inodes of a tree. Each inode counts once, and other mounts are left out. What is
 * renamed meanwhile is searched for, with bounded effort. Fails as path_walk does, and has then
 * counted a part. */
int usage_of_tree(int parent, const char *path, int64_t values[4]) MUST_CHECK;
/* Memory and threads, for a host that keeps the controllers to itself. What processes share is
 * counted in parts. */
void usage_of_processes(const struct task *c, struct worker_output *worker, int64_t values[4]);

#endif
