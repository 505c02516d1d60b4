/* See host_features.h. */
#include "node/kubelet/status/host_features.h"

#include "kube/health/node.h"
#include "node/kubelet/context.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/qos.h"
#include "node/kubelet/resources/limits.h"
#include "node/kubelet/status/events.h"
#include "node/kubelet/status/register.h"

static uint64_t bit_if(bool holds, enum host_feature_id id)
{
    return holds ? HOST_BIT(id) : 0;
}

static bool has_other_name_servers(const struct node *n)
{
    for (const struct json *f = json_first(json_path(n->o.settings, "dns.forward")); f; f = f->next)
        if (str_is(json_path_str(f, "domain"), "."))
            return true;
    return n->o.resolver_count > 0;
}

/* The runtime does not restart for these settings, so it cannot leave them out itself. */
static uint64_t missing_and_used(const struct node *n)
{
    const uint64_t missing = node_host_findings(n)->missing;
    if (!missing)
        return 0;
    const struct json *network = json_get(n->o.settings, "network");
    const struct str tunnel = json_path_str(network, "tunnel");
    const bool cni = json_path_bool(network, "cni", false);
    const bool encrypts = json_path_bool(network, "encrypt", false);
    const bool automatic = !tunnel.n || str_is(tunnel, "auto");
    bool huge_pages = false;
    for (size_t k = MEMORY_HUGE_2M; k < MEMORY_KINDS; k++)
        huge_pages |= n->memory.huge_bytes[k] > 0;
    return missing &
           ~(bit_if(cni, HOST_VETH) | bit_if(cni, HOST_NFT_BRIDGE) |
             bit_if(encrypts || !(automatic || str_is(tunnel, "vxlan")), HOST_VXLAN) |
             bit_if(!encrypts && !str_is(tunnel, "wireguard"), HOST_WIREGUARD) |
             bit_if(!str_is(json_path_str(n->o.settings, "services.mode"), "ipvs"), HOST_IPVS) |
             bit_if(has_other_name_servers(n), HOST_NAME_SERVER) |
             bit_if(!huge_pages, HOST_CGROUP_HUGETLB));
}

void host_features_checked(void *node, const char *findings)
{
    struct node *n = node;
    struct host_findings *f = node_host_findings(n);
    const uint64_t before = f->missing;
    if (cstr_eq(f->text, findings))
        return;
    node_text_set(&f->text, findings);
    f->missing = host_features_missing(f->text);
    if (before & ~f->missing & HOST_CGROUP_LIMITS)
        limits_write_again(n);
    if (!node_recovered(n)) /* recovery does the rest */
        return;
    registration_refresh(n->registration);
    node_pods_wake(n);
}

bool host_features_lack(const struct node *n, enum host_feature_id id)
{
    return missing_and_used(n) & HOST_BIT(id);
}

bool host_features_prevent_ready(const struct node *n)
{
    struct map_iter it;
    void *pod;
    if (!(node_host_findings(n)->missing & host_features_of_severity(HOST_FATAL)))
        return false;
    for (map_iter_init(&n->pods, &it); map_iter_next(&n->pods, &it, NULL, &pod);)
        if (pod_any_running(pod))
            return false;
    return true;
}

static const char *describe(const struct node *n, struct arena *a, uint64_t set)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, HOST_DESCRIPTION_BYTES);
    host_features_describe(node_host_findings(n)->text, set, HEALTH_HOST_SEPARATOR, &text);
    a->failed |= text.failed;
    return arena_printf(a, HEALTH_HOST_LACKS "%s", buf_cstr(&text));
}

const char *host_features_message(const struct node *n, struct arena *a, enum host_severity min)
{
    const uint64_t set = missing_and_used(n) & host_features_of_severity(min);
    return set ? describe(n, a, set) : NULL;
}

static uint64_t needed_by_container(const struct json *spec, const struct json *container)
{
    const bool cpu = qos_limit(spec, container, "cpu", true) > 0;
    const struct json *security = json_get(container, "securityContext");
    uint64_t set =
        bit_if(cpu, HOST_CGROUP_CPU) | bit_if(cpu, HOST_CPU_QUOTA) |
        bit_if(qos_limit(spec, container, "memory", false) > 0, HOST_CGROUP_MEMORY) |
        bit_if(!json_path_bool(security, "privileged", false), HOST_DEVICE_FILTER) |
        bit_if(json_path_bool(security, "allowPrivilegeEscalation", false), HOST_NEW_PRIVILEGES);
    for (size_t k = MEMORY_HUGE_2M; k < MEMORY_KINDS; k++)
        set |= bit_if(qos_limit(spec, container, memory_kinds[k].resource, false) > 0,
                      HOST_CGROUP_HUGETLB);
    for (const struct json *m = json_first(json_get(container, "volumeMounts")); m; m = m->next)
        if (str_is(json_path_str(m, "mountPropagation"), "Bidirectional"))
            set |= HOST_BIT(HOST_SHARED_MOUNT);
    return set;
}

static uint64_t needed_by_pod(const struct step *s)
{
    static const char *const lists[] = {"initContainers", "containers"};
    uint64_t set = host_features_of_severity(HOST_FATAL) | HOST_BIT(HOST_NAMESPACES) |
                   HOST_BIT(HOST_SECCOMP) |
                   bit_if(!json_path_bool(s->spec, "hostUsers", true), HOST_USER_NAMESPACES);
    if (!json_path_bool(s->spec, "hostNetwork", false))
        set |= HOST_BIT(HOST_BRIDGE) | HOST_BIT(HOST_VETH) | HOST_BIT(HOST_NFTABLES) |
               HOST_BIT(HOST_NAT);
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++)
        for (const struct json *c = json_first(json_get(s->spec, lists[i])); c; c = c->next)
            set |= needed_by_container(s->spec, c);
    for (const struct json *v = json_first(json_get(s->spec, "volumes")); v; v = v->next)
        set |= bit_if(json_get(v, "emptyDir") && !json_path_str(v, "emptyDir.medium").n,
                      HOST_DATA_EXEC);
    return set;
}

void host_features_sync(struct step *s)
{
    struct pod *p = s->pod;
    const uint64_t missing = missing_and_used(p->node);
    p->warned_features &= missing;
    if (!missing || !s->spec || (p->state != POD_PREPARING && p->state != POD_RUNNING))
        return;
    const uint64_t set = missing & ~p->warned_features & needed_by_pod(s);
    const char *message = set ? describe(p->node, s->a, set) : NULL;
    if (!message)
        return;
    events_pod(p, NULL, "Warning", "HostFeatureMissing", "%s", message);
    p->warned_features |= set;
}
