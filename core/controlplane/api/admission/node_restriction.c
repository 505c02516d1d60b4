/*
 * NodeRestriction: a node writes its own Node, lease and CSINode, the status of its own pods, and
 * mirror pods that name nothing else; it takes tokens only for its own pods
 * (plugin/pkg/admission/noderestriction).
 */

#include "controlplane/api/admission/node_restriction.h"
#include "controlplane/api/admission/pod_references.h"
#include "controlplane/api/admission/token_audience.h"
#include "controlplane/api/auth/auth.h"
#include "controlplane/api/auth/node_names.h"
#include "controlplane/api/envtest.h"
#include "controlplane/api/object.h"
#include "controlplane/api/status.h"
#include "controlplane/api/write.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json_index.h"
#include "kube/volume/storage.h"
#include "kube/volume/volume_job_old_form.h"
#include "kube/volume/volume_copy.h"

static int refuse(struct write *w, const char *fmt, ...) PRINTF_LIKE(2, 3);
static int refuse(struct write *w, const char *fmt, ...)
{
    char text[600];
    va_list ap;
    va_start(ap, fmt);
    str_shorten_vformat(text, sizeof text, fmt, ap);
    va_end(ap);
    return fail_forbidden(w->r, w->resource, w->name, text);
}

static bool same(const struct json *x, const struct json *y)
{
    return (!json_count(x) && !json_count(y)) || json_equal(x, y);
}

/* ---- pods ---- */

static int check_owner(struct write *w, const char *node)
{
    const struct json *owners = json_path(w->object, "metadata.ownerReferences");
    const struct json *owner = json_first(owners);
    if (json_count(owners) > 1)
        return refuse(w, "node \"%s\" can only create pods with a single owner reference set to "
                         "itself", node);
    if (!owner || !str_is(json_path_str(owner, "apiVersion"), "v1") ||
        !str_is(json_path_str(owner, "kind"), "Node") ||
        !str_is(json_path_str(owner, "name"), node))
        return refuse(w, "node \"%s\" can only create pods with an owner reference set to itself",
                      node);
    if (!json_path_bool(owner, "controller", false))
        return refuse(w, "node \"%s\" can only create pods with a controller owner reference set to "
                         "itself", node);
    if (json_path_bool(owner, "blockOwnerDeletion", false))
        return refuse(w, "node \"%s\" must not set blockOwnerDeletion on an owner reference", node);
    const struct json *o = object_load(w->api, w->a, "", "nodes", STR(""), str_of(node), NULL);
    struct str uid = json_path_str(owner, "uid"), own = json_path_str(o, "metadata.uid");
    if (!o)
        return fail_not_found(w->r, schema_resource_find(STR(""), STR("v1"), STR("nodes")),
                              str_of(node));
    return str_eq(uid, own) ? 0
                            : refuse(w, "node %s UID mismatch: expected " STR_FMT " got " STR_FMT,
                                     node, STR_ARG(uid), STR_ARG(own));
}

static bool projects(const struct json *pod, const char *kind, const char *signer)
{
    for (const struct json *v = json_first(json_path(pod, "spec.volumes")); v; v = v->next)
        for (const struct json *s = json_first(json_path(v, "projected.sources")); s; s = s->next)
            if (json_get(s, kind) && str_is(json_path_str(json_get(s, kind), "signerName"), signer))
                return true;
    return false;
}

static int create_pod(struct write *w, const char *node)
{
    const struct json *notes = json_path(w->object, "metadata.annotations");
    if (!json_get(notes, "kubernetes.io/config.mirror"))
        return refuse(w, "pod does not have \"kubernetes.io/config.mirror\" annotation, node "
                         "\"%s\" can only create mirror pods", node);
    if (!str_is(json_path_str(w->object, "spec.nodeName"), node))
        return refuse(w, "node \"%s\" can only create pods with spec.nodeName set to itself", node);
    int rc = check_owner(w, node);
    if (rc != 0)
        return rc;
    const char *what = pod_referenced_resource(w->object);
    return what ? refuse(w, "node \"%s\" can not create pods that reference %s", node, what) : 0;
}

