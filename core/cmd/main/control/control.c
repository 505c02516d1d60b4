/*
 * See control.h. Order: what the store is sealed with from keys, the store from disk, the CA and the
 * public key from keys, the API; where the replica leads, what only the leader does (control_lead.h). The transport between replicas begins
 * when keys has certified this one.
 */
#include "cmd/main/control/control.h"

#include <stdio.h>
#include <unistd.h>

#include "controlplane/api/about/problem_reports.h"
#include "controlplane/api/api.h"
#include "controlplane/api/audit/backends.h"
#include "controlplane/api/auth/revocations.h"
#include "controlplane/api/auth/webhook/webhooks.h"
#include "controlplane/api/host_notes.h"
#include "controlplane/api/local.h"
#include "controlplane/api/machine/backups.h"
#include "controlplane/api/metrics.h"
#include "controlplane/api/metrics/usage.h"
#include "controlplane/api/notify/notifiers.h"
#include "controlplane/backup/backups.h"
#include "controlplane/backup/restoring.h"
#include "lib/base/log.h"
#include "lib/base/mem.h"
#include "machine/config/config_layers.h"
#include "controlplane/quarantine/process_watch.h"
#include "controlplane/quarantine/quarantine.h"
#include "controlplane/etcd_api/listener.h"
#include "controlplane/external_etcd/datastore.h"
#include "controlplane/external_etcd/mirror.h"
#include "controlplane/frontend/control_front.h"
#include "controlplane/join/cluster_record.h"
#include "controlplane/join/join_member.h"
#include "controlplane/join/member_addresses.h"
#include "controlplane/keys/proxy_identity.h"
#include "controlplane/keys/rotation/certificate_usage.h"
#include "controlplane/keys/store_keys.h"
#include "lib/ipc/disable.h"
#include "lib/ipc/machine_report.h"
#include "lib/ipc/own_address.h"
#include "lib/ipc/role_exit.h"
#include "cmd/main/control/control_lead.h"
#include "cmd/main/control/control_reach.h"
#include "cmd/main/control/join_token.h"
#include "cmd/main/control/latency.h"
#include "cmd/main/control/own_front.h"
#include "cmd/main/control/recovery.h"
#include "cmd/main/control/start_problems.h"
#include "cmd/main/control/store_limits.h"
#include "cmd/main/control/usage_directory.h"
#include "cmd/main/process_metrics.h"
#include "controlplane/manifests/manifests.h"
#include "lib/port/disk_dir.h"
#include "lib/port/zone_dir.h"
#include "lib/release/version.h"
#include "controlplane/store/format.h"
#include "controlplane/store/peers/handover.h"
#include "controlplane/store/peers/peers.h"
#include "controlplane/store/reopen.h"
#include "controlplane/store/store.h"
#include "lib/net/http/url_client.h"

enum { LOOK_MS = 100, ANNOUNCE_AFTER_LOOKS = 20, FORMAT_MS = 2000, PACKING_BYTES = 64 * 1024 * 1024 };

