/* See system_writes.h. */
#include "controlplane/api/admission/system_writes.h"

#include "controlplane/api/auth/signing/token_usage.h"
#include "controlplane/api/local.h"
#include "controlplane/api/problems.h"
#include "controlplane/api/server.h"
#include "lib/base/str_buffer.h"

#define ACCOUNT(name) "system:serviceaccount:kube-system:" name
#define SERVER        "system:apiserver"
#define NODE          "system:node:*"
#define JOINER        "system:bootstrap:*"
#define RBAC          "rbac.authorization.k8s.io"
#define MACHINE       "machine.keelson.dev"
#define CERTIFICATES  "certificates.k8s.io"

enum {
    MAX_WARNINGS = 16,
    WARNING_MS = 20 * 60 * 1000, /* longer than a controller's backoff */
    HEARTBEAT_MS = 60 * 1000,
    GAVE_UP_US = 4 * 1000 * 1000, /* shorter than any client's timeout */
    KEY_BYTES = 512,
};

/* In both tables, a text that ends with "*" is a prefix. */
static const struct exemption {
    const char *user, *operation, *group, *resource, *name;
} exemptions[] = {
    /* Membership, and the progress of requests that were admitted when a user made them. */
    {SERVER, "UPDATE", MACHINE, "*", "*"},
    {ACCOUNT("member-controller"), "*", MACHINE, "members", "*"},
    {ACCOUNT("machine-reset-controller"), "DELETE", MACHINE, "members", "*"},
    {ACCOUNT("node-rename-controller"), "*", MACHINE, "members", "*"},
    {ACCOUNT("local-volumes-controller"), "UPDATE", MACHINE, "replicatedvolumes", "*"},
    {ACCOUNT("backup-controller"), "UPDATE", MACHINE, "backups", "*"},
    {ACCOUNT("ca-rotation-controller"), "*", MACHINE, "keyrotations", "*"},
    {ACCOUNT("configuration-controller"), "UPDATE", MACHINE, "*", "*"},
    {ACCOUNT("revocation-controller"), "UPDATE", MACHINE, "nodemachines", "*"},
    {ACCOUNT("upgrade-controller"), "*", MACHINE, "*", "*"},
    /* The role label, and the annotations that announce a new CA or signing key. */
    {SERVER, "UPDATE", "", "nodes", "*"},
    {ACCOUNT("member-controller"), "UPDATE", "", "nodes", "*"},
    {ACCOUNT("ca-rotation-controller"), "UPDATE", "", "nodes", "*"},
    /* The API's addresses, its CA, and the signatures that joining nodes check. */
    {SERVER, "UPDATE", "", "endpoints", "kubernetes"},
    {SERVER, "UPDATE", "discovery.k8s.io", "endpointslices", "kubernetes"},
    {ACCOUNT("member-controller"), "UPDATE", "", "endpoints", "kubernetes"},
    {ACCOUNT("member-controller"), "UPDATE", "discovery.k8s.io", "endpointslices", "kubernetes"},
    {SERVER, "UPDATE", "", "configmaps", "cluster-info"},
    {SERVER, "UPDATE", "", "configmaps", "extension-apiserver-authentication"},
    {ACCOUNT("bootstrap-signer"), "UPDATE", "", "configmaps", "cluster-info"},
    {ACCOUNT("root-ca-cert-publisher"), "UPDATE", "", "configmaps", "kube-root-ca.crt"},
    {SERVER, "*", CERTIFICATES, "clustertrustbundles", "kubernetes.io:kube-apiserver-serving:*"},
    /* An upgrade writes these, under policies that do not expect them. */
    {SERVER, "CREATE", "", "configmaps", TOKEN_USAGE_CONFIG_MAP},
    {SERVER, "CREATE", RBAC, "*", "system:cluster-trust-bundle-discovery"},
    {SERVER, "UPDATE", RBAC, "clusterroles", "system:monitoring"},
    {SERVER, "UPDATE", RBAC, "clusterroles", "system:node"},
    {SERVER, "UPDATE", RBAC, "clusterroles", "system:aggregate-to-*"},
    {SERVER, "CREATE", "", "configmaps", "kubeadm-config"},
    {SERVER, "CREATE", "", "configmaps", "kubelet-config"},
    {SERVER, "*", RBAC, "*", "keelson:*"},
    /* Without its record, a manifest would be applied again and again. */
    {"keelson:manifests", "UPDATE", "", "secrets", "keelson-manifest-*"},
    {"keelson:manifests", "CREATE", "", "secrets", "keelson-manifest-*"},
    /* The rights of the controllers and the scheduler, which a release may extend. */
    {SERVER, "*", RBAC, "*", "system:controller:*"},
    {SERVER, "*", RBAC, "*", "system:kube-controller-manager"},
    {SERVER, "*", RBAC, "*", "system:kube-scheduler"},
    {SERVER, "*", RBAC, "*", "system:volume-scheduler"},
    {SERVER, "*", RBAC, "*", "system::leader-locking-*"},
};

