/*
 * CRI calls that act on sandboxes and containers: stop, remove, update, exec, attach and port-
 * forward.
 */
#include <signal.h>

#include "lib/base/log.h"
#include "lib/net/url.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/context.h"
#include "node/kubelet/cri/cri_int.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/server/session.h"
#include "node/kubelet/server/stream_tokens.h"
#include "node/kubelet/status/host_features.h"

enum { OUTPUT_BYTES = 4 * 1024 * 1024, LONGEST_S = 365 * 24 * 3600 };

static int64_t seconds_as_ms(const struct cri_call *c, uint32_t number)
{
    int64_t s = (int64_t)proto_u64(c->request, number);
    return 1000 * (s < 0 ? 0 : s < LONGEST_S ? s : LONGEST_S);
}

static bool find_running(struct cri_call *c, struct cri_object *ret_container)
{
    if (!cri_find(c, CRI_CONTAINER, ret_container))
        return false;
    if (cri_running(ret_container))
        return true;
    cri_fail(c, GRPC_FAILED_PRECONDITION, "container %s is not running", ret_container->run->id);
    return false;
}

/* One that is being started is stopped once it runs. */
static bool has_stopped(struct cri_call *c, const struct cri_object *k, int64_t grace_ms,
                        cri_method_fn *again)
{
    if (k->run != &k->of->now || k->run->exited || !container_alive(k->of))
        return true;
    stop_container_within(k->of, STOP_CRI, grace_ms, false);
    cri_await(c, k->pod, again);
    return false;
}

/* Its restart policy decides what follows. */
void cri_stop_container(struct cri_call *c)
{
    struct cri_object k;
    if (cri_find(c, CRI_CONTAINER | CRI_OR_DONE, &k) &&
        has_stopped(c, &k, seconds_as_ms(c, 2), cri_stop_container))
        cri_respond(c);
}

/* The pod's status goes on telling how it ended. */
void cri_remove_container(struct cri_call *c)
{
    struct runtime *rt = c->node->runtime;
    struct cri_object k;
    if (!cri_find(c, CRI_CONTAINER | CRI_OR_DONE, &k) ||
        !has_stopped(c, &k, 0, cri_remove_container))
        return;
    cri_run_removed(k.of, k.run);
    rt->ops->container_remove(rt->self, k.run->id, cri_done, c);
}

static void killed(void *ctx, const struct runtime_result *r)
{
    (void)ctx;
    if (r->rc < 0 && r->rc != -E_NOT_FOUND)
        log_warn("stopping a sandbox: %s", r->message);
}

/* To the kubelet it has died: a pod that is to run gets another. */
static bool sandbox_has_stopped(struct cri_call *c, const struct cri_object *o,
                                cri_method_fn *again)
{
    struct runtime *rt = c->node->runtime;
    if (!cri_running(o))
        return true;
    rt->ops->container_kill(rt->self, o->pod->uid, SIGKILL, 0, killed, NULL);
    cri_await(c, o->pod, again);
    return false;
}

void cri_stop_pod(struct cri_call *c)
{
    struct cri_object o;
    if (cri_find(c, CRI_SANDBOX | CRI_OR_DONE, &o) && sandbox_has_stopped(c, &o, cri_stop_pod))
        cri_respond(c);
}

void cri_remove_pod(struct cri_call *c)
{
    struct cri_object o;
    if (!cri_find(c, CRI_SANDBOX | CRI_OR_DONE, &o) || !sandbox_has_stopped(c, &o, cri_remove_pod))
        return;
    struct pod *p = o.pod;
    if (o.sandbox != p->cri_sandboxes || (p->state < POD_STOPPING && p->source != POD_SOURCE_CRI)) {
        cri_advance(&o, CRI_DELETED); /* volumes and logs pass to the next one */
        cri_respond(c);
        return;
    }
    if (!p->discard)
        pod_wake(p);
    p->discard = true;
    cri_await(c, p, cri_remove_pod);
}