struct control {
    struct role_env *env;
    int dir_fd; /* of the store */
    struct store_keys *store_keys;
    struct store *store; /* NULL until its keys are here */
    struct etcd *etcd; /* NULL: its API is not wanted */
    struct keys_client *keys;
    struct api *api;
    struct metrics_collector process_metrics;
    struct control_front *fronts[ROLE_FRONTS];
    struct peers *peers;
    struct member_addresses *addresses;
    unsigned looks; /* since the cluster's CA is known */
    struct cluster_record cluster;
    struct recovery recovery;
    struct restoring restoring;
    struct handover handover;
    struct latency latency;
    struct host_notes host_notes;
    struct backups *backups;
    bool has_backup_passphrase;
    struct own_front front;
    struct control_lead *lead; /* NULL: this replica does not lead */
    struct standby *standby;   /* with the API */
    struct quarantine *quarantine;
    struct process_watch *processes;
    struct manifests *manifests;
    struct notifiers *notifiers;
    struct control_reach *reach;
    struct loop_task lead_task;
    struct loop_timer format; /* while the node's stored format is older than this release's */
    struct loop_timer look; /* until there is a leader */
    struct join_member *join; /* NULL: it was a member at its start */
    char token[JOIN_TOKEN];
    char peer_address[NET_ADDR_TEXT]; /* where the other replicas reach this one; "": nowhere */
    struct buf account_pem; /* this node's public keys of service accounts */
    char address[NET_ADDR_TEXT]; /* of this machine, as the API and the other members are told */
    struct buf recovery_pem; /* until the API has it */
    struct buf ca_pem; /* the trust bundle */
    struct buf ca_set; /* of keys */
    struct ca_member *ca_member;
    struct proxy_identity proxy;
    struct certificate_usage *usage;
    bool ready;
    bool reopening; /* the store refuses work until the restart, so what fails now is no failure */
    struct err failure;
    struct datastore_options datastore; /* of an external etcd */
    void *mirror;                       /* likewise */
};

static void give_up(void *ctx, int code, const char *message)
{
    struct control *c = ctx;
    if (c->reopening)
        return;
    err_set(&c->failure, code, "%s", message);
    loop_stop(c->env->loop);
}

static void say(void *ctx, const char *text)
{
    struct control *c = ctx;
    role_env_status(c->env, "%s", text);
}

static void store_failed(void *ctx, const char *message)
{
    give_up(ctx, E_IO, message);
}

static void reopen_store(void *ctx, const char *reason)
{
    struct control *c = ctx;
    c->reopening = true;
    role_exit_restart(c->env, "%s", reason);
}

static void store_damaged_told(void *ctx, const char *message)
{
    (void)ctx;
    log_err("%s; this replica discards it, and votes again after it has caught up from the other members", message);
}

/* ---- leading ---- */

static void announce(struct control *c)
{
    control_reach_serving(c->reach, buf_str(&c->ca_pem), c->peers ? store_id(c->store) : 0);
}

static int url_client_of(void *env, struct url_client **ret_client, struct err *err)
{
    return role_env_url_client(env, ret_client, err);
}

/* Not with the API: in a new cluster, its account has no rights until the leader has created the default roles. */
static void start_backups(struct control *c)
{
    struct backups_options backups = {
        .store = c->store, .api = c->api, .keys = c->keys, .node_name = c->env->start.node_name,
        .peers = c->peers, .url_client = url_client_of, .ctx = c->env};
    backups_start(c->backups, &backups);
}

static void ready(void *ctx)
{
    struct control *c = ctx;
    if (!c->ready && !c->failure.code && !c->reopening) {
        for (unsigned n = 0; n < ROLE_FRONTS; n++) /* expiry Events need the default objects */
            control_front_set_usage(c->fronts[n], c->usage);
        role_env_ready(c->env);
        standby_enable(c->standby);
        start_backups(c);
        c->manifests = manifests_start(c->env, c->api);
        announce(c);
    }
    c->ready = true;
}

/* Begins or ends what the leader does. */
static void lead_check(void *ctx)
{
    struct control *c = ctx;
    struct err err = {0};
    if (c->failure.code || c->reopening || !c->standby || !c->cluster.settled ||
        store_leading(c->store) == (c->lead != NULL))
        return;
    backups_look(c->backups);
    if (c->lead) {
        log_info("another replica is now the leader");
        control_reach_leading(c->reach, false);
        control_lead_free(c->lead);
        c->lead = NULL;
        return;
    }
    struct control_lead_options o = {.env = c->env,
                                     .api = c->api,
                                     .keys = c->keys,
                                     .store = c->store,
                                     .peers = c->peers,
                                     .front = &c->front.client,
                                     .ca_pem = buf_str(&c->ca_pem),
                                     .ca_member = c->ca_member,
                                     .standby = c->standby,
                                     .started = ready,
                                     .failed = give_up,
                                     .ctx = c};
    int rc = control_lead_new(&o, &c->lead, &err);
    if (rc < 0)
        give_up(c, -rc, err.text);
    else
        control_reach_leading(c->reach, true);
}

