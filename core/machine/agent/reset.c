/* See reset.h. The record is the JSON of spec.power without its user; an empty file is none. */
#include "machine/agent/reset.h"

#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/port/file.h"

#define RECORD "reset"

enum { RECORD_MAX_BYTES = 2048, RETRY_MS = 5000 };

static void take(struct reset *r, const struct json *request)
{
    if (!str_copy(r->request, sizeof r->request, json_path_str(request, "request")))
        r->request[0] = 0;
    if (!str_copy(r->node_uid, sizeof r->node_uid, json_path_str(request, "nodeUID")))
        r->node_uid[0] = 0;
    r->keep_configuration = json_path_bool(request, "keepConfiguration", false);
    r->needs_removal =
        json_path_str(request, "memberID").n && !json_path_bool(request, "force", false);
}

static void load(struct reset *r, int dir_fd)
{
    struct arena a CLEANUP_ARENA;
    struct json *request;
    struct err err = {0};
    char text[RECORD_MAX_BYTES];
    size_t size = 0;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    int rc = file_read(dir_fd, RECORD, text, sizeof text, &size, &err);
    if (rc == 0 && size && (rc = json_parse(&a, str_make(text, size), NULL, &request, &err)) == 0)
        take(r, request);
    if (rc < 0 && rc != -E_NOT_FOUND)
        log_err("ignoring the record of a reset: %s", err.text);
}

bool reset_is_recorded(int dir_fd)
{
    struct reset r = {0};
    load(&r, dir_fd);
    return r.request[0];
}

int reset_record(struct reset *r, const struct json *request, struct err *err)
{
    struct arena a CLEANUP_ARENA;
    struct buf text CLEANUP_BUF;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    buf_init(&text, RECORD_MAX_BYTES - 2);
    struct json *record = json_clone(&a, request);
    json_remove(record, "user");
    json_remove(record, "eraseVolumes");
    json_write(&text, record);
    if (a.failed || text.failed)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = file_write_atomic(machine_agent_options(r->agent)->dir_fd, RECORD, buf_str(&text),
                               0600, err);
    if (rc == 0)
        take(r, request);
    return rc;
}

static void retry(struct reset *r, const char *why)
{
    machine_agent_event(r->agent, true, "ResetDelayed", "Cannot start to erase this machine: %s",
                        why);
    loop_timer_set(machine_agent_options(r->agent)->loop, &r->retry, RETRY_MS);
}

static void erase_scheduled(void *ctx, const struct operation_result *result)
{
    if (result->rc < 0)
        retry(ctx, result->message);
}

static void request_erase(void *ctx)
{
    struct reset *r = ctx;
    const struct machine_operations *operations = &machine_agent_options(r->agent)->operations;
    struct json keep = {
        .type = JSON_BOOL, .key = STR("keepConfiguration"), .boolean = r->keep_configuration};
    const struct json arguments = {.type = JSON_OBJECT,
                                   .list = {.first = &keep, .last = &keep, .count = 1}};
    int rc =
        operations->request(operations->self, OPERATION_RESET, &arguments, -1, erase_scheduled, r);
    if (rc < 0)
        retry(r, err_text(rc));
}

static void erase(struct reset *r)
{
    if (!r->request[0] || r->erasing)
        return;
    log_info("reset: this node has left its cluster, and restarts to erase its disk");
    r->erasing = true;
    request_erase(r);
}

void reset_member_removed(struct reset *r)
{
    erase(r);
}

void reset_node_missing(struct reset *r)
{
    if (!r->needs_removal)
        erase(r);
    else if (r->request[0] && !r->erasing)
        log_warn("reset: the Node is gone; waiting until its Member is deleted too");
}

static void cancel(struct reset *r)
{
    const struct machine_agent_options *o = machine_agent_options(r->agent);
    struct err err = {0};
    if (file_write_atomic(o->dir_fd, RECORD, STR(""), 0600, &err) < 0) {
        log_err("cannot cancel the reset: %s", err.text);
        machine_agent_wake(r->agent, RETRY_MS);
        return;
    }
    log_warn("the reset was withdrawn or replaced; nothing has been erased");
    r->request[0] = 0;
    o->restart(o->ctx);
}

const char *reset_sync(struct reset *r, const struct json *machine, const struct json *node)
{
    const struct machine_agent_options *o = machine_agent_options(r->agent);
    if (!r->request[0] || r->erasing)
        return NULL;
    if (!cstr_eq(json_path_cstr(node, "metadata.uid"), r->node_uid))
        reset_node_missing(r);
    else if (!cstr_eq(json_path_cstr(machine, "spec.power.request"), r->request))
        cancel(r);
    else if (o->terminate_pods(o->ctx, true, NULL) ||
             cstr_eq(json_path_cstr(machine, "status.power.phase"), "Leaving"))
        return "Leaving";
    return NULL;
}

void reset_init(struct reset *r, struct machine_agent *agent)
{
    const struct machine_agent_options *o = machine_agent_options(agent);
    *r = (struct reset){.agent = agent};
    loop_timer_init(&r->retry, request_erase, r);
    if (o->appliance)
        load(r, o->dir_fd);
}

void reset_done(struct reset *r)
{
    const struct machine_agent_options *o = machine_agent_options(r->agent);
    loop_timer_cancel(o->loop, &r->retry);
    o->operations.cancel(o->operations.self, r);
}
