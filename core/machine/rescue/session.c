/*
 * The rescue page: its files, its login and the node's state. See requests_int.h.
 *
 * The code is checked first, so only whoever sees the screen can try passphrases. It is used up
 * when both are right.
 */
#include "controlplane/frontend/ui_files.h"
#include "lib/base/str_buffer.h"
#include "lib/base/version.h"
#include "lib/codec/time.h"
#include "lib/codec/utf8.h"
#include "machine/rescue/requests_int.h"

enum { PROMPT_PASSPHRASES = 5, PASSPHRASE_PAUSE_MS = 60 * 1000 };
enum { SESSION_IDLE_MS = 30 * 60 * 1000, SESSION_MAX_MS = 24 * 3600 * 1000 };

/* The files are stored compressed, which every browser accepts. */
void rescue_serve_page(struct rescue_request *q)
{
    const struct http_header gzip = {STR("content-encoding"), STR("gzip")};
    const size_t prefix = strlen("/ui/");
    const struct str name =
        q->path.n > prefix ? str_make(q->path.p + prefix, q->path.n - prefix) : STR("index.html");
    for (const struct ui_file *f = rescue_files; f < rescue_files + rescue_file_count; f++) {
        if (!str_is(name, f->name))
            continue;
        rescue_reply_head(q, 200, f->content_type, &gzip, (int64_t)f->gzip_size);
        http_reply_write(q->http, str_make(f->gzip, f->gzip_size));
        http_reply_end(q->http);
        rescue_request_free(q);
        return;
    }
    rescue_fail(q, -E_NOT_FOUND, "no such file");
}

/* ---- the session ---- */

void rescue_session_end(struct rescue_server *s)
{
    rescue_transfers_end(s);
    mem_wipe(&s->session, sizeof s->session);
    mem_wipe(s->memory.access.token, sizeof s->memory.access.token);
}

bool rescue_session_is_open(struct rescue_server *s)
{
    const int64_t now_ms = loop_now_ms(s->env->loop);
    struct rescue_request *q;
    bool transfers = false;
    LIST_EACH (q, &s->streams, link)
        transfers |= q->download != NULL;
    if (transfers)
        s->session.used_ms = now_ms;
    else if (s->session.rights && (now_ms - s->session.used_ms > SESSION_IDLE_MS ||
                                   now_ms - s->session.started_ms > SESSION_MAX_MS))
        rescue_session_end(s);
    return s->session.rights;
}

int rescue_session_admit(struct rescue_request *q, struct err *err)
{
    struct rescue_server *s = q->server;
    const int rc = page_access_check(&s->memory.access, q->token, err);
    if (rc < 0)
        return rc;
    s->session.used_ms = loop_now_ms(s->env->loop);
    q->rights = s->session.rights;
    q->user = "the rescue page";
    return 0;
}

static void checked(void *ctx, const struct operation_result *result)
{
    struct rescue_request *q = ctx;
    struct rescue_server *s = q->server;
    struct rescue_memory *m = &s->memory;
    struct page_access access = m->access;
    const int64_t now_ms = loop_now_ms(s->env->loop);
    struct err err = {0};
    int rc = result->rc < 0 ? err_set(&err, -result->rc, "%s", result->message)
                            : page_access_log_in(&access, http_request_peer(q->http), q->token,
                                                 now_ms, &err); /* another may have been faster */
    if (rc < 0) {
        rescue_log(q, "a failed login with the right code");
        rescue_fail(q, rc, err.text);
        return;
    }
    const bool has_passphrase = json_path_bool(result->body, "hasPassphrase", false);
    const unsigned data = RESCUE_DATA | (has_passphrase ? RESCUE_SECRETS : 0);
    rescue_session_end(s);
    m->access = access;
    m->passphrase_attempts = 0;
    m->next_passphrase_ms = 0;
    s->code_changed(s);
    if ((rc = rescue_memory_store(s->env, m, &err)) < 0) {
        rescue_session_end(s);
        rescue_fail(q, rc, err.text);
        return;
    }
    s->session = (struct rescue_session){
        .rights = RESCUE_DIAGNOSE | RESCUE_SESSION |
                  (json_path_bool(result->body, "hasData", false) ? data : 0),
        .started_ms = now_ms,
        .used_ms = now_ms};
    if (has_passphrase)
        STR_MUST_COPY(s->session.passphrase, sizeof s->session.passphrase, buf_str(&q->body));
    rescue_log(q, "login");
    rescue_reply(q, "text/plain; charset=utf-8", str_of(m->access.token));
}

