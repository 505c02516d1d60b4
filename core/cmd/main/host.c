/* See host.h. */
#include "cmd/main/host.h"

#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "machine/node_ip/home.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "machine/config/config_sources.h"
#include "drivers/host/data_dir.h"
#include "drivers/loop/epoll.h"
#include "machine/init/api_listener.h"
#include "machine/init/machine.h"
#include "machine/init/setup/restore.h"
#include "machine/init/supervisor.h"
#include "kernel-glue/abi/own_users.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/boot/spawn.h"
#include "lib/ipc/outbound_client.h"
#include "cmd/cli/args.h"
#include "machine/init/recovery.h"
#include "lib/port/credentials.h"
#include "lib/port/file.h"
#include "lib/port/secret_file.h"
#include "controlplane/store/backup/restore.h"

enum { API_PORT = 6443, KUBELET_PORT = 10250, BIND_TRIES = 40, BIND_PAUSE_US = 50 * 1000 };

struct host {
    struct supervisor sup;
    struct loop *loop;
    struct role_start start;
    struct config_sections sections; /* of its settings */
    struct net_addr etcd; /* family 0: none */
    struct net_addr rescue; /* likewise */
    char kubeconfig[START_PATH + 32];
    int data_fd;
    unsigned on;
    const char *config; /* file or NULL */
    const char *role;   /* as --role says, or NULL */
    const char *join, *token, *ca_hash, *join_role; /* flags or NULL; they win over the file */
    const char *tpm;     /* a path, as the flag says, or NULL */
    const char *etcd_flag, *disable; /* as given, or NULL */
    const char *restore; /* a file, as the flag says, or NULL */
    char config_restore[START_PATH];
    struct restore restoring;
    bool named; /* by keelson.yaml */
    bool over, again; /* again: it restarts once it has stopped */
    int status;
    host_kubeconfig_fn *on_kubeconfig; /* or NULL */
    host_change_fn *on_change;         /* or NULL */
};

static void fail(struct host *h, const char *why)
{
    fprintf(stderr, "keelson: %s\n", why);
    h->status = 1;
    supervisor_stop(&h->sup);
}

/* ---- sockets ---- */

/* The roles of a run that was killed hold their ports a moment longer than their supervisor lived. */
static int give(struct host *h, enum role_socket which, const struct net_addr *at, bool stream, struct err *err)
{
    struct err why = {0};
    int fd, rc;
    for (int tries = 1; (rc = machine_bind(at, stream, &fd, tries < BIND_TRIES ? &why : err)) < 0 && tries < BIND_TRIES; tries++)
        usleep(BIND_PAUSE_US);
    if (rc == 0)
        supervisor_give_socket(&h->sup, which, fd);
    return rc;
}

static int bind_all(struct host *h, struct err *err)
{
    struct net_addr kubelet = {.family = 4, .port = KUBELET_PORT};
    int rc = 0;
    if (h->on & ROLE_ON_CONTROL)
        rc = give(h, ROLE_SOCKET_API, &h->start.listen, true, err);
    if (rc == 0 && (h->on & ROLE_ON_CONTROL) && h->start.peers.family)
        rc = give(h, ROLE_SOCKET_PEERS, &h->start.peers, true, err);
    if (rc == 0 && (h->on & ROLE_ON_CONTROL) && h->etcd.family)
        rc = give(h, ROLE_SOCKET_ETCD, &h->etcd, true, err);
    if (rc == 0 && h->rescue.family)
        rc = give(h, ROLE_SOCKET_RESCUE, &h->rescue, true, err);
    if (rc == 0 && h->start.with_node)
        rc = give(h, ROLE_SOCKET_KUBELET, &kubelet, true, err);
    return rc;
}

/* It binds the sockets of DNS, so it waits like give. */
static int load_cluster(struct host *h, struct err *err)
{
    int rc;
    for (int tries = 1; (rc = supervisor_cluster_load(&h->sup, err)) < 0 && tries < BIND_TRIES; tries++)
        usleep(BIND_PAUSE_US);
    return rc;
}

/* ---- what happens ---- */

static void delivered(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    struct host *h = ctx;
    struct err err = {0};
    (void)result;
    if (rc < 0)
        fail(h, message);
    else if (h->on_kubeconfig && h->on_kubeconfig(h->kubeconfig, &err) < 0)
        fail(h, err.text);
    else
        log_info("%s is written", h->kubeconfig);
}

static void changed(void *ctx)
{
    struct host *h = ctx;
    if (h->on_change)
        h->on_change(&h->sup);
}

