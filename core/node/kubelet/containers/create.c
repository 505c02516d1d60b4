/*
 * From an image to a running process: environment and OCI spec, container_create, container_start.
 * A missing ConfigMap or Secret is CreateContainerConfigError, tried again; a start that fails is a
 * run that ended with 128 and StartError, as upstream with containerd.
 */
#include <stdio.h>

#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/containers/env_file.h"
#include "node/kubelet/containers/lifecycle.h"
#include "node/kubelet/containers/spec.h"
#include "node/kubelet/context.h"
#include "node/kubelet/cri/cri.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/resources/resize.h"
#include "node/kubelet/runtime_check.h"
#include "node/kubelet/status/events.h"
#include "node/kubelet/volumes/volumes.h"

enum { AGAIN_MS = 10 * 1000, SOURCES_WAIT_MS = 100, START_ERROR = 128, SPEC_BYTES = 1024 * 1024 };

struct making { /* of one instance */
    struct container *container;
    char id[CONTAINER_ID_TEXT];
    uint32_t attempt;
};

static void making_free(struct making *m)
{
    struct pod *p = m->container->pod;
    mem_free(m);
    pod_unref(p);
}

static void ignore(void *ctx, const struct runtime_result *r)
{
    (void)ctx;
    if (r->rc < 0 && r->rc != -E_NOT_FOUND)
        log_warn("removing a container: %s", r->message);
}

static void fail(struct container *c, const char *reason, const char *text)
{
    events_pod(c->pod, c, "Warning", "Failed", "Error: %s", text);
    container_wait_reason(c, reason, "%s", text);
    container_wait_for(c, CONTAINER_CREATE_FAILED, AGAIN_MS);
}

static void started(void *ctx, const struct runtime_result *r)
{
    struct making *m = ctx;
    struct container *c = m->container;
    if (c->state != CONTAINER_CREATING || !cstr_eq(c->now.id, m->id)) {
        making_free(m);
        return;
    }
    int64_t now = loop_realtime_ns(c->pod->node->loop);
    if (r->rc < 0) {
        events_pod(c->pod, c, "Warning", "Failed", "Error: %s", r->message);
        const struct runtime_exit e = {.code = START_ERROR, .started_ns = now, .finished_ns = now};
        container_enter(c, CONTAINER_RUNNING);
        container_ended(c, &e);
        c->now.reason = "StartError";
        c->never_ran = true;
        runtime_check_failed(c->pod);
        node_text_set(&c->now.message, r->message);
        making_free(m);
        return;
    }
    runtime_check_started(c->pod);
    node_text_set(&c->now.user, r->message[0] ? r->message : NULL);
    if (!c->now.started_ns)
        c->now.started_ns = now;
    events_pod(c->pod, c, "Normal", "Started", "Started container %s", c->name);
    if (c->now.exited) { /* it was quicker than the answer */
        struct runtime_exit e = {.code = c->now.exit_code, .signal = c->now.signal,
                                 .oom = cstr_eq(c->now.reason, "OOMKilled"),
                                 .finished_ns = c->now.finished_ns};
        c->now.exited = false;
        container_enter(c, CONTAINER_RUNNING);
        container_ended(c, &e);
    } else if (lifecycle_post_start(c)) {
        container_enter(c, CONTAINER_POST_START);
        pod_wake(c->pod);
    } else {
        container_now_running(c);
    }
    making_free(m);
}

/* Its next run makes up for a suspension. Init containers run before the one that was stopped. */
static bool resumes(const struct container *c)
{
    for (size_t i = 0; c->repeats && i < c->pod->main_end; i++)
        if (c->pod->containers[i]->now.stop_reason == STOP_SUSPEND)
            return true;
    return c->now.stop_reason == STOP_SUSPEND;
}

/* The instance before the last goes; its log goes with it. */
static void install(struct container *c, const struct making *m)
{
    struct runtime *rt = c->pod->node->runtime;
    if (resumes(c))
        c->resumed_attempt = m->attempt;
    if (c->now.id[0]) {
        if (c->last.id[0])
            rt->ops->container_remove(rt->self, c->last.id, ignore, NULL);
        cri_run_removed(c, &c->last);
        container_instance_clear(&c->last);
        c->last = c->now;
    }
    c->now = (struct instance){.attempt = m->attempt};
    STR_MUST_COPY(c->now.id, sizeof c->now.id, str_of(m->id));
}