static void restart_controllers(void *ctx)
{
    struct control *c = ctx;
    lead_check(c);
    control_lead_free(c->lead);
    c->lead = NULL;
    standby_demote(c->standby);
    lead_check(c);
}

static void leading_changed(void *ctx, bool leading)
{
    struct control *c = ctx;
    (void)leading;
    loop_defer(c->env->loop, &c->lead_task);
}

/* ---- the store ---- */

static struct store_options store_options_of(struct control *c)
{
    struct store_options o = {.loop = c->env->loop,
                              .on_fatal = store_failed,
                              .on_damaged = store_damaged_told,
                              .attach_free = api_attached_free,
                              .packing = {API_PACKED_PREFIX, PACKING_BYTES},
                              .on_leading = leading_changed,
                              .address = c->peer_address,
                              .join = c->env->start.join.role == JOIN_CONTROL_PLANE,
                              .ctx = c};
    own_address_for_peers(c->env, c->peer_address);
    store_limits_set(&o, c->env);
    return o;
}

static void told_to_stop(void *ctx)
{
    struct control *c = ctx;
    handover_start(&c->handover, c->env->loop, c->store, c->peers);
}

/* On an external etcd cluster the store is open then: there are no replicas, so no peers. */
static int open_directory(struct control *c, struct err *err)
{
    c->dir_fd = role_env_socket(c->env, ROLE_SOCKET_DIR);
    int etcd = role_env_socket(c->env, ROLE_SOCKET_DATASTORE);
    int rc = c->dir_fd < 0 ? err_set(err, E_NOT_FOUND, "store directory: %s", err_text(E_NOT_FOUND)) : 0;
    if (rc == 0 && (rc = restoring_open(&c->restoring, c->dir_fd, err)) == 0)
        rc = backups_open(c->env->loop, c->dir_fd, &c->backups, err);
    struct url_client *urls;
    if (rc == 0 && etcd >= 0 && (rc = role_env_url_client(c->env, &urls, err)) == 0) {
        struct store_options o = store_options_of(c);
        c->datastore = (struct datastore_options){.loop = c->env->loop,
                                                  .net = c->env->net,
                                                  .names = url_client_names(urls),
                                                  .node_name = c->env->start.node_name,
                                                  .settings_fd = etcd,
                                                  .dir_fd = c->dir_fd,
                                                  .say = say,
                                                  .ctx = c};
        rc = datastore_open(&c->datastore, &o, &c->store, err);
        if (rc == 0)
            role_env_on_stop(c->env, mirror_resign, c->mirror = o.order.self);
        return rc;
    }
    if (etcd >= 0)
        close(etcd);
    role_env_on_stop(c->env, told_to_stop, c);
    if (rc == 0 && (rc = peers_new(c->env->loop, c->env->net, &c->peers)) < 0)
        err_set(err, -rc, "%s", err_text(rc));
    return rc;
}

/* seal is taken over. */
static int open_store(struct control *c, struct seal *seal, struct err *err)
{
    struct store_options o = store_options_of(c);
    int rc = disk_dir_open(c->dir_fd, &o.disk);
    if (rc < 0) {
        seal_free(seal);
        return err_set(err, -rc, "store directory: %s", err_text(rc));
    }
    o.seal = seal;
    o.transport = peers_transport(c->peers);
    crypto_random(&o.seed, sizeof o.seed);
    if ((rc = store_open(&o, &c->store, err)) == -E_CORRUPT)
        restoring_set_aside(&c->restoring);
    return rc;
}