static int write_pod(struct write *w, const char *node)
{
    const char *sub = w->subresource;
    bool mine = str_is(json_path_str(w->old, "spec.nodeName"), node);
    if (w->is_delete && cstr_eq(schema_resource_subresource(w->r->resource), "eviction"))
        return mine ? 0 : refuse(w, "node %s can only evict pods with spec.nodeName set to itself",
                                 node);
    if (w->is_delete)
        return mine ? 0 : refuse(w, "node \"%s\" can only delete pods with spec.nodeName set to "
                                    "itself", node);
    if (w->is_create)
        return create_pod(w, node);
    if (!sub[0])
        return refuse(w, "unexpected operation \"UPDATE\", node \"%s\" can only create and delete "
                         "mirror pods", node);
    if (!cstr_eq(sub, "status"))
        return refuse(w, "unexpected pod subresource \"%s\", only 'status' and 'eviction' are "
                         "allowed", sub);
    if (!mine)
        return refuse(w, "node \"%s\" can only update pod status for pods with spec.nodeName set "
                         "to itself", node);
    if (!same(json_path(w->old, "metadata.labels"), json_path(w->object, "metadata.labels")))
        return refuse(w, "node \"%s\" cannot update labels through pod status", node);
    if (!same(json_path(w->old, "status.resourceClaimStatuses"),
              json_path(w->object, "status.resourceClaimStatuses")))
        return refuse(w, "node \"%s\" cannot update resource claim statues", node);
    if (!same(json_path(w->old, "status.extendedResourceClaimStatus"),
              json_path(w->object, "status.extendedResourceClaimStatus")))
        return refuse(w, "node \"%s\" cannot update extended resource claim status", node);
    return 0;
}

/* ---- the node itself ---- */

static bool under(struct str domain, const char *parent)
{
    struct str p = str_of(parent);
    return str_eq(domain, p) || (domain.n > p.n && str_ends(domain, p) &&
                                 domain.p[domain.n - p.n - 1] == '.');
}

bool node_restriction_allows_label(struct str key)
{
    static const char *const known[] = {
        "kubernetes.io/hostname",
        "kubernetes.io/os",
        "kubernetes.io/arch",
        "topology.kubernetes.io/zone",
        "topology.kubernetes.io/region",
        "failure-domain.beta.kubernetes.io/zone",
        "failure-domain.beta.kubernetes.io/region",
        "node.kubernetes.io/instance-type",
        "node.kubernetes.io/windows-build",
        "beta.kubernetes.io/instance-type",
        "beta.kubernetes.io/os",
        "beta.kubernetes.io/arch"};
    ptrdiff_t slash = str_find_byte(key, '/');
    struct str domain = str_make(key.p, slash < 0 ? 0 : (size_t)slash);
    if (under(domain, "node-restriction.kubernetes.io"))
        return false;
    if (!under(domain, "kubernetes.io") && !under(domain, "k8s.io"))
        return true;
    if (under(domain, "kubelet.kubernetes.io") || under(domain, "node.kubernetes.io"))
        return true;
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++)
        if (str_is(key, known[i]))
            return true;
    return false;
}

/* Appends the keys of `a` that b has not with the same value, and that a node may not touch. */
static void forbidden_labels(struct buf *out, const struct json *a, const struct json *b,
                             bool absent_only)
{
    CLEANUP_JSON_INDEX struct json_index others = json_index_of(b);
    for (const struct json *m = json_first(a); m; m = m->next) {
        const struct json *other = json_index_get(&others, m->key);
        if (node_restriction_allows_label(m->key) || (absent_only ? other != NULL : json_equal(m, other)))
            continue;
        buf_puts(out, buf_len(out) ? ", " : "");
        buf_append_str(out, m->key);
    }
}

/* Beyond upstream. Local volumes and NodeConfigurations select a node by this label, and the other
 * nodes route by the CIDRs. */
