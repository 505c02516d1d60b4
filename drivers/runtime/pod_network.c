/* See pod_network.h. */
#include "drivers/runtime/pod_network.h"
#include "drivers/runtime/cgroup.h"

#include <limits.h>
#include <unistd.h>

#include "drivers/cni/bridge_netfilter.h"
#include "drivers/cni/plugins.h"
#include "drivers/netif/repair.h"
#include "drivers/rules/conntrack.h"
#include "drivers/rules/dns_port.h"
#include "drivers/rules/rules.h"
#include "drivers/runtime/api_access.h"
#include "drivers/runtime/check_network.h"
#include "drivers/runtime/namespace_names.h"
#include "drivers/runtime/network_watch.h"
#include "drivers/runtime/worker.h"
#include "kernel-glue/abi/process.h"
#include "kernel-glue/netlink/fallback_route.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

enum { CALL_MS = 60 * 1000, CARE_EVERY_MS = 5 * 60 * 1000, SUMMARY_BYTES = 4096 };

struct job {
    struct engine *e;
    char uid[ENGINE_UID_BYTES]; /* "": about the node */
    runtime_done_fn *done;
    void *ctx;
    struct buf selections, summary;
};

static bool by_plugins(const struct engine *e)
{
    return json_path_bool(e->o.settings, "network.cni", false);
}

static int call(const struct engine *e, struct cni_call c, struct err *said)
{
    char dir[PATH_MAX];
    STR_MUST_FORMAT(dir, sizeof dir, "%s/cni", e->o.data_dir);
    c.dir = dir;
    c.host_paths = json_path(e->o.settings, "network.cni_host_paths");
    c.ids_dir = e->pods_dir;
    return cni_call(&c, said);
}

static struct job *job_new(struct engine *e, const char *uid, runtime_done_fn *done, void *ctx)
{
    struct job *j = mem_zalloc(sizeof *j);
    if (!j)
        return NULL;
    *j = (struct job){.e = e, .done = done, .ctx = ctx};
    STR_MUST_COPY(j->uid, sizeof j->uid, str_of(uid));
    buf_init(&j->selections, ENGINE_RECORD_BYTES);
    buf_init(&j->summary, 2 * SUMMARY_BYTES); /* failed checks, and a warning */
    return j;
}

static void job_end(struct job *j, int rc, const char *message)
{
    j->done(j->ctx, &(struct runtime_result){rc, rc == 0 ? buf_cstr(&j->summary) : message});
    buf_done(&j->selections);
    buf_done(&j->summary);
    mem_free(j);
}

static void job_run(struct job *j, int (*fn)(void *, struct worker_output *),
                    void (*done)(void *, const struct worker_output *))
{
    worker_start(&j->e->workers,
                 &(struct worker_job){.deadline_ms = CALL_MS, .fn = fn, .done = done, .ctx = j});
}

static const char *failure_of(const struct worker_output *r)
{
    return r->rc == -E_TIMEOUT && !r->finished ? "the CNI plugins did not respond within a minute"
                                               : r->err.text;
}

/* ---- the node ---- */

/* They wait there for the next answer to a STATUS. */
static const char *failed_checks(const struct engine *e, char path[PATH_MAX])
{
    STR_MUST_FORMAT(path, PATH_MAX, "%s/cni/failed-checks", e->o.data_dir);
    return path;
}

static void check(const struct sandbox *p, struct buf *failures)
{
    struct err said = {0};
    const int ns = p->alive ? pod_network_hold(p) : -1;
    if (ns < 0)
        return;
    if (call(p->e, (struct cni_call){.verb = CNI_CHECK, .id = p->uid, .namespace_fd = ns}, &said) <
        0) {
        log_warn("pod %s/%s: %s", p->namespace, p->name, said.text);
        if (buf_len(failures) + sizeof p->uid + sizeof said.text < SUMMARY_BYTES)
            buf_printf(failures, "%s %.*s\n", p->uid, (int)strcspn(said.text, "\n"), said.text);
    }
    close(ns);
}

static int collect_and_check(void *ctx, struct worker_output *out)
{
    struct engine *e = ctx;
    struct err said = {0};
    struct buf failures CLEANUP_BUF = {0};
    char path[PATH_MAX];
    struct map_iter it;
    void *value;
    (void)out;
    if (call(e, (struct cni_call){.verb = CNI_GC, .namespace_fd = -1}, &said) < 0)
        log_warn("%s", said.text);
    buf_init(&failures, SUMMARY_BYTES);
    for (map_iter_init(&e->pods, &it); map_iter_next(&e->pods, &it, NULL, &value);)
        check(value, &failures);
    return buf_len(&failures) ? file_write_atomic(FILE_HERE, failed_checks(e, path),
                                                  buf_str(&failures), 0600, &said)
                              : 0;
}

static void collected(void *ctx, const struct worker_output *r)
{
    (void)ctx;
    if (r->rc < 0)
        log_warn("GC and CHECK of the CNI plugins: %s", err_text(r->rc));
}

