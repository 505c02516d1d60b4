/*
 * ComponentStatuses: asked for, not stored. Scheduler and controllers live in the role that answers:
 * they run once the first objects are there, and end with it.
 */
#include "controlplane/api/object.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/request.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "lib/codec/json_format.h"
#include "lib/ipc/disable.h"

enum { TEXT_BYTES = 64 * 1024 };

static const char *store_problem(const struct api *api)
{
    struct store_stats s;
    store_stats(api->store, &s);
    return store_disk_full(api->store) ? STORE_DISK_FULL
           : s.quota_reached ? "the quota is reached: writes that add or grow objects are rejected"
           : s.etcd.full     ? "writes are rejected: " STORE_ETCD_FULL
                             : s.etcd.compaction_failure;
}

static const char *not_started(const struct api *api)
{
    return api->ready ? NULL : "not started";
}

static const struct component {
    const char *name;
    const char *(*problem)(const struct api *api); /* NULL: none */
    const char *part;                              /* that disables it, or NULL */
} components[] = {
    {"controller-manager", not_started, PART_CONTROLLERS},
    {"scheduler", not_started, PART_SCHEDULER},
    {"etcd-0", store_problem, NULL},
};

enum { COMPONENTS = sizeof components / sizeof components[0] };

static bool is_disabled(const struct api *api, const struct component *c)
{
    return c->part && disable_has(api->disabled, c->part);
}

/* In the form that objects are stored in. */
static struct str describe(struct api_request *r, const struct component *c)
{
    const char *problem = c->problem(r->api);
    return str_of(json_format_arena(&r->arena,
                                    OBJECT_PREFIX "\"name\":\"%s\",\"creationTimestamp\":null},"
                                    "\"conditions\":[{\"type\":\"Healthy\",\"status\":\"%s\","
                                    "\"%s\":\"%s\"}]}",
                                    c->name, problem ? "False" : "True", problem ? "error" : "message",
                                    problem ? problem : "ok"));
}

static void list(struct api_request *r)
{
    struct selection s;
    struct buf out CLEANUP_BUF;
    bool text = r->accept.media != MEDIA_PROTOBUF, first = true;
    buf_init(&out, TEXT_BYTES);
    if (selection_parse(r, &s) != 0)
        return;
    int rc = text ? form_list_head(r, &out, r->resource, 0, NULL, -1) : 0;
    for (size_t i = 0; i < COMPONENTS && rc == 0; i++) {
        struct str stored = describe(r, &components[i]);
        if (!stored.p)
            rc = -E_NOMEM;
        if (rc || is_disabled(r->api, &components[i]) ||
            (s.key_name.n && !str_is(s.key_name, components[i].name)))
            continue;
        if (text && !first)
            buf_putc(&out, ',');
        first = false;
        rc = form_list_item(r, &out, r->resource, stored, 0);
    }
    if (rc < 0)
        fail_memory(r);
    else
        reply_made_list(r, &out);
}

void component_status_handle(struct api_request *r)
{
    if (cstr_eq(r->url.verb, "list")) {
        list(r);
        return;
    }
    if (cstr_eq(r->url.verb, "watch")) {
        fail_method(r);
        return;
    }
    for (size_t i = 0; i < COMPONENTS; i++)
        if (str_is(r->url.name, components[i].name) && !is_disabled(r->api, &components[i])) {
            struct str stored = describe(r, &components[i]);
            if (stored.p)
                reply_stored(r, 200, r->resource, stored, 0);
            else
                fail_memory(r);
            return;
        }
    fail_not_found(r, r->resource, r->url.name);
}