static int check_claims(struct write *w, const char *node)
{
    const struct str host = json_str(json_get(json_path(w->object, "metadata.labels"), STORAGE_HOSTNAME)),
                     was = json_str(json_get(json_path(w->old, "metadata.labels"), STORAGE_HOSTNAME));
    const struct json *cidrs = json_path(w->object, "spec.podCIDRs");
    if (host.n && !str_is(host, node) && !str_eq(host, was) &&
        object_load(w->api, w->a, "", "nodes", STR(""), host, NULL))
        return refuse(w, "node \"%s\" is not allowed to set " STORAGE_HOSTNAME " to the name of another node", node);
    if (json_count(cidrs) && !same(cidrs, json_path(w->old, "spec.podCIDRs")))
        return refuse(w, "node \"%s\" is not allowed to set its podCIDR, which the control plane assigns", node);
    return 0;
}

static int write_node(struct write *w, const char *node)
{
    const struct json *labels = json_path(w->object, "metadata.labels"),
                      *old = json_path(w->old, "metadata.labels");
    struct buf keys CLEANUP_BUF;
    buf_init(&keys, 4096);
    if (!str_is(w->name, node))
        return refuse(w, "node \"%s\" is not allowed to modify node \"" STR_FMT "\"", node,
                      STR_ARG(w->name));
    if (w->is_delete)
        return 0;
    forbidden_labels(&keys, labels, old, false);
    forbidden_labels(&keys, old, labels, true);
    if (keys.failed || buf_len(&keys))
        return w->is_create ? refuse(w, "node \"%s\" is not allowed to set the following labels: %s",
                                     node, buf_cstr(&keys))
                            : refuse(w, "is not allowed to modify labels: %s", buf_cstr(&keys));
    /* Through an owner that it then deletes, or that never was, a node could have itself deleted
     * and made again with other labels and taints. */
    if (!same(json_path(w->object, "metadata.ownerReferences"),
              json_path(w->old, "metadata.ownerReferences")))
        return refuse(w, "node \"%s\" is not allowed to modify ownerReferences", node);
    if (json_path(w->object, "spec.configSource") &&
        !json_equal(json_path(w->object, "spec.configSource"),
                    json_path(w->old, "spec.configSource")))
        return refuse(w, "node \"%s\" is not allowed to update configSource to a new non-nil "
                         "configSource", node);
    if (!w->is_create &&
        !same(json_path(w->object, "spec.taints"), json_path(w->old, "spec.taints")))
        return refuse(w, "node \"%s\" is not allowed to modify taints", node);
    return check_claims(w, node);
}

/* ---- the rest ---- */

static int write_claim(struct write *w, const char *node)
{
    static const char *const open[] = {"capacity", "conditions", "allocatedResourceStatuses",
                                       "allocatedResources"};
    if (w->is_create || w->is_delete || !cstr_eq(w->subresource, "status"))
        return refuse(w, "may only update PVC status");
    struct json *now = json_clone(w->a, w->object), *was = json_clone(w->a, w->old);
    for (size_t i = 0; i < sizeof open / sizeof open[0]; i++) {
        json_remove(json_get(now, "status"), open[i]);
        json_remove(json_get(was, "status"), open[i]);
    }
    json_remove(json_get(now, "metadata"), "resourceVersion");
    json_remove(json_get(was, "metadata"), "resourceVersion");
    json_remove(json_get(now, "metadata"), "managedFields");
    json_remove(json_get(was, "metadata"), "managedFields");
    return json_equal(now, was) ? 0
                                : refuse(w, "node \"%s\" is not allowed to update fields other than "
                                            "status.capacity and status.conditions", node);
}

/* Of a volume on its disk a node says that the directory was made or cloned, and that it is gone. */
static void level_volume(struct json *volume)
{
    struct json *metadata = json_get(volume, "metadata"), *list = json_get(metadata, "finalizers");
    uint32_t at = 0;
    for (const struct json *f = json_first(list); f; f = f->next, at++)
        if (str_is(json_str(f), STORAGE_LOCAL)) {
            json_remove_at(list, at);
            break;
        }
    if (!json_count(list))
        json_remove(metadata, "finalizers");
    json_remove(json_get(metadata, "annotations"), STORAGE_LOCAL_MADE);
    json_remove(json_get(metadata, "annotations"), STORAGE_CLONE_OF);
    volume_job_old_remove_results(json_get(metadata, "annotations"));
    json_remove(metadata, "resourceVersion");
    json_remove(metadata, "managedFields");
}