static void created(void *ctx, const struct runtime_result *r)
{
    struct making *m = ctx;
    struct container *c = m->container;
    struct runtime *rt = c->pod->node->runtime;
    if (c->state != CONTAINER_CREATING || c->pod->state != POD_RUNNING) {
        if (r->rc == 0)
            rt->ops->container_remove(rt->self, m->id, ignore, NULL);
        if (c->state == CONTAINER_CREATING)
            container_enter(c, CONTAINER_IDLE);
        pod_wake(c->pod);
        making_free(m);
        return;
    }
    if (r->rc < 0) {
        runtime_check_failed(c->pod);
        volumes_check_host_paths(c->pod);
        fail(c, r->rc == -E_FORBIDDEN ? "CreateContainerConfigError" : "CreateContainerError", r->message);
        making_free(m);
        return;
    }
    install(c, m);
    events_pod(c->pod, c, "Normal", "Created", "Created container: %s", c->name);
    if (c->pod->source != POD_SOURCE_CRI) {
        rt->ops->container_start(rt->self, m->id, started, m);
        return;
    }
    container_enter(c, CONTAINER_IDLE);
    pod_wake(c->pod);
    making_free(m);
}

int container_launch(struct container *c)
{
    struct runtime *rt = c->pod->node->runtime;
    struct making *m = mem_zalloc(sizeof *m);
    if (!m)
        return -E_NOMEM;
    m->container = c;
    memcpy(m->id, c->now.id, sizeof m->id);
    container_enter(c, CONTAINER_CREATING);
    pod_ref(c->pod);
    rt->ops->container_start(rt->self, m->id, started, m);
    return 0;
}

static int describe(struct making *m, struct step s, struct runtime_container *ret_rc, struct err *err)
{
    struct container *c = m->container;
    struct arena *a = s.a;
    struct json *image = NULL;
    if (!s.tree || !c->image_config)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = json_parse(a, str_of(c->image_config), NULL, &image, err);
    if (rc < 0)
        return err_wrap(err, rc, "image configuration");
    s.spec = resize_given_spec(&s);
    const struct json *spec = container_spec(s.spec, c);
    struct str text = {NULL, 0};
    resize_container_created(c);
    rc = spec_build(&s, c, image, &text, err);
    if (rc < 0)
        return rc;
    c->stop_signal = spec_stop_signal(image, spec);
    *ret_rc = (struct runtime_container){
        .pod_uid = c->pod->uid,
        .id = m->id,
        .name = c->name,
        .attempt = m->attempt,
        .image_id = c->image_id,
        .read_only_root = json_path_bool(spec, "securityContext.readOnlyRootFilesystem", false),
        .oci_spec_json = text,
        .log_path = container_log_path(a, c, m->attempt),
        .tty = json_path_bool(spec, "tty", false),
        .stdin_open = json_path_bool(spec, "stdin", false),
        .stdin_once = json_path_bool(spec, "stdinOnce", false),
    };
    return a->failed ? err_set(err, E_NOMEM, "out of memory") : 0;
}

void container_create(struct container *c)
{
    struct runtime *rt = c->pod->node->runtime;
    struct arena a CLEANUP_ARENA = {0};
    struct runtime_container container;
    struct err err = {0};
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    struct step s = {.pod = c->pod, .a = &a, .tree = pod_tree(c->pod, &a)};
    s.spec = json_get(s.tree, "spec");
    struct making *m = mem_zalloc(sizeof *m);
    if (!m) {
        fail(c, "CreateContainerError", "out of memory");
        return;
    }
    m->container = c;
    m->attempt = c->now.id[0] ? c->now.attempt + 1 : 0;
    node_id_new(m->id);
    int rc = describe(m, s, &container, &err);
    env_files_free(c);
    if (rc < 0) {
        mem_free(m);
        if (rc == -E_AGAIN)
            container_wait_for(c, CONTAINER_CREATE_FAILED, SOURCES_WAIT_MS);
        else
            fail(c, "CreateContainerConfigError", err.text);
        return;
    }
    mem_free(c->image_config);
    c->image_config = NULL;
    container_enter(c, CONTAINER_CREATING);
    pod_ref(c->pod);
    rt->ops->container_create(rt->self, &container, created, m);
    pod_wake(c->pod);
}
