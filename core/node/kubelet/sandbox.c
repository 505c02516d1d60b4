/* See sandbox.h. */
#include "node/kubelet/sandbox.h"

#include "lib/base/assert.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "node/kubelet/containers/references.h"
#include "node/kubelet/context.h"
#include "node/kubelet/network/network.h"
#include "node/kubelet/network/routes.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/policy/policies.h"
#include "node/kubelet/resources/allocation.h"
#include "node/kubelet/resources/resize.h"
#include "node/kubelet/runtime_check.h"
#include "node/kubelet/status/events.h"
#include "node/kubelet/volumes/sources.h"
#include "node/kubelet/volumes/volumes.h"

enum { HOSTNAME_BYTES = 63, FQDN_BYTES = 64 };

enum sandbox_state {
    SANDBOX_NONE,    /* there has never been one */
    SANDBOX_STOPPED, /* there was one: the next is a new one */
    SANDBOX_CREATED, /* its files are still to be written */
    SANDBOX_READY,
};

struct pod_sandbox {
    enum sandbox_state state;
    bool busy;     /* pod_create, pod_stop or pod_remove is pending */
    bool removed;  /* the last pod_remove has succeeded */
    bool reported; /* by the runtime, when its state was last read */
    unsigned files_pending, files_failed;
};

int sandbox_new(struct pod *p)
{
    p->sandbox = mem_zalloc(sizeof *p->sandbox);
    return p->sandbox ? 0 : -E_NOMEM;
}

void sandbox_free(struct pod *p)
{
    mem_free(p->sandbox);
}

bool sandbox_is_running(const struct pod *p)
{
    return p->sandbox->state >= SANDBOX_CREATED;
}

bool sandbox_ever_existed(const struct pod *p)
{
    return p->sandbox->state != SANDBOX_NONE;
}

bool sandbox_is_removed(const struct pod *p)
{
    return p->sandbox->removed;
}

bool sandbox_is_busy(const struct pod *p)
{
    return p->sandbox->busy;
}

bool sandbox_is_reported(const struct pod *p)
{
    return p->sandbox->reported;
}

void sandbox_set_reported(struct pod *p, bool reported)
{
    p->sandbox->reported = reported;
}

void sandbox_adopt(struct pod *p, bool alive)
{
    p->sandbox->state = alive ? SANDBOX_CREATED : SANDBOX_STOPPED;
    p->sandbox->reported = true;
}

void sandbox_files_exist(struct pod *p)
{
    if (sandbox_is_running(p))
        p->sandbox->state = SANDBOX_READY;
}

void sandbox_existed_before(struct pod *p)
{
    if (p->sandbox->state == SANDBOX_NONE)
        p->sandbox->state = SANDBOX_STOPPED;
}

void sandbox_lost(struct pod *p)
{
    if (sandbox_is_running(p))
        p->sandbox->state = SANDBOX_STOPPED;
}

const char *sandbox_hostname(struct step *s)
{
    const char *name = json_path_cstr(s->spec, "hostname"), *subdomain = json_path_cstr(s->spec, "subdomain");
    struct pod *p = s->pod;
    if (network_is_host(p))
        return p->node->o.node_name;
    if (json_path_str(s->spec, "hostnameOverride").n)
        return json_path_cstr(s->spec, "hostnameOverride");
    if (!name[0])
        name = p->name;
    if (strlen(name) > HOSTNAME_BYTES) {
        char *cut = arena_strndup(s->a, name, HOSTNAME_BYTES);
        for (size_t n = HOSTNAME_BYTES; cut && n > 0 && (cut[n - 1] == '-' || cut[n - 1] == '.'); n--)
            cut[n - 1] = 0;
        name = cut ? cut : "";
    }
    if (json_path_bool(s->spec, "setHostnameAsFQDN", false) && subdomain[0])
        name = arena_printf(s->a, "%s.%s.%s.svc.%s", name, subdomain, p->namespace, p->node->o.cluster_domain);
    return name;
}

/* ---- the files ---- */

static void file_done(void *ctx, const struct runtime_result *r)
{
    struct pod *p = ctx;
    p->sandbox->files_pending--;
    if (r->rc < 0) {
        events_pod(p, NULL, "Warning", "FailedCreatePodSandBox", "Failed to write the pod's files: %s", r->message);
        runtime_check_failed(p);
        p->sandbox->files_failed++;
    }
    if (p->sandbox->files_pending == 0) {
        if (p->sandbox->files_failed) {
            pod_retry_later(p);
        } else {
            sandbox_files_exist(p);
            pod_wake(p);
        }
    }
    pod_unref(p);
}

static void put_file(struct pod *p, const char *name, struct str text)
{
    struct runtime *rt = p->node->runtime;
    pod_ref(p);
    rt->ops->pod_file(rt->self, p->uid, name, text, file_done, p);
}

