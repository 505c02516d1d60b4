/* The order of admission; each may change the object or answer the request. */
#include "controlplane/api/admission/pod_references.h"
#include "controlplane/api/admission/pod_resize.h"
#include "controlplane/api/admission/release_skew.h"
#include "controlplane/api/envtest.h"
#include "controlplane/api/write.h"

/* An update is checked here as if it changed nothing, so that webhooks never see a node's write to
 * another's object. admit_result checks its changes, without the parts that its resource ignores. */
static int admit_node_access(struct write *w)
{
    struct json *object = w->object;
    w->object = w->is_create ? object : w->old;
    const int rc = admit_node_restriction(w);
    w->object = object;
    return rc;
}

static int run(struct write *w, enum api_plugin plugin, int (*step)(struct write *w))
{
    return api_plugin_is_on(w->api, plugin) ? step(w) : 0;
}

/* As upstream's: what changes the object comes before what only judges it. */
static const struct {
    enum api_plugin plugin;
    int (*step)(struct write *w);
} steps[] = {
    {PLUGIN_NAMESPACE_LIFECYCLE, admit_namespace},
    {PLUGIN_NODE_RESTRICTION, admit_node_access},
    {PLUGIN_TAINT_NODES, admit_node_taint},
    {PLUGIN_LIMIT_RANGER, admit_limit_ranger},
    {PLUGIN_SERVICE_ACCOUNT, admit_service_account},
    {PLUGIN_PRIORITY, admit_priority},
    {PLUGIN_DEFAULT_TOLERATIONS, admit_tolerations},
    {PLUGIN_TOPOLOGY_LABELS, admit_topology_labels},
    {PLUGIN_DEFAULT_STORAGE_CLASS, admit_default_storage_class},
    {PLUGIN_STORAGE_PROTECTION, admit_storage_object_in_use_protection},
    {PLUGIN_DEFAULT_INGRESS_CLASS, admit_default_ingress_class},
    {PLUGIN_EXTERNAL_ADDRESSES, admit_gateway_addresses},
    {PLUGIN_RUNTIME_CLASS, admit_runtime_class},
};

int admit(struct write *w)
{
    int rc = 0;
    for (size_t i = 0; i < sizeof steps / sizeof steps[0] && rc == 0; i++)
        rc = run(w, steps[i].plugin, steps[i].step);
    return rc;
}

int admit_result(struct write *w)
{
    int rc = w->is_create ? 0 : admit_node_restriction(w);
    rc = rc ? rc : run(w, PLUGIN_POD_SECURITY, admit_pod_security);
    rc = rc ? rc : run(w, PLUGIN_EXTERNAL_ADDRESSES, admit_external_ips);
    rc = rc ? rc : admit_release_skew(w);
    return rc ? rc : run(w, PLUGIN_OWNER_REFERENCES, admit_owner_references);
}

int admit_validated(struct write *w)
{
    int rc = run(w, PLUGIN_LIMIT_RANGER, admit_limit_ranger_validated);
    rc = rc ? rc : run(w, PLUGIN_SERVICE_ACCOUNT, admit_pod_credentials);
    rc = rc ? rc : run(w, PLUGIN_CLAIM_RESIZE, admit_persistent_volume_claim_resize);
    rc = rc ? rc : admit_pod_resize(w);
    return rc ? rc : run(w, PLUGIN_RUNTIME_CLASS, admit_runtime_class_validated);
}
