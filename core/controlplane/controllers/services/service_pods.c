/* Services and the pods that they select. See service_pods.h. */
#include "controlplane/controllers/services/service_pods.h"

int service_unit_start(struct ctl *c, size_t size, const char *name, controller_reconcile_fn *reconcile,
                       struct service_unit **ret_unit)
{
    struct ctl_unit *u;
    int rc = ctl_unit_new(c, size, name, reconcile, &u);
    if (rc < 0)
        return rc;
    struct service_unit *s = (struct service_unit *)u;
    rc = ctl_unit_listen(u, "/api/v1/services", ctl_enqueue_self, &s->services);
    if (rc == 0)
        rc = ctl_unit_cache(u, "/api/v1/namespaces", &s->namespaces);
    if (rc == 0)
        rc = selecting_init(&s->selecting);
    if (rc == 0)
        *ret_unit = s;
    return rc;
}

bool service_may_create(const struct service_unit *u, const char *ns)
{
    const struct object *o = cache_get(u->namespaces, "", ns);
    return !o || !o->deleting;
}

bool service_selects(const struct json *service)
{
    return json_count(json_path(service, "spec.selector")) &&
           !cstr_eq(json_path_cstr(service, "spec.type"), "ExternalName");
}

const char *service_family(const struct json *service, uint32_t place)
{
    const char *family = json_cstr(json_at(json_path(service, "spec.ipFamilies"), place));
    return family[0] || place ? family : "IPv4";
}

const char *service_pod_address(const struct json *pod, const char *family)
{
    const char *const ips[] = {json_path_cstr(pod, "status.podIP"),
                               json_path_cstr(json_at(json_path(pod, "status.podIPs"), 1), "ip")};
    for (size_t i = 0; i < sizeof ips / sizeof ips[0] && !ctl_pod_finished(pod); i++)
        if (ips[i][0] && cstr_eq(family, strchr(ips[i], ':') ? "IPv6" : "IPv4"))
            return ips[i];
    return NULL;
}

struct backend *backend_new(const struct json *address, struct port_set *ports, bool ready)
{
    CLEANUP_FREE char *text = ctl_text(address);
    struct backend *b = text && ports ? mem_zalloc(sizeof *b + strlen(text) + 1) : NULL;
    if (!b) {
        port_set_unref(ports);
        return NULL;
    }
    list_init(&b->link);
    b->ready = ready;
    b->ports = ports;
    memcpy(b->address, text, strlen(text) + 1);
    return b;
}

void backend_free(struct backend *b)
{
    if (b)
        port_set_unref(b->ports);
    mem_free(b);
}

bool backend_same(const struct backend *a, const struct backend *b)
{
    if (!a || !b)
        return a == b;
    return a->ready == b->ready && cstr_eq(a->address, b->address) && a->ports == b->ports;
}

struct json *service_target_ref(struct arena *a, const struct json *pod)
{
    struct json *r = json_new(a, JSON_OBJECT);
    json_set_cstr(a, r, "kind", "Pod");
    json_set_str(a, r, "name", json_path_str(pod, "metadata.name"));
    json_set_str(a, r, "namespace", json_path_str(pod, "metadata.namespace"));
    json_set_str(a, r, "uid", json_path_str(pod, "metadata.uid"));
    return r;
}

bool service_names_pod(const struct json *service, const struct json *pod)
{
    return json_path_cstr(pod, "spec.hostname")[0] &&
           cstr_eq(json_path_cstr(pod, "spec.subdomain"), json_path_cstr(service, "metadata.name"));
}