static int write_volume(struct write *w, const char *node)
{
    struct json *now = json_clone(w->a, w->object), *was = json_clone(w->a, w->old);
    level_volume(now);
    level_volume(was);
    return !w->is_create && !w->is_delete && json_equal(now, was)
               ? 0
               : refuse(w, "node \"%s\" may only report that a volume on its own disk was created or deleted", node);
}

static int write_lease(struct write *w, const char *node)
{
    if (!str_is(w->ns, "kube-node-lease"))
        return refuse(w, "can only access leases in the \"kube-node-lease\" system namespace");
    if (!str_is(w->name, node))
        return refuse(w,
                      "can only access node lease with the same name as the requesting node");
    return w->is_delete ? 0 : node_name_check_lease(w);
}

static int write_machine(struct write *w, const char *node)
{
    const struct json *meta = json_get(w->object, "metadata");
    const struct json *owners = json_get(meta, "ownerReferences"), *owner = json_first(owners);
    if (!str_is(w->name, node))
        return refuse(w, "can only access the NodeMachine with the same name as the requesting node");
    if (!w->is_create)
        return cstr_eq(w->subresource, "status")
                   ? 0
                   : refuse(w, "node \"%s\" can only update the status of its NodeMachine", node);
    if (json_count(json_get(w->object, "spec")) || json_count(json_get(meta, "labels")) ||
        json_count(json_get(meta, "annotations")) || json_count(json_get(meta, "finalizers")))
        return refuse(w, "node \"%s\" cannot set the spec, labels, annotations or finalizers of its NodeMachine", node);
    const struct json *self = object_load(w->api, w->a, "", "nodes", STR(""), str_of(node), NULL);
    if (!self || json_count(owners) != 1 || !str_is(json_path_str(owner, "apiVersion"), "v1") ||
        !str_is(json_path_str(owner, "kind"), "Node") || !str_is(json_path_str(owner, "name"), node) ||
        !str_eq(json_path_str(owner, "uid"), json_path_str(self, "metadata.uid")))
        return refuse(w, "node \"%s\" can only create a NodeMachine whose single owner is its Node", node);
    return 0;
}

/* w->object is the TokenRequest. */
static int take_token(struct write *w, const char *node)
{
    const struct json *ref = json_path(w->object, "spec.boundObjectRef");
    struct str name = json_path_str(ref, "name"), uid = json_path_str(ref, "uid");
    if (!ref || !str_is(json_path_str(ref, "apiVersion"), "v1") ||
        !str_is(json_path_str(ref, "kind"), "Pod") || !name.n)
        return refuse(w, "node requested token not bound to a pod");
    if (!uid.n)
        return refuse(w, "node requested token with a pod binding without a uid");
    const struct json *pod = object_load(w->api, w->a, "", "pods", w->ns, name, NULL);
    if (!pod)
        return fail_not_found(w->r, schema_resource_find(STR(""), STR("v1"), STR("pods")), name);
    if (!str_eq(uid, json_path_str(pod, "metadata.uid")))
        return refuse(w, "the UID in the bound object reference (" STR_FMT ") does not match the "
                         "UID in record. The object might have been deleted and then recreated",
                      STR_ARG(uid));
    if (!str_is(json_path_str(pod, "spec.nodeName"), node))
        return refuse(w, "node requested token bound to a pod scheduled on a different node");
    return admit_token_audience(w, pod);
}