static int query_status(void *ctx, struct worker_output *out)
{
    struct job *j = ctx;
    return call(j->e, (struct cni_call){.verb = CNI_STATUS, .namespace_fd = -1}, &out->err);
}

static void status_reported(void *ctx, const struct worker_output *r)
{
    struct job *j = ctx;
    struct engine *e = j->e;
    char path[PATH_MAX], lines[SUMMARY_BYTES];
    size_t n;
    if (r->rc == 0 &&
        file_read(FILE_HERE, failed_checks(e, path), lines, sizeof lines, &n, NULL) == 0 &&
        unlink(path) == 0)
        buf_append(&j->summary, lines, n);
    job_end(j, r->rc, failure_of(r));
    if (r->rc < 0 || loop_now_ms(e->loop) < e->plugins_due_ms)
        return;
    e->plugins_due_ms = loop_now_ms(e->loop) + CARE_EVERY_MS;
    worker_start(&e->workers,
                 &(struct worker_job){
                     .deadline_ms = CALL_MS, .fn = collect_and_check, .done = collected, .ctx = e});
}

/* A failure leaves the node Ready, since plugins without a bridge do not need the module. */
static void enable_bridge_netfilter(struct job *j)
{
    struct engine *e = j->e;
    struct err err = {0};
    const bool due = loop_now_ms(e->loop) >= e->modprobe_due_ms;
    if (bridge_netfilter_enable(due, &err) == 0)
        return;
    buf_printf(&j->summary, RUNTIME_NODE_WARNING " %s\n", err.text);
    if (due) {
        log_warn("%s", err.text);
        e->modprobe_due_ms = loop_now_ms(e->loop) + CARE_EVERY_MS;
    }
}

void pod_network_setup(void *self, const struct runtime_network *n, runtime_done_fn *done,
                       void *ctx)
{
    struct err err = {0};
    struct job *j = NULL;
    struct engine *e = self;
    const struct net_addr dns = n->dns_disabled ? (struct net_addr){0} : n->dns;
    int rc = (by_plugins(e) ? netif_node_prepare : netif_node_setup)(&n->pods, &dns, &err);
    api_access_update(e);
    /* Without any route, the host's connections to Services fail before they are translated. */
    if (rc == 0 && e->o.services.addr.family)
        rc = fallback_route_add(&e->o.services, NETIF_BRIDGE, &err);
    if (rc == 0 && n->dns_disabled)
        rc = netif_dns_remove(&n->dns, &err);
    if (rc == 0)
        rc = network_watch_open(e, &err);
    if (rc == 0) /* masquerading at once; services come with the first table */
        rc = rules_begin(&n->pods, &n->cluster, &err);
    if (rc == 0)
        rc = dns_port_ensure(&dns, &err);
    if (rc == 0)
        rc = network_watch_expect(e->network_watch, n, &err);
    if (rc == 0 && by_plugins(self) && n->pods.addr.family == 4 &&
        !(j = job_new(self, "", done, ctx)))
        rc = -E_NOMEM;
    if (!j) {
        engine_done(done, ctx, rc, &err);
        return;
    }
    enable_bridge_netfilter(j);
    job_run(j, query_status, status_reported);
}

/* ---- a pod ---- */

int pod_network_hold(const struct sandbox *p)
{
    int fd;
    return !p->host_network && p->shim_pid && process_namespace_open(p->shim_pid, "net", &fd) == 0
               ? fd
               : -1;
}

static void finish(struct job *j, const struct sandbox *p)
{
    struct err err = {0};
    job_end(j, record_pod_write(p, &err), err.text);
}

static int add(void *ctx, struct worker_output *out)
{
    struct job *j = ctx;
    const struct sandbox *p = engine_pod(j->e, j->uid);
    char args[1024];
    STR_MUST_FORMAT(
        args, sizeof args,
        "IgnoreUnknown=1;K8S_POD_NAMESPACE=%s;K8S_POD_NAME=%s;K8S_POD_INFRA_CONTAINER_ID=%s;"
        "K8S_POD_UID=%s",
        p->namespace, p->name, p->uid, p->uid);
    const struct cni_call c = {.verb = CNI_ADD,
                               .id = p->uid,
                               .namespace_fd = pod_network_hold(p),
                               .args = args,
                               .capabilities = buf_str(&j->selections)};
    return call(j->e, c, &out->err);
}

/* The first of each family, IPv4 first. */
static bool take_addresses(struct job *j, struct sandbox *p, const char *lines)
{
    char text[NET_ADDR_TEXT];
    struct net_prefix a;
    p->addr_count = 0;
    for (int family = 4; family <= 6; family += 2)
        for (struct str rest = str_of(lines), line; str_split(&rest, '\n', &line);)
            if (net_prefix_parse(line, &a) == 0 && a.addr.family == family) {
                p->addrs[p->addr_count++] = a.addr;
                buf_printf(&j->summary, "%s\n", net_addr_format(&a.addr, false, text));
                break;
            }
    return p->addr_count > 0;
}

