/* See objects_apply.h. */
#include "cmd/cli/objects_apply.h"

struct apply {
    struct spool *texts;
    struct session *s;
    struct restore_run *run;
    bool dry_run;
    struct err stopped; /* why it has stopped early */
};

static int load(void *ctx, const struct restore_entry *e, struct arena *a, struct str *ret_text,
                struct err *err)
{
    const struct apply *x = ctx;
    char *text = arena_alloc(a, e->size_bytes);
    size_t n = 0;
    const int rc = text ? spool_read(x->texts, e->offset_bytes, text, e->size_bytes, &n) : -E_NOMEM;
    if (rc < 0)
        return err_set(err, -rc, "cannot read a temporary file: %s", err_text(rc));
    *ret_text = str_make(text, n);
    return 0;
}

static void report(void *ctx, const struct restore_line *l)
{
    const struct apply *x = ctx;
    progress_clear(&x->s->progress);
    if (l->outcome == RESTORE_OUTCOME_WARNING)
        terminal_line(stderr, "Warning: %s/%s: %s", l->type, l->name, l->note);
    else
        terminal_line(stdout, "%-8s  %s/%s%s%s%s", restore_outcome_name(l->outcome), l->type,
                      l->name, x->dry_run ? " (dry run)" : "", l->note[0] ? ": " : "", l->note);
    fflush(stdout);
}

static void send_request(const struct apply *x, const struct restore_action *action)
{
    struct session *s = x->s;
    struct arena *const outer = s->arena;
    CLEANUP_ARENA struct arena scratch = {0};
    const struct session_request request = {
        .method = action->method, .path = action->path, .object = action->body};
    struct err why = {0};
    arena_init(&scratch, SESSION_ARENA_BYTES);
    s->arena = &scratch;
    s->status = 0;
    const int rc = session_request(s, &request, NULL, &why);
    s->arena = outer;
    if (rc < 0 && (s->status < 300 || s->status == 401))
        restore_run_respond(x->run, 0, str_of(why.text));
    else
        restore_run_respond(x->run, s->status, buf_str(&s->body));
}

static void run_to_end(struct apply *x)
{
    struct restore_action action = {.kind = RESTORE_WAIT};
    while (action.kind != RESTORE_DONE) {
        if (action.kind == RESTORE_SEND)
            send_request(x, &action);
        else if (session_pause(x->s, action.wait_ms, &x->stopped) < 0)
            return;
        action = restore_run_next(x->run, loop_now_ms(x->s->loop));
    }
    if (action.failure)
        err_set(&x->stopped, E_UNAVAILABLE, "%s", action.failure);
}

int objects_apply(struct session *s, struct restore_plan *plan, struct spool *texts,
                  const struct restore_options *options, struct err *err)
{
    struct apply x = {.texts = texts, .s = s, .dry_run = options->dry_run};
    struct restore_options o = *options;
    uint32_t counts[RESTORE_OUTCOME__COUNT];
    o.arena_bytes = SESSION_ARENA_BYTES;
    o.load = load;
    o.report = report;
    o.ctx = &x;
    if (!(x.run = restore_run_new(plan, &o)))
        return err_set(err, E_NOMEM, "out of memory");
    run_to_end(&x);
    for (int i = 0; i < RESTORE_OUTCOME__COUNT; i++)
        counts[i] = restore_run_count(x.run, i);
    restore_run_free(x.run);
    terminal_line(stdout, "%u created, %u replaced, %u existing, %u skipped, %u failed.%s",
                  counts[RESTORE_OUTCOME_CREATED], counts[RESTORE_OUTCOME_REPLACED],
                  counts[RESTORE_OUTCOME_EXISTS] + counts[RESTORE_OUTCOME_RESERVED],
                  counts[RESTORE_OUTCOME_SKIPPED], counts[RESTORE_OUTCOME_FAILED],
                  o.dry_run ? " This was a dry run: nothing has changed." : "");
    if (x.stopped.code)
        return err_set(err, x.stopped.code, "stopped early; run it again to continue: %s",
                       x.stopped.text);
    return counts[RESTORE_OUTCOME_FAILED]
               ? err_set(err, E_INVALID,
                         "not all objects were restored: fix the causes above, and run the command "
                         "again")
               : 0;
}
