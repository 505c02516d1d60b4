/* Deletes PodCertificateRequests after 30 minutes; kubelets create one for each renewal. Source:
 * KEP-4317. */
#include "controlplane/controllers/ctl_int.h"

enum { KEPT_S = 30 * 60 };

struct cleaner {
    struct ctl_unit unit;
    struct cache *requests;
};

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct cleaner *c = ctx;
    const char *ns, *name;
    int rc = controller_key(a, key, &ns, &name);
    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    const struct object *o = cache_get(c->requests, ns, name);
    if (!o || o->deleting)
        return 0;
    int64_t left_s = ctl_time(json_path(object_json(o, a), "metadata.creationTimestamp")) + KEPT_S -
                     plan_now_s(p);
    char *path =
        client_path(a, "certificates.k8s.io", "v1", ns, "podcertificaterequests", name, NULL);
    if (left_s > 0)
        plan_requeue(p, left_s * 1000);
    else if (path)
        plan_delete(p, path, o, NULL, c->requests);
    return 0;
}

int pod_certificate_cleaner_start(struct ctl *c)
{
    struct ctl_unit *u;
    int rc = ctl_unit_new(c, sizeof(struct cleaner), "pod-certificate-cleaner", reconcile, &u);
    if (rc < 0)
        return rc;
    return ctl_unit_listen(u, "/apis/certificates.k8s.io/v1/podcertificaterequests",
                           ctl_enqueue_self, &((struct cleaner *)u)->requests);
}
