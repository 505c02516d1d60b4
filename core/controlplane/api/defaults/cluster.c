/* The default namespaces, Services, ConfigMaps and classes. See controlplane/api/default_objects.h.
 */
#include "controlplane/api/admission/default_class.h"
#include "controlplane/api/auth/signing/token_usage.h"
#include "controlplane/api/default_objects.h"
#include "controlplane/api/envtest.h"
#include "controlplane/api/object.h"
#include "controlplane/api/server.h"
#include "controlplane/store/format.h"
#include "kube/machine_api/cluster_switch.h"
#include "kube/volume/deleted_volumes.h"
#include "kube/volume/storage.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/time.h"
#include "lib/ipc/disable.h"

#define OBJECT(group_, resource_, ns_, name_, ...) \
    ((struct default_object){group_, resource_, ns_, .name = (name_), __VA_ARGS__})

static const char *const namespaces[] = {"default", "kube-system", "kube-public",
                                         "kube-node-lease"};
enum { NAMESPACES = sizeof namespaces / sizeof namespaces[0], TEMPLATE_BYTES = 1024 };

/* `format` is the object without its name, as JSON with single quotes. Returns its tree. */
static struct json *add(struct defaults *d, struct default_object o, const char *format, ...)
    PRINTF_LIKE(3, 4);
static struct json *add(struct defaults *d, struct default_object o, const char *format, ...)
{
    char text[TEMPLATE_BYTES];
    va_list ap;
    va_start(ap, format);
    STR_MUST_FIT(str_vformat(text, sizeof text, format, ap));
    va_end(ap);
    for (char *c = text; (c = strchr(c, '\''));)
        *c = '"';
    if (json_parse(d->arena, str_of(text), NULL, &o.object, NULL) < 0)
        d->arena->failed = true;
    json_set_path(d->arena, o.object, "metadata.name", json_new_cstr(d->arena, o.name));
    defaults_add(d, &o);
    return o.object;
}

static bool exists(struct defaults *d, struct default_object o)
{
    const struct str key =
        object_key_of(d->arena, o.group, o.resource, str_of(o.ns), str_of(o.name));
    return key.p && store_get(d->api->store, key);
}

/* ---- updates ---- */

static bool differs(const struct json *stored, const struct json *wanted, const char *path)
{
    return !str_eq(json_path_str(stored, path), json_path_str(wanted, path));
}

/* Sets each member of `wanted` other than the metadata. */
static int update_members(struct arena *a, struct json *stored, const struct json *wanted)
{
    bool changed = false;
    for (const struct json *m = json_first(wanted); m; m = m->next) {
        if (str_is(m->key, "metadata") || json_equal(m, json_get_str(stored, m->key)))
            continue;
        json_set_key(a, stored, m->key, json_clone(a, m));
        changed = true;
    }
    return changed;
}

static int update_data(struct arena *a, struct json *stored, const struct json *wanted)
{
    return update_members(a, json_object_at(a, stored, "data"), json_get(wanted, "data"));
}

/* The signatures go with the text that they sign. */
static int update_cluster_info(struct arena *a, struct json *stored, const struct json *wanted)
{
    return differs(stored, wanted, "data.kubeconfig") ? update_members(a, stored, wanted) : 0;
}

/* The API's certificate has that address. */
static int check_cluster_ip(struct arena *a, struct json *stored, const struct json *wanted)
{
    (void)a;
    return differs(stored, wanted, "spec.clusterIP") ? -E_CONFLICT : 0;
}

static int check_slice(struct arena *a, struct json *stored, const struct json *wanted)
{
    if (differs(stored, wanted, "addressType"))
        return -E_CONFLICT;
    return update_members(a, json_object_at(a, json_get(stored, "metadata"), "labels"),
                          json_path(wanted, "metadata.labels"));
}

static int update_slice(struct arena *a, struct json *stored, const struct json *wanted)
{
    const int rc = check_slice(a, stored, wanted);
    return rc < 0 ? rc : rc | update_members(a, stored, wanted);
}

/* ---- objects that are kept ---- */

/* A kubeconfig without users, for nodes that join. controlplane/controllers/access/token_signer.c
 * signs it. */
static void add_cluster_info(struct defaults *d)
{
    struct arena *a = d->arena;
    const struct str ca = str_of(d->api->ca_pem);
    char *ca_data = arena_alloc(a, base64_encoded_size(ca.n));
    if (!ca_data)
        return;
    base64_encode(ca_data, ca.p, ca.n);
    const char *kubeconfig =
        arena_printf(a,
                     "apiVersion: v1\nclusters:\n- cluster:\n    certificate-authority-data: %s\n"
                     "    server: https://%s\n  name: \"\"\ncontexts: null\ncurrent-context: \"\"\n"
                     "kind: Config\npreferences: {}\nusers: null\n",
                     ca_data, d->api->endpoint);
    struct json *map = add(d,
                           OBJECT("", "configmaps", "kube-public", "cluster-info",
                                  .update = update_cluster_info, .upkeep = DEFAULT_RECREATE),
                           "{}");
    if (kubeconfig)
        json_set_path(a, map, "data.kubeconfig", json_new_cstr(a, kubeconfig));
}