static void request_recovery(struct host *h)
{
    int fd;
    if (file_open_nonblocking(h->data_fd, RECOVERY_FILE, &fd, NULL) < 0)
        return;
    recovery_request(&h->sup, fd);
    close(fd);
}

static void heard(void *ctx, enum role_id from, struct imsg_in *m)
{
    struct host *h = ctx;
    if (m->type == MSG_RECOVERY && from == ROLE_KEYS && !recovery_refusal(m).n &&
        file_remove(h->data_fd, RECOVERY_FILE) < 0 && file_exists(h->data_fd, RECOVERY_FILE))
        log_err("%s/" RECOVERY_FILE " cannot be removed, and is certified at each start", h->start.data_dir);
    if (m->type != MSG_CA || from != ROLE_KEYS)
        return;
    request_recovery(h);
    int fd = imsg_take_fd(m);
    struct setup_step step = {
        .id = STEP_WRITE_FILE, .arguments.path = h->kubeconfig, .fd = fd, .done = delivered, .ctx = h};
    if (fd >= 0 && supervisor_setup(&h->sup, &step) < 0)
        fail(h, "admin.kubeconfig cannot be written");
}

/* What the supervisor does after a privileged operation, as init/init.c does on the appliance. */
static void operation_done(void *ctx, enum machine_operation operation, struct imsg_in *result)
{
    static void (*const actions[OPERATION__COUNT])(struct host *h, struct imsg_in *result) = {
        [OPERATION_NONE] = NULL,
    };
    if (actions[operation])
        actions[operation](ctx, result);
}

static void signalled(void *ctx, int sig)
{
    struct host *h = ctx;
    if (sig == SIGTERM || sig == SIGINT || sig == SIGHUP)
        supervisor_stop(&h->sup);
    else if (sig == SIGPWR)
        supervisor_shut_down(&h->sup);
}

static void stopped(void *ctx)
{
    struct host *h = ctx;
    h->over = true;
    supervisor_addresses_stop(&h->sup);
    loop_stop(h->loop);
}

/* ---- start ---- */

static void set_api(struct role_start *s)
{
    static const struct net_addr loopback = {.family = 4, .ip = {127, 0, 0, 1}};
    static const uint8_t any[16] = {0};
    s->api = s->listen;
    if (memcmp(s->listen.ip, any, s->listen.family == 6 ? 16 : 4) == 0) {
        s->api = loopback;
        s->api.port = s->listen.port;
    }
    if (!s->with_control && s->endpoint[0] && net_addr_parse(str_of(s->endpoint), true, &s->api) < 0)
        log_warn("endpoint %s is a name, not an address: the API is looked for on this host", s->endpoint);
}

static void start_roles(struct host *h)
{
    if (secret_file_remove(h->data_fd, RESTORE_PENDING_FILE, NULL) < 0)
        log_warn("cannot remove %s/" RESTORE_PENDING_FILE, h->start.data_dir);
    supervisor_start(&h->sup, NEED_ALL);
}

static void restored(void *ctx, int rc, const char *message)
{
    struct host *h = ctx;
    if (rc < 0)
        fail(h, message);
    else
        start_roles(h);
}

/* The flag's file must be restored; that of the configuration only where there is no store. */
static void restore(struct host *h, const char *file)
{
    struct err err = {0};
    int rc = h->on & ROLE_ON_CONTROL ? restore_wanted(h->data_fd, h->restore, &err)
                                     : err_set(&err, E_INVALID, "a backup is restored where the control plane runs");
    h->restoring = (struct restore){.sup = &h->sup, .data = h->start.data_dir, .done = restored, .ctx = h};
    if (rc > 0 && (rc = file_open(FILE_HERE, file, &h->restoring.fd, &err)) == 0)
        restore_run(&h->restoring);
    else if (rc == 0)
        start_roles(h);
    else
        fail(h, err.text);
}

/* Roles start with an empty environment. */
static int give_proxy_env(struct host *h, struct err *err)
{
    int fd, rc = outbound_environment(getenv, &fd, err);
    if (rc == 0 && fd >= 0)
        supervisor_give_socket(&h->sup, ROLE_SOCKET_PROXY_ENV, fd);
    return rc;
}

static void warn_of_kernel_settings(const struct host *h)
{
    if (h->sup.configuration.sections.kernel)
        log_warn("kernel: is only for the appliance, and is ignored: use this host's sysctl.d, modprobe.d and ethtool");
}

