/*
 * The pod from which a trial checks the pod network: see node.h. It is a static pod whose
 * container is never started, so it needs neither the scheduler nor an image, while CNI plugins
 * that look pods up in the API find its mirror.
 */
#include "base/limits.h"
#include "node/context.h"
#include "node/pod.h"
#include "node/pods.h"
#include "node/static_pods.h"

/* The namespace exists in every cluster, and has no workloads and so no network policies. */
#define NAMESPACE "kube-node-lease"
#define NAME      "keelson-probe"

static const char manifest[] =
    "{\"metadata\":{\"name\":\"" NAME "\",\"namespace\":\"" NAMESPACE "\"},"
    "\"spec\":{\"automountServiceAccountToken\":false,\"enableServiceLinks\":false,"
    "\"dnsPolicy\":\"ClusterFirst\",\"restartPolicy\":\"Never\","
    "\"terminationGracePeriodSeconds\":0,"
    "\"containers\":[{\"name\":\"probe\",\"image\":\"none\",\"imagePullPolicy\":\"Never\"}]}}";

static struct pod *find(const struct node *n)
{
    struct map_iter it;
    void *value;
    for (map_iter_init(&n->pods, &it); map_iter_next(&n->pods, &it, NULL, &value);) {
        struct pod *p = value;
        if (cstr_eq(p->namespace, NAMESPACE) && static_pods_is_uid(p->uid) &&
            str_starts(str_of(p->name), STR(NAME "-")))
            return p;
    }
    return NULL;
}

static int add(struct node *n)
{
    struct arena a CLEANUP_ARENA;
    struct json *tree;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    int rc = json_parse(&a, str_of(manifest), NULL, &tree, NULL);
    if (rc == 0)
        rc = static_pods_add(n, &a, tree);
    struct pod *p = find(n);
    if (p) {
        p->sandbox_only = true;
        p->api_gone = rc < 0;
        pod_wake(p);
    }
    return rc;
}

int node_probe_pod_start(struct node *n, const char **ret_uid, struct err *err)
{
    struct pod *p = find(n);
    if (!node_recovered(n))
        return err_set(err, E_AGAIN, "the container runtime is not running");
    if (!p && add(n) < 0)
        return err_set(err, E_NOMEM, "cannot create the probe pod: out of memory");
    if (p && p->state == POD_RUNNING && !p->api_gone) {
        *ret_uid = p->uid;
        return 0;
    }
    if (p && p->state >= POD_STOPPING) /* it is replaced once it is gone */
        node_probe_pod_stop(n);
    return err_set(err, E_AGAIN, "a pod does not get its network: %s",
                   p && p->message ? p->message : "it is still starting");
}

void node_probe_pod_stop(struct node *n)
{
    struct pod *p = find(n);
    if (!p)
        return;
    p->api_gone = true;
    pod_wake(p);
}
