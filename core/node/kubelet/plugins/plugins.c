/* The plugin manager: the kubelet's sockets, and preparing and releasing a pod's devices. */
#include "lib/base/log.h"
#include "lib/port/fd.h"
#include "node/kubelet/context.h"
#include "node/kubelet/cri/cri.h"
#include "node/kubelet/csi/csi.h"
#include "node/kubelet/plugins/dra_health.h"
#include "node/kubelet/plugins/plugins_int.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/pods.h"
#include "node/kubelet/sandbox.h"

bool plugins_list_has(const struct json *strings, struct str wanted)
{
    for (const struct json *j = json_first(strings); j; j = j->next)
        if (str_eq(json_str(j), wanted))
            return true;
    return false;
}

int plugins_read_file(struct arena *a, const struct runtime_result *r,
                      const struct runtime_streams *s, struct str *ret_content, struct err *err)
{
    if (r->rc < 0)
        return err_set(err, -r->rc, "%s", r->message);
    const int rc = fd_read_all(s->out, SIZE_MAX, a, ret_content, err);
    fd_close(s->out);
    return rc == -E_NOMEM ? err_set(err, E_TOO_LARGE, "the response is too large") : rc;
}

/* ---- pods ---- */

bool plugins_wait(struct pod *p)
{
    if (map_set(&p->node->plugins->waiting, str_of(p->uid), NULL, NULL) < 0)
        pod_retry_later(p);
    return false;
}

void plugins_wake(struct plugins *pl)
{
    struct map_iter it;
    struct str uid;
    void *none;
    for (map_iter_init(&pl->waiting, &it); map_iter_next(&pl->waiting, &it, &uid, &none);) {
        struct pod *p = map_get(&pl->node->pods, uid);
        if (p)
            pod_wake(p);
        map_remove(&pl->waiting, uid);
    }
}

void plugins_wake_holders(struct plugins *pl, const char *part, const char *member,
                          const char *value)
{
    for (const struct json *j = json_first(json_get(pl->checkpoint, part)); j; j = j->next) {
        struct pod *p = pods_get(pl->node, j->key.p);
        for (const struct json *record = json_first(j); record && p; record = record->next)
            if (cstr_eq(json_path_cstr(record, member), value))
                pod_wake(p);
    }
}

bool plugins_prepare(struct step *s)
{
    struct pod *p = s->pod;
    const struct plugins *pl = p->node->plugins;
    if (sandbox_is_running(p))
        return true;
    if (!allocate_work(s) || !dra_work(s))
        return false;
    if (pl->unsaved && checkpoint_has(pl, p->uid))
        return plugins_wait(p);
    return true;
}

static void release(struct plugins *pl, const char *uid)
{
    if (json_remove(json_get(pl->checkpoint, "devices"), uid)) {
        checkpoint_save(pl);
        plugins_wake(pl);
    }
    dra_release(pl, uid);
}

bool plugins_release(struct pod *p)
{
    release(p->node->plugins, p->uid);
    return !checkpoint_of(p->node->plugins, "claims", p->uid) || plugins_wait(p);
}

/* Of pods that ended while the kubelet was away. */
static void release_forgotten(struct plugins *pl, const char *part)
{
    struct arena a CLEANUP_ARENA = {0};
    struct json uids = {.type = JSON_ARRAY};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    for (const struct json *j = json_first(json_get(pl->checkpoint, part)); j; j = j->next) {
        const struct pod *p = pods_get(pl->node, j->key.p);
        if (!p || p->state >= POD_ENDED)
            json_append(&a, &uids, json_new_str(&a, j->key));
    }
    for (const struct json *j = json_first(&uids); j; j = j->next)
        release(pl, json_cstr(j));
}

static void forget_responses(struct plugins *pl, const char *part, const char *response)
{
    for (const struct json *j = json_first(json_get(pl->checkpoint, part)); j; j = j->next) {
        const struct pod *p = pods_get(pl->node, j->key.p);
        for (struct json *record = json_first(j); record && !(p && sandbox_is_running(p));
             record = record->next)
            json_remove(record, response);
    }
}