static uint32_t reconfigured(void *ctx)
{
    struct role_start *s = &((struct host *)ctx)->sup.start;
    struct net_addr before = s->api;
    warn_of_kernel_settings(ctx);
    set_api(s);
    return net_addr_same_ip(&before, &s->api) && before.port == s->api.port ? 0 : 1u << ROLE_NODE | 1u << ROLE_DNS;
}

static void restart(void *ctx)
{
    struct host *h = ctx;
    h->again = true;
    supervisor_stop(&h->sup);
}

static void stored_loaded(void *ctx, const char *problem)
{
    struct host *h = ctx;
    char pending[START_PATH + sizeof RESTORE_PENDING_FILE];
    STR_MUST_FORMAT(pending, sizeof pending, "%s/" RESTORE_PENDING_FILE, h->start.data_dir);
    const char *file = h->restore ? h->restore : file_exists(FILE_HERE, pending) ? pending : h->config_restore;
    (void)problem; /* it is in the log */
    struct err err = {0};
    if (load_cluster(h, &err) < 0 || supervisor_addresses_start(&h->sup, &err) < 0) {
        fail(h, err.text);
        return;
    }
    if (file[0])
        restore(h, file);
    else
        start_roles(h);
}

static void go(struct host *h)
{
    struct err err = {0};
    set_api(&h->start);
    address_home_create(h->data_fd);
    machine_keep_name(h->data_fd, h->named, h->start.node_name);
    h->sup.start = h->start;
    h->sup.configuration.sections = h->sections;
    h->sup.configuration.etcd_listen = h->etcd;
    h->sup.configuration.etcd_listen_is_flag = h->etcd_flag;
    warn_of_kernel_settings(h);
    if (supervisor_make_dirs(&h->sup, h->data_fd, &err) < 0 || bind_all(h, &err) < 0 ||
        api_listener_open_to_pods(&h->sup, &err) < 0 || give_proxy_env(h, &err) < 0)
        fail(h, err.text);
    else if (!supervisor_state_load(&h->sup, false, stored_loaded))
        stored_loaded(h, NULL);
}

/* What the machine is: as --role says, or as joining does. */
static int set_roles(struct host *h, struct err *err)
{
    struct role_start *s = &h->start;
    if (s->join.role == JOIN_WORKER && h->role && strcmp(h->role, "node") != 0)
        return err_set(err, E_INVALID, "--role %s cannot be combined with joining as a worker: leave it out, or join with role "
                       "control-plane", h->role);
    if (s->join.role == JOIN_CONTROL_PLANE && h->role && strcmp(h->role, "node") == 0)
        return err_set(err, E_INVALID, "--role node cannot be combined with joining as a control plane node: leave it out, or join "
                       "with role worker");
    if (s->join.role == JOIN_WORKER) {
        if (file_exists(h->data_fd, "store/hard"))
            log_warn("this host was a control plane node: as a worker it stops its old cluster's pods. That cluster's store stays in "
                     "%s/store: to return to it, remove join and restart", s->data_dir);
        h->on = ROLE_ON_WORKER;
        supervisor_limit(&h->sup, h->on);
    }
    s->with_node = h->on & (ROLE_ON_NODE | ROLE_ON_WORKER);
    s->with_control = h->on & ROLE_ON_CONTROL;
    if (s->network.virtual_addr.family && s->with_control && !s->root)
        return err_set(err, E_INVALID, "network.virtual_ip needs root: without it this node cannot have another address");
    return 0;
}

static int set_join_part(struct host *h, char token[JOIN_TOKEN], const char *flag, enum config_join_part part,
                         const char *text, struct err *err)
{
    if (!text || config_join_set(&h->start.join, token, part, str_of(text)))
        return 0;
    return err_set(err, E_INVALID, "%s: expected %s", flag, config_join_expected(part));
}

/* Flags over the file, one by one. */
static int set_join(struct host *h, struct err *err)
{
    char token[JOIN_TOKEN] = "";
    int fd = -1, rc = set_join_part(h, token, "--join", CONFIG_JOIN_ENDPOINTS, h->join, err);
    if (rc == 0)
        rc = set_join_part(h, token, "--token", CONFIG_JOIN_TOKEN, h->token, err);
    if (rc == 0)
        rc = set_join_part(h, token, "--ca-hash", CONFIG_JOIN_CA_HASH, h->ca_hash, err);
    if (rc == 0)
        rc = set_join_part(h, token, "--join-role", CONFIG_JOIN_ROLE, h->join_role, err);
    if (rc == 0 && token[0])
        rc = file_memory("token", str_of(token), &fd, err);
    mem_wipe(token, sizeof token);
    if (rc == 0 && (h->join || h->token || h->ca_hash) && !h->start.join.role)
        h->start.join.role = JOIN_WORKER;
    if (rc == 0 && fd >= 0)
        supervisor_give_socket(&h->sup, ROLE_SOCKET_TOKEN, fd);
    return rc;
}

