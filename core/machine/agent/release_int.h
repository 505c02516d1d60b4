/* What release.c (spec.release), release_fetch.c (staging) and release_trial.c (health) share. */
#ifndef MACHINE_RELEASE_INT_H
#define MACHINE_RELEASE_INT_H

#include "lib/base/backoff.h"
#include "lib/release/manifest.h"
#include "machine/agent/trial.h"

enum { RELEASE_MESSAGE_BYTES = 1200, RELEASE_REQUEST_BYTES = 254, RELEASE_IMAGE_ID_BYTES = 72 };

/* The staging of one request. */
struct release_fetch {
    enum { FETCH_WANTED, FETCH_STAGED, FETCH_REFUSED } state;
    char request[RELEASE_REQUEST_BYTES], version[VERSION_TEXT_BYTES];
    int64_t stored_format;
    bool allow_module_loss, pulling;
    char image_id[RELEASE_IMAGE_ID_BYTES]; /* in the image store; or "" */
    char message[RELEASE_MESSAGE_BYTES];   /* why it was refused, or is being retried */
    int64_t retry_at_ms;
    struct backoff backoff;
};

struct release_part {
    struct machine_agent *agent;
    const struct machine_agent_options *options;
    bool busy;        /* an operation or a request is under way; there is one at a time */
    bool terminating; /* the pods, for an activation */
    unsigned failed_activations;
    struct arena arena;
    /* The last result of an operation (machine/init/operations/release.h), in the arena; or NULL.
     */
    const struct json *disk;
    char problem[RELEASE_MESSAGE_BYTES]; /* why the slots cannot be read */
    struct loop_timer timer;
    struct release_fetch fetch;
    char concluded_request[RELEASE_REQUEST_BYTES];
    struct trial trial;
    char check[RELEASE_MESSAGE_BYTES]; /* the health check that is failing */
    enum trial_reason check_reason;
};

/* release.c */
/* `done` runs once, perhaps before this returns; the part is busy until it calls release_finish. */
void release_request(struct release_part *r, enum machine_operation operation,
                     const struct json *arguments, int fd, operation_done_fn *done);
/* Keeps the state of the slots from a successful result, which may be NULL, and continues. */
void release_finish(struct release_part *r, const struct operation_result *result);
/* An operation_done_fn for OPERATION_RELEASE_STATUS. */
void release_status_read(void *ctx, const struct operation_result *result);

/* release_fetch.c */
void release_fetch_begin(struct release_part *r, const struct json *spec);
/* Refuses the request, or schedules a retry if the error may pass. */
void release_fetch_fail(struct release_part *r, int rc, const char *message);
/* Forgets the request, and removes an image that is waiting for a retry. Nothing while busy. */
void release_fetch_abandon(struct release_part *r);
void release_fetch_remove_upload(struct release_part *r, const struct json *spec);

/* release_trial.c: runs the health checks once, and confirms the release if all pass. */
void release_trial_check(struct release_part *r);

#endif
