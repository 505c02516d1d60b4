/* The order of admission; each may change the object or answer the request. */
#include "api/admission/pod_references.h"
#include "api/admission/pod_resize.h"
#include "api/admission/release_skew.h"
#include "api/write.h"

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

/* As upstream's: what changes the object comes before what only judges it. */
static int (*const steps[])(struct write *w) = {
    admit_namespace,       admit_node_access,      admit_node_taint, admit_limit_ranger,
    admit_service_account, admit_priority,         admit_tolerations, admit_topology_labels,
    /* of storage and networking */
    admit_default_storage_class, admit_storage_object_in_use_protection,
    admit_default_ingress_class, admit_gateway_addresses, admit_runtime_class,
};

int admit(struct write *w)
{
    int rc = 0;
    for (size_t i = 0; i < sizeof steps / sizeof steps[0] && rc == 0; i++)
        rc = steps[i](w);
    return rc;
}

int admit_result(struct write *w)
{
    int rc = w->is_create ? 0 : admit_node_restriction(w);
    rc = rc ? rc : admit_pod_security(w);
    rc = rc ? rc : admit_external_ips(w);
    rc = rc ? rc : admit_release_skew(w);
    return rc ? rc : admit_owner_references(w);
}

int admit_validated(struct write *w)
{
    int rc = admit_limit_ranger_validated(w);
    rc = rc ? rc : admit_pod_credentials(w);
    rc = rc ? rc : admit_persistent_volume_claim_resize(w);
    rc = rc ? rc : admit_pod_resize(w);
    return rc ? rc : admit_runtime_class_validated(w);
}