static const struct watched {
    const char *user, *group, *resource, *name, *purpose;
    int http; /* is reported even if it comes from neither a webhook nor a policy */
} watched[] = {
    {JOINER, CERTIFICATES, "*", "*", "joining", 0},
    {JOINER, MACHINE, "members", "*", "joining", 0},
    {ACCOUNT("bootstrap-signer"), "", "configmaps", "*", "joining", 422},
    {NODE, CERTIFICATES, "certificatesigningrequests", "*", "certificate renewal", 0},
    {ACCOUNT("certificate-controller"), CERTIFICATES, "*", "*", "issuing certificates", 0},
    {ACCOUNT("root-ca-cert-publisher"), "", "configmaps", "*", "publishing the CA", 422},
    {SERVER, "", "secrets", "*", "key rotation", 422},
    {NODE, "", "nodes", "*", "a node's status", 0},
    {NODE, "", "serviceaccounts", "*", "starting pods", 0},
    {NODE, MACHINE, "nodemachines", "*", "a node's status", 0},
    {NODE, MACHINE, "replicatedvolumes", "*", "replicating volumes", 0},
    {ACCOUNT("local-volumes-controller"), "", "pods", "*", "a volume's failover", 0},
    {NODE, "coordination.k8s.io", "leases", "*", "a node's heartbeat", 403},
    {ACCOUNT("node-controller"), "", "*", "*", "node lifecycle management", 0},
    {ACCOUNT("pod-garbage-collector"), "", "pods", "*", "removing pods", 0},
    {ACCOUNT("upgrade-controller"), "", "*", "*", "an upgrade", 0},
    {ACCOUNT("machine-reset-controller"), "", "nodes", "*", "a reset", 0},
    {ACCOUNT("node-rename-controller"), "", "*", "*", "renaming a node", 0},
    {ACCOUNT("endpointslice-controller"), "discovery.k8s.io", "endpointslices", "kube-dns-*",
     "cluster DNS", 0},
};

static bool matches(const char *pattern, struct str text)
{
    const struct str p = str_of(pattern);
    return str_ends(p, STR("*")) ? str_starts(text, str_make(p.p, p.n - 1)) : str_eq(text, p);
}

static bool is_request(const struct api_request *r, const char *user, const char *group,
                       const char *resource)
{
    return str_is(r->url.group, group) && matches(resource, r->url.resource) &&
           matches(user, str_of(r->user.name)) && !r->crd;
}

bool system_write_is_exempt(const struct hook_request *q)
{
    if (!api_local_sent(q->w->r))
        return false;
    for (size_t i = 0; i < sizeof exemptions / sizeof exemptions[0]; i++) {
        const struct exemption *e = &exemptions[i];
        if (is_request(q->w->r, e->user, e->group, e->resource) &&
            matches(e->operation, str_of(q->operation)) && matches(e->name, q->name))
            return true;
    }
    return false;
}

/* ---- warnings ---- */

struct warning {
    int64_t until_ms;
    char key[KEY_BYTES];
};

static const struct watched *find_watched(const struct api_request *r, char ret_key[KEY_BYTES])
{
    if (!r->resource || !r->user.name || r->dry_run)
        return NULL;
    for (size_t i = 0; i < sizeof watched / sizeof watched[0]; i++) {
        const struct watched *w = &watched[i];
        if (is_request(r, w->user, w->group, w->resource) &&
            str_format(ret_key, KEY_BYTES, "%s " STR_FMT " by %s", r->method, STR_ARG(r->url.path),
                       r->user.name))
            return w;
    }
    return NULL;
}

void system_write_failed(struct api_request *r, int http, const char *message)
{
    char key[KEY_BYTES];
    const struct watched *write = r->write ? find_watched(r, key) : NULL;
    if (!write || !matches(write->name, r->write->name) ||
        (!r->write->hooks && http != write->http))
        return;
    /* Without heartbeats, no Node's status can be trusted. Other rejections must not hide that. */
    const bool heartbeat = cstr_eq(write->resource, "leases") && r->write->hooks;
    const size_t max_count = heartbeat ? 2 * MAX_WARNINGS : MAX_WARNINGS;
    struct map *all = &r->api->rejected_writes;
    struct warning *w = map_get(all, str_of(key));
    if (!w && (all->count >= max_count || !(w = mem_alloc(sizeof *w)) ||
               map_set(all, str_of(key), w, NULL) < 0)) {
        mem_free(w);
        return;
    }
    w->until_ms = loop_now_ms(r->api->loop) + (heartbeat ? HEARTBEAT_MS : WARNING_MS);
    STR_MUST_COPY(w->key, sizeof w->key, str_of(key));
    api_problem_set(r->api, key, heartbeat ? API_PROBLEM : API_WARNING,
                    "%s needs a write that was rejected, %s; %s: %s", write->purpose, key,
                    r->write->hooks ? "exempt it from the policy or webhook" : "remove the cause",
                    message);
    api_problem_about(r->api, key, "Write rejected", schema_resource_plural(r->resource),
                      r->write->ns, r->write->name);
}

static void withdraw(struct api *api, const char *key)
{
    api_problem_clear(api, key);
    mem_free(map_remove(&api->rejected_writes, str_of(key)));
}

void system_write_ended(struct api_request *r)
{
    char key[KEY_BYTES];
    if (!r->status && r->write && r->write->hooks && api_now_us(r->api) - r->began_us > GAVE_UP_US)
        system_write_failed(r, 504, "the client timed out while waiting for a webhook");
    else if (r->api->rejected_writes.count && r->status / 100 == 2 && find_watched(r, key))
        withdraw(r->api, key);
}

static void withdraw_until(struct api *api, int64_t time_ms)
{
    const struct map *all = &api->rejected_writes;
    struct map_iter it;
    void *value;
    for (map_iter_init(all, &it); map_iter_next(all, &it, NULL, &value);) {
        const struct warning *w = value;
        if (time_ms >= w->until_ms)
            withdraw(api, w->key);
    }
}

void system_writes_tick(struct api *api)
{
    withdraw_until(api, loop_now_ms(api->loop));
}

void system_writes_withdraw_all(struct api *api)
{
    withdraw_until(api, INT64_MAX);
}

void system_writes_free(struct api *api)
{
    map_done(&api->rejected_writes, mem_free);
}
