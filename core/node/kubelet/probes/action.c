/* See action.h. */
#include "node/kubelet/probes/action_int.h"

#include <stdio.h>

#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/containers/env.h"
#include "node/kubelet/context.h"
#include "node/kubelet/pod.h"
#include "lib/port/fd.h"

enum { OUTPUT_BYTES = 10 * 1024, MESSAGE_BYTES = 1024, REFUSAL_BYTES = 512 };
enum { KILLED_CODE = 137, KILLED_WAIT_MS = 1000 };

enum action_kind { ACTION_EXEC, ACTION_KILLED_EXEC, ACTION_NETWORK, ACTION_SLEEP, ACTION_REFUSED };

struct action {
    struct list link; /* in actions.all */
    struct node *node;
    struct pod *pod; /* referenced while the runtime's answer is awaited */
    enum action_kind kind;
    action_done_fn *done;
    void *ctx;
    bool hook;
    bool cancelled, asked; /* asked: the answer to exec is still to come */
    uint64_t session; /* 0: none */
    int exit_code;
    struct outlet { /* standard output and error go into one text, as upstream */
        struct action *action;
        int fd;
        struct loop_fd watch;
    } outlets[2];
    struct buf output;
    struct web *web;
    struct health *health;
    struct loop_timer timer;
    char refusal[REFUSAL_BYTES];
};

struct actions {
    struct node *node;
    struct list all;
    struct tls_context *tls; /* created on first use */
};

int actions_new(struct node *n, struct actions **ret_actions)
{
    struct actions *a = mem_zalloc(sizeof *a);
    if (!a)
        return -E_NOMEM;
    a->node = n;
    list_init(&a->all);
    *ret_actions = a;
    return 0;
}

static void action_free(struct action *a)
{
    struct node *n = a->node;
    list_remove(&a->link);
    loop_timer_cancel(n->loop, &a->timer);
    for (int i = 0; i < 2; i++) {
        loop_fd_remove(n->loop, &a->outlets[i].watch);
        fd_close(a->outlets[i].fd);
    }
    if (a->session)
        n->runtime->ops->session_close(n->runtime->self, a->session);
    web_free(a->web);
    health_free(a->health);
    buf_done(&a->output);
    mem_free(a);
}

void actions_free(struct actions *a)
{
    struct action *one, *next;
    if (!a)
        return;
    LIST_EACH_SAFE (one, next, &a->all, link)
        action_free(one);
    if (a->tls)
        tls_context_free(a->tls);
    mem_free(a);
}

int actions_tls_new(struct actions *a, struct tls **ret_tls)
{
    const struct tls_config config = {.peer = TLS_PEER_NONE};
    int rc = a->tls ? 0 : tls_context_new(&config, &a->tls, NULL);
    return rc < 0 ? rc : tls_new(a->tls, "", ret_tls);
}

static void finish(struct action *a, enum action_result result, const char *message)
{
    action_done_fn *done = a->done;
    void *ctx = a->ctx;
    char text[MESSAGE_BYTES];
    str_shorten(text, sizeof text, str_of(message));
    if (a->asked)
        a->cancelled = true; /* freed when the runtime has answered */
    else
        action_free(a);
    done(ctx, result, text);
}

void action_cancel(struct action *a)
{
    if (!a)
        return;
    a->cancelled = true;
    loop_timer_cancel(a->node->loop, &a->timer);
    if (!a->asked)
        action_free(a);
}

/* ---- exec ---- */

/* False at the end of the stream. What is beyond the bound is read and dropped. */
static bool read_output(struct outlet *o)
{
    struct buf *output = &o->action->output;
    char chunk[4096];
    for (int turns = 0; turns < 16; turns++) {
        ssize_t n = fd_read(o->fd, chunk, sizeof chunk);
        if (n < 0)
            return n == -E_AGAIN;
        if (n == 0)
            return false;
        size_t room = OUTPUT_BYTES - buf_len(output);
        buf_append(output, chunk, (size_t)n < room ? (size_t)n : room);
    }
    return true;
}

static void on_output(void *ctx, unsigned events)
{
    struct outlet *o = ctx;
    (void)events;
    if (!read_output(o))
        loop_fd_remove(o->action->node->loop, &o->watch);
}

static void exec_over(struct action *a)
{
    for (int i = 0; i < 2; i++)
        if (a->outlets[i].fd >= 0)
            (void)read_output(&a->outlets[i]);
    if (a->exit_code == 0)
        finish(a, ACTION_SUCCESS, buf_cstr(&a->output));
    else if (buf_len(&a->output))
        finish(a, ACTION_FAILURE, buf_cstr(&a->output));
    else {
        char text[64];
        snprintf(text, sizeof text, "command exited with %d", a->exit_code);
        finish(a, ACTION_FAILURE, text);
    }
}

void actions_exec_exited(struct actions *all, uint64_t session, const struct runtime_exit *e)
{
    struct action *a, *next;
    LIST_EACH_SAFE (a, next, &all->all, link) {
        if (a->kind != ACTION_EXEC || a->session != session || a->cancelled)
            continue;
        a->exit_code = e->code;
        if (a->hook || e->code != KILLED_CODE) {
            exec_over(a);
            return;
        }
        /* A probe dies with its container, whose exit is reported later and must not count as a failure. */
        a->kind = ACTION_KILLED_EXEC;
        loop_timer_set(a->node->loop, &a->timer, KILLED_WAIT_MS);
        return;
    }
}

void actions_runtime_lost(struct actions *all)
{
    struct action *a, *next;
    LIST_EACH_SAFE (a, next, &all->all, link)
        if (a->kind == ACTION_EXEC && a->session && !a->cancelled)
            finish(a, ACTION_ERROR, "the container runtime restarted");
}

