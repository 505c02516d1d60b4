/* One look at what the machine, its pods and their containers use, and the forms it is told in. */
#ifndef NODE_METRICS_SURVEY_H
#define NODE_METRICS_SURVEY_H

#include "node/resources/machine.h"

enum survey_part { SURVEY_GROUPS = 1, SURVEY_DISKS = 2, SURVEY_CLAIMS = 4 };

/* A cgroup. The machine's comes first, then that of all pods; containers follow their pod. */
struct survey_row {
    struct survey_row *next;
    struct pod *pod;             /* NULL: above the pods */
    struct container *container; /* NULL: no container's */
    /* As the runtime's `counters` tells them, and memory.working_set, cpu.nano_cores (the mean over
     * cpu.window_s; not between machine and pods), cpu.quota, cpu.period, cpu.shares, started_s,
     * seen_s. What is not counted here is absent. */
    struct json *counters;
    const char *labels; /* for whoever writes */
};

struct survey_claim { /* a volume of a pod that is a claim */
    struct survey_claim *next;
    struct survey *survey;
    const char *pod_uid, *namespace, *volume, *name;
    bool known;
    struct runtime_room room;
};

struct survey {
    struct node *node;
    struct arena a;
    int64_t now_ns;
    struct machine_reading machine;
    struct survey_row *rows;
    struct survey_claim *claims;
    struct err failure; /* with a code: there is nothing else */
};

/* done runs once, perhaps from within, unless this fails. The survey lives during that call. */
int survey_take(struct node *n, unsigned parts, void (*done)(void *ctx, struct survey *s),
                void *ctx) MUST_CHECK;

void survey_write_cadvisor(struct survey *s, struct buf *out); /* /metrics/cadvisor */
void survey_write_resource(struct survey *s, struct buf *out); /* /metrics/resource */
void survey_write_summary(struct survey *s, struct buf *out);  /* /stats/summary */
void survey_write_kubelet(struct survey *s, struct buf *out);  /* /metrics */
void survey_write_probes(struct survey *s, struct buf *out);   /* /metrics/probes */

/* The lines HELP and TYPE. A name that ends in _total is a counter's, any other a gauge's. */
void survey_write_head(struct buf *out, const char *name, const char *help);

#endif
