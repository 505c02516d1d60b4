/* See annotation_values.h. */
#include "controlplane/api/kinds/annotation_values.h"

#include "controlplane/api/kinds/node_selector_values.h"
#include "controlplane/api/local.h"
#include "kube/machine_api/cluster_switch.h"
#include "kube/object_restore/object.h"
#include "kube/volume/deleted_volumes.h"
#include "kube/volume/storage.h"
#include "kube/volume/volume_copy.h"
#include "kube/volume/volume_encryption.h"
#include "lib/codec/names.h"
#include "lib/port/runtime.h"
#include "lib/port/tunnel.h"

#define OWN "machine.keelson.dev/"

/* ---- rules: what is wrong with a value that is not empty, or NULL ---- */

static const char *boolean_rule(struct str value)
{
    return str_is(value, "true") || str_is(value, "false") ? NULL : "must be true or false";
}

static const char *copy_mode_rule(struct str value)
{
    return str_is(value, "consistent") || str_is(value, "live") ? NULL
                                                                : "must be consistent or live";
}

static const char *pause_rule(struct str value)
{
    _Static_assert(STORAGE_LONGEST_PAUSE_S == 30, "the message names it");
    int64_t seconds;
    return str_to_i64(value, &seconds) == 0 && seconds >= 1 && seconds <= STORAGE_LONGEST_PAUSE_S
               ? NULL
               : "must be a number from 1 to 30";
}

static const char *switch_rule(struct str value)
{
    return str_is(value, "auto") || str_is(value, "always") || str_is(value, "never")
               ? NULL
               : "must be auto, always or never";
}

static const char *tunnel_rule(struct str value)
{
    return tunnel_named(value) != TUNNEL_KINDS ? NULL
                                               : "must be auto, vxlan, ipip, gre, udp or wireguard";
}

/* Only the node knows which networks there are. */
static const char *networks_rule(struct str rest)
{
    _Static_assert(RUNTIME_MAX_ADDRS == 4, "the message names it");
    struct str entry, name;
    struct net_addr addr;
    for (int count = 1; rest.n && str_split(&rest, ',', &entry); count++) {
        if (count > RUNTIME_MAX_ADDRS)
            return "may name at most 4 networks";
        if (!str_split(&entry, '=', &name) || !str_trim(name).n ||
            (str_trim(entry).n && net_addr_parse(str_trim(entry), false, &addr) < 0))
            return "must be a list of NETWORK or NETWORK=ADDRESS, separated by commas";
    }
    return NULL;
}

struct annotation {
    const char *key; /* NULL ends a list */
    const char *(*rule)(struct str value);
    bool is_harmless; /* a bad value has always meant "off", so it only gets a warning */
};

static const struct annotation of_any_kind[] = {{OWN "trial-exempt", boolean_rule, true}, {0}};
static const struct annotation of_pod[] = {{OWN "networks", networks_rule, false}, {0}};
static const struct annotation of_claim[] = {{STORAGE_COPY_MODE, copy_mode_rule, false},
                                             {STORAGE_MAX_PAUSE_SECONDS, pause_rule, false},
                                             {STORAGE_ENCRYPTED, boolean_rule, false},
                                             {0}};
static const struct annotation of_volume[] = {
    {STORAGE_ENCRYPTED, boolean_rule, false}, {STORAGE_KEEP_DELETED, boolean_rule, true}, {0}};
static const struct annotation of_service[] = {{OWN "address-pool", names_dns1123_subdomain, false},
                                               {OWN "metallb-annotations", boolean_rule, true},
                                               {0}};
static const struct annotation of_node[] = {{OWN "tunnel", tunnel_rule, false}, {0}};
static const struct annotation of_namespace[] = {{SWITCH_CLASSLESS_INGRESS, switch_rule, true},
                                                 {SWITCH_NODE_LOAD_BALANCERS, switch_rule, true},
                                                 {SWITCH_OWNER_CHANGES, switch_rule, true},
                                                 {0}};

