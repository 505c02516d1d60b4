/* See allocation.h. */
#include "node/kubelet/resources/allocation_int.h"

#include "node/kubelet/containers/container.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/qos.h"
#include "node/kubelet/resources/eviction.h"

int allocation_pod_new(struct pod *p, const struct json *spec)
{
    struct pod_allocation *a = p->allocation = mem_zalloc(sizeof *a);
    if (!a || !spec)
        return a ? 0 : -E_NOMEM;
    a->requests.cpu_milli = qos_pod_request(spec, "cpu", true);
    a->requests.memory_bytes = qos_pod_request(spec, "memory", false);
    a->requests.storage_bytes = qos_pod_request(spec, "ephemeral-storage", false);
    for (size_t k = MEMORY_HUGE_2M; k < MEMORY_KINDS; k++)
        a->requests.huge_bytes[k] = qos_pod_request(spec, memory_kinds[k].resource, false);
    a->qos = qos_of(spec);
    qos_cgroup(a->qos, p->uid, a->cgroup, sizeof a->cgroup);
    a->storage_limited = ephemeral_is_limited(spec);
    return 0;
}

void allocation_pod_free(struct pod *p)
{
    struct pod_allocation *a = p->allocation;
    if (!a)
        return;
    mem_free(a->resize.message);
    mem_free(a->resize.limits);
    mem_free(a->resize.writing);
    mem_free(a->resize.own);
    mem_free(a->resize.own_done);
    mem_free(a);
}

int allocation_container_new(struct container *c)
{
    c->allocation = mem_zalloc(sizeof *c->allocation);
    return c->allocation ? 0 : -E_NOMEM;
}

void allocation_container_free(struct container *c)
{
    if (c->allocation)
        mem_free(c->allocation->resources);
    mem_free(c->allocation);
}

enum qos allocation_qos(const struct pod *p)
{
    return p->allocation->qos;
}

const char *allocation_cgroup(const struct pod *p)
{
    return p->allocation->cgroup;
}

const struct pod_requests *allocation_requests(const struct pod *p)
{
    return &p->allocation->requests;
}