static void peer_certified(void *ctx, const struct keys_identity *id)
{
    struct control *c = ctx;
    struct err err = {0};
    int rc = peers_identity(c->peers, id->cert_pem, id->key_pem, id->ca_pem, &err);
    if (rc < 0)
        give_up(c, -rc, err.text);
}

static int start_peers(struct control *c, struct err *err)
{
    if (!c->peers)
        return 0;
    int rc = peers_start(c->peers, c->store, c->peer_address, role_env_socket(c->env, ROLE_SOCKET_PEERS));
    if (rc == 0)
        rc = member_addresses_new(c->env, c->store, c->peers, &c->addresses);
    if (rc == 0)
        rc = keys_client_peer(c->keys, store_id(c->store), peer_certified, c);
    return rc < 0 ? err_set(err, -rc, "peer port: %s", err_text(rc)) : 0;
}

/* ---- the API ---- */

/* The API answers from here on; what the cluster starts with is written meanwhile. */
static void identified(void *ctx, const struct keys_identity *id)
{
    struct control *c = ctx;
    if (c->api)
        api_proxy_identity(c->api, id->cert_pem, id->key_pem, id->ca_pem);
}

static void scaler_identified(void *ctx, const struct keys_identity *id)
{
    struct control *c = ctx;
    struct err err = {0};
    if (own_front_open(&c->front, c->env, id, &err) < 0)
        log_err("autoscalers cannot get pod metrics: %s", err.text);
    else
        api_front(c->api, &c->front.client);
}

/* A replica that joins knows its own membership once the leader has sent it the state. */
static bool is_member(const struct control *c)
{
    return raft_members_find(store_members(c->store), store_id(c->store)) != NULL;
}

static bool peer_connected(void *ctx, uint64_t id)
{
    struct control *c = ctx;
    return peers_connected(c->peers, id);
}

static int go_on_alone(void *ctx)
{
    return recovery_want(&((struct control *)ctx)->recovery);
}

/* The leader publishes the bundle when it starts. */
static void trust_changed(void *ctx, struct str trust_pem)
{
    struct control *c = ctx;
    if (str_eq(trust_pem, buf_str(&c->ca_pem)))
        return;
    lead_check(c);
    control_lead_free(c->lead);
    c->lead = NULL;
    buf_clear(&c->ca_pem);
    buf_append_str(&c->ca_pem, trust_pem);
    if (c->ca_pem.failed || api_set_trust(c->api, trust_pem) < 0) {
        give_up(c, E_NOMEM, "the trust bundle: out of memory");
        return;
    }
    if (c->ready)
        announce(c);
    lead_check(c);
}

static void list_clients(void *ctx, struct arena *a, struct json *array)
{
    struct control *c = ctx;
    certificate_usage_list(c->usage, revocations_current(c->api), a, array);
}

static int start_usage(struct control *c)
{
    struct client client;
    int rc = api_account_client(c->api, "ca-rotation-controller", &client);
    if (rc == 0 && (rc = certificate_usage_new(client, api_metrics_registry(c->api), c->env->start.node_name, &c->usage)) < 0)
        client.ops->close(client.self);
    return rc;
}

static void set_cas(struct control *c, struct str set_text)
{
    ca_member_set_local(c->ca_member, set_text);
    certificate_usage_set_cas(c->usage, set_text);
}

static int start_ca_member(struct control *c, struct err *err)
{
    const struct ca_member_options o = {.loop = c->env->loop,
                                        .store = c->store,
                                        .keys = c->keys,
                                        .node_name = c->env->start.node_name,
                                        .external_etcd = !c->peers,
                                        .trust_changed = trust_changed,
                                        .list_clients = list_clients,
                                        .ctx = c};
    int rc = start_usage(c);
    if (rc == 0)
        rc = ca_member_new(&o, &c->ca_member);
    if (rc < 0)
        return err_set(err, -rc, "CA rotation: %s", err_text(rc));
    set_cas(c, buf_str(&c->ca_set));
    return 0;
}

