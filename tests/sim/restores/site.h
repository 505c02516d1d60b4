/*
 * The clusters of a run, and the data that their pods write.
 *
 * A running pod writes the current moment to all its volumes at once, about once a second.
 *
 * Invariant: a volume keeps what its pod has written last, unless the owner is restoring it.
 */
#ifndef TESTS_SIM_RESTORES_SITE_H
#define TESTS_SIM_RESTORES_SITE_H

#include "tests/sim/cluster/machines.h"

enum { APPS = 2, CLAIMS = 3, MAX_BACKUPS = 4, MAX_CLUSTERS = 64 };
enum { CONTROL, WORKER, SPARE }; /* the machines. A copy runs on SPARE, under the name of CONTROL */

extern const char *const app_names[APPS];

struct claim {
    const char *name;
    int app;
    const char *volume;             /* NULL: it has none */
    bool selected;                  /* it has the label that all Backups select */
    const char *rows;               /* NULL: the owner is restoring it */
    const char *seen;               /* what a pod has started on meanwhile, or NULL */
    const char *restore, *replaced; /* the UID of its last restore, and the rows before that */
};

struct backup {
    const char *name; /* NULL: unused. No name is used twice */
    int period_s;     /* 0: it runs once */
    int keep;
};

/* What a backup file has. */
struct objects {
    struct claim claims[CLAIMS];
    int nodes[APPS]; /* CONTROL or WORKER */
    struct backup backups[MAX_BACKUPS];
    const struct claim *awaits_restore; /* it has an unfinished VolumeRestore; or NULL */
};

struct file {
    const char *path; /* on the workstation */
    const struct cluster *cluster;
    const char *backup;
    int64_t time_s;
    struct objects objects;
};

struct cluster {
    int number;
    int control;               /* its machine */
    const char *id;            /* NULL until it has run restic */
    const struct file *origin; /* NULL: it was not restored */
    int64_t born_s;
    int64_t started_s[APPS]; /* when each pod has last started */
    struct objects objects;
};

#define EACH_CLAIM(c, cluster) \
    for (struct claim *c = (cluster)->objects.claims; c < (cluster)->objects.claims + CLAIMS; c++)

void site_init(void); /* with a first cluster on CONTROL and WORKER */
struct cluster *site_restore(const struct file *file, int control); /* only the bookkeeping */
void site_assign(int machine, struct cluster *c);                   /* NULL: none */
struct cluster *site_cluster_on(int machine);
const struct cluster *site_cluster_with_id(const char *id);

int site_machine_of(const struct cluster *c, int app); /* -1: a copy has no worker */
const char *site_read(const struct cluster *c, const struct claim *claim);
bool site_is_running(const struct cluster *c, int app);
void site_check_volumes(void);

int64_t site_now_s(void);
const char *site_time_text(int64_t time_s);
const char *site_moment_of(const char *rows); /* the same for all volumes of a pod */

#endif