static void write_files(struct step *s)
{
    struct pod *p = s->pod;
    struct buf hosts CLEANUP_BUF = {0}, resolv CLEANUP_BUF = {0};
    const char *hostname = sandbox_hostname(s);
    const char *line = arena_printf(s->a, "%s\n", hostname);
    buf_init(&hosts, LIMIT_OBJECT_BYTES);
    buf_init(&resolv, LIMIT_OBJECT_BYTES);
    podfiles_hosts(s, hostname, &hosts);
    podfiles_resolv_conf(s, &resolv);
    if (!line || hosts.failed || resolv.failed) {
        pod_retry_later(p);
        return;
    }
    p->sandbox->files_pending = 3;
    p->sandbox->files_failed = 0;
    put_file(p, "hosts", buf_str(&hosts));
    put_file(p, "hostname", str_of(line));
    put_file(p, "resolv.conf", buf_str(&resolv));
}

/* ---- the sandbox ---- */

static void cleared(void *ctx, const struct runtime_result *r)
{
    struct pod *p = ctx;
    (void)r; /* what could not be removed now is tried again before the next sandbox, or at the end */
    p->sandbox->busy = false;
    volumes_forget(p);
    pod_retry_later(p);
    pod_unref(p);
}

/* A sandbox that failed half-way is taken away before the next try. The emptyDir volumes and logs of an
 * earlier one stay. */
static void create_done(void *ctx, const struct runtime_result *r)
{
    struct pod *p = ctx;
    struct runtime *rt = p->node->runtime;
    if (r->rc < 0) {
        events_pod(p, NULL, "Warning", "FailedCreatePodSandBox", "Failed to create pod sandbox: %s", r->message);
        runtime_check_failed(p);
        if (sandbox_ever_existed(p))
            rt->ops->pod_stop(rt->self, p->uid, cleared, p);
        else
            rt->ops->pod_remove(rt->self, p->uid, cleared, p);
        return;
    }
    p->sandbox->busy = false;
    network_attached(p, r->message);
    if (!sandbox_is_running(p))
        p->sandbox->state = SANDBOX_CREATED;
    pod_wake(p);
    pod_unref(p);
}

static const char *const *sysctls(struct step *s)
{
    const struct json *list = json_path(s->spec, "securityContext.sysctls");
    size_t count = json_count(list), i = 0;
    const char **out = arena_zalloc(s->a, (count + 1) * sizeof *out);
    for (struct json *c = json_first(list); out && c; c = c->next)
        out[i++] = arena_printf(s->a, "%s=%s", json_path_cstr(c, "name"), json_path_cstr(c, "value"));
    return count ? out : NULL;
}

/* Until the network is there nothing is tried: its coming wakes all pods. */
static bool wait_for_network(struct pod *p)
{
    struct network *w = p->node->network;
    if (network_is_host(p) || network_addrs(p).count > 0 || network_up(w))
        return false;
    if (node_recovered(p->node) && cache_get(p->node->self, "", p->node->o.node_name))
        events_pod(p, NULL, "Warning", "NetworkNotReady", "network is not ready: %s", network_waits_for(w));
    return true;
}

static bool take_address(struct pod *p)
{
    if (network_is_host(p) || network_give(p->node->network, p) == 0)
        return true;
    events_pod(p, NULL, "Warning", "FailedCreatePodSandBox",
               "Failed to create pod sandbox: no IP addresses available in the node's pod CIDR");
    return false;
}

static bool is_external(const struct node *n, struct str handler)
{
    return json_get_str(json_path(n->o.settings, "pods.external_runtimes"), handler) != NULL;
}

int sandbox_check_handler(const struct node *n, struct str handler, struct err *err)
{
    if (is_external(n, handler))
        return err_set(err, E_INVALID, "\"" STR_FMT "\" is an external runtime, which only a RuntimeClass can select",
                       STR_ARG(handler));
    for (const struct json *j = json_first(json_path(n->o.settings, "pods.runtime_handlers")); j; j = j->next)
        if (str_eq(json_str(j), handler))
            return 0;
    return err_set(err, E_INVALID, "no runtime for \"" STR_FMT "\" is configured (pods.runtime_handlers or "
                   "pods.external_runtimes in keelson.yaml)", STR_ARG(handler));
}

/* A class that promises another runtime must never get the built-in one. */
int sandbox_find_runtime(struct step *s, const char **ret_external, struct err *err)
{
    const char *name = json_path_cstr(s->spec, "runtimeClassName");
    struct json *class = NULL;
    int rc = name[0] ? sources_read(s->pod, s->a, SOURCE_RUNTIME_CLASS, name, &class, err) : 0;
    const struct str handler = json_path_str(class, "handler");
    const bool external = is_external(s->pod->node, handler);
    if (rc == 0 && name[0] && !external)
        rc = sandbox_check_handler(s->pod->node, handler, err);
    if (rc == 0)
        *ret_external = external ? handler.p : NULL;
    return rc;
}

