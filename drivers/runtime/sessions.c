/* Exec and attach: streams of a process handed to the caller, and what is remembered about them. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "lib/base/str_buffer.h"
#include "drivers/runtime/engine_int.h"

enum { CLOSE_RETRY_MS = 100 };

static struct session *find(struct engine *e, uint64_t id)
{
    char key[24];
    snprintf(key, sizeof key, "%llu", (unsigned long long)id);
    return map_get(&e->sessions, str_of(key));
}

void session_free(struct session *s)
{
    loop_timer_cancel(s->e->loop, &s->close_retry);
    map_remove(&s->e->sessions, str_of(s->key));
    if (s->terminal >= 0)
        close(s->terminal);
    mem_free(s);
}

static void ignore(void *ctx, struct shim_msg *m)
{
    (void)ctx, (void)m;
}

/* The shim notices the end of an attach by its pipes. */
static int release(struct session *s)
{
    struct task *c = engine_container(s->e, s->container_id);
    if (!s->exec || !c || !c->pod->link || !(s->tracked || s->kill_on_close))
        return 0;
    shim_link_begin(c->pod->link, &s->e->message, s->tracked ? SHIM_RELEASE : SHIM_KILL);
    field_put_u64(&s->e->message, SHIM_F_SESSION, s->id);
    return shim_link_send(c->pod->link, &s->e->message, NULL, 0, ignore, NULL, NULL);
}

static void close_session(void *ctx)
{
    struct session *s = ctx;
    if (s->state == SESSION_OPENING) /* the shim's reply refers to it */
        return;
    if (release(s) == -E_AGAIN)
        loop_timer_set(s->e->loop, &s->close_retry, CLOSE_RETRY_MS);
    else
        session_free(s);
}

static struct session *session_new(struct engine *e, const char *container_id, bool exec)
{
    struct session *s = mem_zalloc(sizeof *s);
    if (!s)
        return NULL;
    s->e = e;
    s->id = ++e->next_session;
    s->exec = exec;
    s->terminal = -1;
    STR_MUST_COPY(s->container_id, sizeof s->container_id, str_of(container_id));
    snprintf(s->key, sizeof s->key, "%llu", (unsigned long long)s->id);
    loop_timer_init(&s->close_retry, close_session, s);
    if (map_set(&e->sessions, str_of(s->key), s, NULL) < 0) {
        mem_free(s);
        return NULL;
    }
    return s;
}

/* Hands the descriptors of the reply on; the session stays for window sizes and the end. */
static void give_streams(struct reply *r, struct shim_msg *m)
{
    struct session *s = r->session;
    unsigned streams = (unsigned)field_get_u64(m->fields, SHIM_F_STREAMS, 0), at = 0;
    struct runtime_streams out = {s->id, -1, -1, -1};
    struct runtime_result ok = {0, ""};
    int *slots[3] = {&out.in, &out.out, &out.error};
    if (streams & SHIM_ONE_TERMINAL && m->fd_count > 0) { /* one terminal */
        out.in = m->fds[0];
        out.out = fcntl(out.in, F_DUPFD_CLOEXEC, 0);
        s->terminal = fcntl(out.in, F_DUPFD_CLOEXEC, 0);
        m->fds[0] = -1;
    }
    for (int i = 0; i < 3 && !(streams & SHIM_ONE_TERMINAL); i++)
        if (streams & (1u << i) && at < m->fd_count) {
            *slots[i] = m->fds[at];
            m->fds[at++] = -1;
        }
    if (streams & SHIM_STDIN_IS_TERMINAL && out.in >= 0)
        s->terminal = fcntl(out.in, F_DUPFD_CLOEXEC, 0);
    s->state = SESSION_OPEN;
    s->tracked = field_get_u64(m->fields, SHIM_F_TRACKS_SESSIONS, 0);
    r->streams(r->ctx, &ok, &out);
}

static void opened(void *ctx, struct shim_msg *m)
{
    struct reply *r = ctx;
    struct str text = {0};
    char message[600] = "the pod died";
    int rc = m ? -(int)field_get_u64(m->fields, SHIM_F_RC, E_INTERNAL) : -E_UNAVAILABLE;
    if (m && rc < 0 && field_get(m->fields, SHIM_F_TEXT, &text))
        str_shorten(message, sizeof message, text);
    if (rc == 0)
        give_streams(r, m);
    else {
        session_free(r->session);
        engine_streams_failed(r->streams, r->ctx, rc, message);
    }
    mem_free(r);
}