/* Signers believe what a PodCertificateRequest says of pod, account and node: here it is made true. */
static int request_certificate(struct write *w, const char *node)
{
    const struct json *spec = json_get(w->object, "spec");
    if (!w->is_create)
        return refuse(w, "node \"%s\" can only create PodCertificateRequests", node);
    const struct json *pod = object_load(w->api, w->a, "", "pods", w->ns, json_path_str(spec, "podName"), NULL);
    struct str account = json_path_str(pod, "spec.serviceAccountName");
    if (!str_is(json_path_str(pod, "spec.nodeName"), node) ||
        json_get(json_path(pod, "metadata.annotations"), "kubernetes.io/config.mirror"))
        return refuse(w, "node \"%s\" can only request certificates for pods that are scheduled on it", node);
    const struct json *self = object_load(w->api, w->a, "", "nodes", STR(""), str_of(node), NULL);
    const struct json *owner = object_load(w->api, w->a, "", "serviceaccounts", w->ns, account, NULL);
    const struct {
        const char *field;
        struct str value;
    } facts[] = {{"nodeName", str_of(node)},
                 {"nodeUID", json_path_str(self, "metadata.uid")},
                 {"podUID", json_path_str(pod, "metadata.uid")},
                 {"serviceAccountName", account},
                 {"serviceAccountUID", json_path_str(owner, "metadata.uid")}};
    for (size_t i = 0; i < sizeof facts / sizeof facts[0]; i++)
        if (!str_eq(json_path_str(spec, facts[i].field), facts[i].value))
            return refuse(w, "spec.%s must be \"" STR_FMT "\", to match the running pod", facts[i].field,
                          STR_ARG(facts[i].value));
    if (!projects(pod, "podCertificate", json_path_cstr(spec, "signerName")))
        return refuse(w, "spec.signerName: the pod has no podCertificate volume of this signer");
    return 0;
}

static int request_node_certificate(struct write *w)
{
    const struct str signer = json_path_str(w->object, "spec.signerName"),
                     encoded = json_path_str(w->object, "spec.request");
    if (!str_is(signer, "kubernetes.io/kubelet-serving") &&
        !str_is(signer, "kubernetes.io/kube-apiserver-client-kubelet"))
        return 0;
    struct csr_info *info = arena_zalloc(w->a, sizeof *info);
    char *pem = arena_zalloc(w->a, encoded.n + 4);
    struct err err = {0};
    size_t n;
    if (!info || !pem)
        return fail_memory(w->r);
    if (base64_decode(pem, &n, encoded) < 0 || csr_parse(str_make(pem, n), info, &err) < 0)
        return refuse(w, "unable to parse csr: %s", err.text);
    return cstr_eq(info->common_name, w->r->user.name)
               ? 0
               : refuse(w, "can only create a node CSR with CN=%s", w->r->user.name);
}

int admit_node_restriction(struct write *w)
{
    const char *node = node_of_user(&w->r->user);
    const char *group = schema_resource_group(w->resource),
               *plural = schema_resource_plural(w->resource);
    if (!node || !api_plugin_is_on(w->api, PLUGIN_NODE_RESTRICTION))
        return 0;
    if (!node[0])
        return refuse(w, "could not determine node from user \"%s\"", w->r->user.name);
    if (cstr_eq(group, "coordination.k8s.io") && cstr_eq(plural, "leases"))
        return write_lease(w, node);
    if (cstr_eq(group, "storage.k8s.io") && cstr_eq(plural, "csinodes"))
        return str_is(w->name, node)
                   ? 0
                   : refuse(w, "can only access CSINode with the same name as the requesting node");
    if (cstr_eq(group, "resource.k8s.io") && cstr_eq(plural, "resourceslices"))
        return str_is(json_path_str(w->is_delete ? w->old : w->object, "spec.nodeName"), node)
                   ? 0
                   : refuse(w, "can only %s ResourceSlice with the same NodeName as the requesting "
                               "node", w->is_create ? "create" : "delete");
    if (cstr_eq(group, "certificates.k8s.io") && cstr_eq(plural, "podcertificaterequests"))
        return request_certificate(w, node);
    if (cstr_eq(group, "certificates.k8s.io") && cstr_eq(plural, "certificatesigningrequests"))
        return w->is_create ? request_node_certificate(w) : 0;
    if (cstr_eq(group, "machine.keelson.dev") && cstr_eq(plural, "nodemachines"))
        return write_machine(w, node);
    if (group[0])
        return 0;
    if (cstr_eq(plural, "pods"))
        return write_pod(w, node);
    if (cstr_eq(plural, "nodes"))
        return write_node(w, node);
    if (cstr_eq(plural, "persistentvolumeclaims"))
        return write_claim(w, node);
    if (cstr_eq(plural, "persistentvolumes"))
        return write_volume(w, node);
    if (cstr_eq(plural, "serviceaccounts") && cstr_eq(w->subresource, "token"))
        return take_token(w, node);
    return 0;
}
