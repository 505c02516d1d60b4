/*
 * Collects the reports of a node process's exhausted pools (client_pool.h), which reach health
 * through lib/ipc/machine_report.h. While there are none, no timer runs.
 */
#ifndef WIRE_POOL_NOTES_H
#define WIRE_POOL_NOTES_H

#include "lib/net/client_pool.h"

enum { POOL_NOTES_TICK_MS = 5000 };

struct pool_notes {
    struct loop *loop;
    /* With one line for each pool. A note lasts SHARE_REPORTED_MS from its last report. */
    void (*publish)(void *ctx, struct str lines);
    void *ctx;
    struct list notes;
    struct loop_timer tick;
    bool changed;
};

void pool_notes_init(struct pool_notes *n, struct loop *loop,
                     void (*publish)(void *ctx, struct str lines), void *ctx);
void pool_notes_done(struct pool_notes *n);
/* For pools whose names outlive the notes. With NULL, they only log. */
struct client_pool_reporter pool_notes_reporter(struct pool_notes *n);

#endif
