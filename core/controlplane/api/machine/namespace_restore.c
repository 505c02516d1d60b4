/* See namespace_restore.h. Each restore is the state of an internal request, which ends with the
 * API. */
#include "controlplane/api/machine/namespace_restore.h"

#include "controlplane/api/reply.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/store/backup/in_place.h"
#include "kube/object_restore/run.h"
#include "lib/codec/names.h"
#include "lib/codec/time.h"

enum {
    MAX_RESTORES = 2,
    MAX_TEXTS_MIB = 64,
    IDLE_MS = 5 * 60 * 1000,
    ID_BYTES = 8,
    MAX_ACTIONS = 8, /* in one step; each may parse an object */
};

struct restore {
    struct api_request *holder;
    const char *user;
    char id[2 * ID_BYTES + 1];
    struct loop_timer idle;
    struct restore_plan plan;
    struct restore_options options;
    struct buf texts;        /* of the plan's entries */
    struct restore_run *run; /* NULL until the upload has ended */
    bool awaits_response;
    struct arena *lines_arena; /* of the step in progress */
    struct json *lines;
};

static void release(struct api_request *holder)
{
    struct restore *x = holder->state;
    loop_timer_cancel(holder->api->loop, &x->idle);
    restore_run_free(x->run);
    restore_plan_done(&x->plan);
    buf_done(&x->texts);
}

static void end(void *ctx)
{
    request_gone(((struct restore *)ctx)->holder);
}

static void end_with_failure(struct api_request *r, struct restore *x, const struct err *err)
{
    end(x);
    fail_code(r, -err->code, err->text);
}

/* The user's restore, or NULL. */
static struct restore *find(const struct api_request *r, unsigned *ret_others)
{
    struct restore *own = NULL;
    struct api_request *other;
    *ret_others = 0;
    LIST_EACH (other, &r->api->requests, link) {
        struct restore *x = other->on_cancel == release ? other->state : NULL;
        if (x && cstr_eq(x->user, r->user.name))
            own = x;
        else if (x)
            ++*ret_others;
    }
    return own;
}

static int load(void *ctx, const struct restore_entry *e, struct arena *a, struct str *ret_text,
                struct err *err)
{
    const struct restore *x = ctx;
    (void)a, (void)err;
    *ret_text = str_make(buf_str(&x->texts).p + e->offset_bytes, e->size_bytes);
    return 0;
}

static void report(void *ctx, const struct restore_line *l)
{
    const struct restore *x = ctx;
    struct arena *a = x->lines_arena;
    struct json *line = json_append(a, x->lines, json_new(a, JSON_OBJECT));
    json_set_cstr(a, line, "outcome", restore_outcome_name(l->outcome));
    json_set_cstr(a, line, "type", l->type);
    json_set_cstr(a, line, "name", l->name);
    json_set_cstr(a, line, "note", l->note);
}

static int configure(struct restore *x, const struct api_request *r, struct err *err)
{
    static const char *const no_selectors[] = {NULL};
    struct arena *a = &x->holder->arena;
    const struct str ns = url_param(&r->url, "namespace"), from = url_param(&r->url, "volumesFrom");
    x->options =
        (struct restore_options){.dry_run = url_flag(&r->url, "dryRun"),
                                 .overwrite = url_flag(&r->url, "overwrite"),
                                 .empty_volumes = url_flag(&r->url, "emptyVolumes"),
                                 .volumes_from = from.n ? arena_str(a, from).p : NULL,
                                 .cluster_id = arena_str(a, url_param(&r->url, "clusterID")).p,
                                 .time_s = time_text_ms(url_param(&r->url, "time"), 0) / 1000,
                                 .in_console = true,
                                 .arena_bytes = LIMIT_REQUEST_ARENA,
                                 .load = load,
                                 .report = report,
                                 .ctx = x};
    if (names_dns1123_label(ns) || (from.n && names_dns1123_label(from)) || x->options.time_s <= 0)
        return err_set(err, E_BAD_REQUEST,
                       "namespace and volumesFrom must be names, and time that of the backup");
    const struct restore_request request = {.ns = arena_str(a, ns).p, .selectors = no_selectors};
    x->user = arena_strdup(a, r->user.name);
    return a->failed ? err_set(err, E_NOMEM, "out of memory")
                     : restore_plan_init(&x->plan, &request, err);
}

static void begin(struct api_request *r)
{
    struct err err = {.code = E_NOMEM, .text = "out of memory"};
    struct api_request *holder = request_new_internal(r->api);
    if (!holder) {
        fail_memory(r);
        return;
    }
    struct restore *x = holder->state = arena_zalloc(&holder->arena, sizeof *x);
    if (x) {
        x->holder = holder;
        holder->on_cancel = release;
        loop_timer_init(&x->idle, end, x);
        buf_init(&x->texts, (size_t)MAX_TEXTS_MIB << 20);
    }
    if (x && configure(x, r, &err) == 0) {
        uint8_t id[ID_BYTES];
        struct json *out = json_new(&r->arena, JSON_OBJECT);
        crypto_random(id, sizeof id);
        hex_encode(x->id, id, sizeof id);
        json_set_cstr(&r->arena, out, "id", x->id);
        loop_timer_set(r->api->loop, &x->idle, IDLE_MS);
        reply_tree(r, 200, out);
    } else {
        request_gone(holder);
        fail_code(r, -err.code, err.text);
    }
    request_leave(holder);
}

