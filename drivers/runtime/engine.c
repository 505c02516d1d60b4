/* Opening, closing, and the table of calls. See engine.h. */
#include "drivers/runtime/engine.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "drivers/netif/netif.h"
#include "drivers/plugin/plugin_host.h"
#include "drivers/rules/policy.h"
#include "drivers/rules/rules.h"
#include "drivers/runtime/cgroup.h"
#include "drivers/runtime/engine_int.h"
#include "drivers/runtime/host_check.h"
#include "drivers/runtime/log_links.h"
#include "drivers/runtime/check_network.h"
#include "drivers/runtime/network_watch.h"
#include "drivers/runtime/pod_network.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/boot/packet.h"

/* ---- answers ---- */

struct reply *reply_new(struct engine *e, void *ctx)
{
    struct reply *r = mem_zalloc(sizeof *r);
    if (r) {
        r->e = e;
        r->ctx = ctx;
    }
    return r;
}

void engine_done(runtime_done_fn *done, void *ctx, int rc, const struct err *err)
{
    struct runtime_result r = {rc, rc == 0 ? "" : err && err->code ? err->text : err_text(rc)};
    done(ctx, &r);
}

void engine_streams_failed(runtime_streams_fn *done, void *ctx, int rc, const char *message)
{
    struct runtime_result r = {rc, message};
    done(ctx, &r, NULL);
}

struct sandbox *engine_pod(struct engine *e, const char *uid)
{
    return map_get(&e->pods, str_of(uid));
}

struct task *engine_container(struct engine *e, const char *id)
{
    return map_get(&e->containers, str_of(id));
}

static void set_listener(void *self, const struct runtime_events *events, void *ctx)
{
    struct engine *e = self;
    e->events = events;
    e->events_ctx = ctx;
}

/* ---- images: passed on ---- */

static void no_image(runtime_image_fn *done, void *ctx)
{
    struct runtime_result r = {-E_UNSUPPORTED, "no image store"};
    done(ctx, &r, NULL);
}

static void image_pull(void *self, const struct runtime_pull *p, runtime_image_fn *done, void *ctx)
{
    struct engine *e = self;
    if (e->o.images && e->o.images->pull)
        e->o.images->pull(e->o.images_self, p, done, ctx);
    else
        no_image(done, ctx);
}

static void image_get(void *self, const char *image, runtime_image_fn *done, void *ctx)
{
    struct engine *e = self;
    if (e->o.images && e->o.images->get)
        e->o.images->get(e->o.images_self, image, done, ctx);
    else
        no_image(done, ctx);
}

static void image_list(void *self, runtime_image_fn *each, runtime_done_fn *done, void *ctx)
{
    struct engine *e = self;
    if (e->o.images && e->o.images->list)
        e->o.images->list(e->o.images_self, each, done, ctx);
    else
        engine_done(done, ctx, -E_UNSUPPORTED, NULL);
}

/* An image that a container stands on stays. */
static void image_remove(void *self, const char *id, runtime_done_fn *done, void *ctx)
{
    struct engine *e = self;
    struct map_iter it;
    struct str key;
    void *value;
    struct err err = {0};
    map_iter_init(&e->containers, &it);
    while (map_iter_next(&e->containers, &it, &key, &value))
        if (cstr_eq(((struct task *)value)->image_id, id)) {
            err_set(&err, E_CONFLICT, "image %s is used by container %s", id, ((struct task *)value)->id);
            engine_done(done, ctx, -E_CONFLICT, &err);
            return;
        }
    const struct sandbox *user = image_volumes_user(e, id);
    if (user)
        engine_done(done, ctx, err_set(&err, E_CONFLICT, "image %s is a volume of pod %s", id, user->uid), &err);
    else if (e->o.images && e->o.images->remove)
        e->o.images->remove(e->o.images_self, id, done, ctx);
    else
        engine_done(done, ctx, -E_UNSUPPORTED, NULL);
}

