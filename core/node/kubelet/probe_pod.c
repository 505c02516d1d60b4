/* See probe_pod.h. pod.message has the last failure. */
#include "node/kubelet/probe_pod.h"

#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/codec/json_format.h"
#include "lib/ipc/disable.h"
#include "lib/port/probe_image.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/context.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/static_pods.h"
#include "node/kubelet/status/register.h"

/* The namespace exists in every cluster, and has no workloads and so no network policies. */
#define NAMESPACE "kube-node-lease"
#define NAME      "keelson-probe"

enum { AGAIN_MS = 2000 };

/* It meets the restricted Pod Security Standard. The image's name is only shown. */
static const char *format_manifest(struct arena *a, const char *host, const char *port)
{
    return json_format_arena(
        a,
        "{\"metadata\":{\"name\":\"" NAME "\",\"namespace\":\"" NAMESPACE "\"},"
        "\"spec\":{\"automountServiceAccountToken\":false,\"enableServiceLinks\":false,"
        "\"dnsPolicy\":\"ClusterFirst\",\"restartPolicy\":\"OnFailure\","
        "\"terminationGracePeriodSeconds\":0,"
        "\"securityContext\":{\"runAsNonRoot\":true,\"runAsUser\":65534,\"runAsGroup\":65534,"
        "\"seccompProfile\":{\"type\":\"RuntimeDefault\"}},"
        "\"volumes\":[{\"name\":\"scratch\",\"emptyDir\":{}},"
        "{\"name\":\"pod\",\"downwardAPI\":{\"defaultMode\":420,\"items\":[{\"path\":\"uid\","
        "\"fieldRef\":{\"apiVersion\":\"v1\",\"fieldPath\":\"metadata.uid\"}}]}}],"
        "\"containers\":[{\"name\":\"probe\",\"image\":\"keelson.invalid/probe:built-in\","
        "\"imagePullPolicy\":\"Never\",\"command\":[\"/" PROBE_PROGRAM "\","
        "\"/pod/uid\",\"/scratch/uid\",\"%s\",\"%s\"],"
        "\"terminationMessagePath\":\"" PROBE_MESSAGE_PATH "\","
        "\"resources\":{\"requests\":{\"cpu\":\"0\",\"memory\":\"0\"},"
        "\"limits\":{\"cpu\":\"1\",\"memory\":\"32Mi\"}},"
        "\"securityContext\":{\"allowPrivilegeEscalation\":false,"
        "\"capabilities\":{\"drop\":[\"ALL\"]}},"
        "\"volumeMounts\":[{\"name\":\"scratch\",\"mountPath\":\"/scratch\"},"
        "{\"name\":\"pod\",\"mountPath\":\"/pod\"}]}]}}",
        host, port);
}

/* Also the orphan that an earlier process has left, which has the same UID. */
static struct pod *find(const struct node *n)
{
    struct map_iter it;
    void *value;
    for (map_iter_init(&n->pods, &it); map_iter_next(&n->pods, &it, NULL, &value);) {
        struct pod *p = value;
        if (cstr_eq(p->namespace, NAMESPACE) && static_pods_is_uid(p->uid) &&
            str_starts(str_of(p->name), STR(NAME "-")) &&
            cstr_eq(p->name + strlen(NAME "-"), n->o.node_name))
            return p;
    }
    return NULL;
}

static void delete_outdated_mirror(const struct pod *p)
{
    const struct object *mirror = cache_get(p->node->pods_cache, p->namespace, p->name);
    if (mirror)
        static_pods_take_mirror(p->node, mirror);
}

/* What replaces a disabled part is a workload, and is judged as one. */
static const char *write_manifest(struct arena *a, struct node *n)
{
    const struct json *disabled = json_get(n->o.settings, DISABLE_KEY);
    const char *host = arena_printf(a, "kubernetes.default.svc.%s.", n->o.cluster_domain);
    if (disable_has(disabled, PART_DNS)) {
        const struct object *api = cache_get(node_services(n), "default", "kubernetes");
        host = json_path_cstr(api ? object_read(api, a) : NULL, "spec.clusterIP");
    }
    return host ? format_manifest(a, host, disable_has(disabled, PART_SERVICE_PROXY) ? "0" : "443")
                : NULL;
}

