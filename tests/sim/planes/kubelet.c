/*
 * A kubelet without containers: it watches the pods of its node through the API of some plane, says
 * that they run, lets go of those that are deleted, and renews its lease. When its plane goes, or is
 * silent, it goes to another.
 */
#include "planes.h"

#include <stdio.h>
#include <stdlib.h>

#include "codec/time.h"

static const char *const node_groups[] = {"system:nodes", NULL};
static const char merge[] = "application/merge-patch+json", strategic[] = "application/strategic-merge-patch+json";

static void broken(void *ctx, bool called)
{
    struct kubelet *k = ctx;
    (void)called;
    cache_free(k->pods);
    k->pods = NULL;
    k->idle_revision = 0;
}

static void now_text(struct kubelet *k, char text[TIME_TEXT])
{
    time_format_micro(loop_realtime_ns(k->session.client.loop) / 1000, text);
}

/* ---- the node ---- */

static void registered(void *ctx, const struct client_reply *r)
{
    struct kubelet *k = ctx;
    k->registered = r->rc == 0 || r->rc == -E_EXISTS;
}

static void register_node(struct kubelet *k)
{
    char body[1024];
    snprintf(body, sizeof body,
             "{\"apiVersion\":\"v1\",\"kind\":\"Node\",\"metadata\":{\"name\":\"%s\",\"labels\":{"
             "\"kubernetes.io/hostname\":\"%s\"},\"annotations\":{\"machine.keelson.dev/volumes\":\"/v\"}},\"status\":{"
             "\"nodeInfo\":{\"bootID\":\"boot\"},"
             "\"capacity\":{\"cpu\":\"8\",\"memory\":\"32Gi\",\"pods\":\"110\",\"ephemeral-storage\":\"1Ti\"},"
             "\"allocatable\":{\"cpu\":\"8\",\"memory\":\"32Gi\",\"pods\":\"110\",\"ephemeral-storage\":\"1Ti\"},"
             "\"conditions\":[{\"type\":\"Ready\",\"status\":\"True\",\"reason\":\"KubeletReady\"}]}}", k->name, k->name);
    k->session.done = registered;
    session_call(&k->session, "POST", "/api/v1/nodes", NULL, body);
}

static void reported(void *ctx, const struct client_reply *r)
{
    struct kubelet *k = ctx;
    struct arena a CLEANUP_ARENA = {0};
    struct json *node;
    arena_init(&a, 1 << 20);
    k->registered = r->rc != -E_NOT_FOUND;
    const bool has_cidr = r->rc == 0 && json_parse(&a, r->body, NULL, &node, NULL) == 0 &&
                          net_prefix_parse(json_path_str(node, "spec.podCIDR"), &k->cidr) == 0;
    k->report_ns = has_cidr ? sim.now_ns + 30 * SECOND : 0;
}

/* Who was silent for long is taken for lost until he says otherwise. */
static void report(struct kubelet *k)
{
    char path[PATH], body[PATH], now[TIME_TEXT];
    now_text(k, now);
    snprintf(path, sizeof path, "/api/v1/nodes/%s/status", k->name);
    snprintf(body, sizeof body,
             "{\"status\":{\"conditions\":[{\"type\":\"Ready\",\"status\":\"True\",\"reason\":\"KubeletReady\","
             "\"lastHeartbeatTime\":\"%.19sZ\"}]}}", now);
    k->session.done = reported;
    session_call(&k->session, "PATCH", path, strategic, body);
}

static void leased(void *ctx, const struct client_reply *r)
{
    struct kubelet *k = ctx;
    k->lease_ns = r->rc == 0 ? sim.now_ns + 10 * SECOND : r->rc == -E_NOT_FOUND ? -1 : 0;
}

/* lease_ns -1: it is not there yet. */
static void renew(struct kubelet *k)
{
    static const char leases[] = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases";
    char path[PATH], body[512], now[TIME_TEXT];
    bool first = k->lease_ns < 0;
    now_text(k, now);
    snprintf(path, sizeof path, "%s%s%s", leases, first ? "" : "/", first ? "" : k->name);
    snprintf(body, sizeof body,
             "{\"apiVersion\":\"coordination.k8s.io/v1\",\"kind\":\"Lease\",\"metadata\":{\"name\":\"%s\","
             "\"namespace\":\"kube-node-lease\"},\"spec\":{\"holderIdentity\":\"%s\",\"renewTime\":\"%s\"}}",
             k->name, k->name, now);
    k->session.done = leased;
    session_call(&k->session, first ? "POST" : "PATCH", path, first ? NULL : merge, body);
}

/* ---- pods ---- */

static void ignored(void *ctx, const struct client_reply *r)
{
    (void)ctx, (void)r; /* what has not come to pass, the cache shows */
}

static void let_go(struct kubelet *k, const struct object *pod)
{
    char path[PATH], body[PATH];
    if (cstr_eq(map_get(&k->world->running, str_of(pod->name)), pod->uid))
        mem_free(map_remove(&k->world->running, str_of(pod->name)));
    snprintf(path, sizeof path, "/api/v1/namespaces/%s/pods/%s", pod->namespace, pod->name);
    snprintf(body, sizeof body, "{\"gracePeriodSeconds\":0,\"preconditions\":{\"uid\":\"%s\"}}", pod->uid);
    k->session.done = ignored;
    session_call(&k->session, "DELETE", path, NULL, body);
}

struct hosts {
    struct kubelet *kubelet;
    bool used[256];
};

static bool mark_host(void *ctx, struct object *pod)
{
    struct hosts *h = ctx;
    h->used[(uint8_t)(uintptr_t)map_get(&h->kubelet->started, str_of(pod->uid))] = true;
    return true;
}

