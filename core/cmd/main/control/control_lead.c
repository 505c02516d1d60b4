/* See control_lead.h. */
#include "cmd/main/control/control_lead.h"

#include "controlplane/api/auth/signing/token_renewal.h"
#include "controlplane/api/local.h"
#include "controlplane/api/metrics.h"
#include "controlplane/api/problems.h"
#include "lib/base/log.h"
#include "lib/base/mem.h"
#include "kube/client/cache.h"
#include "controlplane/quarantine/lead_gate.h"
#include "controlplane/controllers/ctl.h"
#include "controlplane/controllers/metrics.h"
#include "controlplane/keys/rotation/ca_controller.h"
#include "lib/ipc/disable.h"
#include "lib/loop/activity.h"
#include "lib/port/zone_dir.h"
#include "lib/port/file.h"
#include "controlplane/scheduler/sched.h"
#include "controlplane/store/followers.h"
#include "controlplane/store/format.h"
#include "cmd/main/control/store_limits.h"
#include "controlplane/store/store_alarm.h"

struct control_lead {
    struct control_lead_options o;
    struct lead_gate *gate;
    struct client client, sched_client; /* shared caches of controllers and scheduler; binding */
    bool has_client, has_sched_client;
    struct cache_set *caches;
    struct ctl_replicas replicas;
    struct ctl *ctl;
    struct sched *sched, *promoted; /* its own, or else that of the standby */
    struct metrics_collector metrics;
    struct store_alarm *alarm;
    struct token_renewal *tokens;
    struct client ca_client;
    struct ca_controller *ca;
};

static int client_as(void *ctx, const char *account, struct client *ret_client)
{
    struct control_lead *l = ctx;
    int rc = api_account_client(l->o.api, account, ret_client);
    if (rc == 0)
        api_local_require_leader(ret_client);
    return rc;
}

/* The enumerations have the same values on both sides. */
_Static_assert((int)CTL_SIGNER_KUBELET_SERVING == (int)KEYS_SIGNER_KUBELET_SERVING, "signers");
_Static_assert((int)CTL_USAGE_SERVER == (int)KEYS_USAGE_SERVER, "usages");

static int grant(void *ctx, const struct ctl_grant *g,
                 void (*done)(void *arg, int rc, struct str pem, struct str why), void *arg)
{
    struct control_lead *l = ctx;
    struct keys_grant k = {.signer = (enum keys_signer)g->signer,
                           .csr_pem = g->csr_pem,
                           .usage = g->usage,
                           .seconds = g->seconds};
    return keys_client_grant(l->o.keys, &k, done, arg);
}

static int sign(void *ctx, const struct json *claims,
                void (*done)(void *arg, int rc, struct str token), void *arg)
{
    struct control_lead *l = ctx;
    return api_sign_token(l->o.api, claims, done, arg);
}

/* ---- the replicas, for the controller of Members ---- */

static uint64_t replicas_self(void *ctx)
{
    struct control_lead *l = ctx;
    return store_id(l->o.store);
}

static uint64_t replicas_former(void *ctx)
{
    struct control_lead *l = ctx;
    return store_former_id(l->o.store);
}

static void replicas_dismiss(void *ctx, uint64_t id, const char *address)
{
    struct control_lead *l = ctx;
    peers_dismiss(l->o.peers, id, address);
}

static const struct raft_members *replicas_members(void *ctx)
{
    struct control_lead *l = ctx;
    return store_members(l->o.store);
}

static bool replicas_connected(void *ctx, uint64_t id)
{
    struct control_lead *l = ctx;
    return peers_connected(l->o.peers, id);
}

static uint64_t replicas_match(void *ctx, uint64_t id)
{
    struct control_lead *l = ctx;
    return store_member_match(l->o.store, id);
}

static bool replicas_caught_up(void *ctx, uint64_t id)
{
    struct control_lead *l = ctx;
    return peers_connected(l->o.peers, id) && follower_caught_up(l->o.store, id);
}

static void changed(void *ctx, int rc)
{
    (void)ctx;
    if (rc < 0 && rc != -E_CLOSED)
        log_warn("membership change: %s", err_text(rc));
}

