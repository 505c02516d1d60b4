/* See pod_references.h. Each check returns NULL or the reason for a rejection. */
#include "controlplane/api/admission/pod_references.h"

#include "controlplane/api/auth/node_graph.h"
#include "controlplane/api/object.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "lib/base/map.h"
#include "lib/ipc/disable.h"

#define NOT_ALLOWED "=\"%s\" is not allowed because service account %s does not reference that "

struct search {
    enum node_reach wanted;
    bool found;
};

static void on_reference(void *ctx, enum node_reach what, struct str name)
{
    struct search *s = ctx;
    (void)name;
    s->found |= what == s->wanted;
}

static bool references(const struct json *pod, enum node_reach what)
{
    struct search s = {.wanted = what};
    node_graph_names(pod, on_reference, &s);
    return s.found;
}

/* As a volume, or in a projected one. */
static bool has_source(const struct json *pod, const char *type)
{
    for (const struct json *v = json_first(json_path(pod, "spec.volumes")); v; v = v->next) {
        if (json_get(v, type))
            return true;
        for (const struct json *s = json_first(json_path(v, "projected.sources")); s; s = s->next)
            if (json_get(s, type))
                return true;
    }
    return false;
}

const char *pod_referenced_resource(const struct json *pod)
{
    static const char *const sources[][2] = {
        {"csi", "csidrivers (via CSI volumes)"},
        {"glusterfs", "endpoints (via glusterFS volumes)"},
        {"persistentVolumeClaim", "persistentvolumeclaims"},
        {"ephemeral", "persistentvolumeclaims (via ephemeral volumes)"},
        {"serviceAccountToken", "serviceaccounts (via projected volumes)"},
        {"clusterTrustBundle", "clustertrustbundles"},
        {"podCertificate", "podcertificates"},
    };
    if (references(pod, NODE_ACCOUNT))
        return "serviceaccounts";
    if (references(pod, NODE_SECRET))
        return "secrets";
    if (references(pod, NODE_CONFIG_MAP))
        return "configmaps";
    if (json_count(json_path(pod, "spec.resourceClaims"))) /* templates too: CVE-2025-4563 */
        return "resourceclaims";
    for (size_t i = 0; i < sizeof sources / sizeof sources[0]; i++)
        if (has_source(pod, sources[i][0]))
            return sources[i][1];
    return NULL;
}

static const char *check_mirror(const struct json *pod)
{
    if (references(pod, NODE_ACCOUNT))
        return "a mirror pod may not reference service accounts";
    if (references(pod, NODE_SECRET))
        return "a mirror pod may not reference secrets";
    return has_source(pod, "serviceAccountToken")
               ? "a mirror pod may not use ServiceAccountToken volume projections"
               : NULL;
}

/* ---- mountable secrets ---- */

struct mountable {
    struct arena *a;
    const char *account;
    struct map secrets, pull_secrets;
};

static bool limits_secrets(const struct json *account)
{
    static const char *const true_values[] = {"true", "True", "TRUE", "t", "T", "1"};
    const struct json *value = json_get(json_path(account, "metadata.annotations"),
                                        "kubernetes.io/enforce-mountable-secrets");
    for (size_t i = 0; value && i < sizeof true_values / sizeof true_values[0]; i++)
        if (str_is(json_str(value), true_values[i]))
            return true;
    return false;
}

static void add_names(struct arena *a, const struct json *list, struct map *names)
{
    for (struct json *item = json_first(list); item; item = item->next)
        a->failed |= map_set(names, json_path_str(item, "name"), item, NULL) < 0;
}

/* The name at `path`, if there is one and it is not allowed. */
static const char *unlisted(struct map *allowed, const struct json *item, const char *path)
{
    const struct str name = json_path_str(item, path);
    return name.n && !map_get(allowed, name) ? name.p : NULL;
}