static void added(void *ctx, const struct worker_output *r)
{
    struct job *j = ctx;
    struct sandbox *p = engine_pod(j->e, j->uid);
    p->adding = false;
    if (r->rc == 0 && p->alive && take_addresses(j, p, r->err.text)) {
        p->host_link = (struct link_peer){0};
        api_access_update(j->e);
        finish(j, p);
        return;
    }
    pod_give_up(p);
    job_end(j, -E_UNAVAILABLE, r->rc < 0 ? failure_of(r) : "the CNI plugins gave eth0 no address");
}

static void shim_ready(void *ctx, const struct runtime_result *r)
{
    struct job *j = ctx;
    struct sandbox *p = engine_pod(j->e, j->uid);
    if (p)
        p->adding = false;
    if (r->rc < 0 || !p)
        job_end(j, r->rc < 0 ? r->rc : -E_NOT_FOUND, r->message);
    else if (p->host_network || !by_plugins(j->e))
        finish(j, p);
    else {
        p->adding = true;
        job_run(j, add, added);
    }
}

/* In RUN/pods/<uid>: the two rates, for pod_network_restore. */
#define BANDWIDTH_RECORD "bandwidth"

static int limit(const struct sandbox *p, const struct json *bandwidth, struct err *err)
{
    const uint64_t rates[] = {(uint64_t)json_path_i64(bandwidth, "ingressRate", 0),
                              (uint64_t)json_path_i64(bandwidth, "egressRate", 0)};
    const int rc = record_write(p->run, BANDWIDTH_RECORD, str_make(rates, sizeof rates), err);
    return rc < 0 ? rc : netif_pod_limit(p->uid, rates[0], rates[1], err);
}

int pod_network_restore(const struct sandbox *p, struct err *err)
{
    struct buf record CLEANUP_BUF;
    uint64_t rates[2];
    buf_init(&record, ENGINE_RECORD_BYTES);
    int rc = netif_pod_restore(p->uid, err);
    if (rc != -E_NOT_FOUND)
        return rc;
    if (p->external) { /* its runtime may be bound to the lost interface */
        char cgroup[ENGINE_PATH_BYTES];
        log_warn("pod %s/%s lost its interface, and is restarted", p->namespace, p->name);
        pod_cgroup_path(p, "", cgroup);
        return cgroup_kill(p->e->cgroup, cgroup);
    }
    const int ns = pod_network_hold(p);
    if (ns < 0)
        return 0; /* it has just died */
    rc = netif_pod_attach(p->uid, ns, p->addrs, p->addr_count, err);
    close(ns);
    if (rc == 0 && record_read(p->run, BANDWIDTH_RECORD, &record, NULL) == 0 &&
        buf_len(&record) == sizeof rates) {
        memcpy(rates, buf_str(&record).p, sizeof rates);
        rc = netif_pod_limit(p->uid, rates[0], rates[1], err);
    }
    return rc < 0 ? rc : 1;
}

int pod_network_begin(struct sandbox *p, struct str network_json, runtime_done_fn **done,
                      void **ctx, struct err *err)
{
    struct arena a CLEANUP_ARENA = {0};
    struct json *selections = NULL;
    struct job *j = job_new(p->e, p->uid, *done, *ctx);
    if (!j)
        return -E_NOMEM;
    *done = shim_ready;
    *ctx = j;
    arena_init(&a, ENGINE_RECORD_BYTES);
    int rc = network_json.n ? json_parse(&a, network_json, NULL, &selections, err) : 0;
    if (rc < 0 || p->host_network)
        return rc;
    p->adding = by_plugins(p->e);
    const int ns = pod_network_hold(p);
    if (ns < 0)
        return err_set_errno(err, "network namespace of the pod");
    buf_append_str(&j->selections, network_json);
    check_network_yield(p);
    rc = netif_pod_attach(p->uid, ns, p->addrs, p->addr_count, err);
    if (rc == 0 && json_get(selections, "bandwidth") && !by_plugins(p->e))
        rc = limit(p, json_get(selections, "bandwidth"), err);
    if (rc == 0)
        rc = pod_network_join(p, ns, json_get(selections, "networks"), &j->summary, err);
    close(ns);
    if (rc == 0)
        namespace_names_add(p);
    return rc;
}

int pod_network_end(const struct sandbox *p, int namespace_fd, struct err *err)
{
    const struct cni_call c = {.verb = CNI_DEL, .id = p->uid, .namespace_fd = namespace_fd};
    int rc = p->addr_count ? netif_pod_detach(p->uid, err) : 0;
    /* While its addresses are nobody else's yet. A failure is not worth a pod that stays. */
    if (rc == 0 && !p->host_network && conntrack_flush_pods(p->addrs, p->addr_count, err) < 0)
        log_warn("connections of pod %s/%s: %s", p->namespace, p->name, err->text);
    if (rc == 0 && !p->host_network && by_plugins(p->e) && (rc = call(p->e, c, err)) < 0)
        log_warn("pod %s/%s: %s", p->namespace, p->name, err->text);
    namespace_names_remove(p);
    return rc;
}
