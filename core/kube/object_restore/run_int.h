/*
 * What run.c (order, retries and responses) and apply.c (the decisions about one object) share.
 *
 * An attempt is written as if its requests blocked. One without a response suspends it: that and
 * all later requests fail, and its result is dropped. When the response has come, the attempt runs
 * again from its beginning, and gets the same responses in the same order. So it must decide only
 * by those, and may change nothing outside its step before its last request has succeeded.
 */
#ifndef RESTORE_RUN_INT_H
#define RESTORE_RUN_INT_H

#include "kube/object_restore/run.h"
#include "lib/base/backoff.h"
#include "lib/base/buf.h"

struct restore_response {
    struct restore_response *next;
    struct json *tree; /* NULL: it is not JSON */
    struct err failure;
};

struct restore_progress {
    enum restore_outcome outcome;
    bool written;
};

/* The work on one object. */
struct restore_step {
    struct restore_run *run;
    struct restore_entry *entry;
    bool completes; /* the object exists, and only lacks its owners */
    struct restore_progress progress;
    struct buf notes;
    /* These last for one run of an attempt. */
    struct arena arena;
    const char *version;
    struct json *stored, *wanted;
    const char *remark;                      /* of restore_object_prepare */
    const struct restore_response *response; /* the last one that it has got */
    struct restore_action request;           /* it is suspended if this has a method, */
    struct restore_entry *prerequisite;      /* or if this must be restored first */
    /* For run.c. */
    struct arena responses_arena;
    struct restore_response *first_response, *last_response;
    struct restore_progress progress_before; /* this attempt */
    size_t notes_before_bytes;
    int64_t deadline_ms;
    struct backoff backoff;
};

struct restore_run {
    struct restore_plan *plan;
    struct restore_options options;
    uint32_t counts[RESTORE_OUTCOME__COUNT];
    struct err fatal;             /* ends the run */
    uint32_t position;            /* in two passes over the plan */
    struct restore_step steps[2]; /* an object, and its prerequisite */
    uint32_t depth;
};

/* -E_AGAIN asks for a new attempt. */
int restore_attempt(struct restore_step *t, struct err *err) MUST_CHECK;

/* path NULL: out of memory. ret_object may be NULL. -E_AGAIN also for a conflict. */
int restore_send(struct restore_step *t, const char *method, const char *path,
                 const struct json *body, struct json **ret_object, struct err *err) MUST_CHECK;
void restore_report(struct restore_run *r, enum restore_outcome outcome, const char *type,
                    const char *name, const char *note);

#endif