/* Where there is a node, its machine agent does this. */
static void report_format(void *ctx)
{
    struct control *c = ctx;
    const struct role_start *start = &c->env->start;
    if (start->with_node || !start->stored_format || start->stored_format >= RELEASE_FORMAT_WRITES)
        return;
    machine_report_store(c->env, MSG_FORMAT, store_format(c->store));
    loop_timer_set(c->env->loop, &c->format, FORMAT_MS);
}

static void format_raised(void *ctx)
{
    struct control *c = ctx;
    backups_encrypt(c->backups);
}

static void offer_recovery(struct control *c)
{
    struct err err = {0};
    if (c->api && api_recovery_certificate(c->api, buf_str(&c->recovery_pem), &err) < 0)
        log_err("the recovery certificate: %s", err.text);
}

static struct api_backups backups_of(struct control *c)
{
    return (struct api_backups){
        .seal = c->has_backup_passphrase ? keys_client_backup : NULL, .ctx = c->keys, .files = backups_files(c->backups)};
}

static void start_api(struct control *c)
{
    struct err err = {0};
    if (c->restoring.order && c->store && buf_len(&c->ca_pem))
        restoring_run(&c->restoring, c->store, c->backups);
    if (c->restoring.order || !c->store || !(is_member(c) || store_removed(c->store)) || !cluster_record_settle(&c->cluster, c->env, c->store) ||
        c->api || !buf_len(&c->ca_pem))
        return;
    char api_address[NET_ADDR_TEXT];
    const struct own_api own = own_address_of_api(c->env, c->address);
    struct api_options o = {
        .loop = c->env->loop,
        .store = c->store,
        .node_name = c->env->start.node_name,
        .node_addr = own.address,
        .port = c->env->start.listen.port,
        .endpoint = own.endpoint,
        .ca_pem = buf_str(&c->ca_pem),
        .service_account_public_pem = buf_str(&c->account_pem),
        .cluster = &c->env->start.cluster,
        .sign = keys_client_sign,
        .backups = backups_of(c),
        .zones = zone_dir,
        .settings = json_get(c->env->settings, "api"),
        .web_console = c->env->start.web_console,
        .dual_stack = cluster_net_pods6(&c->env->start.cluster, c->env->settings).addr.family != 0,
        .configuration_rules = &config_rules,
        .disabled = json_get(c->env->settings, DISABLE_KEY),
        .prices = json_get(c->env->settings, "costs"),
        .replicas = {.connected = peer_connected, .address = c->peer_address, .go_on_alone = go_on_alone, .ctx = c},
        .ctx = c->keys,
    };
    int rc = role_env_url_client(c->env, &o.http, &err);
    if (rc == 0)
        rc = api_new(&o, &c->api, &err);
    if (rc == 0)
        rc = auth_webhooks_open(c->api, role_env_socket(c->env, ROLE_SOCKET_AUTH_WEBHOOKS), &err);
    if (rc == 0)
        rc = audit_open(c->api, c->env->settings, c->dir_fd, role_env_socket(c->env, ROLE_SOCKET_AUDIT_WEBHOOK), &err);
    if (rc == 0) {
        c->process_metrics.write = process_metrics_write;
        metrics_add_collector(api_metrics_registry(c->api), &c->process_metrics);
        latency_start(&c->latency, c->env->loop, c->api, c->store, c->peers);
        if (!c->env->start.with_node)
            host_notes_start(&c->host_notes, c->api, c->env->loop);
        if (!c->mirror)
            start_problems_report(c->api, c->env, c->store, c->dir_fd, buf_str(&c->ca_pem));
        rc = start_ca_member(c, &err);
    }
    if (rc == 0)
        rc = standby_new(&(struct standby_options){c->env, c->api, c->store, STANDBY_MIN_PODS}, &c->standby, &err);
    const struct quarantine_options crashes = {c->env->loop, c->api, c->store, c->dir_fd, restart_controllers, c};
    if (rc == 0)
        rc = quarantine_new(&crashes, &c->quarantine, &err);
    if (rc == 0 && json_path_bool(c->env->settings, "monitoring.history", true) &&
        (rc = usage_start(c->api, (struct usage_directory){usage_directory_open, &c->dir_fd})) < 0)
        err_set(&err, -rc, "usage history: %s", err_text(rc));
    if (rc == 0 && (rc = restoring_serve(&c->restoring, c->store)) < 0)
        err_set(&err, -rc, "restore in place: %s", err_text(rc));
    if (rc == 0 && (rc = problem_reports_start(c->api, own_address_for_members(c->env, api_address))) < 0)
        err_set(&err, -rc, "problem reports: %s", err_text(rc));
    if (rc == 0 && (rc = notifiers_new(c->api, c->dir_fd, &c->notifiers)) < 0)
        err_set(&err, -rc, "notifiers: %s", err_text(rc));
    if (rc == 0)
        rc = process_watch_new(c->env, c->api, c->store, c->mirror, &c->processes, &err);
    if (rc == 0 && (rc = api_account_keys_start(c->api, keys_client_rotate, c->keys)) < 0)
        err_set(&err, -rc, "service account keys: %s", err_text(rc));
    if (rc == 0 && (rc = proxy_identity_start(&c->proxy, c->keys, c->store, identified, c)) < 0)
        err_set(&err, -rc, "certificate for other API servers: %s", err_text(rc));
    if (rc == 0 && (rc = keys_client_identity(c->keys, KEYS_SCALER_CLIENT, scaler_identified, c)) < 0)
        err_set(&err, -rc, "certificate for autoscalers: %s", err_text(rc));
    for (unsigned n = 0; n < ROLE_FRONTS && rc == 0; n++)
        if ((rc = control_front_new(c->env->loop, c->env->net, c->api, give_up, c, &c->fronts[n])) == 0)
            role_env_on_link(c->env, role_front(n), control_front_link, c->fronts[n]);
    if (rc < 0 && !err.code)
        err_set(&err, -rc, "link to front: %s", err_text(rc));
    if (rc < 0) {
        give_up(c, -rc, err.text);
        return;
    }
    offer_recovery(c);
    c->env->format_hook = (struct role_env_hook){format_raised, c};
    backups_encrypt(c->backups);
    member_addresses_set_api(c->addresses, c->api);
    report_format(c);
    if (c->store_keys)
        store_keys_serve(c->store_keys, c->store);
    lead_check(c);
}