/* Counts the attempt, where it outlives this process, before the passphrase is looked at. */
static int admit_login(struct rescue_request *q, struct err *err)
{
    struct rescue_server *s = q->server;
    struct rescue_memory *m = &s->memory;
    struct page_access access = m->access;
    const int64_t now_ms = loop_now_ms(s->env->loop);
    const int rc = page_access_log_in(&access, http_request_peer(q->http), q->token, now_ms, err);
    if (rc == -E_TOO_MANY)
        return rc;
    if (rc < 0) {
        rescue_log(q, "a wrong code");
        m->access = access;
    } else if (now_ms < m->next_passphrase_ms) {
        return err_set(err, E_TOO_MANY, "too many wrong passphrases: try again in %lld s",
                       (long long)(m->next_passphrase_ms - now_ms + 999) / 1000);
    } else if (buf_len(&q->body) && ++m->passphrase_attempts >= PROMPT_PASSPHRASES) {
        m->next_passphrase_ms = now_ms + PASSPHRASE_PAUSE_MS;
    }
    const int stored = rescue_memory_store(s->env, m, err);
    return stored < 0 ? stored : rc;
}

void rescue_log_in(struct rescue_request *q)
{
    struct json *arguments = json_new(&q->arena, JSON_OBJECT);
    const struct str passphrase = buf_str(&q->body);
    struct err err = {0};
    int rc;
    q->user = "the rescue page";
    if (!q->token.n) /* no guess: other sites can make a browser send it */
        rc = err_set(&err, E_UNAUTHORIZED, "send the code as the header Authorization: Bearer");
    else if (!utf8_valid(passphrase) || str_find_byte(passphrase, 0) >= 0)
        rc = err_set(&err, E_BAD_REQUEST, "the passphrase must be UTF-8 text");
    else
        rc = admit_login(q, &err);
    if (rc < 0) {
        rescue_fail(q, rc, err.text);
        return;
    }
    q->quiet = true;
    json_set_str(&q->arena, arguments, "passphrase", passphrase);
    rescue_operate(q, OPERATION_RESCUE_LOGIN, arguments, -1, checked);
}

void rescue_log_out(struct rescue_request *q)
{
    rescue_session_end(q->server);
    rescue_reply(q, "text/plain; charset=utf-8", STR("The session has ended.\n"));
}

/* ---- the node's state ---- */

static void add_processes(struct arena *a, struct json *status, const struct machine_report *report)
{
    struct json *processes = json_array_at(a, status, "processes");
    char time[TIME_TEXT];
    for (size_t i = 0; i < report->process_count; i++) {
        const struct process_report *p = &report->processes[i];
        struct json *row = json_new(a, JSON_OBJECT);
        json_set_str(a, row, "name", p->name);
        json_set_str(a, row, "state", p->state);
        json_set_i64(a, row, "restarts", (int64_t)p->restarts);
        if (p->last_error.n) {
            time_format((int64_t)p->last_error_s * 1000000, time);
            json_set_str(a, row, "lastError", p->last_error);
            json_set_cstr(a, row, "lastErrorTime", time);
        }
        json_append(a, processes, row);
    }
}

static void reply_status(void *ctx, const struct operation_result *result)
{
    struct rescue_request *q = ctx;
    const struct rescue_server *s = q->server;
    struct arena *a = &q->arena;
    if (result->rc == -E_UNAVAILABLE) { /* that passes, and the page keeps what it shows */
        rescue_fail(q, result->rc, result->message);
        return;
    }
    struct json *status = result->rc < 0 ? json_new(a, JSON_OBJECT) : json_clone(a, result->body);
    if (result->rc < 0)
        json_set_cstr(a, status, "diskError", result->message);
    if (!json_get(status, "disk")) {
        json_set_cstr(a, status, "name", s->env->start.node_name);
        json_set_bool(a, status, "controlPlane", s->env->start.with_control);
    }
    json_set_cstr(a, status, "version", keelson_version);
    json_set_bool(a, status, "mayReadData", q->rights & RESCUE_DATA);
    json_set_bool(a, status, "mayReadSecrets", q->rights & RESCUE_SECRETS);
    add_processes(a, status, &s->report);
    rescue_reply_json(q, status);
}

void rescue_serve_status(struct rescue_request *q)
{
    q->quiet = true;
    rescue_operate(q, OPERATION_RESCUE_STATUS, NULL, -1, reply_status);
}
