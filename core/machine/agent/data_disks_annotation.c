/* See data_disks_annotation.h. */
#include "machine/agent/data_disks_annotation.h"

#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/port/data_disk.h"

enum { PAUSE_MS = 200, RETRY_MS = 5000, CALL_TIMEOUT_MS = 10000 };

struct str data_disks_annotation_of(const struct json *node)
{
    return json_str(json_get(json_path(node, "metadata.annotations"), DATA_DISKS_ANNOTATION));
}

static void pause_for(struct data_disks_annotation *n, int64_t delay_ms)
{
    n->not_before_ms = loop_now_ms(machine_agent_options(n->agent)->loop) + delay_ms;
    machine_agent_wake(n->agent, delay_ms);
}

static void patched(void *ctx, const struct client_reply *r)
{
    struct data_disks_annotation *n = ctx;
    n->call = NULL;
    if (r->rc < 0 && r->status && r->rc != -E_NOT_FOUND)
        log_warn("cannot list the data disks on the Node: %s", r->message);
    pause_for(n, r->rc < 0 ? RETRY_MS : PAUSE_MS);
}

/* Nothing if no disk is ready. */
static void write_value(struct arena *a, const struct json *disks, struct buf *out)
{
    struct json *ready = json_new(a, JSON_OBJECT);
    for (const struct json *disk = json_first(disks); disk; disk = disk->next) {
        if (!str_is(json_path_str(disk, "phase"), "Ready"))
            continue;
        struct json *entry = json_object_at(a, ready, json_path_cstr(disk, "name"));
        json_set_str(a, entry, "path", json_path_str(disk, "path"));
        json_set_i64(a, entry, "capacityBytes", json_path_i64(disk, "capacityBytes", 0));
    }
    if (json_count(ready))
        json_write(out, ready);
}

static int patch(struct data_disks_annotation *n, struct arena *a, struct str value)
{
    const struct machine_agent_options *o = machine_agent_options(n->agent);
    CLEANUP_BUF struct buf text;
    struct json *body = json_new(a, JSON_OBJECT);
    buf_init(&text, LIMIT_OBJECT_BYTES);
    json_set(a, json_object_at(a, json_object_at(a, body, "metadata"), "annotations"),
             DATA_DISKS_ANNOTATION, value.n ? json_new_str(a, value) : json_new(a, JSON_NULL));
    json_write(&text, body);
    const struct client_request request = {
        .method = "PATCH",
        .path = client_path(a, NULL, "v1", NULL, "nodes", o->node_name, NULL),
        .content_type = "application/merge-patch+json",
        .body = buf_str(&text),
        .timeout_ms = CALL_TIMEOUT_MS};
    return a->failed || text.failed ? -E_NOMEM
                                    : client_do(o->client, &request, patched, n, &n->call);
}

void data_disks_annotation_sync(struct data_disks_annotation *n, const struct json *disks,
                                const struct json *node)
{
    CLEANUP_ARENA struct arena a;
    CLEANUP_BUF struct buf value;
    const int64_t wait_ms = n->not_before_ms - loop_now_ms(machine_agent_options(n->agent)->loop);
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    buf_init(&value, LIMIT_OBJECT_BYTES);
    write_value(&a, disks, &value);
    if (n->call || (!a.failed && str_eq(buf_str(&value), data_disks_annotation_of(node))))
        return;
    if (wait_ms > 0)
        machine_agent_wake(n->agent, wait_ms);
    else if (value.failed || patch(n, &a, buf_str(&value)) < 0)
        pause_for(n, RETRY_MS);
}

void data_disks_annotation_done(struct data_disks_annotation *n)
{
    if (n->call)
        client_cancel(machine_agent_options(n->agent)->client, n->call);
    n->call = NULL;
}
