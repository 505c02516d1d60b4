/*
 * Eviction signals and thresholds (memory, disk, inodes, PIDs), and the node conditions that
 * follow, as in upstream's "Node-pressure Eviction". node/kubelet/resources/eviction.h acts on it.
 */
#ifndef HEALTH_PRESSURE_H
#define HEALTH_PRESSURE_H

#include "lib/codec/json.h"
#include "lib/port/machine_usage.h"

enum pressure_signal { /* the most urgent first */
                       PRESSURE_MEMORY,
                       PRESSURE_DISK,
                       PRESSURE_INODES,
                       PRESSURE_PIDS,
                       PRESSURE_SIGNALS,
};

enum pressure_condition { MEMORY_PRESSURE, DISK_PRESSURE, PID_PRESSURE, PRESSURE_CONDITIONS };

struct threshold { /* the smaller of those that are not 0; both 0: none */
    int64_t amount, milli_percent;
};

struct pressure {
    struct threshold hard[PRESSURE_SIGNALS], soft[PRESSURE_SIGNALS];
    struct threshold reclaim[PRESSURE_SIGNALS]; /* a shortage lasts until so much more is free */
    bool was_hard[PRESSURE_SIGNALS], was_soft[PRESSURE_SIGNALS];
    bool fruitless[PRESSURE_SIGNALS]; /* set by the caller: the later signals get a turn first */
    int64_t soft_grace_ms, transition_ms;
    int64_t soft_due_ms[PRESSURE_SIGNALS]; /* 0: not below it */
    int64_t until_ms[PRESSURE_CONDITIONS];
    bool conditions[PRESSURE_CONDITIONS];
};

struct threshold_met {
    enum pressure_signal signal;
    bool hard;
    int64_t threshold, available;
};

/* settings: `pods.eviction` of keelson.yaml, checked; or NULL. */
void pressure_init(struct pressure *p, const struct json *settings);
/* Brings the conditions up to date. True when something must be given up now. */
bool pressure_observe(struct pressure *p, const struct machine_usage *u, int64_t now_ms,
                      struct threshold_met *ret_threshold_met);
/* The amount that it stands for at this capacity. */
int64_t pressure_threshold(struct threshold t, int64_t capacity);
/* What must stay free of that capacity, and so is not for pods to request. */
int64_t pressure_reserve(const struct json *settings, enum pressure_signal signal,
                         int64_t capacity);
const char *pressure_signal_name(enum pressure_signal signal);
const char *pressure_resource(enum pressure_signal signal); /* "memory", "ephemeral-storage" ... */

struct pressure_texts { /* of the Node; [0] without the pressure, [1] with it */
    const char *type, *reason[2], *message[2], *event[2];
};
extern const struct pressure_texts pressure_texts[PRESSURE_CONDITIONS];

#endif
