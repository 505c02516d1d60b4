/* See extended_claim.h. */
#include "kube/quota/extended_claim.h"

const struct json *quota_claim_owner(const struct quota_item *item)
{
    if (!cstr_eq(item->plural, "resourceclaims") || !cstr_eq(item->group, "resource.k8s.io") ||
        !str_is(json_str(json_get(json_path(item->object, "metadata.annotations"),
                                  QUOTA_EXTENDED_CLAIM)),
                "true"))
        return NULL;
    const struct json *owner = json_first(json_path(item->object, "metadata.ownerReferences"));
    while (owner && !json_path_bool(owner, "controller", false))
        owner = owner->next;
    return owner;
}

struct str quota_claim_of_pod(const struct json *pod)
{
    return json_path_str(pod, "status.extendedResourceClaimStatus.resourceClaimName");
}

void quota_subtract_pod(struct amounts *usage, const struct quota_item *claim,
                        const struct json *pod, bool by_scheduler)
{
    struct amounts of_pod;
    if (!pod ||
        !str_eq(json_path_str(pod, "metadata.uid"),
                json_path_str(quota_claim_owner(claim), "uid")) ||
        !(by_scheduler ||
          str_eq(quota_claim_of_pod(pod), json_path_str(claim->object, "metadata.name"))))
        return;
    amounts_init(&of_pod, usage->arena);
    pod_usage(&(struct quota_item){"", "pods", pod, claim->now_s}, &of_pod);
    amounts_less(usage, &of_pod);
}
