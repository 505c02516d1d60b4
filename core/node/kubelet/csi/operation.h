/*
 * An operation on a volume: a list of steps, run one after another. A step either calls
 * csi_operation_next or csi_operation_fail, or starts one call whose callback does. Each of these
 * may free the operation, so it is the last thing that a step does.
 */
#ifndef NODE_CSI_OPERATION_H
#define NODE_CSI_OPERATION_H

#include "node/kubelet/csi/csi_int.h"

struct csi_operation;
typedef void csi_step_fn(struct csi_operation *op);
typedef void csi_api_fn(struct csi_operation *op, const struct client_reply *r);
typedef void csi_dir_fn(struct csi_operation *op, const struct runtime_result *r);
/* r->failure is sanitized. */
typedef void csi_call_fn(struct csi_operation *op, const struct plugin_result *r);

struct csi_phase {              /* how its failures are reported */
    const char *reason, *title; /* of the event; reason NULL: none */
    bool whole_volume;          /* to all pods that wait for the volume */
};

struct csi_operation {
    struct csi_volume *volume;
    struct csi_mount *mount;   /* or NULL */
    csi_step_fn *const *steps; /* those that remain; NULL ends them */
    const struct csi_phase *phase;
    struct csi_backoff *backoff; /* that a failure extends */
    struct err failure;
    bool driver_unreachable;

    struct arena memory;
    unsigned capabilities;
    const struct json *spec;        /* the mount's */
    const struct json *driver_spec; /* the CSIDriver's, or NULL */
    const struct json *publish_context, *secrets;
    struct json *hidden;     /* what must not appear in messages */
    enum csi_state previous; /* before the pending call */
    struct json *claim;      /* expand.c */
    int64_t new_size_bytes;
    bool updates_claim;

    const char *waits_for; /* the pending call */
    int64_t call_started_ms;
    bool slow_reported;
    enum csi_method method;
    struct client_call *api_call;
    struct plugin_call *driver_call;
    csi_api_fn *api_done;
    csi_dir_fn *dir_done;
    csi_call_fn *call_done;
};

struct csi_operation_plan {
    csi_step_fn *const *steps;
    const struct csi_phase *phase;
    struct csi_mount *mount;
    struct csi_backoff *backoff;
};
void csi_operation_start(struct csi_volume *v, const struct csi_operation_plan *plan);
void csi_operation_next(struct csi_operation *op);
/* Skips the remaining steps, reports op->failure if there is one, and wakes the volume. */
void csi_operation_end(struct csi_operation *op);
/* Both keep the first failure. The second runs other steps before it ends the operation. */
void csi_operation_fail(struct csi_operation *op, const char *fmt, ...) PRINTF_LIKE(2, 3);
void csi_operation_fail_after(struct csi_operation *op, csi_step_fn *const *steps, const char *why);
void csi_operation_free(struct csi_operation *op); /* not while the runtime may call back */
void csi_operation_report_slow(struct csi_operation *op);

/* In all three, a NULL path means that memory ran out. */
void csi_operation_api(struct csi_operation *op, const char *method, const char *path,
                       const struct json *body, csi_api_fn *done);
/* done NULL: a failure fails the operation. */
void csi_operation_dir(struct csi_operation *op, const struct volume_dir_call *call,
                       csi_dir_fn *done);
void csi_operation_call(struct csi_operation *op, enum csi_method method,
                        const struct csi_request *request, csi_call_fn *done);

/* What all requests about this volume and mount have in common. */
struct csi_request csi_operation_request(struct csi_operation *op);
/* A step: fills op->secrets from that member of spec.csi, if it is set. */
void csi_operation_fetch_secret(struct csi_operation *op, const char *reference);
csi_step_fn csi_step_require_driver;

/* ---- set_up.c, tear_down.c, expand.c, stats.c: each starts an operation ---- */
void csi_set_up(struct csi_mount *m);
void csi_unpublish(struct csi_mount *m);
void csi_unstage(struct csi_volume *v);
void csi_expand(struct csi_mount *m);
void csi_update_stats(struct csi_mount *m);

/* Remove the directories of what is CSI_ABSENT. */
extern csi_step_fn *const csi_remove_mount_steps[];
extern csi_step_fn *const csi_remove_volume_steps[];
/* Whether a claim waits for a node to expand its volume, which has this size. */
bool csi_claim_awaits_expansion(const struct json *claim, int64_t volume_bytes);

#endif