/* The cluster's values may be known only now. */
static void advance(void *ctx)
{
    start_api(ctx);
    lead_check(ctx);
}

static void keys_known(void *ctx, const struct keys_info *info)
{
    struct control *c = ctx;
    buf_clear(&c->account_pem);
    buf_append_str(&c->account_pem, info->service_account_public_pem);
    buf_clear(&c->recovery_pem);
    buf_append_str(&c->recovery_pem, info->recovery_pem);
    offer_recovery(c);
    if (c->ca_member) {
        set_cas(c, info->ca_set);
    } else {
        buf_clear(&c->ca_pem);
        buf_append_str(&c->ca_pem, info->ca_pem);
        buf_clear(&c->ca_set);
        buf_append_str(&c->ca_set, info->ca_set);
    }
    struct err key_err = {0};
    c->has_backup_passphrase = info->has_backup_passphrase;
    if (c->api)
        api_backups_set(c->api, backups_of(c));
    if (backups_set_keys(c->backups, info, &key_err) < 0 ||
        (c->api && api_account_keys(c->api, info->service_account_public_pem, &key_err) < 0))
        give_up(c, key_err.code, key_err.text);
    start_api(c);
}

/* Not before this replica has joined: the etcd API watches the store, and a watch cannot outlast the
 * first snapshot. Its clients need nobody's identity, so it does not wait for `keys`. */