static int replicas_change(void *ctx, const struct raft_members *members)
{
    struct control_lead *l = ctx;
    return store_change_members(l->o.store, members, changed, NULL);
}

static void replicas_transfer(void *ctx, uint64_t id)
{
    struct control_lead *l = ctx;
    int rc = store_transfer(l->o.store, id);
    if (rc == 0)
        log_info("handing over leadership to %016llx", (unsigned long long)id);
    else if (rc != -E_BUSY)
        log_warn("cannot hand over leadership: %s", err_text(rc));
}

static int replicas_hand_over(void *ctx, struct str public_der,
                              void (*done)(void *arg, int rc, struct str sealed, struct str why), void *arg)
{
    struct control_lead *l = ctx;
    return keys_client_hand_over(l->o.keys, public_der, done, arg);
}

static void set_replicas(struct control_lead *l)
{
    l->replicas = (struct ctl_replicas){.node_name = l->o.env->start.node_name,
                                        .port = l->o.env->start.listen.port,
                                        .self = replicas_self,
                                        .former = replicas_former,
                                        .dismiss = replicas_dismiss,
                                        .members = replicas_members,
                                        .connected = replicas_connected,
                                        .match = replicas_match,
                                        .caught_up = replicas_caught_up,
                                        .change = replicas_change,
                                        .transfer = replicas_transfer,
                                        .hand_over = replicas_hand_over,
                                        .ctx = l};
}

/* A certificate for one of these would pass for the API. */
static void set_api_addrs(const struct role_start *s, struct ctl_options *o)
{
    if (net_addr_parse(str_of(s->endpoint), true, &o->api_addrs[0]) < 0) /* a name, which no node gets either */
        o->api_addrs[0].family = 0;
    o->api_addrs[1] = s->network.virtual_addr;
}

static int start_ca_rotation(struct control_lead *l, struct err *err)
{
    const struct ca_controller_options o = {
        .member = l->o.ca_member, .client = &l->ca_client, .caches = l->caches, .connected = replicas_connected, .ctx = l};
    ACTIVITY(l->o.env->loop, .component = "ca-rotation");
    if (!activity_allowed(l->o.env->loop))
        return 0;
    int rc = client_as(l, "ca-rotation-controller", &l->ca_client);
    if (rc == 0)
        rc = ca_controller_new(&o, &l->ca);
    return rc < 0 ? err_set(err, -rc, "CA rotation: %s", err_text(rc)) : 0;
}

static void write_metrics(void *ctx, struct buf *out)
{
    const struct control_lead *l = ctx;
    ctl_write_metrics(l->ctl, out);
    if (l->promoted || l->sched)
        sched_write_metrics(l->promoted ? l->promoted : l->sched, out);
}

static void set_warning(void *ctx, const char *key, const char *text)
{
    const struct control_lead *l = ctx;
    if (text)
        api_problem_set(l->o.api, key, API_WARNING, "%s", text);
    else
        api_problem_clear(l->o.api, key);
}

static int try_moves(void *ctx, struct arena *a, const char *const *uids, size_t count, const char **ret_refusals)
{
    const struct control_lead *l = ctx;
    return sched_try_moves(l->promoted ? l->promoted : l->sched, a, uids, count, ret_refusals);
}