static void configured_all(struct host *h)
{
    struct err err = {0};
    if (set_join(h, &err) == 0 && set_roles(h, &err) == 0) {
        go(h);
        return;
    }
    fail(h, err.text);
    h->status = 2;
}

static void configured(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    struct host *h = ctx;
    struct config c;
    if (rc < 0 || !result || config_get(result, &c) < 0) {
        fail(h, rc < 0 ? message : "keelson.yaml: malformed result");
        h->status = 2;
        return;
    }
    if (c.install[0]) {
        fail(h, CONFIG_INSTALL_ON_HOST);
        h->status = 2;
        return;
    }
    if (c.imported[0]) {
        fail(h, "keelson.yaml: boot_partition.imported: these secrets are on the appliance that wrote this file; add "
                "them and remove this key");
        h->status = 2;
        return;
    }
    config_apply(&c, &h->start);
    h->sections = c.sections;
    h->named = c.name[0];
    memcpy(h->sup.configuration.node_ip, c.node_ip, sizeof c.node_ip);
    if (!h->etcd.family)
        h->etcd = c.etcd_listen;
    STR_MUST_FORMAT(h->config_restore, sizeof h->config_restore, "%s", c.restore);
    supervisor_configuration_take(&h->sup, result);
    configured_all(h);
}

static void begin(struct host *h)
{
    struct err err = {0};
    struct setup_step step = {
        .id = STEP_PARSE_CONFIG, .arguments.path = h->config, .done = configured, .ctx = h};
    const struct config_flag flags[] = {{"join.endpoints", h->join}, {"join.token", h->token}, {"join.role", h->join_role},
                                        {"join.ca_hash", h->ca_hash}, {"restore", h->restore},
                                        {"store.etcd_listen", h->etcd_flag}, {"disable", h->disable}, {0}};
    struct config c;
    char absolute[PATH_MAX];
    const char *path = h->config ? realpath(h->config, absolute) : NULL;
    if (config_sources_of_host(path, flags, &h->sup.configuration.running_fd, &err) < 0 ||
        config_sources_default(h->sup.configuration.running_fd, &c, &err) < 0) {
        fail(h, err.text);
        h->status = err.code == E_INVALID ? 2 : 1;
        return;
    }
    step.secret_fd = h->sup.configuration.running_fd;
    if (!h->config) {
        config_apply(&c, &h->start);
        configured_all(h);
        return;
    }
    if (file_open(FILE_HERE, h->config, &step.fd, &err) < 0) {
        fail(h, err.text);
        h->status = 2;
    } else if (supervisor_setup(&h->sup, &step) < 0) {
        fail(h, "the configuration cannot be read");
    }
}

static int open_all(struct host *h, const char *data, struct err *err)
{
    struct poll poll;
    char path[START_PATH * 2];
    int rc = data_dir_open(data, &h->data_fd, err);
    if (rc < 0)
        return rc;
    /* Roles change their directory and user: they get the absolute path. */
    if (!file_real_path(h->data_fd, path, sizeof path) || strlen(path) >= sizeof h->start.data_dir)
        return err_set(err, E_TOO_LARGE, "%s: its path is longer than %d bytes", data, START_PATH - 1);
    STR_MUST_COPY(h->start.data_dir, sizeof h->start.data_dir, str_of(path));
    STR_MUST_FORMAT(h->kubeconfig, sizeof h->kubeconfig, "%s/admin.kubeconfig", h->start.data_dir);
    if ((rc = poll_epoll_open(&poll)) < 0 || (rc = loop_new(poll, &h->loop)) < 0)
        return err_set(err, -rc, "event loop: %s", err_text(rc));
    struct supervisor_options o = {
        .loop = h->loop,
        .start = &h->start,
        .on = h->on,
        .tpm = h->tpm,
        .error_fd = -1,
        .die_with_parent = true,
        .changed = changed,
        .message = heard,
        .operation_done = operation_done,
        .reconfigured = reconfigured,
        .restart = restart,
        .signal = signalled,
        .stopped = stopped,
        .ctx = h,
    };
    return supervisor_init(&h->sup, &o, err);
}

