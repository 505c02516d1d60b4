/* Waits until a cluster can be used. Each condition is polled on one connection, at first every few
 * milliseconds, because a start takes only a few hundred. See dev.h. */
#include <time.h>

#include "cmd/cli/dev.h"
#include "cmd/cli/node.h"
#include "cmd/cli/token.h"
#include "lib/port/fd.h"

enum {
    PAUSE_MIN_MS = 3,
    PAUSE_MAX_MS = 500,
    PAUSE_SHARE = 40, /* of the time waited so far */
    QUIET_MS = 3000,
    REQUEST_TIMEOUT_MS = 10 * 1000,
    TOKEN_TTL_MS = 60 * 60 * 1000,
};

struct wait {
    const struct dev_cluster *cluster;
    struct session *session;
    int channel;
    int64_t began_ms, timeout_ms;
};

static int64_t now_ms(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (int64_t)t.tv_sec * 1000 + t.tv_nsec / 1000000;
}

static int pause_for(const struct wait *w, const char *reason, struct err *err)
{
    const int64_t waited_ms = now_ms() - w->began_ms;
    const int64_t pause_ms = PAUSE_MIN_MS + waited_ms / PAUSE_SHARE;
    if (w->timeout_ms && waited_ms >= w->timeout_ms)
        return err_set(err, E_TIMEOUT, "timed out: %s; the logs are in %s", reason,
                       w->cluster->dir);
    if (waited_ms > QUIET_MS)
        progress_update(&w->session->progress, "%s", reason);
    return dev_watch(w->channel, pause_ms < PAUSE_MAX_MS ? (int)pause_ms : PAUSE_MAX_MS, err);
}

/* check fails with the reason for as long as its condition does not hold. */
static int wait_until(const struct wait *w,
                      int (*check)(struct session *s, const char *name, struct err *err),
                      const char *name, struct err *err)
{
    struct session *s = w->session;
    CLEANUP_ARENA struct arena round = {0};
    arena_init(&round, SESSION_ARENA_BYTES);
    for (int rc = name ? 0 : err_set(err, E_NOMEM, "out of memory");;) {
        struct err why = {0};
        if (rc < 0)
            return rc;
        s->arena = &round;
        rc = check(s, name, &why);
        s->arena = &s->memory;
        arena_clear(&round);
        if (rc == 0)
            return 0;
        rc = pause_for(w, why.text, err);
    }
}

static int responds(struct session *s, const char *path, struct err *err)
{
    const int rc = session_get(s, path, NULL, err);
    return rc < 0 ? err_wrap(err, rc, "%s", path) : 0;
}

/* A worker that came too early would wait before its next attempt. */
static int is_token_signed(struct session *s, const char *key, struct err *err)
{
    struct json *info;
    const int rc =
        session_get(s, "/api/v1/namespaces/kube-public/configmaps/cluster-info", &info, err);
    if (rc == 0 && !json_get(json_get(info, "data"), key))
        return err_set(err, E_AGAIN, "cluster-info is not signed for the workers");
    return rc;
}

static int kubelet_responds(struct session *s, const char *name, struct err *err)
{
    return responds(s, session_path(s, "/api/v1/nodes/", name, "/proxy/healthz"), err);
}

/* After a restart the condition is the old one, so the kubelet has to respond too. */
static int is_ready(struct session *s, const char *name, struct err *err)
{
    struct json *node;
    const int rc = session_get(s, session_path(s, "/api/v1/nodes/", name, ""), &node, err);
    if (rc < 0)
        return rc == -E_NOT_FOUND ? err_set(err, E_AGAIN, "%s has not registered", name) : rc;
    if (!node_is_ready(node))
        return err_set(err, E_AGAIN, "%s is not Ready: %s", name,
                       json_path_cstr(condition_find(node, "Ready"), "message"));
    return kubelet_responds(s, name, err);
}

int dev_session_open(const struct dev_cluster *c, struct session *s, struct err *err)
{
    int fd, rc = dev_copy_kubeconfig(c->dir_fd, &fd, err);
    if (rc < 0)
        return rc;
    s->flags = (struct kubeconfig_flags){
        .kubeconfig = arena_printf(c->arena, "/proc/self/fd/%d", fd),
        .server = arena_printf(c->arena, "https://127.0.0.1:%d",
                               (int)json_path_i64(c->settings, "apiPort", 0))};
    s->request_timeout_ms = REQUEST_TIMEOUT_MS;
    rc = c->arena->failed ? err_set(err, E_NOMEM, "out of memory") : session_open(s, err);
    fd_close(fd);
    if (rc < 0)
        return err_wrap(err, rc, "the kubeconfig of node1");
    /* A pod can write that file, so it must not name a program or a proxy for the host. */
    s->config.proxy_url = "";
    session_use_certificate(s, s->config.ca_pem, s->config.cert_pem, s->config.key_pem);
    return 0;
}

static int open_session(const struct wait *w, struct err *err)
{
    int rc;
    while ((rc = dev_session_open(w->cluster, w->session, err)) == -E_NOT_FOUND)
        if ((rc = pause_for(w, "node1 is starting", err)) < 0)
            break;
    return rc;
}

static int start_workers(const struct wait *w, const char *token, struct err *err)
{
    const char *key =
        arena_printf(w->cluster->arena, "jws-kubeconfig-%.*s", (int)strcspn(token, "."), token);
    int rc = token_admit_workers(w->session, token, TOKEN_TTL_MS, err);
    if (rc < 0 || (rc = wait_until(w, is_token_signed, key, err)) < 0)
        return rc;
    return dev_start_workers(w->channel, err);
}

int dev_wait(const struct dev_cluster *c, struct session *s, int channel, const char *token,
             int64_t timeout_ms, struct err *err)
{
    const struct wait w = {c, s, channel, now_ms(), timeout_ms};
    const int nodes = (int)json_path_i64(c->settings, "nodes", 1);
    const bool cni = json_path_bool(c->settings, "config.network.cni", false);
    int rc = open_session(&w, err);
    if (rc == 0)
        rc = wait_until(&w, responds, "/readyz", err);
    if (rc == 0 && channel >= 0 && nodes > 1)
        rc = start_workers(&w, token, err);
    for (int i = 1; rc == 0 && i <= nodes; i++)
        if (!dev_node_is_stopped(c->dir_fd, (unsigned)i - 1))
            rc = wait_until(&w, cni ? kubelet_responds : is_ready,
                            arena_printf(c->arena, "node%d", i), err);
    if (rc == 0)
        rc = wait_until(&w, responds, "/api/v1/namespaces/default/serviceaccounts/default", err);
    progress_clear(&s->progress);
    if (rc == 0 && cni)
        terminal_line(stderr, "With network.cni, a node is Ready only once it has your CNI plugin. "
                              "Check with: kubectl get nodes");
    return rc;
}