/* ---- where they are ---- */

static bool is_copied(const struct write *w)
{
    if (api_local_sent(w->r) || user_in(&w->r->user, "system:nodes") ||
        str_is(url_param(&w->r->url, "fieldManager"), RESTORE_MANAGER))
        return true;
    for (const struct json *owner = json_first(json_path(w->object, "metadata.ownerReferences"));
         owner && w->is_create; owner = owner->next)
        if (json_path_bool(owner, "controller", false))
            return true;
    return false;
}

/* f: of `object` within the write's object; NULL for that itself. */
static void check(struct write *w, const struct field *f, const struct json *object,
                  const struct annotation *list)
{
    const struct json *all = json_get(json_get(object, "metadata"), "annotations");
    const struct field *at = FIELD(FIELD(f, "metadata"), "annotations");
    for (; all && list->key; list++) {
        const struct json *value = json_get(all, list->key);
        const char *fault = json_str(value).n ? list->rule(json_str(value)) : NULL;
        if (!fault || json_equal(value, json_get(field_value_at(w->old, at), list->key)))
            continue;
        const struct field *member = FIELD_KEY(at, str_of(list->key));
        if (list->is_harmless || is_copied(w))
            request_warn(w->r, "%s has an invalid value: it %s", field_text(w->a, member), fault);
        else
            field_faults(&w->errors, member, json_str(value), fault);
    }
}

static void check_pod(struct write *w, const struct field *f, const struct json *pod)
{
    const struct field *volumes = FIELD(FIELD(f, "spec"), "volumes");
    int64_t i = 0;
    check(w, f, pod, of_pod);
    if (f)
        check(w, f, pod, of_any_kind);
    for (const struct json *v = json_first(json_path(pod, "spec.volumes")); v; v = v->next, i++)
        check(w, FIELD(FIELD(FIELD_AT(volumes, i), "ephemeral"), "volumeClaimTemplate"),
              json_get(json_get(v, "ephemeral"), "volumeClaimTemplate"), of_claim);
}

static void check_workload(struct write *w, const struct field *f, const struct json *workload)
{
    const struct field *spec = FIELD(f, "spec"), *claims = FIELD(spec, "volumeClaimTemplates");
    int64_t i = 0;
    check_pod(w, FIELD(spec, "template"), json_path(workload, "spec.template"));
    for (const struct json *c = json_first(json_path(workload, "spec.volumeClaimTemplates")); c;
         c = c->next, i++)
        check(w, FIELD_AT(claims, i), c, of_claim);
}

static void check_core(struct write *w)
{
    static const struct {
        const char *resource;
        const struct annotation *list;
    } kinds[] = {{"persistentvolumeclaims", of_claim},
                 {"persistentvolumes", of_volume},
                 {"services", of_service},
                 {"nodes", of_node},
                 {"namespaces", of_namespace}};
    const struct str resource = w->r->url.resource;
    if (str_is(resource, "pods"))
        check_pod(w, NULL, w->object);
    else if (str_is(resource, "replicationcontrollers"))
        check_workload(w, NULL, w->object);
    else if (json_get(json_get(w->object, "metadata"), "annotations"))
        for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++)
            if (str_is(resource, kinds[i].resource))
                check(w, NULL, w->object, kinds[i].list);
}

void annotation_values_validate(struct write *w)
{
    const struct str group = w->r->url.group;
    check(w, NULL, w->object, of_any_kind);
    if (!group.n)
        check_core(w);
    else if (str_is(group, "batch") && str_is(w->r->url.resource, "cronjobs"))
        check_workload(w, FIELD(FIELD(NULL, "spec"), "jobTemplate"),
                       json_path(w->object, "spec.jobTemplate"));
    else if (str_is(group, "apps") || str_is(group, "batch"))
        check_workload(w, NULL, w->object);
}
