/*
 * Whether a configuration leaves a machine able to run pods. `settings` is the normalized tree of a
 * keelson.yaml.
 *
 * These rules are not part of parsing: a stored configuration that breaks them must still boot. A
 * change that breaks them is refused, and a node that starts with such a key uses its default.
 */
#ifndef HEALTH_SETTINGS_H
#define HEALTH_SETTINGS_H

#include "kube/health/pressure.h"

enum health_key {
    HEALTH_KEY_HARD,
    HEALTH_KEY_SOFT,
    HEALTH_KEY_RECLAIM,
    HEALTH_KEY_MEMORY,
    HEALTH_KEY_STORAGE,
    HEALTH_KEY_CPU_MILLI,
    HEALTH_KEY_CPUS,
    HEALTH_KEY_HUGE_PAGES,
    HEALTH_KEY_POD_PIDS,
    HEALTH_KEYS,
};
extern const char *const health_keys[HEALTH_KEYS]; /* their paths */

struct health_capacity { /* 0: unknown, so only what no machine could meet is a fault */
    int64_t cpu_milli;
    int64_t of[PRESSURE_SIGNALS];
};
struct health_capacity health_capacity_of_node(const struct json *node);
struct health_capacity health_capacity_of_machine(const struct machine_usage *usage, int64_t cpus);

struct health_fault {
    const char *key;    /* the one that takes the most */
    unsigned involved;  /* all that contribute, by 1 << health_key */
    struct err problem; /* with the remedy */
};

/* Finds a fault and unsets its key. False if there is none left. */
bool health_settings_take_fault(struct json *settings, const struct health_capacity *capacity,
                                struct health_fault *ret_fault);
/* -E_INVALID if going from one configuration to the other would evict pods at this usage.
 * huge_bytes: of the huge pages that are allocated. */
int health_settings_check_usage(const struct json *before, const struct json *after,
                                const struct machine_usage *usage, int64_t huge_bytes,
                                struct err *err) MUST_CHECK;

/* What pods.system_reserved or its default takes. */
int64_t health_reserved_memory_bytes(const struct json *settings, int64_t capacity_bytes);
int64_t health_reserved_cpu_milli(const struct json *settings);

#endif