static int open_etcd(struct control *c, struct err *err)
{
    if (c->etcd || !(is_member(c) || store_removed(c->store)))
        return 0;
    return etcd_listener_open(c->env, c->store, &c->etcd, err);
}

/* Until this replica serves: it may have become a member, and there may be a leader. */
static void look(void *ctx)
{
    struct control *c = ctx;
    struct err err = {0};
    if (open_etcd(c, &err) < 0) {
        give_up(c, err.code, err.text);
        return;
    }
    if (is_member(c) || store_removed(c->store)) {
        join_member_finish(c->join);
        mem_wipe(c->token, sizeof c->token);
    }
    advance(c);
    if (c->standby && c->cluster.settled && !c->ready && store_leader(c->store) && !store_leading(c->store))
        ready(c);
    /* Without a leader too: members that have moved must find each other to elect one. */
    if (!c->ready && c->peers && buf_len(&c->ca_pem) && ++c->looks == ANNOUNCE_AFTER_LOOKS && !store_removed(c->store))
        announce(c);
    if (!c->ready)
        loop_timer_set(c->env->loop, &c->look, LOOK_MS);
}

/* ---- joining ---- */

/* Of a node that is told to join and is no member yet. */
static int start_join(struct control *c, struct err *err)
{
    if (store_removed(c->store)) {
        log_err("this node was removed from its cluster: wipe its disk before it joins again");
        role_env_status(c->env, "removed from its cluster: wipe the disk to join again");
        machine_report_store(c->env, MSG_REMOVED, 0);
        return 0;
    }
    if (c->env->start.join.role != JOIN_CONTROL_PLANE || is_member(c))
        return 0;
    if (!c->peer_address[0])
        return err_set(err, E_BAD_REQUEST, "joining as a control plane node requires a peer address: add --listen 0.0.0.0:6443 --peer-listen 0.0.0.0:2380");
    int rc = join_token_read(c->env, c->token, err);
    if (rc < 0)
        return rc;
    struct join_member_options o = {.env = c->env,
                                    .keys = c->keys,
                                    .id = store_id(c->store),
                                    .dir_fd = c->dir_fd,
                                    .address = c->peer_address,
                                    .token = str_of(c->token)};
    rc = join_member_new(&o, &c->join);
    return rc < 0 ? err_set(err, -rc, "joining: %s", err_text(rc)) : 0;
}

/* default/kubernetes and the other members point to the machine's address: a new one is a new start, in a moment. */
static void addresses_changed(void *ctx)
{
    struct control *c = ctx;
    char now[NET_ADDR_TEXT];
    if (!c->env->start.net.addr_count || cstr_eq(own_address_primary(c->env, now), c->address))
        return;
    role_exit_restart(c->env, "the machine's address changed to %s", now);
}

static void control_free(struct control *c)
{
    if (!c)
        return;
    handover_done(&c->handover);
    latency_stop(&c->latency);
    host_notes_stop(&c->host_notes);
    loop_task_cancel(&c->lead_task);
    loop_timer_cancel(c->env->loop, &c->look);
    loop_timer_cancel(c->env->loop, &c->format);
    control_reach_free(c->reach);
    member_addresses_free(c->addresses);
    control_lead_free(c->lead);
    standby_free(c->standby);
    quarantine_free(c->quarantine);
    process_watch_free(c->processes);
    manifests_free(c->manifests);
    notifiers_free(c->notifiers);
    if (c->api)
        api_front(c->api, NULL);
    own_front_close(&c->front);
    backups_stop(c->backups);
    for (unsigned n = 0; n < ROLE_FRONTS; n++)
        control_front_free(c->fronts[n]);
    certificate_usage_free(c->usage);
    if (c->api)
        api_free(c->api);
    keys_client_free(c->keys);
    join_member_free(c->join);
    etcd_free(c->etcd);
    if (c->store)
        store_close(c->store);
    restoring_done(&c->restoring);
    recovery_done(&c->recovery, c->dir_fd);
    backups_free(c->backups);
    ca_member_free(c->ca_member);
    peers_free(c->peers);
    store_keys_free(c->store_keys);
    if (c->dir_fd >= 0)
        close(c->dir_fd);
    buf_done(&c->recovery_pem);
    buf_done(&c->ca_pem);
    buf_done(&c->ca_set);
    buf_done(&c->account_pem);
    mem_wipe(c->token, sizeof c->token);
    mem_free(c);
}

