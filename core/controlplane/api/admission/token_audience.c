/* See token_audience.h. */
#include "controlplane/api/admission/token_audience.h"

#include "controlplane/api/auth/auth.h"
#include "controlplane/api/object.h"
#include "controlplane/api/status.h"
#include "kube/volume/storage.h"

/* "" if the pod's volume is not a CSI volume. */
static struct str driver_of(struct write *w, const struct json *pod, const struct json *volume)
{
    struct str name = storage_claim_name(w->a, pod, volume);
    if (!name.n)
        return json_path_str(volume, "csi.driver");
    const struct json *claim =
        object_load(w->api, w->a, "", "persistentvolumeclaims", w->ns, name, NULL);
    name = json_path_str(claim, "spec.volumeName");
    return json_path_str(object_load(w->api, w->a, "", "persistentvolumes", STR(""), name, NULL),
                         "spec.csi.driver");
}

static bool driver_requests(struct write *w, struct str name, struct str audience)
{
    const struct json *driver =
        object_load(w->api, w->a, "storage.k8s.io", "csidrivers", STR(""), name, NULL);
    for (const struct json *t = json_first(json_path(driver, "spec.tokenRequests")); t; t = t->next)
        if (str_eq(json_path_str(t, "audience"), audience))
            return true;
    return false;
}

static bool pod_requests(struct write *w, const struct json *pod, struct str audience)
{
    const struct json *first = json_first(json_path(pod, "spec.volumes"));
    for (const struct json *v = first; v; v = v->next)
        for (const struct json *s = json_first(json_path(v, "projected.sources")); s; s = s->next)
            if (json_get(s, "serviceAccountToken") &&
                str_eq(json_path_str(s, "serviceAccountToken.audience"), audience))
                return true;
    for (const struct json *v = first; v; v = v->next)
        if (driver_requests(w, driver_of(w, pod, v), audience))
            return true;
    return false;
}

static bool granted(struct write *w, const struct json *pod, const char *audience)
{
    const struct auth_ask ask = {.user = &w->r->user,
                                 .verb = "request-serviceaccounts-token-audience",
                                 .is_resource = true,
                                 .group = "",
                                 .version = "v1",
                                 .resource = audience,
                                 .subresource = "",
                                 .ns = json_path_cstr(pod, "metadata.namespace"),
                                 .name = arena_strndup(w->a, w->name.p, w->name.n),
                                 .path = ""};
    return ask.name && auth_allows(w->r, &ask, NULL);
}

int admit_token_audience(struct write *w, const struct json *pod)
{
    const struct json *audiences = json_path(w->object, "spec.audiences");
    const struct json *audience = json_first(audiences);
    const char *why = "node may only request 0 or 1 audiences";
    if (json_count(audiences) <= 1) {
        if (pod_requests(w, pod, json_str(audience)) || granted(w, pod, json_cstr(audience)))
            return 0;
        why = arena_printf(w->a,
                           "audience \"%s\" not found in pod spec volume, %s is not authorized to "
                           "request tokens for this audience",
                           json_cstr(audience), w->r->user.name);
    }
    return w->a->failed ? fail_memory(w->r) : fail_forbidden(w->r, w->resource, w->name, why);
}
