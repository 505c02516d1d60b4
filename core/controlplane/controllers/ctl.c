/* The table of controllers and what each of them is made of. See ctl.h. */
#include "controlplane/controllers/ctl_int.h"
#include "controlplane/controllers/selected.h"
#include "controlplane/controllers/trial/trial.h"
#include "lib/ipc/disable.h"

/* account: of kube-system, as which it acts; its default role allows what it does. NULL: the
 * controller manager itself. */
static const struct {
    const char *name, *account;
    ctl_start_fn *start;
} table[] = {
    {"replicaset", "replicaset-controller", replicaset_start},
    {"replicationcontroller", "replication-controller", replication_controller_start},
    {"deployment", "deployment-controller", deployment_start},
    {"statefulset", "statefulset-controller", statefulset_start},
    {"daemonset", "daemon-set-controller", daemonset_start},
    {"job", "job-controller", job_start},
    {"cronjob", "cronjob-controller", cronjob_start},
    {"ttl-after-finished", "ttl-after-finished-controller", ttl_after_finished_start},
    {"hpa", "horizontal-pod-autoscaler", hpa_start},
    {"load-balancer", "load-balancer-controller", load_balancer_start},
    {"address-group", "address-group-controller", address_groups_start},
    {"ingress", "ingress-controller", routing_start},
    {"scheduled-scaler", "scheduled-scaler-controller", scheduled_scaler_start},
    {"endpointslice", "endpointslice-controller", endpointslice_start},
    {"endpoints", "endpoint-controller", endpoints_start},
    {"endpointslice-mirroring", "endpointslicemirroring-controller", mirroring_start},
    {"dns-endpoints", "endpointslice-controller", dns_endpoints_start},
    {"storage-migration", "storage-version-migrator-controller", storage_migration_start},
    {"serviceaccount", "service-account-controller", serviceaccount_start},
    {"pod-certificate-cleaner", "podcertificaterequestcleaner", pod_certificate_cleaner_start},
    {"root-ca", "root-ca-cert-publisher", root_ca_start},
    {"namespace", "namespace-controller", namespace_start},
    {"garbage-collector", "generic-garbage-collector", garbage_start},
    {"node-ipam", "node-controller", node_ipam_start},
    {"node-lifecycle", "node-controller", node_lifecycle_start},
    {"taint-eviction", "node-controller", taint_eviction_start},
    {"pod-garbage-collector", "pod-garbage-collector", pod_gc_start},
    {"clusterrole-aggregation", "clusterrole-aggregation-controller", aggregation_start},
    {"certificates", "certificate-controller", certificates_start},
    {"revocation-notice", "revocation-controller", revocation_notice_start},
    {"disruption", "disruption-controller", disruption_start},
    {"stale-disruption", "disruption-controller", stale_disruption_start},
    {"resource-quota", "resourcequota-controller", resource_quota_start},
    {"volume-binder", "persistent-volume-binder", volume_binder_start},
    {"attach-detach", "attachdetach-controller", attach_detach_start},
    {"local-volumes", "local-volumes-controller", local_volumes_start},
    {"ephemeral-volumes", "ephemeral-volume-controller", ephemeral_volumes_start},
    {"pod-resource-claims", "resource-claim-controller", pod_claims_start},
    {"resource-claim-release", "resource-claim-controller", claim_release_start},
    {"device-taint-eviction", "device-taint-eviction-controller", device_taints_start},
    {"pvc-protection", "pvc-protection-controller", pvc_protection_start},
    {"pv-protection", "pv-protection-controller", pv_protection_start},
    {"service-cidrs", "service-cidrs-controller", service_cidr_start},
    {"vac-protection", "volumeattributesclass-protection-controller", vac_protection_start},
    {"configuration", "configuration-controller", configuration_start},
    {"upgrade", "upgrade-controller", upgrade_start},
    {"trial", "upgrade-controller", trial_start},
    {"token-cleaner", "token-cleaner", token_cleaner_start},
    {"token-signer", "bootstrap-signer", token_signer_start},
    {"account-secrets", NULL, account_secrets_start},
    {"node-rename", "node-rename-controller", node_rename_start},
    {"machine-reset", "machine-reset-controller", machine_reset_start},
    {"members", "member-controller", members_start},
};

static void unit_free(struct ctl_unit *u)
{
    ACTIVITY(u->ctl->client->loop, .component = u->name);
    list_remove(&u->link);
    for (size_t i = 0; i < u->listener_count; i++)
        cache_unlisten(u->listeners[i]);
    controller_free(u->controller);
    if (u->done)
        u->done(u);
    if (u->owns_client)
        u->client.ops->close(u->client.self);
    mem_free(u);
}

/* A client of its own, or the shared one when there is nobody to ask for others. */
static int identify(struct ctl_unit *u, const char *account)
{
    struct ctl *c = u->ctl;
    u->client = *c->client;
    u->owns_client = false;
    if (!c->client_as || !account)
        return 0;
    int rc = c->client_as(c->client_ctx, account, &u->client);
    u->owns_client = rc == 0;
    return rc;
}