static bool lacks_controller(const struct node *n, const struct json *resources)
{
    const struct json *cpu = json_get(resources, "cpu");
    return (json_get(resources, "memory") && host_features_lack(n, HOST_CGROUP_MEMORY)) ||
           ((json_get(cpu, "shares") || json_get(cpu, "quota") || json_get(cpu, "period")) &&
            host_features_lack(n, HOST_CGROUP_CPU)) ||
           ((json_get(cpu, "cpus") || json_get(cpu, "mems")) &&
            host_features_lack(n, HOST_CGROUP_CPUSET));
}

void cri_update_container(struct cri_call *c)
{
    static const char *const paths[] = {
        [1] = "cpu.period", [2] = "cpu.quota", [3] = "cpu.shares",  [4] = "memory.limit",
        [6] = "cpu.cpus",   [7] = "cpu.mems",  [10] = "memory.swap"};
    struct runtime *rt = c->node->runtime;
    struct buf text CLEANUP_BUF = {0};
    struct protowire_field f;
    struct cri_object k;
    if (!find_running(c, &k))
        return;
    struct arena *a = &c->memory;
    struct json *resources = json_new(a, JSON_OBJECT);
    for (struct str rest = proto_bytes(c->request, 2); protowire_next(&rest, &f) > 0;) {
        if (f.number >= sizeof paths / sizeof paths[0] || !paths[f.number]) {
            cri_fail(c, GRPC_UNIMPLEMENTED,
                     "oom_score_adj, hugepage_limits and unified cannot be updated");
            return;
        }
        json_set_path(a, resources, paths[f.number],
                      f.wire == PROTOWIRE_BYTES ? json_new_str(a, f.bytes)
                                                : json_new_i64(a, (int64_t)f.value));
    }
    buf_init(&text, GRPC_MESSAGE_MAX);
    json_write(&text, resources);
    if (lacks_controller(c->node, resources))
        cri_fail(c, GRPC_FAILED_PRECONDITION,
                 "this host lacks the cgroup v2 controllers for that: see keelson health");
    else
        rt->ops->container_update(rt->self, k.run->id, buf_str(&text), cri_done, c);
}

/* ---- ExecSync ---- */

struct gathered {
    struct json *parts[SESSION_CHANNELS];
    size_t bytes[SESSION_CHANNELS];
};

/* What exceeds the bound is read and dropped. */
static bool on_output(void *ctx, enum session_channel channel, struct str bytes)
{
    struct cri_call *c = ctx;
    struct gathered *g = c->state;
    if (bytes.n > OUTPUT_BYTES - g->bytes[channel])
        bytes.n = OUTPUT_BYTES - g->bytes[channel];
    if (bytes.n)
        json_append(&c->memory, g->parts[channel], json_new_str(&c->memory, bytes));
    g->bytes[channel] += bytes.n;
    return true;
}

static void on_output_end(void *ctx, enum session_channel channel)
{
    (void)ctx, (void)channel;
}

static void on_over(void *ctx)
{
    struct cri_call *c = ctx;
    const struct gathered *g = c->state;
    struct json *status = NULL;
    int64_t code = 0;
    if (json_parse(&c->memory, json_str(json_first(g->parts[SESSION_ERROR])), NULL, &status, NULL) <
            0 ||
        (!cstr_eq(json_path_cstr(status, "status"), "Success") &&
         str_to_i64(json_path_str(json_first(json_path(status, "details.causes")), "message"),
                    &code) < 0)) {
        cri_fail(c, GRPC_UNKNOWN, "failed to exec in container: %s",
                 status ? json_path_cstr(status, "message") : "out of memory");
        return;
    }
    for (uint32_t channel = SESSION_STDOUT; channel <= SESSION_STDERR; channel++) {
        protowire_put_head(&c->out, channel, g->bytes[channel]); /* fields 1 and 2 */
        for (const struct json *part = json_first(g->parts[channel]); part; part = part->next)
            buf_append_str(&c->out, json_str(part));
    }
    protowire_put_i64(&c->out, 3, code);
    cri_respond(c);
}

