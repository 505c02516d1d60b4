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
};

/* Each sets its part of `ops`. */
void fake_pods_init(struct fake_runtime *r);
void fake_storage_init(struct fake_runtime *r);
void fake_network_init(struct fake_runtime *r);

struct pod_table *fake_call(enum table_call call, struct table_request request);
struct fake_pod *fake_pod_find(const char *uid);
bool fake_disk_is_full(const struct fake_runtime *r);

void fake_respond(runtime_done_fn *done, void *ctx, int rc);
void fake_respond_fd(runtime_streams_fn *done, void *ctx, int fd);
int fake_file(struct str content);

#endif