static bool can_be_made(struct step *s, const char **ret_runtime)
{
    struct err err = {0};
    struct str hostname = str_of(sandbox_hostname(s));
    int rc = sandbox_find_runtime(s, ret_runtime, &err);
    if (rc == 0 && hostname.n > FQDN_BYTES)
        rc = err_set(&err, E_LIMIT, "FQDN %s is too long (%d characters is the max, %zu characters requested)",
                     hostname.p, FQDN_BYTES, hostname.n);
    if (rc < 0 && rc != -E_AGAIN) {
        events_pod(s->pod, NULL, "Warning", "FailedCreatePodSandBox", "Failed to create pod sandbox: %s", err.text);
        pod_retry_later(s->pod);
    }
    return rc == 0;
}

static void create(struct step *s, const char *external_runtime)
{
    struct pod *p = s->pod;
    struct runtime *rt = p->node->runtime;
    struct runtime_pod pod = {
        .uid = p->uid, .namespace = p->namespace, .name = p->name, .hostname = sandbox_hostname(s),
        .cgroup = allocation_cgroup(p), .host_network = network_is_host(p),
        .host_pid = json_path_bool(s->spec, "hostPID", false),
        .host_ipc = json_path_bool(s->spec, "hostIPC", false),
        .own_users = !json_path_bool(s->spec, "hostUsers", true),
        .external_runtime = external_runtime, .sysctls = sysctls(s)};
    if (!network_annotations(s, &pod.network_json) || !take_address(p) || s->a->failed) {
        pod_retry_later(p);
        return;
    }
    if (!policies_enforced(s) || (!network_is_host(p) && !routes_begun(p->node->routes)))
        return;
    const struct pod_addrs addrs = network_addrs(p);
    memcpy(pod.addrs, addrs.at, addrs.count * sizeof *addrs.at);
    pod.addr_count = network_is_host(p) ? 0 : addrs.count;
    resize_sandbox_limits(s, &pod);
    p->sandbox->busy = true;
    pod_ref(p);
    rt->ops->pod_create(rt->self, &pod, create_done, p);
}

bool sandbox_work(struct step *s)
{
    struct pod *p = s->pod;
    const char *runtime = NULL;
    if (p->sandbox->state == SANDBOX_READY)
        return true;
    if (p->sandbox->busy || p->sandbox->files_pending || pod_retry_pending(p))
        return false;
    references_prefetch(s); /* fetched while the sandbox is made */
    if (!sandbox_is_running(p) && (wait_for_network(p) || !can_be_made(s, &runtime)))
        return false;
    if (!sandbox_is_running(p))
        create(s, runtime);
    else if (!network_by_plugins(p->node->network) || policies_enforced(s)) /* only now it has addresses */
        write_files(s);
    return false;
}

/* ---- stopping and removing ---- */

static bool sandbox_ended(struct pod *p, const struct runtime_result *r)
{
    ASSERT(p->sandbox->busy);
    p->sandbox->busy = false;
    if (r->rc < 0 && r->rc != -E_NOT_FOUND) {
        if (r->rc != -E_AGAIN) {
            log_warn("pod %s/%s: removing its sandbox: %s", p->namespace, p->name, r->message);
            events_pod(p, NULL, "Warning", "FailedKillPod", "error killing pod: %s", r->message);
        }
        pod_retry_later(p);
        return false;
    }
    sandbox_lost(p);
    network_release(p);
    pod_wake(p);
    return true;
}

static void stopped(void *ctx, const struct runtime_result *r)
{
    struct pod *p = ctx;
    if (sandbox_ended(p, r) && p->state < POD_ENDED)
        pod_event(p, POD_EV_LOST);
    pod_unref(p);
}

static void removed(void *ctx, const struct runtime_result *r)
{
    struct pod *p = ctx;
    p->sandbox->removed = sandbox_ended(p, r);
    if (p->sandbox->removed)
        pod_event(p, POD_EV_REMOVED);
    pod_unref(p);
}

static bool begin_call(struct pod *p)
{
    if (p->sandbox->busy || pod_retry_pending(p))
        return false;
    p->sandbox->busy = true;
    pod_ref(p);
    return true;
}

void sandbox_stop(struct pod *p)
{
    struct runtime *rt = p->node->runtime;
    if (begin_call(p))
        rt->ops->pod_stop(rt->self, p->uid, stopped, p);
}

void sandbox_remove(struct pod *p)
{
    struct runtime *rt = p->node->runtime;
    if (begin_call(p))
        rt->ops->pod_remove(rt->self, p->uid, removed, p);
}
