/* See quota_reserve.h. Each class stops early enough to leave room for the next. */
#include "main/control/quota_reserve.h"

#include "api/problems.h"

enum { EVENTS = 25, WORKLOADS = 60, REPAIRS = 80 };

const struct store_reserved quota_reserve[] = {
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

void quota_report(void *api, bool reached, const char *message)
{
    if (message)
        api_problem_set(api, "store-quota", reached ? API_PROBLEM : API_WARNING, "%s", message);
    else
        api_problem_clear(api, "store-quota");
}