static const char *check_containers(struct mountable *m, const struct json *list, const char *kind)
{
    for (const struct json *c = json_first(list); c; c = c->next) {
        const char *container = json_path_cstr(c, "name"), *secret;
        for (const struct json *e = json_first(json_get(c, "env")); e; e = e->next)
            if ((secret = unlisted(&m->secrets, e, "valueFrom.secretKeyRef.name")))
                return arena_printf(
                    m->a, "%s %s with envVar %s referencing secret.secretName" NOT_ALLOWED "secret",
                    kind, container, json_path_cstr(e, "name"), secret, m->account);
        for (const struct json *e = json_first(json_get(c, "envFrom")); e; e = e->next)
            if ((secret = unlisted(&m->secrets, e, "secretRef.name")))
                return arena_printf(
                    m->a, "%s %s with envFrom referencing secret.secretName" NOT_ALLOWED "secret",
                    kind, container, secret, m->account);
    }
    return NULL;
}

static const char *check_new_pod(struct mountable *m, const struct json *spec)
{
    const char *secret;
    unsigned i = 0;
    for (const struct json *v = json_first(json_get(spec, "volumes")); v; v = v->next)
        if ((secret = unlisted(&m->secrets, v, "secret.secretName")))
            return arena_printf(m->a, "volume with secret.secretName" NOT_ALLOWED "secret", secret,
                                m->account);
    for (const struct json *s = json_first(json_get(spec, "imagePullSecrets")); s; s = s->next, i++)
        if ((secret = unlisted(&m->pull_secrets, s, "name")))
            return arena_printf(m->a, "imagePullSecrets[%u].name" NOT_ALLOWED "imagePullSecret", i,
                                secret, m->account);
    const char *why = check_containers(m, json_get(spec, "initContainers"), "init container");
    return why ? why : check_containers(m, json_get(spec, "containers"), "container");
}

/* Nothing would create it. Under envtest the whole plugin is off, unless a suite asks for
 * upstream's. */
bool pod_may_lack_account(const struct write *w, struct str name)
{
    return str_is(name, "default") && !w->api->envtest &&
           disable_has_controller(w->api->disabled, "serviceaccount");
}

static const char *check_secrets(struct write *w, const char *name)
{
    const struct json *spec = json_get(w->object, "spec");
    const struct json *account =
        object_load_lazily(w->api, w->a, "", "serviceaccounts", w->ns, str_of(name));
    if (!account && pod_may_lack_account(w, str_of(name)))
        return NULL;
    if (!account)
        return arena_printf(w->a,
                            "error looking up service account " STR_FMT
                            "/%s: serviceaccount \"%s\" not found",
                            STR_ARG(w->ns), name, name);
    if (!limits_secrets(account))
        return NULL;
    struct mountable m = {.a = w->a, .account = name};
    add_names(w->a, json_get(account, "secrets"), &m.secrets);
    add_names(w->a, json_get(account, "imagePullSecrets"), &m.pull_secrets);
    const char *why = w->is_create ? check_new_pod(&m, spec)
                                   : check_containers(&m, json_get(spec, "ephemeralContainers"),
                                                      "ephemeral container");
    map_done(&m.secrets, NULL);
    map_done(&m.pull_secrets, NULL);
    return why;
}

int admit_pod_credentials(struct write *w)
{
    if ((!w->is_create && !cstr_eq(w->subresource, "ephemeralcontainers")) ||
        !cstr_eq(schema_resource_plural(w->resource), "pods") ||
        schema_resource_group(w->resource)[0])
        return 0;
    const char *why =
        json_get(json_path(w->object, "metadata.annotations"), "kubernetes.io/config.mirror")
            ? check_mirror(w->object)
            : check_secrets(w, json_path_cstr(w->object, "spec.serviceAccountName"));
    if (w->a->failed)
        return fail_memory(w->r);
    return why ? fail_forbidden(w->r, w->resource, w->name, why) : 0;
}
