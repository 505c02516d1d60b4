/*
 * `keelson volume restore`, in four steps. Only the last one changes anything.
 *
 *   volume_restore_targets.c   finds the claims, and what an earlier run of the command has left
 *   volume_restore_points.c    resolves the flags to a snapshot for each
 *   volume_restore_show.c      says what replaces what
 *   volume_restore.c           asks, creates VolumeRestores of those snapshots, and waits
 */
#ifndef CLI_VOLUME_RESTORE_INT_H
#define CLI_VOLUME_RESTORE_INT_H

#include "cmd/cli/point_query.h"
#include "cmd/cli/repair.h"
#include "lib/base/map.h"

/* Annotations of a VolumeRestore, which only this command reads. The first is the spec that the
 * flags describe, as JSON: by it, the same command recognizes its restore although a snapshot was
 * added. The second is the time at which --all has listed its points, and names its restores. */
#define RESTORE_REQUESTED_SPEC "machine.keelson.dev/requested-spec"
#define RESTORE_SET            "machine.keelson.dev/restore-set"
/* The --namespace of that --all, if it had one. */
#define RESTORE_SET_NAMESPACE "machine.keelson.dev/restore-set-namespace"
/* The claims of that --all that are listed near this one, as NAMESPACE/NAME with spaces between. By
 * them, an undo notices a claim that has lost its VolumeRestore. */
#define RESTORE_NEIGHBORS "machine.keelson.dev/restore-neighbors"
/* The snapshots to which that --all has resolved the claims of this one's group, as NAME=ID or
 * NAME=ID:REASON with spaces between. A resumed --all takes them for the claims that it had not
 * begun. Of a very large group, it has only the first, and the time of the set selects the rest. */
#define RESTORE_GROUP_SNAPSHOTS "machine.keelson.dev/restore-group-snapshots"
/* The first claims that this --all could not begin, in the form of RESTORE_NEIGHBORS. For a day,
 * the same command resumes it while one of them has had no restore since. */
#define RESTORE_LEFT_OUT "machine.keelson.dev/restore-left-out"

enum target_state {
    TARGET_OPEN,      /* not resolved yet */
    TARGET_RESOLVED,  /* the query has its point, or what an undo brings back */
    TARGET_UNKNOWN,   /* the point cannot be shown, and the cluster chooses it */
    TARGET_RESUMED,   /* it has an unfinished restore of this command, which must not be deleted */
    TARGET_DONE,      /* the run of --all that is resumed has restored it, or the owner since */
    TARGET_FAILED,    /* it cannot be restored */
    TARGET_NO_BACKUP, /* and none is expected: it is unused so far, or not local */
};

struct target {
    const char *ns, *name;
    bool exists, has_volume;    /* from before the command */
    const struct json *restore; /* likewise, or NULL */
    enum target_state state;
    const char *why;     /* of UNKNOWN, FAILED and NO_BACKUP, and of DONE by the owner */
    struct str snapshot; /* to which the resumed --all has resolved it, or "" */
    struct str reason;   /* of that snapshot, or "" */
    struct point_query query;
    const struct target *group; /* the first of the claims that may share a pod with it, or NULL */
    struct str newest_run;      /* of the points of the claims that may share a pod with it */
    struct str oldest_run;      /* likewise */
    bool is_lost; /* FAILED: an undo finds no VolumeRestore of it that has succeeded */
    struct target *next;
};

struct restore {
    const char *words[1]; /* the claim */
    const char *backup_name, *time, *snapshot, *path, *source, *source_node;
    struct volume_claim_options claim;
    bool all, undo, dry_run, yes;
    struct json *spec;             /* as the flags describe it */
    const struct json *backup;     /* NULL with --undo */
    struct map entries;            /* NAMESPACE/NAME -> the entry in its status.volumes.claims */
    const char *set;               /* with --all: RESTORE_SET, or NULL until it is known */
    const struct target *set_from; /* whose VolumeRestore has named a set to resume, or NULL */
    struct target *targets;
    size_t count;
};

/* Sets `backup`, `entries` and at least one target, which is OPEN, RESUMED, DONE or FAILED.
 * -E_EXISTS: another restore of one has not finished. */
int restore_find_targets(struct session *s, struct restore *r, struct err *err) MUST_CHECK;
/* The entry of the target's source, or NULL. A repository can have more than the status lists. */
const struct json *restore_entry(struct arena *a, const struct restore *r, const struct target *t);

/* Leaves no target OPEN. Of the claims that may share a pod, either all points were the selected
 * ones at the same instant, or none is RESOLVED. */
int restore_resolve(struct session *s, struct restore *r, struct err *err) MUST_CHECK;

void restore_show(struct session *s, const struct restore *r, FILE *to);
/* A warning, if the repository of the target's point is known to be damaged. */
void restore_show_damage(const struct restore *r, const struct target *t, FILE *to);
void restore_show_cancel(const struct restore *r, const struct target *t);
/* After success: the command that undoes it, if there is one. */
void restore_show_undo(struct session *s, const struct restore *r);

#endif