int ctl_unit_new(struct ctl *c, size_t size, const char *name, controller_reconcile_fn *reconcile,
                 struct ctl_unit **ret_unit)
{
    struct ctl_unit *u = mem_zalloc(size);
    if (!u)
        return -E_NOMEM;
    struct controller_options o = {
        .client = &u->client, .name = name, .reconcile = reconcile, .ctx = u};
    u->ctl = c;
    u->name = activity_component(c->client->loop);
    list_init(&u->link);
    int rc = identify(u, c->account);
    if (rc == 0)
        rc = controller_new(&o, &u->controller);
    if (rc < 0) {
        unit_free(u);
        return rc;
    }
    list_push_back(&c->units, &u->link);
    *ret_unit = u;
    return 0;
}

int ctl_unit_cache(struct ctl_unit *u, const char *path, struct cache **ret_cache)
{
    int rc = cache_set_get(u->ctl->caches, path, ret_cache);
    return rc < 0 ? rc : controller_await(u->controller, *ret_cache);
}

int ctl_unit_listen(struct ctl_unit *u, const char *path,
                    void (*changed)(void *unit, struct object *old, struct object *new),
                    struct cache **ret_cache)
{
    struct cache_handlers h = {.changed = changed};
    struct cache *cache;
    int rc = ctl_unit_cache(u, path, &cache);
    if (rc < 0)
        return rc;
    if (u->listener_count == CTL_CACHES)
        return -E_LIMIT;
    rc = cache_listen(cache, &h, u, &u->listeners[u->listener_count]);
    if (rc < 0)
        return rc;
    u->listener_count++;
    if (ret_cache)
        *ret_cache = cache;
    return 0;
}

void ctl_enqueue_self(void *unit, struct object *old, struct object *new)
{
    struct ctl_unit *u = unit;
    controller_enqueue_object(u->controller, new ? new : old);
}

void ctl_index_uid(const struct json *tree, void (*emit)(void *, const char *), void *arg)
{
    emit(arg, json_path_cstr(tree, "metadata.uid"));
}

/* NULL: the row is disabled. Addresses that stayed in a Service's status would still be served. */
static ctl_start_fn *start_of(const struct ctl *c, size_t row)
{
    if (table[row].start == load_balancer_start && disable_has(c->disabled, PART_LOAD_BALANCERS))
        return load_balancer_withdraw_start;
    return disable_has_controller(c->disabled, table[row].name) ? NULL : table[row].start;
}

static bool is_selected(const char *const *names, const char *name)
{
    while (names && *names && !cstr_eq(*names, name))
        names++;
    return !names || *names;
}

int ctl_new(const struct ctl_options *o, struct ctl **ret_ctl, struct err *err)
{
    return ctl_new_selected(o, NULL, ret_ctl, err);
}

int ctl_new_selected(const struct ctl_options *o, const char *const *names, struct ctl **ret_ctl,
                     struct err *err)
{
    struct ctl *c = mem_zalloc(sizeof *c);
    if (!c)
        return err_set(err, E_NOMEM, "controllers: out of memory");
    c->client = o->client;
    c->caches = o->caches;
    c->replicas = o->replicas;
    c->format = o->format;
    c->warn = o->warn;
    c->try_moves = o->try_moves;
    c->settings = o->settings;
    c->node_name = o->node_name;
    c->disabled = o->disabled;
    c->ca_pem = o->ca_pem;
    c->cluster = o->cluster ? o->cluster : &cluster_net_default;
    c->pod_range = o->pod_range;
    c->pod_range6 = o->pod_range6;
    memcpy(c->api_addrs, o->api_addrs, sizeof c->api_addrs);
    c->pod_block_bits = o->pod_block_bits;
    c->client_as = o->client_as;
    c->grant = o->grant;
    c->sign = o->sign;
    c->client_ctx = o->ctx;
    c->zones = o->zones;
    c->front = o->front;
    c->http = o->http;
    prng_init(&c->prng, o->seed);
    list_init(&c->units);
    for (size_t i = 0; i < sizeof table / sizeof table[0]; i++) {
        c->account = table[i].account;
        ACTIVITY(c->client->loop, .component = table[i].name);
        ctl_start_fn *start = is_selected(names, table[i].name) ? start_of(c, i) : NULL;
        int rc = start && activity_allowed(c->client->loop) ? start(c) : 0;
        if (rc < 0) {
            err_set(err, -rc, "controller %s: %s", table[i].name, err_text(rc));
            ctl_free(c);
            return rc;
        }
    }
    *ret_ctl = c;
    return 0;
}

void ctl_free(struct ctl *c)
{
    if (!c)
        return;
    while (!list_empty(&c->units))
        unit_free(LIST_FIRST(&c->units, struct ctl_unit, link));
    mem_free(c);
}