static void image_load(void *self, int fd, runtime_image_fn *done, void *ctx)
{
    struct engine *e = self;
    if (e->o.images && e->o.images->load) {
        e->o.images->load(e->o.images_self, fd, done, ctx);
        return;
    }
    close(fd);
    no_image(done, ctx);
}

static void layer_open(void *self, const char *name, runtime_streams_fn *done, void *ctx)
{
    struct engine *e = self;
    struct runtime_streams s = {0, -1, -1, -1};
    int rc = e->o.images && e->o.images->layer_open ? e->o.images->layer_open(e->o.images_self, name, &s.out)
                                                    : -E_UNSUPPORTED;
    done(ctx, &(struct runtime_result){rc, err_text(rc)}, &s);
}

static void plugin_open(void *self, enum runtime_plugin_file what, const char *name, struct str input,
                        runtime_streams_fn *done, void *ctx)
{
    struct engine *e = self;
    if (what == RUNTIME_INSPECT)
        inspect_open(e, name, done, ctx);
    else if (e->o.plugins)
        plugin_host_open(e->o.plugins, what, name, input, done, ctx);
    else
        engine_streams_failed(done, ctx, -E_UNSUPPORTED, "this runtime has no plugins");
}

/* ---- network ---- */

static void rules_apply_call(void *self, const struct rules_table *t, runtime_rejected_fn *rejected,
                             runtime_done_fn *done, void *ctx)
{
    struct err err = {0};
    const int rc = rules_apply(t, &(struct rejections){rejected, ctx}, &err);
    network_watch_applied(((struct engine *)self)->network_watch, t);
    unanswered_note_change(&((struct engine *)self)->unanswered, t);
    if (t->scheduler[0])
        host_check_add(((struct engine *)self)->host, HOST_IPVS);
    engine_done(done, ctx, rc, &err);
}

static void policy_apply_call(void *self, const struct policy_table *t, runtime_rejected_fn *rejected,
                             runtime_done_fn *done, void *ctx)
{
    struct err err = {0};
    const int rc = policy_apply(t, &(struct rejections){rejected, ctx}, &err);
    network_watch_applied(((struct engine *)self)->network_watch, NULL);
    engine_done(done, ctx, rc, &err);
}

static void announcer_open(void *self, const char *link, runtime_streams_fn *done, void *ctx)
{
    struct runtime_streams s = {0, -1, -1, -1};
    struct packet_card card;
    struct err err = {0};
    int rc = packet_open(link, PACKET_ANNOUNCER, &s.out, &card, &err);
    (void)self;
    if (rc < 0)
        engine_streams_failed(done, ctx, rc, err.text);
    else
        done(ctx, &(struct runtime_result){0, ""}, &s);
}

static void routes_apply(void *self, const struct runtime_routes *routes, runtime_done_fn *done,
                         void *ctx)
{
    struct err err = {0};
    struct tunnel_key key;
    char text[TUNNEL_KEY_TEXT];
    int rc = netif_routes_apply(routes, &key, &err);
    network_watch_routed(((struct engine *)self)->network_watch, routes);
    if (routes->encrypt || routes->open & 1u << TUNNEL_WIREGUARD)
        host_check_add(((struct engine *)self)->host, HOST_WIREGUARD);
    if (rc < 0 || !routes->tell_key) {
        engine_done(done, ctx, rc, &err);
        return;
    }
    base64_encode(text, key.bytes, sizeof key.bytes);
    done(ctx, &(struct runtime_result){0, text});
}

