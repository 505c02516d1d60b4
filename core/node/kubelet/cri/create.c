/*
 * CRI RunPodSandbox, CreateContainer and StartContainer: a client's sandbox is a Pod of its own,
 * and its containers are ephemeral containers of that Pod.
 */
#include "node/kubelet/containers/container.h"
#include "node/kubelet/context.h"
#include "node/kubelet/cri/cri_int.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/pods.h"
#include "node/kubelet/sandbox.h"

enum { UID_DIGITS = 40 /* no static pod's */, MAX_NAMES = 256 };

static void await_sandbox(struct cri_call *c)
{
    struct pod *p = c->pod;
    if (p->state == POD_RUNNING) {
        proto_put_text(&c->out, 1, p->uid);
        cri_respond(c);
    } else if (p->message || p->state > POD_RUNNING) {
        p->discard = true;
        pod_wake(p);
        cri_fail(c, GRPC_UNKNOWN, "%s", p->message ? p->message : "the sandbox was stopped");
    } else {
        cri_await(c, p, await_sandbox);
    }
}

void cri_run_pod(struct cri_call *c)
{
    struct arena *a = &c->memory;
    struct json *tree = json_new(a, JSON_OBJECT);
    struct object *o = NULL;
    struct pod *p = NULL;
    struct err err = {0};
    char id[CONTAINER_ID_TEXT];
    const struct str handler = proto_bytes(c->request, 2);
    if ((handler.n && sandbox_check_handler(c->node, handler, &err) < 0) ||
        cri_read_sandbox(a, proto_bytes(c->request, 1), tree, &err) < 0) {
        cri_refuse(c, &err);
        return;
    }
    node_id_new(id);
    json_set_path(a, tree, "metadata.uid", json_new_str(a, str_make(id, UID_DIGITS)));
    if (!a->failed && object_new(tree, &o) == 0) {
        p = pods_add(c->node, o);
        object_unref(o);
    }
    if (!p) {
        cri_fail(c, GRPC_RESOURCE_EXHAUSTED, "the configuration is too large");
        return;
    }
    p->source = POD_SOURCE_CRI;
    pod_wake(p);
    cri_await(c, p, await_sandbox);
}

/* ---- containers ---- */

static const char *or_empty(const char *text)
{
    return text ? text : "";
}

static void await_created(struct cri_call *c)
{
    const struct container *k = c->state;
    if (k->now.id[0]) {
        proto_put_text(&c->out, 1, k->now.id);
        cri_respond(c);
    } else if (c->pod->state != POD_RUNNING) {
        cri_fail(c, GRPC_FAILED_PRECONDITION, "the sandbox was stopped");
    } else if (k->state == CONTAINER_PULLING || k->state == CONTAINER_CREATING) {
        cri_await(c, c->pod, await_created);
    } else if (cstr_eq(k->waiting_reason, "ErrImageNeverPull")) {
        cri_fail(c, GRPC_NOT_FOUND, "image \"%s\" not found: pull it first",
                 or_empty(k->image_name));
    } else {
        cri_fail(c, GRPC_UNKNOWN, "%s", or_empty(k->waiting_message));
    }
}

static int check_fit(const struct pod *p, const struct json *tree, const struct json *container,
                     struct err *err)
{
    static const char *const namespaces[] = {"cri.network", "cri.pid", "cri.ipc"};
    const struct container *k = pod_container(p, json_path_cstr(container, "name"));
    if (p->source != POD_SOURCE_CRI)
        return err_set(err, E_UNSUPPORTED, "pod %s is managed by the kubelet: use kubectl debug",
                       p->name);
    if (p->state != POD_RUNNING)
        return err_set(err, E_INVALID, "the sandbox is not running");
    if (k && (k->state == CONTAINER_PULLING || container_alive(k) ||
              (k->now.id[0] && k->now.stage != CRI_DELETED)))
        return err_set(err, E_EXISTS, "the name %s is in use: remove that container", k->name);
    if (!k && p->container_count == MAX_NAMES)
        return err_set(err, E_LIMIT, "a sandbox has at most %d container names", MAX_NAMES);
    if (json_path_bool(container, "securityContext.privileged", false) &&
        !json_path_bool(tree, "cri.privileged", false))
        return err_set(err, E_INVALID, "a privileged container needs a privileged sandbox");
    for (size_t i = 0; i < sizeof namespaces / sizeof namespaces[0]; i++) {
        struct str own = json_path_str(container, namespaces[i]);
        if (own.n && !str_eq(own, json_path_str(tree, namespaces[i])))
            return err_set(err, E_UNSUPPORTED, "namespace_options must be those of the sandbox");
    }
    return 0;
}