static int start_clients(struct control_lead *l, struct err *err)
{
    static const char *const groups[] = {NULL};
    const struct cluster_net *cluster = &l->o.env->start.cluster;
    struct ctl_options o = {
        .client = &l->client, .client_as = client_as, .grant = grant, .sign = sign, .ctx = l, .ca_pem = l->o.ca_pem,
        .zones = zone_dir, .front = l->o.front, .cluster = cluster, .pod_range = cluster->pods,
        .pod_range6 = cluster_net_pods6(cluster, l->o.env->settings),
        .pod_block_bits = cluster_net_node_bits(cluster, l->o.env->settings)};
    int rc = api_local_client(l->o.api, "system:kube-controller-manager", groups, &l->client);
    if (rc < 0)
        return err_set(err, -rc, "in-process client: %s", err_text(rc));
    l->has_client = true;
    rc = api_local_client(l->o.api, "system:kube-scheduler", groups, &l->sched_client);
    if (rc < 0)
        return err_set(err, -rc, "in-process client: %s", err_text(rc));
    l->has_sched_client = true;
    api_local_require_leader(&l->client);
    api_local_require_leader(&l->sched_client);
    if ((rc = cache_set_new(&l->client, &l->caches)) < 0)
        return err_set(err, -rc, "caches: %s", err_text(rc));
    o.caches = l->caches;
    o.disabled = json_get(l->o.env->settings, DISABLE_KEY);
    if ((rc = role_env_url_client(l->o.env, &o.http, err)) < 0)
        return rc;
    set_api_addrs(&l->o.env->start, &o);
    set_replicas(l);
    o.format = store_format_port(l->o.store);
    o.warn = set_warning;
    o.try_moves = try_moves;
    o.settings = l->o.env->settings;
    o.node_name = l->o.env->start.node_name;
    o.replicas = l->o.peers ? &l->replicas : NULL;
    crypto_random(&o.seed, sizeof o.seed);
    if ((rc = ctl_new(&o, &l->ctl, err)) < 0)
        return err_wrap(err, rc, "controllers");
    struct sched_options sched = {.client = &l->sched_client, .caches = l->caches, .http = o.http,
                                  .config = json_get(l->o.env->settings, "scheduler"), .zones = &zone_dir};
    if (!l->promoted && !disable_has(o.disabled, PART_SCHEDULER) && (rc = sched_new(&sched, &l->sched, err)) < 0)
        return err_wrap(err, rc, "scheduler");
    metrics_add_collector(api_metrics_registry(l->o.api), &l->metrics);
    if ((rc = token_renewal_new(l->o.api, &l->tokens)) < 0)
        return err_set(err, -rc, "token renewal: %s", err_text(rc));
    if ((rc = store_alarm_new(l->o.store, l->o.env->start.node_name, &l->client, quota_report, l->o.api, &l->alarm)) < 0)
        return err_set(err, -rc, "store alarm: %s", err_text(rc));
    return 0;
}

static void bootstrapped(void *ctx)
{
    struct control_lead *l = ctx;
    struct err err = {0};
    if (start_clients(l, &err) < 0 || start_ca_rotation(l, &err) < 0)
        l->o.failed(l->o.ctx, err.code, err.text);
    else
        l->o.started(l->o.ctx);
}

static void gate_opened(void *ctx)
{
    struct control_lead *l = ctx;
    l->promoted = standby_promote(l->o.standby);
    int rc = api_bootstrap(l->o.api, bootstrapped, l);
    if (rc < 0)
        l->o.failed(l->o.ctx, -rc, "cannot start to create the default objects");
}

int control_lead_new(const struct control_lead_options *o, struct control_lead **ret_lead, struct err *err)
{
    struct control_lead *l = mem_zalloc(sizeof *l);
    if (!l)
        return err_set(err, E_NOMEM, "out of memory");
    l->o = *o;
    l->metrics = (struct metrics_collector){.write = write_metrics, .ctx = l};
    list_init(&l->metrics.link);
    int rc = store_format_init(o->store);
    if (rc == 0)
        rc = lead_gate_new(&(struct lead_gate_options){o->env->loop, o->env->net, o->store, gate_opened, l}, &l->gate);
    if (rc < 0) {
        mem_free(l);
        return err_set(err, -rc, "starting as the leader: %s", err_text(rc));
    }
    *ret_lead = l;
    return 0;
}

void control_lead_free(struct control_lead *l)
{
    if (!l)
        return;
    list_remove(&l->metrics.link);
    lead_gate_free(l->gate);
    api_bootstrap_stop(l->o.api);
    ca_controller_free(l->ca);
    if (l->ca_client.ops)
        l->ca_client.ops->close(l->ca_client.self);
    store_alarm_free(l->alarm);
    token_renewal_free(l->tokens);
    sched_free(l->sched);
    standby_demote(l->o.standby);
    ctl_free(l->ctl);
    if (l->caches)
        cache_set_free(l->caches);
    if (l->has_sched_client)
        l->sched_client.ops->close(l->sched_client.self);
    if (l->has_client)
        l->client.ops->close(l->client.self);
    mem_free(l);
}