static const struct runtime_ops ops = {
    .listen = set_listener,
    .state = engine_state,
    .pod_create = pods_create,
    .pod_stop = pods_stop,
    .pod_remove = pods_remove,
    .pod_file = pods_file,
    .container_create = containers_create,
    .container_start = containers_start,
    .container_kill = containers_kill,
    .container_remove = containers_remove,
    .container_update = containers_update,
    .exec = sessions_exec,
    .attach = sessions_attach,
    .resize = sessions_resize,
    .session_close = sessions_close,
    .dial = pods_dial,
    .log_open = files_log_open,
    .log_rotate = files_log_rotate,
    .termination_open = files_termination_open,
    .volume_set = pod_volumes_set,
    .volume_open = pod_volumes_read,
    .volume_room = local_volumes_room,
    .volume_copy = volume_copies_call,
    .disk_space = disk_space_measure,
    .volume_remove = local_volumes_remove,
    .deleted_volume = deleted_volumes_call,
    .replica = replicas_call,
    .host_path = pod_volumes_host_path,
    .volume_dir = volume_dirs_call,
    .image_pull = image_pull,
    .image_get = image_get,
    .image_list = image_list,
    .image_remove = image_remove,
    .image_load = image_load,
    .layer_open = layer_open,
    .plugin_open = plugin_open,
    .usage = usage_measure,
    .counters = counters_read,
    .rules_apply = rules_apply_call,
    .network_setup = pod_network_setup,
    .routes_apply = routes_apply,
    .policy_apply = policy_apply_call,
    .announcer_open = announcer_open,
    .check_attach = check_network_attach,
    .check_socket = check_network_socket,
};

struct runtime engine_runtime(struct engine *e)
{
    return (struct runtime){&ops, e};
}

/* ---- opening ---- */