static int add_values(struct restore *x, struct str batch, struct err *err)
{
    if (x->run)
        return err_set(err, E_BAD_REQUEST, "values must come before the first step next");
    for (size_t n = 0; batch.n; n++) {
        struct restore_entry *e;
        struct str key, value;
        if (n == IN_PLACE_BATCH_VALUES || !in_place_take_record(&batch, &key, &value))
            return err_set(err, E_BAD_REQUEST, "expected up to %d complete values of a backup",
                           IN_PLACE_BATCH_VALUES);
        const int rc = restore_plan_add(&x->plan, key, value, &e, err);
        if (rc < 0) {
            err->code = rc == -E_NOMEM ? E_NOMEM : E_BAD_REQUEST;
            return rc;
        }
        if (!e)
            continue;
        e->offset_bytes = buf_len(&x->texts);
        e->size_bytes = (uint32_t)value.n;
        buf_append_str(&x->texts, value);
        if (x->texts.failed)
            return err_set(err, E_LIMIT,
                           "the namespace, its volumes and all CRDs exceed %d MiB: use keelson "
                           "objects restore",
                           MAX_TEXTS_MIB);
    }
    return 0;
}

/* Before the next action, the run must exist, and have the response that it waits for. */
static int resume(struct restore *x, const struct api_request *r, struct err *err)
{
    uint64_t status;
    if (!x->run) {
        const int rc = restore_plan_finish(&x->plan, err);
        if (rc < 0)
            return rc;
        x->run = restore_run_new(&x->plan, &x->options);
        return x->run ? 0 : err_set(err, E_NOMEM, "out of memory");
    }
    if (!x->awaits_response)
        return 0;
    if (str_to_u64(url_param(&r->url, "status"), &status) < 0 || status > 999)
        return err_set(err, E_BAD_REQUEST, "status must be that of the response to the request");
    restore_run_respond(x->run, (int)status, r->body.n ? r->body : STR(""));
    return 0;
}

/* Its body is text, which a client passes on without rounding its numbers. */
static int put_request(struct arena *a, struct json *to, const struct restore_action *action)
{
    CLEANUP_BUF struct buf body = {0};
    buf_init(&body, LIMIT_REQUEST_ARENA);
    json_set_cstr(a, to, "method", action->method);
    json_set_cstr(a, to, "path", action->path);
    if (action->body) {
        json_write(&body, action->body);
        json_set_str(a, to, "body", buf_str(&body));
    }
    return body.failed ? -E_NOMEM : 0;
}

static void advance(struct api_request *r, struct restore *x)
{
    struct arena *a = x->lines_arena = &r->arena;
    struct json *out = json_new(a, JSON_OBJECT);
    struct restore_action action = {.kind = RESTORE_WAIT};
    int rc = 0;
    x->lines = json_array_at(a, out, "lines");
    for (int n = 0; n < MAX_ACTIONS && action.kind == RESTORE_WAIT && !action.wait_ms; n++)
        action = restore_run_next(x->run, loop_now_ms(r->api->loop));
    x->awaits_response = action.kind == RESTORE_SEND;
    if (action.kind == RESTORE_SEND)
        rc = put_request(a, json_object_at(a, out, "request"), &action);
    else if (action.kind == RESTORE_WAIT)
        json_set_i64(a, out, "waitMs", action.wait_ms);
    else
        json_set_bool(a, out, "done", true);
    if (action.failure)
        json_set_cstr(a, out, "failure", action.failure);
    if (action.kind == RESTORE_DONE || rc < 0 || a->failed)
        end(x);
    if (rc < 0 || a->failed)
        fail_memory(r);
    else
        reply_tree(r, 200, out);
}

static void serve_step(struct api_request *r, struct restore *x, struct str step)
{
    struct err err = {0};
    loop_timer_set(r->api->loop, &x->idle, IDLE_MS);
    const int rc = str_is(step, "values") ? add_values(x, r->body, &err)
                   : str_is(step, "next") ? resume(x, r, &err)
                                          : 0;
    if (rc < 0) {
        end_with_failure(r, x, &err);
    } else if (str_is(step, "next")) {
        advance(r, x);
    } else {
        if (str_is(step, "abort"))
            end(x);
        reply_tree(r, 200, json_new(&r->arena, JSON_OBJECT));
    }
}

bool namespace_restore_handle(struct api_request *r)
{
    unsigned others;
    if (!str_is(r->url.path, "/namespace-restore"))
        return false;
    const struct str step = url_param(&r->url, "step");
    struct restore *x = find(r, &others);
    if (!cstr_eq(r->method, "POST")) {
        fail_method(r);
    } else if (str_is(step, "begin") && others >= MAX_RESTORES) {
        fail_code(r, -E_TOO_MANY, "other users are restoring namespaces: try again later");
    } else if (str_is(step, "begin")) {
        if (x)
            end(x);
        begin(r);
    } else if (!str_is(step, "values") && !str_is(step, "next") && !str_is(step, "abort")) {
        fail_bad_request(r, "step must be begin, values, next or abort");
    } else if (!x || !str_is(url_param(&r->url, "id"), x->id)) {
        fail_code(r, -E_GONE,
                  "this restore was idle for five minutes, you have begun another, or it began at "
                  "another control plane node");
    } else {
        serve_step(r, x, step);
    }
    return true;
}
