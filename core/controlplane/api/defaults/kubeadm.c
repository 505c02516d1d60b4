/* The ConfigMaps that `kubeadm join` reads. Users may edit them. See
 * controlplane/api/default_objects.h. */
#include "controlplane/api/default_objects.h"
#include "controlplane/api/server.h"
#include "lib/base/kubernetes.h"

static void add_map(struct defaults *d, const char *name, const char *key, const char *text)
{
    struct arena *a = d->arena;
    struct json *map = json_new(a, JSON_OBJECT);
    json_set_cstr(a, json_object_at(a, map, "metadata"), "name", name);
    if (text)
        json_set_cstr(a, json_object_at(a, map, "data"), key, text);
    defaults_add(d, &(struct default_object){"", "configmaps", "kube-system", name, .object = map});
}

static const char *cidrs(struct arena *a, const struct net_prefix *four,
                         const struct net_prefix *six)
{
    char first[NET_PREFIX_TEXT], second[NET_PREFIX_TEXT];
    const bool both = six && six->addr.family;
    const char *text = arena_printf(a, "%s%s%s", net_prefix_format(four, first), both ? "," : "",
                                    both ? net_prefix_format(six, second) : "");
    return text ? text : "";
}

/* Block YAML, since installers of network plugins search it for "podSubnet: ". */
static const char *cluster_configuration(struct arena *a, const struct api *api)
{
    const struct cluster_net *c = &api->cluster;
    return arena_printf(a,
                        "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\n"
                        "kubernetesVersion: " KUBERNETES_VERSION "\n"
                        "networking:\n  dnsDomain: %s\n  podSubnet: %s\n  serviceSubnet: %s\n",
                        c->domain, cidrs(a, &c->pods, &c->pods6),
                        cidrs(a, &c->services, c->pods6.addr.family ? &c->services6 : NULL));
}

/* The API servers verify a kubelet's certificate, so it must not sign its own. */
static const char *kubelet_configuration(struct arena *a, const struct api *api)
{
    const struct net_addr dns = cluster_net_dns(&api->cluster);
    char text[NET_ADDR_TEXT];
    return arena_printf(a,
                        "apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\n"
                        "clusterDNS:\n- %s\nclusterDomain: %s\nresolvConf: /etc/resolv.conf\n"
                        "serverTLSBootstrap: true\n",
                        net_addr_format(&dns, false, text), api->cluster.domain);
}

void defaults_add_kubeadm(struct defaults *d)
{
    add_map(d, "kubeadm-config", "ClusterConfiguration", cluster_configuration(d->arena, d->api));
    add_map(d, "kubelet-config", "kubelet", kubelet_configuration(d->arena, d->api));
}