void plugins_recover(struct plugins *pl)
{
    forget_responses(pl, "devices", "edits");
    forget_responses(pl, "claims", "devices");
}

/* ---- sockets ---- */

static int watch_registry(struct plugins *pl, int fd)
{
    int rc = loop_fd_add(pl->node->loop, &pl->watch, fd, POLL_IN);
    if (rc == 0) {
        plugin_watcher_expect(pl);
        plugin_watcher_changed(pl, 0);
    }
    return rc;
}

static int serve(struct plugin_socket *s, int fd)
{
    struct plugins *pl = s->plugins;
    struct node *n = pl->node;
    switch (s - pl->sockets) {
    case RUNTIME_LISTEN_DEVICE_PLUGINS:
        return grpc_server_new(n->loop, n->o.net, fd, device_plugin_methods, "kubelet", pl,
                               &s->server);
    case RUNTIME_LISTEN_POD_RESOURCES:
        return grpc_server_new(n->loop, n->o.net, fd, pod_resources_methods, "kubelet", pl,
                               &s->server);
    case RUNTIME_LISTEN_CRI:
        return cri_new(n, fd, &n->cri);
    default:
        return watch_registry(pl, fd);
    }
}

static void socket_opened(void *ctx, const struct runtime_result *r,
                          const struct runtime_streams *streams)
{
    struct plugin_socket *s = ctx;
    int rc = r->rc;
    if (rc == 0 && (rc = serve(s, streams->out)) < 0)
        fd_close(streams->out);
    if (rc < 0 && !s->logged)
        log_warn("a socket for plugins: %s", r->rc < 0 ? r->message : err_text(rc));
    s->logged = rc < 0;
    s->asked = rc == 0;
}

void plugins_sync(struct plugins *pl)
{
    struct runtime *rt = pl->node->runtime;
    if (!node_recovered(pl->node) || !rt->ops->plugin_open)
        return;
    for (int i = 0; i < PLUGIN_SOCKETS; i++) {
        struct plugin_socket *s = &pl->sockets[i];
        if (s->asked)
            continue;
        s->plugins = pl;
        s->asked = true;
        rt->ops->plugin_open(rt->self, (enum runtime_plugin_file)i, "", STR(""), socket_opened, s);
    }
    if (pl->unsaved)
        checkpoint_save(pl);
    device_plugins_sync(pl);
    plugin_watcher_sync(pl);
    dra_health_sync(pl);
    csi_sync(pl->node);
    if (cache_synced(pl->node->pods_cache)) {
        release_forgotten(pl, "devices");
        release_forgotten(pl, "claims");
    }
    plugins_wake(pl);
}

/* ---- life ---- */

int plugins_new(struct node *n, struct plugins **ret_plugins)
{
    struct plugins *pl = mem_zalloc(sizeof *pl);
    if (!pl)
        return -E_NOMEM;
    pl->node = n;
    list_init(&pl->calls);
    list_init(&pl->starts);
    loop_fd_init(&pl->watch, plugin_watcher_changed, pl);
    checkpoint_load(pl);
    bool whole = pl->checkpoint != NULL;
    for (const struct json *j = json_first(json_get(pl->checkpoint, "resources")); j; j = j->next)
        whole = whole && resource_add(pl, json_str(j));
    if (!whole) {
        plugins_free(pl);
        return -E_NOMEM;
    }
    *ret_plugins = pl;
    return 0;
}

void plugins_free(struct plugins *pl)
{
    if (!pl)
        return;
    for (int i = 0; i < PLUGIN_SOCKETS; i++)
        grpc_server_free(pl->sockets[i].server);
    plugin_watcher_clear(pl);
    dra_clear(pl);
    dra_health_clear(pl);
    inject_clear(pl);
    plugin_calls_free(pl);
    map_done(&pl->resources, resource_free);
    map_done(&pl->waiting, NULL);
    arena_done(&pl->memory);
    mem_free(pl);
}