static int add(struct node *n)
{
    struct arena a CLEANUP_ARENA;
    struct json *tree;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const char *manifest = write_manifest(&a, n);
    int rc = manifest ? json_parse(&a, str_of(manifest), NULL, &tree, NULL) : -E_NOMEM;
    if (rc == 0)
        rc = static_pods_add(n, &a, tree);
    struct pod *p = find(n);
    if (p) {
        p->is_probe = true;
        p->api_gone = rc < 0;
        delete_outdated_mirror(p);
        pod_wake(p);
    }
    return rc;
}

static bool has_passed(const struct pod *p)
{
    const struct container *c = p->containers[0];
    return c->state == CONTAINER_EXITED && c->now.exit_code == 0 && c->now.message &&
           cstr_eq(c->now.message, p->uid);
}

static void record_failure(struct pod *p, const struct err *err)
{
    node_text_set(&p->message, err->text);
    p->probe_error = err->code;
}

static void record_exit(struct pod *p, const struct container *c)
{
    const struct instance *run = &c->now;
    struct err err = {0};
    if (c->never_ran)
        err_set(&err, E_AGAIN, "a container does not start: %s", run->message ? run->message : "");
    else if (run->exit_code == 0)
        err_set(&err, E_AGAIN, "a container has exited without the data from its volumes");
    else if (run->message && run->exit_code == PROBE_LOOKUP_FAILED)
        err_set(&err, E_NOT_FOUND, "%s", run->message);
    else if (run->message && run->exit_code == PROBE_CONNECT_FAILED)
        err_set(&err, E_UNAVAILABLE, "%s", run->message);
    else if (run->message)
        err_set(&err, E_AGAIN, "%s", run->message);
    else
        err_set(&err, E_AGAIN, "a container fails with exit code %d (%s)", run->exit_code,
                run->reason);
    record_failure(p, &err);
}

bool probe_pod_work(struct pod *p)
{
    struct container *c = p->containers[0];
    struct err err = {0};
    if (has_passed(p)) {
        node_text_set(&p->message, NULL);
        return false;
    }
    if (c->state == CONTAINER_IDLE) {
        container_begin(c);
    } else if (c->state == CONTAINER_EXITED) {
        record_exit(p, c);
        container_wait_for(c, CONTAINER_BACKOFF, AGAIN_MS);
    } else if ((c->state == CONTAINER_PULL_FAILED || c->state == CONTAINER_CREATE_FAILED) &&
               c->waiting_message) {
        err_set(&err, E_AGAIN, "a container does not start: %s", c->waiting_message);
        record_failure(p, &err);
    }
    return true;
}

void probe_pod_warn(struct pod *p, const char *reason, const char *message)
{
    struct err err = {0};
    err_set(&err, E_AGAIN, "a pod does not get its %s: %s",
            cstr_eq(reason, "FailedMount") ? "volumes" : "network", message);
    record_failure(p, &err);
}

static void image_removed(void *ctx, const struct runtime_result *r)
{
    const struct node *n = ctx;
    if (r->rc == 0)
        node_images_refresh(n->images);
    else if (r->rc != -E_NOT_FOUND)
        log_info("the probe pod's image is left to garbage collection: %s", r->message);
}

void probe_pod_forget(struct pod *p)
{
    struct runtime *rt = p->node->runtime;
    delete_outdated_mirror(p);
    if (p->containers[0]->image_id)
        rt->ops->image_remove(rt->self, p->containers[0]->image_id, image_removed, p->node);
}

int node_probe_pod_start(struct node *n, struct err *err)
{
    struct pod *p = find(n);
    if (!node_recovered(n))
        return err_set(err, E_AGAIN, "the container runtime is not running");
    if (!p && !cache_synced(node_services(n)) &&
        disable_has(json_get(n->o.settings, DISABLE_KEY), PART_DNS))
        return err_set(err, E_AGAIN, "the node has not read the Services yet");
    if (!p && add(n) < 0)
        return err_set(err, E_NOMEM, "cannot create the probe pod: out of memory");
    if (p && p->is_probe && !p->api_gone && has_passed(p))
        return 0;
    if (p && (!p->is_probe || p->state >= POD_STOPPING)) /* it is replaced once it is gone */
        node_probe_pod_stop(n);
    if (!p || !p->message)
        return err_set(err, E_AGAIN, "a test container is still starting");
    return err_set(err, p->probe_error ? p->probe_error : E_AGAIN, "%s", p->message);
}

void node_probe_pod_stop(struct node *n)
{
    struct pod *p = find(n);
    if (!p)
        return;
    p->api_gone = true;
    pod_wake(p);
}