/* What wants the store. */
static int start(struct control *c, struct err *err)
{
    store_on_reopen(c->store, reopen_store);
    if (c->restoring.order) {
        start_api(c);
        return 0;
    }
    int rc = start_peers(c, err);
    if (rc == 0)
        rc = start_join(c, err);
    if (rc == 0)
        look(c);
    return rc;
}

static void unsealed(void *ctx, struct seal *seal)
{
    struct control *c = ctx;
    struct err err = {0};
    int rc = open_store(c, seal, &err);
    if (rc == 0)
        rc = start(c, &err);
    if (rc < 0)
        give_up(c, -rc, err.text);
}

/* Why it has stopped its loop; 0: it has not. */
static int control_failure(const struct control *c, struct err *err)
{
    const struct err *failure = c->failure.code ? &c->failure : &c->restoring.failure;
    return failure->code ? err_set(err, failure->code, "%s", failure->text) : 0;
}

static int unseal(struct control *c, struct err *err)
{
    struct store_keys_options o = {.loop = c->env->loop,
                                   .keys = c->keys,
                                   .dir_fd = c->dir_fd,
                                   .ready = unsealed,
                                   .failed = give_up,
                                   .ctx = c};
    int rc = store_keys_new(&o, &c->store_keys, err);
    if (rc == 0 && (rc = store_keys_ask(c->store_keys, err)) == -E_CORRUPT)
        restoring_set_aside(&c->restoring);
    return rc < 0 ? rc : control_failure(c, err);
}

static int control_new(struct role_env *env, struct control **ret_control, struct err *err)
{
    struct control *c = mem_zalloc(sizeof *c);
    if (!c)
        return err_set(err, E_NOMEM, "out of memory");
    c->env = env;
    c->dir_fd = -1;
    own_address_primary(env, c->address);
    buf_init(&c->recovery_pem, 64 * 1024);
    buf_init(&c->ca_pem, 64 * 1024);
    buf_init(&c->ca_set, CA_SET_MAX_BYTES);
    buf_init(&c->account_pem, 64 * 1024);
    loop_task_init(&c->lead_task, advance, c);
    loop_timer_init(&c->look, look, c);
    loop_timer_init(&c->format, report_format, c);
    restoring_init(&c->restoring, env);
    recovery_init(&c->recovery, env);
    int rc = control_reach_new(env, &c->reach);
    rc = rc < 0 ? err_set(err, -rc, "%s", err_text(rc)) : open_directory(c, err);
    if (rc == 0 && ((rc = keys_client_new(env, &c->keys)) < 0 ||
                    (rc = keys_client_info(c->keys, keys_known, c)) < 0))
        err_set(err, -rc, "link to keys: %s", err_text(rc));
    if (rc == 0)
        rc = c->store ? start(c, err) : unseal(c, err);
    if (rc < 0) {
        control_free(c);
        return rc;
    }
    role_env_on_addrs(env, addresses_changed, c);
    *ret_control = c;
    return 0;
}

int control_run(struct role_env *env, struct err *err)
{
    struct control *c = NULL;
    int rc = control_new(env, &c, err);
    if (rc < 0)
        return rc;
    rc = role_env_loop(env, err);
    if (rc == 0)
        rc = control_failure(c, err);
    control_free(c);
    return rc;
}