static int ask(struct task *c, struct reply *r, const struct runtime_exec *x, const struct prepared *p)
{
    struct buf *m = &c->pod->e->message;
    shim_link_begin(c->pod->link, m, r->session->exec ? SHIM_EXEC : SHIM_ATTACH);
    field_put_cstr(m, SHIM_F_ID, c->id);
    field_put_u64(m, SHIM_F_SESSION, r->session->id);
    field_put_u64(m, SHIM_F_OUTLIVES_SESSION, !x->kill_on_close);
    field_put_u64(m, SHIM_F_NO_STDIN, !x->in);
    field_put_u64(m, SHIM_F_NO_EARLY_OUTPUT, x->no_early_output);
    if (!r->session->exec && x->no_early_output && c->log_reader >= 0)
        return shim_link_send(c->pod->link, m, &c->log_reader, 1, opened, NULL, r);
    return shim_link_send(c->pod->link, m, p->fds, p->count, opened, NULL, r);
}

static void begin(struct engine *e, bool exec, const struct runtime_exec *x, runtime_streams_fn *done, void *ctx)
{
    const char *id = x->container_id;
    struct task *c = engine_container(e, id);
    struct prepared prepared = {0};
    struct err err = {0};
    struct reply *r = NULL;
    struct session *s = NULL;
    /* During recovery, only the shim knows what runs. */
    int rc = c && (c->state == RUNTIME_RUNNING || (c->state == RUNTIME_CREATED && e->settling)) && c->pod->link
                 ? 0 : err_set(&err, E_NOT_FOUND, "container %s is not running", id);
    if (rc == 0 && exec)
        rc = prepare_exec(c, x, &prepared, &err);
    if (rc == 0 && (!(s = session_new(e, id, exec)) || !(r = reply_new(e, ctx))))
        rc = err_set(&err, E_NOMEM, "out of memory");
    if (rc == 0) {
        r->streams = done;
        r->session = s;
        s->kill_on_close = x->kill_on_close;
        if ((rc = ask(c, r, x, &prepared)) < 0)
            err_set(&err, -rc, "request to the shim: %s", err_text(rc));
    }
    prepared_done(&prepared);
    if (rc == 0)
        return;
    if (s)
        session_free(s);
    mem_free(r);
    engine_streams_failed(done, ctx, rc, err.code ? err.text : err_text(rc));
}

void sessions_exec(void *self, const struct runtime_exec *x, runtime_streams_fn *done, void *ctx)
{
    begin(self, true, x, done, ctx);
}

void sessions_attach(void *self, const struct runtime_exec *x, runtime_streams_fn *done, void *ctx)
{
    begin(self, false, x, done, ctx);
}

void sessions_resize(void *self, uint64_t session, uint16_t columns, uint16_t rows)
{
    struct session *s = find(self, session);
    struct winsize size = {.ws_col = columns, .ws_row = rows};
    if (s && s->terminal >= 0 && columns && rows)
        ioctl(s->terminal, TIOCSWINSZ, &size);
}

void sessions_close(void *self, uint64_t session)
{
    struct engine *e = self;
    struct map_iter it;
    void *s = find(e, session);
    if (s)
        close_session(s);
    if (session == RUNTIME_ALL_SESSIONS)
        for (map_iter_init(&e->sessions, &it); map_iter_next(&e->sessions, &it, NULL, &s);)
            close_session(s);
}

static void end(struct session *s, const struct runtime_exit *x)
{
    if (s->state != SESSION_OPEN)
        return;
    s->state = SESSION_ENDED;
    if (s->e->events)
        s->e->events->exec_exited(s->e->events_ctx, s->id, x);
}

void sessions_exec_exited(struct engine *e, const struct shim_msg *m)
{
    struct session *s = find(e, field_get_u64(m->fields, SHIM_F_SESSION, 0));
    struct runtime_exit x = {.code = (int)field_get_u64(m->fields, SHIM_F_CODE, 0),
                             .signal = (int)field_get_u64(m->fields, SHIM_F_SIGNAL, 0),
                             .started_ns = (int64_t)field_get_u64(m->fields, SHIM_F_STARTED, 0),
                             .finished_ns = (int64_t)field_get_u64(m->fields, SHIM_F_FINISHED, 0)};
    if (s)
        end(s, &x);
}

/* Ends the attach sessions whose end their shim will not report. */
void sessions_of_exited(struct engine *e, const char *container_id)
{
    struct map_iter it;
    void *value;
    for (map_iter_init(&e->sessions, &it); map_iter_next(&e->sessions, &it, NULL, &value);) {
        struct session *s = value;
        if (!s->exec && !s->tracked && cstr_eq(s->container_id, container_id))
            end(s, &(struct runtime_exit){0});
    }
}

/* The container is gone, and with it every process that could still report. */
void sessions_of_gone(struct engine *e, const char *container_id)
{
    const struct runtime_exit x = {.code = 137, .signal = SIGKILL, .finished_ns = loop_realtime_ns(e->loop)};
    struct map_iter it;
    void *value;
    for (map_iter_init(&e->sessions, &it); map_iter_next(&e->sessions, &it, NULL, &value);)
        if (cstr_eq(((struct session *)value)->container_id, container_id))
            end(value, &x);
}
