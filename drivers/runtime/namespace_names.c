/* See namespace_names.h. */
#include "drivers/runtime/namespace_names.h"

#include "drivers/cni/named_namespace.h"
#include "drivers/runtime/pod_network.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/log.h"

/* Links of `pods.networks` end only with their namespace. After a rollback to release 0.1.0, a name
 * would keep them and their addresses on the LAN when the pod is gone. */
static bool gets_name(const struct sandbox *p)
{
    return p && p->alive && !p->host_network && !p->joined_count;
}

void namespace_names_add(const struct sandbox *p)
{
    struct err err = {0};
    CLEANUP_FD int fd = p->e->o.show_on_host && gets_name(p) ? pod_network_hold(p) : -1;
    if (fd >= 0 && named_namespace_add(p->uid, fd, &err) < 0)
        log_warn("pod %s/%s: %s", p->namespace, p->name, err.text);
}

void namespace_names_remove(const struct sandbox *p)
{
    struct err err = {0};
    if (p->e->o.show_on_host && named_namespace_remove(p->uid, &err) < 0)
        log_warn("pod %s: %s", p->uid, err.text);
}

static bool keeps(void *engine, const char *uid)
{
    return gets_name(engine_pod(engine, uid));
}

void namespace_names_recover(struct engine *e)
{
    struct err err = {0};
    struct map_iter it;
    void *pod;
    if (!e->o.show_on_host)
        return;
    if (named_namespaces_prepare(&err) < 0 || named_namespaces_prune(keeps, e, &err) < 0)
        log_warn("pods' network namespaces: %s", err.text);
    for (map_iter_init(&e->pods, &it); map_iter_next(&e->pods, &it, NULL, &pod);)
        namespace_names_add(pod);
}