static void on_late(void *ctx)
{
    cri_fail(ctx, GRPC_DEADLINE_EXCEEDED, "the command timed out and was killed");
}

void cri_exec_sync(struct cri_call *c)
{
    static const struct session_sink sink = {on_output, on_output_end, NULL, on_over};
    struct cri_object k;
    struct gathered *g = find_running(c, &k) ? cri_state(c, sizeof *g) : NULL;
    if (!g)
        return;
    const struct json *words = proto_strings(&c->memory, c->request, 2);
    const char **args = arena_zalloc(&c->memory, (json_count(words) + 1) * sizeof *args);
    const struct session_options o = {
        .node = c->node, .args = args, .out = true, .error = true, .sync = true};
    for (const struct json *word = json_first(words); args && word; word = word->next)
        *args++ = json_cstr(word);
    for (int i = 0; i < SESSION_CHANNELS; i++)
        g->parts[i] = json_new(&c->memory, JSON_ARRAY);
    loop_timer_init(&c->timer, on_late, c);
    if (seconds_as_ms(c, 3))
        loop_timer_set(c->node->loop, &c->timer, seconds_as_ms(c, 3));
    if (!json_count(words))
        cri_fail(c, GRPC_INVALID_ARGUMENT, "no command specified");
    else if (c->memory.failed || session_new(&o, k.run->id, &sink, c, &c->session) < 0)
        cri_fail(c, GRPC_INTERNAL, "out of memory");
}

/* ---- streams ---- */

/* flags: the names of the request's booleans, by field number. */
static void response_with_url(struct cri_call *c, struct stream_token_target t,
                              const char *const flags[7])
{
    struct buf query CLEANUP_BUF = {0};
    struct err err = {0};
    char url[STREAM_TOKEN_URL_BYTES];
    uint64_t port;
    buf_init(&query, LIMIT_OBJECT_BYTES);
    for (uint32_t i = 0; flags && i < 7; i++)
        if (flags[i] && proto_u64(c->request, i))
            buf_printf(&query, "%s=1&", flags[i]);
    for (struct str rest = c->request, word; t.exec && proto_next(&rest, 2, &word);) {
        buf_puts(&query, "command=");
        url_encode(&query, word);
        buf_putc(&query, '&');
    }
    for (struct str ports = proto_bytes(c->request, 2);
         !t.container_id && protowire_take_varint(&ports, &port);)
        buf_printf(&query, "port=%llu&", (unsigned long long)port);
    t.query = buf_str(&query);
    if (query.failed) {
        cri_fail(c, GRPC_INVALID_ARGUMENT, "the command is too long");
    } else if (stream_tokens_issue(c->node->server, &t, url, &err) < 0) {
        cri_fail(c, GRPC_RESOURCE_EXHAUSTED, "%s", err.text);
    } else {
        proto_put_text(&c->out, 1, url);
        cri_respond(c);
    }
}

void cri_exec(struct cri_call *c)
{
    static const char *const flags[7] = {[3] = "tty", "stdin", "stdout", "stderr"};
    struct cri_object k;
    if (find_running(c, &k))
        response_with_url(c, (struct stream_token_target){k.of->pod->uid, k.run->id, .exec = true},
                          flags);
}

void cri_attach(struct cri_call *c)
{
    static const char *const flags[7] = {[2] = "stdin", "tty", "stdout", "stderr"};
    struct cri_object k;
    if (find_running(c, &k))
        response_with_url(c, (struct stream_token_target){k.of->pod->uid, k.run->id, .exec = false},
                          flags);
}

void cri_port_forward(struct cri_call *c)
{
    struct cri_object o;
    if (cri_find(c, CRI_SANDBOX, &o))
        response_with_url(c, (struct stream_token_target){.pod_uid = o.pod->uid}, NULL);
}
