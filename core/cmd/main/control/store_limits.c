/* See store_limits.h. */
#include "cmd/main/control/store_limits.h"

#include "controlplane/api/problems.h"

enum {
    HISTORY_AGE_MS = 5 * 60 * 1000,
    HISTORY_BYTES = 16 * 1024 * 1024,
    RESERVE_SLACK_BYTES = 4 * 1024 * 1024,
};

/* What explains a full disk, keeps nodes alive, or has to exist before the controllers of a new
 * release start. */
static const char *const essential_prefixes[] = {"!",
                                                 "/core/events/",
                                                 "/coordination.k8s.io/leases/",
                                                 "/certificates.k8s.io/certificatesigningrequests/",
                                                 "/core/configmaps/kube-system/",
                                                 "/core/serviceaccounts/kube-system/",
                                                 "/rbac.authorization.k8s.io/",
                                                 "/flowcontrol.apiserver.k8s.io/",
                                                 NULL};

/* Percent of the reserve. Each class stops early enough to leave room for the next. */
enum { EVENTS = 25, WORKLOADS = 60, REPAIRS = 80 };

static const struct store_reserved quota_reserve[] = {
    {"/core/events/", EVENTS},

    {"/core/pods/", WORKLOADS},
    {"/core/endpoints/", WORKLOADS},
    {"/core/persistentvolumeclaims/", WORKLOADS},
    {"/core/persistentvolumes/", WORKLOADS},
    {"/apps/controllerrevisions/", WORKLOADS},
    {"/apps/replicasets/", WORKLOADS},
    {"/batch/jobs/", WORKLOADS},
    {"/certificates.k8s.io/podcertificaterequests/", WORKLOADS},
    {"/discovery.k8s.io/", WORKLOADS},
    {"/resource.k8s.io/", WORKLOADS},
    {"/storage.k8s.io/volumeattachments/", WORKLOADS},

    {"!", REPAIRS},
    {"/core/configmaps/kube-public/", REPAIRS},
    {"/core/configmaps/kube-system/", REPAIRS},
    {"/core/nodes/", REPAIRS},
    {"/core/secrets/kube-system/", REPAIRS},
    {"/core/serviceaccounts/kube-system/", REPAIRS},
    {"/certificates.k8s.io/certificatesigningrequests/", REPAIRS},
    {"/coordination.k8s.io/leases/", REPAIRS},
    {"/flowcontrol.apiserver.k8s.io/", REPAIRS},
    {"/machine.keelson.dev/", REPAIRS},
    {"/rbac.authorization.k8s.io/", REPAIRS},
    {"/storage.k8s.io/csinodes/", REPAIRS},
    {NULL, 0},
};

void store_limits_set(struct store_options *o, const struct role_env *env)
{
    o->quota_bytes = env->start.store_quota_bytes;
    o->quota_reserved = quota_reserve;
    o->reserve_slack_bytes = RESERVE_SLACK_BYTES;
    o->essential_prefixes = essential_prefixes;
    o->history_age_ms = HISTORY_AGE_MS;
    o->history_bytes = HISTORY_BYTES;
    o->election_timeout_ms = (uint32_t)json_path_i64(env->settings, "store.election_timeout_ms", 0);
}

void quota_report(void *api, bool reached, const char *message)
{
    if (message)
        api_problem_set(api, "store-quota", reached ? API_PROBLEM : API_WARNING, "%s", message);
    else
        api_problem_clear(api, "store-quota");
}
