/*
 * Which data a restore must give. It judges by what restic has read and when (cluster/restic.h),
 * and uses neither tags nor the product's code.
 *
 * Invariants:
 * 1. A restore gives the data of a committed attempt of the chosen cluster, Backup and run. If a
 *    file's run has none, it gives the newest older one of that lineage, and health has a problem.
 * 2. The volumes of a pod are restored as of one moment, also if a backup is committed meanwhile.
 * 3. A cluster forgets only its own backups, and none of the newest `keep`.
 * 4. A cluster runs no job of another, and backs up only the runs that it has begun itself.
 */
#ifndef TESTS_SIM_RESTORES_LEDGER_H
#define TESTS_SIM_RESTORES_LEDGER_H

#include "tests/sim/cluster/restic.h"
#include "tests/sim/restores/site.h"

/* What the owner has asked for. Backups go on meanwhile. */
struct choice {
    const struct cluster *cluster;
    const char *backup;
    int64_t time_s;          /* of --time; 0: none */
    const struct file *file; /* instead of those two: the cluster was restored from it */
    int64_t since_ns;
};

struct verdict {
    const struct restic_record *record; /* NULL: that data is wrong */
    bool needs_problem;                 /* in health */
};

void ledger_note_keep(const struct backup *b);
/* For restic_options. */
void ledger_check_job(int machine, const struct json *job);
void ledger_check_read(const struct restic_record *r);
void ledger_check_forgotten(const struct restic_record *r);

/* A backup that satisfies the choice for certain, so that the restore must succeed; or NULL. */
const struct restic_record *ledger_promise(const struct choice *c, const char *claim);
struct verdict ledger_judge(const struct choice *c, const char *claim, const char *rows);
/* Grows whenever that Backup gains or loses the backup of a claim. */
unsigned ledger_count_changes(const char *backup);
/* Of two claims of one pod that were restored together. */
void ledger_check_moment(const struct choice *c, const struct restic_record *a,
                         const struct restic_record *b);
const char *ledger_describe(const struct restic_record *r);
const char *ledger_describe_rows(const char *rows);

#endif