static void exec_begun(void *ctx, const struct runtime_result *r, const struct runtime_streams *s)
{
    struct action *a = ctx;
    a->asked = false;
    pod_unref(a->pod);
    a->pod = NULL;
    if (r->rc == 0) {
        fd_close(s->in);
        a->outlets[0].fd = s->out;
        a->outlets[1].fd = s->error;
        a->session = s->session;
    }
    if (a->cancelled) {
        action_free(a);
        return;
    }
    if (r->rc < 0) {
        finish(a, ACTION_ERROR, r->message);
        return;
    }
    for (int i = 0; i < 2; i++) {
        struct outlet *o = &a->outlets[i];
        if (o->fd < 0 || (fd_set_nonblocking(o->fd) == 0 &&
                          loop_fd_add(a->node->loop, &o->watch, o->fd, POLL_IN) == 0))
            continue;
        fd_close(o->fd);
        o->fd = -1; /* its output is lost, its exit code is not */
    }
}

static void refuse(struct action *a, const char *why)
{
    a->kind = ACTION_REFUSED;
    str_shorten(a->refusal, sizeof a->refusal, str_of(why));
    loop_timer_set(a->node->loop, &a->timer, 0);
}

/* As upstream, $(NAME) in a probe's command stands for a literal `value` of the container's env. */
static const char *expand(struct arena *arena, const struct json *container, struct env *env,
                          const struct json *word)
{
    if (!strchr(json_cstr(word), '$'))
        return json_cstr(word);
    for (const struct json *e = env->count ? NULL : json_first(json_get(container, "env")); e;
         e = e->next)
        env_set(arena, env, json_path_str(e, "name"), json_path_str(e, "value"));
    return arena_str(arena, env_expand(arena, env, json_str(word))).p;
}

static void start_exec(struct action *a, struct container *c, const struct json *container, const struct json *exec,
                       bool hook)
{
    struct runtime *rt = a->node->runtime;
    struct arena arena CLEANUP_ARENA = {0};
    const struct json *command = json_get(exec, "command");
    struct env env = {0};
    size_t i = 0;
    arena_init(&arena, LIMIT_REQUEST_ARENA);
    const char **args = arena_zalloc(&arena, (json_count(command) + 1) * sizeof *args);
    for (struct json *j = json_first(command); args && j; j = j->next)
        args[i++] = hook ? json_cstr(j) : expand(&arena, container, &env, j);
    if (arena.failed || i == 0) {
        refuse(a, arena.failed ? "out of memory" : "the exec handler has no command");
        return;
    }
    struct runtime_exec e = {.container_id = c->now.id, .args = args, .out = true, .error = true, .kill_on_close = !hook};
    a->asked = true;
    a->pod = c->pod;
    pod_ref(a->pod);
    rt->ops->exec(rt->self, &e, exec_begun, a);
}

/* ---- all kinds ---- */

static void network_done(void *ctx, enum action_result result, const char *message)
{
    finish(ctx, result, message);
}

static void on_timer(void *ctx)
{
    struct action *a = ctx;
    switch (a->kind) {
    case ACTION_SLEEP:
        finish(a, ACTION_SUCCESS, "");
        break;
    case ACTION_REFUSED: {
        char text[REFUSAL_BYTES];
        memcpy(text, a->refusal, sizeof text);
        finish(a, ACTION_ERROR, text);
        break;
    }
    case ACTION_EXEC:
        finish(a, ACTION_FAILURE, "command timed out");
        break;
    case ACTION_KILLED_EXEC:
        exec_over(a);
        break;
    case ACTION_NETWORK:
        finish(a, ACTION_FAILURE, "context deadline exceeded (Client.Timeout exceeded while awaiting headers)");
        break;
    }
}

struct action *action_start(struct container *c, const struct json *container, const struct json *handler,
                            bool hook, int64_t timeout_ms, action_done_fn *done, void *ctx)
{
    struct node *n = c->pod->node;
    const struct json *what;
    struct err err = {0};
    struct action *a = mem_zalloc(sizeof *a);
    if (!a)
        return NULL;
    a->node = n;
    a->hook = hook;
    a->done = done;
    a->ctx = ctx;
    buf_init(&a->output, OUTPUT_BYTES);
    for (int i = 0; i < 2; i++) {
        a->outlets[i] = (struct outlet){.action = a, .fd = -1};
        loop_fd_init(&a->outlets[i].watch, on_output, &a->outlets[i]);
    }
    loop_timer_init(&a->timer, on_timer, a);
    list_push_back(&n->actions->all, &a->link);
    loop_timer_set(n->loop, &a->timer, timeout_ms);
    if ((what = json_get(handler, "exec"))) {
        a->kind = ACTION_EXEC;
        start_exec(a, c, container, what, hook);
    } else if (json_get(handler, "httpGet") || json_get(handler, "tcpSocket")) {
        a->kind = ACTION_NETWORK;
        if (web_start(c, container, handler, hook, network_done, a, &a->web, &err) < 0)
            refuse(a, err.text);
    } else if ((what = json_get(handler, "grpc"))) {
        a->kind = ACTION_NETWORK;
        if (health_start(c, container, what, network_done, a, &a->health, &err) < 0)
            refuse(a, err.text);
    } else if ((what = json_get(handler, "sleep"))) {
        a->kind = ACTION_SLEEP;
        loop_timer_set(n->loop, &a->timer, json_path_i64(what, "seconds", 0) * 1000);
    } else {
        refuse(a, "missing probe handler");
    }
    return a;
}