/* For aggregated API servers (aggregate/aggregate.h). */
static void add_authentication(struct defaults *d)
{
    struct json *map =
        add(d,
            OBJECT("", "configmaps", "kube-system", "extension-apiserver-authentication",
                   .update = update_data, .upkeep = DEFAULT_ENFORCE),
            "{'data':{'requestheader-allowed-names':'[\\'front-proxy-client\\']',"
            "'requestheader-username-headers':'[\\'X-Remote-User\\']',"
            "'requestheader-uid-headers':'[\\'X-Remote-Uid\\']',"
            "'requestheader-group-headers':'[\\'X-Remote-Group\\']',"
            "'requestheader-extra-headers-prefix':'[\\'X-Remote-Extra-\\']'}}");
    json_set_cstr(d->arena, json_get(map, "data"), "client-ca-file", d->api->ca_pem);
    const char *proxy_ca = format_allows(store_format(d->api->store), GATE_PROXY_CA)
                               ? buf_cstr(&d->api->proxy_ca_pem)
                               : d->api->ca_pem;
    if (proxy_ca[0]) /* otherwise `keys` has not responded yet, and the stored value stays */
        json_set_cstr(d->arena, json_get(map, "data"), "requestheader-client-ca-file", proxy_ca);
}

/* Without a front proxy, upstream publishes only the client CA. */
static void add_client_ca(struct defaults *d)
{
    struct json *map =
        add(d,
            OBJECT("", "configmaps", "kube-system", "extension-apiserver-authentication",
                   .update = update_data, .upkeep = DEFAULT_ENFORCE),
            "{'data':{}}");
    json_set_cstr(d->arena, json_get(map, "data"), "client-ca-file", d->api->ca_pem);
}

static void add_kubernetes(struct defaults *d)
{
    const struct api *api = d->api;
    const struct net_addr ip = cluster_net_api(&api->cluster);
    const unsigned port = api->port;
    /* With several members, controlplane/controllers/nodes/members.c keeps the addresses. */
    const bool alone = store_members(api->store)->count <= 1;
    char text[NET_ADDR_TEXT];
    add(d,
        OBJECT("", "services", "default", "kubernetes", .update = check_cluster_ip,
               .upkeep = DEFAULT_ENFORCE),
        "{'metadata':{'labels':{'component':'apiserver','provider':'kubernetes'}},"
        "'spec':{'clusterIP':'%s',"
        "'ports':[{'name':'https','port':443,'protocol':'TCP','targetPort':%u}]}}",
        net_addr_format(&ip, false, text), port);
    /* The Service is IPv4, and DHCP may be slower than a router advertisement. */
    if (strchr(api->node_addr, ':') || (api->envtest && !api->envtest->endpoints))
        return;
    add(d,
        OBJECT("", "endpoints", "default", "kubernetes", .update = alone ? update_members : NULL,
               .upkeep = DEFAULT_ENFORCE),
        "{'metadata':{'labels':{'endpointslice.kubernetes.io/skip-mirror':'true'}},"
        "'subsets':[{'addresses':[{'ip':'%s'}],"
        "'ports':[{'name':'https','port':%u,'protocol':'TCP'}]}]}",
        api->node_addr, port);
    add(d,
        OBJECT("discovery.k8s.io", "endpointslices", "default", "kubernetes",
               .update = alone ? update_slice : check_slice, .upkeep = DEFAULT_ENFORCE),
        "{'metadata':{'labels':{'kubernetes.io/service-name':'kubernetes'}},'addressType':'IPv4',"
        "'endpoints':[{'addresses':['%s'],'conditions':{'ready':true}}],"
        "'ports':[{'name':'https','port':%u,'protocol':'TCP'}]}",
        api->node_addr, port);
}

/* It only shows the CIDRs (kinds/network/service_ranges.h). */
static void add_service_cidr(struct defaults *d)
{
    const struct api *api = d->api;
    char four[NET_PREFIX_TEXT], six[NET_PREFIX_TEXT];
    add(d,
        OBJECT("networking.k8s.io", "servicecidrs", "", "kubernetes",
               .update = api->dual_stack ? update_members : NULL, .upkeep = DEFAULT_RECREATE),
        "{'spec':{'cidrs':['%s%s%s']}}", net_prefix_format(&api->cluster.services, four),
        api->dual_stack ? "','" : "",
        api->dual_stack ? net_prefix_format(&api->cluster.services6, six) : "");
}

static void add_token_tracking(struct defaults *d)
{
    char now[TIME_TEXT];
    time_format(api_now_us(d->api), now);
    add(d,
        OBJECT("", "configmaps", "kube-system", TOKEN_USAGE_CONFIG_MAP, .upkeep = DEFAULT_RECREATE),
        "{'data':{'since':'%.10s'}}", now);
}

