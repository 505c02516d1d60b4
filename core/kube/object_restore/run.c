/* See run.h and run_int.h. The first pass restores the objects, and the second completes them. */
#include "kube/object_restore/run_int.h"

#include "lib/base/assert.h"
#include "lib/base/str_buffer.h"

enum { SETTLE_MS = 30 * 1000, RETRY_FIRST_MS = 100, RETRY_MAX_MS = 1000 };
enum { NOTES_MAX_BYTES = 4096, MESSAGE_MAX_BYTES = 480 };

const char *restore_outcome_name(enum restore_outcome outcome)
{
    static const char *const names[RESTORE_OUTCOME__COUNT] = {
        [RESTORE_OUTCOME_CREATED] = "created",   [RESTORE_OUTCOME_REPLACED] = "replaced",
        [RESTORE_OUTCOME_RESERVED] = "reserved", [RESTORE_OUTCOME_EXISTS] = "exists",
        [RESTORE_OUTCOME_SKIPPED] = "skipped",   [RESTORE_OUTCOME_FAILED] = "failed",
        [RESTORE_OUTCOME_WARNING] = "warning"};
    return names[outcome];
}

uint32_t restore_run_count(const struct restore_run *r, enum restore_outcome outcome)
{
    return r->counts[outcome];
}

void restore_report(struct restore_run *r, enum restore_outcome outcome, const char *type,
                    const char *name, const char *note)
{
    r->counts[outcome]++;
    r->options.report(r->options.ctx, &(struct restore_line){outcome, type, name, note});
}

/* ---- requests ---- */

static bool is_suspended(const struct restore_step *t)
{
    return t->request.method || t->prerequisite;
}

int restore_send(struct restore_step *t, const char *method, const char *path,
                 const struct json *body, struct json **ret_object, struct err *err)
{
    const struct restore_response *response = t->response ? t->response->next : t->first_response;
    if (!path || t->arena.failed || t->responses_arena.failed)
        return err_set(err, E_NOMEM, "out of memory");
    if (!response && !is_suspended(t))
        t->request = (struct restore_action){.kind = RESTORE_SEND,
                                             .method = method,
                                             .path = path,
                                             .body = body ? json_clone(&t->arena, body) : NULL};
    if (is_suspended(t) || !response)
        return err_set(err, E_BUSY, "waiting for a response");
    t->response = response;
    if (response->failure.code)
        return err_set(err, response->failure.code, "%s", response->failure.text);
    if (ret_object)
        *ret_object = response->tree;
    return 0;
}

static int code_of(int status, struct str message)
{
    static const int codes[] = {E_UNAUTHORIZED, E_FORBIDDEN, E_NOT_FOUND, E_INVALID};
    /* A controller was faster, the server is busy, or a new quota has not been counted yet. */
    if (status == 409 || status == 429 ||
        (status == 403 && str_find(message, STR("status unknown for quota")) >= 0))
        return E_AGAIN;
    for (size_t i = 0; i < sizeof codes / sizeof codes[0]; i++)
        if (err_http_status(codes[i]) == status)
            return codes[i];
    return E_UNAVAILABLE;
}

static void explain(struct restore_response *response, int status, struct str body)
{
    const struct str given = json_path_str(response->tree, "message");
    char message[MESSAGE_MAX_BYTES];
    str_shorten(message, sizeof message, given.n ? given : str_trim(body));
    const int code = code_of(status, str_of(message));
    if (given.n || status == 0)
        err_set(&response->failure, code, "%s", message);
    else
        err_set(&response->failure, code, "HTTP %d: %s", status, message);
}

void restore_run_respond(struct restore_run *r, int status, struct str body)
{
    ASSERT(r->depth > 0);
    struct restore_step *t = &r->steps[r->depth - 1];
    struct arena *a = &t->responses_arena;
    ASSERT(t->request.method);
    t->request.method = NULL;
    struct restore_response *response = arena_zalloc(a, sizeof *response);
    const struct str text = arena_str(a, body);
    if (!response || !text.p)
        return;
    const int rc = json_parse(a, text, &json_options_trusted, &response->tree, NULL);
    if (status < 200 || status > 299)
        explain(response, status, text);
    else if (rc < 0)
        err_set(&response->failure, E_SYNTAX, "the response is not JSON");
    if (status == 0 || status == 401)
        r->fatal = response->failure;
    *(t->last_response ? &t->last_response->next : &t->first_response) = response;
    t->last_response = response;
}

/* ---- steps ---- */

static void begin_attempt(struct restore_step *t)
{
    arena_clear(&t->responses_arena);
    t->first_response = t->last_response = NULL;
    t->progress_before = t->progress;
    t->notes_before_bytes = t->progress.written ? buf_len(&t->notes) : 0;
}

