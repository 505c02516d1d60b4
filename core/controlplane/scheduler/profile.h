/* A profile: which plugins decide for one scheduler name, with which arguments and weights. */
#ifndef SCHED_PROFILE_H
#define SCHED_PROFILE_H

#include "controlplane/scheduler/plugin.h"

struct sched_profile {
    char *name; /* spec.schedulerName of its pods */
    struct {
        const struct sched_plugin *plugin;
        const struct json *args;
        void *self;
        int64_t weight;
    } at[SCHED_PLUGINS];
    size_t count;
    size_t percent; /* percentageOfNodesToScore; 0: by the size of the cluster */
};

/* config: an element of scheduler.profiles, checked, which outlives it; NULL: the default profile. */
int sched_profile_init(struct sched_profile *p, const struct json *config, struct sched_host *host,
                       struct err *err) MUST_CHECK;
void sched_profile_done(struct sched_profile *p);
/* The plugin's bit in refused_by; 0: the profile is without it. */
uint32_t sched_profile_bit(const struct sched_profile *p, const struct sched_plugin *plugin);

#endif