void defaults_add_cluster(struct defaults *d)
{
    static const char switches[] =
        "'annotations':{'" SWITCH_CLASSLESS_INGRESS "':'auto','" SWITCH_NODE_LOAD_BALANCERS
        "':'auto','" SWITCH_OWNER_CHANGES "':'always','" SWITCH_EARLY_EVICTION "':'always'}";
    for (size_t i = 0; i < NAMESPACES; i++)
        add(d, OBJECT("", "namespaces", "", namespaces[i], .upkeep = DEFAULT_RECREATE),
            "{'metadata':{%s}}",
            cstr_eq(namespaces[i], SWITCH_NAMESPACE) && !d->api->envtest ? switches : "");
    if (d->api->ca_pem[0] && d->api->envtest) {
        add_client_ca(d);
    } else if (d->api->ca_pem[0]) {
        add_authentication(d);
        add_cluster_info(d);
    }
    add_kubernetes(d);
    add_service_cidr(d);
    add_token_tracking(d);
}

/* ---- objects that each leader creates once ---- */

/* Controllers keep these, but a new cluster is to accept pods as soon as it is ready. */
static void add_namespace_contents(struct defaults *d, const char *ns)
{
    add(d, OBJECT("", "serviceaccounts", ns, "default"), "{}");
    if (!d->api->ca_pem[0])
        return;
    struct json *map = add(d, OBJECT("", "configmaps", ns, "kube-root-ca.crt"),
                           "{'metadata':{'annotations':{'kubernetes.io/description':'Contains a CA "
                           "bundle that can be used to verify the kube-apiserver.'}},'data':{}}");
    json_set_cstr(d->arena, json_get(map, "data"), "ca.crt", d->api->ca_pem);
}

/* Each node serves this address itself, so the Service only reserves and names it. */
static void add_dns(struct defaults *d)
{
    const struct net_addr ip = cluster_net_dns(&d->api->cluster);
    char text[NET_ADDR_TEXT];
    add(d, OBJECT("", "services", "kube-system", "kube-dns"),
        "{'metadata':{'labels':{'k8s-app':'kube-dns','kubernetes.io/cluster-service':'true',"
        "'kubernetes.io/name':'CoreDNS'},"
        "'annotations':{'keelson.dev/served-by':'each node answers on this address itself'}},"
        "'spec':{'clusterIP':'%s','ports':["
        "{'name':'dns','port':53,'protocol':'UDP','targetPort':53},"
        "{'name':'dns-tcp','port':53,'protocol':'TCP','targetPort':53}]}}",
        net_addr_format(&ip, false, text));
}

/* An upgrade must not give a class to the claims of a cluster that has chosen no default. */
static bool becomes_default(struct defaults *d, const struct default_object *class)
{
    return format_allows(store_format(d->api->store), GATE_DELETED_VOLUMES)
               ? !default_storage_class(d->api, d->arena)
               : !defaults_any_stored(d, class->group, class->resource);
}

/* A ConfigMap records that the class was created, so that it stays deleted if a user deletes it. */
static void add_storage_class(struct defaults *d)
{
    const struct default_object class = OBJECT("storage.k8s.io", "storageclasses", "", "local");
    const struct default_object record = OBJECT("", "configmaps", "kube-system", DEFAULTS_RECORD);
    if (exists(d, record))
        return;
    if (exists(d, class))
        add(d, record,
            "{'metadata':{'annotations':{'kubernetes.io/description':'What the first start has "
            "made once. It is not made again.'}},'data':{'storageclass':'local'}}");
    else
        add(d, class,
            "{'metadata':{'annotations':{'storageclass.kubernetes.io/is-default-class':'%s'%s}},"
            "'provisioner':'" STORAGE_LOCAL "','reclaimPolicy':'Delete',"
            "'allowVolumeExpansion':true,'volumeBindingMode':'WaitForFirstConsumer'}",
            becomes_default(d, &class) ? "true" : "false",
            format_allows(store_format(d->api->store), GATE_DELETED_VOLUMES)
                ? ",'" STORAGE_KEEP_DELETED "':'true'"
                : "");
}

static void add_priority_classes(struct defaults *d)
{
    add(d, OBJECT("scheduling.k8s.io", "priorityclasses", "", "system-node-critical"),
        "{'value':2000001000,'description':"
        "'Used for system critical pods that must not be moved from their current node.'}");
    add(d, OBJECT("scheduling.k8s.io", "priorityclasses", "", "system-cluster-critical"),
        "{'value':2000000000,'description':'Used for system critical pods that must run in the "
        "cluster, but can be moved to another node if necessary.'}");
}

void defaults_add_initial(struct defaults *d)
{
    add_priority_classes(d);
    if (d->api->envtest)
        return;
    for (size_t i = 0; i < NAMESPACES; i++)
        add_namespace_contents(d, namespaces[i]);
    defaults_add_kubeadm(d);
    if (!disable_has(d->api->disabled, PART_DNS))
        add_dns(d);
    if (!disable_has(d->api->disabled, PART_LOCAL_STORAGE))
        add_storage_class(d);
}
