/*
 * The role `runtime` of simulated machines: lib/port/runtime.h behind the real
 * lib/ipc/runtime_serve.h, with the errors of drivers/runtime. Every image is present, and the pod
 * network always works. A call that no scenario needs has no function, so it crashes the role and
 * fails the run.
 */
#ifndef TESTS_SIM_RUNTIME_FAKE_H
#define TESTS_SIM_RUNTIME_FAKE_H

#include "lib/loop/loop.h"
#include "tests/sim/runtime/table.h"

struct fake_runtime {
    struct runtime_ops ops;
    struct loop *loop;
    const char *data_dir;
    const struct runtime_events *events;
    void *events_ctx;
    struct loop_timer exits;
    uint64_t sessions;
    struct list replica_calls;
};

/* A success, for one of the two callbacks. */
struct fake_response {
    runtime_done_fn *done;
    runtime_streams_fn *streams;
    int fd;
    void *ctx;
};

/* Each sets its part of `ops`. */
void fake_pods_init(struct fake_runtime *r);
void fake_storage_init(struct fake_runtime *r);
void fake_replica_init(struct fake_runtime *r);
void fake_network_init(struct fake_runtime *r);

struct pod_table *fake_call(enum table_call call, struct table_request request);
struct fake_pod *fake_pod_find(const char *uid);
bool fake_disk_is_full(const struct fake_runtime *r);
int fake_undelete(const char *directory, const char *name, struct err *err);
struct replica_files fake_replica_files(const char *path); /* all zero for other paths */

/* Waits until the changes in a replicated volume's file system are durable. */
void fake_respond_synced(struct fake_runtime *r, const char *path, struct fake_response response);
void fake_respond(runtime_done_fn *done, void *ctx, int rc);
void fake_respond_fd(runtime_streams_fn *done, void *ctx, int fd);
int fake_file(struct str content);

#endif
