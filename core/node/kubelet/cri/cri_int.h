/* What the files of this folder share. Field numbers are those of k8s.io/cri-api. */
#ifndef NODE_CRI_CRI_INT_H
#define NODE_CRI_CRI_INT_H

#include "lib/base/limits.h"
#include "lib/net/http/grpc_server.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/cri/cri.h"
#include "node/kubelet/plugins/proto.h"

struct cri_sandbox { /* a pod has two: the newest, and the one before */
    enum cri_stage stage;
    uint32_t attempt;
    int64_t created_ns;
};

enum { CRI_ID_TEXT = UID_TEXT + 16 };

struct cri {
    struct node *node;
    struct grpc_server *server;
    struct list calls;
    struct grpc_method table[];
};

struct cri_call;
typedef void cri_method_fn(struct cri_call *c);

/* One call, until it is answered: also when its client has gone. */
struct cri_call {
    struct list link;
    struct node *node;
    struct grpc_call *grpc; /* NULL: the client has gone */
    struct arena memory;
    struct str request;
    struct buf out;
    struct loop_timer timer;
    struct session *session; /* ExecSync; the call ends with its client then */
    bool subscribed;         /* GetContainerEvents; likewise */
    struct pod *pod;         /* held, or NULL */
    cri_method_fn *resume;   /* at that pod's next step */
    void *state;             /* the method's own, in `memory` */
};

struct cri_object { /* a sandbox, or a run of a container in it; valid for one turn of the loop */
    struct pod *pod;
    struct cri_sandbox *sandbox;
    struct container *of; /* NULL for a sandbox, and so is run */
    struct instance *run;
};

/* method: of the table. grpc may be NULL. */
void cri_begin(struct cri *cri, const struct grpc_method *method, struct grpc_call *grpc,
               struct str request);
void cri_await(struct cri_call *c, struct pod *p, cri_method_fn *resume);
/* Each ends the call. */
void cri_respond(struct cri_call *c);
void cri_fail(struct cri_call *c, enum grpc_status status, const char *fmt, ...) PRINTF_LIKE(3, 4);
void cri_done(void *call, const struct runtime_result *r);
void cri_refuse(struct cri_call *c, const struct err *err);
/* Zeroed `state`; NULL: the call has failed. */
void *cri_state(struct cri_call *c, size_t size_bytes);
void cri_put_value(struct buf *out, uint32_t number,
                   int64_t value); /* UInt64Value; not if negative */

/* ---- objects.c ---- */
struct cri_filter {
    struct str pod, container; /* beginnings of ids */
    struct str message;        /* that has the fields below; 0: it has none such */
    uint32_t state, labels;
};
typedef void cri_each_fn(struct cri_call *c, const struct cri_object *o);
void cri_each_pod(struct cri_call *c, const struct cri_filter *f, cri_each_fn *fn);
void cri_each_container(struct cri_call *c, const struct cri_filter *f, cri_each_fn *fn);
/* i: below twice the count of its containers. */
struct cri_object cri_run_at(struct pod *p, size_t i);
bool cri_exists(const struct cri_object *o);
bool cri_running(const struct cri_object *o);
unsigned cri_state_of(const struct cri_object *o); /* PodSandboxState or ContainerState */
const char *cri_id(const struct cri_object *o, char text[CRI_ID_TEXT]);

enum { CRI_SANDBOX = 0, CRI_CONTAINER = 1, CRI_OR_DONE = 2 /* where there is none, all is well */ };
/* By the request's first field, an id or its beginning. false: the call has ended. */
bool cri_find(struct cri_call *c, unsigned what, struct cri_object *ret_object);
/* id in field 1, metadata, labels, and annotations in the field after those. */
void cri_put_identity(struct buf *out, const struct cri_object *o, uint32_t metadata,
                      uint32_t labels);

/* ---- status.c: the members of PodSandboxStatus or ContainerStatus ---- */
void cri_put_status(struct buf *out, const struct cri_object *o);

/* ---- events.c: tells subscribers of each stage up to that one ---- */
void cri_advance(const struct cri_object *o, enum cri_stage to);

/* ---- config.c: what has no place in a Pod is kept in a member "cri". -E_INVALID, -E_UNSUPPORTED
 * ---- */
int cri_read_sandbox(struct arena *a, struct str config, struct json *pod,
                     struct err *err) MUST_CHECK;
/* Each of its volumeMounts has its volume's hostPath in it, and no name. */
int cri_read_container(struct arena *a, struct str config, struct json *container,
                       struct err *err) MUST_CHECK;

/* ---- the methods ---- */
cri_method_fn cri_run_pod, cri_create_container, cri_start_container, cri_stop_pod, cri_remove_pod,
    cri_events;
cri_method_fn cri_list_pods, cri_pod_status, cri_list_containers, cri_container_status;
cri_method_fn cri_stop_container, cri_remove_container, cri_update_container, cri_exec_sync,
    cri_exec, cri_attach, cri_port_forward;
cri_method_fn cri_container_stats, cri_list_container_stats, cri_pod_stats, cri_list_pod_stats;
cri_method_fn cri_list_images, cri_image_status, cri_pull_image, cri_remove_image, cri_image_fs;

#endif
