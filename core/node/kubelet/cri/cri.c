/* The CRI gRPC server: its method table and the lifecycle of a call. See cri.h. */
#include <stdio.h>

#include "lib/base/str_buffer.h"
#include "lib/base/version.h"
#include "node/kubelet/context.h"
#include "node/kubelet/cri/cri_int.h"
#include "node/kubelet/network/network.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/server/session.h"

static cri_method_fn version, status, runtime_config;

#define RUNTIME "/runtime.v1.RuntimeService/"
#define IMAGES  "/runtime.v1.ImageService/"

static const struct {
    const char *path;
    cri_method_fn *fn;
} methods[] = {
    {RUNTIME "Version", version},
    {RUNTIME "Status", status},
    {RUNTIME "RuntimeConfig", runtime_config},
    {RUNTIME "ListPodSandbox", cri_list_pods},
    {RUNTIME "PodSandboxStatus", cri_pod_status},
    {RUNTIME "ListContainers", cri_list_containers},
    {RUNTIME "ContainerStatus", cri_container_status},
    {RUNTIME "StopContainer", cri_stop_container},
    {RUNTIME "RemoveContainer", cri_remove_container},
    {RUNTIME "UpdateContainerResources", cri_update_container},
    {RUNTIME "ExecSync", cri_exec_sync},
    {RUNTIME "Exec", cri_exec},
    {RUNTIME "Attach", cri_attach},
    {RUNTIME "PortForward", cri_port_forward},
    {RUNTIME "ContainerStats", cri_container_stats},
    {RUNTIME "ListContainerStats", cri_list_container_stats},
    {RUNTIME "PodSandboxStats", cri_pod_stats},
    {RUNTIME "ListPodSandboxStats", cri_list_pod_stats},
    {RUNTIME "RunPodSandbox", cri_run_pod},
    {RUNTIME "StopPodSandbox", cri_stop_pod},
    {RUNTIME "RemovePodSandbox", cri_remove_pod},
    {RUNTIME "CreateContainer", cri_create_container},
    {RUNTIME "StartContainer", cri_start_container},
    {RUNTIME "GetContainerEvents", cri_events},
    {IMAGES "ListImages", cri_list_images},
    {IMAGES "ImageStatus", cri_image_status},
    {IMAGES "PullImage", cri_pull_image},
    {IMAGES "RemoveImage", cri_remove_image},
    {IMAGES "ImageFsInfo", cri_image_fs},
};

enum { METHODS = sizeof methods / sizeof methods[0], CGROUPFS = 1 };

/* ---- calls ---- */

static void call_free(struct cri_call *c)
{
    list_remove(&c->link);
    loop_timer_cancel(c->node->loop, &c->timer);
    session_drop(c->session);
    if (c->pod)
        pod_unref(c->pod);
    buf_done(&c->out);
    arena_done(&c->memory);
    mem_free(c);
}

void cri_respond(struct cri_call *c)
{
    c->out.failed |= c->memory.failed;
    if (c->grpc)
        grpc_answer(c->grpc, &c->out);
    call_free(c);
}

void cri_fail(struct cri_call *c, enum grpc_status code, const char *fmt, ...)
{
    char text[1024];
    va_list ap;
    va_start(ap, fmt);
    str_shorten_vformat(text, sizeof text, fmt, ap);
    va_end(ap);
    if (c->grpc)
        grpc_finish(c->grpc, code, text);
    call_free(c);
}

void cri_done(void *call, const struct runtime_result *r)
{
    if (r->rc < 0)
        cri_fail(call, r->rc == -E_NOT_FOUND ? GRPC_NOT_FOUND : GRPC_UNKNOWN, "%s", r->message);
    else
        cri_respond(call);
}

void cri_refuse(struct cri_call *c, const struct err *err)
{
    cri_fail(c, err->code == E_UNSUPPORTED ? GRPC_UNIMPLEMENTED : GRPC_INVALID_ARGUMENT, "%s",
             err->text);
}

static void on_resume(void *ctx)
{
    struct cri_call *c = ctx;
    cri_method_fn *resume = c->resume;
    c->resume = NULL;
    resume(c);
}

void cri_await(struct cri_call *c, struct pod *p, cri_method_fn *resume)
{
    pod_ref(p);
    if (c->pod)
        pod_unref(c->pod);
    c->pod = p;
    c->resume = resume;
    loop_timer_init(&c->timer, on_resume, c);
}