static unsigned next_address(struct kubelet *k)
{
    struct hosts h = {k, {[0] = true, [1] = true, [255] = true}};
    const uint8_t *ip = k->cidr.addr.ip;
    cache_each(k->pods, mark_host, &h);
    for (int tried = 0; tried < 256; tried++)
        if (!h.used[++k->last_host])
            return (unsigned)ip[0] << 24 | (unsigned)(ip[1] << 16 | ip[2] << 8 | k->last_host);
    fail(k->world, "%s has no free address", k->name);
    return 0;
}

/* The address is the pod's for good, however often it has to be said. */
static unsigned address_of(struct kubelet *k, const struct object *pod)
{
    struct world *w = k->world;
    const char *elsewhere = map_get(&w->placed, str_of(pod->uid));
    uintptr_t n = (uintptr_t)map_get(&k->started, str_of(pod->uid));
    if (elsewhere && elsewhere != k->name)
        fail(w, "pod %s is bound to %s and to %s", pod->name, elsewhere, k->name);
    if (!n) {
        void *namesake = NULL;
        n = next_address(k);
        if (cstr_eq(pod->namespace, "fleet") && map_set(&w->running, str_of(pod->name), mem_strdup(pod->uid), &namesake))
            abort();
        if (namesake)
            fail(w, "two pods run under the name %s", pod->name);
        mem_free(namesake);
        if (map_set(&k->started, str_of(pod->uid), (void *)n, NULL) ||
            map_set(&w->placed, str_of(pod->uid), k->name, NULL))
            abort();
    }
    return (unsigned)n;
}

/* Pods of Jobs end at once, one in eight badly; always the same. */
static const char *phase_of(const struct object *pod)
{
    char last = pod->uid[0] ? pod->uid[strlen(pod->uid) - 1] : '0';
    if (!object_mentions(pod, STR("\"image\":\"work\"")))
        return "Running";
    return last == '0' || last == '1' ? "Failed" : "Succeeded";
}

static void run_pod(struct kubelet *k, const struct object *pod)
{
    const char *phase = phase_of(pod), *ready = strcmp(phase, "Running") ? "False" : "True";
    char path[PATH], body[1536], now[TIME_TEXT], ip[32];
    unsigned n = address_of(k, pod);
    time_format(loop_realtime_ns(k->session.client.loop) / 1000, now);
    snprintf(ip, sizeof ip, "%u.%u.%u.%u", n >> 24, n >> 16 & 255, n >> 8 & 255, n & 255);
    snprintf(path, sizeof path, "/api/v1/namespaces/%s/pods/%s/status", pod->namespace, pod->name);
    snprintf(body, sizeof body,
             "{\"metadata\":{\"uid\":\"%s\"},\"status\":{\"phase\":\"%s\",\"podIP\":\"%s\","
             "\"podIPs\":[{\"ip\":\"%s\"}],\"startTime\":\"%s\",\"conditions\":["
             "{\"type\":\"Initialized\",\"status\":\"True\"},{\"type\":\"ContainersReady\",\"status\":\"%s\"},"
             "{\"type\":\"Ready\",\"status\":\"%s\",\"lastTransitionTime\":\"%s\"}],"
             "\"containerStatuses\":[{\"name\":\"main\",\"image\":\"app\",\"imageID\":\"app\",\"ready\":true,"
             "\"restartCount\":0,\"state\":{\"running\":{\"startedAt\":\"%s\"}}}]}}",
             pod->uid, phase, ip, ip, now, ready, ready, now, now);
    k->session.done = ignored;
    session_call(&k->session, "PATCH", path, strategic, body);
}

struct choice {
    struct object *pod;
};

/* Who was silent for long finds his pods marked as not ready, and says it anew. */
static bool runs(struct object *pod)
{
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, 1 << 20);
    const struct json *tree = object_json(pod, &a);
    return pod_is_ready(tree) || cstr_eq(json_path_cstr(tree, "status.phase"), "Succeeded") ||
           cstr_eq(json_path_cstr(tree, "status.phase"), "Failed");
}

static bool choose(void *ctx, struct object *pod)
{
    struct choice *c = ctx;
    if (pod->deleting || !runs(pod))
        c->pod = pod;
    return !c->pod;
}

static bool connect_kubelet(struct kubelet *k)
{
    char user[64], field[64];
    snprintf(user, sizeof user, "system:node:%s", k->name);
    snprintf(field, sizeof field, "spec.nodeName=%s", k->name);
    k->session.broken = broken;
    k->session.ctx = k;
    if (!session_open(&k->session, NULL, user, node_groups))
        return false;
    if (cache_new(&k->session.client, "/api/v1/pods", field, NULL, &k->pods))
        abort();
    k->session.plane->wake_ns = sim.now_ns;
    return true;
}

void kubelet_act(struct kubelet *k)
{
    struct choice c = {0};
    k->due_ns = sim.now_ns + MS * (int64_t)(20 + sim_below(200));
    session_check(&k->session);
    if (k->session.call || (!k->session.plane && !connect_kubelet(k)))
        return;
    if (!k->registered) {
        register_node(k);
    } else if (k->lease_ns <= sim.now_ns) {
        renew(k);
    } else if (k->report_ns <= sim.now_ns) {
        report(k);
    } else if (k->idle_revision != cache_revision(k->pods)) {
        cache_each(k->pods, choose, &c);
        k->idle_revision = c.pod ? 0 : cache_revision(k->pods);
        if (c.pod && c.pod->deleting)
            let_go(k, c.pod);
        else if (c.pod)
            run_pod(k, c.pod);
    }
}

void kubelet_done(struct kubelet *k)
{
    session_close(&k->session);
    map_done(&k->started, NULL);
}
