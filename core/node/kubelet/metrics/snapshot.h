/*
 * The stats provider: a snapshot of the resource usage of the node, its pods and their containers,
 * and its output formats.
 */
#ifndef NODE_METRICS_SNAPSHOT_H
#define NODE_METRICS_SNAPSHOT_H

#include "node/kubelet/resources/machine.h"

enum snapshot_part { SNAPSHOT_GROUPS = 1, SNAPSHOT_DISKS = 2, SNAPSHOT_CLAIMS = 4 };

/* A cgroup. The machine's comes first, then that of all pods; containers follow their pod. */
struct snapshot_row {
    struct snapshot_row *next;
    struct pod *pod;             /* NULL: above the pods */
    struct container *container; /* NULL: no container's */
    /* As the runtime's `counters` tells them, and memory.working_set, cpu.nano_cores (the mean over
     * cpu.window_s; not between machine and pods), cpu.quota, cpu.period, cpu.shares, started_s,
     * seen_s. What is not counted here is absent. */
    struct json *counters;
    const char *labels; /* for whoever writes */
};

struct snapshot_claim { /* a volume of a pod that is a claim or a CSI volume */
    struct snapshot_claim *next;
    struct snapshot *snapshot;
    const char *pod_uid, *namespace, *volume;
    const char *name; /* of the claim; "" for an inline volume */
    bool known;       /* its room */
    bool has_condition, abnormal;
    struct runtime_room room;
};

struct snapshot {
    struct node *node;
    struct arena a;
    int64_t now_ns;
    struct machine_reading machine;
    struct snapshot_row *rows;
    struct snapshot_claim *claims;
    struct err failure; /* with a code: there is nothing else */
};

/* done runs once, perhaps from within, unless this fails. The snapshot lives during that call. */
int snapshot_take(struct node *n, unsigned parts, void (*done)(void *ctx, struct snapshot *s),
                  void *ctx) MUST_CHECK;

void snapshot_write_cadvisor(struct snapshot *s, struct buf *out); /* /metrics/cadvisor */
void snapshot_write_resource(struct snapshot *s, struct buf *out); /* /metrics/resource */
void snapshot_write_summary(struct snapshot *s, struct buf *out);  /* /stats/summary */
void snapshot_write_kubelet(struct snapshot *s, struct buf *out);  /* /metrics */
void snapshot_write_probes(struct snapshot *s, struct buf *out);   /* /metrics/probes */

/* The lines HELP and TYPE. A name that ends in _total is a counter's, any other a gauge's. */
void snapshot_write_head(struct buf *out, const char *name, const char *help);

#endif