void *cri_state(struct cri_call *c, size_t size_bytes)
{
    void *state = c->state = arena_zalloc(&c->memory, size_bytes);
    if (!state)
        cri_fail(c, GRPC_INTERNAL, "out of memory");
    return state;
}

void cri_put_value(struct buf *out, uint32_t number, int64_t value)
{
    size_t from = buf_len(out);
    if (value < 0)
        return;
    protowire_put_i64(out, 1, value);
    proto_wrap(out, number, from);
}

void cri_begin(struct cri *cri, const struct grpc_method *method, struct grpc_call *grpc,
               struct str request)
{
    struct cri_call *c = mem_alloc(sizeof *c);
    if (!c) {
        if (grpc)
            grpc_finish(grpc, GRPC_INTERNAL, "out of memory");
        return;
    }
    *c = (struct cri_call){.node = cri->node, .grpc = grpc};
    list_push_back(&cri->calls, &c->link);
    if (grpc)
        grpc_call_set_ctx(grpc, c);
    grpc_message_init(&c->out);
    arena_init(&c->memory, LIMIT_RECONCILE_ARENA);
    c->request = arena_str(&c->memory, request);
    if (!c->request.p)
        cri_fail(c, GRPC_INTERNAL, "out of memory");
    else if (!proto_well_formed(request))
        cri_fail(c, GRPC_INVALID_ARGUMENT, "the request is not a valid protobuf message");
    else
        methods[method - cri->table].fn(c);
}

static void on_call(void *ctx, struct grpc_call *grpc, struct str request)
{
    cri_begin(ctx, grpc_call_method(grpc), grpc, request);
}

static void on_gone(void *ctx, struct grpc_call *grpc)
{
    struct cri_call *c = grpc_call_ctx(grpc);
    (void)ctx;
    if (c && (c->session || c->subscribed))
        call_free(c);
    else if (c)
        c->grpc = NULL;
}

void cri_exec_exited(struct cri *cri, uint64_t session, const struct runtime_exit *e)
{
    struct cri_call *c, *next;
    if (!cri)
        return;
    LIST_EACH_SAFE (c, next, &cri->calls, link)
        if (c->session && session_exec_exited(c->session, session, e))
            return;
}

/* ---- about the runtime ---- */

static void version(struct cri_call *c)
{
    proto_put_text(&c->out, 1, "0.1.0");
    proto_put_text(&c->out, 2, "keelson");
    proto_put_text(&c->out, 3, keelson_version);
    proto_put_text(&c->out, 4, "v1");
    cri_respond(c);
}

static void put_condition(struct buf *out, const char *type, const char *lacking)
{
    size_t from = buf_len(out);
    proto_put_text(out, 1, type);
    protowire_put_bool(out, 2, !lacking);
    proto_put_text(out, 4, lacking);
    proto_wrap(out, 1, from);
}

static void status(struct cri_call *c)
{
    const struct node *n = c->node;
    size_t from = buf_len(&c->out);
    put_condition(&c->out, "RuntimeReady",
                  node_recovered(n) ? NULL : "the container runtime is starting");
    put_condition(&c->out, "NetworkReady",
                  network_up(n->network) ? NULL : network_waits_for(n->network));
    proto_wrap(&c->out, 1, from);
    cri_respond(c);
}

static void runtime_config(struct cri_call *c)
{
    cri_put_value(&c->out, 1, CGROUPFS);
    cri_respond(c);
}

/* ---- life ---- */

int cri_new(struct node *n, int listen_fd, struct cri **ret_cri)
{
    struct cri *cri = mem_zalloc(sizeof *cri + (METHODS + 1) * sizeof cri->table[0]);
    if (!cri)
        return -E_NOMEM;
    cri->node = n;
    list_init(&cri->calls);
    for (size_t i = 0; i < METHODS; i++)
        cri->table[i] = (struct grpc_method){methods[i].path, on_call, .gone = on_gone};
    int rc =
        grpc_server_new(n->loop, n->o.net, listen_fd, cri->table, "keelson", cri, &cri->server);
    if (rc < 0)
        mem_free(cri);
    else
        *ret_cri = cri;
    return rc;
}

void cri_free(struct cri *cri)
{
    if (!cri)
        return;
    grpc_server_free(cri->server);
    while (!list_empty(&cri->calls))
        call_free(LIST_FIRST(&cri->calls, struct cri_call, link));
    mem_free(cri);
}
