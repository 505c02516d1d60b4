/* What the files of this folder share. Field numbers are those of k8s.io/cri-api. */
#ifndef NODE_CRI_CRI_INT_H
#define NODE_CRI_CRI_INT_H

#include "base/limits.h"
#include "node/cri/cri.h"
#include "node/plugins/proto.h"
#include "wire/http/grpc_server.h"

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
    void *state;             /* the method's own, in `memory` */
};

struct cri_container { /* a run of a container */
    struct container *of;
    struct instance *run;
};

/* Each ends the call. */
void cri_answer(struct cri_call *c);
void cri_fail(struct cri_call *c, enum grpc_status status, const char *fmt, ...) PRINTF_LIKE(3, 4);
void cri_done(void *call, const struct runtime_result *r);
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
typedef void cri_each_fn(struct cri_call *c, struct pod *p, const struct cri_container *k);
void cri_each_pod(struct cri_call *c, const struct cri_filter *f, cri_each_fn *fn); /* k is NULL */
void cri_each_container(struct cri_call *c, const struct cri_filter *f, cri_each_fn *fn);
/* By the request's first field, an id or its beginning. NULL, false: the call has failed. */
struct pod *cri_find_pod(struct cri_call *c);
bool cri_find_container(struct cri_call *c, struct cri_container *ret_container);
bool cri_running(const struct cri_container *k);
/* Of the pod, or of k: id in field 1, metadata, labels, and annotations in the field after those.
 */
void cri_put_identity(struct buf *out, const struct pod *p, const struct cri_container *k,
                      uint32_t metadata, uint32_t labels);

/* ---- the methods ---- */
typedef void cri_method_fn(struct cri_call *c);
cri_method_fn cri_list_pods, cri_pod_status, cri_list_containers, cri_container_status;
cri_method_fn cri_stop_container, cri_remove_container, cri_update_container, cri_exec_sync,
    cri_exec, cri_attach, cri_port_forward;
cri_method_fn cri_container_stats, cri_list_container_stats, cri_pod_stats, cri_list_pod_stats;
cri_method_fn cri_list_images, cri_image_status, cri_pull_image, cri_remove_image, cri_image_fs;

#endif