static int parse(struct host *h, const struct args *a, const char **ret_data)
{
    const char *data = a->flags[FLAG_DATA], *role = a->flags[FLAG_ROLE], *listen = a->flags[FLAG_LISTEN];
    const char *peers = a->flags[FLAG_PEER_LISTEN], *etcd = a->flags[FLAG_ETCD_LISTEN], *rescue = a->flags[FLAG_RESCUE_LISTEN];
    h->config = a->flags[FLAG_CONFIG];
    h->join = a->flags[FLAG_JOIN];
    h->token = a->flags[FLAG_TOKEN];
    h->ca_hash = a->flags[FLAG_CA_HASH];
    h->join_role = a->flags[FLAG_JOIN_ROLE];
    h->restore = a->flags[FLAG_RESTORE];
    h->tpm = a->flags[FLAG_TPM];
    h->disable = a->flags[FLAG_DISABLE];
    if (!data)
        return args_error(a, "run requires --data DIR");
    h->role = role ? config_choice(CONFIG_CHOICES("all", "control", "node"), str_of(role)) : NULL;
    if (role && !h->role)
        return args_error(a, "--role '%s': expected all, control or node", role);
    if (!role || strcmp(h->role, "all") == 0)
        h->on = ROLE_ON_CONTROL | ROLE_ON_NODE;
    else if (strcmp(h->role, "control") == 0)
        h->on = ROLE_ON_CONTROL;
    else
        h->on = ROLE_ON_NODE;
    if (listen && (net_addr_parse(str_of(listen), true, &h->start.listen) < 0 || !h->start.listen.port))
        return args_error(a, "--listen '%s': expected ADDRESS:PORT", listen);
    if (peers && (net_addr_parse(str_of(peers), true, &h->start.peers) < 0 || !h->start.peers.port))
        return args_error(a, "--peer-listen '%s': expected ADDRESS:PORT", peers);
    if (rescue && (net_addr_parse(str_of(rescue), true, &h->rescue) < 0 || !h->rescue.port))
        return args_error(a, "--rescue-listen '%s': expected ADDRESS:PORT", rescue);
    if (etcd && !config_etcd_ok(str_of(etcd), &h->etcd))
        return args_error(a, "--etcd-listen '%s': expected ADDRESS:PORT of this host alone (127.0.0.1:2379): etcd's API "
                          "here has neither TLS nor authentication", etcd);
    h->etcd_flag = etcd;
    *ret_data = data;
    return 0;
}

int host_run(const struct args *a, host_kubeconfig_fn *on_kubeconfig, host_change_fn *on_change)
{
    static struct host host; /* the supervisor's buffers are too much for a stack */
    struct host *h = &host;
    const char *data = NULL;
    struct err err = {0};
    struct net_addr loopback = {.family = 4, .ip = {127, 0, 0, 1}, .port = API_PORT};
    h->start.listen = loopback;
    h->on_kubeconfig = on_kubeconfig;
    h->on_change = on_change;
    int status = parse(h, a, &data);
    if (status)
        return status;
    struct err no_users = {0};
    h->start.root = own_users_check(&no_users) == 0;
    h->start.with_node = h->on & ROLE_ON_NODE;
    h->start.with_control = h->on & ROLE_ON_CONTROL;
    if (h->start.with_node && !h->start.root)
        return args_refuse(geteuid() ? "running a node requires root; --role control and keelson dev up do not"
                                     : arena_printf(a->arena, "running a node requires root's privileges, but %s; --role control does not",
                                                    no_users.text) ?: no_users.text);
    log_init("keelson", 2, LOG_INFO);
    if (!h->start.root && geteuid() == 0)
        log_info("all processes run as user 0, without capabilities: %s", no_users.text);
    machine_host_name(h->start.node_name);
    int rc = open_all(h, data, &err);
    if (rc == 0) {
        begin(h);
        rc = h->over ? 0 : loop_run(h->loop); /* over: before anything ran */
        supervisor_done(&h->sup);
        loop_free(h->loop);
    }
    if (rc == 0 && h->again)
        return HOST_AGAIN;
    if (rc < 0)
        fprintf(stderr, "keelson: %s\n", err.code ? err.text : err_text(rc));
    return rc < 0 ? 1 : h->status;
}

int host_main(const struct args *a)
{
    struct err err = {0};
    const int status = host_run(a, NULL, NULL);
    if (status != HOST_AGAIN)
        return status;
    if (spawn_replace_self("run", a->argc, a->argv, &err) < 0)
        fprintf(stderr, "keelson: %s\n", err.text);
    return 1;
}
