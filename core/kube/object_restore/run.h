/*
 * Carries out a plan (plan.h) without I/O. The run names one API request at a time, and its caller
 * sends that with the user's own credentials, so a restore can do nothing that its user cannot.
 *
 *   restore_run_next --RESTORE_SEND--> restore_run_respond --> restore_run_next ... RESTORE_DONE
 *
 * A call does at most the work of one attempt at one object. A run may be freed at any time: every
 * decision comes from what the cluster holds, so a second run continues where the first one ended.
 */
#ifndef RESTORE_RUN_H
#define RESTORE_RUN_H

#include "kube/object_restore/plan.h"

enum restore_outcome {
    RESTORE_OUTCOME_CREATED,
    RESTORE_OUTCOME_REPLACED,
    RESTORE_OUTCOME_RESERVED,
    RESTORE_OUTCOME_EXISTS,
    RESTORE_OUTCOME_SKIPPED,
    RESTORE_OUTCOME_FAILED,
    RESTORE_OUTCOME_WARNING, /* about an object that has been reported before */
    RESTORE_OUTCOME__COUNT,
};

struct restore_line {
    enum restore_outcome outcome;
    const char *type, *name;
    const char *note; /* may be "" */
};

struct restore_options {
    bool dry_run, overwrite, empty_volumes;
    const char *volumes_from; /* the Backup that has the data of local volumes, or NULL */
    int64_t time_s;           /* of the backup; or of its run, if that is one of volumes_from */
    const char *cluster_id;   /* of the cluster that wrote it; NULL or "": unknown */
    bool in_console;          /* notes name its options, and not the flags of the command */
    size_t arena_bytes;       /* for the trees of one object, and again for its responses */
    /* The entry's stored object, which must last as long as the arena. */
    int (*load)(void *ctx, const struct restore_entry *e, struct arena *a, struct str *ret_text,
                struct err *err);
    void (*report)(void *ctx, const struct restore_line *line);
    void *ctx;
};

/* Valid until the next call. */
struct restore_action {
    enum { RESTORE_SEND, RESTORE_WAIT, RESTORE_DONE } kind;
    const char *method, *path;
    const struct json *body; /* NULL: none. A merge patch with PATCH */
    int64_t wait_ms;         /* may be 0 */
    const char *failure;     /* when done: why it has stopped early, or NULL */
};

struct restore_run;

/* The plan is finished. It and the strings of the options outlive the run. NULL: out of memory. */
struct restore_run *restore_run_new(struct restore_plan *plan, const struct restore_options *o);
void restore_run_free(struct restore_run *r); /* accepts NULL */

/* now_ms: monotonic. After RESTORE_SEND, restore_run_respond must come first. */
struct restore_action restore_run_next(struct restore_run *r, int64_t now_ms);
/* status: that of HTTP, or 0 if there was no response; the body then says why. */
void restore_run_respond(struct restore_run *r, int status, struct str body);

/* How many lines have had that outcome. */
uint32_t restore_run_count(const struct restore_run *r, enum restore_outcome outcome);
const char *restore_outcome_name(enum restore_outcome outcome); /* such as "created" */

#endif