static int open_dir(const char *base, const char *below, mode_t mode, int *ret_fd, struct err *err)
{
    int root = open("/", O_RDONLY | O_DIRECTORY | O_CLOEXEC), at, rc;
    char path[4096];
    if (root < 0)
        return err_set_errno(err, "/");
    bool fits = str_copy(path, sizeof path, str_of(base));
    size_t n = strlen(path);
    fits = fits && base[0] == '/' && str_copy(path + n, sizeof path - n, str_of(below));
    rc = fits ? path_make_dirs(root, path, mode, 0, 0, &at) : err_set(err, E_BAD_REQUEST, "%s: must be an absolute path", base);
    close(root);
    if (rc < 0)
        return fits ? err_set_errno(err, "%s", path) : rc;
    *ret_fd = openat(at, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    close(at);
    return *ret_fd < 0 ? err_set_errno(err, "%s", path) : 0;
}

/* Without it, on a full disk, pods still run. */
static int open_kubelet_top(struct engine *e, struct kubelet_top *top, const char *name, const char *parent)
{
    char own[PATH_MAX], below[16];
    struct err err = {0};
    STR_MUST_FORMAT(own, sizeof own, "%s/kubelet", e->o.data_dir);
    STR_MUST_FORMAT(below, sizeof below, "/%s", name);
    top->name = name;
    if (!(top->parent = mem_strdup(parent ? parent : own)))
        return -E_NOMEM;
    if (open_dir(top->parent, below, 0750, &top->fd, &err) < 0)
        log_err("CSI and NFS volumes cannot be used: %s", err.text);
    return 0;
}

/* Release 0.3.0 made them with the umask that it had inherited, and monitoring pods read them. */
static void restore_cgroup_modes(const struct engine *e)
{
    static const char *const lasting[] = {"kubepods", "kubepods/burstable", "kubepods/besteffort"};
    for (size_t i = 0; i < sizeof lasting / sizeof lasting[0]; i++)
        fchmodat(e->cgroup, lasting[i], 0755, 0);
}

static void host_changed(void *ctx)
{
    engine_report_host(ctx);
    engine_report_when_known(ctx);
}

static int check_host(struct engine *e, struct err *err)
{
    /* A proxy that has fallen back to nftables does not request IPVS from the next engine. */
    const bool ipvs = str_is(json_path_str(e->o.settings, "services.mode"), "ipvs");
    const struct host_check_options o = {
        .workers = &e->workers, .changed = host_changed, .ctx = e,
        .features = e->o.host_features | (ipvs ? HOST_BIT(HOST_IPVS) : 0),
        .target = {e->cgroup, e->pods_dir, e->logs_dir, e->kubelet_pods.fd}};
    return e->o.host_features && host_check_new(&o, &e->host) < 0 ? err_set(err, E_NOMEM, "out of memory") : 0;
}

int engine_open(const struct engine_options *o, struct engine **ret_engine, struct err *err)
{
    struct engine *e = mem_zalloc(sizeof *e);
    if (!e)
        return err_set(err, E_NOMEM, "out of memory");
    e->o = *o;
    e->loop = o->loop;
    e->pods_dir = e->logs_dir = e->volumes_dir = e->run_dir = e->cgroup = e->log_links = e->shim_program = -1;
    e->kubelet_pods.fd = e->kubelet_plugins.fd = -1;
    workers_init(&e->workers, o->loop);
    unanswered_init(&e->unanswered, o->loop);
    list_init(&e->waiting);
    list_init(&e->to_walk);
    list_init(&e->replica_calls);
    buf_init(&e->message, SHIM_MSG_BYTES);
    record_boot_id(e->boot_id);
    e->next_session = (uint64_t)loop_now_ns(e->loop); /* shims still know the sessions of an earlier engine */
    int rc = open_dir(o->data_dir, "/pods", 0711, &e->pods_dir, err);
    if (rc == 0)
        rc = open_dir(o->data_dir, "/logs/pods", 0755, &e->logs_dir, err);
    if (rc == 0)
        rc = open_dir(o->data_dir, "/volumes", 0711, &e->volumes_dir, err);
    if (rc == 0)
        rc = open_dir(o->run_dir, "/pods", 0711, &e->run_dir, err);
    if (rc == 0 && (open_kubelet_top(e, &e->kubelet_pods, "pods", o->plugins ? o->plugins->pods_parent : NULL) < 0 ||
                    open_kubelet_top(e, &e->kubelet_plugins, "plugins", o->plugins ? o->plugins->plugins_parent : NULL) < 0))
        rc = err_set(err, E_NOMEM, "out of memory");
    if (rc == 0) {
        e->log_links = log_links_open(o->data_dir, e->logs_dir, o->show_on_host);
        rc = cgroup_root_open(&e->cgroup, err);
        if (rc < 0 && o->host_features & HOST_BIT(HOST_CGROUP2)) { /* it stays up to report that */
            err_clear(err);
            rc = 0;
        }
    }
    if (rc == 0) {
        struct err why = {0};
        if (e->cgroup >= 0 && cgroup_vacate(e->cgroup, &why) < 0) /* the probes report what follows from it */
            log_warn("%s", why.text);
        restore_cgroup_modes(e);
        rc = engine_recover(e, err);
    }
    if (rc == 0)
        rc = check_host(e, err);
    if (rc < 0) {
        engine_close(e);
        return rc;
    }
    if (!o->specs_on_disk)
        engine_keep_specs_in_memory(e);
    *ret_engine = e;
    return 0;
}

void engine_close(struct engine *e)
{
    struct map_iter it;
    struct str key;
    void *value;
    if (!e)
        return;
    e->events = NULL;
    network_watch_free(e->network_watch);
    unanswered_done(&e->unanswered);
    check_network_close(e);
    workers_done(&e->workers);
    volume_copies_close(e);
    replicas_close(e);
    host_check_free(e->host);
    map_iter_init(&e->pods, &it);
    while (map_iter_next(&e->pods, &it, &key, &value))
        pod_free(value);
    map_iter_init(&e->sessions, &it);
    while (map_iter_next(&e->sessions, &it, &key, &value))
        session_free(value);
    map_done(&e->pods, NULL);
    map_done(&e->containers, NULL);
    map_done(&e->sessions, NULL);
    buf_done(&e->message);
    mem_free(e->kubelet_pods.parent);
    mem_free(e->kubelet_plugins.parent);
    int fds[] = {e->pods_dir, e->logs_dir, e->volumes_dir, e->run_dir, e->cgroup, e->log_links, e->shim_program,
                 e->kubelet_pods.fd, e->kubelet_plugins.fd};
    for (size_t i = 0; i < sizeof fds / sizeof fds[0]; i++)
        if (fds[i] >= 0)
            close(fds[i]);
    mem_free(e);
}