static int run_attempt(struct restore_step *t, struct err *err)
{
    arena_clear(&t->arena);
    buf_truncate(&t->notes, t->notes_before_bytes);
    t->progress = t->progress_before;
    t->response = NULL;
    t->prerequisite = NULL;
    const int rc = restore_attempt(t, err);
    if (!t->arena.failed && !t->responses_arena.failed)
        return rc;
    t->request.method = NULL;
    t->prerequisite = NULL;
    return err_set(err, E_NOMEM, "out of memory");
}

static void skip(struct restore_run *r, struct restore_entry *e)
{
    char note[256];
    e->state = RESTORE_SKIPPED;
    STR_MUST_FORMAT(note, sizeof note, "%s%s", e->rule.skip,
                    e->rule.unless_named && !r->options.in_console ? "; name it to restore it"
                                                                   : "");
    restore_report(r, e->named ? RESTORE_OUTCOME_FAILED : RESTORE_OUTCOME_SKIPPED, e->type->name,
                   e->name, note);
}

static void push(struct restore_run *r, struct restore_entry *e, bool completes, int64_t now_ms)
{
    if (e->rule.skip) {
        skip(r, e);
        return;
    }
    ASSERT(r->depth < sizeof r->steps / sizeof r->steps[0]);
    struct restore_step *t = &r->steps[r->depth++];
    *t = (struct restore_step){.run = r,
                               .entry = e,
                               .completes = completes,
                               .progress = {.outcome = RESTORE_OUTCOME_EXISTS},
                               .deadline_ms = now_ms + SETTLE_MS};
    arena_init(&t->arena, r->options.arena_bytes);
    arena_init(&t->responses_arena, r->options.arena_bytes);
    buf_init(&t->notes, NOTES_MAX_BYTES);
    begin_attempt(t);
}

static void pop(struct restore_run *r)
{
    struct restore_step *t = &r->steps[--r->depth];
    arena_done(&t->arena);
    arena_done(&t->responses_arena);
    buf_done(&t->notes);
}

/* failure: NULL if it has succeeded. */
static void finish(struct restore_run *r, struct restore_step *t, const struct err *failure)
{
    struct restore_entry *e = t->entry;
    const enum restore_outcome outcome = t->progress.outcome;
    if (failure) {
        restore_entry_fail(e);
        restore_report(r, RESTORE_OUTCOME_FAILED, e->type->name, e->name, failure->text);
        if (!t->completes && e->rule.rank == RESTORE_RANK_NAMESPACE && failure->code != E_FORBIDDEN)
            err_set(&r->fatal, failure->code, "namespace %s: %s", e->name, failure->text);
    } else if (!t->completes) {
        e->state = outcome == RESTORE_OUTCOME_SKIPPED ? RESTORE_SKIPPED : RESTORE_PRESENT;
        restore_report(r, outcome, e->type->name, e->name, buf_cstr(&t->notes));
    } else if (buf_len(&t->notes)) {
        restore_report(r, RESTORE_OUTCOME_WARNING, e->type->name, e->name, buf_cstr(&t->notes));
    }
    pop(r);
}

/* False: there is no further entry. */
static bool push_next(struct restore_run *r, int64_t now_ms)
{
    const uint32_t count = r->plan->count;
    while (!r->fatal.code && r->position < 2 * count) {
        const bool completes = r->position >= count;
        struct restore_entry *e = r->plan->entries[r->position++ % count];
        if (!completes || e->incomplete) {
            push(r, e, completes, now_ms);
            return true;
        }
    }
    return false;
}

struct restore_action restore_run_next(struct restore_run *r, int64_t now_ms)
{
    struct restore_action wait = {.kind = RESTORE_WAIT};
    struct err err = {0};
    if (!r->depth && !push_next(r, now_ms))
        return (struct restore_action){.kind = RESTORE_DONE,
                                       .failure = r->fatal.code ? r->fatal.text : NULL};
    if (!r->depth)
        return wait;
    struct restore_step *t = &r->steps[r->depth - 1];
    ASSERT(!t->request.method);
    const int rc = run_attempt(t, &err);
    if (t->request.method)
        return t->request;
    if (t->prerequisite) {
        push(r, t->prerequisite, false, now_ms);
    } else if (rc == -E_AGAIN && now_ms < t->deadline_ms) {
        begin_attempt(t);
        wait.wait_ms = backoff_next(&t->backoff, RETRY_FIRST_MS, RETRY_MAX_MS);
    } else {
        finish(r, t, rc < 0 ? &err : NULL);
    }
    return wait;
}

struct restore_run *restore_run_new(struct restore_plan *plan, const struct restore_options *o)
{
    struct restore_run *r = mem_zalloc(sizeof *r);
    if (r) {
        r->plan = plan;
        r->options = *o;
    }
    return r;
}

void restore_run_free(struct restore_run *r)
{
    while (r && r->depth)
        pop(r);
    mem_free(r);
}