/* In place of an earlier one of its name. */
static void put_named(struct arena *a, struct json *list, struct json *item)
{
    uint32_t at = 0;
    for (const struct json *j = json_first(list); j; j = j->next, at++)
        if (json_equal(json_get(j, "name"), json_get(item, "name"))) {
            json_remove_at(list, at);
            break;
        }
    json_append(a, list, item);
}

/* NULL: there is no room. */
static struct container *add_container(struct arena *a, struct pod *p, struct json *tree,
                                       struct json *container)
{
    const char *name = json_path_cstr(container, "name");
    struct json *spec = json_get(tree, "spec");
    struct object *o = NULL;
    unsigned count = 0;
    for (struct json *m = json_first(json_get(container, "volumeMounts")); m; m = m->next) {
        json_set_cstr(a, m, "name", arena_printf(a, "%s/%u", name, count++));
        put_named(a, json_array_at(a, spec, "volumes"), json_clone(a, m));
    }
    put_named(a, json_array_at(a, spec, "ephemeralContainers"), container);
    if (!node_json_text(a, tree)[0] || json_check_limits(tree, NULL) < 0 ||
        object_new(tree, &o) < 0)
        return NULL;
    object_unref(p->object);
    p->object = o;
    pods_add_ephemeral(p, spec);
    return pod_container(p, name);
}

void cri_create_container(struct cri_call *c)
{
    struct arena *a = &c->memory;
    struct cri_object o;
    struct err err = {0};
    if (!cri_find(c, CRI_SANDBOX, &o))
        return;
    struct json *tree = pod_tree(o.pod, a), *container = json_new(a, JSON_OBJECT);
    if (cri_read_container(a, proto_bytes(c->request, 2), container, &err) < 0 ||
        check_fit(o.pod, tree, container, &err) < 0) {
        cri_refuse(c, &err);
        return;
    }
    struct container *k = c->state = add_container(a, o.pod, tree, container);
    if (!k) {
        cri_fail(c, GRPC_RESOURCE_EXHAUSTED, "the configuration is too large");
        return;
    }
    loop_timer_cancel(c->node->loop, &k->timer);
    container_instance_clear(&k->now);
    if (k->state != CONTAINER_IDLE)
        container_enter(k, CONTAINER_IDLE);
    container_begin(k);
    cri_await(c, o.pod, await_created);
}

static void await_started(struct cri_call *c)
{
    const struct container *k = c->state;
    if (k->state == CONTAINER_CREATING)
        cri_await(c, c->pod, await_started);
    else if (k->never_ran)
        cri_fail(c, GRPC_UNKNOWN, "%s", or_empty(k->now.message));
    else
        cri_respond(c);
}

void cri_start_container(struct cri_call *c)
{
    struct cri_object k;
    if (!cri_find(c, CRI_CONTAINER, &k))
        return;
    c->state = k.of;
    if (k.pod->source != POD_SOURCE_CRI || k.of->state != CONTAINER_IDLE)
        cri_fail(c, GRPC_FAILED_PRECONDITION, "container %s has already been started", k.run->id);
    else if (k.pod->state != POD_RUNNING)
        cri_fail(c, GRPC_FAILED_PRECONDITION, "the sandbox is not running");
    else if (container_launch(k.of) < 0)
        cri_fail(c, GRPC_INTERNAL, "out of memory");
    else
        cri_await(c, k.pod, await_started);
}
